"""The live balance: homes report their power, and one signal tells them how to offset the imbalance.

A report leaves out what the home does because of the signal. So the signal is feed-forward: no delay or lost
message can make batteries chase each other. Only a meter at the transformer closes a loop, and a slow one.
Nothing of this reaches the ledger. Power is in W, and positive where it is drawn.
"""

import math
import threading
from bisect import bisect_left
from collections.abc import Mapping, Sequence
from functools import partial
from typing import Annotated, Final, NamedTuple

import msgspec
from msgspec import Meta
from msgspec.structs import replace

FRESH_S: Final = 180
"""Maximum age of a report, a meter reading or a signal, s."""

FEWEST_HOMES: Final = 3
"""Minimum number of reports for a signal. With fewer, a home could infer its neighbour's power."""

METER_LAG_S: Final = 480
"""Time constant with which a meter corrects the reports. A shorter one overshoots when messages are late."""

EXCESS_LAG_S: Final = 20 * 3_600
"""Time constant of the mean by which the community draws more than usual. Weather lasts about that long."""

LONGEST_TICK_S: Final = 3_600
"""One flow counts in that mean for at most this long. Simulations have ticks of half an hour."""

STEPS: Final = 1_000
"""Resolution of a signal: its figures are whole thousandths."""

MAX_W: Final = 2e6
"""Upper bound of any power in a report, W: twice the largest grid connection."""


Power = Annotated[float, Meta(ge=-MAX_W, le=MAX_W)]


class Room(msgspec.Struct, frozen=True, kw_only=True):
    """A home's power limits (its envelope), and the range of meter power that its devices can reach.

    Homes of the same `groups` pool their envelopes: one may pass its own by what the others leave unused.
    Under the peak rule, `alone_w` is the meter power if the home's battery ran without the community.
    """

    groups: Annotated[int, Meta(ge=0, lt=2**32)]
    lower_w: Power
    upper_w: Power
    lowest_w: Power
    highest_w: Power
    alone_w: Power | None = None


class BalanceReport(msgspec.Struct, frozen=True, kw_only=True):
    """One home's report to the live balance.

    Fields
    ------
    draw_w : what its meter would show if it did not follow; negative: it would feed in
    less_w : how much less it offers to draw, or more to feed in, for neighbours that lack energy
    more_w : how much more it offers to draw of neighbours' spare energy
    room : None while the grid sets it no limit
    """

    draw_w: Power
    less_w: Annotated[float, Meta(ge=0, le=MAX_W)] = 0.0
    more_w: Annotated[float, Meta(ge=0, le=MAX_W)] = 0.0
    room: Room | None = None

    @property
    def alone_w(self) -> float | None:
        """The home's meter power without the community, if it has reported that under the peak rule."""
        return None if self.room is None or self.room.groups else self.room.alone_w

    def at(self, share: float) -> float:
        """Return the home's meter power if it follows a signal with this `share`."""
        return self.draw_w + share * (self.more_w if share > 0 else self.less_w)


class Signal(msgspec.Struct, frozen=True, kw_only=True):
    """The live balance's signal, which is the same for every home.

    Fields
    ------
    at_s : when it was made, Unix seconds
    share : of the home's own offer; -1 asks for all of `less_w`, 1 for all of `more_w`
    relief : by `Room.groups`; after that, -1 asks to go all the way to `lowest_w`, and 1 to `highest_w`
    is_metered : whether a meter at the transformer corrects the reports
    keeps_peak : whether `relief` keeps the peak rule by comparing the reports with their `Room.alone_w`
    excess_w : how much more than usual the community has lately drawn for each home, in steps of 10 W
    """

    at_s: int
    share: Annotated[float, Meta(ge=-1, le=1)]
    relief: dict[int, Annotated[float, Meta(ge=-1, le=1)]] = {}
    is_metered: bool = False
    keeps_peak: bool = False
    excess_w: Annotated[float, Meta(ge=0, le=MAX_W)] = 0.0

    def is_fresh(self, at_s: int) -> bool:
        """Return whether the signal is recent enough to follow."""
        return abs(at_s - self.at_s) <= FRESH_S


class BalanceAnswer(msgspec.Struct, frozen=True, kw_only=True):
    """The portal's answer to a report. Without the home's consent the portal has ignored the report."""

    signal: Signal | None = None
    has_consent: bool = True


class MeteredLimit(NamedTuple):
    """A power limit on all homes, which the transformer's meter can check, and the pool that keeps it.

    If `groups` is 0, the limit is a planned peak. A planned peak is based on forecasts, which a home can
    falsify, so the meter may then only lower the excess that the pool reports, and never raise it.
    """

    groups: int
    lower_w: float
    upper_w: float


