"""The market downloads its area's solar forecast, and goes on without it if the server fails."""

import asyncio
from pathlib import Path

import pytest

from market.meter_files.tables.table import DataError
from market.service import solar_forecast
from market.service.solar_forecast import FORECASTING, fetch_area_sun, keep_forecasting
from market.storage.area_sun import AREA_SUN, load_area_sun
from market.storage.folder import Town
from market.storage.settings import SettingsError, SolarForecastSettings
from tests.market.service.open_meteo import open_meteo
from tests.market.service.town import HOMES, OPENS, make_town, opened, start_s
from wattloom.health import State
from wattloom.supervision import running

NOW_S = start_s(OPENS) + 3_600
"""Midnight in UTC."""
KEY = "a-secret+key"


def mean_w_per_m2(from_s):
    """The sun shines from 06:00 to 18:00 UTC, and tells the hour."""
    hour = from_s // 3_600 % 24
    return 10.0 * hour if 6 <= hour < 18 else 0.0


@pytest.fixture
def server():
    with open_meteo(NOW_S, mean_w_per_m2) as server:
        yield server


def fetch(server, folder=Path(), **fields):
    settings = SolarForecastSettings(
        **{"url": server.url, "latitude": 48.20849, "longitude": -16.37208} | fields
    )
    return fetch_area_sun(settings, folder, now_s=NOW_S)


def with_forecast(town, section):
    with (town.path / "market.toml").open("a") as file:
        file.write(f"[solar_forecast]\n{section}\n")
    return Town(town.path)


def test_a_value_belongs_to_the_hour_before_its_time(server):
    area = fetch(server)
    today = (NOW_S - area.start_s) // 3_600
    assert area.w_per_m2[today + 5 : today + 8] == (0, 60, 70)
    assert today >= 15 * 24
    assert len(area.w_per_m2) - today >= 71
    [query] = server.queries
    assert (query["latitude"], query["longitude"]) == ("48.21", "-16.37")
    assert "apikey" not in query


def test_unknown_hours_of_the_past_stay_unknown_and_a_polar_night_is_a_forecast(server):
    server.mean_w_per_m2 = lambda from_s: None if from_s < NOW_S - 86_400 else -1.0
    area = fetch(server, latitude=78.2)
    assert (area.w_per_m2[0], area.w_per_m2[-1]) == (None, 0)


def radiation(value):
    def spoil(answer):
        answer["hourly"]["shortwave_radiation"] = [value] * len(answer["hourly"]["time"])

    return spoil


@pytest.mark.parametrize(
    ("spoil", "problem"),
    [
        (lambda _: b"<html>Sign in to this network</html>", "it has another format"),
        (
            lambda _: b"Unexpected error while streaming data: noDataAvailableForThisLocation",
            "noDataAvailable",
        ),
        (lambda _: b'{"hourly":{Unexpected error while streaming data: timeoutReached', "timeoutReached"),
        (lambda _: b'{"elevation": ' + b"[" * 100_000, "no usable forecast"),
        (lambda _: b" " * 300_000, "more than 262144 bytes"),
        (lambda answer: answer["hourly_units"].update(shortwave_radiation="MJ/m²"), "it has another format"),
        (lambda answer: answer["hourly"]["time"].reverse(), "one value for each hour"),
        (lambda answer: answer["hourly"]["shortwave_radiation"].append(0), "one value for each hour"),
        (lambda answer: answer["hourly"].update(time=[]), "it has another format"),
        (radiation(None), "only 0 of the next 24 hours"),
        (radiation(9_999), "it has another format"),
        (radiation(float("nan")), "it has another format"),
        (radiation(0), "does not rise and set"),
        (radiation(500), "does not rise and set"),
    ],
)
def test_nonsense_is_refused_with_its_reason(server, spoil, problem):
    server.spoil = spoil
    with pytest.raises(DataError, match=problem):
        fetch(server)


def test_a_forecast_of_past_days_is_refused(server):
    server.now_s -= 3 * 86_400
    with pytest.raises(DataError, match="only 0 of the next 24 hours"):
        fetch(server)


def test_a_stalled_server_is_given_up(server, monkeypatch):
    monkeypatch.setattr(solar_forecast, "TIMEOUT_S", 0.05)
    server.is_stalled = True
    with pytest.raises(DataError, match="cannot be read"):
        fetch(server)


def test_a_redirect_is_named_without_its_parameters(server):
    server.refusal = 303, ""
    with pytest.raises(
        DataError, match=r"https://customer-api\.example\.invalid/v1/forecast[^?]*set it as `url`"
    ):
        fetch(server)


def test_the_api_key_is_sent_and_never_shown(server, tmp_path):
    (tmp_path / "key").write_text(f"{KEY}\n")
    server.refusal = 400, f"The supplied API key {KEY} is invalid.\n"
    with pytest.raises(DataError, match=r"status 400 \(The supplied API key \*\*\* is invalid\.\)"):
        fetch(server, tmp_path, api_key_file="key")
    assert server.queries[0]["apikey"] == KEY


@pytest.mark.parametrize(
    ("section", "problem"),
    [
        (
            'url = "https://example.org/v1/forecast?apikey=1"\nlatitude = 1\nlongitude = 1',
            "without parameters",
        ),
        ('url = "https://example.org/v1/forecast"\nlatitude = 116\nlongitude = 1', "latitude"),
        ('url = "http://example.org/"\nlatitude = 1\nlongitude = 1\napi_key_file = "k"', "unencrypted"),
    ],
)
def test_a_wrong_setting_is_named(tmp_path, section, problem):
    town = make_town(tmp_path / "town", [])
    with pytest.raises(SettingsError, match=problem):
        with_forecast(town, section)


async def until(condition):
    async with asyncio.timeout(60):
        while not condition():
            await asyncio.sleep(0.01)


async def test_agents_keep_the_last_forecast_through_a_failure_and_a_restart(server, tmp_path):
    town = make_town(tmp_path / "town")
    async with opened(town) as market:
        await keep_forecasting(market)
        assert market.hosting.agents_of(HOMES)[0].area_sun is None
    town = with_forecast(town, f'url = "{server.url}"\nlatitude = 48\nlongitude = 16')
    (town.path / AREA_SUN).parent.mkdir(exist_ok=True)
    (town.path / AREA_SUN).write_bytes(b"damaged")

    def checks():
        return [each for each in market.tasks.checks() if each.name == FORECASTING.name]

    async with opened(town) as market, running(keep_forecasting(market)):
        await until(checks)
        assert checks()[0].state is State.OK
        area = market.hosting.agents_of(HOMES)[0].area_sun
    assert area == load_area_sun(town) == fetch(server)
    assert area.expires_s == NOW_S + 12 * 3_600

    server.refusal = 429, "Daily API request limit exceeded. Please try again tomorrow."
    async with opened(town) as market, running(keep_forecasting(market)):
        await until(checks)
        assert checks()[0].state is State.WARNING
        assert "429 (Daily API request limit exceeded" in checks()[0].sentence
        assert market.hosting.agents_of(HOMES)[0].area_sun == area
        server.refusal = None
        await until(lambda: checks()[0].state is State.OK)
