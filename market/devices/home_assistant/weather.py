"""A home's solar and weather forecast, from entities of Home Assistant."""

from bisect import bisect_left
from collections import Counter
from collections.abc import Iterable
from contextlib import suppress
from itertools import pairwise
from typing import Annotated, Final

import msgspec
import numpy as np
from msgspec import Meta
from msgspec.structs import replace

from market.agents.forecast.weather import LONGEST_GAP_S
from market.agents.ports import DeviceError, Weather
from market.devices.home_assistant.api import EntityState, HomeAssistant
from market.devices.home_assistant.units import to_celsius
from market.devices.links import Moment, SunForecast
from market.devices.settings import FORECAST_SOLAR, HomeAssistantSettings
from wattloom.messages import message_of

SOLCAST: Final = "detailedForecast"
OPEN_METEO: Final = "watts"

FORECAST_HOURLY: Final = 2
"""The bit in a weather entity's `supported_features` (`WeatherEntityFeature` in Home Assistant)."""

OFFERED_S: Final = 36 * 3_600
"""Set-up offers the solar sensors that begin this soon after the first, which are today's and tomorrow's."""

QUARTER_S: Final = 900


class _EnergyForecast(msgspec.Struct):
    wh_hours: SunForecast


class _SolcastPeriod(msgspec.Struct):
    period_start: Moment
    pv_estimate: Annotated[float, Meta(ge=0, le=1_000)]  # kW


class _Hour(msgspec.Struct):
    datetime: Moment
    temperature: float | None = None
    cloud_coverage: Annotated[float, Meta(ge=0, le=100)] | None = None


def read_weather(api: HomeAssistant, settings: HomeAssistantSettings) -> Weather | None:
    """Return the forecasts that the settings name; raise `DeviceError` if none of them can be read.

    Solar ones add up: one for each day, or each roof. If one is missing, their sum is therefore left out.
    """
    if not settings.sun_forecast and settings.weather is None:
        return None
    weather = Weather()
    faults = []
    if settings.weather is not None:
        try:
            weather = _read_entity(api, api.state(settings.weather))
        except DeviceError as error:
            faults.append(error)
    try:
        forecasts_w = [
            forecast_solar_w(api) if source == FORECAST_SOLAR else _sun_w(api.state(source))
            for source in settings.sun_forecast
        ]
        weather = replace(weather, sun_w=_add_up(forecasts_w))
    except DeviceError as error:
        faults.append(error)
    if faults and weather == Weather():
        raise faults[0]
    return replace(weather, fault=message_of(faults[0])) if faults else weather


def _read_entity(api: HomeAssistant, entity: EntityState) -> Weather:
    outdoor_c, cloud_share = [], []
    unit = str(entity.attributes.get("temperature_unit"))
    for hour in _hours(api, entity):
        at_s = int(hour.datetime.timestamp())
        if hour.temperature is not None:
            outdoor_c.append((at_s, to_celsius(hour.temperature, unit, entity.entity_id)))
        if hour.cloud_coverage is not None:
            cloud_share.append((at_s, hour.cloud_coverage / 100))
    return Weather(outdoor_c=tuple(sorted(outdoor_c)), cloud_share=tuple(sorted(cloud_share)))


def _add_up(forecasts_w: Iterable[dict[int, float]]) -> tuple[tuple[int, float], ...]:
    """Add solar forecasts whose periods may differ. The sum has a point wherever one of them changes."""
    periods = [period for forecast_w in forecasts_w for period in _periods(forecast_w)]
    edges_s = sorted({edge_s for start_s, end_s, _ in periods for edge_s in (start_s, end_s)})
    total_w: dict[int, float] = {}
    for start_s, end_s, power_w in periods:
        for edge_s in edges_s[bisect_left(edges_s, start_s) : bisect_left(edges_s, end_s)]:
            total_w[edge_s] = total_w.get(edge_s, 0.0) + power_w
    return tuple(sorted(total_w.items()))


def _periods(forecast_w: dict[int, float]) -> list[tuple[int, int, float]]:
    """Return each period's start, end and power. One that has no successor is as long as the shortest."""
    pairs_s = pairwise(sorted(forecast_w))
    spans_s = {start_s: end_s - start_s for start_s, end_s in pairs_s if end_s - start_s <= LONGEST_GAP_S}
    shortest_s = min(spans_s.values(), default=2 * QUARTER_S)
    return [
        (start_s, start_s + spans_s.get(start_s, shortest_s), power_w)
        for start_s, power_w in forecast_w.items()
    ]


