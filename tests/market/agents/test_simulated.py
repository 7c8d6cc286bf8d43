import pytest
from msgspec.structs import replace

from market.agents.ports import DeviceError, SetPoints
from market.agents.simulated import SimulatedDevices
from market.households.devices import DeviceState, HeatPump, HomeCar
from market.households.household import Household
from tests.market.agents.support import AROUND, BATTERY, at

HOME = Household(home="ann", meter="AT1", battery=BATTERY)


def test_in_normal_mode_a_battery_stores_spare_sun_with_losses_and_covers_use_down_to_its_reserve():
    home = replace(HOME, battery=replace(BATTERY, reserve_share=0.2))
    devices = SimulatedDevices(home, AROUND, at_s=at(9))
    seen = {hour: devices.read(at(hour)) for hour in range(10, 25)}
    assert (seen[10].grid_w, seen[10].stored_wh) == (0, 1_425)
    assert (seen[15].grid_w, seen[15].stored_wh) == (-1_500, 5_000)
    assert (seen[16].grid_w, seen[16].stored_wh) == (0, round(5_000 - 500 / 0.95))
    assert seen[24].grid_w == 500
    assert seen[24].stored_wh == 1_000
    assert devices.counted_wh == 500


def test_a_set_point_is_obeyed_up_to_the_batterys_power_and_until_it_expires():
    devices = SimulatedDevices(HOME, AROUND, at_s=at(0))
    devices.apply(SetPoints(until_s=at(0.5), battery_w=9_000))
    seen = devices.read(at(1))
    assert seen.battery_w == (2_000 - 500) / 2
    assert devices.counted_wh == 1_250


def test_a_battery_that_is_told_to_discharge_passes_the_familys_reserve():
    home = replace(HOME, battery=replace(BATTERY, reserve_share=0.2))
    devices = SimulatedDevices(home, AROUND, state=DeviceState(stored_wh=1_500), at_s=at(0))
    devices.apply(SetPoints(until_s=at(1), battery_w=-2_000))
    assert devices.read(at(1)).stored_wh == 0


def test_a_steered_car_goes_on_charging_beyond_its_need_also_after_its_release():
    devices = SimulatedDevices(Household(home="ann", meter="AT1", car=HomeCar()), AROUND, at_s=at(17))
    devices.apply(SetPoints(until_s=at(20), car_w=3_700))
    assert [devices.read(at(hour)).car_w for hour in (20, 21)] == [3_700, 3_700]


def test_a_heat_pump_holds_the_low_end_of_its_band_and_warms_no_faster_than_it_can():
    home = Household(home="ann", meter="AT1", heat_pump=HeatPump())
    devices = SimulatedDevices(home, AROUND, state=DeviceState(indoor_c=20), at_s=at(0))
    held = devices.read(at(1))
    assert (held.indoor_c, held.heat_pump_w) == (20, pytest.approx(1_000 * (20 - 5) / 7 / 3))
    devices.apply(SetPoints(until_s=at(2), heat_pump_c=22))
    warmed = devices.read(at(2))
    assert (warmed.heat_pump_w, warmed.indoor_c) == (2_000, pytest.approx(20.48, abs=0.01))


def test_nothing_is_made_up_beyond_the_measurements():
    with pytest.raises(DeviceError, match="have ended"):
        SimulatedDevices(HOME, AROUND, at_s=at(71)).read(at(73))
