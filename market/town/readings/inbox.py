"""The inbox folder: import the meter files in it, and move each to `done/` or `refused/` with a note.

A file is moved only after its readings are stored, and importing it again changes nothing. So a crash at any
instant loses no reading and counts none twice.
"""

import math
import os
import re
import shutil
import sys
import time
from collections import Counter, defaultdict, deque
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path
from typing import IO, Final, NamedTuple

from identity import files
from market.billing.bills.correction_deadline import CORRECT_S
from market.data.file_formats import stated_date_s
from market.data.reader_process import ReaderAway, read_apart
from market.data.tables.table import DataError, shortened
from market.town.folder import Town
from market.town.periods import homes_by_meter
from market.town.readings.file_import import UNKNOWN, ImportedFile, take_file
from market.town.readings.held import NOTE as NOTE
from market.town.readings.held import REFUSED as REFUSED
from market.town.readings.held import note_unread, release_held
from market.town.readings.split_import import UnknownMeters
from market.town.records import Records
from market.town.records.certified_meters import FindingKind
from wattloom.atomic_files import replacing
from wattloom.file_locks import locked
from wattloom.logs import log
from wattloom.messages import Message, Remedy, Text, raised_message
from wattloom.processes import check_stop

DONE: Final = "done"

HOMES: Final = "homes"
"""The inbox's subfolder with one folder for each home that uploads its own files."""

UNFINISHED: Final = (".part", ".tmp", ".crdownload")
"""Suffixes of files that are still being written."""

LONGEST_NAME: Final = 200
"""Longest file name that is kept, bytes; this leaves room for a note's suffix and a serial number."""

HOME_S: Final = 20.0
"""Time limit per run for one home's own files, s: half to read their dates and half to import them."""

NOTES_OF_HOME: Final = 2
"""Maximum number of notes on one home's files that are listed among all other notes.

More would crowd out the notes on other senders' files.
"""

_AGAIN: Final = re.compile(r"When this is mended, put the file into (.*) again\.")
"""Finds the folder that a file came from in its stored note, also in notes of earlier releases."""

_OF_HOME: Final = re.compile(rf".*readings/{HOMES}/([^/]+?)(?: again)?\.")
"""Finds the home in the last sentence of a note on its own file."""


class FileNote(NamedTuple):
    """The note on an imported or refused file; `path` is that of the note."""

    path: Path
    is_refused: bool
    sentences: list[str]


class _Age(NamedTuple):
    """When a file has arrived, and the date that it states; 0 if it states none."""

    arrived_ns: int
    stated_s: int


def import_inbox(town: Town, records: Records, clock_s: int = 0) -> list[str]:
    """Import all files in the inbox, the oldest first; return a note for each that needs attention.

    `clock_s` is as in `take_file`.
    """
    inbox = town.inbox
    notes = [f"{name} is taken again" for name in take_again(town, records)]
    homes = records.households()
    spent_s = defaultdict[Path, float](float)
    verdicts = list[tuple[str, str]]()
    with _sorting(town):
        waiting = _ages(_files_in(inbox))
        postponed = list[Path]()
        for folder in (inbox / HOMES / each.home for each in homes):
            try:
                own = _files_in(folder)
                waiting |= _ages(own, within_s=HOME_S / 2)
            except OSError as fault:
                notes.append(f"{HOMES}/{folder.name} cannot be read ({fault.strerror})")
            else:
                postponed += [file for file in own if file not in waiting]
        for file in _oldest_first(town, waiting):
            check_stop()
            name = _plain(file.name)
            began_s = time.monotonic()
            if file.parent != inbox and spent_s[file.parent] > HOME_S / 2:
                postponed.append(file)
                continue
            try:
                plain = file if name == file.name else file.rename(_free_place(file.parent, name))
                problem = _verdict(_take_waiting(town, records, plain, clock_s=clock_s))
            except OSError as fault:  # such as a folder that others own
                problem = f"stays in the inbox ({fault.strerror})"
            spent_s[file.parent] += time.monotonic() - began_s
            if problem:
                verdicts.append((_sender(town, file), f"{name} {problem}"))
    return notes + _verdict_notes(verdicts) + _postponed_notes(postponed)


def _verdict_notes(verdicts: Sequence[tuple[str, str]]) -> list[str]:
    """Return the notes for the journal, given (sender, note) pairs.

    A home with many notes gets one summary instead, because the journal truncates long entries.
    """
    counts = Counter(home for home, _ in verdicts if home)
    many = {home: count for home, count in counts.items() if count > NOTES_OF_HOME}
    few = [note for home, note in verdicts if home not in many]
    return few + [f"{count} files of {home} have notes" for home, count in many.items()]


