import msgspec
import pytest

from market.agents.ports import DeviceError
from market.devices.home_assistant.api import EntityState
from market.devices.home_assistant.controls import Control
from market.devices.home_assistant.values import shown
from market.devices.home_assistant.wiring import wiring_of
from market.devices.settings import BatteryEntities, CarEntities, HeatPumpEntities
from tests.market.devices.rig import ENTITIES
from tests.market.devices.support import HOUSEHOLD


def values(wiring, set_point, degrees="°C", **attributes):
    attributes = {"options": ["Self-consumption", "Manual"], **attributes}
    states = {each: EntityState(each, "0", attributes) for each in wiring.entity_ids.values()}
    return [
        each.value for each in Control(wiring, wiring.fixed, states, HOUSEHOLD, degrees).writes(set_point)
    ]


def battery(**changes):
    signed = {"charge": "Manual", "discharge": "Manual", "set_point_positive": "discharging"}
    return wiring_of(
        "battery", msgspec.convert(ENTITIES["battery"] | signed | changes, BatteryEntities), None
    )


def car(**changes):
    return wiring_of("car", msgspec.convert(ENTITIES["car"] | {"phases": 2} | changes, CarEntities), None)


def thermostat(normal):
    return wiring_of("heat_pump", HeatPumpEntities(thermostat="climate.a", normal=normal), None)


@pytest.mark.parametrize(
    ("power_w", "value"), [(2_390, -2.3), (-2_300, 2.3), (0, 0), (5_000, -4), (-5_000, 4)]
)
def test_a_signed_set_point_has_the_unit_sign_step_and_range_of_its_entity(power_w, value):
    assert values(battery(), power_w, unit_of_measurement="kW", min=-4, max=4, step=0.1) == [value, "Manual"]


@pytest.mark.parametrize(
    ("control", "attributes", "sentence"),
    [
        (battery(), {"unit_of_measurement": "W", "max": 5}, "goes up to 5 W, and the device has 5 kW"),
        (battery(), {"unit_of_measurement": "kW", "max": 5_000}, "W and kW seem to be mixed up"),
        (battery(), {}, "has no unit; choose an entity in mW, W, kW"),
        (battery(), {"unit_of_measurement": "W", "min": 0}, "takes no negative value"),
        (battery(normal="Auto"), {}, "has no option 'Auto'; it has Self-consumption, Manual"),
        (car(phases=1), {"unit_of_measurement": "A"}, "is 16 A, less than its power of 7.4 kW"),
        (car(phases=1), {"unit_of_measurement": "A"}, "charger_current; raise it, or give .* as 3.68 kW"),
        (thermostat(68), {}, "68 °C, is outside"),
    ],
)
def test_entities_that_contradict_the_settings_are_named(control, attributes, sentence):
    with pytest.raises(DeviceError, match=sentence):
        values(control, 1_000, **attributes)


def test_a_charger_pauses_below_its_minimum_if_it_has_a_switch():
    amperes = {"unit_of_measurement": "A", "min": 6, "max": 32, "step": 1}
    assert values(car(), 2_000, **amperes) == ["off"]
    assert values(car(switch=None), 2_000, **amperes) == [6]
    assert values(car(), 7_300, **amperes) == values(car(), 22_000, **amperes) == [16, "on"]


def test_a_thermostat_in_fahrenheit_is_never_rounded_out_of_the_comfort_band():
    control = thermostat(69)
    assert [values(control, target_c, "°F") for target_c in (20, 21, 22)] == [[68], [69], [71]]


def test_a_charger_is_never_given_a_current_at_which_no_car_charges():
    from_zero = {"unit_of_measurement": "A", "min": 0, "max": 32, "step": 1}
    assert [values(car(switch=None), each, **from_zero) for each in (2_000, 2_760)] == [[0], [6]]


def test_a_thermostat_gets_only_what_it_takes_and_home_assistant_shows():
    assert values(thermostat(21), 22, max_temp=21.5) == [21.5]
    assert values(thermostat(21), 20, min_temp=20.5) == [20.5]
    assert values(thermostat(69), 20.8, "°F", target_temp_step=0.5) == [69]


def test_the_target_of_a_thermostat_that_cools_is_no_value_of_ours():
    assert [shown(EntityState("climate.a", each, {"temperature": 21})) for each in ("heat", "cool")] == [
        21,
        "cool",
    ]


def test_per_cent_is_a_share_of_the_rated_power():
    assert values(battery(), -2_490, unit_of_measurement="%", min=-100, max=100, step=1) == [49, "Manual"]


def test_whole_degrees_are_rounded_towards_the_normal_target():
    rounded = [values(thermostat(21), target_c, target_temp_step=1) for target_c in (20, 20.5, 21.6, 21.9)]
    assert rounded == [[20], [21], [21], [22]]
