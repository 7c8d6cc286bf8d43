"""A day's grid limits for display: each group's planned power in kW, congestion price and shortfall."""

from collections.abc import Iterator, Sequence
from datetime import date, tzinfo
from itertools import groupby

import msgspec

from chaincode.transactive.grid_records import DayLimits, GroupDay
from market.local_time import local_time
from market.units import NANO, WH_PER_KWH
from wattloom.messages import Message, figure, joined


class SlotFigures(msgspec.Struct, frozen=True, kw_only=True):
    """A group's limits and planned flow in one slot, as mean power; None without a limit or a plan.

    Fields
    ------
    planned_kw : import less export of the homes in the group's sum
    shortfall_kw : by how much that passes their share of the import limit; negative: of the export limit
    """

    start_s: int
    import_kw: float | None
    export_kw: float | None
    planned_kw: float | None
    shortfall_kw: float | None
    congestion_per_kwh: float | None


class GroupFigures(msgspec.Struct, frozen=True, kw_only=True):
    """A group's limits, planned flows and problems on one day.

    Fields
    ------
    homes, planned_homes : its size, and how many of its homes are in its sum
    peak_alone_kw : the peak that the session has kept to, on a day without limits
    problems : sentences about limits that will be passed, or that no session has planned
    messages : the same with their values apart, for pages
    """

    group: str
    day: date
    homes: int
    planned_homes: int
    peak_alone_kw: float | None
    problems: list[str]
    messages: list[Message]
    slots: list[SlotFigures]


def figures_of(limits: DayLimits, slots: range, zone: tzinfo, *, from_s: int = 0) -> list[GroupFigures]:
    """Return each group's figures on a day; problems of slots that are over at `from_s` are left out."""
    found = []
    for group in limits.groups:
        plan = group.plan
        rows = _slots(group, slots)
        ahead = [each for each in rows if each.start_s + slots.step > from_s]
        day = local_time(slots.start, zone).date()
        problems = list(_shortfalls(ahead, slots.step, zone))
        if (
            plan is None
            and limits.is_over
            and not limits.is_dropped
            and any((each.import_kw, each.export_kw) != (None, None) for each in ahead)
        ):
            problems = [Message("no session has planned its limit, so each home only aims at an even share")]
        messages = [
            Message(
                "group %(group)s on %(day)s: %(problem)s", group=group.limits.group, day=day, problem=problem
            )
            for problem in problems
        ]
        figures = GroupFigures(
            group=group.limits.group,
            day=day,
            homes=group.limits.size,
            planned_homes=0 if plan is None else plan.size,
            peak_alone_kw=_kw(None if plan is None else plan.peak_wh, slots.step),
            problems=list(map(str, messages)),
            messages=messages,
            slots=rows,
        )
        found.append(figures)
    return found


def _slots(group: GroupDay, slots: range) -> list[SlotFigures]:
    limits, plan = group.limits, group.plan
    return [
        SlotFigures(
            start_s=start_s,
            import_kw=_kw(limits.import_wh[at], slots.step),
            export_kw=_kw(limits.export_wh[at], slots.step),
            planned_kw=None if plan is None else _kw(plan.flow_wh[at], slots.step),
            shortfall_kw=None if plan is None else _kw(plan.shortfall_wh[at], slots.step),
            congestion_per_kwh=None if plan is None else plan.price_nano_per_wh[at] * WH_PER_KWH / NANO,
        )
        for at, start_s in enumerate(slots)
    ]


def _shortfalls(rows: Sequence[SlotFigures], slot_s: int, zone: tzinfo) -> Iterator[Message]:
    """Yield a sentence for each direction in which a plan passes its limit."""
    for limit, sign in ((Message("the import limit"), 1), (Message("the export limit"), -1)):
        over_kw = [max(sign * (each.shortfall_kw or 0.0), 0.0) for each in rows]
        spans = []
        for is_over, run in groupby(zip(rows, over_kw, strict=True), key=lambda both: both[1] > 0):
            if is_over:
                starts_s = [row.start_s for row, _ in run]
                first, end = (local_time(at_s, zone) for at_s in (starts_s[0], starts_s[-1] + slot_s))
                spans.append(Message("%(first)s to %(last)s", first=f"{first:%H:%M}", last=f"{end:%H:%M}"))
        if spans:
            times = (
                Message("%(times)s and later", times=joined(spans[:3])) if len(spans) > 3 else joined(spans)
            )
            yield Message(
                "%(limit)s cannot be kept from %(times)s; the shortfall is %(power)s kW at most, and "
                "%(energy)s kWh in all",
                limit=limit,
                times=times,
                power=figure(max(over_kw), ".2f"),
                energy=figure(sum(over_kw) * slot_s / 3600, ".2f"),
            )


def _kw(energy_wh: int | None, slot_s: int) -> float | None:
    return None if energy_wh is None else energy_wh * 3600 / slot_s / WH_PER_KWH
