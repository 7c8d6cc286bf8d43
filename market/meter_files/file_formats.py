"""Pass each part of a file to the reader for its format: `splits`, `standards` or the table reader."""

from collections.abc import Iterable, Iterator
from contextlib import suppress
from datetime import date, tzinfo
from functools import partial
from itertools import chain, islice
from pathlib import Path
from typing import NamedTuple

from market.meter_files.columns import Channel, Label
from market.meter_files.curves.choice import choose_series
from market.meter_files.curves.late_times import nearest_minute_s
from market.meter_files.curves.misreads import doubt_file
from market.meter_files.curves.recording import Answers, Recording, read_options
from market.meter_files.curves.series import STEPS_S, shown_label
from market.meter_files.findings import WarningKind
from market.meter_files.meter_table.layouts import OPEN, ColumnRole, Meaning, read_meaning
from market.meter_files.meter_table.part_names import PartName, other_medium, read_part_name
from market.meter_files.meter_table.partitions import with_partition_columns
from market.meter_files.meter_table.reader import record_table
from market.meter_files.meter_table.split_tables import TablePart, inspect_part, join_tables
from market.meter_files.meter_table.vocabulary import NOT_ELECTRICITY, read_name
from market.meter_files.splits.reading import REPORTS, read_part, record_points
from market.meter_files.splits.series_choice import Deliveries
from market.meter_files.standards.edifact import signs_of
from market.meter_files.standards.green_button import record_green_button
from market.meter_files.standards.mscons import Mscons, first_date_s
from market.meter_files.standards.nem12 import Nem12, is_nem12
from market.meter_files.standards.other_formats import (
    FAULTY_EDIFACT,
    READABLE,
    name_by_header,
    name_by_start,
    read_start,
)
from market.meter_files.tables.moments import Moment
from market.meter_files.tables.sources import (
    OLD_WORKBOOK,
    ZIP,
    FilePart,
    Intake,
    Member,
    member_parts,
    parts_of,
)
from market.meter_files.tables.table import (
    HEADER_WITHIN_LINES,
    Block,
    DataError,
    NoReadings,
    Opener,
    UnreadEdifact,
    lines_of,
    opener,
    reading,
)
from wattloom import DAY_S
from wattloom.messages import Message, Text, prefixed
from wattloom.text import lenient_text


class _Readers(NamedTuple):
    """The readers that all parts share, because a later part may revise an earlier one."""

    nem12: list[Nem12]
    mscons: Mscons
    splits: Deliveries


def record_file(
    file: Path,
    answers: Answers,
    *,
    day: date | None = None,
    days: int = 1,
    leave_out_faults: bool = False,
    weather: bool = False,
    expected_zone: tzinfo | None = None,
) -> Recording:
    """Read a file's energy or weather series; with `day`, only `days` days from it, plus a margin.

    Raises
    ------
    DataError : no such file, unreadable, or not clear
    """
    around = None if day is None else range(_number(day) - 1, _number(day) + days + 2)
    recording = Recording(file, answers, days=around, leave_out_faults=leave_out_faults, weather=weather)
    recording.expected_zone = expected_zone
    with reading(file):
        _record_parts(recording, parts_of(file, _intake(recording)))
        choose_series(recording)
    recording.part = ""
    doubt_file(recording)
    if recording.questions:
        _draft_later_questions(recording)
        raise recording.questions[0]
    return recording


def record_large_files(recording: Recording, files: Iterable[tuple[Path, Member | None, Opener]]) -> None:
    """Record all series of one file, or of a table's files, at any length. The caller chooses among them."""
    intake = _intake(recording)._replace(large=True)
    parts = (
        parts_of(file, intake, content) if member is None else member_parts(file, member, intake, content)
        for file, member, content in files
    )
    _record_parts(recording, chain.from_iterable(parts))
    recording.part = ""


def glance_at(file: Path, member: Member, start: Opener, answers: Answers) -> TablePart | None:
    """Find the table that a folder's file belongs to, from its `start`; None if it must be read by itself."""
    recording = Recording(file, answers)
    with suppress(DataError), reading(file):  # reading the whole file reports the error
        with start() as stream:
            if stream.read(len(ZIP)) in (ZIP, OLD_WORKBOOK):
                return None
        for part in member_parts(file, member, Intake(large=True, is_glance=True), start):
            return inspect_part(recording, part, partial(_name_of_table, recording))
    return None


def _intake(recording: Recording) -> Intake:
    streaming = REPORTS._replace(named=recording.given.part or REPORTS.named)
    return Intake(streaming=streaming if _is_plain(recording) else None)


def _is_plain(recording: Recording) -> bool:
    """Tell whether energy is being read, and the user has not overridden the meaning of any column."""
    return not (recording.weather or recording.meanings)


