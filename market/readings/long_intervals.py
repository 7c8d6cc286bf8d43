"""Keep readings whose intervals are longer than the market's slots, so that a clerk can accept them.

They are not billed unasked, because one part of a table whose rows were dealt out over several files looks
the same, and has only a part of the energy. Their file counts as unread, which holds the home's invoice.
"""

from collections.abc import Mapping, Sequence

from msgspec.structs import replace

from market.corrections.marks.late_marking import importing
from market.households.household import Household
from market.households.readings import Reading, Source, whole_day
from market.meter_files.curves.quality import Quality
from market.readings.directions import Direction, has_direction, has_other_direction, with_other_direction
from market.storage.folder import Town
from market.storage.held_rows import held_row
from market.storage.meter_periods import METERS, keep_readings, own_meters
from market.storage.records import Records
from market.storage.records.held import HeldDay


def keep_spread(
    town: Town,
    records: Records,
    meter: str,
    homes: Sequence[Household],
    days: Mapping[int, Reading],
    direction: Direction | None,
    *,
    replaces: bool,
) -> None:
    """Set aside a meter's spread days, given by their start, for the homes that had the meter."""
    calendar = town.settings.calendar
    with records.transaction() as transaction:
        for start_s, reading in days.items():
            end_s = calendar.slots_of(calendar.day(start_s)).stop
            owners = [
                home.home
                for home in homes
                if any(period.meter == meter for period in own_meters(home, calendar, start_s, end_s))
            ]
            with transaction.day(start_s, owners, ()) as rows:
                for row in (held_row(home, meter, Source.SPREAD) for home in owners):
                    known = whole_day(rows.get(row), len(reading.net_wh))
                    rows[row] = _merged(known, reading, direction, replaces=replaces)


def _merged(known: Reading, new: Reading, direction: Direction | None, *, replaces: bool) -> Reading:
    """Combine two deliveries of a day by the rules for readings that fit the slots."""
    # A correction outranks a measured value, but must itself give way to the next delivery.
    known = replace(known, quality=[min(mark, Quality.MEASURED.value) for mark in known.quality])
    if direction is not None and has_other_direction(known, new, direction.sign):
        if not direction.can_join:
            return known
        new = with_other_direction(known, new, direction.sign)
        replaces = replaces or not has_direction(known, direction.sign)
    return known.improved_by(new) if replaces else new.improved_by(known)


def end_spread(town: Town, records: Records, spread: HeldDay, *, is_accepted: bool) -> None:
    """Store a spread day as the meter's readings, or forget it. One that has changed stays."""
    calendar = town.settings.calendar
    day = calendar.day(spread.start_s)
    row = held_row(spread.home, spread.meter, Source.SPREAD)
    with (
        importing(town, records, {}) as transaction,
        transaction.day(spread.start_s, [spread.home], METERS) as rows,
    ):
        if rows.get(row) != spread.reading:
            return
        del rows[row]
        if is_accepted:  # slots that the meter has measured one by one are more exact
            home = transaction.household(spread.home)
            readings = {spread.meter: spread.reading}
            keep_readings(rows, readings, [home], day, calendar.slots_of(day), replaces=False)
