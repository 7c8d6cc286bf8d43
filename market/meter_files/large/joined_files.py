"""Join what several files have of one meter. A reading that they repeat counts once."""

import math
from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from datetime import tzinfo
from pathlib import Path
from typing import Final

import numpy as np

from market.local_time import local_time
from market.meter_files.curves.meter_sides import is_register
from market.meter_files.curves.recording import RawSeries
from market.meter_files.curves.registers import in_steps
from market.meter_files.curves.series import SLOT_LENGTHS_S, TimeSeries
from market.meter_files.large.home_checks import Piece
from market.meter_files.large.parsing import detached
from market.meter_files.large.shelf import load_bucket
from market.meter_files.meter_days import require_fit
from market.meter_files.meter_file import MeteredHome
from market.meter_files.tables.table import DataError

SAME_KWH: Final = 0.000_5
"""Two readings agree if they differ by no more than this, because files round in different ways."""

_Source = tuple[Path, TimeSeries]


@dataclass(slots=True)
class JoinedHome:
    """A meter's readings from all files.

    Attributes
    ----------
    home : None if it has no usable readings
    fault : the first reason for which readings were rejected
    rejected_days : as in `Piece`
    disputed_s, dispute : the starts of the intervals on which files disagree, and the first of them in words
    repeats : the number of values that an earlier file had, too
    """

    home: MeteredHome | None = None
    fault: DataError | None = None
    rejected_days: list[int] = field(default_factory=list)
    disputed_s: list[int] = field(default_factory=list)
    dispute: str = ""
    repeats: int = 0


def pieces_by_meter(bucket: Sequence[Path]) -> dict[str, list[Piece]]:
    """Load the pieces of a bucket of a shelf, and delete its files."""
    found: dict[str, list[Piece]] = {}
    for piece in load_bucket(bucket, delete=True):
        found.setdefault(piece.meter, []).append(piece)
    return found


def join_pieces(pieces: Sequence[Piece], zone: tzinfo, midnight_s: int) -> JoinedHome:
    """Join a meter's pieces, apart from readings that do not fit into the hours from `midnight_s` on."""
    joined = JoinedHome()
    homes = list[tuple[Path, MeteredHome]]()
    for piece in sorted(pieces, key=lambda piece: piece.file):
        joined.fault = joined.fault or piece.fault
        joined.rejected_days += piece.rejected_days
        for home in piece.readings:
            try:
                for series in home.series:
                    require_fit(piece.file, series, midnight_s, SLOT_LENGTHS_S[-1])
            except DataError as fault:
                joined.fault = joined.fault or detached(fault)
                # They may lie between another file's rows, which would then pass for longer intervals.
                joined.disputed_s += _known_starts_s(home.series[0], since_s=midnight_s)
            else:
                homes.append((piece.file, home))
    if len(homes) < 2:
        joined.home = homes[0][1] if homes else None
        return joined

    # Where files overlap, the first one counts, so their order must not depend on their names.
    homes.sort(key=lambda each: _rank(each[1]))
    if any(home.has_registers for _, home in homes):
        homes = [(file, netted(home) if home.may_be_behind_meter else home) for file, home in homes]
    loads = [(file, home.load) for file, home in homes if home.load is not None]
    pvs = [(file, home.pv) for file, home in homes if home.pv is not None]
    only_loads = [home.series[0] for _, home in homes if home.pv is None]
    only_pvs = [home.series[0] for _, home in homes if home.load is None]
    if only_loads and only_pvs:  # each direction has its own files, so a file without one says nothing of it
        only_loads = only_pvs = []
    # A direction that a file lacks is a gap if the meter uses it. But solar panels may be installed later.
    if _first_energy_s(loads) < math.inf:
        only_pvs = []
    first_export_s = _first_energy_s(pvs)
    only_loads = [series for series in only_loads if series.start_s < first_export_s]
    load = _refined(joined, _join(joined, loads, only_pvs, zone, midnight_s), loads)
    pv = _refined(joined, _join(joined, pvs, only_loads, zone, midnight_s), pvs)
    joined.home = replace(homes[0][1], load=load, pv=pv)
    return joined


def _known_starts_s(series: TimeSeries, *, since_s: int) -> list[int]:
    starts_s = series.start_s + series.step_s * np.flatnonzero(~np.isnan(series.values))
    return list(starts_s[starts_s >= since_s].tolist())


def _rank(home: MeteredHome) -> list[tuple[int, int, bytes]]:
    """Order a meter's readings by their start, then by their quality, and then by their values."""
    return [(each.start_s, -int(each.qualities.sum()), each.values.tobytes()) for each in home.series]


def netted(home: MeteredHome) -> MeteredHome:
    """Return the import and export that follow from use and generation behind the meter."""
    load, pv = home.series
    step_s = math.lcm(load.step_s, pv.step_s)
    like_s = max(home.series, key=lambda each: each.step_s).start_s
    load, pv = (in_steps(each, step_s, like_s=like_s) for each in (load, pv))
    registers = []
    for own, other in ((load, pv), (pv, load)):
        other_kwh = np.nan_to_num(other.between(own.start_s, own.end_s).values)
        registers.append(replace(own, values=(own.values - other_kwh).clip(0)))
    return replace(home, load=registers[0], pv=registers[1])


