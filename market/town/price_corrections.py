"""The corrections of prices that are final on the ledger, in markets that supply their homes in full."""

from collections.abc import Sequence
from dataclasses import replace
from datetime import date
from pathlib import Path
from typing import Final

import msgspec

from identity import files
from market import inventory
from market.billing.bills.key import BillingError
from market.billing.invoicing.corrected_prices import CorrectedPrices, PriceCorrection
from market.billing.invoicing.months import Month, months_later
from market.town.modes import MONTHS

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
            f"{folder / CORRECTIONS}: is damaged: {error}; restore it from a backup"
        ) from error


def add_correction(folder: Path, correction: PriceCorrection) -> None:
    """Store a correction, which must have a first and a last day. The caller holds the invoices' lock."""
    content = msgspec.json.encode([*read_corrections(folder), correction])
    inventory.write(folder / CORRECTIONS, content, mode=files.PUBLIC)


def with_corrections(month: Month, corrections: Sequence[PriceCorrection]) -> Month:
    """Return a month that is invoiced at the corrected prices."""
    own = [each for each in corrections if each.touches(month.first)]
    tariff = month.tariff
    for correction in own:
        tariff = correction.applied_to(tariff)
    return replace(month, tariff=tariff, corrected=CorrectedPrices(month.tariff, own)) if own else month


def months_to_correct(folder: Path, last_run_on: date, through: date) -> set[date]:
    """Return the months up to `through` that an invoice run must look at again because of a correction.

    A correction counts for some months after its entry, because a home's invoice may be held back at first.
    """
    months = set()
    for correction in read_corrections(folder):
        if correction.entered_on >= months_later(last_run_on, -MONTHS):
            month = (correction.valid_from or through).replace(day=1)
            while month <= through and correction.touches(month):
                months.add(month)
                month = months_later(month, 1)
    return months