def _postponed_notes(postponed: Sequence[Path]) -> list[str]:
    """Return one note for each home whose files wait, however many they are."""
    names = defaultdict[str, list[str]](list)
    for file in postponed:
        names[file.parent.name].append(_plain(file.name))
    return [
        f"{f'{own[0]} stays' if len(own) == 1 else f'{len(own)} files stay'} in the inbox "
        f"(the files of {home} took too long)"
        for home, own in names.items()
    ]


def waiting_files(town: Town) -> list[str]:
    """Return the names of the files in the inbox that have not been imported yet."""
    return sorted(_plain(file.name) for file in _files_in(town.inbox))


def _files_in(folder: Path) -> list[Path]:
    """Return the finished files of a folder, if it exists."""
    return [
        file
        for file in (folder.iterdir() if folder.is_dir() else ())
        if file.is_file() and not file.name.startswith((".", "~$")) and not file.name.endswith(UNFINISHED)
    ]


def _ages(waiting: Sequence[Path], *, within_s: float = math.inf) -> dict[Path, _Age]:
    """Read the ages of files in order of arrival. Stop after `within_s`, leaving out the remaining files."""
    ages = {}
    began_s = time.monotonic()
    for arrived_ns, _, file in sorted((each.stat().st_mtime_ns, each.name, each) for each in waiting):
        check_stop()
        ages[file] = _Age(arrived_ns, _stated_date_s(file))
        if time.monotonic() - began_s > within_s:
            break
    return ages


def _oldest_first(town: Town, ages: Mapping[Path, _Age]) -> list[Path]:
    """Sort files by arrival, then reorder the files that state a date (as MSCONS does) by that date.

    A home's files change places only with each other, so that a home cannot change the order of other
    senders' files.
    """
    arrived = sorted(ages, key=lambda each: (ages[each].arrived_ns, each.name))
    dated = defaultdict[str, deque[Path]](deque)
    for file in sorted(arrived, key=lambda each: ages[each].stated_s):
        if ages[file].stated_s:
            dated[_sender(town, file)].append(file)
    return [dated[_sender(town, file)].popleft() if ages[file].stated_s else file for file in arrived]


def _sender(town: Town, file: Path) -> str:
    """Return the home in whose folder a file waits; empty for a file from the grid operator."""
    return file.parent.name if file.parent.parent == town.inbox / HOMES else ""


def _stated_date_s(file: Path) -> int:
    with suppress(DataError, OSError):  # importing it will tell why
        return read_apart(file, partial(stated_date_s, file))
    return 0


def hand_in(
    town: Town,
    records: Records,
    name: str,
    content: bytes | IO[bytes],
    *,
    announce: Callable[[], None] = lambda: None,
) -> ImportedFile:
    """Import an uploaded meter file at once; keep a refused file only if `take_again` may import it.

    Other refused files are not kept, because the sender still has the file and sees the error.
    `announce` is called before the file is put into the inbox, from where the service imports it if this
    process is stopped.
    """
    with _sorting(town):
        announce()
        file = _free_place(town.inbox, _plain(name))
        if isinstance(content, bytes):
            files.replace(file, content, mode=files.PRIVATE)
        else:
            _copy(content, file)
        try:
            imported = _take_waiting(town, records, file, keeps_faulty=False)
        except ReaderAway as away:
            file.unlink()
            return ImportedFile("", left_out=[f"{_plain(name)}: {away}"])
    imported.left_out, imported.warnings = (
        [each.replace(str(file), _plain(name)) for each in sentences]
        for sentences in (imported.left_out, imported.warnings)
    )
    return imported


def _copy(content: IO[bytes], file: Path) -> None:
    """Write a large file into the locked inbox, whole or not at all."""
    with replacing(file, draft_name=".upload") as draft:
        shutil.copyfileobj(content, draft)


def take_again(town: Town, records: Records, *, has_new_meters: bool = False) -> list[str]:
    """Re-import files whose meters are now known, and release held readings; return the files' names.

    A note names only some of many meters: such a file is imported again if `has_new_meters` is set.
    Files that an earlier release has left out are imported once more, so that their readings are held.
    """
    names = []
    known = homes_by_meter(records.households())
    with _sorting(town):
        release_held(town, records)
        is_upgrade = not town.settings.is_official and not records.has_checked_notes()
        found = [
            each
            for each in _operators_notes(town)
            if _has_known_meter(each, known, has_new_meters) or (is_upgrade and _has_other_fault(each))
        ]
        kept = (each.path.with_suffix("") for each in found)
        waiting = list(filter(Path.is_file, kept))  # a link may lead nowhere by now
        for file in reversed(_oldest_first(town, _ages(waiting))):
            check_stop()
            try:
                _take_waiting(town, records, file, is_old=True)
            except OSError as fault:  # its note stays, and the next morning tries again
                log.warning("a file cannot be taken again", file=file.name, reason=fault.strerror)
            else:
                names.append(_plain(file.name))
        if is_upgrade:
            for finding in records.meter_findings(since_s=0):
                if finding.kind is FindingKind.REFUSED and records.signed_days(finding.day_start_s):
                    records.make_due(finding.day_start_s)  # its signed readings are applied again
            records.mark_notes_checked()
    return names[::-1]


