"""The inbox folder: import the meter files in it, and move each to `done/` or `refused/` with a note.

A file is moved only after its readings are stored, and importing it again changes nothing. So a crash at any
instant loses no reading and counts none twice.
"""

import fcntl
import os
import re
import shlex
import sys
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Final, NamedTuple

import numpy as np

from identity import files
from market.agents.household import Household
from market.agents.store import Reading
from market.data.curves.coverage import missing_intervals
from market.data.curves.plausibility import BeyondConnection
from market.data.curves.quality import Quality
from market.data.curves.recording import Answers
from market.data.curves.series import MOST_BRIDGED_S
from market.data.meter_days import days_of
from market.data.meter_file import MeteredHome, MeterFile, read_meter_file
from market.data.tables.table import DataError, Unclear
from market.town.folder import SETTINGS, Town
from market.town.periods import FOR_EVER_S, METERS, keep_readings, own_meters
from market.town.records import Records
from wattloom.errors import WattloomError
from wattloom.logs import log

DONE, REFUSED = "done", "refused"

HOMES: Final = "homes"
"""The inbox's subfolder with one folder for each home that uploads its own files."""

LAYOUTS: Final = "layouts"
"""The folder of layout files; each describes the meter files whose header it matches."""

NOTE: Final = ".txt"
"""The suffix of the note that lies beside an imported or refused file."""

UNFINISHED: Final = (".part", ".tmp", ".crdownload")
"""Suffixes of files that are still being written."""

LONGEST_NAME: Final = 200
"""Longest file name that is kept, bytes; this leaves room for a note's suffix and a serial number."""

MOST_NAMED: Final = 50
"""Largest number of meters that a note lists; a whole city's file may have many that are not ours."""

UNKNOWN: Final = "no home has the meter"
"""Never reword this: the inbox finds unknown meters by it in stored notes, also of earlier releases."""

_AGAIN: Final = re.compile(r"When this is mended, put the file into (.*) again\.")
"""Finds the folder that a file came from in its stored note, also in notes of earlier releases."""


@dataclass(slots=True)
class Taken:
    """The result of importing one meter file.

    Attributes
    ----------
    understood : a description of the detected format
    homes : the homes that got readings
    days : the start of each day whose readings have changed
    left_out : a sentence for each part that was not imported
    warnings : a sentence for each part that was imported, but should be checked
    layout : name of the layout by which it was read; empty if none
    """

    understood: str
    homes: set[str] = field(default_factory=set)
    days: set[int] = field(default_factory=set)
    left_out: list[str] = field(default_factory=list)
    warnings: list[str] = field(default_factory=list)
    layout: str = ""


class FileNote(NamedTuple):
    """The note on an imported or refused file; `path` is that of the note."""

    path: Path
    is_refused: bool
    sentences: list[str]


def take_file(
    town: Town,
    records: Records,
    file: Path,
    *,
    uploaded_by: str = "",
    layouts: Sequence[Path] = (),
    replaces: bool = True,
) -> Taken:
    """Import a meter file; its readings replace stored ones of the same or a lower quality.

    Parameters
    ----------
    uploaded_by : the home that sent the file, if any; then only its meters count, and as estimates
    layouts : layout files that take precedence over the stored ones
    replaces : False for an old file, which must not undo later corrections

    Raises
    ------
    DataError : the file cannot be read, or has none of the market's meters
    """
    by_meter = _by_meter(each for each in records.households() if uploaded_by in ("", each.home))
    connections_kw = {meter: max(each.connection_kw for each in homes) for meter, homes in by_meter.items()}
    try:
        found = _read(town, file, layouts, connections_kw)
    except DataError as fault:
        raise _advised(town, fault, by_meter) from None
    imported, by_day = Taken(found.understood), dict[int, dict[str, Reading]]()
    imported.layout = found.findings.layout
    imported.warnings = [
        f"{file}: {each.text}"
        for each in found.findings.warnings
        if not each.home or (each.home in by_meter and each.home not in found.faults)
    ]
    ours = [each for each in found.homes if each.home_id in by_meter]
    if gaps := [each.home_id for each in ours if _has_gaps(town, each, by_meter[each.home_id])]:
        filled = (
            f"gaps of up to {MOST_BRIDGED_S // 3600} hours are estimated, longer ones wait for a later file"
        )
        imported.warnings.append(f"{file}: values are missing of {_named(gaps)}; {filled}")
    best = Quality.ESTIMATED if uploaded_by else Quality.MEASURED
    for home in ours:
        try:
            for day in days_of(file, home, town.settings.zone, slot_s=town.settings.slot_s):
                reading = Reading(net_wh=day.net_wh.tolist(), quality=np.minimum(day.quality, best).tolist())
                by_day.setdefault(day.day_start_s, {})[home.home_id] = reading
        except DataError as fault:
            imported.left_out.append(str(fault))
    imported.left_out += [
        str(_advised(town, fault, by_meter)) for meter, fault in found.faults.items() if meter in by_meter
    ]
    meters = [*(home.home_id for home in found.homes), *found.faults]
    if unknown := [meter for meter in meters if meter not in by_meter]:
        named = _named(unknown)
        problem = f"{uploaded_by} has no meter {named}" if uploaded_by else f"{UNKNOWN} {named}"
        remedy = (
            "add its home (wattloom market add-home TOWN NAME --meter METER), or enter the change of meters "
            "(wattloom market change-meter TOWN NAME METER --at TIME)"
        )
        if unknown == [file.name.split(".")[0]]:
            remedy = "the file names none: call it as the meter of its home, such as AT0010001.csv"
        if len(unknown) == len(meters):
            raise DataError(file=file, problem=problem, remedy=remedy)
        imported.left_out.append(f"{problem}; {remedy}")
    imported.homes, imported.days = _keep(town, records, by_day, uploaded_by=uploaded_by, replaces=replaces)
    if not imported.homes and not imported.left_out:
        remedy = f"see their first and last days: wattloom market homes {town.path}"
        imported.left_out.append(f"{file}: none of its homes takes part on its days; {remedy}")
    return imported


