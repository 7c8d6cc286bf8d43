"""Record corrections that arrived in time, but missed the ledger's deadline because the service was down.

The ledger's bills of such a day are final. An invoice run therefore returns the bill of each home whose
readings have changed, and bills that home's day by the tariff. The other homes keep their bills.
"""

from collections.abc import Iterable, Iterator
from datetime import date
from typing import Final

import msgspec

from identity import files
from market import inventory
from market.billing.bills.billed import BilledPeriod
from market.billing.bills.key import BillingError
from market.town.folder import Town
from market.town.readings.day_readings import readings_of
from market.town.records import Records

LATE_CORRECTIONS: Final = "late-corrections.json"


def read_late_corrections(town: Town) -> set[date]:
    """Return the days to be corrected on invoices instead of on the ledger. May raise `BillingError`."""
    file = town.invoices / LATE_CORRECTIONS
    try:
        return msgspec.json.decode(file.read_bytes(), type=set[date])
    except FileNotFoundError:
        inventory.require(file, BillingError)
        return set()
    except msgspec.DecodeError as error:
        raise BillingError(f"{file}: is damaged: {error}; restore it from a backup") from error


def add_late_correction(town: Town, day: date) -> None:
    """Add a day durably. Only the service writes this file, so it needs no lock."""
    days = sorted({*read_late_corrections(town), day})
    files.make_folder(town.invoices)
    inventory.write(town.invoices / LATE_CORRECTIONS, msgspec.json.encode(days), mode=files.PRIVATE)


def outdated_bills(
    town: Town, records: Records, day: date, billed: Iterable[BilledPeriod]
) -> Iterator[BilledPeriod]:
    """Yield those bills of a day that were computed from other readings than the stored ones."""
    start_s = town.settings.slots_of(day).start
    known = readings_of(town, records, day).known
    bills_both = town.bills_both_registers(day)
    for period in billed:
        reading = known.get(period.statement.home) if period.period.slot_start_s == start_s else None
        if reading is None:
            continue
        has_other_two_way = reading.two_way_or_zero_wh != list(period.statement.billed_two_way_wh)
        if reading.net_wh != list(period.statement.metered_wh.values) or (bills_both and has_other_two_way):
            yield period
