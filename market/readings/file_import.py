"""Import one meter file: read it, match its meters to homes, and store the readings."""

import shlex
import time
from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from datetime import date
from functools import partial
from pathlib import Path
from typing import Final

import numpy as np

from identity import files
from market.corrections.marks.late_marking import importing, trying
from market.households.household import Household
from market.households.readings import Reading, Source
from market.local_time import Ints, local_time, named_days
from market.meter_files.curves.coverage import missing_intervals
from market.meter_files.curves.quality import Quality
from market.meter_files.curves.series import MAX_BRIDGED_S
from market.meter_files.findings import needs_layout
from market.meter_files.future import until_now
from market.meter_files.meter_days import MeterDay, days_of, read_days
from market.meter_files.meter_file import NO_REGISTERS, MeteredHome, MeterFile
from market.meter_files.meter_ids import ByMeter
from market.meter_files.reader_process import ReaderAway, read_apart
from market.meter_files.repeats import values_digest
from market.meter_files.splits.series_choice import require_past
from market.meter_files.tables.table import DataError, Unclear
from market.readings.directions import (
    Direction,
    has_direction,
    only_direction,
    stored_other_direction,
    with_other_direction,
)
from market.readings.file_questions import NO_ANSWERS, UploadAnswers, UploadQuestion
from market.readings.held import note_unread
from market.readings.long_intervals import keep_spread
from market.readings.messages import KeptMessages, keep_messages
from market.readings.replacing import (
    NO_WORD,
    Arrival,
    ClerksWord,
    InvoicedChange,
    changes_to_confirm,
    outdated_warning,
)
from market.readings.split_import import UnknownMeters, passed_over_warning, take_split_file
from market.storage.folder import SETTINGS, Town
from market.storage.meter_periods import (
    CORRECTION,
    METERS,
    first_stored_day,
    homes_by_meter,
    keep_readings,
    own_meters,
)
from market.storage.records import Records
from market.storage.records.transaction import DayRows, Difference, Owner, Transaction
from market.tariffs.errors import TariffError
from wattloom import DAY_S
from wattloom.errors import WattloomError
from wattloom.messages import (
    SEPARATOR,
    Message,
    Remedy,
    Text,
    day_and_time,
    join_messages,
    joined,
    message_of,
    prefixed,
)
from wattloom.processes import check_stop

LAYOUTS: Final = "layouts"
"""The folder of layout files; each describes the meter files whose header it matches."""

MAX_NAMED: Final = 50
"""Largest number of meters that a note lists; a whole city's file may have many that are not ours."""

LONGEST_NAMED: Final = 200
"""Characters of a meter's ID that a note quotes; a cell may hold megabytes."""

MAX_DAYS: Final = 1_100
"""Maximum number of days that are imported from one file; the newest days are taken.

Nobody else can write to the records while the days are stored.
"""

HOME_FILE_S: Final = 60
"""Timeout for reading one file that a home uploads, s. The bills and slots of all homes wait meanwhile."""


@dataclass(slots=True)
class ImportedFile:
    """The result of importing one meter file.

    Attributes
    ----------
    understood : a description of the detected format
    homes : the homes that got readings
    days : the start of each day whose readings have changed
    unknown_meters : the meters that no home has; the file is imported again once a home has one
    partial_days : the start of each day of which no meter in the file has all slots
    history_days : the start of each day that serves the forecasts of a home from before its first day
    left_out : a message for each part that was not imported, and one for all unknown meters
    warnings : a message for each part that was imported, but should be checked
    layout : name of the layout by which it was read; empty if none
    is_split : whether it has an official split, which is kept even if no member has its metering points
    two_way_wh : by the start of each day, the energy that meters counted as both import and export of a slot
    netted_wh : the part of that energy which the tariff nets
    late_days : by home, the days whose readings it has changed after the ledger's deadline
    held : the homes that have readings of its days which wait for a clerk, because they are too high
    question : the first thing that is left open, if the sender can answer it
    answers : what the sender has said about the file
    is_outdated : whether it was imported before, and has left a later file's readings as they are
    to_confirm : what it would change in invoiced months; if there is anything, nothing was stored
    """

    understood: str
    homes: set[str] = field(default_factory=set)
    days: set[int] = field(default_factory=set)
    left_out: list[Text] = field(default_factory=list)
    warnings: list[Text] = field(default_factory=list)
    layout: str = ""
    is_split: bool = False
    history_days: set[int] = field(default_factory=set)
    two_way_wh: Counter[int] = field(default_factory=Counter)
    netted_wh: int = 0
    late_days: dict[str, set[date]] = field(default_factory=dict)
    held: set[str] = field(default_factory=set)
    unknown_meters: Sequence[str] = ()
    partial_days: set[int] = field(default_factory=set)
    question: UploadQuestion | None = None
    answers: UploadAnswers = NO_ANSWERS
    is_outdated: bool = False
    to_confirm: Sequence[InvoicedChange] = ()

    @property
    def is_taken(self) -> bool:
        """Whether any of the file's values were stored."""
        return bool(self.homes) or self.is_split