def waits_for_change(sentence: str) -> bool:
    """Tell whether a note reports an unknown meter; adding that meter re-imports the file."""
    return UNKNOWN in sentence


def unknown_meters(sentence: str) -> list[str]:
    """Return the meters that a sentence of a stored note reports as unknown."""
    found = re.search(f"{UNKNOWN} (.*?); ", sentence)
    return found[1].split(", ") if found else []


def note_messages(town: Town, sentences: Sequence[str]) -> list[Text]:
    """Return a stored note for somebody who uploads files, and so needs neither folders nor commands.

    Notes are text files for operators, also those of earlier releases.
    """
    found = list[Text]()
    for sentence in sentences:
        if meters := unknown_meters(sentence):
            add = Remedy("Add a home", page="office.members.new", arguments={"meter": meters[0]})
            unknown = Message("no home has the meter %(meters)s", meters=", ".join(meters), remedy=add)
            change = Remedy("Choose the home whose meter was changed", page="homes.show")
            found.append(Message("%(problem)s", problem=unknown, remedy=change))
        elif not asks_operator_for_file(town, sentence):
            found.append(re.sub(rf"{re.escape(str(town.inbox))}/({REFUSED}|{DONE})/", "", sentence))
        elif not all(map(waits_for_change, sentences[:-1])):  # else the market imports it again by itself
            found.append(Message("When this is mended, import the file again."))
    return found


def asks_operator_for_file(town: Town, sentence: str) -> bool:
    """Tell whether a note's sentence asks for a file again, which no home has uploaded."""
    came_from = _AGAIN.fullmatch(sentence)
    return came_from is not None and Path(came_from[1]).parts[-3:-1] != (town.inbox.name, HOMES)


def dismiss_note(town: Town, name: str, *, is_refused: bool) -> bool:
    """Delete the note on a file, so that the file is never imported again; tell whether there was one."""
    with _sorting(town):
        for note in file_notes(town, sys.maxsize)[0]:
            if (note.path.stem, note.is_refused) == (name, is_refused):
                note.path.unlink()
                return True
    return False


def _operators_notes(town: Town) -> Iterator[FileNote]:
    """Yield the notes on files that were not imported in full, except for those that homes have uploaded."""
    for note in file_notes(town, sys.maxsize)[0]:
        if note.sentences and asks_operator_for_file(town, note.sentences[-1]):
            yield note


def _has_other_fault(note: FileNote) -> bool:
    """Tell whether a note of an earlier release reports more than unknown meters."""
    return not all(map(waits_for_change, note.sentences[:-1]))


def _has_known_meter(note: FileNote, known: Collection[str], has_new_meters: bool) -> bool:
    """Tell whether a note lists an unknown meter that is known by now."""
    named = {meter for sentence in note.sentences for meter in unknown_meters(sentence)}
    return any(meter in known for meter in named) or (has_new_meters and "..." in named)


@contextmanager
def _sorting(town: Town) -> Iterator[None]:
    """Lock the inbox, so that no other process moves its files."""
    for folder in (town.inbox, town.inbox / DONE, town.inbox / REFUSED):
        folder.mkdir(exist_ok=True)
    with locked(town.inbox):
        yield


def _plain(name: str) -> str:
    """Return a file name as valid UTF-8 of limited length; other computers may use other encodings."""
    return os.fsencode(name).decode(errors="replace").encode()[:LONGEST_NAME].decode(errors="ignore")


