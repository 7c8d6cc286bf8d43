"""The corrections of prices that are final on the ledger, in markets that supply their homes in full."""

from collections.abc import Sequence
from dataclasses import replace
from datetime import date
from pathlib import Path
from typing import Final

import msgspec

from identity import files
from market import inventory
from market.billing.bills.key import BillingError, SharingKey
from market.billing.invoicing.months import Month, days_of, months_later
from market.corrections.amounts.corrected_prices import CorrectedPrices, PriceCorrection
from market.pricing.example_decisions import read_example_decisions
from market.pricing.exchange_prices import ExchangeQuery
from market.pricing.unmeant_prices import example_days, require_own_prices, tariff_without_example
from market.storage.folder import Town
from market.storage.modes import MONTHS
from market.tariffs.sealed import FixedPrices
from market.tariffs.spot import SpotPrices
from market.tariffs.tariff import Tariff

CORRECTIONS: Final = "tariffs/corrections.json"


def read_corrections(folder: Path) -> list[PriceCorrection]:
    """Return a market's corrections in order; raise `BillingError` if their file is damaged or lost."""
    try:
        return msgspec.json.decode((folder / CORRECTIONS).read_bytes(), type=list[PriceCorrection])
    except FileNotFoundError:
        inventory.require(folder / CORRECTIONS, BillingError)
        return []
    except msgspec.DecodeError as error:
        raise BillingError(
            "%(file)s: is damaged; restore it from a backup", file=folder / CORRECTIONS
        ) from error


def add_correction(folder: Path, correction: PriceCorrection) -> None:
    """Store a correction, which must have a first and a last day. The caller holds the invoices' lock."""
    content = msgspec.json.encode([*read_corrections(folder), correction])
    inventory.write(folder / CORRECTIONS, content, mode=files.PUBLIC)


def with_corrections(
    town: Town, month: Month, corrections: Sequence[PriceCorrection], *, keeps_example: bool = False
) -> Month:
    """Return a month at the corrected prices, and at the example's only with `keeps_example`.

    Raises
    ------
    PricesUnconfirmed : the month has the example's prices, and the market still has none of its own
    """
    own = [each for each in corrections if each.touches(month.first)]
    tariff = month.tariff
    at_example = dict[date, SharingKey]()
    if month.billed or month.by_tariff:
        if not town.tariffs.first_days():  # `bill_closed_days_from` has days invoiced by the tariff file
            require_own_prices(town, tariff, month.first)
        end = months_later(month.first, 1)
        if not keeps_example and (real := tariff_without_example(town, month.first, before=end)):
            tariff = town.with_later_tariffs(real).with_spot(_spot_prices(town, month, real))
            at_example = example_days(town, days_of(month.first))
    for correction in own:
        tariff = correction.applied_to(tariff)
    if not own and tariff is month.tariff:
        return month
    return replace(month, tariff=tariff, corrected=CorrectedPrices(month.tariff, own, at_example))


def _spot_prices(town: Town, month: Month, real: Tariff) -> SpotPrices | None:
    """Return a month's spot prices, and fetch those of the days that were opened without any.

    Raises `NoPrice` if the source lacks such a day.
    """
    known = month.tariff.spot_prices or town.spot_prices
    days = {month.day(each.period.slot_start_s) for each in month.billed}
    days.update(day for own in month.by_tariff.values() for day in own)
    prices = {day: known.of_day(day) for day in sorted(days) if real.follows_spot(day)}
    exchange = ExchangeQuery(town, [day for day, found in prices.items() if found is None])
    return FixedPrices(
        {day: exchange.of_day(day).nano_per_wh if found is None else found for day, found in prices.items()}
    )


def months_to_correct(folder: Path, last_run_on: date, through: date) -> set[date]:
    """Return the months up to `through` that an invoice run must look at again because of a correction.

    A correction counts for some months after its entry, because a home's invoice may be held back at first.
    """
    since = months_later(last_run_on, -MONTHS)
    decisions = read_example_decisions(folder)
    months = {month for month, each in decisions.items() if each.entered_on >= since and month <= through}
    for correction in read_corrections(folder):
        if correction.entered_on >= since:
            month = (correction.valid_from or through).replace(day=1)
            while month <= through and correction.touches(month):
                months.add(month)
                month = months_later(month, 1)
    return months
