"""Battery levels: how far it pays to charge, and to discharge, at a given price.

They come from the value v of a stored kWh. At a given v each later slot has a best change of the level,
d[t](v), and the level at which stored energy is worth just v follows backwards from the end of the plan:

    level[t - 1](v) = clip(level[t](v) - d[t](v), reserve, capacity)

Energy that is left at the end is worth what it would cost to replace. This needs forecasts and prices, and no
solver.
"""

from collections.abc import Sequence
from typing import Final, NamedTuple

import numpy as np

from market.agents.control.expected_price import ExpectedPrice
from market.agents.control.peak_rule import Habit
from market.agents.control.risk import levels_at_mean_value, value_edges
from market.homes.checks import FloatArray
from market.homes.home import SlotTariff
from market.households.household import HomeBattery
from market.tariffs.times import Bools
from market.units import WH_PER_KWH

TIE_PER_KWH: Final = 1e-5
"""A tiny price offset that breaks ties between slots of equal price."""

FILL_TIES, KEEP_TIES = TIE_PER_KWH * np.array([[1, -1, -1, -1], [1, -1, 1, 1]])
"""The offsets of the `FirstSlotPrices`, for the level to fill to and the level to keep."""

EASY_SHARE: Final = 0.4
"""Share of its power at which a battery charges from the grid at a flat price. Full power makes a peak."""

STEPS: Final = 12
"""Number of points at which the value of a stored kWh is compared with the expected price."""

CHUNK_NUMBERS: Final = 32_768
"""Size of the arrays on which one pass works. Smaller ones waste time on calls, and larger ones on memory."""


class Levels(NamedTuple):
    """A battery's levels at one price, Wh at the slot's end: charge to `fill_wh`, discharge to `keep_wh`."""

    fill_wh: float
    keep_wh: float

    def power_w(self, stored_wh: float, battery: HomeBattery, *, hours: float) -> float:
        """Return the power that brings a battery from `stored_wh` to these levels within some hours."""
        if stored_wh < self.fill_wh:
            return (self.fill_wh - stored_wh) / battery.efficiency / hours
        if stored_wh < self.keep_wh:
            return 0.0
        return (self.keep_wh - stored_wh) * battery.efficiency / hours


class Step(NamedTuple):
    """A battery's target level and meter thresholds in the first slot, for one value of a stored kWh.

    Attributes
    ----------
    level_wh : the level at the slot's end up to which a kWh is worth that much
    charge_to_w, discharge_to_w : the meter up to which charging then pays, and down to which discharging does
    """

    level_wh: int
    charge_to_w: int
    discharge_to_w: int


class Horizon(NamedTuple):
    """The forecast load and the constraints of N batteries over the next H slots, kWh.

    Attributes
    ----------
    need_kwh : (scenarios, N, H), the net load without the battery
    least_kwh, most_kwh : the same; the range of energy that envelope and peak charge leave to the battery
    export_kwh : (N, H), the most that it may send through the meter
    export_limit_kwh : (N, 1), the export above which the inverter curtails solar power
    held_wh : (N, H), the energy to hold above the reserve at the end of each slot
    peak : (N, H), what the peak rule allows
    """

    need_kwh: FloatArray
    least_kwh: FloatArray
    most_kwh: FloatArray
    export_kwh: FloatArray
    export_limit_kwh: FloatArray
    held_wh: FloatArray
    expected: ExpectedPrice
    peak: Habit


class FirstSlotPrices(NamedTuple):
    """One slot's prices per kWh: import from and export to the utility, and from and to neighbours."""

    buying: float
    feeding_in: float
    taking: float
    giving: float


class HorizonPrices(NamedTuple):
    """The prices per kWh for planning: the first slot's, and the utility's prices and fee in all H slots."""

    now: FirstSlotPrices
    buy: FloatArray
    sell: FloatArray
    fee: FloatArray

    @classmethod
    def of(cls, tariff: SlotTariff, slots: int, shared_per_kwh: float | None) -> "HorizonPrices":
        """Build the prices from a tariff. If sharing gains nothing, neighbours' equal the utility's."""
        buys = tariff.energy_prices(slots)
        sells = tariff.feed_in_prices(slots)
        fees = tariff.neighbour_charges(slots)
        buy = float(buys[0])
        sell = float(sells[0])
        fee = float(fees[0])
        if buy - fee <= sell:
            return cls(FirstSlotPrices(buy, sell, buy, sell), buys, sells, fees)
        shared = (buy - fee + sell) / 2 if shared_per_kwh is None else shared_per_kwh
        shared = min(max(shared, sell), buy - fee)
        return cls(FirstSlotPrices(buy, sell, shared + fee, shared), buys, sells, fees)

    def without_sharing(self) -> "HorizonPrices":
        """Return the prices of a market in which untraded energy gains nothing from neighbours."""
        return self._replace(now=self.now._replace(taking=self.now.buying, giving=self.now.feeding_in))


