"""Plausibility checks of a home's readings, against its registered connection limit if that is known.

If the limit is unknown, power too high for a house gives a warning. Only signs of a wrong unit or a wrong
cell are refused.
"""

import math
import shlex
from collections.abc import Iterable
from datetime import timedelta, tzinfo
from functools import lru_cache

import numpy as np

from market.local_time import Ints, day_start_s, local_time
from market.meter_files.columns import Channel, Unit
from market.meter_files.curves.recording import NET_DIRECTION, RawSeries, Recording, read_options
from market.meter_files.curves.series import TimeSeries
from market.meter_files.findings import WarningKind
from wattloom.messages import Message, TranslatedError, figure, join_messages

OVER_CONNECTION = 2.0
"""Readings may exceed the connection limit by this factor; no fuse carries more for a whole interval."""
HOUSE_KW = 25.0
"""Mean power above which a reading is unusual for a house; a school or a farm may exceed it."""
LARGEST_CONNECTION_KW = 1_000.0
"""The largest connection limit that the ledger accepts for a home."""
IMPOSSIBLE_KW = 1_000_000.0
"""Absolute limit on power. No member draws a gigawatt, and much more would overflow Wh times price."""
SPIKE_KW, SPIKE_OVER_USUAL = 100.0, 100.0
"""A value is treated as an error if it exceeds both `SPIKE_KW` and this multiple of the home's median."""
PV_OVER_RATING = 1.3
"""Generation may exceed the rated PV power by this factor; more indicates a wrong unit or rating."""
HIGHEST_RATING_KW = 100.0
"""A higher PV rating is assumed to be in W, unless the connection or the generation supports it."""
COUNTED = 12
"""A series that rises in this many intervals of a day, and never falls, is a running total."""
MAX_IN_WHOLE_KWH = 100.0
"""A day of whole numbers above this many kWh is assumed to be in Wh, if the connection is unknown."""


class NotAConnection(TranslatedError):
    """An option's value is not a home's name with its connection limit, such as `school=80`."""


def parse_connections(given: Iterable[str]) -> dict[str, float]:
    """Return the kW of each home from values such as `school=80`. May raise `NotAConnection`."""
    found = {}
    for text in given:
        home, _, number = text.rpartition("=")
        try:
            found[home] = float(number.replace(",", "."))
        except ValueError:
            home = ""
        if not home or not 0 < found[home] <= IMPOSSIBLE_KW:
            raise NotAConnection(
                "--connection-kw %(text)s: write the home and its kW, such as school=80", text=text
            )
    return found


def check_power(
    recording: Recording, series: TimeSeries, *, connection_kw: float | None, pv_kw: float | None = None
) -> None:
    """Refuse impossible power, and warn about unlikely power.

    Raises
    ------
    DataError : negative energy, more than connection or panels give, or the marks of a wrong unit
    """
    home, column = series.raw.home, series.raw.column
    if np.isnan(series.values).all():
        return
    if (negative := series.values < 0).any():
        place = int(negative.argmax())
        remedy = Message("give use and generation in columns of their own")
        if option := _net_option(series.raw):
            remedy = Message("if negative values are feed-in, give %(option)s", option=option)
        problem = Message(
            "%(home)s has %(kwh)s kWh, which is negative", home=home, kwh=figure(series.values[place], "g")
        )
        raise recording.fail(int(series.lines[place]) or None, column, problem, remedy)
    place = int(np.nanargmax(series.values))
    line = int(series.lines[place]) or None
    peak_kw = series.values[place] * 3600 / series.step_s
    peak_kwh = figure(series.values[place], "g")
    minutes = series.step_s // 60
    if pv_kw is not None and peak_kw > pv_kw * PV_OVER_RATING:
        problem = Message(
            "%(kwh)s kWh in %(minutes)s minutes is more than %(kw)s kW gives",
            kw=figure(pv_kw * PV_OVER_RATING, "g"),
            kwh=peak_kwh,
            minutes=minutes,
        )
        remedy = Message("name the column by its unit, such as load_wh or load_kw")
        raise recording.fail(line, column, problem, remedy)
    has = Message(
        "%(home)s has %(kwh)s kWh in %(minutes)s minutes, which is %(kw)s kW",
        home=home,
        kw=figure(peak_kw, ".4g"),
        kwh=peak_kwh,
        minutes=minutes,
    )
    if peak_kw > IMPOSSIBLE_KW:
        problem = Message("%(peak)s: more than any connection carries", peak=has)
        raise recording.fail(line, column, problem, Message("correct the value or its unit"))
    if connection_kw is not None:
        beyond = Message("%(peak)s, with a connection of %(kw)s kW", peak=has, kw=figure(connection_kw, "g"))
        if peak_kw > OVER_CONNECTION * connection_kw:
            if recording.keeps_high_power:
                return
            remedy = Message("correct the value or its unit, or the home's connection with --connection-kw")
            raise recording.fail(line, column, beyond, remedy)
        if peak_kw > connection_kw:
            text = Message(
                "%(place)s: %(peak)s; check the value and the connection",
                place=recording.line_name(line),
                peak=beyond,
            )
            recording.findings.warn(text, WarningKind.HIGH_POWER, home=home)
    elif peak_kw > max(HOUSE_KW, (pv_kw or 0.0) * PV_OVER_RATING):
        say_it = Message("if it is right, give the home's connection: --connection-kw %(home)s=KW", home=home)
        usual_kw = float(np.median(series.values[series.values > 0])) * 3600 / series.step_s
        most_kw = min(LARGEST_CONNECTION_KW, max(SPIKE_KW, SPIKE_OVER_USUAL * usual_kw))
        if peak_kw > most_kw and home not in recording.specified:
            remedy = Message("correct the value, or name the column by its unit, such as load_wh or load_kw")
            raise recording.fail(line, column, has, join_messages([remedy, say_it]))
        text = Message(
            "%(place)s: %(peak)s, more than a house has", place=recording.line_name(line), peak=has
        )
        recording.findings.warn(text, WarningKind.HIGH_POWER, home=home, advice=say_it)


