"""Periods of homes and meters: which home a meter's readings belong to, and how a change reassigns them.

A change may be entered afterwards. Readings then go to the home that had the meter. Those that count for no
home are set aside, so that the next change, or the correction of a wrong one, finds them.
"""

from collections import defaultdict
from collections.abc import Callable, Container, Iterable, Mapping, Sequence
from datetime import date, timedelta
from typing import Final, NamedTuple

from msgspec import UNSET
from msgspec.structs import replace

from market.corrections.amounts.deadline import CORRECTION_DAYS
from market.households.household import Household, MeterPeriod
from market.households.readings import Reading, Source, whole_day
from market.local_time import SlotCalendar, local_time
from market.meter_files.curves.quality import Quality
from market.meter_files.meter_ids import ByMeter
from market.storage.held_rows import held_row, hold_if_too_high
from market.storage.records.transaction import DayRows, Owner, Transaction
from market.storage.refusals import ChangeRefused, RefusalReason
from market.storage.refusals import ChangeTooLate as ChangeTooLate
from market.storage.refusals import MeterTaken as MeterTaken
from market.storage.refusals import NameTaken as NameTaken
from market.units import WH_PER_KWH
from wattloom.messages import Message, day_and_time

LATE_DAYS: Final = CORRECTION_DAYS - 2
"""Number of past days whose bills a change can correct; it is billed only on the next morning."""

FOR_EVER_S: Final = 2**40

CORRECTION: Final = Quality.MEASURED + 1
"""In place of a quality: a substitute that corrects even a measured value. It is stored as provisional."""

METERS: Final = (Source.METER, Source.FEED_IN_METER)
"""The sources of meter readings, indexed by `MeterPeriod.feed_in`."""

DEVICES: Final = (Source.LIVE, Source.ALONE)


HomesEdit = Callable[[Mapping[str, Household]], Sequence[Household]]
"""Takes all homes by name, and returns those that are new or changed."""


class PeriodChange(NamedTuple):
    """A change of homes' days or meters.

    Attributes
    ----------
    before : all homes as they were, by name
    homes : those that are new or changed
    days : the days up to today that it touches, each with its homes
    """

    before: Mapping[str, Household]
    homes: Sequence[Household]
    days: dict[date, list[Household]]


def earliest_day(today: date) -> date:
    """Return the first day whose bills a change can still correct."""
    return today - timedelta(days=LATE_DAYS)


def named(known: Mapping[str, Household], name: str) -> Household:
    """Look up a home by name; raise `ChangeRefused` if there is none."""
    if name not in known:
        raise ChangeRefused(RefusalReason.NO_HOME, home=name)
    return known[name]


def with_days(home: Household, *, until: date | None, since: date | None = None) -> Household:
    """Return a copy of a home with a new last day, and first day if given. May raise `ChangeRefused`."""
    since = since or home.since
    if since and until and (since - until).days > 1:
        raise ChangeRefused(RefusalReason.ENDS_BEFORE, home=home.home, until=until, since=since)
    if (until or date.max) > home.latest_day:
        raise ChangeRefused(RefusalReason.ERASED, home=home.home, until=home.latest_day)
    if since != home.since and (home.resident_since or date.min) >= min(
        since or date.max, home.since or date.max
    ):
        home = replace(home, resident_since=UNSET)  # the move-in itself is corrected
    return replace(home, since=since, until=until)


def homes_by_meter(homes: Iterable[Household]) -> ByMeter[list[Household]]:
    """Return the homes that have or have had each meter."""
    found: dict[str, list[Household]] = {}
    for household in homes:
        for meter in {period.meter for period in household.meters_between(0, FOR_EVER_S)}:
            found.setdefault(meter, []).append(household)
    return ByMeter(found)


def first_stored_day(homes: Iterable[Household]) -> date:
    """Return the day before which a meter's readings are those of strangers, given all of its homes."""
    return min((home.resident_since or date.min for home in homes), default=date.min)


