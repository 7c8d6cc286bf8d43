"""Read an agent's stored days: the state of its devices, the weather, and the inputs of forecasts.

Forecasts come from the telemetry of a home's devices, or else from its meter readings.
"""

import zlib
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from datetime import date, timedelta
from itertools import chain
from typing import Final, NamedTuple, TypeVar

import msgspec
import numpy as np

from market.agents.forecast.area_sun import AreaSun, fit_panels
from market.agents.forecast.before_joining import history_for
from market.agents.forecast.forecasts import HISTORY_DAYS, LOAD_DAYS, ForecastProfile, profile_of
from market.agents.forecast.meter_only import use_and_sun, within_connection
from market.agents.store import Store
from market.homes.checks import FloatArray
from market.homes.own_sun import own_sun_wh
from market.households.consent import Purpose
from market.households.devices import DeviceState
from market.households.household import HomeBattery, Household
from market.households.readings import Reading, Source, metered
from market.local_time import SlotCalendar
from market.meter_files.curves.quality import Quality
from market.units import WH_PER_KWH
from wattloom import DAY_S
from wattloom.processes import check_stop

SHORT_GAP_S: Final = 3_600
"""Longest gap in telemetry, such as a restart, across which a car's charged energy is remembered, s."""

CHUNK_HOMES: Final = 500
"""Number of homes whose days are in memory at once, however large the town is."""

T = TypeVar("T")

Days = dict[int, Reading]
"""One home's readings by the midnight with which each begins."""


def in_chunks(homes: Sequence[T]) -> Iterator[Sequence[T]]:
    """Split a sequence into chunks of at most `CHUNK_HOMES` items; a service may stop between two."""
    for first in range(0, len(homes), CHUNK_HOMES):
        check_stop()
        yield homes[first : first + CHUNK_HOMES]


def recent_days(calendar: SlotCalendar, store: Store, homes: Sequence[Household], at_s: int) -> list[Days]:
    """Return each home's live readings of the day of `at_s` and of the day before."""
    midnight = calendar.place(at_s)[0]
    known = store.readings(midnight - DAY_S - 3_600, midnight + 1, source=Source.LIVE, homes=_names(homes))
    return [
        {day: by_home[each.home] for day, by_home in known.items() if each.home in by_home} for each in homes
    ]


def last_days(calendar: SlotCalendar, store: Store, homes: Sequence[Household], at_s: int) -> list[Days]:
    """Return each home's live readings of the day of `at_s`; add the day before only if needed.

    It is needed in a day's first slot, and for a home without a device state of that day.
    """
    midnight, place = calendar.place(at_s)
    by_home = store.readings(midnight, midnight + 1, source=Source.LIVE, homes=_names(homes)).get(
        midnight, {}
    )
    days = {home: {midnight: each} for home, each in by_home.items() if place and each.stored_wh}
    if others := [each for each in homes if each.home not in days]:
        days |= zip(_names(others), recent_days(calendar, store, others, at_s), strict=True)
    return [days[each.home] for each in homes]


