"""A home's expected and actual trades in a day, and its cost with them."""

from dataclasses import dataclass, field

import numpy as np

from market.homes.checks import FloatArray
from market.homes.devices.loads_and_renewables import Renewable
from market.homes.home import Home, Schedule
from market.studies.auction_day.strategies import Ints
from market.transactive.terms import registered_limit_wh
from market.units import WH_PER_KWH


def expected_wh(home: Home, plan: Schedule) -> Ints:
    """Return what the home would buy (positive) or sell in each slot (T,), whole Wh within its limit.

    It buys what its plan draws from the grid, and sells what its plan feeds in or spills.
    """
    net_kwh = plan.grid_kwh - plan.fed_in_kwh - spilt_kwh(home, plan)
    limit_wh = registered_limit_wh(home)
    return np.clip(np.rint(net_kwh * WH_PER_KWH), -limit_wh, limit_wh).astype(np.int64)


def spilt_kwh(home: Home, plan: Schedule) -> FloatArray:
    """Return the solar and wind energy that the plan curtails, (T,) kWh per slot."""
    spilt = np.zeros(home.slots)
    for device in home.devices:
        if isinstance(device, Renewable):
            found = plan.devices[device.name]
            spilt += device.available_kwh - found["used_kwh"] - found.get("fed_in_kwh", 0.0)
    return np.maximum(spilt, 0.0)


@dataclass(slots=True, eq=False)
class FirmTrades:
    """A home's firm trades, (T,) each; bought is positive, paid is positive, Wh and nano.

    Attributes
    ----------
    neighbours_wh, neighbours_nano : with neighbours, by orders, requests and offers
    grid_wh : bought from the grid as the remainder of requests
    grid_nano : paid to the utility for that, and for its charges on neighbours' energy
    deviation_nano : what metering has billed, whole day
    requests, supplied_wh : how many needs it asked for, and what neighbours supplied of them
    missed : steps that failed, such as "order 3: BOOK_CLOSED"
    """

    slots: int
    neighbours_wh: Ints = field(init=False)
    neighbours_nano: Ints = field(init=False)
    grid_wh: Ints = field(init=False)
    grid_nano: Ints = field(init=False)
    deviation_nano: int = 0
    requests: int = 0
    supplied_wh: int = 0
    missed: list[str] = field(default_factory=list)

    def __post_init__(self) -> None:
        for name in ("neighbours_wh", "neighbours_nano", "grid_wh", "grid_nano"):
            setattr(self, name, np.zeros(self.slots, dtype=np.int64))

    @property
    def paid_nano(self) -> int:
        """The home's total payment on the ledger, nano."""
        return int(self.neighbours_nano.sum() + self.grid_nano.sum()) + self.deviation_nano


def metered_wh(home: Home, plan: Schedule, expected_wh: Ints, trades: FirmTrades) -> Ints:
    """Return what flows through the meter of a home that keeps its plan (T,), import less export, whole Wh.

    What its plan would spill flows only where it is sold.
    """
    spilt_wh = np.rint(spilt_kwh(home, plan) * WH_PER_KWH).astype(np.int64)
    sold_wh = np.maximum(-trades.neighbours_wh, 0)
    return expected_wh + np.maximum(spilt_wh - sold_wh, 0)


def grid_draw_kwh(plan: Schedule, trades: FirmTrades) -> FloatArray:
    """Return what a home that keeps its plan draws from the grid (T,), kWh per slot."""
    bought_kwh = np.maximum(trades.neighbours_wh, 0) / WH_PER_KWH
    return np.maximum(plan.grid_kwh - bought_kwh, 0.0)


def paid_to_utility(home: Home, plan: Schedule, trades: FirmTrades) -> float:
    """Return a home's net payment to its utility after its trades with neighbours, $.

    The home keeps the plan that it made alone. Energy of neighbours takes the place of the grid's, which also
    lowers the peak; sold energy was fed in before, unless it was spilt.
    """
    traded_kwh = trades.neighbours_wh / WH_PER_KWH
    grid_kwh = grid_draw_kwh(plan, trades)
    sold_kwh = np.maximum(-traded_kwh - spilt_kwh(home, plan), 0.0)
    fed_in_kwh = np.minimum(sold_kwh, plan.fed_in_kwh)
    saved = (plan.grid_kwh - grid_kwh) @ home.tariff.energy_prices(home.slots)
    forgone = fed_in_kwh @ home.tariff.feed_in_prices(home.slots)
    bought_kwh = np.maximum(traded_kwh, 0.0)
    charged = bought_kwh @ home.tariff.neighbour_charges(home.slots)
    peak_kw = float(home.tariff.peak_draw(grid_kwh, bought_kwh).max()) / home.setting.slot_h
    rise_kw = max(0.0, peak_kw - home.tariff.peak_so_far_kw)
    peak_cost = home.tariff.peak_price_per_kw * rise_kw
    return float(plan.payment - saved + charged + forgone - plan.peak_cost + peak_cost)
