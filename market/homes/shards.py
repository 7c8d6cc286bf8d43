"""Plan any number of homes jointly by splitting them into shards, so that time grows only linearly.

Homes with something to steer are dealt into shards, which are alike. Each shard is one problem, with its
share of the other homes' needs and spare energy, and of the room under each limit. What a shard leaves, or
takes too much, passes to the later ones. So trades clear exactly, and with one shard the plan is the optimum.
"""

from collections.abc import Sequence
from typing import Final

import numpy as np

from market.homes.checks import FloatArray, SolveFailed
from market.homes.devices.loads_and_renewables import MustRun, Renewable
from market.homes.flows import FlowSolver, JointPlan, SharedLimit
from market.homes.home import Home, SlotTariff
from market.homes.many_homes import ManyHomes, load_and_sun_kwh
from wattloom.logs import log
from wattloom.processes import check_stop

SHARD: Final = 30
"""Maximum number of flexible homes in one shard."""


def plan_in_shards(
    homes: ManyHomes,
    limits: Sequence[SharedLimit],
    *,
    penalty_per_kwh: float,
    usual_kwh: FloatArray | None = None,
    shard: int = SHARD,
) -> JointPlan:
    """Return a cheap plan in which trades clear, and each kWh beyond a limit costs a penalty.

    Prices are the shards' medians. The homes of a shard that no solver finishes plan alone.

    Parameters
    ----------
    usual_kwh : (N, T), the flows beyond which room under a limit is shared evenly; default: use less sun

    Raises
    ------
    SolveFailed : no shard has a proven optimum, or a home has no plan at all
    """
    if usual_kwh is None:
        usual_kwh = np.array([np.subtract(*load_and_sun_kwh(home)) for home in homes.homes])
    trade_kwh = np.zeros_like(usual_kwh)
    room = _Room(homes, limits, usual_kwh)
    pools = _Pools(homes)
    shards = _dealt(homes, room, shard)
    prices = []
    failure = None
    for number, rows in enumerate(shards):
        check_stop()
        steered = [homes.homes[row] for row in rows]
        shares = room.shares(rows)
        solver = FlowSolver([*steered, *pools.share(1 / (len(shards) - number))])
        try:
            plan = solver.solve_together(shares, penalty_per_kwh=penalty_per_kwh)
        except SolveFailed as error:
            log.warning("some homes plan alone", homes=len(rows), reason=str(error))
            failure = error
            room.take(rows, solver.alone_kwh[: len(rows)])
            continue
        trade_kwh[rows] = plan.trade_kwh[: len(rows)]
        pools.take(plan.trade_kwh[len(rows) :])
        room.take(rows, plan.flow_kwh[: len(rows)], plan.congestion_per_kwh)
        prices.append(plan.price_per_kwh)
    if failure is not None and not prices:
        raise failure
    trade_kwh[homes.fixed_rows] = pools.trades_kwh()
    price_per_kwh = pools.bounded(np.median(prices, axis=0))
    return JointPlan(trade_kwh, room.flow_kwh, price_per_kwh, room.prices(penalty_per_kwh))


class _Room:
    """Tracks the headroom under G grid limits; `flow_kwh` (N, T) has planned flows, or else usual ones."""

    def __init__(self, homes: ManyHomes, limits: Sequence[SharedLimit], usual_kwh: FloatArray) -> None:
        self.flow_kwh = usual_kwh.copy()
        self._limits = limits
        self.inside = np.zeros((len(limits), len(usual_kwh)), dtype=np.bool_)
        for number, limit in enumerate(limits):
            self.inside[number, list(limit.rows)] = True
        self._total_kwh = self.inside @ usual_kwh
        self._waiting = self.inside[:, homes.steered_rows].sum(axis=1)
        self._prices: list[list[FloatArray]] = [[] for _ in limits]

    def shares(self, rows: list[int]) -> list[SharedLimit]:
        """Return a shard's share of each grid limit; unbounded if the shard has no home in the group."""
        found = []
        for number, limit in enumerate(self._limits):
            own = np.flatnonzero(self.inside[number, rows])
            usual_kwh = self.flow_kwh[rows][own].sum(axis=0)
            wide_kwh = np.full(limit.lower_kwh.size, np.inf)
            lower_kwh, upper_kwh = (
                usual_kwh + (bound - self._total_kwh[number]) * own.size / self._waiting[number]
                if own.size
                else wide
                for bound, wide in ((limit.lower_kwh, -wide_kwh), (limit.upper_kwh, wide_kwh))
            )
            found.append(SharedLimit(own.tolist(), lower_kwh, upper_kwh))
        return found

    def take(self, rows: list[int], flow_kwh: FloatArray, prices_per_kwh: FloatArray | None = None) -> None:
        """Deduct a shard's planned flows from the headroom, and record its congestion prices (G, T)."""
        inside = self.inside[:, rows]
        self._total_kwh += inside @ (flow_kwh - self.flow_kwh[rows])
        self._waiting -= inside.sum(axis=1)
        self.flow_kwh[rows] = flow_kwh
        if prices_per_kwh is not None:
            for number in np.flatnonzero(inside.any(axis=1)):
                self._prices[number].append(prices_per_kwh[number])

    def prices(self, penalty_per_kwh: float) -> FloatArray:
        """Return the shards' median congestion prices (G, T), or without any, the penalty beyond a limit."""
        found = np.zeros_like(self._total_kwh)
        for number, (limit, total_kwh) in enumerate(zip(self._limits, self._total_kwh, strict=True)):
            beyond = np.sign(total_kwh - np.clip(total_kwh, limit.lower_kwh, limit.upper_kwh))
            found[number] = np.median(self._prices[number] or [penalty_per_kwh * beyond], axis=0)
        return found