def state_before(
    days: Mapping[int, Reading], slot_start_s: int, slot_s: int, battery: HomeBattery | None = None
) -> DeviceState:
    """Return the state of a home's devices at the start of a slot, from its readings by midnight.

    Over a gap a battery keeps its energy, and over a short one the car; of the rooms nothing is known then.
    """
    for midnight in sorted(days, reverse=True):
        reading, place = days[midnight], (slot_start_s - midnight) // slot_s
        if stored_wh := reading.stored_wh[: max(place, 0)]:
            taken_wh = reading.car_wh[max(place - 1 - SHORT_GAP_S // slot_s, 0) : place]
            return DeviceState(
                stored_wh=stored_wh[-1],
                own_sun_wh=0 if battery is None else _own_sun_wh(days, slot_start_s, slot_s, battery),
                car_wh=next(reversed(taken_wh), 0),
                indoor_c=next(iter(reading.indoor_c[place - 1 :]), None),
                is_cooling=any(reading.is_cooling[len(stored_wh) - 1 : place]),
            )
    return DeviceState()


def _own_sun_wh(days: Mapping[int, Reading], until_s: int, slot_s: int, battery: HomeBattery) -> int:
    """Return the stored energy that came from the home's own panels.

    Energy older than `days` counts as bought.
    """
    since_empty = []
    for midnight, day in sorted(days.items(), reverse=True):
        stored_wh = day.stored_wh[: max(-((midnight - until_s) // slot_s), 0)]
        was_empty = 0 in stored_wh  # then nothing earlier counts
        first = len(stored_wh) - 1 - stored_wh[::-1].index(0) if was_empty else 0
        rows = (each[first:] for each in (day.net_wh, day.load_wh, day.sun_wh, stored_wh))
        since_empty.append(zip(*rows, strict=False))
        if was_empty:
            break
    return own_sun_wh(chain.from_iterable(reversed(since_empty)), efficiency=battery.efficiency)


def seen_in(days: Mapping[int, Reading], midnight: int, place: int) -> tuple[int, int] | None:
    """Return a slot's measured load, without car and heat pump, and its generation, Wh; None if missing."""
    day = days.get(midnight)
    if day is None or place >= len(day.load_wh) or day.quality[place : place + 1] == [Quality.MISSING]:
        return None
    return day.load_wh[place] - sum(day.steered_wh[place : place + 1]), day.sun_wh[place]


def outdoor_over(days: Mapping[int, Reading], starts: range, *, now_c: float | None) -> FloatArray | None:
    """Forecast the outdoor temperature in each slot, (T,) °C; None if none was ever measured.

    A slot gets the last value measured at its time of day, or else the current one.
    """
    by_time = {
        (midnight + place * starts.step) % DAY_S: outdoor_c
        for midnight, day in sorted(days.items())
        for place, outdoor_c in enumerate(day.outdoor_c)
    }
    if now_c is None:
        now_c = next(
            (day.outdoor_c[-1] for _, day in sorted(days.items(), reverse=True) if day.outdoor_c), None
        )
    return None if now_c is None else np.array([by_time.get(at_s % DAY_S, now_c) for at_s in starts])


class DayForecast(NamedTuple):
    """The forecast for a batch of homes on a day and the next.

    Attributes
    ----------
    profile : None if no day before is known of any home
    silent : homes whose devices reported less than a day of the last week, or may not report. Their meters
        count all that these devices do, so nobody may plan them on top of it
    """

    profile: ForecastProfile | None
    silent: frozenset[str]


def expected_of(
    calendar: SlotCalendar, store: Store, homes: Sequence[Household], day: date, area: AreaSun | None = None
) -> DayForecast:
    """Return the forecast for homes, in their order, from the days before `day`."""
    first_s, week_s, end_s = (_midnight(calendar, day, ago) for ago in (HISTORY_DAYS, LOAD_DAYS, 0))
    live = store.readings(week_s, end_s, source=Source.LIVE, homes=_names(homes))
    heard_s = Counter[str]()
    for by_home in live.values():
        for home, reading in by_home.items():
            heard_s[home] += (len(reading.load_wh) - len(reading.missing)) * calendar.slot_s
    silent = [each for each in homes if heard_s[each.home] < DAY_S or not each.allows(Purpose.DEVICES)]
    if len(silent) < len(homes):
        live |= store.readings(first_s, week_s, source=Source.LIVE, homes=_names(homes))
    names = frozenset(each.home for each in silent)
    days = counted_days(calendar, store, silent, day)
    for start_s, by_home in live.items():
        heard = {home: each for home, each in by_home.items() if home not in names}
        days[start_s] = heard | days.get(start_s, {})
    return DayForecast(profile_from(calendar, homes, days, area), names)


def reading_checksums(
    calendar: SlotCalendar, store: Store, homes: Sequence[Household], day: date
) -> dict[str, int]:
    """Return, by home, a checksum of all that `expected_of` reads for a home without telemetry."""
    week = _midnight(calendar, day, LOAD_DAYS), _midnight(calendar, day, 0)
    history = history_for(calendar, store, homes, calendar.day(week[0]), day)
    inputs: dict[str, list[object]] = {home.home: [history.get(home.home)] for home in homes}
    for source in (Source.LIVE, Source.METER, Source.FEED_IN_METER):
        for start_s, by_home in store.readings(*week, source=source, homes=_names(homes)).items():
            for name, reading in by_home.items():
                inputs[name].append((source, start_s, reading))
    return {name: zlib.crc32(msgspec.msgpack.encode(readings)) for name, readings in inputs.items()}


def profile_from(
    calendar: SlotCalendar,
    homes: Sequence[Household],
    days: Mapping[int, Mapping[str, Reading]],
    area: AreaSun | None = None,
) -> ForecastProfile | None:
    """Return the profile from readings by midnight and home; None if there are none."""
    spans = (calendar.slots_of(calendar.day(start_s)) for start_s in sorted(days))
    energy = {slots: _energy(homes, days[slots.start], len(slots)) for slots in spans}
    if not energy:
        return None
    has_orders = any(home.agent_orders for home in homes)
    profile = profile_of(energy, calendar.zone, keeps_days=has_orders)
    if area is None:
        return profile
    sun_kwh = {slots: sun for slots, (_, sun) in energy.items()}
    return replace(profile, panels=fit_panels(area, sun_kwh))


def counted_days(
    calendar: SlotCalendar, store: Store, homes: Sequence[Household], day: date
) -> dict[int, dict[str, Reading]]:
    """Return the meter readings of the week before `day` as load and generation, by midnight and home."""
    if not homes:
        return {}
    week = _midnight(calendar, day, LOAD_DAYS), _midnight(calendar, day, 0)
    drawn, fed_in = (
        store.readings(*week, source=source, homes=_names(homes))
        for source in (Source.METER, Source.FEED_IN_METER)
    )
    found: dict[int, dict[str, Reading]] = {}
    for start_s in sorted(drawn):
        slots = calendar.slots_of(calendar.day(start_s))
        for home in homes:
            reading = metered(home, drawn[start_s], fed_in.get(start_s, {}), slots)
            found.setdefault(start_s, {})[home.home] = _as_use_and_sun(home, reading, calendar.slot_s)
    history = history_for(calendar, store, homes, calendar.day(week[0]), day)
    for home in homes:
        for earlier_day, reading in history.get(home.home, {}).items():
            start_s = calendar.slots_of(earlier_day).start
            found.setdefault(start_s, {})[home.home] = _as_use_and_sun(home, reading, calendar.slot_s)
    return found


def _names(homes: Sequence[Household]) -> list[str]:
    return [each.home for each in homes]


def _midnight(calendar: SlotCalendar, day: date, days_ago: int) -> int:
    return calendar.slots_of(day - timedelta(days=days_ago)).start


def _as_use_and_sun(home: Household, counted: Reading, slot_s: int) -> Reading:
    """Treat a meter's import as load, and its export as sun.

    Estimates are left out: a home could hand in sun that it never had, and take its neighbours' sales.
    """
    load_wh, sun_wh = use_and_sun(within_connection(np.array(counted.net_wh), home.connection_kw, slot_s))
    quality = np.array(counted.quality)
    return Reading(
        net_wh=counted.net_wh,
        load_wh=load_wh.tolist(),
        sun_wh=sun_wh.tolist(),
        quality=np.where(quality > Quality.ESTIMATED.value, quality, Quality.MISSING.value).tolist(),
    )


def _energy(
    homes: Sequence[Household], readings: Mapping[str, Reading], slots: int
) -> tuple[FloatArray, FloatArray]:
    """Return load without car and heat pump, and generation, (N, T) kWh each; NaN where unknown."""
    load, sun = np.full((2, len(homes), slots), np.nan)
    for row, home in enumerate(homes):
        if (reading := readings.get(home.home)) is not None:
            load[row, : len(reading.load_wh)] = reading.unsteered_wh
            sun[row, : len(reading.sun_wh)] = reading.sun_wh
            load[row, reading.missing] = sun[row, reading.missing] = np.nan
    return load / WH_PER_KWH, sun / WH_PER_KWH