def stated_date_s(file: Path) -> int:
    """Return the date that an EDIFACT file gives itself, Unix seconds; 0 for any other file."""
    try:
        with reading(file), opener(file)() as stream:
            start = read_start(stream)
    except DataError:  # the error is reported when the file is imported
        return 0
    return first_date_s(lenient_text(start))


def _draft_later_questions(recording: Recording) -> None:
    """Add the remaining questions to the draft layout, so that the user can answer them all at once."""
    series = [each for each in recording.series.values() if each.name]
    draft = recording.findings.draft
    if any(each.unit is None for each in series):
        draft["unit"] = OPEN
    if recording.zone is None and any(each.offset_s is None for each in recording.extent):
        draft["time_zone"] = OPEN
    for column_series in series:  # a layout sums only the columns that it lists, so list the clear ones too
        entries = draft.get("rows" if column_series.kind else "columns")
        text = column_series.kind or column_series.column
        is_plain = (
            column_series.name
            and not column_series.name.net
            and read_name(text).channel is column_series.channel
        )
        if isinstance(entries, dict) and is_plain and OPEN in entries.values():
            entries.setdefault(text, "use" if column_series.channel is Channel.LOAD else "generation")


def _number(day: date) -> int:
    """Return the number of days from 1 January 1970 to a date."""
    return (day - date(1970, 1, 1)).days


def _record_parts(recording: Recording, parts: Iterator[FilePart]) -> None:
    """Read all parts that have readings, which must share their time settings; report the other parts."""
    chosen, findings = recording.given.part, recording.findings
    readers = _Readers([], Mscons(recording), Deliveries(recording.file, findings, recording.leave_out))
    names = list[str]()
    reasons = list[NoReadings]()
    clocks = dict[object, str]()
    unwanted = list[Message]()
    is_in_folder = False
    for part in join_tables(recording, parts, partial(_name_of_table, recording)):
        names.append(part.name)
        is_in_folder = part.file is not None
        named = _named(recording, part)
        if chosen is not None and chosen not in _names(part):
            findings.ignored(Message("part %(part)s", part=part.name), Message("not chosen"))
        elif why := _unwanted(recording, part, named.described):
            findings.ignored(Message("part %(part)s", part=part.name), why)
            unwanted.append(prefixed(part.name, why))
        elif (reason := _record_alone(recording, part, named, readers)) is not None:
            findings.ignored(Message("part %(part)s", part=part.name), reason.problem)
            reasons.append(reason)
        elif part.name:
            for name in [each.name for each in recording.joined.get(part.name, ())] or [part.name]:
                findings.understood(f"part {name}", "readings")
            _doubt_device(recording, part, named)
            clocks.setdefault((recording.zone, recording.label, recording.sums_repeated_hour), part.name)
            if len(clocks) > 1:
                problem = Message(
                    "has another layout of times than %(part)s", part=next(iter(clocks.values()))
                )
                raise recording.ask(None, None, problem, "--part NAME")
    recording.part = ""
    for reader in readers.nem12:
        reader.finish()
    readers.mscons.finish()
    record_points(recording, readers.splits)
    if unwanted and not clocks:
        problem = Message("holds no electric energy (%(reason)s)", reason=unwanted[0])
        remedy = Message("ask for readings of electricity")
        raise NoReadings(file=recording.file, problem=problem, remedy=remedy)
    if reasons and not clocks:
        raise reasons[0]
    if not names or (chosen is not None and not clocks):
        remedy = (
            Message("name one of %(names)s", names=", ".join(names[:20]))
            if any(names)
            else Message("give a workbook or zip file with readings")
        )
        error = NoReadings if is_in_folder else DataError  # another file of the folder may be that part
        problem = Message("has no part %(part)s", part=chosen) if names else Message("is empty")
        raise error(file=recording.file, problem=problem, remedy=remedy)
    for reason in reasons:
        if (
            reason.part.lower().endswith((".csv", ".xml", ".gz", ".json"))
            or isinstance(reason, UnreadEdifact)
            or REPORTS.named in reason.part
        ):
            problem = Message("%(part)s does not count: %(reason)s", part=reason.part, reason=reason.problem)
            findings.warn(problem, WarningKind.NOT_COUNTED)


def _names(part: FilePart) -> tuple[str, ...]:
    return part.name, part.sheet, Path(part.name).name


def _name_of_table(recording: Recording, part: FilePart) -> PartName | None:
    """Return what a file's name says about it, unless it cannot be one of several files of a table."""
    if not part.name or part.sheet or recording.given.part or other_medium(part.name)[0]:
        return None
    if part.source is not None:
        with part.source() as stream:
            start = read_start(stream)
        if signs_of(lenient_text(start)) or name_by_start(start):
            return None
    named = _named(recording, part)
    return None if named.described else named