class UsualSlot(NamedTuple):
    """What the last weeks' bills say about the present time of day; see `balance_history`.

    Attributes
    ----------
    homes, peak_w : how many homes were billed, and the usual daily peak that they would have had alone
    flow_w : the community's mean flow
    other_w, most_other_w : the power of a home that does not report: what can be counted on, and the highest
    """

    homes: int
    peak_w: float
    flow_w: float
    other_w: float = 0.0
    most_other_w: float | None = None

    def unreported_w(self, reports: int) -> float:
        """Return the power of all homes that do not report, as far as it can be counted on."""
        return max(self.homes - reports, 0) * self.other_w

    def peak_left_w(self, reports: int) -> float:
        """Return the part of the usual peak that the other homes leave to those that report."""
        other_w = self.peak_w / self.homes if self.most_other_w is None else self.most_other_w
        return self.peak_w - max(self.homes - reports, 0) * other_w


class _Received(NamedTuple):
    at_s: int
    report: BalanceReport
    connection_w: float


class BalanceAggregator:
    """Adds up the newest report of each home; safe to use from several threads.

    Attributes
    ----------
    limit : the present limit on all homes; with a meter it takes the place of their reported envelopes
    usual : None while too few days are billed
    """

    def __init__(self) -> None:
        self.limit: MeteredLimit | None = None
        self.usual: UsualSlot | None = None
        self._lock = threading.Lock()
        self._reports: dict[str, _Received] = {}
        self._metered_s: int | None = None
        self._correction = _Correction()
        self._excess = _RecentExcess()

    def tell(self, home: str, report: BalanceReport, *, at_s: int, connection_kw: float) -> None:
        """Store a home's report, clipped to its grid connection limit to bound the effect of a false one.

        The caller must have checked the groups in the report's `room`.
        """
        limit_w = 1_000 * connection_kw
        draw_w = _within(report.draw_w, limit_w)
        less_w = min(report.less_w, limit_w + draw_w)
        more_w = min(report.more_w, limit_w - draw_w)
        if (room := report.room) is not None:
            names = "lower_w", "upper_w", "lowest_w", "highest_w", "alone_w"
            powers_w = {name: power_w for name in names if (power_w := getattr(room, name)) is not None}
            room = replace(room, **{name: _within(power_w, limit_w) for name, power_w in powers_w.items()})
            room = replace(room, lower_w=min(room.lower_w, room.upper_w))
        clamped = BalanceReport(draw_w=draw_w, less_w=less_w, more_w=more_w, room=room)
        with self._lock:
            self._reports[home] = _Received(at_s, clamped, limit_w)

    def forget(self, home: str) -> None:
        """Drop the report of a home that no longer takes part."""
        with self._lock:
            self._reports.pop(home, None)

    def meter(self, grid_w: float, *, at_s: int) -> None:
        """Take a reading at the transformer, which corrects for missing or false reports."""
        with self._lock:
            last_s = self._metered_s
            if last_s is None or not 0 <= at_s - last_s <= FRESH_S:
                self._correction = _Correction()
                last_s = at_s
            received = _counted(self._fresh(at_s), self._correction)
            expected = _respond(list(received.values()), self._correction, self.limit, self._metered_usual())
            unreported_w, weight, before_w, _ = self._correction
            step = -math.expm1((last_s - at_s) / METER_LAG_S)
            reported_w = {home: (1 - step) * each for home, each in before_w.items() if abs(each) >= 1}
            for home, each in received.items():
                reported_w[home] = reported_w.get(home, 0.0) + step * _power_at(each, expected)
            self._correction = _Correction(
                unreported_w + step * (grid_w - expected.flow_w),
                weight + step * (1 - weight),
                reported_w,
                step,
            )
            self._metered_s = at_s

    def signal(self, at_s: int) -> Signal | None:
        """Compute the signal that balances the community; return None if too few homes have reported."""
        with self._lock:
            is_metered = self._metered_s is not None and abs(at_s - self._metered_s) <= FRESH_S
            received = self._fresh(at_s)
            correction = self._correction if is_metered else _Correction()
        if len(received) < FEWEST_HOMES:
            return None
        counted = list(_counted(received, correction).values())
        usual = self._metered_usual() if is_metered else self.usual
        share, relief, flow_w = _respond(counted, correction, self.limit, usual)
        with self._lock:
            now_w = 0.0 if usual is None else (flow_w - usual.flow_w) / usual.homes
            excess = self._excess = self._excess.after(now_w, at_s)
        rounded = {  # to the safe side
            groups: math.copysign(math.ceil(STEPS * abs(each)) / STEPS, each)
            for groups, each in relief.items()
        }
        keeps_peak = 0 in relief and any(each.report.alone_w is not None for each in counted)
        return Signal(
            at_s=at_s,
            share=share,
            relief=rounded,
            is_metered=is_metered,
            keeps_peak=keeps_peak,
            excess_w=min(max(round(excess.mean_w, -1), 0.0), MAX_W),
        )

    def _metered_usual(self) -> UsualSlot | None:
        """Return `usual` without the power of the homes that do not report, which the meter shows."""
        return None if self.usual is None else self.usual._replace(other_w=0.0)

    def _fresh(self, at_s: int) -> dict[str, _Received]:
        self._reports = {
            home: each for home, each in self._reports.items() if abs(at_s - each.at_s) <= FRESH_S
        }
        return dict(self._reports)


