"""A market day's result made by hand, with whatever is wrong that a test needs."""

from dataclasses import replace

import numpy as np

from market.homes.home import Schedule
from market.studies.day.result import DayResult, HomeDayResult, LedgerDay, Residual

COMFORT = 0.5
"""What a plan's discomfort weighs in its objective beside the payment, and its mean distance in kelvin."""


def schedule(home="ann", *, payment, grid_kwh=(1.0, 2.0), comfort=COMFORT):
    """A plan that pays its utility this much; its objective counts discomfort too."""
    grid, nothing = np.array(grid_kwh), np.zeros(2)
    return Schedule(
        home_id=home,
        trade_kwh=nothing,
        grid_kwh=grid,
        fed_in_kwh=nothing,
        reduced_kwh=nothing,
        peak_kw=float(grid.max()),
        objective=payment + comfort,
        energy_cost=payment,
        peak_cost=0.0,
        fixed_cost=0.0,
        feed_in_income=0.0,
        device_cost=comfort,
        service_income=0.0,
        slot_costs=nothing,
        service_incomes={},
        net_demand_kwh={"must_run": grid},
        devices={"hvac": {"off_preferred_k": np.array([comfort, -comfort])}},
    )


def home_day(home="ann", *, alone=5.0, utility=4.0, bill_nano=500_000_000, trade_wh=(100, -200), bound=0.01):
    return HomeDayResult(
        home=home,
        alone=schedule(home, payment=alone),
        trading=schedule(home, payment=utility, grid_kwh=(0.9, 1.8)),
        bill_nano=bill_nano,
        rounding_bound=bound,
        trade_wh=trade_wh,
    )


def day_result(**changes):
    """A day on which everything holds: one home buys, the other sells, then the other way round."""
    seller = home_day("bob", alone=3.0, utility=3.2, bill_nano=-500_000_000, trade_wh=(-100, 200))
    day = DayResult(
        community="made",
        description="made for a test",
        synthetic=True,
        slot_start_s=1_352_034_000,
        slot_s=3600,
        homes=(home_day(), seller),
        price=np.array([0.1, 0.2]),
        grid_price=np.array([0.3, 0.2]),
        feed_in_price=np.array([0.08, 0.08]),
        neighbour_charge=np.zeros(2),
        residuals=(Residual(1, 0.5, 0.1), Residual(2, 1e-7, 1e-8)),
        optimum=7.2 + 2 * COMFORT,
        paid_at_optimum=7.2,
        before_rounding=7.2 + 2 * COMFORT,
        ledger=LedgerDay("solo", "market-day", "ab" * 32, 12, 34, "cd" * 32),
        seconds=1.5,
    )
    return replace(day, **changes)
