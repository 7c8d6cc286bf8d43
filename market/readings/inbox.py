"""The inbox folder: import the meter files in it, and move each to `done/` or `refused/` with a note.

A file is moved only after its readings are stored, and importing it again changes nothing. So a crash at any
instant loses no reading and counts none twice.
"""

import math
import os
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
from market.corrections.amounts.deadline import CORRECT_S
from market.meter_files.file_formats import stated_date_s
from market.meter_files.reader_process import ReaderAway, read_apart
from market.meter_files.tables.table import DataError
from market.readings.file_import import LONGEST_NAMED, MAX_NAMED, ImportedFile, take_file
from market.readings.file_questions import NO_ANSWERS, UploadAnswers, UploadQuestion
from market.readings.held import NOTE as NOTE
from market.readings.held import REFUSED as REFUSED
from market.readings.held import note_unread, release_held
from market.readings.note_migration import content_of_text
from market.readings.notes import (
    NoteContent,
    delete_leftover_data,
    delete_note,
    load_content,
    page_messages,
    save_note,
    with_file_name,
)
from market.readings.replacing import DONE as DONE
from market.readings.replacing import NO_WORD, ClerksWord
from market.readings.split_import import UnknownMeters
from market.storage.folder import Town
from market.storage.meter_periods import homes_by_meter
from market.storage.records import Records
from market.storage.records.certified_meters import FindingKind
from wattloom.atomic_files import replacing
from wattloom.file_locks import locked
from wattloom.logs import log
from wattloom.messages import Message, message_of, prefixed, system_reason
from wattloom.processes import check_stop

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


class FileNote(NamedTuple):
    """The note on an imported or refused file; `path` is that of the note."""

    path: Path
    is_refused: bool
    sentences: list[str]
    content: NoteContent


class _Age(NamedTuple):
    """When a file has arrived, and the date that it states; 0 if it states none."""

    arrived_ns: int
    stated_s: int


def import_inbox(town: Town, records: Records, clock_s: int = 0) -> list[Message]:
    """Import all files in the inbox, the oldest first; return a note for each that needs attention.

    `clock_s` is as in `take_file`.
    """
    inbox = town.inbox
    notes = [Message("%(file)s is taken again", file=name) for name in take_again(town, records)]
    homes = records.households()
    spent_s = defaultdict[Path, float](float)
    verdicts = list[tuple[str, Message]]()
    with _sorting(town):
        waiting = _ages(_files_in(inbox))
        postponed = list[Path]()
        for folder in (inbox / HOMES / each.home for each in homes):
            try:
                own = _files_in(folder)
                waiting |= _ages(own, within_s=HOME_S / 2)
            except OSError as fault:
                shown = f"{HOMES}/{folder.name}"
                notes.append(
                    Message(
                        "%(folder)s cannot be read (%(reason)s)", folder=shown, reason=system_reason(fault)
                    )
                )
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
                problem = _verdict(name, _take_waiting(town, records, plain, clock_s=clock_s))
            except OSError as fault:  # such as a folder that others own
                problem = Message(
                    "%(file)s stays in the inbox (%(reason)s)", file=name, reason=system_reason(fault)
                )
            spent_s[file.parent] += time.monotonic() - began_s
            if problem:
                verdicts.append((_sender(town, file), problem))
    return notes + _verdict_notes(verdicts) + _postponed_notes(postponed)


def _verdict_notes(verdicts: Sequence[tuple[str, Message]]) -> list[Message]:
    """Return the notes for the journal, given (sender, note) pairs.

    A home with many notes gets one summary instead, because the journal truncates long entries.
    """
    counts = Counter(home for home, _ in verdicts if home)
    many = {home: count for home, count in counts.items() if count > NOTES_OF_HOME}
    few = [note for home, note in verdicts if home not in many]
    return few + [
        Message("%(count)s files of %(home)s have notes", count=count, home=home)
        for home, count in many.items()
    ]


def _postponed_notes(postponed: Sequence[Path]) -> list[Message]:
    """Return one note for each home whose files wait, however many they are."""
    names = defaultdict[str, list[str]](list)
    for file in postponed:
        names[file.parent.name].append(_plain(file.name))
    notes = []
    for home, own in names.items():
        reason = Message("the files of %(home)s took too long", home=home)
        if len(own) == 1:
            notes.append(Message("%(file)s stays in the inbox (%(reason)s)", file=own[0], reason=reason))
        else:
            notes.append(
                Message("%(count)s files stay in the inbox (%(reason)s)", count=len(own), reason=reason)
            )
    return notes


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
    answers: UploadAnswers = NO_ANSWERS,
    word: ClerksWord = NO_WORD,
    clock_s: int = 0,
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
            imported = _take_waiting(
                town, records, file, answers=answers, word=word, keeps_faulty=False, clock_s=clock_s
            )
        except ReaderAway as away:
            file.unlink()
            return ImportedFile("", left_out=[prefixed(_plain(name), away)])
    imported.left_out = [with_file_name(each, file, _plain(name)) for each in imported.left_out]
    imported.warnings = [with_file_name(each, file, _plain(name)) for each in imported.warnings]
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
        delete_leftover_data(town.inbox / DONE)
        delete_leftover_data(town.inbox / REFUSED)
        release_held(town, records)
        is_upgrade = not town.settings.is_official and not records.has_checked_notes()
        found = [
            each
            for each in file_notes(town, sys.maxsize)[0]
            if _is_due(each.content, known, has_new_meters=has_new_meters, is_upgrade=is_upgrade)
        ]
        answers_by_file = {each.path.with_suffix(""): each.content.answers for each in found}
        waiting = list(filter(Path.is_file, answers_by_file))  # a link may lead nowhere by now
        for file in reversed(_oldest_first(town, _ages(waiting))):
            check_stop()
            try:
                _take_waiting(town, records, file, answers=answers_by_file[file], is_old=True)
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