class _Pools:
    """The inflexible homes merged into two: one with all their demand, and one with all their surplus."""

    def __init__(self, homes: ManyHomes) -> None:
        self._fixed = homes.fixed
        self._slot_s = homes.homes[0].slot_s
        wanted_kwh = np.clip(homes.fixed.flow_kwh, homes.fixed.lower_kwh, homes.fixed.upper_kwh)
        self._wanted_kwh = np.array([np.maximum(wanted_kwh, 0.0), np.maximum(-wanted_kwh, 0.0)])
        self._left_kwh = self._offered_kwh = self._wanted_kwh.sum(axis=1)
        self._traded_kwh = np.zeros(wanted_kwh.shape[1])
        if len(wanted_kwh):
            needs, spares = self._wanted_kwh + 1e-9
            charges = np.average(homes.fixed.charge_per_kwh, axis=0, weights=needs)
            self._buying = np.average(homes.fixed.buy_per_kwh, axis=0, weights=needs), charges
            sold_per_kwh = np.average(homes.fixed.sell_per_kwh, axis=0, weights=spares)
            self._selling = homes.fixed.buy_per_kwh.max(axis=0), sold_per_kwh

    def share(self, part: float) -> list[Home]:
        """Return the two pooled homes with a part of what is left; none if there are no inflexible homes."""
        if not len(self._fixed.flow_kwh):
            return []
        self._offered_kwh = need_kwh, spare_kwh = part * self._left_kwh
        limit_kwh = max(float(self._offered_kwh.max()), 1.0)
        slots = need_kwh.size
        limit_kw = 2 * limit_kwh * 3600 / self._slot_s
        buying = SlotTariff(self._buying[0], 0.0, None, limit_kw, neighbour_charge_per_kwh=self._buying[1])
        selling = SlotTariff(self._selling[0], 0.0, self._selling[1], limit_kw)
        return [
            Home("buyers", slots, self._slot_s, buying, (MustRun(need_kwh),), limit_kwh),
            Home("sellers", slots, self._slot_s, selling, (Renewable("pv", spare_kwh, False),), limit_kwh),
        ]

    def take(self, trade_kwh: FloatArray) -> None:
        """Deduct the trades (2, T) of the two pooled homes from the demand and surplus that are left."""
        if len(trade_kwh):
            self._left_kwh = self._left_kwh - np.clip([trade_kwh[0], -trade_kwh[1]], 0.0, self._offered_kwh)
            self._traded_kwh += trade_kwh.sum(axis=0)

    def bounded(self, price_per_kwh: FloatArray) -> FloatArray:
        """Raise prices to the floor below which homes would buy energy in order to feed in their own PV.

        Nothing else bounds the price of a slot in which nobody needs energy.
        """
        floors = self._fixed.sell_per_kwh - self._fixed.charge_per_kwh
        return np.maximum(price_per_kwh, floors.min(axis=0)) if len(floors) else price_per_kwh

    def trades_kwh(self) -> FloatArray:
        """Split the pools' trades among the inflexible homes: pro rata, and any remainder evenly."""
        whole_kwh = self._wanted_kwh.sum(axis=1)
        served = np.divide(whole_kwh - self._left_kwh, whole_kwh, out=0 * whole_kwh, where=whole_kwh > 0)
        bought_kwh, sold_kwh = self._wanted_kwh * served[:, None, :]
        own_kwh = bought_kwh - sold_kwh
        return np.asarray(own_kwh + (self._traded_kwh - own_kwh.sum(axis=0)) / max(len(own_kwh), 1))


def _dealt(homes: ManyHomes, room: _Room, most: int) -> list[list[int]]:
    """Split the flexible homes into similar shards: sort by groups, devices and net use, then deal out."""

    def kind(row: int) -> tuple[bytes, list[str], float]:
        devices = [each.name for each in homes.homes[row].devices]
        return room.inside[:, row].tobytes(), devices, float(room.flow_kwh[row].sum())

    rows = sorted(homes.steered_rows.tolist(), key=kind)
    count = max(-(-len(rows) // most), 1)
    return [rows[first::count] for first in range(count)]
