"""A home's solar and weather forecast, from entities of Home Assistant."""

from collections import Counter
from collections.abc import Iterable
from contextlib import suppress
from typing import Annotated, Final

import msgspec
from msgspec import Meta

from market.agents.ports import DeviceError, Weather
from market.devices.home_assistant.api import EntityState, HomeAssistant
from market.devices.home_assistant.units import to_celsius
from market.devices.links import Moment, SunForecast
from market.devices.settings import HomeAssistantSettings

SOLCAST: Final = "detailedForecast"
OPEN_METEO: Final = "watts"

FORECAST_HOURLY: Final = 2
"""The bit in a weather entity's `supported_features` (`WeatherEntityFeature` in Home Assistant)."""

OFFERED_S: Final = 36 * 3_600
"""Set-up offers the solar sensors that begin this soon after the first, which are today's and tomorrow's."""


class _SolcastPeriod(msgspec.Struct):
    period_start: Moment
    pv_estimate: Annotated[float, Meta(ge=0, le=1_000)]  # kW


class _Hour(msgspec.Struct):
    datetime: Moment
    temperature: float | None = None
    cloud_coverage: Annotated[float, Meta(ge=0, le=100)] | None = None


def read_weather(api: HomeAssistant, settings: HomeAssistantSettings) -> Weather | None:
    """Return the forecasts that the settings name. Solar ones add up: one for each day, or each roof."""
    if not settings.sun_forecast and settings.weather is None:
        return None
    sun_w = Counter[int]()
    for entity_id in settings.sun_forecast:
        sun_w.update(_sun_w(api.state(entity_id)))
    outdoor_c, cloud_share = [], []
    if settings.weather is not None:
        entity = api.state(settings.weather)
        unit = str(entity.attributes.get("temperature_unit"))
        for hour in _hours(api, entity):
            at_s = int(hour.datetime.timestamp())
            if hour.temperature is not None:
                outdoor_c.append((at_s, to_celsius(hour.temperature, unit, entity.entity_id)))
            if hour.cloud_coverage is not None:
                cloud_share.append((at_s, hour.cloud_coverage / 100))
    return Weather(
        sun_w=tuple(sorted(sun_w.items())),
        outdoor_c=tuple(sorted(outdoor_c)),
        cloud_share=tuple(sorted(cloud_share)),
    )


def solar_forecasts(states: Iterable[EntityState]) -> dict[str, list[str]]:
    """Return the sensors of today's and tomorrow's solar forecast, by the integration that has them."""
    starts_s: dict[str, dict[str, int]] = {}
    for each in states:
        if each.entity_id.startswith("sensor.") and each.attributes.keys() & {SOLCAST, OPEN_METEO}:
            with suppress(DeviceError, ValueError):  # another sensor may have an attribute of that name
                first_s = min(_sun_w(each))
                kind = "Solcast" if SOLCAST in each.attributes else "Open-Meteo"
                starts_s.setdefault(kind, {})[each.entity_id] = first_s
    return {
        kind: sorted(name for name, first_s in found.items() if first_s < min(found.values()) + OFFERED_S)
        for kind, found in starts_s.items()
    }


def has_hourly_forecast(entity: EntityState) -> bool:
    """Tell whether a weather entity gives the forecast that the agent needs."""
    features = entity.attributes.get("supported_features")
    return isinstance(features, int) and bool(features & FORECAST_HOURLY)


def _sun_w(entity: EntityState) -> dict[int, float]:
    if not entity.is_available:
        raise DeviceError(f"{entity.entity_id} is unavailable in Home Assistant")
    try:
        if SOLCAST in entity.attributes:
            periods = msgspec.convert(entity.attributes[SOLCAST], list[_SolcastPeriod])
            return {int(each.period_start.timestamp()): 1_000 * each.pv_estimate for each in periods}
        watts: SunForecast = msgspec.convert(entity.attributes.get(OPEN_METEO), SunForecast)
    except msgspec.ValidationError as error:
        raise DeviceError(
            f"{entity.entity_id} is no solar forecast ({error}); choose one with the attribute {SOLCAST}"
            f" or {OPEN_METEO}"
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
            f"{entity.entity_id} has no hourly forecast; choose another weather entity"
        ) from None