@dataclass(frozen=True, slots=True)
class _ReadFile:
    """A meter file that has been read, and the homes that may get readings from it.

    Attributes
    ----------
    uploaded_by : the home that sent it, if any
    days : the days of each of its meters, or why they cannot be used
    by_meter : the homes of each meter that counts
    """

    path: Path
    uploaded_by: str
    found: MeterFile
    days: Mapping[str, list[MeterDay] | DataError]
    by_meter: ByMeter[list[Household]]

    @property
    def ours(self) -> list[MeteredHome]:
        """The file's meters that belong to a home."""
        return [each for each in self.found.homes if each.home_id in self.by_meter]

    @property
    def span_s(self) -> range | None:
        """The time that the series of these meters cover; None if the file has none that can be read."""
        series = [each for meter in self.ours for each in meter.series]
        return range(min(it.start_s for it in series), max(it.end_s for it in series)) if series else None

    def is_dated(self, meter: str) -> bool:
        """Tell whether a meter's values count as dated messages.

        In a home's own upload they never do, because a home must not date or cancel its readings.
        """
        return not self.uploaded_by and bool(self.found.messages.get(meter))


def take_file(
    town: Town,
    records: Records,
    file: Path,
    *,
    uploaded_by: str = "",
    layouts: Sequence[Path] = (),
    answers: UploadAnswers = NO_ANSWERS,
    replaces: bool = True,
    word: ClerksWord = NO_WORD,
    clock_s: int = 0,
) -> ImportedFile:
    """Import a meter file; its readings replace stored ones of the same or a lower quality.

    A file that was imported before leaves the readings of later files as they are, unless `word` says so.

    Parameters
    ----------
    uploaded_by : the home that sent the file, if any; then only its meters count, and as estimates
    layouts : layout files that take precedence over the stored ones
    answers : what the sender has said; it takes precedence over the market's settings
    replaces : False for an old file, which must not undo later corrections
    clock_s : the service's time, which may be ahead of its journal while it catches up

    Raises
    ------
    DataError : the file cannot be read, is dated in the future, or has none of the market's meters
    ReaderAway : the process that reads files is not to be had
    """
    if uploaded_by and not town.mode.estimates_readings:
        remedy = Message("only the grid operator's files count")
        raise DataError(file=file, problem=Message("is a member's own"), remedy=remedy)
    if town.settings.is_official:
        return _take_split(town, records, file, word)
    read = _read_file(town, records, file, layouts, answers, uploaded_by)
    imported = ImportedFile(read.found.understood, layout=read.found.findings.layout)
    now_s = _market_s(town, records, clock_s)
    wanted_s, imported.left_out = _wanted_days(town, file, read.days, now_s)
    _require_created_in_past(read)
    imported.warnings = _warnings(town, read)
    arrival = None
    if not uploaded_by and (series := [each for meter in read.found.homes for each in meter.series]):
        span_s = range(min(each.start_s for each in series), max(each.end_s for each in series))
        arrival = Arrival(town, records, file, values_digest(read.found.homes), span_s, word)
    is_outdated = arrival is not None and arrival.outdated_since_s is not None
    read = _without_future(town, read, now_s, imported)
    by_day = _match_meters(town, read, wanted_s, imported)
    store = partial(_store, town, read, by_day, wanted_s, replaces=replaces, is_outdated=is_outdated)
    if to_confirm := _invoiced_changes(town, records, read, store, word):
        return ImportedFile(imported.understood, to_confirm=to_confirm)
    if arrival and replaces:
        arrival.record()
    _report_unused_meters(town, read, imported)
    imported.partial_days = _partial_days(read, wanted_s)
    with importing(town, records, imported.late_days) as transaction:
        halves = store(transaction, imported)
    replaces = replaces and not is_outdated
    if not uploaded_by:
        _hold_unread(town, records, read)
        _hold_long_intervals(town, records, read, wanted_s, replaces=replaces)
        _find_held(records, read, imported)
    if town.mode.has_agents and not uploaded_by:
        _report_history(town, read, wanted_s, imported)
    _report_not_stored(town, file, halves, imported)
    _report_late_days(file, imported)
    with suppress(TariffError):  # readings may come before the tariff, whose faults the checks report
        _report_netting(town, read, imported)
    return imported