def _description(sources: Sequence[_Source]) -> RawSeries:
    """Return the raw series that describes a joined direction. It is a register if any file has one."""
    every = [series.raw for _, series in sources]
    return max(every, key=lambda raw: (not (raw.name and raw.name.net), is_register(raw)))


def _first_energy_s(sources: Sequence[_Source]) -> float:
    """Return the start of the first interval that has energy; infinity if none has."""
    first_s = math.inf
    for _, series in sources:
        if (has_energy := series.values > 0).any():
            first_s = min(first_s, series.start_s + series.step_s * int(has_energy.argmax()))
    return first_s


def _join(
    joined: JoinedHome,
    sources: Sequence[_Source],
    idle: Sequence[TimeSeries],
    zone: tzinfo,
    midnight_s: int,
) -> TimeSeries | None:
    """Join one direction. It is 0 where only the `idle` series of the other direction have values."""
    if not sources:
        return None
    every = [*(series for _, series in sources), *(replace(each, values=0 * each.values) for each in idle)]
    step_s = math.lcm(*(series.step_s for series in every))
    every = [in_steps(series, step_s, like_s=midnight_s) for series in every]
    start_s = min(series.start_s for series in every)
    size = (max(series.end_s for series in every) - start_s) // step_s
    whole = TimeSeries(
        _description(sources),
        start_s,
        step_s,
        np.full(size, np.nan),
        np.zeros(size, np.int32),
        np.zeros(size, np.int8),
    )
    origins = np.zeros(size, dtype=np.int64)
    for number, series in enumerate(every):
        span = slice((series.start_s - start_s) // step_s, (series.end_s - start_s) // step_s)
        is_new = np.isnan(whole.values[span])
        if number < len(sources) and not is_new.all():
            difference_kwh = np.abs(whole.values[span] - series.values)
            joined.repeats += int((difference_kwh <= SAME_KWH).sum())
            disputed_s = (series.start_s + step_s * np.flatnonzero(difference_kwh > SAME_KWH)).tolist()
            if disputed_s and not joined.dispute:
                earlier = sources[origins[(disputed_s[0] - start_s) // step_s]][0]
                joined.dispute = _dispute((earlier, whole), (sources[number][0], series), disputed_s[0], zone)
            joined.disputed_s += disputed_s
        np.copyto(whole.values[span], series.values, where=is_new)
        np.copyto(whole.lines[span], series.lines, where=is_new)
        np.copyto(whole.qualities[span], series.qualities, where=is_new)
        np.copyto(origins[span], number, where=is_new)
    return whole


def _refined(joined: JoinedHome, whole: TimeSeries | None, sources: Sequence[_Source]) -> TimeSeries | None:
    """Put the shorter intervals back, so that a meter's hourly months do not hide the peaks of its others."""
    finer = [(file, series) for file, series in sources if whole and series.step_s < whole.step_s]
    if whole is None or not finer:
        return whole
    step_s = math.gcd(*(series.step_s for _, series in finer))
    refined = in_steps(whole, step_s, like_s=whole.start_s)
    for file, series in sorted(finer, key=lambda each: each[1].step_s, reverse=True):
        own = in_steps(series, step_s, like_s=whole.start_s).between(whole.start_s, whole.end_s)
        is_known = ~np.isnan(own.values)
        is_filled = is_known.reshape(whole.values.size, -1).all(axis=1)
        # A part of a long interval cannot replace its share, but shows an error if it has more energy.
        part_kwh = np.nansum(own.values.reshape(whole.values.size, -1), axis=1)
        if (too_high := np.flatnonzero(~is_filled & (part_kwh > whole.values + SAME_KWH))).size:
            joined.disputed_s += (whole.start_s + whole.step_s * too_high).tolist()
            problem = f"has more energy in a part of {whole.step_s // 60} minutes in {file}"
            joined.dispute = (
                joined.dispute or f"meter {series.raw.home} {problem} than elsewhere in all of them"
            )
        is_known &= (is_filled | np.isnan(whole.values)).repeat(whole.step_s // step_s)
        np.copyto(refined.values, own.values, where=is_known)
        np.copyto(refined.qualities, own.qualities, where=is_known)
    return refined


def _dispute(one: _Source, other: _Source, at_s: int, zone: tzinfo) -> str:
    claims = []
    for file, series in (one, other):
        place = (at_s - series.start_s) // series.step_s
        where = f"the files of {file}" if file.is_dir() else f"{file}, line {series.lines[place]}"
        claims.append(f"{series.values[place]:g} kWh in {where}")
    when = f"{local_time(at_s, zone):%Y-%m-%d %H:%M}"
    return f"meter {one[1].raw.home} on {when} has {claims[0]}, but {claims[1]}"
