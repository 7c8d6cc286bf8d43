"""Reads forms in YAML strictly: only plain values, no duplicate keys, and no guessing of number types."""

import re
import unicodedata
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from itertools import chain
from pathlib import Path
from typing import Any, Final

import yaml

from wattloom.form import MAX_FILE_BYTES, WHOLE_FILE, FieldError, Place, WrongField, as_text, read_text
from wattloom.form_fields import RecordT, fill_record
from wattloom.messages import Message, join_messages

__all__ = [
    "MAX_FILE_BYTES",
    "FieldError",
    "as_record",
    "parse_texts",
    "parse_yaml",
    "read_form",
    "read_stored",
    "read_yaml",
]

_MAX_REPEATED: Final = 200_000
_MAX_REPEATED_CHARACTERS: Final = 4_000_000
_TAG: Final = "tag:yaml.org,2002:"
_NOT_DECIMAL: Final = re.compile(r"[-+]?0[0-9_]+|.*:.*")
"""Numbers that YAML 1.1 does not read as decimal: it takes 012 for ten, and 1:30 for ninety."""

_REMEDIES: Final = {
    r"character '\\t'": Message("write spaces in place of tabs"),
    r"mapping values are not allowed": Message(
        "indent it like its neighbours; put a text that has ': ' in quotes"
    ),
    r"expected ':'": Message("write a colon and a space after each name"),
    r"expected ',' or": Message("close each { and [, write commas between entries, and put texts in quotes"),
    r"block end|block mapping|block collection": Message("indent it like its neighbours"),
    r"quoted scalar": Message("close the quotes; write a text that has a backslash in 'single quotes'"),
    r"single document": Message("take away the line with ---"),
    r"": Message("put the value in quotes"),
}
"""The advice for each YAML parser error; the first pattern that matches the error is used."""


class _StoredLoader(yaml.SafeLoader):
    """Plain YAML 1.1, but it refuses a key that is written twice; YAML would silently take the last."""

    def construct_object(self, node: yaml.Node, deep: bool = False) -> Any:  # noqa: ANN401 - YAML
        """Construct one value, and report the line of an invalid one, such as 30 February."""
        try:
            return super().construct_object(node, deep)
        except (ValueError, LookupError, AttributeError) as error:
            text = repr(node.value[:40]) if isinstance(node.value, str) else node.tag
            what = Message("%(text)s is not valid; correct the value", text=text)
            raise FieldError(WHOLE_FILE, what, lines=(_line(node),)) from error

    def compose_mapping_node(self, anchor: Any) -> yaml.MappingNode:  # noqa: ANN401 - YAML
        """Read one mapping, before `<<` merges others into it."""
        node = super().compose_mapping_node(anchor)
        seen: dict[str, int] = {}
        for key, value in node.value:
            if isinstance(key, yaml.ScalarNode) and key.value in seen and not _follows_comma(key, value):
                what = Message(
                    "is written twice, on line %(first)s and line %(second)s; leave one",
                    first=seen[key.value],
                    second=_line(key),
                )
                raise FieldError(key.value, what)
            if isinstance(key, yaml.ScalarNode):
                seen[key.value] = _line(key)
        return node


class _Loader(_StoredLoader):
    """A loader that keeps values such as `012` and `1:30` as strings, since YAML 1.1 misreads them."""

    def compose_scalar_node(self, anchor: Any) -> yaml.ScalarNode:  # noqa: ANN401 - YAML
        """Read one scalar, joining JSON's surrogate pairs; refuse a lone half, which cannot be stored."""
        node = super().compose_scalar_node(anchor)
        if node.style == '"':
            try:
                node.value = node.value.encode("utf-16", "surrogatepass").decode("utf-16")
            except UnicodeDecodeError as error:
                what = Message("has an escape that is only half of a character; type the line anew")
                raise FieldError(WHOLE_FILE, what, lines=(_line(node),)) from error
        return node

    def construct_object(self, node: yaml.Node, deep: bool = False) -> Any:  # noqa: ANN401 - YAML
        """Build one value."""
        if node.tag in (f"{_TAG}int", f"{_TAG}float") and _NOT_DECIMAL.fullmatch(str(node.value)):
            return node.value
        return super().construct_object(node, deep)