def _without_future(town: Town, read: _ReadFile, now_s: int, imported: ImportedFile) -> _ReadFile:
    """Leave out today's readings of the slots that have not ended yet, and say so."""
    slots = town.settings.slots_of(town.settings.calendar.day(now_s))
    first_s, days, messages = until_now(read.days, read.found.messages, slots, now_s, ours=read.by_meter)
    if first_s is None:
        return read
    problem = Message(
        "its readings from %(time)s on are left out, because these hours have not come yet",
        time=day_and_time(local_time(first_s, town.settings.zone)),
    )
    imported.left_out.append(prefixed(read.path, problem))
    return replace(read, days=days, found=replace(read.found, messages=messages))


def _invoiced_changes(
    town: Town,
    records: Records,
    read: _ReadFile,
    store: Callable[[Transaction, ImportedFile], object],
    word: ClerksWord,
) -> list[InvoicedChange]:
    """Try an import, and return what it would change in invoiced months, if a clerk must confirm that."""
    day_of = town.settings.calendar.day
    if word.asks_before is None or read.span_s is None or day_of(read.span_s.start) >= word.asks_before:
        return []
    differences = list[Difference]()
    with trying(records, differences) as transaction:
        store(transaction, ImportedFile(""))
    energy_wh = defaultdict[tuple[str, date], Ints](lambda: np.zeros(4, np.int64))
    for each in differences:
        month = day_of(each.day_start_s).replace(day=1)
        energy_wh[each.home, month] += [*_registers_wh(each.before), *_registers_wh(each.after)]
    return changes_to_confirm(town, {key: each.tolist() for key, each in energy_wh.items()}, word)


def _registers_wh(reading: Reading | None) -> tuple[int, int]:
    if reading is None:
        return 0, 0
    two_way_wh = sum(reading.two_way_or_zero_wh)
    drawn_wh = sum(max(each, 0) for each in reading.net_wh)
    return drawn_wh + two_way_wh, drawn_wh - sum(reading.net_wh) + two_way_wh


def _read_file(
    town: Town,
    records: Records,
    file: Path,
    layouts: Sequence[Path],
    answers: UploadAnswers,
    uploaded_by: str,
) -> _ReadFile:
    """Read a file, and check its values against the homes' connections; raise `DataError` or `ReaderAway`."""
    by_meter = homes_by_meter(each for each in records.households() if uploaded_by in ("", each.home))
    connections_kw = {meter: max(each.connection_kw for each in homes) for meter, homes in by_meter.items()}
    try:
        found, days = _read(
            town, file, layouts, answers, ByMeter(connections_kw), is_homes_own=bool(uploaded_by)
        )
    except DataError as fault:
        raise _advised(town, fault) from None
    return _ReadFile(file, uploaded_by, found, days, by_meter)


def _require_created_in_past(read: _ReadFile) -> None:
    """Raise `DataError` if a file is dated in the future; the date of a home's own file does not count."""
    dates_s = {} if read.uploaded_by else read.found.created_s
    created_s = (at_s for meter, at_s in dates_s.items() if meter in read.by_meter)
    require_past(read.path, max(created_s, default=0), int(time.time()))


def _warnings(town: Town, read: _ReadFile) -> list[Text]:
    """Return the reader's warnings about our meters, and a warning about missing values."""
    warnings: list[Text] = [
        prefixed(read.path, join_messages([each.message, _layout_advice(town, each.message)]))
        for each in read.found.findings.warnings
        if not each.home or (each.home in read.by_meter and each.home not in read.found.faults)
    ]
    undated = (each for each in read.ours if not read.is_dated(each.home_id))
    if gaps := [each.home_id for each in undated if _has_gaps(town, each, read.by_meter)]:
        problem = Message(
            "values are missing of %(meters)s; gaps of up to %(hours)s hours are estimated, longer ones wait "
            "for a later file",
            meters=_named(gaps),
            hours=MAX_BRIDGED_S // 3600,
        )
        warnings.append(prefixed(read.path, problem))
    return warnings + ([] if town.mode.estimates_readings else _provisional_warnings(town, read))


