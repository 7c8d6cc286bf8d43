"""One home at noon, and the set points that its agent computes."""

import numpy as np

from market.agents.control.set_points import set_points
from market.agents.plan.solved_plan import SolvedPlan
from market.agents.ports import Telemetry
from market.homes.home import SlotTariff
from market.households.devices import DeviceState
from market.households.household import HomeBattery, Household
from tests.market.agents.control.one_home import course_of

TARIFF = SlotTariff([0.24, 0.36, 0.36, 0.16], 0.0, 0.07, neighbour_charge_per_kwh=0.045)
HOME = Household(home="ann", meter="1", battery=HomeBattery(capacity_kwh=5, power_kw=2.5, efficiency=1.0))
NOTHING = np.zeros(4, dtype=np.int64)


def course(home=HOME, *, own_sun_wh=0, shared=0.19, may_resell=True, **planned):
    """The home needs 1 kWh in each of the two dear hours.

    As it may need more, it pays to keep 2.2 kWh for them.
    """
    plan = SolvedPlan(
        start=DeviceState(own_sun_wh=own_sun_wh), **{"beyond_wh": [0] * 4, "stored_wh": []} | planned
    )
    return course_of(
        home,
        plan,
        TARIFF,
        range(0, 4 * 3_600, 3_600),
        net_kwh=np.array([0.0, 1.0, 1.0, 0.0]),
        aims_wh=NOTHING,
        trades_wh=NOTHING,
        shared_per_kwh=shared,
        may_resell=may_resell,
    )


def seen(stored_wh, **more):
    return Telemetry(**{"at_s": 0, "grid_w": 0.0, "battery_w": 0.0, "stored_wh": stored_wh} | more)


def battery_w(steered, telemetry, signal):
    return set_points(steered, telemetry, signal, until_s=60).battery_w