class _TextLoader(_Loader):
    """A loader that keeps scalars as strings, since `no` may be a name and `01067` a postcode."""

    def resolve(self, kind: type[yaml.Node], value: Any, implicit: Any) -> str:  # noqa: ANN401 - YAML
        """Return a value's tag."""
        tag = str(super().resolve(kind, value, implicit))  # type: ignore[no-untyped-call]
        is_text = kind is yaml.ScalarNode and tag not in (f"{_TAG}null", f"{_TAG}merge")
        return f"{_TAG}str" if is_text else tag

    def construct_scalar(self, node: Any) -> Any:  # noqa: ANN401 - YAML
        """Return a string; refuse one that a `#` has turned partly into a comment, as in `Flat #3`."""
        end = node.end_mark
        cut = re.match(r" #[0-9]+", end.buffer[end.pointer : end.pointer + 12])
        if cut and node.style is None and any(map(str.isalpha, node.value)):
            what = Message(
                "'%(cut)s' after %(text)s would be lost as a comment; put the whole text in quotes, "
                "or write a space after the # of a comment",
                cut=cut[0].strip(),
                text=repr(node.value[-40:]),
            )
            raise FieldError(WHOLE_FILE, what, lines=(end.line + 1,))
        return super().construct_scalar(node)


def read_form(
    path: Path,
    record: type[RecordT],
    *,
    check: Callable[[RecordT], None] | None = None,
    max_bytes: int = MAX_FILE_BYTES,
) -> RecordT:
    """Read a YAML file that people write; raise `FieldError`, which names line, field and remedy.

    `check` raises `WrongField` for what is refused in a file, though stored records may hold it.
    """
    return parse_form(read_text(path, max_bytes=max_bytes), record, check=check)


def parse_form(
    text: str, record: type[RecordT], *, check: Callable[[RecordT], None] | None = None
) -> RecordT:
    """Parse a record as `read_form` does, but from a string instead of a file."""
    node, tree = _load(normalise_text(text), _TextLoader)
    with _locating(node):
        found = fill_record(tree, record)
        if check is not None:
            check(found)
        return found


def read_stored(path: Path, record: type[RecordT]) -> RecordT:
    """Read a stored YAML file whose meaning must never change: no normalising, and YAML 1.1 numbers."""
    return parse_stored(read_text(path), record)


def parse_stored(text: str, record: type[RecordT]) -> RecordT:
    """Parse a record as `read_stored` does, but from a string instead of a file."""
    node, tree = _load(text, _StoredLoader)
    with _locating(node):
        return fill_record(tree, record)


def parse_texts(text: str) -> Any:  # noqa: ANN401 - YAML
    """Return what `read_form` sees in a document: mappings, lists and texts."""
    return _load(normalise_text(text), _TextLoader)[1]


def read_yaml(path: Path) -> Any:  # noqa: ANN401 - YAML
    """Return what a YAML file holds; raise `FieldError` if it cannot be read."""
    return parse_yaml(read_text(path))


def parse_yaml(data: bytes | str) -> Any:  # noqa: ANN401 - YAML
    """Return what a YAML document holds; raise `FieldError` if it is malformed."""
    return _load(data if isinstance(data, str) else as_text(data), _Loader)[1]


def as_record(tree: object, record: type[RecordT], known: object = ()) -> RecordT:  # noqa: ARG001
    """Convert a parsed document to a record; raise `FieldError` naming the field. `known` is ignored."""
    with _locating(None):
        return fill_record(tree, record)


def normalise_text(text: str) -> str:
    """Normalise pasted text: replace no-break spaces, and combine accents with their letters."""
    return unicodedata.normalize("NFC", re.sub("[\u00a0\u202f]", " ", text))


