"""Baselines: each home's usual import, from measured days before an event is known.

A slot's usual energy is its lower median over the last ten like days, workdays or weekend days. The baseline
is that, but at most the home's mean import, and at most its habit: what it drew at that hour before it could
earn by drawing more. A habit rises only as the home's whole days do, so moving use into the hours of events,
even with a battery, does not raise a baseline.
"""

from collections.abc import Callable, Container, Mapping, Sequence
from datetime import date, tzinfo
from hashlib import sha256
from statistics import median_low
from typing import Final

import msgspec
from msgspec import UNSET, UnsetType
from msgspec.structs import replace

from chaincode.api import Record
from chaincode.services.records import GridEvent
from identity.existence.receipts import reading_digest
from market.local_time import day_start_s, local_time
from wattloom import DAY_S

LIKE_DAYS: Final = 10
FEWEST_DAYS: Final = 3
"""Minimum number of days for a baseline. With fewer days of the same kind, all days are used. With fewer days
in total, a home has no baseline.
"""

OLDEST_DAYS: Final = 35

HABIT_DAYS: Final = 14
"""Number of recent days that are averaged for a home's mean day. The home's first baseline with this many
days sets its habit.
"""

FEW_DAYS: Final = 5
"""With fewer days than this, a slot's high draw is its highest value; else its second highest."""

SATURDAY: Final = 5


class DayProfile(Record, frozen=True, kw_only=True):
    """A home's usual workday or weekend day; the lists hold import minus export per slot from midnight.

    Fields
    ------
    import_wh : of a usual whole day
    high_wh : a high draw that is still ordinary; empty: the usual one
    habit_wh : `usual_wh` of the baseline that gave the home's habit; empty: it has none yet
    """

    usual_wh: list[int]
    import_wh: int
    high_wh: list[int] = msgspec.field(default_factory=list)
    habit_wh: list[int] = msgspec.field(default_factory=list)


class Baseline(Record, frozen=True, kw_only=True):
    """A home's usual consumption on workdays and weekends. Only the home and auditors may see it.

    Fields
    ------
    salt : the salt of the baseline's hash, hexadecimal
    day_wh, habit_day_wh : import minus export on the home's mean day, now and when its habit was recorded
    days : the first and last day from which the baseline and its habit were computed; stored only in the
        utility's records
    """

    salt: str
    workday: DayProfile
    weekend: DayProfile
    day_wh: int = 0
    habit_day_wh: int = 0
    days: tuple[date, date] | UnsetType = UNSET

    @property
    def digest(self) -> str:
        """The salted hash of the baseline, which commits the utility to it."""
        profiles = (self.workday, self.weekend)
        numbers = [wh for each in profiles for wh in (each.import_wh, *each.usual_wh)]
        if more := [wh for each in profiles for wh in (*each.high_wh, *each.habit_wh)]:
            numbers += [*more, self.day_wh, self.habit_day_wh]
        return reading_digest(numbers, self.salt)

    def high_wh(self, event: GridEvent, zone: tzinfo, slots: int) -> list[int]:
        """Return the most that the home ordinarily draws in each slot of an event's day."""
        profile = self._profile(event, zone)
        return _by_clock(profile.high_wh or profile.usual_wh, event, zone, slots)

    def usual_wh(self, event: GridEvent, zone: tzinfo, slots: int) -> list[int]:
        """Return what the home usually draws in each slot of an event's day."""
        return _by_clock(self._profile(event, zone).usual_wh, event, zone, slots)

    def baseline_wh(self, event: GridEvent, zone: tzinfo, slots: int) -> list[int]:
        """Return the usual draw, capped by the home's habit and the programme's share of its mean import."""
        profile = self._profile(event, zone)
        cap_wh = profile.import_wh * event.terms.cap_percent * event.slot_s // (100 * DAY_S)
        rise_wh = max(self.day_wh - self.habit_day_wh, 0) * event.slot_s // DAY_S
        both = zip(profile.usual_wh, profile.habit_wh or profile.usual_wh, strict=True)
        return _by_clock([min(usual, habit + rise_wh, cap_wh) for usual, habit in both], event, zone, slots)

    def _profile(self, event: GridEvent, zone: tzinfo) -> DayProfile:
        return self.weekend if local_time(event.start_s, zone).weekday() >= SATURDAY else self.workday


