"""Store a meter's day apart from its home's readings while its values are too high.

No bill, estimate or forecast uses such a day until a clerk has decided.
"""

from msgspec.structs import replace

from market.households.high_readings import too_high, without_refused
from market.households.household import Household
from market.households.readings import Reading, Source, whole_day
from market.meter_files.curves.quality import Quality
from market.storage.records.transaction import DayRows, Owner


def held_row(home: str, meter: str, source: Source = Source.HELD) -> Owner:
    """Return the `Owner` under which a meter's held or refused day is stored."""
    return Owner(source, home, meter, is_aside=True)


def hold_if_too_high(
    rows: DayRows, owner: Owner, home: Household, meter: str, new: Reading, *, slot_s: int, replaces: bool
) -> Reading | None:
    """Merge a meter's new values with its held ones, and hold them if they are impossible.

    Returns the values that may now improve the reading of `owner`, or None if `new` may do so as it is.
    """
    held = rows.pop(held_row(home.home, meter), None)
    if held is None and not any(too_high(new, home, slot_s)):
        return None
    stored = whole_day(rows.get(owner), len(new.net_wh))
    waiting = whole_day(held, len(new.net_wh))
    # A correction outranks a measured value, but must itself give way to the next delivery.
    waiting = replace(waiting, quality=[min(mark, Quality.MEASURED.value) for mark in waiting.quality])
    marks = zip(new.quality, map(max, stored.quality, waiting.quality), strict=True)
    wins = [mark > known or (replaces and mark == known) for mark, known in marks]
    merged = waiting.improved_by(new.only(wins))
    high = too_high(merged, home, slot_s)
    if _repeats(merged, stored, high):
        return merged
    if _repeats(merged, whole_day(rows.get(held_row(home.home, meter, Source.REFUSED)), len(high)), high):
        return without_refused(merged, home, slot_s)
    rows[held_row(home.home, meter)] = merged
    return whole_day(None, len(high))


def _repeats(reading: Reading, known: Reading, slots: list[bool]) -> bool:
    """Tell whether a reading has the known values in all of some slots."""
    ours = reading.only(slots)
    theirs = known.only(slots)
    return (ours.net_wh, ours.two_way_wh) == (theirs.net_wh, theirs.two_way_wh)