def _by_meter(homes: Iterable[Household]) -> dict[str, list[Household]]:
    """Return the homes that have or have had each meter."""
    found: dict[str, list[Household]] = {}
    for each in homes:
        for meter in {period.meter for period in each.meters_between(0, FOR_EVER_S)}:
            found.setdefault(meter, []).append(each)
    return found


def _has_gaps(town: Town, meter: MeteredHome, homes: Sequence[Household]) -> bool:
    """Tell whether values are missing while a meter is installed; a changed one leaves blank cells."""
    if not any(each.former_meters for each in homes):
        return bool(missing_intervals(meter))
    return any(
        np.isnan(series.between(period.start_s, period.end_s).values).any()
        for series in meter.series
        for each in homes
        for period in own_meters(each, town.settings.calendar, series.start_s, series.end_s)
        if period.meter == meter.home_id
    )


def _keep(
    town: Town,
    records: Records,
    by_day: Mapping[int, Mapping[str, Reading]],
    *,
    uploaded_by: str,
    replaces: bool,
) -> tuple[set[str], set[int]]:
    """Store readings, given by day and meter ID; return their homes, and the days that have changed."""
    found, calendar = set[str](), town.settings.calendar
    with records.transaction() as transaction:  # a move may have been entered while the file was read
        by_meter = _by_meter(
            each for each in transaction.households().values() if uploaded_by in ("", each.home)
        )
        for start_s, meters in by_day.items():
            homes = {each.home: each for meter in meters for each in by_meter.get(meter, ())}
            day = calendar.day(start_s)
            with transaction.day(start_s, list(homes), METERS) as rows:
                slots = calendar.slots_of(day)
                found |= keep_readings(
                    rows, meters, homes.values(), day, slots, sets_aside=not uploaded_by, replaces=replaces
                )
    return found, transaction.changed_days


def _named(meters: Sequence[str]) -> str:
    return ", ".join(meters[:MOST_NAMED]) + (", ..." if len(meters) > MOST_NAMED else "")


def _read(town: Town, file: Path, layouts: Sequence[Path], connections_kw: Mapping[str, float]) -> MeterFile:
    """Read a file, using the defaults in the settings only if it is ambiguous; raise `DataError`."""
    known = (*layouts, *filter(Path.is_dir, [town.path / LAYOUTS]))
    defaults = town.settings.readings.answers

    def read(answers: Answers) -> MeterFile:
        answers = replace(answers, layouts=known)
        return read_meter_file(file, answers, leave_out_faults=True, connections_kw=connections_kw)

    try:
        with suppress(*(() if defaults == Answers() else (Unclear,))):
            found = read(Answers())
            if defaults == Answers() or not any(isinstance(each, Unclear) for each in found.faults.values()):
                return found
        return read(defaults)
    except DataError:
        raise
    except WattloomError as fault:  # a faulty layout file
        raise DataError(file=file, problem=f"cannot be read: {fault}", remedy="correct this") from fault
    except Exception as failure:  # a stranger's file must never end the service
        log.exception("the reader of meter files fails", file=file.name)
        problem = f"cannot be read: {type(failure).__name__}"
        raise DataError(file=file, problem=problem, remedy="keep the file, and report this") from failure