def _load(text: str, kind: type[_StoredLoader]) -> tuple[yaml.Node | None, Any]:
    """Parse YAML, and return its node tree, which has the line numbers, and its values."""
    with _explaining(text):
        loader = kind(text)
        node = loader.get_single_node()
        values, characters = _unfolded(node, {}) if node is not None and "*" in text else (0, 0)
        if max(values - _MAX_REPEATED, characters - _MAX_REPEATED_CHARACTERS) > 2 * len(text):
            raise FieldError(WHOLE_FILE, Message("repeats too many values by aliases; write them out"))
        return node, None if node is None else loader.construct_document(node)


def _unfolded(node: yaml.Node, known: dict[int, tuple[int, int]]) -> tuple[int, int]:
    """Count the values and characters that a YAML node has when all its aliases are expanded.

    With nested aliases, ten lines can expand to a billion values.
    """
    if not isinstance(node, yaml.CollectionNode):
        return 1, len(node.value)
    if id(node) not in known:
        known[id(node)] = 1, 0  # stops the recursion if an alias refers to its own anchor
        inner = chain.from_iterable(node.value) if isinstance(node, yaml.MappingNode) else node.value
        sizes = [_unfolded(each, known) for each in inner]
        known[id(node)] = 1 + sum(values for values, _ in sizes), sum(length for _, length in sizes)
    return known[id(node)]


@contextmanager
def _locating(node: yaml.Node | None) -> Iterator[None]:
    """Convert a `WrongField` raised in the context to a `FieldError` with line numbers."""
    try:
        yield
    except WrongField as wrong:
        raise wrong.located(partial(_line_of, node)) from wrong


@contextmanager
def _explaining(text: str) -> Iterator[None]:
    """Turn the parser's complaints into `FieldError`."""
    try:
        yield
    except yaml.MarkedYAMLError as error:
        complaint = f"{error.problem} {error.context}"
        remedy = next(remedy for pattern, remedy in _REMEDIES.items() if re.search(pattern, complaint))
        unclosed = re.search(r"flow|quoted|simple key", error.context or "")  # found only on a later line
        mark = (error.context_mark if unclosed else None) or error.problem_mark
        line = 0 if mark is None else mark.line
        name = re.match(r"[\s-]*(\w+):", "".join(text.split("\n")[line : line + 1]))
        what = (
            Message("is not valid YAML at %(name)s", name=name[1]) if name else Message("is not valid YAML")
        )
        raise FieldError(WHOLE_FILE, join_messages([what, remedy]), lines=(line + 1,)) from error
    except yaml.reader.ReaderError as error:
        what = Message(
            "is not valid YAML: it has the control character U+%(character)s; type the line anew",
            character=f"{error.character:04X}",
        )
        raise FieldError(WHOLE_FILE, what, lines=(text.count("\n", 0, error.position) + 1,)) from error
    except RecursionError as error:
        what = Message("is nested too deeply; check that it is the right file")
        raise FieldError(WHOLE_FILE, what) from error


def _follows_comma(key: yaml.ScalarNode, value: yaml.Node) -> bool:
    """Tell whether a key is really the digits after a decimal comma, as in `{a: 2,50, b: 3,50}`."""
    return bool(key.value.isdigit() and value.value == "")


def _line(node: yaml.Node) -> int:
    return node.start_mark.line + 1


def _line_of(node: yaml.Node | None, place: Place) -> int | None:
    """Return the line of a field, or of its nearest enclosing field if the field is absent."""
    line = None
    for step in place:
        if isinstance(node, yaml.SequenceNode) and isinstance(step, int):
            node = node.value[step]
            line = _line(node)
        elif isinstance(node, yaml.MappingNode):
            written = [(key, value) for key, value in node.value if key.value == step]
            if not written:
                break
            key, node = written[-1]  # after what `<<` has merged
            line = _line(key)
    return line
