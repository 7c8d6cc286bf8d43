"""Records for archiving billing periods (from rules 2 on)."""

from enum import StrEnum
from typing import Annotated

import msgspec
from msgspec import UNSET, UnsetType

from chaincode.api import Record
from chaincode.api.records import HexDigest, Name, TimeS
from chaincode.api.versions import ARCHIVES_SALTED, since
from chaincode.metering.records import Bookmark, PeriodRef


class Row(Record, frozen=True, kw_only=True):
    """An archived state entry: contract, key and JSON value. Bills appear as paid, earnings as released."""

    contract: str
    key: str
    value: str


class ArchivePhase(StrEnum):
    """The stage of an archive: root submitted by the utility, root checked by the ledger, or rows dropped."""

    STATED = "stated"
    CHECKED = "checked"
    DROPPED = "dropped"


class Archive(Record, frozen=True, kw_only=True):
    """The permanent record of an archived period, with the Merkle root of its rows.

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
        """A reference to the archived period."""
        return PeriodRef(organisation=self.organisation, slot_start_s=self.slot_start_s)

    @property
    def span(self) -> range:
        """The period's time span, as a range with a single step."""
        return range(self.slot_start_s, self.end_s, self.end_s - self.slot_start_s)


class ArchivePeriod(Record, frozen=True, kw_only=True):
    """Request to archive a period, with the Merkle root computed from the caller's copy of its rows.

    Fields
    ------
    secret : a value that homes lack; with it, each row of the tree is followed by a salt
    """

    slot_start_s: TimeS
    root: HexDigest
    secret: Annotated[HexDigest | UnsetType, since(ARCHIVES_SALTED)] = UNSET


class PageOfRows(Record, frozen=True, kw_only=True):
    """Request for the next rows of a period."""

    organisation: Name
    slot_start_s: TimeS
    bookmark: Bookmark = ""


class Checked(Record, frozen=True, kw_only=True):
    """Progress of checking an archive's root: the leaves hashed so far, and the roots of their subtrees."""

    period: PeriodRef
    bookmark: str = ""
    rows: int = 0
    peaks: list[str] = msgspec.field(default_factory=list)
    secret: Annotated[HexDigest | UnsetType, since(ARCHIVES_SALTED)] = UNSET


class Dropped(Record, frozen=True, kw_only=True):
    """Progress of dropping a period's rows, and the days (UTC, from 1970) whose trades are dropped too."""

    period: PeriodRef
    bookmark: str = ""
    days: list[int] = msgspec.field(default_factory=list)
