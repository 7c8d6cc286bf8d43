"""The findings of reading a meter file: which items were understood, ignored, or need an answer."""

from dataclasses import dataclass, field
from enum import StrEnum
from typing import NamedTuple


class Treatment(StrEnum):
    """The reader's treatment of a column, a kind of row, a register or a title line."""

    UNDERSTOOD = "understood"
    IGNORED = "ignored"
    ASKED = "asked"


class Finding(NamedTuple):
    """One finding, such as: `column Gas`, ignored, `not electricity`."""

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


class FileWarning(NamedTuple):
    """A warning about values that were accepted.

    Attributes
    ----------
    text : the whole warning, which ends with its `advice`
    home : empty if it concerns the whole file
    name : for `UNUSED_MEANING`, the name in the `--read` option
    advice : the clause that offers an option; empty if there is none
    """

    text: str
    home: str = ""
    kind: WarningKind = WarningKind.OTHER
    name: str = ""
    advice: str = ""

    @property
    def finding(self) -> str:
        """The text without its advice, for readers who do not run the command."""
        return self.text.removesuffix(f"; {self.advice}") if self.advice else self.text


@dataclass(slots=True)
class FileFindings:
    """All findings about one file; a later finding about the same subject replaces the earlier one.

    Attributes
    ----------
    layout : name of the publisher or layout file that was recognised, empty if none
    draft : the file's layout as far as it is known, in the form of a layout file; empty unless it is a table
    """

    layout: str = ""
    draft: dict[str, object] = field(default_factory=dict)
    _entries: dict[str, Finding] = field(default_factory=dict)
    _warnings: dict[FileWarning, None] = field(default_factory=dict)

    @property
    def entries(self) -> list[Finding]:
        """All entries, in the order of their first mention."""
        return list(self._entries.values())

    @property
    def warnings(self) -> list[FileWarning]:
        """All warnings, each once."""
        return list(self._warnings)

    def understood(self, subject: str, meaning: str) -> None:
        """Record the meaning of an item."""
        self._entries[subject] = Finding(subject, Treatment.UNDERSTOOD, meaning)

    def ignored(self, subject: str, reason: str) -> None:
        """Record why an item is ignored."""
        self._entries[subject] = Finding(subject, Treatment.IGNORED, reason)

    def asked(self, subject: str, question: str) -> None:
        """Record a question that the user must answer."""
        self._entries[subject] = Finding(subject, Treatment.ASKED, question)

    def update(self, other: "FileFindings") -> None:
        """Add the entries of later findings about the same file."""
        self._entries |= {entry.subject: entry for entry in other.entries}

    def warn(
        self,
        text: str,
        kind: WarningKind = WarningKind.OTHER,
        *,
        home: str = "",
        name: str = "",
        advice: str = "",
    ) -> None:
        """Add a warning; `text` is a whole sentence that names its home itself, and `advice` is appended."""
        whole = f"{text}; {advice}" if advice else text
        self._warnings[FileWarning(whole, home, kind, name, advice)] = None
