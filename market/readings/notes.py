"""The note on a meter file that was refused, used in part, or has warnings.

A note is the text file `FILE.txt` beside its meter file, which operators read and may delete. The hidden file
`.FILE.json` has the same as data, for pages and for the inbox.
"""

import re
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final

import msgspec

from market.meter_files.tables.table import shortened, with_short_values
from market.readings.file_questions import NO_ANSWERS, UploadAnswers
from market.readings.held import NOTE
from wattloom.messages import Message, Text, message_of, with_values

MAX_MESSAGES: Final = 20
"""Number of a note's messages that pages show; its text has all of them."""

_DATA: Final = ".json"


class NoteContent(msgspec.Struct, frozen=True, kw_only=True):
    """What a note says about its file.

    Fields
    ------
    messages : for somebody who uploads files, and so needs no folders
    uploaded_by : the home that has sent the file; empty for a file from the grid operator
    unknown_meters : the first meters that no home has; `has_more_unknown` tells whether there are others
    has_other_faults : whether readings were left out for another reason than an unknown meter
    answers : what its sender has said, which counts when the file is imported again
    """

    messages: list[Message] = []
    uploaded_by: str = ""
    unknown_meters: list[str] = []
    has_more_unknown: bool = False
    has_other_faults: bool = False
    answers: UploadAnswers = NO_ANSWERS


class _StoredNote(msgspec.Struct, frozen=True):
    content: NoteContent


def with_file_name(text: Text, file: Path, name: str) -> Message:
    """Return a message whose values name a file as `name`, in place of its path."""
    return with_values(message_of(text), lambda value: value.replace(str(file), name))


def page_messages(texts: Sequence[Text], file: Path, name: str) -> list[Message]:
    """Return the first messages about a file, with its `name` in place of its path."""
    return [with_file_name(with_short_values(text), file, name) for text in texts[:MAX_MESSAGES]]


def save_note(file: Path, sentences: Sequence[str], content: NoteContent) -> None:
    """Write the note on a file; without sentences, delete it."""
    if not sentences:
        delete_note(file)
        return
    text = "".join(f"{shortened(sentence)}\n" for sentence in sentences)
    # A terminal would interpret control characters.
    text = re.sub(r"[\x00-\x09\x0b-\x1f\x7f-\x9f]", "\N{REPLACEMENT CHARACTER}", text)
    try:
        _data_file(file).write_bytes(msgspec.json.encode(_StoredNote(content)))
    except UnicodeEncodeError:  # a folder's name is no UTF-8; the text alone serves then
        _data_file(file).unlink(missing_ok=True)
    file.with_name(f"{file.name}{NOTE}").write_bytes(text.encode(errors="replace"))


def load_content(file: Path) -> NoteContent | None:
    """Return the content of the note on a file; None if the note has only its text."""
    try:
        return msgspec.json.decode(_data_file(file).read_bytes(), type=_StoredNote).content
    except (OSError, msgspec.DecodeError):
        return None


def delete_note(file: Path) -> None:
    """Delete the note on a file, if it has one."""
    file.with_name(f"{file.name}{NOTE}").unlink(missing_ok=True)
    _data_file(file).unlink(missing_ok=True)


def delete_leftover_data(folder: Path) -> None:
    """Delete the data of the notes that an operator has deleted, because it may quote a home's readings."""
    for data in folder.glob(f".*{_DATA}"):
        name = data.name.removeprefix(".").removesuffix(_DATA)
        if not (folder / f"{name}{NOTE}").exists():
            with suppress(OSError):  # such as a folder that others own
                data.unlink()


def _data_file(file: Path) -> Path:
    """Return the path of a note's data. The inbox imports no hidden file, so no meter file has this name."""
    return file.with_name(f".{file.name}{_DATA}")