def _net_option(raw: RawSeries) -> str:
    """Return the option that reads a table's use as net energy; empty for other series."""
    name = raw.name
    if name is None or raw.channel is not Channel.LOAD or raw.counter:
        return ""
    is_described = any(family == "described" for family, _ in name.register)
    if (name.answered or name.assumed) and not is_described:
        return NET_DIRECTION
    return read_options(raw.label, "net")[0]


def check_meaning(
    recording: Recording, series: TimeSeries, zone: tzinfo, *, connection_kw: float | None
) -> None:
    """Refuse undeclared running totals and Wh labelled as kWh; standard formats are exempt."""
    raw = series.raw
    known = np.flatnonzero(~np.isnan(series.values))
    if raw.counter or raw.home in recording.specified or not known.size:
        return
    midnights_s = _midnights_s(series.start_s, series.end_s, zone)
    days = np.searchsorted(midnights_s, series.start_s + known * series.step_s, side="right")
    values = series.values[known]
    is_first = np.diff(days, prepend=-1) != 0
    firsts = np.flatnonzero(is_first)
    changes = np.where(is_first, 0.0, np.diff(values, prepend=0.0))
    rises = np.add.reduceat(changes > 0, firsts, dtype=np.int64)
    if (grows := (np.minimum.reduceat(changes, firsts) >= 0) & (rises >= COUNTED)).any():
        line = int(series.lines[known[firsts[grows.argmax()]]])
        problem = Message(
            "%(home)s never falls all day: a running total, not energy per interval", home=raw.home
        )
        question = recording.ask(line, raw.column, problem, f"--counter {shlex.quote(raw.column)}")
        question.concerns_one_day = True
        raise question
    if connection_kw is not None or recording.states_connections or raw.unit is not Unit.KWH:
        return
    if not (large := np.add.reduceat(values, firsts) > MAX_IN_WHOLE_KWH).any():
        return
    if (whole := large & np.logical_and.reduceat(values % 1 == 0, firsts)).any():
        day = int(whole.argmax())
        line = int(series.lines[known[firsts[day]]])
        day_kwh = np.add.reduceat(values, firsts)[day]
        problem = Message(
            "%(home)s has %(kwh)s kWh a day in whole numbers, as if in Wh",
            home=raw.home,
            kwh=f"{day_kwh:.0f}",
        )
        remedy = Message(
            "name the column load_wh if it is Wh, else give --connection-kw %(home)s=KW", home=raw.home
        )
        raise recording.fail(line, raw.column, problem, remedy)


@lru_cache(maxsize=64)
def _midnights_s(start_s: int, end_s: int, zone: tzinfo) -> Ints:
    first, last = (local_time(at_s, zone).date() for at_s in (start_s, end_s))
    return np.array(
        [day_start_s(first + timedelta(days=more), zone) for more in range((last - first).days + 1)]
    )


def stated_connection_kw(recording: Recording, home: str) -> float | None:
    """Return a home's connection limit if the file states it; raise `DataError` if it is out of range."""
    raw = recording.series.get((home, Channel.CONNECTION, "", 0))
    if raw is not None and not 0 < raw.values[0] <= IMPOSSIBLE_KW:
        problem = Message("%(number)s is no connection", number=figure(raw.values[0], "g"))
        remedy = Message("write its kW, or leave it blank")
        raise recording.fail(raw.lines[0], raw.column, problem, remedy)
    return None if raw is None else raw.values[0]


def rating_of(
    recording: Recording, home: str, pv: TimeSeries | None, *, connection_kw: float | None
) -> float | None:
    """Return a home's rated PV power in kW, if stated; raise `DataError` if it is implausible, as in W."""
    raw = recording.series.get((home, Channel.RATING, "", 0))
    if raw is None or math.isnan(rating_kw := raw.values[0]):
        return None
    peak_kw = 0.0 if pv is None else float(np.nanmax(pv.values, initial=0.0)) * 3600 / pv.step_s
    highest_kw = max(HIGHEST_RATING_KW, OVER_CONNECTION * (connection_kw or 0.0), 50 * peak_kw)
    if not 0.0 <= rating_kw <= highest_kw:
        problem = Message("%(number)s is no rating of a home", number=figure(rating_kw, "g"))
        remedy = Message("rated power is kW: convert from W")
        raise recording.fail(raw.lines[0], raw.column, problem, remedy)
    return rating_kw
