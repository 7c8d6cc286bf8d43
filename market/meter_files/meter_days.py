"""Split a home's readings into local days, with whole Wh and a quality for each slot."""

import math
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from datetime import timedelta, tzinfo
from itertools import pairwise
from pathlib import Path
from typing import NamedTuple

import numpy as np

from market.homes.checks import FloatArray
from market.local_time import Ints, day_start_s, local_time
from market.meter_files.curves.late_times import require_whole_minute
from market.meter_files.curves.quality import Quality
from market.meter_files.curves.recording import Answers
from market.meter_files.curves.registers import in_steps
from market.meter_files.curves.series import MAX_BRIDGED_S, TimeSeries, bridged
from market.meter_files.meter_file import MeteredHome, MeterFile, read_meter_file
from market.meter_files.tables.table import DataError, Unclear
from market.units import WH_PER_KWH
from wattloom.messages import Message


class MeterDay(NamedTuple):
    """A home's net energy and its quality in the T slots of one local day.

    Attributes
    ----------
    net_wh : (T,), import less export; 0 where it is missing
    quality : (T,), `Quality` of each; a short gap that was filled is estimated
    two_way_wh : (T,), the smaller of import and export; None unless the file has both registers
    """

    day_start_s: int
    net_wh: Ints
    quality: Ints
    two_way_wh: Ints | None = None


def read_days(
    file: Path,
    *,
    layouts: Sequence[Path],
    defaults: Answers,
    connections_kw: Mapping[str, float],
    zone: tzinfo,
    slot_s: int,
    keeps_high_power: bool = False,
) -> tuple[MeterFile, dict[str, list[MeterDay] | DataError]]:
    """Read a meter file; return it with the days, or the error, of each meter in `connections_kw`.

    Other meters keep only their ID. `defaults` count only if the file is ambiguous. Raises `DataError`.
    """

    def read(answers: Answers) -> MeterFile:
        answers = replace(answers, layouts=tuple(layouts))
        return read_meter_file(
            file,
            answers,
            leave_out_faults=True,
            connections_kw=connections_kw,
            keeps_high_power=keeps_high_power,
            expected_zone=zone,
        )

    found = None
    has_defaults = defaults != Answers()
    with suppress(*((Unclear,) if has_defaults else ())):
        found = read(Answers())
    if found is None or (has_defaults and any(isinstance(each, Unclear) for each in found.faults.values())):
        found = read(defaults)
    days: dict[str, list[MeterDay] | DataError] = {}
    for home in found.homes:
        try:
            if home.home_id in connections_kw:
                days[home.home_id] = list(days_of(file, home, zone, slot_s=slot_s))
        except DataError as fault:
            days[home.home_id] = fault
    homes = (each if each.home_id in days else MeteredHome(each.home_id, None, None) for each in found.homes)
    return replace(found, homes=tuple(homes)), days