def _provisional_warnings(town: Town, read: _ReadFile) -> list[Text]:
    """Return a warning that names the meters and days whose values the file marks as not final."""
    meters = set[str]()
    days = set[date]()
    for home in read.ours:
        for series in home.series:
            places = np.flatnonzero(series.qualities == Quality.ESTIMATED)
            if places.size:
                meters.add(home.home_id)
                days.update(
                    map(town.settings.calendar.day, (series.start_s + places * series.step_s).tolist())
                )
    if not meters:
        return []
    problem = Message(
        "has provisional values of %(meters)s on %(days)s",
        meters=_named(sorted(meters)),
        days=_some(named_days(sorted(days))),
    )
    if town.settings.readings.wait_for_final:
        effect = Message("their invoices wait for final values")
    else:
        effect = Message("they are invoiced, and corrected later")
    return [prefixed(read.path, join_messages([problem, effect]))]


def _match_meters(
    town: Town, read: _ReadFile, wanted_s: range, imported: ImportedFile
) -> dict[int, dict[str, Reading]]:
    """Return the undated readings by day and stored meter ID, and report meters whose days are unusable."""
    by_day = dict[int, dict[str, Reading]]()
    spelling = read.by_meter.spelling
    # The exact spelling of a meter ID comes last, so that it wins.
    for home in sorted(read.ours, key=lambda each: each.home_id == spelling(each.home_id)):
        check_stop()
        if isinstance(own_days := read.days[home.home_id], DataError):
            imported.left_out.append(message_of(own_days))
            continue
        for day in () if read.is_dated(home.home_id) else own_days:
            if day.day_start_s not in wanted_s:
                continue
            reading = _reading_of(town, read, home.home_id, day)
            imported.two_way_wh[day.day_start_s] += sum(reading.two_way_or_zero_wh)
            by_day.setdefault(day.day_start_s, {})[spelling(home.home_id)] = reading
    return by_day


def _partial_days(read: _ReadFile, wanted_s: range) -> set[int]:
    of_meters = (read.days[meter.home_id] for meter in read.ours)
    days = [day for own in of_meters if isinstance(own, list) for day in own if day.day_start_s in wanted_s]
    return {day.day_start_s for day in days} - {day.day_start_s for day in days if day.quality.all()}


def _reading_of(town: Town, read: _ReadFile, meter: str, day: MeterDay) -> Reading:
    marks = np.minimum(day.quality, Quality.ESTIMATED if read.uploaded_by else Quality.MEASURED)
    if corrected_s := read.found.corrected_s.get(meter):
        marks = _with_corrections(marks, corrected_s, day.day_start_s, town.settings.slot_s)
    # Feed-in may earn more than energy costs, so a home must not state its own two-way energy.
    two_way_wh = [] if day.two_way_wh is None or read.uploaded_by else day.two_way_wh.tolist()
    return Reading.of_meter(day.net_wh.tolist(), marks.tolist(), two_way_wh)


def _report_unused_meters(town: Town, read: _ReadFile, imported: ImportedFile) -> None:
    """Report faulty and unknown meters; raise `DataError` if all of the file's meters are unknown."""
    found, by_meter, uploaded_by = read.found, read.by_meter, read.uploaded_by
    faults = [fault for meter, fault in found.faults.items() if meter in by_meter]
    imported.left_out += [message_of(_advised(town, fault)) for fault in faults]
    imported.question = next(filter(None, map(UploadQuestion.of, faults)), None)
    meters = [*(home.home_id for home in found.homes), *found.faults]
    unknown = [meter for meter in meters if meter not in by_meter]
    if not unknown:
        return
    problem = _unknown_meters(read, unknown)
    awaited = [] if uploaded_by else unknown
    if len(unknown) == len(meters):
        refusal = UnknownMeters(file=read.path, problem=problem, remedy="")
        refusal.meters = awaited
        raise refusal
    imported.left_out.append(problem)
    imported.unknown_meters = awaited


def _unknown_meters(read: _ReadFile, meters: Sequence[str]) -> Message:
    """Return the message about a file's unknown meters, with its remedies."""
    if read.uploaded_by:
        problem = Message("%(home)s has no meter %(meters)s", home=read.uploaded_by, meters=_named(meters))
    else:
        problem = Message("no home has the meter %(meters)s", meters=_named(meters))
    if meters == [read.path.name.split(".")[0]]:
        rename = Message("the file names none: call it as the meter of its home, such as AT0010001.csv")
        problem = joined([problem, rename], SEPARATOR)
    problem.remedy = Remedy(
        "add its home",
        command=["wattloom", "market", "add-home", "TOWN", "NAME", "--meter", "METER"],
        page="office.members.new",
        arguments={"meter": meters[0][:LONGEST_NAMED]},
    )
    change = Remedy(
        "if a home's meter was changed, enter that",
        command=["wattloom", "market", "change-meter", "TOWN", "NAME", "METER", "--at", "TIME"],
        page="homes.show",
    )
    return Message("%(problem)s", problem=problem, remedy=change)


