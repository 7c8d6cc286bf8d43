"""Read a meter file into each home's use and generation, with a one-line summary of its format."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import date, tzinfo
from functools import cached_property
from pathlib import Path

import numpy as np

from market.meter_files.columns import Channel, Label
from market.meter_files.curves.choice import form_in_words
from market.meter_files.curves.clock_changes import ClockEvidence
from market.meter_files.curves.clocks import zone_of
from market.meter_files.curves.meter_sides import is_register
from market.meter_files.curves.plausibility import check_meaning, check_power, rating_of, stated_connection_kw
from market.meter_files.curves.recording import Answers, RawSeries, Recording
from market.meter_files.curves.registers import add_registers
from market.meter_files.curves.series import TimeSeries, place_in_time
from market.meter_files.file_formats import record_file
from market.meter_files.findings import FileFindings, WarningKind
from market.meter_files.splits.series_choice import SeriesDelivery
from market.meter_files.tables.table import DataError, NoReadings, NotMeasured, reading
from wattloom.messages import Message, join_messages

NO_ANSWERS = Answers()
NETTED = Message("use and generation are netted, because they may be measured behind the meter")
NAME_REGISTERS = Message(
    "if they are its registers, name them import and export, or give the export the meaning `generation, "
    "register`"
)
NO_REGISTERS = join_messages([NETTED, NAME_REGISTERS])
BEHIND_METER = ["load_kwh", "pv_kwh"]
LENGTHS = {3600: "hourly", 1800: "half-hourly", 900: "quarter-hourly", 60: "every minute"}


@dataclass(frozen=True, slots=True, eq=False)
class MeteredHome:
    """One home's use and generation, PV rating and connection limit; each is None if unknown."""

    home_id: str
    load: TimeSeries | None
    pv: TimeSeries | None
    pv_kw: float | None = None
    connection_kw: float | None = None

    @property
    def series(self) -> tuple[TimeSeries, ...]:
        """The series that are present."""
        return tuple(each for each in (self.load, self.pv) if each is not None)

    @property
    def has_registers(self) -> bool:
        """Whether its series are the import and export of a meter, and not use and generation behind it.

        One series that says so is enough, because their difference is the net energy at the connection.
        """
        return self._has_two_measurements and any(is_register(series.raw) for series in self.series)

    @property
    def may_be_behind_meter(self) -> bool:
        """Whether it has use and generation, but nothing says that they are a meter's registers."""
        generates = self.pv is not None and bool(np.nansum(self.pv.values))
        return generates and self._has_two_measurements and not self.has_registers

    @property
    def has_unclear_columns(self) -> bool:
        """Whether it may be measured behind the meter, and lacks the columns of homes.csv that say so."""
        return self.may_be_behind_meter and [each.raw.column for each in self.series] != BEHIND_METER

    @property
    def _has_two_measurements(self) -> bool:
        is_net = any(series.raw.name and series.raw.name.net for series in self.series)
        return len(self.series) == 2 and not is_net


@dataclass(frozen=True, eq=False)
class MeterFile:
    """The homes of a meter file, ordered by ID, with its time zone and a one-line summary of its format.

    `faults` has the errors of skipped homes. `findings` has the meaning of each column, and the warnings.
    `corrected_s` has each home from MSCONS, with the starts of the intervals that are marked as corrections.
    `messages` has the series of each home from SDAT and ConsumptionRecord, with their versions; a home from
    an EDA report or an undated message is there without any. `created_s` has the newest time of creation
    among each home's messages.
    """

    file: Path
    zone: tzinfo
    homes: tuple[MeteredHome, ...]
    understood: str
    faults: Mapping[str, DataError] = field(default_factory=dict)
    findings: FileFindings = field(default_factory=FileFindings)
    corrected_s: Mapping[str, Collection[int]] = field(default_factory=dict)
    messages: Mapping[str, Sequence[SeriesDelivery]] = field(default_factory=dict)
    created_s: Mapping[str, int] = field(default_factory=dict)

    @cached_property
    def start_s(self) -> int:
        """When the first measurement begins."""
        return min(each.start_s for home in self.homes for each in home.series)

    @cached_property
    def end_s(self) -> int:
        """When the last measurement ends."""
        return max(each.end_s for home in self.homes for each in home.series)

    @cached_property
    def step_s(self) -> int:
        """The longest interval of any home, at least a quarter of an hour."""
        return max(900, *(each.step_s for home in self.homes for each in home.series))


