"""Forecast.Solar, as `energy/solar_forecast` gives it (components/forecast_solar/energy.py)."""

from contextlib import nullcontext
from datetime import datetime
from types import SimpleNamespace

import pytest

from market.agents.ports import DeviceError
from market.devices.home_assistant.weather import read_weather
from market.devices.settings import HomeAssistantSettings

SETTINGS = HomeAssistantSettings(
    url="http://127.0.0.1", grid="sensor.grid", grid_positive="import", sun_forecast=("forecast-solar",)
)
BY_END = {"07:40:00": 0, "08:00:00": 100, "09:00:00": 800, "10:00:00": 400, "10:20:11": 50}
BY_START = {"07:40:00": 100, "08:00:00": 800, "09:00:00": 400, "10:00:00": 50}


def moment(clock):
    return f"2026-12-02T{clock}+01:00"


def weather_of(**roofs):
    forecasts = {
        name: {"wh_hours": {moment(clock): wh for clock, wh in roof.items()}} for name, roof in roofs.items()
    }
    entries = [{"entry_id": "east"}, {"entry_id": "west"}]
    answers = {"config_entries/get": entries, "energy/solar_forecast": forecasts}
    api = SimpleNamespace(commands=lambda: nullcontext(lambda command, **_: answers[command]))
    return read_weather(api, SETTINGS)


@pytest.mark.parametrize("roof", [BY_END, BY_START], ids=["older releases", "newer releases"])
def test_the_roofs_add_up_in_the_hour_in_which_the_sun_shines(roof):
    sun_w = dict(weather_of(east=roof, west=roof, solcast=roof).sun_w)
    times_s = [datetime.fromisoformat(moment(clock)).timestamp() for clock in ("07:45", "08:00", "09:45")]
    assert [sun_w[time_s] for time_s in times_s] == pytest.approx([600, 1_600, 800])
    assert sun_w[max(sun_w)] == 0


def test_the_energy_dashboard_is_named_if_it_does_not_use_forecast_solar():
    with pytest.raises(DeviceError, match="choose it for your solar panels in the energy dashboard"):
        weather_of()