def _one_way_meters(read: _ReadFile) -> dict[str, int]:
    """Return the sign of each meter with only one direction.

    Grid operators may send a separate file for each direction.
    """
    found = read.found
    return {
        read.by_meter.spelling(home.home_id): 1 if home.pv is None else -1
        for home in read.ours
        if (home.home_id in found.corrected_s or home.home_id in found.messages) and len(home.series) == 1
    }


def _one_way_tables(read: _ReadFile) -> dict[str, Direction]:
    """Return the direction of each meter that has only one in a grid operator's table."""
    found = read.found
    return {
        read.by_meter.spelling(home.home_id): direction
        for home in (() if read.uploaded_by else read.ours)
        if home.home_id not in found.corrected_s and home.home_id not in found.messages
        if (direction := only_direction(home)) is not None
    }


def _store_messages(
    town: Town,
    transaction: Transaction,
    read: _ReadFile,
    wanted_s: range,
    imported: ImportedFile,
    *,
    is_outdated: bool,
) -> None:
    """Store the file's dated messages, and warn of values that they do not replace."""
    messages = read.found.messages
    kept = KeptMessages()
    dated = [meter for meter in messages if read.is_dated(meter) and isinstance(read.days.get(meter), list)]
    if not dated:
        return
    by_meter = homes_by_meter(transaction.households().values())
    for meter in filter(by_meter.__contains__, dated):
        own = messages[meter]
        if is_outdated:  # a later message of the same date stays
            own = [each._replace(created_s=max(each.created_s - 1, 0)) for each in own]
        keep_messages(
            transaction,
            town.settings.calendar,
            by_meter.spelling(meter),
            by_meter[meter],
            own,
            kept,
            wanted_s,
        )
    imported.homes |= kept.homes
    imported.two_way_wh += kept.two_way_wh
    if named := _named(sorted(kept.passed_over)):
        imported.warnings.append(passed_over_warning(read.path, named))
    if named := _named(sorted(kept.waiting)):
        problem = Message(
            "has one direction of %(meters)s, and would erase the other on some days; the earlier readings "
            "count until the other comes",
            meters=named,
        )
        imported.warnings.append(prefixed(read.path, problem))


def _hold_unread(town: Town, records: Records, read: _ReadFile) -> None:
    """Keep estimates from standing in for the readings of the file's faulty meters."""
    faulty = [
        *read.found.faults,
        *(meter for meter, days in read.days.items() if isinstance(days, DataError)),
    ]
    homes = {each.home for meter in faulty for each in read.by_meter.get(meter, ())}
    note_unread(town, records, read.path.name.encode(errors="replace").decode(), homes, read.span_s)


def _hold_long_intervals(
    town: Town, records: Records, read: _ReadFile, wanted_s: range, *, replaces: bool
) -> None:
    """Set aside the values of meters that were left out only because their intervals exceed the slots."""
    settings = town.settings
    if not town.mode.estimates_readings:  # such a market holds no file
        return
    for meter in read.ours:
        if not isinstance(read.days[meter.home_id], DataError) or read.is_dated(meter.home_id):
            continue
        check_stop()
        try:
            spread = days_of(read.path, meter, settings.zone, slot_s=settings.slot_s, spreads=True)
            wanted = [day for day in spread if day.day_start_s in wanted_s][-MAX_DAYS:]
        except DataError:  # its intervals do not fit into hours either
            continue
        days = {day.day_start_s: _reading_of(town, read, meter.home_id, day) for day in wanted}
        stored = read.by_meter.spelling(meter.home_id)
        homes = read.by_meter[meter.home_id]
        keep_spread(town, records, stored, homes, days, only_direction(meter), replaces=replaces)


def _find_held(records: Records, read: _ReadFile, imported: ImportedFile) -> None:
    if span_s := read.span_s:
        held = records.held_days(span_s.start - DAY_S + 1, span_s.stop)
        imported.held = imported.homes.intersection(each.home for each in held)


def held_warning(town: Town, homes: Collection[str]) -> Message:
    """Return the warning that some homes' readings are too high, and wait for a clerk."""
    command = ["wattloom", "market", "held-readings", town.path]
    return Message(
        "readings of %(homes)s are far above their connection limit, and are not billed yet",
        homes=_named(sorted(homes)),
        remedy=Remedy("accept or refuse them", command=command, page="office.held_readings.show"),
    )