def delete_before_residents(records: Transaction, change: PeriodChange, calendar: SlotCalendar) -> None:
    """Delete the readings from before the day since which the customers have lived in their homes."""
    if not any(home.resident_since for home in change.homes):
        return
    before_s = {}
    for meter, homes in homes_by_meter(records.households().values()).items():
        if (first_day := first_stored_day(homes)) > date.min:
            before_s[meter] = calendar.slots_of(first_day).start
    records.delete_unassigned(before_s)


def own_meters(
    home: Household, calendar: SlotCalendar, start_s: int = 0, end_s: int = FOR_EVER_S
) -> list[MeterPeriod]:
    """Return a home's meter periods within a time span, limited to the days on which it takes part."""
    if home.since is not None:
        start_s = max(start_s, calendar.slots_of(home.since).start)
    if home.until is not None and home.until < date.max:
        end_s = min(end_s, calendar.slots_of(home.until).stop)
    return home.meters_between(start_s, end_s)


def with_meters_as_stored(known: Mapping[str, Household], homes: Sequence[Household]) -> Sequence[Household]:
    """Return the changed homes, with each known meter ID written exactly as it is already stored.

    An ID may differ from the stored one only in how its characters are grouped. Without this step, one meter
    would count as two, and meter files would bring readings for only one of them.
    """
    before = _meter_ids(known.values())
    if _meter_ids(homes) <= before:
        return homes
    stored = ByMeter(dict.fromkeys(before & _meter_ids({**known, **{it.home: it for it in homes}}.values())))
    return [
        replace(
            each,
            meter=stored.spelling(each.meter),
            feed_in_meter=stored.spelling(each.feed_in_meter),
            former_meters=tuple(replace(it, meter=stored.spelling(it.meter)) for it in each.former_meters),
        )
        for each in homes
    ]


def with_same_meters(known: Mapping[str, Household], homes: Sequence[Household]) -> list[Household]:
    """Return the changed homes, and the other homes that have or have had one of their meters."""
    meters = _meter_ids(homes) - {""}
    after = {**known, **{each.home: each for each in homes}}
    return [each for each in after.values() if not meters.isdisjoint(_meter_ids([each]))]


def _meter_ids(homes: Iterable[Household]) -> set[str]:
    return {
        meter
        for each in homes
        for meter in (each.meter, each.feed_in_meter, *(it.meter for it in each.former_meters))
    }


def require_own_meters(
    homes: Iterable[Household], calendar: SlotCalendar, *, changed: Container[str] = ()
) -> None:
    """Raise `MeterTaken` if a meter is assigned twice at any time. It refuses the home that is `changed`."""
    assigned = [(period, each.home) for each in homes for period in own_meters(each, calendar)]
    last: dict[str, tuple[int, str]] = {}
    for period, home in sorted(assigned, key=lambda both: both[0].start_s):
        end_s, other = last.get(period.meter, (0, ""))
        if end_s <= period.start_s:
            last[period.meter] = period.end_s, home
        elif other in changed and home not in changed:
            raise _meter_taken(period.meter, other, owner=home, end_s=period.end_s, calendar=calendar)
        else:
            raise _meter_taken(period.meter, home, owner=other, end_s=end_s, calendar=calendar)


def _meter_taken(meter: str, home: str, *, owner: str, end_s: int, calendar: SlotCalendar) -> MeterTaken:
    until = "" if end_s == FOR_EVER_S else _shown_end(end_s, calendar)
    return MeterTaken(home=home, other=owner, meter=meter, until=until)


def _shown_end(end_s: int, calendar: SlotCalendar) -> date | Message:
    if calendar.place(end_s)[1] == 0:
        return calendar.day(end_s - 1)
    return day_and_time(local_time(end_s, calendar.zone))