def _advised(town: Town, fault: DataError, by_meter: Mapping[str, Sequence[Household]]) -> DataError:
    """Return a fault with a remedy that names this market's commands and files."""
    if isinstance(fault, BeyondConnection):
        home = by_meter[fault.home_id][-1].home
        command = f"wattloom market change-home {shlex.join([str(town.path), home])} --connection-kw KW"
        remedy = f"correct the value or its unit, or register the home's true connection: {command}"
    elif isinstance(fault, Unclear):
        draft = shlex.quote(str(town.path / LAYOUTS / "NAME.yaml"))
        remedy = (
            f"{fault.remedy}; or say it for all files in {town.path / SETTINGS}, [readings]; or have the "
            f"market remember it for this layout: give the same options to wattloom readings check, with "
            f"--draft {draft}"
        )
    else:
        return fault
    advised = DataError(
        file=fault.file, line=fault.line, column=fault.column, problem=fault.problem, remedy=remedy
    )
    advised.args = (str(fault).removesuffix(fault.remedy) + remedy,)  # it may name a sheet, too
    return advised


def take_inbox(town: Town, records: Records) -> list[str]:
    """Import all files in the inbox, the oldest first; return a note for each that needs attention."""
    inbox, notes = town.inbox, [f"{name} is taken again" for name in take_again(town, records)]
    by_home = [inbox / HOMES / each.home for each in records.households()]
    with _sorting(town):
        waiting = [
            file
            for folder in (inbox, *filter(Path.is_dir, by_home))
            for file in folder.iterdir()
            if file.is_file() and not file.name.startswith((".", "~$")) and not file.name.endswith(UNFINISHED)
        ]
        for file in sorted(waiting, key=lambda each: (each.stat().st_mtime_ns, each.name)):
            name = _plain(file.name)
            try:
                plain = file if name == file.name else file.rename(_free_place(file.parent, name))
                problem = _verdict(_take_waiting(town, records, plain))
            except OSError as fault:  # such as a folder that others own
                problem = f"stays in the inbox ({fault.strerror})"
            if problem:
                notes.append(f"{name} {problem}")
    return notes


def hand_in(town: Town, records: Records, name: str, content: bytes) -> Taken:
    """Import an uploaded file at once; a refused one is kept only if it has a meter that is still unknown.

    Its sender has the file and sees the refusal. A copy would be a warning that no page can clear.
    """
    with _sorting(town):
        file = _free_place(town.inbox, _plain(name))
        files.replace(file, content, mode=files.PRIVATE)
        imported = _take_waiting(town, records, file, keeps_faulty=False)
    imported.left_out, imported.warnings = (
        [each.replace(str(file), _plain(name)) for each in sentences]
        for sentences in (imported.left_out, imported.warnings)
    )
    return imported


def take_again(town: Town, records: Records, *, has_new_meters: bool = False) -> list[str]:
    """Import again the files whose unknown meters are known by now; return their names.

    A note names only some of many meters: such a file is imported again if `has_new_meters` is set.
    """
    known, names = _by_meter(records.households()).keys(), []
    with _sorting(town):
        found = [
            each for each in file_notes(town, sys.maxsize)[0] if _awaits(town, each, known, has_new_meters)
        ]
        waiting = [each.path.with_suffix("") for each in found]
        for file in sorted(waiting, key=lambda each: (each.stat().st_mtime_ns, each.name), reverse=True):
            try:
                _take_waiting(town, records, file, is_old=True)
            except OSError as fault:  # its note stays, and the next morning tries again
                log.warning("a file cannot be taken again", file=file.name, reason=fault.strerror)
            else:
                names.append(_plain(file.name))
    return names[::-1]


def _awaits(town: Town, note: FileNote, known: Collection[str], has_new_meters: bool) -> bool:
    """Tell whether a note is on a grid operator's file, and lists an unknown meter that is known by now."""
    came_from = _AGAIN.fullmatch(note.sentences[-1] if note.sentences else "")
    if came_from is None or Path(came_from[1]).parts[-3:-1] == (town.inbox.name, HOMES):
        return False  # a home's own upload must not be imported as the grid operator's
    found = (re.search(f"{UNKNOWN} (.*?); ", each) for each in note.sentences)
    named = {meter for each in found if each for meter in each[1].split(", ")}
    return any(meter in known for meter in named) or (has_new_meters and "..." in named)