def _report_history(town: Town, read: _ReadFile, wanted_s: range, imported: ImportedFile) -> None:
    """Report the readings from before the homes' first days: those for forecasts, and those not stored."""
    too_early = []
    for meter in (metered.home_id for metered in read.ours):
        homes = read.by_meter[meter]
        meter_days = read.days[meter]
        if isinstance(meter_days, DataError) or not any(home.resident_since for home in homes):
            continue
        starts_s = [day.day_start_s for day in meter_days if day.day_start_s in wanted_s]
        days = {start_s: town.settings.calendar.day(start_s) for start_s in starts_s}
        if min(days.values(), default=date.max) < first_stored_day(homes):
            too_early.append(meter)
        for home in homes:
            if history_days := {start_s for start_s, day in days.items() if home.is_history(day)}:
                imported.homes.add(home.home)
                imported.history_days |= history_days
    if too_early:
        problem = Message(
            "readings of %(meters)s from before the customer lived there are not stored",
            meters=_named(too_early),
        )
        imported.warnings.append(prefixed(read.path, problem))


def _report_netting(town: Town, read: _ReadFile, imported: ImportedFile) -> None:
    """Report the netted energy, and warn of meters that are netted against the tariff's wish."""
    day_of = town.settings.calendar.day
    for start_s, energy_wh in imported.two_way_wh.items():
        if energy_wh and not town.bills_both_registers(day_of(start_s)):
            imported.netted_wh += energy_wh
    unclear = [meter.home_id for meter in read.ours if meter.has_unclear_columns]
    if unclear and imported.days and town.bills_both_registers(day_of(max(imported.days))):
        imported.warnings.append(prefixed(read.path, prefixed(_named(unclear), NO_REGISTERS)))


def _report_not_stored(town: Town, file: Path, halves: Collection[str], imported: ImportedFile) -> None:
    """Report the meters that lack a direction, and report if no reading of the file was stored."""
    if halves:
        problem = Message(
            "has one direction of %(meters)s, and would erase the other on some days; hand in the files of "
            "both directions in one zip file",
            meters=_named(sorted(halves)),
        )
        imported.left_out.append(prefixed(file, problem))
    if not imported.homes and not imported.left_out:
        parts = [Message("none of its homes takes part on its days; check their first and last days")]
        if town.mode.has_agents:
            parts.append(
                Message(
                    "to use earlier readings for forecasts, state since when the customers have lived there, "
                    "in the column resident_since of the list of homes"
                )
            )
        imported.left_out.append(prefixed(file, join_messages(parts)))


def _report_late_days(file: Path, imported: ImportedFile) -> None:
    """Name the homes and days whose new readings the ledger can no longer bill."""
    late = [
        Message("%(home)s (%(days)s)", home=home, days=_some(named_days(sorted(days))))
        for home, days in sorted(imported.late_days.items())
    ]
    if late:
        problem = Message(
            "changes days that the ledger has closed, of %(homes)s; a clerk must confirm the amounts",
            homes=_some(late),
        )
        imported.warnings.append(prefixed(file, problem))


def _take_split(town: Town, records: Records, file: Path, word: ClerksWord) -> ImportedFile:
    found = take_split_file(town, records, file, now_s=int(time.time()), word=word)
    understood = f"{found.layout}, {found.points} metering points"
    if found.to_confirm:
        return ImportedFile(understood, to_confirm=found.to_confirm)
    return ImportedFile(
        understood,
        found.homes,
        found.days,
        warnings=found.warnings,
        is_split=True,
        is_outdated=found.is_outdated,
    )


def _market_s(town: Town, records: Records, clock_s: int) -> int:
    """Return the time by the market's own clock. That of a simulation may be years from the machine's."""
    last = records.last_entry()
    if last is None:
        return max(clock_s, int(time.time()))
    return max(clock_s, last.at_s, 0 if town.is_simulated else int(time.time()))


def _wanted_days(
    town: Town, file: Path, days: Mapping[str, list[MeterDay] | DataError], now_s: int
) -> tuple[range, list[Text]]:
    """Return the range of Unix times whose days are imported, and warnings about the days outside it."""
    day_of = town.settings.calendar.day
    first_s = 0
    end_s = town.settings.slots_of(day_of(now_s)).stop
    problems = []
    starts_s = sorted({day.day_start_s for own in days.values() if isinstance(own, list) for day in own})
    if ahead_s := [each for each in starts_s if each >= end_s]:
        problem = Message(
            "its days from %(day)s on are left out, because they are in the future; check the file's dates "
            "and this computer's clock",
            day=day_of(ahead_s[0]),
        )
        problems.append(problem)
    if (too_many := len(starts_s) - len(ahead_s) - MAX_DAYS) > 0:
        first_s = starts_s[too_many]
        problem = Message(
            "its days before %(day)s are left out, for a file may bring %(count)s days; if you need them, "
            "hand them in as a file of their own",
            day=day_of(first_s),
            count=MAX_DAYS,
        )
        problems.append(problem)
    return range(first_s, end_s), [prefixed(file, problem) for problem in problems]