def require_correctable(
    before: Household, after: Household, calendar: SlotCalendar, *, opened: date, earliest: date
) -> None:
    """Raise `ChangeTooLate` if a change touches a day from `opened` on that can no longer be billed again."""
    closed = calendar.slots_of(opened).start, calendar.slots_of(earliest).start
    if own_meters(before, calendar, *closed) != own_meters(after, calendar, *closed):
        raise ChangeTooLate(home=after.home, earliest=earliest)


def changed_days(
    before: Mapping[str, Household],
    after: Sequence[Household],
    calendar: SlotCalendar,
    *,
    today: date,
    earliest: date,
) -> dict[date, list[Household]]:
    """Return the correctable days up to today that a change affects, each with the affected homes."""
    found = {}
    for day in (today - timedelta(days=back) for back in range((today - earliest).days, -1, -1)):
        slots = calendar.slots_of(day)
        if homes := [each for each in after if _differs(before.get(each.home), each, day, slots)]:
            found[day] = homes
    return found


def _differs(before: Household | None, after: Household, day: date, slots: range) -> bool:
    return (
        after.takes_part(day) if before is None else _on_day(before, day, slots) != _on_day(after, day, slots)
    )


def _on_day(home: Household | None, day: date, slots: range) -> list[MeterPeriod]:
    return home.meters_between(slots.start, slots.stop) if home and home.takes_part(day) else []


def reassign(
    records: Transaction,
    before: Mapping[str, Household],
    days: Mapping[date, Sequence[Household]],
    calendar: SlotCalendar,
) -> None:
    """Reassign each day's readings to the homes whose periods have changed, and mark the days for billing."""
    if not days:
        return
    in_use = records.days_in_use(calendar.slots_of(min(days)).start)
    for day, homes in days.items():
        slots = calendar.slots_of(day)
        if slots.start in in_use:
            _reassign_day(records, before, homes, day, slots)


def _reassign_day(
    records: Transaction, before: Mapping[str, Household], homes: Sequence[Household], day: date, slots: range
) -> None:
    with records.day(slots.start, [each.home for each in homes], tuple(Source)) as rows:
        affected = homes if rows else ()  # most days of new homes have no readings at all
        for household in affected:
            _release(rows, household.home, _on_day(before.get(household.home), day, slots), slots)
        for household in affected:
            _claim(rows, household, _on_day(household, day, slots), slots)
    if records.is_billed(slots.start):
        records.make_due(slots.start)


def _release(rows: DayRows, home: str, periods: Sequence[MeterPeriod], slots: range) -> None:
    """Detach a day's readings from a home, and keep them as unassigned. Delete the home's estimates.

    Values from the home's own files do not stay with the meter, because they would otherwise decide what the
    next tenant pays.
    """
    for source in (Source.ESTIMATE, Source.FEED_IN_ESTIMATE):
        rows.pop(Owner(source, home), None)
    for source in DEVICES:  # they are never another home's
        if (reading := rows.pop(Owner(source, home), None)) is not None:
            rows[Owner(source, home, is_aside=True)] = reading
    counted = {source: rows.pop(Owner(source, home), None) for source in METERS}
    for period in periods:
        source = METERS[period.feed_in]
        aside = Owner(source, meter=period.meter, is_aside=True)
        if (reading := counted[source]) is not None:
            reading = _without(reading, rows.get(_handed_in(home, period)))
            _improve(rows, aside, _split(reading, period, slots)[0])
        if (held := rows.pop(held_row(home, period.meter), None)) is not None:
            _improve(rows, aside, held)  # the connection of its next home decides anew


def _handed_in(home: str, period: MeterPeriod) -> Owner:
    """Return the `Owner` under which a copy of the values from a home's own files is stored."""
    return Owner(Source.METER, home, period.meter, is_aside=True)


def _without(reading: Reading, handed_in: Reading | None) -> Reading:
    """Return the reading with the slots marked as missing whose values came from the home's own files."""
    if handed_in is None or len(handed_in.quality) != len(reading.quality):
        return reading
    slots = zip(reading.net_wh, reading.quality, handed_in.net_wh, handed_in.quality, strict=True)
    # A feed-in meter's values are stored without the file's sign.
    return reading.only([mark != own_mark or abs(wh) != abs(own_wh) for wh, mark, own_wh, own_mark in slots])


