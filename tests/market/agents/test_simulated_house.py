import dataclasses
import statistics

import pytest

from market.agents.simulated import SimulatedDevices
from market.agents.simulated_house import Conditions, OneMassHouse, TwoMassHouse
from market.households.devices import HeatPump
from market.households.household import Household
from tests.market.agents.support import AROUND, HOUR_S, at

YEAR_S = 8_760 * HOUR_S


@pytest.mark.parametrize("kind", [OneMassHouse, TwoMassHouse])
@pytest.mark.parametrize(("pump_w", "outdoor_c", "steady_c"), [(2_000, 0, 21), (-1_000, 35, 24.5)])
def test_a_house_settles_where_its_losses_equal_the_heating_or_cooling(kind, pump_w, outdoor_c, steady_c):
    house = kind(15.0, heat_loss=2)  # 3.5 K for each kW of heat, and 3 kW of heat for each kW drawn
    house.advance(YEAR_S, pump_w, Conditions(outdoor_c))
    assert house.indoor_c == pytest.approx(steady_c)


@pytest.mark.parametrize("kind", [OneMassHouse, TwoMassHouse])
@pytest.mark.parametrize("target_c", [21, 27])
def test_the_needed_power_reaches_the_target(kind, target_c):
    house, conditions = kind(24.0), Conditions(30, sunshine=0.5, load_w=400)
    house.advance(900, house.needed_w(target_c, 900, conditions), conditions)
    assert house.indoor_c == pytest.approx(target_c)


def test_rooms_warm_quickly_and_then_give_their_heat_to_the_walls():
    house, still = TwoMassHouse(20.0, heat_loss=1e-6), Conditions(20)
    house.advance(900, 2_000, still)
    assert house.indoor_c > 20.8
    house.advance(24 * HOUR_S, 0, still)
    assert (house.indoor_c, house.wall_c) == pytest.approx((20 + 1.5 / 8,) * 2)  # 1.5 kWh in 8 kWh/K


def test_sun_and_household_use_replace_heating_and_the_sensor_is_noisy():
    home = Household(home="ann", meter="AT1", heat_pump=HeatPump())
    around, house = dataclasses.replace(AROUND, sunshine=[0.5] * 72), TwoMassHouse(20.0, sun_gain_kw=2)
    devices = SimulatedDevices(home, around, at_s=at(0), house=house)
    seen = [devices.read(at(hour)) for hour in range(1, 73)]
    assert seen[-1].heat_pump_w == pytest.approx((15_000 / 7 - 1_000 - 500) / 3, abs=1)
    assert house.indoor_c == 20
    assert statistics.stdev(each.indoor_c for each in seen) == pytest.approx(0.1, abs=0.03)