def _has_gaps(town: Town, meter: MeteredHome, by_meter: ByMeter[list[Household]]) -> bool:
    """Tell whether values are missing while a meter is installed; a changed one leaves blank cells."""
    homes = by_meter[meter.home_id]
    stored = by_meter.spelling(meter.home_id)
    if not any(each.former_meters for each in homes):
        return bool(missing_intervals(meter))
    return any(
        np.isnan(series.between(period.start_s, period.end_s).values).any()
        for series in meter.series
        for each in homes
        for period in own_meters(each, town.settings.calendar, series.start_s, series.end_s)
        if period.meter == stored
    )


def _with_corrections(marks: Ints, corrected_s: Collection[int], start_s: int, slot_s: int) -> Ints:
    """Mark the provisional slots of a day that hold a correction."""
    marks = marks.copy()
    for slot in np.flatnonzero(marks == Quality.PROVISIONAL).tolist():
        first_s = start_s + slot * slot_s
        if any(at_s in corrected_s for at_s in range(first_s, first_s + slot_s, 60)):
            marks[slot] = CORRECTION
    return marks


def _erases(known: Reading | None, reading: Reading, sign: int) -> bool:
    """Tell whether a reading of one direction would replace stored energy of the other."""
    if known is None:
        return False
    slots = zip(known.net_wh, known.two_way_or_zero_wh, known.quality, reading.quality, strict=False)
    return any(
        (net_wh * sign < 0 or two_way_wh) and min(ours, theirs) > Quality.ESTIMATED
        for net_wh, two_way_wh, ours, theirs in slots
    )


def _store(
    town: Town,
    read: _ReadFile,
    by_day: Mapping[int, Mapping[str, Reading]],
    wanted_s: range,
    transaction: Transaction,
    imported: ImportedFile,
    *,
    replaces: bool,
    is_outdated: bool,
) -> set[str]:
    """Store a file's readings, given by day and meter ID, and its messages; return the meters left out."""
    halves = set[str]()
    passed_over = set[str]()
    calendar = town.settings.calendar
    # A move may have been entered while the file was read.
    households = transaction.households()
    by_meter = homes_by_meter(each for each in households.values() if read.uploaded_by in ("", each.home))
    keep_day = partial(
        _keep_day, by_meter, _one_way_meters(read), _one_way_tables(read), is_homes_own=bool(read.uploaded_by)
    )
    for start_s, meters in by_day.items():
        check_stop()
        homes = list({each.home: each for meter in meters for each in by_meter.get(meter, ())})
        day = calendar.day(start_s)
        slots = calendar.slots_of(day)
        with transaction.day(start_s, homes, METERS) as rows:
            replaced = dict(rows)
            found, lacking = keep_day(rows, meters, day, slots, replaces=replaces and not is_outdated)
            if replaces and is_outdated:
                keep_day(replaced, meters, day, slots, replaces=True)
                passed_over |= {
                    it.home for it in replaced if not it.is_aside and replaced[it] != rows.get(it)
                }
        imported.homes |= found
        halves |= lacking
    _store_messages(town, transaction, read, wanted_s, imported, is_outdated=is_outdated)
    imported.days = transaction.changed_days
    if passed_over:
        imported.is_outdated = True
        named = _named(sorted(households[home].meter for home in passed_over))
        imported.warnings.append(outdated_warning(town, read.path, named))
    return halves