def floors_wh(battery: HomeBattery, held_wh: FloatArray) -> FloatArray:
    """Return the minimum levels of a battery that must hold `held_wh` above its reserve."""
    full_wh = WH_PER_KWH * battery.capacity_kwh
    return np.minimum(battery.reserve_share * full_wh + held_wh, full_wh)


def _one_row_if_equal(rows: FloatArray) -> FloatArray:
    """Return only the first row if all are equal, so that what follows from them is computed once."""
    return rows[:1] if (rows == rows[0]).all() else rows


class _Batteries:
    """The recursion for N batteries. Their properties are (N, 1), and the utility's prices (N, H).

    With `wears_twice`, discharging costs wear as charging does.
    """

    def __init__(
        self,
        batteries: Sequence[HomeBattery],
        prices: Sequence[HorizonPrices],
        slot_h: float,
        *,
        wears_twice: bool,
    ) -> None:
        specs = [
            (b.efficiency, b.wear_per_kwh, b.power_kw, b.capacity_kwh, b.reserve_share) for b in batteries
        ]
        self.efficiency, self.wear, power_kw, capacity_kwh, reserve_share = np.array(specs).T[:, :, None]
        self.most_kwh = power_kw * slot_h
        self.full_wh = WH_PER_KWH * capacity_kwh
        self.reserve_wh = reserve_share * self.full_wh
        self.discharge_wear = wears_twice * self.wear
        self.takes_power = np.array([not each.has_modes_only for each in batteries])[:, None]
        self.now, self.buy, self.sell, self.fee = map(np.array, zip(*prices, strict=True))

    def filling(self, price: FloatArray) -> FloatArray:
        """Return the value of a stored kWh above which charging at a price pays."""
        return np.asarray((price + self.wear) / self.efficiency)

    def keeping(self, price: FloatArray) -> FloatArray:
        """Return the value of a stored kWh below which discharging at a price pays."""
        return np.asarray((price - self.discharge_wear) * self.efficiency)

    def end_value(self, cheapest: FloatArray) -> FloatArray:
        """Return the value of a kWh that is left at the end, if it can be replaced at the prices `cheapest`.

        It is never more than what the kWh saves on average when the home uses it.
        """
        replaced = self.filling(np.maximum(cheapest.min(axis=-1, keepdims=True), 0.0))
        return np.minimum(replaced, self.keeping(self.buy.mean(axis=1, keepdims=True)))[..., 0]

    def rises_wh(self, values: FloatArray, ahead: Horizon, *, covers: bool = False) -> FloatArray:
        """Return the best change of the level at each of the values (N, V), as (V, scenarios, N, H).

        With `covers`, the battery keeps the energy that the peak rule asks for. Such energy is kept from
        neighbours, but never bought, nor kept from the home itself.
        """
        # Homes usually have the same prices, and those of a simulation also have the same battery.
        buy, sell, fee = map(_one_row_if_equal, (self.buy, self.sell, self.fee))
        efficiency, most_kwh = map(_one_row_if_equal, (self.efficiency, self.most_kwh))
        all_sells_above = _one_row_if_equal(values / self.efficiency + self.discharge_wear)
        all_buys_below = _one_row_if_equal(values * self.efficiency - self.wear)
        need_kwh = ahead.need_kwh
        room_kwh = np.minimum(ahead.most_kwh, ahead.peak.most_kwh(need_kwh, covers=covers))
        room_kwh, least_kwh = (np.clip(each, -most_kwh, most_kwh) for each in (room_kwh, ahead.least_kwh))
        out_most_kwh = np.maximum(need_kwh, 0.0) + ahead.export_kwh
        unsold_kwh = np.clip(-need_kwh - ahead.export_limit_kwh, -most_kwh, most_kwh)
        # Below the export limit, `unsold_kwh` is the lowest energy that the battery can take.
        leasts_kwh = np.maximum(least_kwh, unsold_kwh), np.maximum(least_kwh, np.minimum(unsold_kwh, 0.0))
        power_share = np.where(np.abs(buy - buy[:, :1]) < TIE_PER_KWH, EASY_SHARE, 1.0)

        # This loop is most of the cost of a slot, so it works in place, on all scenarios and several values.
        rises_wh = np.empty((values.shape[1], *need_kwh.shape))
        at_once = max(CHUNK_NUMBERS // need_kwh.size, 1)
        scratch_kwh = np.empty_like(rises_wh[:at_once])
        for first in range(0, len(rises_wh), at_once):
            taken_kwh = rises_wh[first : first + at_once]
            out_kwh = scratch_kwh[: len(taken_kwh)]
            sells_above = all_sells_above.T[first : first + at_once, None, :, None]
            buys_below = all_buys_below.T[first : first + at_once, None, :, None]
            down_to_kwh, up_to_kwh = (
                ahead.expected.meter_kwh(each, buy, sell, fee) for each in (sells_above, buys_below)
            )
            share = power_share * (buy < buys_below)
            stores_spare = ~self.takes_power | (sell < buys_below)
            np.subtract(
                np.where((share > 0) & ahead.expected.is_learned, 0.0, up_to_kwh), need_kwh, out=taken_kwh
            )
            if not stores_spare.all():
                taken_kwh *= stores_spare.astype(np.float64)
            np.maximum(taken_kwh, most_kwh * share, out=taken_kwh)
            covers_need, feeds_in = buy > sells_above, self.takes_power & (sell > sells_above)
            if (covers_need | feeds_in).any():
                np.subtract(need_kwh, np.where(covers_need, down_to_kwh, np.inf), out=out_kwh)
                np.minimum(np.maximum(out_kwh, 0.0, out=out_kwh), out_most_kwh, out=out_kwh)
                taken_kwh -= np.where(feeds_in, most_kwh, out_kwh) if feeds_in.any() else out_kwh
            lowest_kwh = leasts_kwh[0] if (buys_below > 0).all() else np.where(buys_below > 0, *leasts_kwh)
            np.minimum(np.maximum(taken_kwh, lowest_kwh, out=taken_kwh), room_kwh, out=taken_kwh)
            np.divide(taken_kwh, efficiency, out=out_kwh)
            taken_kwh *= efficiency
            np.minimum(taken_kwh, out_kwh, out=taken_kwh)
            taken_kwh *= WH_PER_KWH
        return rises_wh

    def levels_wh(self, rises_wh: FloatArray, is_kept: Bools, held_wh: FloatArray) -> FloatArray:
        """Return the levels (..., N) after the first slot; `is_kept` says where the last slot ends full."""
        lowest_wh = np.minimum(self.reserve_wh + held_wh, self.full_wh).T.copy()
        full_wh = self.full_wh[:, 0].copy()
        levels_wh = np.where(is_kept, full_wh, self.reserve_wh[:, 0])
        for slot in range(rises_wh.shape[-1] - 1, 0, -1):
            levels_wh = levels_wh - rises_wh[..., slot]
            np.minimum(np.maximum(levels_wh, lowest_wh[slot - 1], out=levels_wh), full_wh, out=levels_wh)
        return np.asarray(levels_wh)


def levels_of(
    batteries: Sequence[HomeBattery],
    prices: Sequence[HorizonPrices],
    ahead: Horizon,
    other_days: Horizon,
    *,
    slot_h: float,
    follows: Bools | bool = False,
) -> list[tuple[list[Levels], list[Step]]]:
    """Compute the target levels of N batteries at each of the first slot's four prices, and their `Step`s.

    Between slots of one price a battery buys from the grid and feeds in late, when more is known. It stores
    spare energy and covers a need at once, because a later chance may not come. With modes only it never
    feeds in, and always stores spare energy. Only a home that has learned an expected price has steps.

    Levels at the utility's prices come from the scenarios of `other_days`; see `risk`. Levels at the prices
    between neighbours, where a mistake costs less, come from the mean of the scenarios in `ahead`.
    `follows` (N,) says which batteries follow the live balance; see `_offered_wh`.
    """
    # Between neighbours, measured communities pay less if only charging counts as wear.
    each = _Batteries(batteries, prices, slot_h, wears_twice=False)
    expected = ahead.expected
    filling = each.filling(each.now + FILL_TIES)
    keeping = each.keeping(each.now + KEEP_TIES)
    between = np.linspace(filling[:, 1], keeping[:, 0], STEPS * int(expected.is_learned.any()), axis=1)
    own, given = np.c_[filling[:, 2:], keeping[:, 2]], np.c_[keeping[:, 3], between]
    rises_wh = np.concatenate([each.rises_wh(own, ahead), each.rises_wh(given, ahead, covers=True)])
    is_kept = each.end_value(np.minimum(each.buy, each.sell)) > np.c_[own, given].T
    shared_wh = each.levels_wh(rises_wh.mean(axis=1), is_kept, ahead.held_wh)
    with_wear = _Batteries(batteries, prices, slot_h, wears_twice=True)
    if np.any(follows):
        shared_wh[:4] = np.where(follows, _offered_wh(with_wear, ahead), shared_wh[:4])
    utility_wh = _at_utility_wh(with_wear, other_days)
    # Fill and keep, each at the four prices. Neighbours' prices lie between the utility's, and so do levels.
    fill_wh, keep_wh = (
        np.r_[utility_wh[at], np.clip(shared_wh[at], *utility_wh[at])] for at in (slice(2), slice(2, 4))
    )
    # Up to a step's level a kWh is worth between that step's value and the next one's.
    worth = between + np.diff(between, append=between[:, -1:]) / 2
    first = each.buy[:, :1], each.sell[:, :1], each.fee[:, :1]
    meters_w = [
        np.broadcast_to(expected.first().meter_kwh(price, *first), between.shape) * (WH_PER_KWH / slot_h)
        for price in (worth * each.efficiency - each.wear, worth / each.efficiency)
    ]
    steps = np.stack([shared_wh[4:].T, *meters_w], axis=2).round().astype(int).tolist()
    rows = zip(fill_wh.T.tolist(), keep_wh.T.tolist(), steps, expected.is_learned[:, 0], strict=True)
    return [
        (list(map(Levels, fill, keep)), [Step(*step) for step in own_steps] if is_learned else [])
        for fill, keep, own_steps, is_learned in rows
    ]


def levels_alone(
    batteries: Sequence[HomeBattery], prices: Sequence[HorizonPrices], days: Horizon, *, slot_h: float
) -> list[tuple[Levels, Levels]]:
    """Compute the levels that N batteries would have without a community, when buying and feeding in."""
    nothing = np.zeros_like(days.held_wh)
    unlimited = np.full_like(days.held_wh, np.inf)
    alone = days._replace(
        least_kwh=-unlimited,
        most_kwh=unlimited,
        export_kwh=unlimited,
        held_wh=nothing,
        expected=ExpectedPrice.of(nothing, nothing, None),
        peak=Habit(unlimited, nothing, nothing),
    )
    levels_wh = _at_utility_wh(_Batteries(batteries, prices, slot_h, wears_twice=True), alone)
    return [(Levels(*own[0::2]), Levels(*own[1::2])) for own in levels_wh.T.tolist()]


def _offered_wh(each: _Batteries, ahead: Horizon) -> FloatArray:
    """Return the levels (4, N) to fill to and then those to keep, each when taking and when giving.

    The neighbours' price must cover the losses, all wear, and what the energy is worth to the owner later.
    No energy is kept for the peak rule here, because the live balance has its own reserve for that.
    """
    values = np.c_[each.filling(each.now + FILL_TIES)[:, 2:], each.keeping(each.now + KEEP_TIES)[:, 2:]]
    is_kept = each.end_value(np.minimum(each.buy, each.sell)) > values.T
    return each.levels_wh(each.rises_wh(values, ahead).mean(axis=1), is_kept, ahead.held_wh)


def _at_utility_wh(each: _Batteries, days: Horizon) -> FloatArray:
    """Return the levels (4, N) to fill to and then those to keep, each when buying and when feeding in."""
    wanted = np.c_[each.filling(each.now + FILL_TIES)[:, :2], each.keeping(each.now + KEEP_TIES)[:, :2]]
    # A day that lacks energy in total must replace a kWh from the grid, and any other from its own panels.
    lacks = days.need_kwh.sum(axis=2, keepdims=True) > 0
    end_value = each.end_value(np.where(lacks, each.buy, np.minimum(each.buy, each.sell)))
    prices = np.c_[each.buy, each.sell, np.where(np.isfinite(days.export_limit_kwh), 0.0, each.sell[:, :1])]
    now = each.buy[:, :1], each.sell[:, :1]
    edges = value_edges(
        np.c_[each.filling(prices), each.keeping(prices), end_value.T],
        exact=np.concatenate([*map(each.filling, now), *map(each.keeping, now)], axis=1),
    )
    values = (edges[:, 1:] + edges[:, :-1]) / 2
    levels_wh = each.levels_wh(each.rises_wh(values, days), values.T[:, None] < end_value, days.held_wh)
    found_wh = levels_at_mean_value(wanted, edges, levels_wh)
    found_wh[0] *= found_wh[0] > each.reserve_wh[:, 0]  # nothing is bought just for the reserve
    return found_wh
