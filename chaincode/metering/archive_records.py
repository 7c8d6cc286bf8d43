"""Records of archived periods; all came with rules 2."""

from enum import StrEnum

import msgspec

from chaincode.api import Record
from chaincode.api.records import HexDigest, Name, TimeS
from chaincode.metering.records import Bookmark, PeriodRef


class Row(Record, frozen=True, kw_only=True):
    """A value of the state as canonical JSON, and its place; a bill counts as paid, and earnings as freed."""

    contract: str
    key: str
    value: str


class ArchivePhase(StrEnum):
    """The utility has stated a root; the ledger has found it right; the ledger has dropped the rows."""

    STATED = "stated"
    CHECKED = "checked"
    DROPPED = "dropped"


class Archive(Record, frozen=True, kw_only=True):
    """What stays of a period for ever.

    Fields
    ------
    root : of the Merkle tree over its rows; it proves nothing while it is only `stated`
    drops_s : when the rows leave the state
    """

    organisation: Name
    slot_start_s: TimeS
    end_s: TimeS
    root: HexDigest
    phase: ArchivePhase
    drops_s: TimeS

    @property
    def period(self) -> PeriodRef:
        """The period that it is of."""
        return PeriodRef(organisation=self.organisation, slot_start_s=self.slot_start_s)

    @property
    def span(self) -> range:
        """The period as one slot."""
        return range(self.slot_start_s, self.end_s, self.end_s - self.slot_start_s)


class ArchivePeriod(Record, frozen=True, kw_only=True):
    """A period of the caller's organisation, and the root of the caller's copy of its rows."""

    slot_start_s: TimeS
    root: HexDigest


class PageOfRows(Record, frozen=True, kw_only=True):
    """Request for the next rows of a period."""

    organisation: Name
    slot_start_s: TimeS
    bookmark: Bookmark = ""


class Checked(Record, frozen=True, kw_only=True):
    """How far a root has been checked: the rows before `bookmark`, and the roots of their full subtrees."""

    period: PeriodRef
    bookmark: str = ""
    rows: int = 0
    peaks: list[str] = msgspec.field(default_factory=list)


class Dropped(Record, frozen=True, kw_only=True):
    """How far a period has been dropped, and the days (UTC, from 1970) whose trades go with it."""

    period: PeriodRef
    bookmark: str = ""
    days: list[int] = msgspec.field(default_factory=list)