def solar_forecasts(states: Iterable[EntityState]) -> dict[str, list[str]]:
    """Return the sensors of today's and tomorrow's solar forecast, by the integration that has them."""
    starts_s: dict[str, dict[str, int]] = {}
    for state in states:
        if state.entity_id.startswith("sensor.") and state.attributes.keys() & {SOLCAST, OPEN_METEO}:
            with suppress(DeviceError, ValueError):  # another sensor may have an attribute of that name
                first_s = min(_sun_w(state))
                kind = "Solcast" if SOLCAST in state.attributes else "Open-Meteo"
                starts_s.setdefault(kind, {})[state.entity_id] = first_s
    return {
        kind: sorted(name for name, first_s in found.items() if first_s < min(found.values()) + OFFERED_S)
        for kind, found in starts_s.items()
    }


def forecast_solar_w(api: HomeAssistant) -> dict[int, float]:
    """Return the power that Forecast.Solar expects from all roofs in each quarter hour, by its start."""
    with api.commands() as ask:
        entries = ask("config_entries/get", domain="forecast_solar")
        forecasts = ask("energy/solar_forecast")
    try:
        found = [forecasts[entry["entry_id"]] for entry in entries if entry["entry_id"] in forecasts]
        roofs = msgspec.convert(found, list[_EnergyForecast])
    except (KeyError, TypeError, msgspec.ValidationError):
        raise DeviceError("the forecast of Forecast.Solar cannot be read; see its log") from None
    sun_w = Counter[int]()
    for roof in roofs:
        sun_w.update(_by_quarter_w({int(moment.timestamp()): wh for moment, wh in roof.wh_hours.items()}))
    if not sun_w:
        raise DeviceError(
            "Forecast.Solar gives no forecast; choose it for your solar panels in the energy dashboard"
        )
    return dict(sun_w)


def _by_quarter_w(energies_wh: dict[int, float]) -> dict[int, float]:
    """Spread the energies of periods, which begin at sunrise and end at sunset, over quarter hours."""
    times_s = sorted(energies_wh)
    if len(times_s) < 2:
        return {}
    periods_wh = [energies_wh[time_s] for time_s in times_s]
    # Older releases of Home Assistant name a period by its end, so their last time is a sunset.
    is_by_end = times_s[-1] % QUARTER_S != 0
    sums_wh = np.cumsum([0.0, *(periods_wh[1:] if is_by_end else periods_wh[:-1])])
    edges_s = range(times_s[0] // QUARTER_S * QUARTER_S, times_s[-1] + 2 * QUARTER_S, QUARTER_S)
    powers_w = np.diff(np.interp(edges_s, times_s, sums_wh)) * 3_600 / QUARTER_S
    return dict(zip(edges_s, powers_w.tolist(), strict=False))


def has_hourly_forecast(entity: EntityState) -> bool:
    """Tell whether a weather entity gives the forecast that the agent needs."""
    features = entity.attributes.get("supported_features")
    return isinstance(features, int) and bool(features & FORECAST_HOURLY)


def _sun_w(entity: EntityState) -> dict[int, float]:
    if not entity.is_available:
        raise DeviceError("%(entity)s is unavailable in Home Assistant", entity=entity.entity_id)
    try:
        if SOLCAST in entity.attributes:
            periods = msgspec.convert(entity.attributes[SOLCAST], list[_SolcastPeriod])
            return {int(each.period_start.timestamp()): 1_000 * each.pv_estimate for each in periods}
        watts: SunForecast = msgspec.convert(entity.attributes.get(OPEN_METEO), SunForecast)
    except msgspec.ValidationError:
        raise DeviceError(
            "%(entity)s is no solar forecast; choose one with the attribute %(first)s or %(second)s",
            entity=entity.entity_id,
            first=SOLCAST,
            second=OPEN_METEO,
        ) from None
    return {int(moment.timestamp()): value for moment, value in watts.items()}


def _hours(api: HomeAssistant, entity: EntityState) -> list[_Hour]:
    answer = api.call(
        "weather.get_forecasts", {"entity_id": entity.entity_id, "type": "hourly"}, answers=True
    )
    try:
        return msgspec.convert(answer["service_response"][entity.entity_id]["forecast"], list[_Hour])
    except (KeyError, TypeError, msgspec.ValidationError):
        raise DeviceError(
            "%(entity)s has no hourly forecast; choose another weather entity", entity=entity.entity_id
        ) from None
