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


class FileWarning(NamedTuple):
    """A warning about values that were accepted; `home` is empty if it concerns the whole file."""

    text: str
    home: str = ""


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

    def warn(self, text: str, *, home: str = "") -> None:
        """Add a warning; `text` is a whole sentence that names its home itself."""
        self._warnings[FileWarning(text, home)] = None