def _keep_day(
    by_meter: ByMeter[list[Household]],
    one_way: Mapping[str, int],
    one_way_tables: Mapping[str, Direction],
    rows: DayRows,
    meters: Mapping[str, Reading],
    day: date,
    slots: range,
    *,
    is_homes_own: bool,
    replaces: bool,
) -> tuple[set[str], set[str]]:
    """Put a day's readings, given by meter ID, into its rows; return their homes, and the meters left out.

    `one_way` has the sign of each meter that may lack its other direction. A reading replaces both, so
    such a meter is left out of a day on which the other direction shows. The meters of `one_way_tables` are
    joined with that direction instead, if they can be.
    """
    found = set[str]()
    lacking = {
        meter
        for meter in meters.keys() & one_way.keys()
        for each in by_meter.get(meter, ())
        for period in each.meters_between(slots.start, slots.stop)
        if period.meter == meter
        and not period.feed_in
        and _erases(rows.get(Owner(Source.METER, each.home)), meters[meter], one_way[meter])
    }
    whole = {
        meter: reading
        for meter, reading in meters.items()
        if meter not in lacking and day >= first_stored_day(by_meter.get(meter, ()))
    }
    for meter in whole.keys() & one_way_tables.keys():
        sign, can_join = one_way_tables[meter]
        own_homes = by_meter.get(meter, ())
        stored = stored_other_direction(rows, meter, own_homes, day, slots, whole[meter], sign)
        if stored is None:
            continue
        reading = whole.pop(meter)
        if not can_join:
            lacking.add(meter)
            continue
        both = {meter: with_other_direction(stored, reading, sign)}
        # An old file undoes no correction if it adds a direction that the day lacks.
        adds = replaces or not has_direction(stored, sign)
        found |= keep_readings(rows, both, own_homes, day, slots, replaces=adds)
    homes = {each.home: each for meter in meters for each in by_meter.get(meter, ())}
    found |= keep_readings(
        rows, whole, homes.values(), day, slots, is_homes_own=is_homes_own, replaces=replaces
    )
    return found, lacking


def _named(meters: Sequence[str]) -> str:
    return ", ".join(each[:LONGEST_NAMED] for each in meters[:MAX_NAMED]) + (
        ", ..." if len(meters) > MAX_NAMED else ""
    )


def _some(items: Sequence[Text]) -> Message:
    return joined([*items[:MAX_NAMED], "..."] if len(items) > MAX_NAMED else items)


def _read(
    town: Town,
    file: Path,
    layouts: Sequence[Path],
    answers: UploadAnswers,
    connections_kw: Mapping[str, float],
    *,
    is_homes_own: bool,
) -> tuple[MeterFile, dict[str, list[MeterDay] | DataError]]:
    """Do `read_days` in a reader's process. May raise `DataError` or `ReaderAway`."""
    read = partial(
        read_days,
        file,
        layouts=(*layouts, *filter(Path.is_dir, [town.path / LAYOUTS])),
        defaults=answers.over(town.settings.readings.answers),
        connections_kw=connections_kw,
        zone=town.settings.zone,
        slot_s=town.settings.slot_s,
        keeps_high_power=not is_homes_own,
    )
    try:
        return read_apart(file, read, within_s=HOME_FILE_S if is_homes_own else None)
    except (DataError, ReaderAway):
        raise
    except WattloomError as fault:  # a faulty layout file
        problem = Message("cannot be read: %(reason)s", reason=fault)
        raise DataError(file=file, problem=problem, remedy=Message("correct this")) from fault


def _advised(town: Town, fault: DataError) -> DataError:
    """Return a fault with a remedy that names this market's commands and files."""
    advice = _layout_advice(town, fault.remedy)
    if not advice and isinstance(fault, Unclear):
        advice = Message(
            "or say it for all files in %(settings)s, [readings]; or have the market remember it for this "
            "layout: give the same options to wattloom readings check, with --draft %(layout)s",
            settings=town.path / SETTINGS,
            layout=_new_layout(town),
        )
    if not advice:
        return fault
    return fault.with_remedy(join_messages([fault.remedy, advice]))


def _layout_advice(town: Town, text: Text) -> Text:
    """Return how a market takes the options that a message offers, if only a layout file can hold them."""
    if not needs_layout(text):
        return ""
    return Message(
        "a market takes these options from a layout file, so give them to wattloom readings check, with "
        "--draft %(layout)s, and import the file again",
        layout=_new_layout(town),
    )


def _new_layout(town: Town) -> str:
    return shlex.quote(str(town.path / LAYOUTS / "NAME.yaml"))


def keep_layout(town: Town, layout: Path) -> Path:
    """Copy a layout file into the market folder, and return its new path.

    Raises
    ------
    DataError : there is another layout of this name
    """
    to = town.path / LAYOUTS / f"{layout.stem}.yaml"
    content = layout.read_bytes()
    if to.exists() and to.read_bytes() != content:
        problem = Message("was used, but is not kept, because %(file)s says something else", file=to)
        raise DataError(file=layout, problem=problem, remedy=Message("delete that file, or rename this one"))
    to.parent.mkdir(exist_ok=True)
    files.replace(to, content, mode=files.PUBLIC)
    return to
