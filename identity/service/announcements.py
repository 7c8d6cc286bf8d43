"""Announcements of meters' certificates to the ledger, and the interface of their publisher."""

from enum import StrEnum
from typing import Protocol

import msgspec


class Event(StrEnum):
    """A change of a meter's certificate."""

    ENROLLED = "enrolled"
    RENEWED = "renewed"
    REVOKED = "revoked"


class Consent(msgspec.Struct, frozen=True):
    """A meter's signed consent to its enrolment; see `identity.digests.enrolment_statement`."""

    replaces: str | None
    request: str
    signature: bytes


class Announcement(msgspec.Struct, frozen=True):
    """An enrolment, renewal or revocation, with all the data needed to publish it on the ledger.

    Attributes
    ----------
    certificate_id : SHA-256 of the operational certificate concerned, hexadecimal
    name : the pseudonym of the meter's party within the organisation
    chain, manufactured_at_s : the manufacturer's certificates and the time of manufacture
    consent : of a meter that enrols
    """

    event: Event
    lfdi: str
    name: str
    certificate_id: str
    chain: tuple[bytes, ...]
    manufactured_at_s: int
    consent: Consent | None = None


class NotPublished(Exception):
    """The announcement is not on the ledger; if `final`, trying again will not help."""

    def __init__(self, reason: str, *, final: bool) -> None:
        super().__init__(reason)
        self.final = final


class Publisher(Protocol):
    """The identity service's interface to the ledger. It must tolerate repeated announcements."""

    async def publish(self, announcement: Announcement) -> None:
        """Publish an announcement and wait until a durable block holds it. May raise `NotPublished`."""
        ...

    async def registration(self, lfdi: str) -> str | None:
        """Return the id of a meter's registration on the ledger, if it has one. May raise `LedgerSilent`."""
        ...

    async def is_removed(self, manufacturer: str) -> bool:
        """Return whether the ledger says in time that a manufacturer was voted out."""
        ...

    async def accepts(self, party_id: str, certificate_id: str) -> bool:
        """Return whether the ledger lets a party act through a certificate. May raise `LedgerSilent`."""
        ...

    async def close(self) -> None:
        """Close the connection to the ledger."""
        ...