def _take_waiting(
    town: Town,
    records: Records,
    file: Path,
    *,
    is_old: bool = False,
    keeps_faulty: bool = True,
    clock_s: int = 0,
) -> ImportedFile:
    """Import a meter file, and move it to `done/` or `refused/` with its note."""
    origin = town.inbox if is_old else file.parent
    uploaded_by = "" if origin == town.inbox else origin.name
    move = partial(_move, file, keeps_link=not uploaded_by)
    span_s = None
    if is_old:  # it cannot have readings from after its arrival
        arrived_s = int(file.stat().st_mtime)
        span_s = range(arrived_s - CORRECT_S, arrived_s)
    is_unread = True
    try:
        imported = take_file(
            town, records, file, uploaded_by=uploaded_by, replaces=not is_old, clock_s=clock_s
        )
        is_unread = False
    except DataError as fault:
        is_unread = not isinstance(fault, UnknownMeters)
        imported = ImportedFile("", left_out=[str(fault)], refusal=raised_message(fault))
    # Otherwise this file would stop the import of the other files every morning.
    except (ArithmeticError, ValueError, LookupError) as failure:
        log.exception("a meter file cannot be stored", file=file.name)
        problem = f"cannot be read: {type(failure).__name__}"
        imported = ImportedFile("", left_out=[f"{file}: {problem}; keep the file, and report this"])
    again = [f"When this is mended, put the file into {origin} again."] if imported.left_out else []
    if uploaded_by and imported.warnings and not again:
        again = [f"This file came from {origin}."]
    if imported.is_taken:
        move(town.inbox / DONE, [*imported.left_out, *imported.warnings, *again])
        log.info("readings taken", file=file.name, homes=len(imported.homes), days=len(imported.days))
        if imported.netted_wh:
            log.info("import and export netted", file=file.name, netted_wh=imported.netted_wh)
    elif keeps_faulty or any(map(waits_for_change, imported.left_out)):
        refused = move(town.inbox / REFUSED, [*imported.left_out, *again])
        if is_unread and not uploaded_by:
            note_unread(town, records, _plain(refused.name), [""], span_s)
    else:
        file.unlink()
    if is_old and not file.exists():
        file.with_name(f"{file.name}{NOTE}").unlink(missing_ok=True)
    return imported


def _verdict(imported: ImportedFile) -> str:
    if not imported.is_taken:
        return "is refused"
    if imported.left_out:
        return "is used in part"
    return "has warnings" if imported.warnings else ""


def file_notes(town: Town, most: int) -> tuple[list[FileNote], int]:
    """Return the newest notes, those of refused files first, and how many there are.

    A note counts until it or its file is removed. A home's notes beyond `NOTES_OF_HOME` come last.
    """
    found = []
    for folder in filter(Path.is_dir, (town.inbox / REFUSED, town.inbox / DONE)):
        names = {each.name for each in folder.iterdir()}
        notes = [folder / f"{name}{NOTE}" for name in names if f"{name}{NOTE}" in names]
        # A link is a file that somebody delivered, not a note of the market.
        notes = [each for each in notes if not each.is_symlink()]
        found += sorted(notes, key=lambda each: (-each.stat().st_mtime_ns, each.name))
    first = list[FileNote]()
    last = list[FileNote]()
    counts = Counter[str]()
    for path in found:
        if len(first) >= most:
            break
        sentences = path.read_text(encoding="utf-8", errors="replace").splitlines()
        if own := _OF_HOME.fullmatch(sentences[-1] if sentences else ""):
            counts[own[1]] += 1
        place = last if own and counts[own[1]] > NOTES_OF_HOME else first
        if len(place) < most:
            place.append(FileNote(path, path.parent.name == REFUSED, sentences))
    return [*first, *last][:most], len(found)


def _move(file: Path, folder: Path, sentences: Sequence[str], *, keeps_link: bool) -> Path:
    """Move a file into a folder, write its note beside it, and return its new path.

    Unless `keeps_link` is set, a symbolic link is replaced by a file that names the link's target, because
    the link's owner could still change the target.
    """
    to = file if file.parent == folder else _free_place(folder, file.name)
    note = to.with_name(f"{to.name}{NOTE}")
    text = "\n".join(map(shortened, sentences)).replace(str(file), str(to))
    text = re.sub(
        r"[\x00-\x09\x0b-\x1f\x7f-\x9f]", "\N{REPLACEMENT CHARACTER}", text
    )  # a terminal would interpret control characters
    if text:
        note.write_text(f"{text}\n", encoding="utf-8", errors="replace")
    else:
        note.unlink(missing_ok=True)
    file.rename(to)
    if to.is_symlink() and not keeps_link:
        target = to.readlink()
        to.unlink()
        to.write_bytes(os.fsencode(f"This was a link to {target}\n"))
    return to


def _free_place(folder: Path, name: str) -> Path:
    """Return a free path for a file: one that overwrites nothing, and is not mistaken for a note."""
    place, number = folder / name, 1
    while any(
        os.path.lexists(folder / each)
        for each in (place.name, place.name + NOTE, place.name.removesuffix(NOTE) or NOTE)
    ):
        number += 1
        place = folder / f"{Path(name).stem}-{number}{Path(name).suffix}"
    return place
