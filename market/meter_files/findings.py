"""The findings of reading a meter file: which items were understood, ignored, or need an answer."""

from collections.abc import Iterable
from dataclasses import dataclass, field, replace
from enum import StrEnum
from functools import cached_property
from typing import Final, NamedTuple

from wattloom.messages import Message, Text, join_messages, joined, prefixed

LAYOUT_OPTIONS: Final = ("--read", "--direction", "--home-columns", "--counter")
"""The options that a running market takes only from a layout file."""


def options_in(text: Text) -> list[str]:
    """Return the options that a message offers. They are its values named `option` or `other_option`."""
    if isinstance(text, str):
        return []
    own = [text.values[name] for name in ("option", "other_option") if name in text.values]
    return own + [option for part in text.parts.values() for option in options_in(part)]


def needs_layout(text: Text) -> bool:
    """Tell whether a warning or a remedy offers one of the `LAYOUT_OPTIONS`."""
    return any(option.startswith(LAYOUT_OPTIONS) for option in options_in(text))


def all_of(items: Iterable[object]) -> Message:
    """Join one or more items with "and"."""
    first, *others = items
    return joined([first, *(Message("and %(item)s", item=item) for item in others)], " ")


class Treatment(StrEnum):
    """The reader's treatment of a column, a kind of row, a register or a title line."""

    UNDERSTOOD = "understood"
    IGNORED = "ignored"
    ASKED = "asked"


class Finding(NamedTuple):
    """One finding as `readings check` prints it, such as: `column Gas`, ignored, `not electricity`."""

    subject: str
    verdict: Treatment
    detail: str


class WarningKind(StrEnum):
    """What a warning is about. Code decides by this kind, and never by a warning's text."""

    CLOCK = "clock"
    DIRECTION = "direction"
    DOUBLE_COUNT = "double count"
    HIGH_POWER = "high power"
    NOT_COUNTED = "not counted"
    SOLAR_AS_USE = "solar as use"
    UNUSED_MEANING = "unused meaning"
    UNUSED_OPTION = "unused option"
    OTHER = "other"


@dataclass(frozen=True)
class FileWarning:
    """A warning about values that were accepted.

    Attributes
    ----------
    problem : the warning without its `advice`
    home : empty if it concerns the whole file
    name : for `UNUSED_MEANING`, the name in the `--read` option
    advice : the clause that offers an option; empty if there is none
    """

    problem: Text
    home: str = ""
    kind: WarningKind = WarningKind.OTHER
    name: str = ""
    advice: Text = ""

    @property
    def message(self) -> Text:
        """The whole warning, for a page."""
        return join_messages([self.problem, self.advice])

    @cached_property
    def text(self) -> str:
        """The whole warning in English, for a terminal."""
        return str(self.message)

    @property
    def finding(self) -> str:
        """The warning in English without its advice, for readers who do not run the command."""
        return str(self.problem)

    def about(self, file: object) -> "FileWarning":
        """Return the warning with the name of its file before it."""
        return replace(self, problem=prefixed(file, self.problem))

    def __hash__(self) -> int:
        return hash(self.text)


@dataclass(slots=True)
class FileFindings:
    """All findings about one file; a later finding about the same subject replaces the earlier one.

    Attributes
    ----------
    layout : name of the publisher or layout file that was recognised, empty if none
    draft : the file's layout as far as it is known, in the form of a layout file; empty unless it is a table
    reasons : the subject and the reason of each ignored entry, before they became English text
    """

    layout: str = ""
    draft: dict[str, object] = field(default_factory=dict)
    _entries: dict[str, Finding] = field(default_factory=dict)
    reasons: dict[str, tuple[Text, Text]] = field(default_factory=dict)
    _warnings: dict[FileWarning, None] = field(default_factory=dict)

    @property
    def entries(self) -> list[Finding]:
        """All entries, in the order of their first mention."""
        return list(self._entries.values())

    @property
    def warnings(self) -> list[FileWarning]:
        """All warnings, each once."""
        return list(self._warnings)

    def last_ignored(self) -> Message | None:
        """Return the last ignored item with its reason, which may explain why a file has no energy."""
        ignored = [entry.subject for entry in self.entries if entry.verdict is Treatment.IGNORED]
        return prefixed(*self.reasons[ignored[-1]]) if ignored else None

    def understood(self, subject: Text, meaning: Text) -> None:
        """Record the meaning of an item."""
        self._record(subject, Treatment.UNDERSTOOD, meaning)

    def ignored(self, subject: Text, reason: Text) -> None:
        """Record why an item is ignored."""
        name = self._record(subject, Treatment.IGNORED, reason)
        self.reasons[name] = subject, reason

    def asked(self, subject: Text, question: Text) -> None:
        """Record a question that the user must answer."""
        self._record(subject, Treatment.ASKED, question)

    def _record(self, subject: Text, verdict: Treatment, detail: Text) -> str:
        name = str(subject)
        self._entries[name] = Finding(name, verdict, str(detail))
        return name

    def update(self, other: "FileFindings") -> None:
        """Add the entries of later findings about the same file."""
        self._entries |= {entry.subject: entry for entry in other.entries}
        self.reasons |= other.reasons

    def warn(
        self,
        problem: Text,
        kind: WarningKind = WarningKind.OTHER,
        *,
        home: str = "",
        name: str = "",
        advice: Text = "",
    ) -> None:
        """Add a warning; `problem` is a whole sentence that names its home itself."""
        self._warnings[FileWarning(problem, home, kind, name, advice)] = None