def own_baseline(baseline: Baseline | None, takes_part: Callable[[date], bool]) -> Baseline | None:
    """Return a home's baseline; None if a move that was entered late has given its days to another tenant."""
    if baseline is None or not all(map(takes_part, baseline.days or ())):
        return None
    return baseline


def _by_clock(row_wh: Sequence[int], event: GridEvent, zone: tzinfo, slots: int) -> list[int]:
    times = (local_time(event.period_start_s + place * event.slot_s, zone) for place in range(slots))
    return [row_wh[(each.hour * 3_600 + each.minute * 60) // event.slot_s] for each in times]


def make_baseline(
    days: Mapping[date, Sequence[int]],
    *,
    called: Container[int],
    zone: tzinfo,
    slot_s: int,
    salt: str,
    before: Baseline | None = None,
) -> Baseline | None:
    """Return a home's baseline; None if too few of its days are measured.

    Parameters
    ----------
    days : import less export in each slot of its measured days; those on which clocks change are left out
    called : the starts of slots in which homes were asked to deliver; these say nothing of what is usual
    before : its last baseline, whose habit goes on
    """
    whole = sorted((day for day, row in days.items() if len(row) * slot_s == DAY_S), reverse=True)
    if len(whole) < FEWEST_DAYS:
        return None

    def profile(*, weekend: bool) -> DayProfile:
        like = [day for day in whole if (day.weekday() >= SATURDAY) == weekend]
        chosen = (like if len(like) >= FEWEST_DAYS else whole)[:LIKE_DAYS]
        return _profile({day_start_s(day, zone): days[day] for day in chosen}, called, slot_s)

    recent_wh = [sum(days[day]) for day in whole[:HABIT_DAYS]]
    made = Baseline(
        salt=salt,
        workday=profile(weekend=False),
        weekend=profile(weekend=True),
        day_wh=sum(recent_wh) // len(recent_wh),
        days=(whole[-1], whole[0]),
    )
    if before is not None and len(before.workday.habit_wh) * slot_s == DAY_S:
        made = replace(made, days=(min([whole[-1], *(before.days or ())]), whole[0]))
        return _with_habit(made, before.workday.habit_wh, before.weekend.habit_wh, before.habit_day_wh)
    if len(whole) >= HABIT_DAYS:
        return _with_habit(made, made.workday.usual_wh, made.weekend.usual_wh, made.day_wh)
    return made


def _with_habit(made: Baseline, workday_wh: list[int], weekend_wh: list[int], day_wh: int) -> Baseline:
    workday = replace(made.workday, habit_wh=workday_wh)
    weekend = replace(made.weekend, habit_wh=weekend_wh)
    return replace(made, workday=workday, weekend=weekend, habit_day_wh=day_wh)


def _profile(days: Mapping[int, Sequence[int]], called: Container[int], slot_s: int) -> DayProfile:
    """Compute the usual and the high draw of each slot, leaving out the slots in which an event was called.

    If a slot was called on every day, the values of the previous slot are used. If only a few days remain,
    the called days also count for the high draw. Otherwise, with an event on most evenings, a neighbour's
    ordinary evening would look like load that it has taken over from another home.
    """
    usual_wh, high_wh, drawn_wh = [], [], [0]
    for place in range(DAY_S // slot_s):
        free = [row[place] for start_s, row in days.items() if start_s + place * slot_s not in called]
        drawn_wh = sorted(free) or drawn_wh
        usual_wh.append(median_low(drawn_wh))
        all_days_wh = sorted(row[place] for row in days.values()) if len(free) < FEW_DAYS else drawn_wh
        high_wh.append(max(_high_wh(drawn_wh), _high_wh(all_days_wh)))
    imports_wh = [sum(max(each, 0) for each in row) for row in days.values()]
    return DayProfile(usual_wh=usual_wh, import_wh=median_low(imports_wh), high_wh=high_wh)


def _high_wh(ranked_wh: Sequence[int]) -> int:
    return ranked_wh[-1 if len(ranked_wh) < FEW_DAYS else -2]


def digest_of(baselines: Mapping[str, Baseline]) -> str:
    """Return the combined hash of all homes' baselines, which is recorded on the ledger."""
    lines = (f"{home} {each.digest}\n" for home, each in sorted(baselines.items()))
    return sha256("".join(lines).encode()).hexdigest()
