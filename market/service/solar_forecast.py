"""Download the solar forecast for the market's area from Open-Meteo, and pass it to the agents.

The request and the answer follow `openapi/forecast.yml` of https://github.com/open-meteo/open-meteo.
"""

import asyncio
from http import HTTPStatus
from pathlib import Path
from typing import Annotated, Final, Literal
from urllib.parse import quote_plus, urlencode, urlsplit

import msgspec
from msgspec import Meta

from market.agents.forecast.area_sun import HOUR_S, PAST_DAYS, AreaSun
from market.devices.links import read_secret
from market.meter_files.tables.table import DataError
from market.service.market import Market
from market.storage.area_sun import load_area_sun, save_area_sun
from market.storage.settings import SolarForecastSettings
from market.tariffs.price_server import download
from wattloom import DAY_S
from wattloom.health import Part, State
from wattloom.logs import log
from wattloom.messages import Message, Text, raised_message
from wattloom.supervision import Task

FORECASTING: Final = Task(
    Part.MARKET,
    "solar_forecast",
    "Homes with solar panels: once the last forecast is 12 hours old, they plan from their own readings.",
    "Check [solar_forecast] in market.toml, and that the market can reach its URL.",
    does="the area's solar forecast is downloaded each hour",
    fails_as=State.WARNING,
)

LIFETIME_S: Final = 12 * HOUR_S
TIMEOUT_S: Final = 10.0
MAX_BYTES: Final = 256 * 1024
"""Size limit of an answer; a usual one takes 8 kB."""

LATE_ERROR: Final = b"Unexpected error while streaming data"
"""Open-Meteo appends this text and a reason to an answer that it has begun with status 200."""

POLAR_LATITUDE: Final = 60
"""Nearer to the equator than this, each day has both dark and bright hours."""

NIGHT_W_PER_M2: Final = 1.0

Irradiance = Annotated[float, Meta(ge=-50, le=1_500)]
"""W/m². The sun gives 1,361 above the atmosphere, and a model's rounding can go slightly below zero."""


class _Units(msgspec.Struct, frozen=True):
    time: Literal["unixtime"]
    shortwave_radiation: Literal["W/m²"]


class _Hourly(msgspec.Struct, frozen=True):
    """Each radiation is the mean of the hour that ends at its time."""

    time: Annotated[list[Annotated[int, Meta(ge=0, le=2**40)]], Meta(min_length=1, max_length=1_000)]
    shortwave_radiation: list[Irradiance | None]


class _Answer(msgspec.Struct, frozen=True):
    hourly_units: _Units
    hourly: _Hourly


class _Refusal(msgspec.Struct, frozen=True):
    reason: str


async def keep_forecasting(market: Market) -> None:
    """Refresh the area's forecast each hour until cancelled; return at once if none is configured."""
    settings = market.settings.solar_forecast
    if settings is None:
        return
    market.hosting.area_sun = load_area_sun(market.town)

    async def refresh() -> None:
        now_s = int(market.clock.seconds())
        area = await asyncio.to_thread(fetch_area_sun, settings, market.town.path, now_s=now_s)
        market.hosting.area_sun = area
        await asyncio.to_thread(save_area_sun, market.town, area)

    await market.tasks.repeat(FORECASTING, refresh, every_s=HOUR_S)


def fetch_area_sun(settings: SolarForecastSettings, folder: Path, *, now_s: int) -> AreaSun:
    """Download and check the forecast. Raise `DataError`, or `DeviceError` for an unreadable key file."""
    query: dict[str, object] = {
        "latitude": f"{settings.latitude:.2f}",
        "longitude": f"{settings.longitude:.2f}",
        "hourly": "shortwave_radiation",
        "timeformat": "unixtime",
        "timezone": "GMT",
        # Open-Meteo counts days in GMT, so the market's days need one more at each end.
        "past_days": PAST_DAYS + 1,
        "forecast_days": 3,
    }
    api_key = ""
    if settings.api_key_file:
        api_key = query["apikey"] = read_secret(folder / settings.api_key_file, "Open-Meteo's API key")
    server = Path(urlsplit(settings.url).netloc)
    url = f"{settings.url}?{urlencode(query)}"
    remedy = Message("the market asks again later")
    try:
        response, body = download(url, server, most_bytes=MAX_BYTES, timeout_s=TIMEOUT_S)
        if response.status == HTTPStatus.OK:
            return _checked(_decoded(body), latitude=settings.latitude, now_s=now_s)
        problem: Text = Message(
            "answers with HTTP status %(status)s", status=f"{response.status}{_reason(body)}"
        )
        if location := response.headers.get("Location"):
            target = location.partition("?")[0]  # the parameters contain the key
            problem = Message("%(answer)s, and redirects to %(target)s", answer=problem, target=target)
            remedy = Message("if you trust that address, set it as `url` under [solar_forecast]")
    except DataError as error:
        problem = error.problem
    except (ValueError, RecursionError) as error:
        problem = Message(
            "sends no usable forecast (%(reason)s)",
            reason=raised_message(error) or Message("it has another format"),
        )
        log.info("the solar forecast is not usable", reason=_quoted(str(error), api_key))
    raise DataError(file=server, problem=_quoted(problem, api_key), remedy=remedy)


def _decoded(body: bytes) -> _Hourly:
    if LATE_ERROR in body:
        said = body[body.index(LATE_ERROR) :].decode(errors="replace")
        raise ValueError(Message("it says: %(text)s", text=said))
    return msgspec.json.decode(body, type=_Answer).hourly


def _checked(hourly: _Hourly, *, latitude: float, now_s: int) -> AreaSun:
    """Convert an answer, and raise `ValueError` unless it is a plausible forecast of the next 24 hours."""
    start_s = hourly.time[0] - HOUR_S
    ends_s = [start_s + HOUR_S * (number + 1) for number in range(len(hourly.shortwave_radiation))]
    if hourly.time != ends_s:
        raise ValueError(Message("it does not have one value for each hour"))
    w_per_m2 = tuple(None if each is None else max(each, 0.0) for each in hourly.shortwave_radiation)
    ahead = [
        value
        for end_s, value in zip(ends_s, w_per_m2, strict=True)
        if value is not None and now_s < end_s <= now_s + DAY_S
    ]
    if len(ahead) < DAY_S // HOUR_S:
        raise ValueError(Message("it has values for only %(count)s of the next 24 hours", count=len(ahead)))
    if abs(latitude) < POLAR_LATITUDE and not min(ahead) < NIGHT_W_PER_M2 < max(ahead):
        raise ValueError(Message("its sun does not rise and set in the next 24 hours"))
    return AreaSun(start_s=start_s, w_per_m2=w_per_m2, expires_s=now_s + LIFETIME_S)


def _reason(body: bytes) -> str:
    """Return the reason that Open-Meteo gives for an error, in brackets; empty if the body has none."""
    try:
        return f" ({msgspec.json.decode(body, type=_Refusal).reason})"
    except (ValueError, RecursionError):
        return ""


def _quoted(problem: Text, api_key: str) -> Text:
    """Make a server's text fit for a health check: short, printable, and without the API key."""
    text = str(problem)
    if api_key:
        text = text.replace(api_key, "***").replace(quote_plus(api_key), "***")
    safe = "".join(filter(str.isprintable, text[:300]))
    return problem if safe == str(problem) else safe
