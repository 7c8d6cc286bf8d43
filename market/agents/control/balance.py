"""The community's live balance: homes report their power, and one signal shares out the imbalance.

A report leaves out what the home does because of the signal. So the signal is feed-forward: no delay or lost
message can make batteries chase each other. Only a meter at the transformer closes a loop, and a slow one.
Nothing of this reaches the ledger. Power is in W, and positive where it is drawn.
"""

import math
import threading
from collections.abc import Sequence
from typing import Annotated, Final, NamedTuple

import msgspec
from msgspec import Meta
from msgspec.structs import replace

FRESH_S: Final = 180
"""Maximum age of a report, a meter reading or a signal, s."""

FEWEST_HOMES: Final = 3
"""Fewest reports for a signal; with fewer it would show a home its neighbour's power."""

METER_LAG_S: Final = 480
"""Time constant with which a meter corrects the reports. A shorter one overshoots when messages are late."""

MOST_W: Final = 2e6
"""Upper bound of any power in a report, W: twice the largest grid connection."""


Power = Annotated[float, Meta(ge=-MOST_W, le=MOST_W)]


class Room(msgspec.Struct, frozen=True, kw_only=True):
    """A home's envelope, and the range over which its devices can move its power to keep a limit.

    Homes of the same `groups` pool their envelopes: one may pass its own by what the others leave unused.
    """

    groups: Annotated[int, Meta(ge=0, lt=2**32)]
    lower_w: Power
    upper_w: Power
    lowest_w: Power
    highest_w: Power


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
    less_w: Annotated[float, Meta(ge=0, le=MOST_W)] = 0.0
    more_w: Annotated[float, Meta(ge=0, le=MOST_W)] = 0.0
    room: Room | None = None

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
    """

    at_s: int
    share: Annotated[float, Meta(ge=-1, le=1)]
    relief: dict[int, Annotated[float, Meta(ge=-1, le=1)]] = {}

    def is_fresh(self, at_s: int) -> bool:
        """Return whether the signal is recent enough to follow."""
        return abs(at_s - self.at_s) <= FRESH_S


class BalanceAnswer(msgspec.Struct, frozen=True, kw_only=True):
    """The portal's answer to a report. Without the home's consent the portal has ignored the report."""

    signal: Signal | None = None
    has_consent: bool = True


class _Sums(NamedTuple):
    homes: int
    draw_w: float
    less_w: float
    more_w: float


class BalanceAggregator:
    """Adds up the newest report of each home; safe to use from several threads."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._reports: dict[str, tuple[int, BalanceReport]] = {}
        self._metered_s: int | None = None
        self._unreported_w = 0.0

    def tell(self, home: str, report: BalanceReport, *, at_s: int, connection_kw: float) -> None:
        """Store a home's report, clamped to its grid connection limit; that bounds a false report."""
        limit_w = 1_000 * connection_kw
        draw_w = min(max(report.draw_w, -limit_w), limit_w)
        less_w, more_w = min(report.less_w, limit_w + draw_w), min(report.more_w, limit_w - draw_w)
        if (room := report.room) is not None:
            names = "lower_w", "upper_w", "lowest_w", "highest_w"
            room = replace(room, **{name: min(max(getattr(room, name), -limit_w), limit_w) for name in names})
        with self._lock:
            self._reports[home] = at_s, BalanceReport(draw_w=draw_w, less_w=less_w, more_w=more_w, room=room)

    def forget(self, home: str) -> None:
        """Drop the report of a home that no longer takes part."""
        with self._lock:
            self._reports.pop(home, None)

    def meter(self, grid_w: float, *, at_s: int) -> None:
        """Take a reading at the transformer, which corrects for missing or false reports."""
        with self._lock:
            sums, last_s = self._sums(at_s), self._metered_s
            if last_s is None or not 0 <= at_s - last_s <= FRESH_S:
                self._unreported_w, last_s = 0.0, at_s
            draw_w = sums.draw_w + self._unreported_w
            expected_w = draw_w + min(max(-draw_w, -sums.less_w), sums.more_w)
            self._unreported_w -= (grid_w - expected_w) * math.expm1((last_s - at_s) / METER_LAG_S)
            self._metered_s = at_s

    def signal(self, at_s: int) -> Signal | None:
        """Return the signal: the share of all offers that balances the community; None if too few report."""
        with self._lock:
            sums = self._sums(at_s)
            is_metered = self._metered_s is not None and abs(at_s - self._metered_s) <= FRESH_S
            draw_w = sums.draw_w + (self._unreported_w if is_metered else 0.0)
            reports = [report for _, report in self._reports.values()]
        if sums.homes < FEWEST_HOMES:
            return None
        offered_w = max(sums.less_w if draw_w > 0 else sums.more_w, abs(draw_w), 1.0)
        share = round(-draw_w / offered_w, 3)
        return Signal(at_s=at_s, share=share, relief=_relief(reports, share))

    def _sums(self, at_s: int) -> _Sums:
        self._reports = {
            home: entry for home, entry in self._reports.items() if abs(at_s - entry[0]) <= FRESH_S
        }
        reports = [report for _, report in self._reports.values()]
        return _Sums(
            homes=len(reports),
            draw_w=sum(each.draw_w for each in reports),
            less_w=sum(each.less_w for each in reports),
            more_w=sum(each.more_w for each in reports),
        )


def _relief(reports: Sequence[BalanceReport], share: float) -> dict[int, float]:
    """Return `Signal.relief`: how far each pool of homes must shift power to keep its summed envelopes."""
    pools: dict[int, list[tuple[float, Room]]] = {}
    for report in reports:
        if report.room is not None:
            pools.setdefault(report.room.groups, []).append((report.at(share), report.room))
    found = {}
    for groups, pool in pools.items():
        if len(pool) >= FEWEST_HOMES:
            over_w = max(sum(draw_w - room.upper_w for draw_w, room in pool), 0.0)
            under_w = max(sum(room.lower_w - draw_w for draw_w, room in pool), 0.0)
            less_w = sum(max(draw_w - room.lowest_w, 0.0) for draw_w, room in pool)
            more_w = sum(max(room.highest_w - draw_w, 0.0) for draw_w, room in pool)
            relief = under_w / max(more_w, under_w, 1.0) - over_w / max(less_w, over_w, 1.0)
            found[groups] = math.copysign(math.ceil(1_000 * abs(relief)) / 1_000, relief)  # to the safe side
    return found