def _named(recording: Recording, part: FilePart) -> PartName:
    """Return what a sheet or zip member contains, according to the user or else to its name."""
    path = part.name.removesuffix(part.sheet)
    named = read_part_name(path, part.sheet, beside_use=part.beside_use)
    container = part.folder or recording.file.name
    named = named._replace(home=named.home or container.split(".")[0])
    for name in filter(recording.meanings.__contains__, _names(part)):
        recording.used_meanings.add(name)
        said = read_meaning(recording.meanings[name])
        return PartName(said.home or named.home, described=said)
    return named


def _unwanted(recording: Recording, part: FilePart, said: Meaning | None) -> Text:
    """Return the reason for skipping a part, or an empty string."""
    if said is not None:
        return said.reason_to_ignore if said.role is ColumnRole.IGNORE else ""
    medium, is_sure = other_medium(part.name)
    if medium and not is_sure:
        remedy = Message("if it is electricity, give %(option)s", option=read_options(part.name, "energy")[0])
        text = Message(
            "%(part)s does not count, because its name says %(medium)s", part=part.name, medium=medium
        )
        recording.findings.warn(text, WarningKind.NOT_COUNTED, advice=remedy)
    return NOT_ELECTRICITY if medium else ""


def _doubt_device(recording: Recording, part: FilePart, named: PartName) -> None:
    """Ask about a part that is named after an appliance and whose rows name no home."""
    if named.device and any(each.home == named.home and each.name for each in recording.series.values()):
        options = read_options(part.name, "ignore", "use", "use, home NAME")
        problem = Message("may be of one appliance")
        recording.findings.asked(Message("part %(part)s", part=part.name), problem)
        recording.questions = recording.questions or [recording.ask(None, None, problem, options)]


def _record_alone(
    recording: Recording, part: FilePart, named: PartName, readers: _Readers
) -> NoReadings | None:
    """Read a part independently of the others; if it has no readings, return the reason."""
    given, extent = recording.given, recording.extent
    clock = recording.zone, recording.label, recording.sums_repeated_hour
    recording.zone, recording.label, recording.sums_repeated_hour = given.time_zone, given.label, False
    recording.answers, recording.part, recording.default_home = given, part.name, part.home
    recording.extent = tuple[Moment, ...]()
    try:
        _record_part(recording, part, named, readers)
    except NoReadings as reason:
        (recording.zone, recording.label, recording.sums_repeated_hour), recording.extent = clock, extent
        return reason
    if part.name and recording.extent and recording.extent[0].offset_s is None:
        first_s, last_s = (nearest_minute_s(each.clock_s) % DAY_S for each in recording.extent)
        shown = shown_label(first_s, last_s, step_s=first_s if first_s in STEPS_S else -1)
        recording.label = recording.label or shown
    ends = sorted((*extent, *recording.extent), key=lambda each: each.clock_s)
    recording.extent = (*ends[:1], *ends[-1:])
    return None


def _record_part(recording: Recording, part: FilePart, named: PartName, readers: _Readers) -> None:
    """Read one sheet or file; raise `NoReadings` if it has no readings or its format is unsupported."""
    if part.source is not None:
        with part.source() as stream:
            start = read_start(stream)
        if signs := signs_of(lenient_text(start)):
            with part.source() as stream:
                readers.mscons.read(stream, signs)
            return
        # If the user has described the layout, any table may be read.
        is_described = recording.meanings or recording.given.layouts
        if name := name_by_start(start) or ("" if is_described else name_by_header(start)):
            problem = Message("is %(format)s, which is not read", format=name)
            error = UnreadEdifact if name == FAULTY_EDIFACT else NoReadings
            raise error(file=recording.file, part=part.name, problem=problem, remedy=READABLE)
    if isinstance(part.content, NoReadings):
        raise part.content
    content: Iterator[Block] | str | None = part.content
    if isinstance(content, str) or _is_plain(recording):
        content = read_part(readers.splits, part, zone=recording.zone)
    if content is None:
        recording.zone = recording.zone or readers.splits.zone
        recording.label = Label.START
        return
    if isinstance(content, str):
        record_green_button(recording, content)
        return
    first = list(islice(content, 1))
    is_records = is_nem12(list(islice(lines_of(first), HEADER_WITHIN_LINES)))
    blocks: Iterator[Block] = chain(iter(first), content)
    del first  # lets go of the block once it is read
    if is_records:
        readers.nem12.extend([] if readers.nem12 else [Nem12(recording)])
        readers.nem12[0].read(lines_of(blocks))
    else:
        recording.default_home = named.home
        if part.name not in recording.joined:
            blocks = with_partition_columns(recording, part.name.removesuffix(f"/{part.sheet}"), blocks)
        record_table(recording, blocks, sheet="" if named.described else part.sheet, named=named)
