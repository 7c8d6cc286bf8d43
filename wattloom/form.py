"""Reads forms, the files that people edit by hand such as tariffs and settings, and defines their errors.

FieldError  a mistake as people read it: line, field and remedy
WrongField  a mistake as a record's own check raises it; the file's reader adds the line
"""

import re
from collections.abc import Callable
from pathlib import Path
from typing import Final

from wattloom.errors import WattloomError
from wattloom.messages import Message, Text, joined, message_of, prefixed, system_reason
from wattloom.text import UTF_8, WINDOWS_1252, encoding_of

MAX_FILE_BYTES: Final = 1 << 20

WHOLE_FILE: Final = "the file"

Place = tuple[str | int, ...]
"""The names and list positions that lead to a field, such as `("charges", 2, "hours")`."""


class FieldError(WattloomError):
    """A field in a form, or the equivalent command option, is invalid; `lines` count from 1."""

    def __init__(self, field: str, what: Text, *, lines: tuple[int, ...] = ()) -> None:
        where = list[Text]()
        if len(lines) == 1:
            where.append(Message("line %(line)s", line=lines[0]))
        elif lines:
            where.append(Message("lines %(first)s and %(last)s", first=joined(lines[:-1]), last=lines[-1]))
        if field != WHOLE_FILE:
            where.append(field)
        super().__init__(prefixed(joined(where) or Message("the file"), what))
        self.field = field
        self.what = what
        self.lines = lines

    def in_file(self, file: Path) -> Message:
        """Return the error message with the file's name in front."""
        return message_of(self) if self.field == str(file) else joined([file, self])


class WrongField(ValueError):
    """Raised by a record's own validation for an invalid field; `other` is a field it conflicts with.

    `what` is wrong with the field: a message, or the sentence of one, with its `values`.
    """

    def __init__(
        self, place: str | Place, what: Text, /, *, other: Place | None = None, **values: object
    ) -> None:
        if isinstance(what, str):
            what = Message(what, remedy=None, **values)
        self.place: Place = (place,) if isinstance(place, str) else place
        self.what = what
        self.other = other
        super().__init__(prefixed(field_name(self.place) if self.place else Message("the file"), what))

    def below(self, outer: Place) -> "WrongField":
        """Return the same error with its field paths prefixed by the enclosing record's path."""
        other = None if self.other is None else (*outer, *self.other)
        return WrongField((*outer, *self.place), self.what, other=other)

    def located(self, line_of: Callable[[Place], int | None]) -> FieldError:
        """Convert this error to a `FieldError` with line numbers."""
        lines = {line_of(place) for place in (self.place, self.other) if place}
        return FieldError(field_name(self.place), self.what, lines=tuple(sorted(filter(None, lines))))


def field_name(place: Place) -> str:
    """Format a field's path as text, such as `charges[2].hours`."""
    steps = (f"[{step}]" if isinstance(step, int) else f".{step}" for step in place)
    return "".join(steps).removeprefix(".") or WHOLE_FILE


def read_text(path: Path, *, max_bytes: int = MAX_FILE_BYTES) -> str:
    """Return the text of a form; raise `FieldError` if it cannot be read."""
    try:
        with path.open("rb") as file:
            data = file.read(max_bytes + 1)
    except OSError as error:
        what = Message("cannot be read: %(reason)s", reason=system_reason(error))
        raise FieldError(str(path), what) from error
    if len(data) > max_bytes:
        what = Message("is larger than %(count)s bytes; check that it is the right file", count=max_bytes)
        raise FieldError(str(path), what)
    return as_text(data)


def as_text(data: bytes) -> str:
    """Decode UTF-8 or UTF-16, with any line ends; raise `FieldError` for the rest.

    Windows-1252 cannot be told from its neighbours, and a wrong guess would put a wrong name on an invoice.
    """
    if data.startswith((b"PK\3\4", b"%PDF", b"{\\rtf", b"\xd0\xcf\x11\xe0")):
        what = Message("is a document or a workbook; write it as plain text, in a text editor")
        raise FieldError(WHOLE_FILE, what)
    encoding = encoding_of(data)
    not_utf8 = Message("is not UTF-8; save the file as UTF-8")
    try:
        text = re.sub(r"\r\n?", "\n", data.decode(UTF_8 if encoding == WINDOWS_1252 else encoding))
    except UnicodeDecodeError as error:
        line = len((error.object[: error.start] + b".").splitlines())
        raise FieldError(WHOLE_FILE, not_utf8, lines=(line,)) from error
    if "\0" in text:
        raise FieldError(WHOLE_FILE, not_utf8)
    if fence := re.match(r"\s*```", text):
        what = Message("begins with a code fence; take away the lines with ``` around the text")
        raise FieldError(WHOLE_FILE, what, lines=(fence[0].count("\n") + 1,))
    return text