class _RecentExcess(NamedTuple):
    """How much more than usual the community draws for each home: lately, and since the last signal."""

    mean_w: float = 0.0
    last_w: float = 0.0
    last_s: int = 0

    def after(self, now_w: float, at_s: int) -> "_RecentExcess":
        """Return the mean at `at_s`. It fades while there is no signal."""
        passed_s = max(at_s - self.last_s, 0)
        added_w = -math.expm1(-min(passed_s, LONGEST_TICK_S) / EXCESS_LAG_S) * self.last_w
        return _RecentExcess(math.exp(-passed_s / EXCESS_LAG_S) * self.mean_w + added_w, now_w, at_s)


class _Correction(NamedTuple):
    """The meter's correction to the homes' reports, smoothed over time.

    `unreported_w` is the power that the meter adds to the reports, and `weight` rises from 0 to 1 with the
    same lag. `reported_w` is each home's reported power, also with that lag. If a report was false,
    `unreported_w` cancels the error. `step` is the weight of the last reading.
    """

    unreported_w: float = 0.0
    weight: float = 0.0
    reported_w: Mapping[str, float] = {}
    step: float = 0.0


def _counted(received: dict[str, _Received], correction: _Correction) -> dict[str, _Received]:
    """While a meter corrects the reports, limit how far each report may differ from the home's recent mean.

    The limit is about the power of the home's connection. Without it, a home could first report too much and
    then too little, and the correction of the first lie would add to the second, which would move twice that
    power. Batteries follow one reading late, which adds `step` of a full swing, so the limit is reduced by
    that much.
    """
    if not correction.weight:
        return received
    counted = {}
    for home, each in received.items():
        cancelled_w = correction.reported_w.get(home, 0.0)
        low_w, high_w = sorted((cancelled_w, cancelled_w / correction.weight))  # they differ for a new meter
        distance_w = each.connection_w / (1 + 2 * correction.step)
        counted[home] = _between(each, high_w - distance_w, low_w + distance_w)
    return counted


def _between(received: _Received, least_w: float, most_w: float) -> _Received:
    """Clip a report's powers to a range, and shift its envelope by the same amount as its draw."""
    at_s, report, connection_w = received

    def held(power_w: float) -> float:
        return min(max(power_w, least_w), most_w)

    draw_w = held(report.draw_w)
    if (room := report.room) is not None:
        shift_w = draw_w - report.draw_w
        room = Room(
            groups=room.groups,
            lower_w=room.lower_w + shift_w,
            upper_w=room.upper_w + shift_w,
            lowest_w=held(room.lowest_w),
            highest_w=held(room.highest_w),
            alone_w=None if room.alone_w is None else room.alone_w + shift_w,
        )
    less_w = draw_w - held(report.at(-1))
    more_w = held(report.at(1)) - draw_w
    return _Received(
        at_s, BalanceReport(draw_w=draw_w, less_w=less_w, more_w=more_w, room=room), connection_w
    )


class _Response(NamedTuple):
    """A signal's figures, and the community's flow if all homes follow it as they have reported."""

    share: float
    relief: dict[int, float]
    flow_w: float


def _respond(
    received: Sequence[_Received],
    correction: _Correction,
    limit: MeteredLimit | None,
    usual: UsualSlot | None,
) -> _Response:
    """Find the share that balances the community, including the power that pools shift for their limits.

    If that power were left out, a pool and the homes outside it would both respond to the same imbalance.
    """
    draw_w = sum(each.report.draw_w for each in received) + correction.unreported_w
    draw_w += 0.0 if usual is None else usual.unreported_w(len(received))
    offered_w = sum(each.report.less_w if draw_w > 0 else each.report.more_w for each in received)
    at = partial(_response_at, received, correction, limit, usual)
    found = at(round(-draw_w / max(offered_w, abs(draw_w), 1.0), 3))
    if not any(found.relief.values()) or abs(found.flow_w) < 1:
        return found
    sign = -1 if found.flow_w > 0 else 1
    steps = range(round(STEPS * found.share), sign * STEPS, sign)
    place = bisect_left(steps, True, key=lambda step: sign * at(step / STEPS).flow_w > -1)
    return at((steps.start + sign * place) / STEPS)