def days_of(
    file: Path, home: MeteredHome, zone: tzinfo, *, slot_s: int, spreads: bool = False
) -> Iterator[MeterDay]:
    """Yield each local day in `zone` for which a home has at least one value.

    If `spreads` is set, intervals need only fit into hours, and are spread evenly over the slots.

    Raises
    ------
    DataError : its intervals do not fit into slots
    """
    first, last = (
        local_time(at_s, zone).date()
        for at_s in (min(each.start_s for each in home.series), max(each.end_s for each in home.series) - 1)
    )
    midnights = [
        day_start_s(first + timedelta(days=number), zone) for number in range((last - first).days + 2)
    ]
    for series in home.series:
        require_fit(file, series, midnights[0], 3_600 if spreads else slot_s)
    net_wh, quality, smaller_wh = slots_of(home, midnights[0], midnights[-1], slot_s)
    has_registers = home.has_registers
    if has_registers and not quality.all():
        _keep_single_registers(home, range(midnights[0], midnights[-1], slot_s), net_wh, quality)
    for start_s, end_s in pairwise(midnights):
        places = slice((start_s - midnights[0]) // slot_s, (end_s - midnights[0]) // slot_s)
        if quality[places].any():
            two_way_wh = smaller_wh[places] if has_registers else None
            yield MeterDay(start_s, net_wh[places], quality[places], two_way_wh)


def _keep_single_registers(home: MeteredHome, slots: range, net_wh: Ints, quality: Ints) -> None:
    """Fill in the slots in which one register has counted energy, and the other's value is missing.

    The other is estimated as zero, because energy mostly flows in one direction at a time.
    """
    for alone in (replace(home, pv=None), replace(home, load=None)):
        counted_wh, _, _ = slots_of(alone, slots.start, slots.stop, slots.step)
        is_kept = (quality == Quality.MISSING) & (counted_wh != 0)
        net_wh[is_kept] = counted_wh[is_kept]
        quality[is_kept] = Quality.ESTIMATED


def slots_of(home: MeteredHome, start_s: int, end_s: int, slot_s: int) -> tuple[Ints, Ints, Ints]:
    """Return a home's net Wh, its quality, and the smaller of use and generation, in each slot.

    Intervals that are longer than a slot are spread evenly, and keep their sum.
    """
    slots = (end_s - start_s) // slot_s
    net_kwh = np.zeros(slots)
    smaller_kwh = np.full(slots, np.inf)
    quality = np.full(slots, Quality.MEASURED, dtype=np.int64)
    for sign, series in ((1, home.load), (-1, home.pv)):
        if series is not None:
            energy_kwh, marks = _in_slots(series, start_s, end_s, slot_s)
            net_kwh = net_kwh + sign * energy_kwh
            smaller_kwh = np.minimum(smaller_kwh, energy_kwh.clip(min=0))
            quality = np.minimum(quality, marks)
    known_kwh = np.where(quality == Quality.MISSING, 0.0, [net_kwh, smaller_kwh])
    shares = math.lcm(slot_s, *(series.step_s for series in home.series)) // slot_s
    net_wh, smaller_wh = _whole_wh(known_kwh, shares)
    return net_wh, quality, smaller_wh


def _whole_wh(energy_kwh: FloatArray, shares: int) -> Ints:
    """Round rows of slots so that each run of `shares` slots has its own rounded sum."""
    if shares == 1:
        return np.asarray(np.rint(energy_kwh * WH_PER_KWH).astype(np.int64))
    runs_kwh = np.pad(energy_kwh, ((0, 0), (0, -energy_kwh.shape[1] % shares))).reshape(2, -1, shares)
    counted_wh = np.rint(runs_kwh.cumsum(axis=2) * WH_PER_KWH).astype(np.int64)
    return np.asarray(np.diff(counted_wh, prepend=0).reshape(2, -1)[:, : energy_kwh.shape[1]])


def require_fit(file: Path, series: TimeSeries, start_s: int, slot_s: int) -> None:
    """Raise `DataError` unless the intervals of a series fit into slots that begin at `start_s`."""
    require_whole_minute(file, series.start_s, series.raw.column)
    if slot_s % series.step_s or (start_s - series.start_s) % series.step_s:
        problem = Message(
            "home %(home)s has intervals of %(minutes)s minutes",
            home=series.raw.home,
            minutes=series.step_s // 60,
        )
        remedy = Message(
            "ask for quarter hours: the market counts in slots of %(minutes)s minutes from midnight on "
            "(slot_minutes in its settings)",
            minutes=slot_s // 60,
        )
        raise DataError(file=file, column=series.raw.column, problem=problem, remedy=remedy)


def _in_slots(series: TimeSeries, start_s: int, end_s: int, slot_s: int) -> tuple[FloatArray, Ints]:
    """Return each slot's energy and quality; a slot is missing if any of its intervals is missing."""
    filled = bridged(series.values, most=MAX_BRIDGED_S // series.step_s)
    known = np.where(np.isnan(filled), Quality.MISSING, np.maximum(series.qualities, Quality.ESTIMATED))
    slots = in_steps(replace(series, values=filled, qualities=known), slot_s, like_s=start_s)
    whole = slots.between(start_s, end_s)
    return whole.values, whole.qualities.astype(np.int64)
