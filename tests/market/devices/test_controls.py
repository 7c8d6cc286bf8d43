import msgspec
import pytest

from market.agents.ports import DeviceError
from market.devices.home_assistant.api import EntityState
from market.devices.home_assistant.controls import BatteryControl, CarControl, HeatPumpControl
from market.devices.settings import BatteryEntities, CarEntities, HeatPumpEntities
from tests.market.devices.rig import ENTITIES
from tests.market.devices.test_guard import HOUSEHOLD


def values(control, set_point, degrees="°C", **attributes):
    attributes = {"options": ["Self-consumption", "Manual"], **attributes}
    states = {each: EntityState(each, "0", attributes) for each in control.entity_ids}
    return list(control.values(set_point, states, HOUSEHOLD, degrees).values())


def battery(**changes):
    signed = {"charge": "Manual", "discharge": "Manual", "set_point_positive": "discharging"}
    return BatteryControl(msgspec.convert(ENTITIES["battery"] | signed | changes, BatteryEntities))


def car(**changes):
    return CarControl(msgspec.convert(ENTITIES["car"] | {"phases": 2} | changes, CarEntities))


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
        (HeatPumpControl(HeatPumpEntities(thermostat="climate.a", normal=68)), {}, "68 °C, is outside"),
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
    control = HeatPumpControl(HeatPumpEntities(thermostat="climate.a", normal=69))
    assert [values(control, target_c, "°F") for target_c in (20, 21, 22)] == [[68], [70], [71]]
