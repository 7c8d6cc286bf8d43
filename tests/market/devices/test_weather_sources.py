"""Several forecasts in Home Assistant add up, and fail one by one."""

from datetime import UTC, datetime
from types import SimpleNamespace

import numpy as np
import pytest

from market.agents.forecast.weather import sun_with
from market.agents.wording import as_english
from market.devices.home_assistant.api import EntityState
from market.devices.home_assistant.weather import read_weather
from wattloom import DAY_S


def moment(at_s):
    return datetime.fromtimestamp(at_s, UTC).isoformat()


def roof(step_s, power_w, first_s=0):
    """Return a day's forecast with six hours of sun."""
    watts = {moment(first_s + at_s): power_w * (9 <= at_s / 3_600 < 15) for at_s in range(0, DAY_S, step_s)}
    return EntityState(f"sensor.roof_{step_s}_{first_s}", "1", {"watts": watts})


def read(sensors, hours=None):
    states = {sensor.entity_id: sensor for sensor in sensors}
    settings = SimpleNamespace(sun_forecast=list(states), weather="weather.home")
    states["weather.home"] = EntityState("weather.home", "cloudy", {"temperature_unit": "°C"})
    answer = {"service_response": {"weather.home": {"forecast": hours}}}
    return read_weather(SimpleNamespace(state=states.get, call=lambda *_, **__: answer), settings)


@pytest.mark.parametrize(("step_s", "first_s"), [(900, 0), (3_600, 0), (300, 0), (3_600, 900), (900, DAY_S)])
def test_forecasts_with_different_periods_keep_their_energy(step_s, first_s):
    weather = read([roof(1_800, 4_000), roof(step_s, 1_000, first_s)], hours=[])
    nothing = np.zeros(192)
    sun_kwh = sun_with(weather, nothing, nothing, range(0, 2 * DAY_S, 900), seen_s=-DAY_S)
    assert sun_kwh.sum() == pytest.approx(6 * (4 + 1))


def test_an_unavailable_roof_leaves_the_temperature_but_no_partial_sum():
    sensors = [roof(900, 1_000), EntityState("sensor.west", "unavailable")]
    weather = read(sensors, hours=[{"datetime": moment(0), "temperature": 4}])
    assert weather.outdoor_c == ((0, 4),)
    assert weather.sun_w == ()
    assert "sensor.west is unavailable" in as_english(weather.fault)


def test_a_failing_weather_entity_leaves_the_solar_forecast():
    weather = read([roof(900, 1_000)])
    assert dict(weather.sun_w)[12 * 3_600] == 1_000
    assert "weather.home" in as_english(weather.fault)
