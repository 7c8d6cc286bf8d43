"""Reads forms in TOML. Python's parser keeps no positions, so line numbers are looked up in the text."""

import re
import tomllib
from collections.abc import Iterable
from functools import partial
from typing import Final

from wattloom.form import WHOLE_FILE, FieldError, Place, WrongField, as_text, field_name
from wattloom.form_fields import RecordT, fill_record
from wattloom.messages import Message, join_messages

_NAME: Final = r"""([\w.\s"'-]+?)"""
_REMEDIES: Final = {
    r"overwrite|twice|Duplicate": Message("it is written twice; leave one"),
    r"Unescaped|hex value|Unicode": Message(
        "write / in a path, or put a text with a backslash in 'single quotes'"
    ),
    r"'='|statement|key": Message("write name = value, with plain spaces, or begin a comment with #"),
    r"table": Message("write a section's name as [name]"),
    r"": Message(
        'put texts and times in "straight quotes"; write numbers without unit, comma or leading zero'
    ),
}
"""The advice for each TOML parser error; the first pattern that matches the error is used."""


def parse_form(data: bytes, record: type[RecordT], *, ignored: Iterable[tuple[str, str]] = ()) -> RecordT:
    """Read a TOML document as a record; raise `FieldError`, which names line, field and remedy.

    `ignored` has the section and the name of settings that no longer exist.
    """
    text = as_text(data)
    try:
        tree = tomllib.loads(text)
        for section, name in ignored:
            if isinstance(tree.get(section), dict):
                tree[section].pop(name, None)
        return fill_record(tree, record)
    except WrongField as wrong:
        raise locate(wrong, text) from wrong
    except tomllib.TOMLDecodeError as error:
        raise _explained(str(error), text) from error
    except (RecursionError, ValueError) as error:  # nested a thousand deep; thousands of digits
        what = Message("is not a TOML file of settings; check that it is the right file")
        raise FieldError(WHOLE_FILE, what) from error


def locate(wrong: WrongField, text: str) -> FieldError:
    """Convert a field's error to a `FieldError` with its line numbers in a TOML document."""
    return wrong.located(partial(_line_of, _places(text)))


def _explained(complaint: str, text: str) -> FieldError:
    """Explain a TOML syntax error without quoting the line's value, which may be a password."""
    problem, _, where = complaint.rpartition(" (at ")
    found = re.match(r"line (\d+)", where)
    line = int(found[1]) if found else text.rstrip().count("\n") + 1
    remedy = next(remedy for pattern, remedy in _REMEDIES.items() if re.search(pattern, problem))
    written = text.split("\n")[line - 1].partition("#")[0]
    if re.search(r"=\s*[0-9]+:[0-9]+\s*\Z", written):
        remedy = _REMEDIES[""]
    if "\u00a0" in written:
        remedy = Message("it has a no-break space; type the line anew")
    field = field_name(_places(text).get(line, ()))
    return FieldError(field, join_messages([Message("is not valid TOML"), remedy]), lines=(line,))


def _places(text: str) -> dict[int, Place]:
    """Return the section or field that begins on each line."""
    places: dict[int, Place] = {}
    section: Place = ()
    for number, line in enumerate(text.split("\n"), 1):
        if found := re.match(rf"\[+{_NAME}\]", line.strip()[:200]):
            section = places[number] = _steps(found[1])
        elif found := re.match(rf"{_NAME}=", line.strip()[:200]):
            places[number] = (*section, *_steps(found[1]))
    return places


def _steps(name: str) -> Place:
    return tuple(step.strip().strip("\"'") for step in name.split("."))


def _line_of(places: dict[int, Place], place: Place) -> int | None:
    """Return the line of a field, or of its nearest enclosing section if the field is absent."""
    around = (place[:length] for length in range(len(place), 0, -1))
    return next((line for each in around for line, at in places.items() if at[: len(each)] == each), None)