@contextmanager
def _sorting(town: Town) -> Iterator[None]:
    """Lock the inbox, so that no other process moves its files."""
    for folder in (town.inbox, town.inbox / DONE, town.inbox / REFUSED):
        folder.mkdir(exist_ok=True)
    handle = os.open(town.inbox, os.O_RDONLY)
    try:
        fcntl.flock(handle, fcntl.LOCK_EX)
        yield
    finally:
        os.close(handle)


def _plain(name: str) -> str:
    """Return a file name as valid UTF-8 of limited length; other computers may use other encodings."""
    return os.fsencode(name).decode(errors="replace").encode()[:LONGEST_NAME].decode(errors="ignore")


def _take_waiting(
    town: Town, records: Records, file: Path, *, is_old: bool = False, keeps_faulty: bool = True
) -> Taken:
    """Import a file, and move it to `done/` or `refused/` with its note."""
    origin = town.inbox if is_old else file.parent
    try:
        uploaded_by = "" if origin == town.inbox else origin.name
        imported = take_file(town, records, file, uploaded_by=uploaded_by, replaces=not is_old)
    except DataError as fault:
        imported = Taken("", left_out=[str(fault)])
    again = [f"When this is mended, put the file into {origin} again."] if imported.left_out else []
    if imported.homes:
        _move(file, town.inbox / DONE, [*imported.left_out, *imported.warnings, *again])
        log.info("readings taken", file=file.name, homes=len(imported.homes), days=len(imported.days))
    elif keeps_faulty or any(UNKNOWN in each for each in imported.left_out):
        _move(file, town.inbox / REFUSED, [*imported.left_out, *again])
    else:
        file.unlink()
    if is_old and not file.exists():
        file.with_name(f"{file.name}{NOTE}").unlink(missing_ok=True)
    return imported


def _verdict(imported: Taken) -> str:
    if not imported.homes:
        return "is refused"
    return "is used in part" if imported.left_out else "has warnings" if imported.warnings else ""


def file_notes(town: Town, most: int) -> tuple[list[FileNote], int]:
    """Return the newest notes, those of refused files first, and how many there are.

    A note counts until it or its file is removed.
    """
    found = []
    for folder in filter(Path.is_dir, (town.inbox / REFUSED, town.inbox / DONE)):
        names = {each.name for each in folder.iterdir()}
        notes = [folder / f"{name}{NOTE}" for name in names if f"{name}{NOTE}" in names]
        found += sorted(notes, key=lambda each: (-each.stat().st_mtime_ns, each.name))
    texts = ((each, each.read_text(encoding="utf-8", errors="replace")) for each in found[:most])
    return [FileNote(each, each.parent.name == REFUSED, text.splitlines()) for each, text in texts], len(
        found
    )


def keep_layout(town: Town, layout: Path) -> Path:
    """Copy a layout file into the market folder, and return its new path.

    Raises
    ------
    DataError : there is another layout of this name
    """
    to, content = town.path / LAYOUTS / f"{layout.stem}.yaml", layout.read_bytes()
    if to.exists() and to.read_bytes() != content:
        problem = f"was used, but is not kept, because {to} says something else"
        raise DataError(file=layout, problem=problem, remedy="delete that file, or rename this one")
    to.parent.mkdir(exist_ok=True)
    files.replace(to, content, mode=files.PUBLIC)
    return to


def _move(file: Path, folder: Path, sentences: Sequence[str]) -> None:
    """Move a file into a folder, and write its note beside it."""
    to = file if file.parent == folder else _free_place(folder, file.name)
    note, text = to.with_name(f"{to.name}{NOTE}"), "\n".join(sentences).replace(str(file), str(to))
    if text:
        note.write_text(f"{text}\n", encoding="utf-8")
    else:
        note.unlink(missing_ok=True)
    file.rename(to)


def _free_place(folder: Path, name: str) -> Path:
    """Return a free path for a file: one that overwrites nothing, and is not mistaken for a note."""
    place, number = folder / name, 1
    while any(
        (folder / each).exists()
        for each in (place.name, place.name + NOTE, place.name.removesuffix(NOTE) or NOTE)
    ):
        number += 1
        place = folder / f"{Path(name).stem}-{number}{Path(name).suffix}"
    return place
