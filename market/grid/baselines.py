"""Baselines: what each home usually draws, from measured days before an event is known.

A slot's usual energy is its lower median over the last ten like days, workdays or weekend days. The baseline
is that, but at most the home's mean import. To raise the mean, a home must buy more on most days, around the
clock; moving use into the hours of an event does not raise it.
"""

from collections.abc import Container, Mapping, Sequence
from datetime import date, tzinfo
from hashlib import sha256
from statistics import median_low
from typing import Final

from chaincode.api import Record
from chaincode.services.records import GridEvent
from identity.existence.receipts import reading_digest
from market.local_time import day_start_s, local_time
from wattloom import DAY_S

LIKE_DAYS: Final = 10
FEWEST_DAYS: Final = 3
"""With fewer like days, all days count; with fewer of these, a home has no baseline."""

OLDEST_DAYS: Final = 35

SATURDAY: Final = 5


class Profile(Record, frozen=True, kw_only=True):
    """A home's usual day: import less export in each slot from midnight, and the whole day's import."""

    usual_wh: list[int]
    import_wh: int


class Baseline(Record, frozen=True, kw_only=True):
    """A home's usual days, for the home and for auditors alone; `salt` is that of its hash, hexadecimal."""

    salt: str
    workday: Profile
    weekend: Profile

    @property
    def digest(self) -> str:
        """The hash that binds the utility to it."""
        profiles = (self.workday, self.weekend)
        return reading_digest([wh for each in profiles for wh in (each.import_wh, *each.usual_wh)], self.salt)

    def usual_wh(self, event: GridEvent, zone: tzinfo, slots: int) -> list[int]:
        """Return what the home usually draws in each slot of an event's day, by the local clock."""
        profile, slot_s = self._profile(event, zone), event.slot_s
        times = (local_time(event.period_start_s + place * slot_s, zone) for place in range(slots))
        return [profile.usual_wh[(each.hour * 3_600 + each.minute * 60) // slot_s] for each in times]

    def baseline_wh(self, event: GridEvent, zone: tzinfo, slots: int) -> list[int]:
        """Return the same, capped by the programme's share of the home's mean import."""
        import_wh = self._profile(event, zone).import_wh
        cap_wh = import_wh * event.terms.cap_percent * event.slot_s // (100 * DAY_S)
        return [min(each, cap_wh) for each in self.usual_wh(event, zone, slots)]

    def _profile(self, event: GridEvent, zone: tzinfo) -> Profile:
        return self.weekend if local_time(event.start_s, zone).weekday() >= SATURDAY else self.workday


def make_baseline(
    days: Mapping[date, Sequence[int]], *, called: Container[int], zone: tzinfo, slot_s: int, salt: str
) -> Baseline | None:
    """Return a home's baseline; None if too few of its days are measured.

    Parameters
    ----------
    days : import less export in each slot of its measured days; those on which clocks change are left out
    called : the starts of slots in which homes were asked to deliver; these say nothing of what is usual
    """
    whole = sorted((day for day, row in days.items() if len(row) * slot_s == DAY_S), reverse=True)
    if len(whole) < FEWEST_DAYS:
        return None

    def profile(*, weekend: bool) -> Profile:
        like = [day for day in whole if (day.weekday() >= SATURDAY) == weekend]
        chosen = (like if len(like) >= FEWEST_DAYS else whole)[:LIKE_DAYS]
        return _profile({day_start_s(day, zone): days[day] for day in chosen}, called, slot_s)

    return Baseline(salt=salt, workday=profile(weekend=False), weekend=profile(weekend=True))


def _profile(days: Mapping[int, Sequence[int]], called: Container[int], slot_s: int) -> Profile:
    """Return the usual day; a slot that was called on every day is as the one before it."""
    usual_wh: list[int] = []
    for place in range(DAY_S // slot_s):
        free = [row[place] for start_s, row in days.items() if start_s + place * slot_s not in called]
        usual_wh.append(median_low(free or usual_wh[-1:] or [0]))
    imports_wh = [sum(max(each, 0) for each in row) for row in days.values()]
    return Profile(usual_wh=usual_wh, import_wh=median_low(imports_wh))


def digest_of(baselines: Mapping[str, Baseline]) -> str:
    """Return the hash of all homes' baselines, by name, that stands on the ledger."""
    lines = (f"{home} {each.digest}\n" for home, each in sorted(baselines.items()))
    return sha256("".join(lines).encode()).hexdigest()