def _response_at(
    received: Sequence[_Received],
    correction: _Correction,
    limit: MeteredLimit | None,
    usual: UsualSlot | None,
    share: float,
) -> _Response:
    """Compute the power that each pool must shift to keep its limits, given the signal's `share`."""
    flow_w = sum(each.report.at(share) for each in received)
    relief = {}
    pools: dict[int, list[_Excess]] = {}
    for _, report, connection_w in received:
        if report.room is not None:
            pools.setdefault(report.room.groups, []).append(
                _excess(report.at(share), report.room, connection_w)
            )
    for groups in sorted(pools, key=lambda each: limit is not None and each == limit.groups):
        if len(pools[groups]) < FEWEST_HOMES:
            continue
        over_w, under_w, less_w, more_w = map(math.fsum, zip(*pools[groups], strict=True))
        if limit is not None and groups == limit.groups:  # it comes last, so it knows what other pools shift
            unreported_w, weight = correction.unreported_w, correction.weight
            correction_w = unreported_w + weight * (flow_w - limit.upper_w - over_w)
            over_w += correction_w if groups else min(correction_w, 0.0)
            under_w += weight * (limit.lower_w - flow_w - under_w) - unreported_w
        if not groups:
            over_w = _above_peak_w(received, share, usual, above_plans_w=over_w)
        over_w = max(over_w, 0.0)
        under_w = max(under_w, 0.0)
        relief[groups] = under_w / max(more_w, under_w, 1.0) - over_w / max(less_w, over_w, 1.0)
        flow_w += relief[groups] * (more_w if relief[groups] > 0 else less_w)
    flow_w += 0.0 if usual is None else usual.unreported_w(len(received))
    return _Response(share, relief, flow_w + correction.unreported_w)


def _above_peak_w(
    received: Sequence[_Received], share: float, usual: UsualSlot | None, *, above_plans_w: float
) -> float:
    """Return by how much the homes break the peak rule at the signal's `share`.

    They may draw as much as they would now draw alone, or up to their usual peak if that is more. Until the
    usual peak is known, the peak of their plans takes its place.
    """
    if all(each.report.alone_w is None for each in received):
        return above_plans_w
    above_alone_w = 0.0
    for _, report, connection_w in received:
        power_w = report.at(share)
        less_w = 0.0 if report.room is None else _excess(power_w, report.room, connection_w).less_w
        # Without the lower bound, a false power alone and a false range would add up.
        above_alone_w += max(_within(power_w - _allowed_w(report), connection_w), less_w - connection_w)
    if usual is None:
        return min(above_alone_w, above_plans_w)
    flow_w = sum(each.report.at(share) for each in received)
    return min(above_alone_w, flow_w - usual.peak_left_w(len(received)))


def _allowed_w(report: BalanceReport) -> float:
    """Return the power that counts as a home's draw alone.

    If the home reports none, its devices' optional charging counts only up to its envelope.
    """
    if report.alone_w is not None:
        return report.alone_w
    if report.room is None or report.room.groups:
        return report.draw_w
    return min(report.draw_w, max(report.room.upper_w, report.room.lowest_w))


def _power_at(received: _Received, response: _Response) -> float:
    """Return the power that one home draws under a response to the signal, W."""
    power_w = received.report.at(response.share)
    room = received.report.room
    if room is None or not (relief := response.relief.get(room.groups)):
        return power_w
    excess = _excess(power_w, room, received.connection_w)
    return power_w + relief * (excess.more_w if relief > 0 else excess.less_w)


class _Excess(NamedTuple):
    """How far a home is above or below its envelope, and how far its devices can lower or raise its power."""

    over_w: float
    under_w: float
    less_w: float
    more_w: float


def _excess(draw_w: float, room: Room, connection_w: float) -> _Excess:
    """Return how far a home is outside its envelope, with each value limited to its connection's power."""
    over_w, least_over_w = (_within(each - room.upper_w, connection_w) for each in (draw_w, room.lowest_w))
    under_w, least_under_w = (_within(room.lower_w - each, connection_w) for each in (draw_w, room.highest_w))
    return _Excess(over_w, under_w, max(over_w - least_over_w, 0.0), max(under_w - least_under_w, 0.0))


def _within(power_w: float, limit_w: float) -> float:
    return min(max(power_w, -limit_w), limit_w)
