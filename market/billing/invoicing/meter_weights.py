"""`meter-weights.json`: the meters that get no invoice, because members pay for them by weights.

Such a meter is a home on the ledger like any other. A member's further meter has only that member's weight.
"""

from collections.abc import Sequence
from datetime import date
from decimal import Decimal
from pathlib import Path
from typing import Final

from chaincode.api import Record
from chaincode.api.records import MalformedRecord, decode, encode
from identity import files
from market import inventory
from market.billing.bills.key import BillingError, damaged_file
from market.billing.invoicing.numbering import state_format
from market.households.household import Household

METER_WEIGHTS: Final = "meter-weights.json"

Weights = dict[str, Decimal]
"""A positive weight for each home that pays a share."""


class MeterWeights(Record, frozen=True, kw_only=True):
    """The weights of the home `meter` from the month that begins on `since`; without any, it is invoiced."""

    meter: str
    since: date
    weights: Weights
    entered_on: date


class _Stored(Record, frozen=True, kw_only=True):
    entries: list[MeterWeights]


def read_weights(folder: Path) -> list[MeterWeights]:
    """Return the entries in a folder of invoices, in the order of their months. May raise `BillingError`."""
    file = folder / METER_WEIGHTS
    try:
        return decode(file.read_bytes(), _Stored).entries
    except FileNotFoundError:
        inventory.require(file, BillingError)
        return []
    except MalformedRecord as error:
        raise damaged_file(file, error) from error


def add_weights(folder: Path, new: MeterWeights) -> None:
    """Store an entry in place of the meter's later ones; the caller holds the lock `writing`."""
    kept = [each for each in read_weights(folder) if each.meter != new.meter or each.since < new.since]
    write_weights(folder, [*kept, new])


def write_weights(folder: Path, entries: Sequence[MeterWeights]) -> None:
    """Store the entries of all meters durably."""
    state_format(folder)
    in_order = sorted(entries, key=lambda each: (each.since, each.meter))
    inventory.write(folder / METER_WEIGHTS, encode(_Stored(entries=in_order)), mode=files.PRIVATE)


def weights_in(entries: Sequence[MeterWeights], month: date) -> dict[str, Weights]:
    """Return the weights of each meter that is split in a month."""
    latest = {each.meter: each.weights for each in entries if each.since <= month}
    return {meter: weights for meter, weights in latest.items() if weights}


def with_next_tenants(weights: Weights, homes: Sequence[Household]) -> Weights:
    """Add the later tenants of the weighted homes, because a weight belongs to the flat."""
    found = dict[str, Decimal]()
    for old in sorted(homes, key=lambda each: each.since or date.min):
        if old.until is not None and old.home in weights:
            for new in homes:
                meters = {new.meter, *(each.meter for each in new.former_meters)}
                if (new.since or date.min) > old.until and old.meter in meters:
                    found[new.home] = weights[old.home]
    return found | weights