def _claim(rows: DayRows, household: Household, periods: Sequence[MeterPeriod], slots: range) -> None:
    """Assign to a home the unassigned readings of its devices, its meters and its own files."""
    home = household.home
    for source in DEVICES if periods else ():
        if (reading := rows.pop(Owner(source, home, is_aside=True), None)) is not None:
            rows[Owner(source, home)] = reading
    for period in periods:
        for source in METERS[: 1 + period.feed_in]:  # a reading stored as feed-in has lost its sign
            aside = Owner(source, meter=period.meter, is_aside=True)
            if (reading := rows.pop(aside, None)) is not None:
                _improve(rows, aside, _give(rows, household, period, reading, slots))
        if (reading := rows.get(_handed_in(home, period))) is not None:
            _give(rows, household, period, reading, slots, replaces=False, is_homes_own=True)


def keep_readings(
    rows: DayRows,
    readings: Mapping[str, Reading],
    homes: Iterable[Household],
    day: date,
    slots: range,
    *,
    is_homes_own: bool = False,
    replaces: bool = True,
) -> set[str]:
    """Store a day's meter readings, each slot for the home that had the meter; return these homes.

    Parameters
    ----------
    readings : by meter ID
    is_homes_own : whether the readings come from the home's own files, and so are clipped to its connection
        limit; else a day far above that limit is held, and slots that belong to no home are stored too
    replaces : whether they replace stored readings of the same quality
    """
    assigned = defaultdict(list)
    for resident in homes:
        for period in _on_day(resident, day, slots):
            assigned[period.meter].append((resident, period))
    found = set()
    for meter, reading in readings.items():
        rest = reading
        for household, period in assigned[meter]:
            home = household.home
            before = rest
            own, rest = _split(rest, period, slots)
            if rest != before:
                found.add(home)
            copy = _handed_in(home, period)
            if is_homes_own:
                own = within_connection(household, slots, _own_direction(household, period, own, slots))
                if (stored := rows.get(Owner(METERS[period.feed_in], home))) is not None:
                    own = _beside_estimates(own, _without(stored, rows.get(copy)))
                _improve(rows, copy, own)
            elif replaces and copy in rows:
                # Otherwise an equal value from the grid operator would still be treated as the home's own.
                rows[copy] = _beside_estimates(rows[copy], own)
            _give(rows, household, period, own, slots, replaces=replaces, is_homes_own=is_homes_own)
        if not is_homes_own:
            _improve(rows, Owner(Source.METER, meter=meter, is_aside=True), rest, replaces=replaces)
    return found


def stored_reading(rows: DayRows, meter: str, homes: Iterable[Household], day: date, slots: range) -> Reading:
    """Return what is stored or held of a meter's day, for whichever home; nothing for a feed-in meter."""
    found = whole_day(rows.get(Owner(Source.METER, meter=meter, is_aside=True)), len(slots))
    for home in homes:
        for period in (each for each in _on_day(home, day, slots) if each.meter == meter):
            if period.feed_in:
                return whole_day(None, len(slots))
            for owner in (Owner(Source.METER, home.home), held_row(home.home, meter)):
                own, _ = _split(whole_day(rows.get(owner), len(slots)), period, slots)
                found = found.improved_by(own)
    return found


def within_connection(home: Household, slots: range, reading: Reading) -> Reading:
    """Clip a reading to the home's grid connection limit, in both directions."""
    most_wh = int(home.connection_kw * WH_PER_KWH) * slots.step // 3_600
    return replace(reading, net_wh=[max(min(wh, most_wh), -most_wh) for wh in reading.net_wh])


