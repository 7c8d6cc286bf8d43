"""Battery levels: how far it pays to charge, and to discharge, at a given price.

They come from the value v of a stored kWh. At a given v each later slot has a best change of the level,
d[t](v), and the level at which stored energy is worth just v follows backwards from the end of the plan:

    level[t - 1](v) = clip(level[t](v) - d[t](v), reserve, capacity)

This needs forecasts and prices, and no solver.
"""

from collections.abc import Sequence
from typing import Final, NamedTuple

import numpy as np

from market.agents.household import HomeBattery
from market.homes.checks import FloatArray
from market.homes.home import SlotTariff
from market.units import WH_PER_KWH

TIE_PER_KWH: Final = 1e-5
"""A tiny price offset that breaks ties between slots of equal price."""

EASY_SHARE: Final = 0.4
"""Share of its power at which a battery charges from the grid at a flat price. Full power makes a peak."""


class Levels(NamedTuple):
    """A battery's levels at one price, Wh at the slot's end: charge to `fill_wh`, discharge to `keep_wh`."""

    fill_wh: float
    keep_wh: float


class FirstSlotPrices(NamedTuple):
    """One slot's prices per kWh: import from and export to the utility, and from and to neighbours."""

    buying: float
    feeding_in: float
    taking: float
    giving: float


class HorizonPrices(NamedTuple):
    """The first slot's prices, and the utility's in all H slots, (H,) per kWh."""

    now: FirstSlotPrices
    buy: FloatArray
    sell: FloatArray

    @classmethod
    def of(cls, tariff: SlotTariff, slots: int, shared_per_kwh: float | None) -> "HorizonPrices":
        """Return a tariff's prices; neighbours' are the utility's where sharing gains nothing."""
        buys, sells = tariff.energy_prices(slots), tariff.feed_in_prices(slots)
        buy, sell, fee = float(buys[0]), float(sells[0]), float(tariff.neighbour_charges(slots)[0])
        if buy - fee <= sell:
            return cls(FirstSlotPrices(buy, sell, buy, sell), buys, sells)
        shared = (buy - fee + sell) / 2 if shared_per_kwh is None else shared_per_kwh
        shared = min(max(shared, sell), buy - fee)
        return cls(FirstSlotPrices(buy, sell, shared + fee, shared), buys, sells)


def floors_wh(battery: HomeBattery, held_wh: FloatArray) -> FloatArray:
    """Return the minimum levels of a battery that must hold `held_wh` above its reserve."""
    full_wh = WH_PER_KWH * battery.capacity_kwh
    return np.minimum(battery.reserve_share * full_wh + held_wh, full_wh)


def levels_of(
    batteries: Sequence[HomeBattery],
    prices: Sequence[HorizonPrices],
    need_kwh: FloatArray,
    room_kwh: tuple[FloatArray, FloatArray],
    *,
    held_wh: FloatArray,
    slot_h: float,
) -> list[list[Levels]]:
    """Return the levels of N batteries at each of their first slot's four prices.

    Between slots of one price a battery buys from the grid and feeds in late, when more is known. It stores
    spare energy and covers a need at once, because a later chance may not come. With modes only it never
    feeds in, and always stores spare energy.

    Parameters
    ----------
    need_kwh : (scenarios, N, H), the net load without the battery, beyond the exchange
    room_kwh : (scenarios, N, H), the range of energy that envelope and peak leave to the battery
    held_wh : (N, H), the energy to hold above the reserve at the end of each slot
    """
    specs = [(b.efficiency, b.wear_per_kwh, b.power_kw, b.capacity_kwh, b.reserve_share) for b in batteries]
    efficiency, wear, power_kw, capacity_kwh, reserve_share = np.array(specs).T[:, :, None]
    most_kwh, full_wh = power_kw * slot_h, WH_PER_KWH * capacity_kwh
    takes_power = np.array([not each.has_modes_only for each in batteries])[:, None]
    now, buy, sell = map(np.array, zip(*prices, strict=True))
    filling = (now + wear + TIE_PER_KWH * np.array([1, -1, -1, -1])) / efficiency
    keeping = (now + TIE_PER_KWH * np.array([1, -1, 1, 1])) * efficiency
    values = np.concatenate([filling, keeping], axis=1)
    lack_kwh, spare_kwh = np.maximum(need_kwh, 0.0), np.maximum(-need_kwh, 0.0)
    least_kwh, room_up_kwh = (np.clip(each, -most_kwh, most_kwh) for each in room_kwh)

    def rise_wh(value: FloatArray) -> FloatArray:
        sells_above, buys_below = value / efficiency, value * efficiency - wear
        out_kwh = np.where(takes_power & (sell > sells_above), most_kwh, lack_kwh * (buy > sells_above))
        share = np.where(buy < buys_below - 2 * TIE_PER_KWH, 1.0, EASY_SHARE * (buy < buys_below))
        stores_spare = ~takes_power | (sell < buys_below)
        taken_kwh = np.maximum(most_kwh * share, spare_kwh * stores_spare) - out_kwh
        taken_kwh = np.minimum(np.maximum(taken_kwh, least_kwh), room_up_kwh)
        return np.asarray(
            WH_PER_KWH * np.minimum(taken_kwh * efficiency, taken_kwh / efficiency).mean(axis=0)
        )

    rises_wh = np.array([rise_wh(value[:, None]) for value in values.T])
    reserve_wh = reserve_share * full_wh
    lowest_wh, highest_wh = np.minimum(reserve_wh + held_wh, full_wh), full_wh[:, 0]
    levels_wh = np.where(values > 0, reserve_wh, full_wh).T
    for slot in range(need_kwh.shape[2] - 1, 0, -1):
        levels_wh = np.minimum(
            np.maximum(levels_wh - rises_wh[..., slot], lowest_wh[:, slot - 1]), highest_wh
        )
    levels_wh[0] *= levels_wh[0] > reserve_wh[:, 0]  # nothing is bought just for the reserve
    return [list(map(Levels, each[:4], each[4:])) for each in levels_wh.T.tolist()]
