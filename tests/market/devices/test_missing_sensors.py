"""Each MQTT value as absent, null and stale, from the message to the stored slot."""

import json
from datetime import UTC
from unittest.mock import Mock

import pytest
from msgspec.structs import replace

from market.agents.control.slot_energy import SlotEnergy, with_slot
from market.agents.missing_readings import missing_readings
from market.agents.ports import DeviceError, Telemetry
from market.devices.hosted import MqttHouses
from market.devices.mqtt import FRESH_S
from market.devices.plausibility import FROZEN_S, frozen_powers
from market.households.devices import DeviceState
from market.households.readings import Reading
from tests.market.devices.support import EVENING_S, HOUSEHOLD

HOME = replace(HOUSEHOLD, has_sun=True)
VALUES = {
    "grid_w": 3_100,
    "sun_w": 1_400,
    "battery_w": 500,
    "stored_wh": 5_000,
    "other_batteries_w": 0,
    "car_w": 1_400,
    "car_is_plugged_in": True,
    "heat_pump_w": 600,
    "indoor_c": 21,
    "outdoor_c": 5,
}
WAYS = ["absent", "null", "stale"]


@pytest.fixture
def read_without(monkeypatch, tmp_path):
    """Return a function that reads a newly linked hosted home, in which one sensor gives no value."""
    clock = Mock(**{"monotonic.return_value": 0.0})
    broker = Mock(**{"is_limited.return_value": False, "topic.return_value": "telemetry"})
    monkeypatch.setattr("market.devices.mqtt.time", clock)
    monkeypatch.setattr("market.devices.hosted.Broker", lambda *_: broker)

    def publish(values):
        broker.listen.call_args.args[1]("telemetry", json.dumps(values).encode(), False)

    def read(field, how, home=HOME):
        devices = MqttHouses(Mock(), tmp_path, UTC).devices(home, DeviceState(), EVENING_S)
        if how == "stale":
            publish(VALUES)
            clock.monotonic.return_value = FRESH_S + 1
        others = {name: value for name, value in VALUES.items() if name != field}
        publish(others | {field: None} if how == "null" else others)
        return devices.read(EVENING_S)

    return read


def stored_slot(seen):
    energy = SlotEnergy(seen)
    energy.add(seen, 900)
    return with_slot(Reading(net_wh=[]), 0, energy, DeviceState(), slot_s=900)


@pytest.mark.parametrize("how", WAYS)
def test_nothing_is_read_without_the_grid_power(read_without, how):
    with pytest.raises(DeviceError, match="no grid_w has come"):
        read_without("grid_w", how)


@pytest.mark.parametrize("how", WAYS)
@pytest.mark.parametrize("field", ["sun_w", "battery_w"])
def test_a_slot_without_the_power_of_sun_or_battery_is_missing_with_a_warning(read_without, field, how):
    seen = read_without(field, how)
    assert seen.unavailable == (field,)
    assert stored_slot(seen).missing == [0]
    assert seen.notes or missing_readings(HOME, seen, has_weather=False)


@pytest.mark.parametrize("how", WAYS)
@pytest.mark.parametrize(
    ("field", "unsteered"),
    [
        ("stored_wh", ["battery"]),
        ("other_batteries_w", []),
        ("car_w", ["car"]),
        ("car_is_plugged_in", ["car"]),
        ("heat_pump_w", []),
        ("indoor_c", ["heat_pump"]),
        ("outdoor_c", ["heat_pump"]),
    ],
)
def test_any_other_value_is_unknown_and_leaves_the_homes_use_right(read_without, field, unsteered, how):
    seen = read_without(field, how)
    assert getattr(seen, field) is None
    assert list(missing_readings(HOME, seen, has_weather=False)) == unsteered
    assert stored_slot(seen).load_wh == [(3_100 + 1_400 - 500) / 4]


@pytest.mark.parametrize("how", WAYS)
def test_a_home_that_has_no_solar_sensor_misses_none(read_without, how):
    assert read_without("sun_w", how, replace(HOME, has_sun=False)).is_load_known


@pytest.mark.parametrize(
    ("sun_w", "grid_w", "age_s", "is_frozen"),
    [(1_400, 600, 900, False), (1_400, 600, FROZEN_S + 1, True), (0, 600, 9e4, False), (0, -900, 9e4, True)],
)
def test_an_old_solar_power_counts_only_if_it_is_zero_and_the_meter_agrees(sun_w, grid_w, age_s, is_frozen):
    seen = Telemetry(at_s=0, grid_w=grid_w, sun_w=sun_w, ages_s={"sun_w": age_s})
    assert ("sun_w" in frozen_powers(seen)) == is_frozen