def _own_direction(home: Household, period: MeterPeriod, reading: Reading, slots: range) -> Reading:
    """Remove feed-in from a main meter's reading for the slots in which the home has a feed-in meter.

    Otherwise each of the two meters could report feed-in up to the full connection limit.
    """
    others = [each for each in home.meters_between(slots.start, slots.stop) if each.feed_in]
    if period.feed_in or not others:
        return reading
    has_other = (any(each.start_s <= at_s < each.end_s for each in others) for at_s in slots)
    net_wh = [max(wh, 0) if has else wh for wh, has in zip(reading.net_wh, has_other, strict=True)]
    return replace(reading, net_wh=net_wh)


def _beside_estimates(reading: Reading, theirs: Reading) -> Reading:
    """Return a home's own reading with the slots marked as missing that the grid operator has estimated."""
    if len(theirs.quality) != len(reading.quality):
        return reading
    return reading.only([mark != Quality.ESTIMATED for mark in theirs.quality])


def withdraw_readings(
    rows: DayRows, meter: str, withdrawn: Sequence[bool], homes: Iterable[Household], day: date, slots: range
) -> None:
    """Mark some slots of a meter's day as missing, for whichever home has them."""
    spans = [(Owner(Source.METER, meter=meter, is_aside=True), slots.start, slots.stop)]
    for household in homes:
        own = [period for period in _on_day(household, day, slots) if period.meter == meter]
        spans += [(held_row(household.home, meter), it.start_s, it.end_s) for it in own]
        spans += [(Owner(METERS[it.feed_in], household.home), it.start_s, it.end_s) for it in own]
    for owner, start_s, end_s in spans:
        if (known := rows.pop(owner, None)) is not None:
            stays = [
                not (gone and start_s <= at_s < end_s) for gone, at_s in zip(withdrawn, slots, strict=True)
            ]
            _improve(rows, owner, known.only(stays))


def _give(
    rows: DayRows,
    home: Household,
    period: MeterPeriod,
    reading: Reading,
    slots: range,
    *,
    replaces: bool = True,
    is_homes_own: bool = False,
) -> Reading:
    """Store the slots of a reading that lie in a meter's period for a home; return the other slots."""
    own, rest = _split(reading, period, slots)
    if period.feed_in:  # files may label feed-in as consumption
        own = Reading(net_wh=[-abs(wh) for wh in own.net_wh], quality=own.quality)
    owner = Owner(METERS[period.feed_in], home.home)
    checked = None
    if not is_homes_own:  # a home's own file must not end a hold
        checked = hold_if_too_high(rows, owner, home, period.meter, own, slot_s=slots.step, replaces=replaces)
    _improve(rows, owner, checked or own, replaces=replaces or checked is not None)
    return rest


def _split(reading: Reading, period: MeterPeriod, slots: range) -> tuple[Reading, Reading]:
    """Split a reading into the slots within a period and those outside; the gaps are marked missing."""
    first, end = ((at_s - slots.start) // slots.step for at_s in (period.start_s, period.end_s))
    quality = reading.quality or [Quality.ESTIMATED] * len(reading.net_wh)
    rows = reading.net_wh, quality, reading.two_way_wh or []
    inside, outside = [], []
    for row in rows:  # 0 is also `Quality.MISSING`
        inside.append([0] * len(row[:first]) + row[first:end] + [0] * len(row[end:]))
        outside.append(row[:first] + [0] * len(row[first:end]) + row[end:])
    return Reading.of_meter(*inside), Reading.of_meter(*outside)


def _improve(rows: DayRows, owner: Owner, reading: Reading, *, replaces: bool = True) -> None:
    if any(reading.quality):
        known = rows.get(owner)
        if known is None:
            rows[owner] = _storable(reading)
        elif replaces:
            rows[owner] = _storable(known.improved_by(reading))
        else:
            rows[owner] = _storable(reading).improved_by(known)


def _storable(reading: Reading) -> Reading:
    if CORRECTION not in reading.quality:
        return reading
    marks = [Quality.PROVISIONAL.value if mark == CORRECTION else mark for mark in reading.quality]
    return replace(reading, quality=marks)