def read_meter_file(
    file: Path,
    answers: Answers = NO_ANSWERS,
    *,
    day: date | None = None,
    days: int = 1,
    leave_out_faults: bool = False,
    connections_kw: Mapping[str, float] | None = None,
    keeps_high_power: bool = False,
    expected_zone: tzinfo | None = None,
) -> MeterFile:
    """Read a meter file of one or more homes; with `day`, read only about `days` days from that day on.

    With `leave_out_faults` a home whose values cannot be used is left out, unless it is the only one.
    `connections_kw` has the registered connections, by which `plausibility` judges the homes that it names.
    With `keeps_high_power`, values far above these are no fault, because the caller holds them for a clerk.
    A question about the time zone offers `expected_zone`, which also explains meters with different offsets.

    Raises
    ------
    NotMeasured : the file has nothing of these days
    DataError : something in the file is not clear, or not possible
    """
    recording = record_file(
        file, answers, day=day, days=days, leave_out_faults=leave_out_faults, expected_zone=expected_zone
    )
    recording.keeps_high_power = keeps_high_power
    require_series(recording, day)
    zone = zone_of(recording)
    raw = energy_of(recording)
    clock_question = ClockEvidence.of(recording, raw.values()).question()
    if clock_question:  # it may be a gap, which must not stop a market's daily import
        recording.findings.warn(clock_question.problem, WarningKind.CLOCK, advice=clock_question.remedy)
    fixed = (Channel.RATING, Channel.CONNECTION)
    recording.series = {key: each for key, each in recording.series.items() if each.channel in fixed}
    homes = list[MeteredHome]()
    every = list[TimeSeries]()
    for home_id in sorted(raw):
        channels = raw.pop(home_id)  # its cells are freed once they are placed
        try:
            with reading(file):
                home, series = check_home(
                    recording, home_id, channels, zone, (connections_kw or {}).get(home_id)
                )
        except DataError as fault:
            recording.leave_out(home_id, fault)
        else:
            homes.append(home)
            every.extend(series)
    if not homes and recording.faults:
        raise clock_question or next(iter(recording.faults.values()))
    if not homes:
        raise DataError(
            file=file, problem=Message("holds no energy"), remedy=Message("name a column such as load_kwh")
        )
    understood = _understood(recording, zone, homes, every)
    faults = recording.faults or {}
    return MeterFile(
        file,
        zone,
        tuple(homes),
        understood,
        faults,
        recording.findings,
        recording.corrected_s,
        recording.messages,
        recording.created_s,
    )


def require_series(recording: Recording, day: date | None) -> None:
    """Raise a `DataError` that says why a recording is empty, if it is."""
    file = recording.file
    if not recording.series and recording.faults:
        raise next(iter(recording.faults.values()))
    if not recording.series and day is None and (reason := recording.findings.last_ignored()):
        raise NoReadings(
            file=file,
            problem=Message("holds no electric energy (%(reason)s)", reason=reason),
            remedy=Message("ask for readings of electricity"),
        )
    if not recording.series:
        problem = Message("has no rows") if day is None else Message("has no rows of %(day)s", day=day)
        raise NotMeasured(file=file, problem=problem, remedy=Message("choose days that it covers"))


def energy_of(recording: Recording) -> dict[str, list[RawSeries]]:
    """Return each home's energy series, leaving out the homes whose data is faulty."""
    found: dict[str, list[RawSeries]] = {}
    for raw in recording.series.values():
        has_values = raw.home in recording.specified or not np.isnan(raw.values).all()  # null is no 0
        is_energy = raw.channel in (Channel.LOAD, Channel.PV) and has_values
        if is_energy and raw.home not in (recording.faults or {}):
            found.setdefault(raw.home, []).append(raw)
    return found


def check_home(
    recording: Recording, home_id: str, raw: Sequence[RawSeries], zone: tzinfo, connection_kw: float | None
) -> tuple[MeteredHome, list[TimeSeries]]:
    """Return a home and the series of its registers. May raise `DataError`."""
    connection_kw = connection_kw or stated_connection_kw(recording, home_id)
    every = [place_in_time(recording, each, zone) for each in raw]
    for series in every:
        check_meaning(recording, series, zone, connection_kw=connection_kw)
    load, pv = (
        add_registers(recording, [each for each in every if each.raw.channel is channel])
        for channel in (Channel.LOAD, Channel.PV)
    )
    pv_kw = rating_of(recording, home_id, pv, connection_kw=connection_kw)
    for total, rating_kw in ((load, None), (pv, pv_kw)):
        if total is not None:
            checked = _negative_register(total, every) or total
            check_power(recording, checked, connection_kw=connection_kw, pv_kw=rating_kw)
    return MeteredHome(home_id, load, pv, pv_kw, connection_kw), every


def _negative_register(total: TimeSeries, every: Sequence[TimeSeries]) -> TimeSeries | None:
    """Return the register that makes a sum negative, so that the error names the right column."""
    registers = [each for each in every if each.raw.channel is total.raw.channel]
    if len(registers) < 2 or not (total.values < 0).any():
        return None
    return next(each for each in registers if (each.values < 0).any())


def _understood(
    recording: Recording, zone: tzinfo, homes: Sequence[MeteredHome], every: Sequence[TimeSeries]
) -> str:
    """Return a one-line summary of how the file was interpreted."""
    repeats = sum(each.repeats for each in every)
    parts = [
        f"{len(homes)} homes" if len(homes) > 1 else "1 home",
        format_in_words(recording, zone, every),
        f"{repeats} repeated values counted once" if repeats else "",
    ]
    return ", ".join(filter(None, parts))


def format_in_words(recording: Recording, zone: tzinfo, every: Sequence[TimeSeries]) -> str:
    """Return the intervals, the time zone and the units of some series."""
    raw: list[RawSeries] = [each.raw for each in every]
    lengths = sorted({each.step_s for each in every}, reverse=True)
    kinds = dict.fromkeys(str(form_in_words(each, each.unit)) for each in raw)
    parts = [
        " and ".join(LENGTHS.get(length_s, f"every {length_s // 60} minutes") for length_s in lengths),
        str(zone),
        " and ".join(kinds),
        "times name ends" if recording.label is Label.END and not raw[0].counter else "",
    ]
    return ", ".join(filter(None, parts))
