"""Issuing certificates: verified orders, the CAs that sign them, and the queue that batches them.

The queue writes many orders in one durable transaction, under one signed tree head, and then answers. Nobody
sees a certificate before the log holds it and the database has it on disk.
"""

import asyncio
import time
from collections.abc import Callable, Sequence
from hashlib import sha256
from typing import Final

import msgspec

from identity.certificates import BACKDATE_S, CLIENT_DAYS, Authority
from identity.errors import IdentityError
from identity.parsing import parse
from identity.service.announcements import Consent
from identity.service.errors import Busy, TooOften
from identity.service.nonces import Nonce
from identity.signatures import VerifyingKey
from identity.transparency_log import TreeHead

METER_ROLE: Final = "meter"
"""The role of a meter's operational certificate."""


class MeterFacts(msgspec.Struct, frozen=True):
    """The details of a genuine meter, taken from its manufacturer's certificate chain."""

    lfdi: str
    manufacturer: str
    serial: str
    chain: tuple[bytes, ...]
    manufactured_at_s: int


class CertificateOrder(msgspec.Struct, frozen=True):
    """One certificate to be issued.

    Attributes
    ----------
    name : the meter's, see `member_name`
    public_key : DER SubjectPublicKeyInfo to be certified
    meter, consent : of an enrolment
    renews : of a renewal: the SHA-256 of the certificate that it replaces
    """

    nonce: Nonce
    name: str
    public_key: bytes
    meter: MeterFacts | None = None
    consent: Consent | None = None
    renews: bytes | None = None


class IssuedCertificate(msgspec.Struct, frozen=True):
    """A certificate with the proof that the log holds it."""

    chain: tuple[bytes, ...]
    leaf_index: int
    audit_path: tuple[bytes, ...]
    head: TreeHead


def member_name(lfdi: str) -> str:
    """Return the pseudonym under which a meter acts; its party is `organisation.<this>`."""
    return f"meter-{lfdi}"


class Issuers:
    """One organisation's issuing authorities.

    Parameters
    ----------
    authorities : at least one, in the order in which they took over
    days : how long a meter's certificate is valid
    """

    def __init__(self, authorities: Sequence[Authority], *, days: int = CLIENT_DAYS) -> None:
        self._by_id: Final = {issuer_id(each): each for each in authorities}
        self.current: Final = authorities[-1]
        self.current_id: Final = issuer_id(self.current)
        self.organisation: Final = self.current.organisation
        self.roots: Final = frozenset(each.chain[-1] for each in authorities)
        self._begins_s = parse(self.current.certificate).not_before_s
        self._days = days

    def certify(self, lfdi: str, public_key: bytes, *, now_s: int) -> tuple[bytes, ...]:
        """Issue a meter's operational certificate, and return its chain."""
        return self.current.certify_client(
            VerifyingKey.from_spki(public_key),
            member_name(lfdi),
            role=METER_ROLE,
            attributes={"lfdi": lfdi},
            not_before_s=max(now_s - BACKDATE_S, self._begins_s),
            days=self._days,
        )

    def find(self, of: bytes) -> Authority | None:
        """Return the issuing CA with this ID, or None if the service does not have it."""
        return self._by_id.get(of)

    def ids(self) -> tuple[bytes, ...]:
        """Return the IDs of all issuing CAs, with the current one last."""
        return tuple(self._by_id)


def issuer_id(authority: Authority) -> bytes:
    """Return the SHA-256 of an authority's certificate."""
    return sha256(authority.certificate).digest()


MAX_BATCH: Final = 64
MAX_WAITING: Final = 512
GATHER_S: Final = 0.025
"""The pause that lets orders accumulate under load, since a batch of any size takes some milliseconds."""

Outcome = IssuedCertificate | IdentityError
Write = Callable[[Sequence[CertificateOrder], int], list[Outcome]]
"""A function that stores a batch of orders at a given time, and returns their outcomes once durable."""


class IssuanceQueue:
    """Queues certificate orders, one per meter, and writes them in batches. Use it on one event loop."""

    def __init__(
        self,
        write: Write,
        written: Callable[[int], None] = lambda _: None,
        *,
        clock: Callable[[], float] = time.time,
    ) -> None:
        self._write = write
        self._written = written
        self._clock = clock
        self._waiting: list[tuple[CertificateOrder, asyncio.Future[IssuedCertificate]]] = []
        self._writer: asyncio.Task[None] | None = None

    def __len__(self) -> int:
        return len(self._waiting)

    async def issue(self, order: CertificateOrder) -> IssuedCertificate:
        """Return the certificate once it is durable; raise the reason if there is none."""
        if any(order.name == waiting.name for waiting, _ in self._waiting):
            raise TooOften(limit="one certificate of a meter at a time", retry_after_s=0.2)
        if len(self._waiting) >= MAX_WAITING:
            raise Busy(limit=MAX_WAITING)
        answer: asyncio.Future[IssuedCertificate] = asyncio.get_running_loop().create_future()
        self._waiting.append((order, answer))
        if self._writer is None:
            self._writer = asyncio.create_task(self._write_all())
        return await answer

    async def settle(self) -> None:
        """Wait until all queued orders have been written."""
        while self._writer is not None:
            await asyncio.wait([self._writer])

    async def _write_all(self) -> None:
        try:
            while self._waiting:
                batch, self._waiting = self._waiting[:MAX_BATCH], self._waiting[MAX_BATCH:]
                await self._write_batch(batch)
                if len(batch) > 1:
                    await asyncio.sleep(GATHER_S)
        finally:
            self._writer = None

    async def _write_batch(
        self, batch: "list[tuple[CertificateOrder, asyncio.Future[IssuedCertificate]]]"
    ) -> None:
        orders = [order for order, _ in batch]
        try:
            outcomes = await asyncio.to_thread(self._write, orders, int(self._clock()))
        except Exception as error:  # noqa: BLE001 - raised again for each caller
            outcomes = [error] * len(batch)  # type: ignore[list-item]
        for (_, answer), outcome in zip(batch, outcomes, strict=True):
            if answer.cancelled():
                continue
            if isinstance(outcome, IssuedCertificate):
                answer.set_result(outcome)
            else:
                answer.set_exception(outcome)
        self._written(len(batch))