def dismiss_note(town: Town, name: str, *, is_refused: bool) -> bool:
    """Delete the note on a file, so that the file is never imported again; tell whether there was one."""
    with _sorting(town):
        for note in file_notes(town, sys.maxsize)[0]:
            if (note.path.stem, note.is_refused) == (name, is_refused):
                delete_note(note.path.with_suffix(""))
                return True
    return False


def _is_due(note: NoteContent, known: Collection[str], *, has_new_meters: bool, is_upgrade: bool) -> bool:
    """Tell whether a file is imported again; one that a home has uploaded never is."""
    if note.uploaded_by:
        return False
    has_known_meter = any(meter in known for meter in note.unknown_meters)
    return (
        has_known_meter
        or (has_new_meters and note.has_more_unknown)
        or (is_upgrade and note.has_other_faults)
    )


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
    answers: UploadAnswers = NO_ANSWERS,
    word: ClerksWord = NO_WORD,
    is_old: bool = False,
    keeps_faulty: bool = True,
    clock_s: int = 0,
) -> ImportedFile:
    """Import a meter file, and move it to `done/` or `refused/` with its note."""
    origin = town.inbox if is_old else file.parent
    uploaded_by = "" if origin == town.inbox else origin.name
    span_s = None
    if is_old:  # it cannot have readings from after its arrival
        arrived_s = int(file.stat().st_mtime)
        span_s = range(arrived_s - CORRECT_S, arrived_s)
    is_unread = True
    try:
        imported = take_file(
            town,
            records,
            file,
            uploaded_by=uploaded_by,
            answers=answers,
            replaces=not is_old,
            word=word,
            clock_s=clock_s,
        )
        is_unread = False
    except DataError as fault:
        is_unread = not isinstance(fault, UnknownMeters)
        imported = ImportedFile("", left_out=[message_of(fault)], question=UploadQuestion.of(fault))
        imported.unknown_meters = fault.meters if isinstance(fault, UnknownMeters) else ()
    # Otherwise this file would stop the import of the other files every morning.
    except (ArithmeticError, ValueError, LookupError) as failure:
        log.exception("a meter file cannot be stored", file=file.name)
        problem = Message(
            "%(file)s: cannot be read: %(error)s; keep the file, and report this",
            file=file,
            error=type(failure).__name__,
        )
        imported = ImportedFile("", left_out=[problem])
    imported.answers = answers
    if imported.is_taken:
        _move(file, town.inbox / DONE, imported, origin, uploaded_by)
        log.info("readings taken", file=file.name, homes=len(imported.homes), days=len(imported.days))
        if imported.netted_wh:
            log.info("import and export netted", file=file.name, netted_wh=imported.netted_wh)
    elif keeps_faulty or imported.unknown_meters:
        refused = _move(file, town.inbox / REFUSED, imported, origin, uploaded_by)
        if is_unread and not uploaded_by:
            note_unread(town, records, _plain(refused.name), [""], span_s)
    else:
        file.unlink()
    if is_old and not file.exists():
        delete_note(file)
    return imported


def _verdict(name: str, imported: ImportedFile) -> Message | None:
    if not imported.is_taken:
        return Message("%(file)s is refused", file=name)
    if imported.left_out:
        return Message("%(file)s is used in part", file=name)
    return Message("%(file)s has warnings", file=name) if imported.warnings else None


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
        note = _load_note(path)
        home = note.content.uploaded_by
        counts[home] += 1
        place = last if home and counts[home] > NOTES_OF_HOME else first
        if len(place) < most:
            place.append(note)
    return [*first, *last][:most], len(found)


def _load_note(path: Path) -> FileNote:
    sentences = path.read_bytes().decode(errors="replace").splitlines()
    content = load_content(path.with_suffix("")) or content_of_text(sentences)
    return FileNote(path, path.parent.name == REFUSED, sentences, content)


def _write_note(file: Path, to: Path, imported: ImportedFile, origin: Path, uploaded_by: str) -> None:
    """Write the note on a file that came from the folder `origin`, and is about to move to `to`."""
    texts = [*imported.left_out, *imported.warnings]
    sentences = [str(with_file_name(each, file, str(to))) for each in texts]
    messages = page_messages(texts, file, to.name)
    has_other_faults = len(imported.left_out) > (1 if imported.unknown_meters else 0)
    if imported.left_out:
        sentences.append(f"When this is mended, put the file into {origin} again.")
    elif uploaded_by and imported.warnings:
        sentences.append(f"This file came from {origin}.")
    if uploaded_by:
        messages.append(Message("This file came from %(home)s.", home=uploaded_by))
    elif has_other_faults:  # otherwise the market imports it again by itself
        messages.append(Message("When this is mended, import the file again."))
    content = NoteContent(
        messages=messages,
        uploaded_by=uploaded_by,
        unknown_meters=[meter[:LONGEST_NAMED] for meter in imported.unknown_meters[:MAX_NAMED]],
        has_more_unknown=len(imported.unknown_meters) > MAX_NAMED,
        has_other_faults=has_other_faults,
        answers=imported.answers,
    )
    save_note(to, sentences, content)


def _move(file: Path, folder: Path, imported: ImportedFile, origin: Path, uploaded_by: str) -> Path:
    """Move a file into a folder, write its note beside it, and return its new path.

    A home's symbolic link is replaced by a file that names the link's target, because the home could still
    change the target.
    """
    to = file if file.parent == folder else _free_place(folder, file.name)
    _write_note(file, to, imported, origin, uploaded_by)
    file.rename(to)
    if to.is_symlink() and uploaded_by:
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
