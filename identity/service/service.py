"""The methods of `wattloom.identity.v1.Identity`, with their rate limits and metrics."""

import asyncio
import math
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from time import perf_counter
from typing import Final, ParamSpec, Protocol, TypeVar
from weakref import WeakValueDictionary

from prometheus_client import CollectorRegistry, Counter, Gauge, Histogram
from prometheus_client.process_collector import ProcessCollector
from sqlalchemy.exc import SQLAlchemyError

from identity.device_chains import authority_names
from identity.digests import LFDI_BYTES
from identity.service import barring, blind_signing, lookups
from identity.service.announcements import Publisher
from identity.service.enrolment import Terms, judge_enrolment, judge_renewal, require_id, require_length
from identity.service.errors import LedgerSilent, ManufacturerRemoved, NotServed, TooOften
from identity.service.issuance import CertificateOrder, IssuanceQueue, IssuedCertificate, member_name
from identity.service.nonces import Challenges
from identity.service.outbox import Outbox
from identity.service.register import Register
from identity.service.revocation import CrlKeeper, judge_listing, judge_revocation, require_accepted, revoke
from identity.transparency_log import TreeHead
from identity.wire import identity_pb2 as wire
from wattloom.rpc.calls import CALL, Turns
from wattloom.rpc.rates import RateLimiter
from wattloom.rpc.server import BUCKETS_S

MAX_REQUEST_BYTES: Final = 64 * 1024
READERS: Final = 2
"""How many of the event loop's threads, at least five, serve lists and the log at a time."""

P = ParamSpec("P")
R = TypeVar("R")


@dataclass(frozen=True, slots=True)
class Limits:
    """The rate limits, call limit and shutdown timeout of an identity service.

    Attributes
    ----------
    per_second, burst : calls that change or challenge, of one address: how many go on, and at once
    idle_calls : calls that wait for their callers, or whose callers are not judged yet
    grace_s : how long calls in hand may take to end when the service stops
    """

    per_second: float = 20.0
    burst: int = 100
    idle_calls: int = 2_048
    grace_s: float = 5.0


class Host(Protocol):
    """The interface to the market, for an identity service that runs inside the market's process."""

    async def admit(self, lfdi: str, present: lookups.PresentCertificate | None) -> None:
        """Raise `ServiceRefusal` unless a meter may get a certificate in place of its present one."""
        ...

    async def deliver(self, request: wire.DeliverRequest) -> wire.DeliverResponse:
        """Take a meter's reading or tree. May raise `ServiceRefusal`."""
        ...

    async def sign_receipts(self, request: wire.SignReceiptsRequest) -> wire.SignReceiptsResponse:
        """Take a meter's report, and return its open requests for receipts. May raise `ServiceRefusal`."""
        ...

    async def witness_key(self, lfdi: bytes) -> bytes | None:
        """Return a witness meter's public key from the ledger; it may belong to another organisation."""
        ...


class Metrics:
    """The counters of one service, in a registry of their own."""

    def __init__(self, *, waiting: Callable[[], int], unpublished: Callable[[], int]) -> None:
        self.registry = CollectorRegistry()
        ProcessCollector(registry=self.registry)
        self.calls = Counter(
            "wattloom_identity_calls",
            "Calls ended, by method and gRPC status code.",
            ["method", "code"],
            registry=self.registry,
        )
        self.issued = Counter(
            "wattloom_identity_issued", "Certificates issued, by kind.", ["kind"], registry=self.registry
        )
        self.revoked = Counter(
            "wattloom_identity_revoked", "Certificates revoked by registrars.", registry=self.registry
        )
        self.batch = Histogram(
            "wattloom_identity_batch_orders",
            "Certificates in one durable write.",
            buckets=(1, 2, 4, 8, 16, 32, 64),
            registry=self.registry,
        )
        self._seconds = Histogram(
            "wattloom_identity_issue_seconds",
            "Time from a judged request to its durable certificate.",
            buckets=BUCKETS_S,
            registry=self.registry,
        )
        self._gauge("wattloom_identity_waiting_orders", "Judged and not written yet.", waiting)
        self._gauge(
            "wattloom_identity_unpublished", "Announcements that the ledger does not know yet.", unpublished
        )

    @contextmanager
    def issuing(self, kind: str) -> Iterator[None]:
        """Count and time one certificate, unless it is refused."""
        started = perf_counter()
        yield
        self.issued.labels(kind).inc()
        self._seconds.observe(perf_counter() - started)

    def _gauge(self, name: str, words: str, read: Callable[[], int]) -> None:
        def value() -> float:
            try:
                return read()
            except SQLAlchemyError:  # the other metrics must still tell that the database is away
                return math.nan

        Gauge(name, words, registry=self.registry).set_function(value)


class IdentityService:
    """The identity service of one register. It runs on one event loop, and calls the database in threads.

    Parameters
    ----------
    terms : which meters are accepted
    publisher : asks the ledger whether a registrar's certificate is still valid; without a publisher, only
        the certificate's dates are checked
    host : admits meters and receives their deliveries; without a host, witnesses must be enrolled here
    clock : the time by which the ledger judges certificates, Unix seconds
    """

    def __init__(
        self,
        register: Register,
        terms: Terms,
        outbox: Outbox,
        crls: CrlKeeper,
        limits: Limits,
        publisher: Publisher | None,
        *,
        host: Host | None = None,
        clock: Callable[[], float] | None = None,
    ) -> None:
        self._host = host
        self._clock = clock
        self._register = register
        self.terms = terms
        self._outbox = outbox
        self._crls = crls
        self._publisher = publisher
        self._challenges = Challenges(register.secret())
        self._limits = limits
        self._limiter = RateLimiter(per_second=limits.per_second, burst=limits.burst)
        self._turns = WeakValueDictionary[str, Turns]()
        self._queue = IssuanceQueue(register.write, self._written, clock=self._now_s)
        self._readers = asyncio.Semaphore(READERS)
        self.metrics = Metrics(waiting=lambda: len(self._queue), unpublished=outbox.waiting)

    async def Challenge(self, request: wire.ChallengeRequest) -> wire.ChallengeResponse:  # noqa: N802 - the method's name
        """Return a nonce, and the other fields that a meter must sign to enrol."""
        self._limit_rate()
        registration = await self._registration(request.lfdi) if request.lfdi else None
        nonce, expires_at_s = self._challenges.make(now_s=self._now_s())
        return wire.ChallengeResponse(
            nonce=nonce,
            expires_at_s=expires_at_s,
            chain_id=self.terms.chain_id,
            organisation=self.terms.organisation,
            registration=bytes.fromhex(registration or ""),
        )

    async def Enrol(self, request: wire.EnrolRequest) -> wire.EnrolResponse:  # noqa: N802
        """Give a genuine meter its certificate."""
        self._limit_rate()
        order = judge_enrolment(request, self._challenges, self.terms, now_s=self._now_s())
        await self._admit(order)
        with self.metrics.issuing("enrol"):
            issued = await self._queue.issue(order)
        return wire.EnrolResponse(issued=_issued(issued))

    async def Renew(self, request: wire.RenewRequest) -> wire.RenewResponse:  # noqa: N802
        """Give an enrolled meter its next certificate."""
        self._limit_rate()
        require_id("certificate_id", request.certificate_id)
        present = await asyncio.to_thread(
            lookups.certificate, self._register.database, request.certificate_id
        )
        order = judge_renewal(request, present, self._challenges, now_s=self._now_s())
        await self._admit(order)
        with self.metrics.issuing("renew"):
            issued = await self._queue.issue(order)
        return wire.RenewResponse(issued=_issued(issued))

    async def Revoke(self, request: wire.RevokeRequest) -> wire.RevokeResponse:  # noqa: N802
        """Revoke a certificate."""
        self._limit_rate()
        roots = self._register.issuers.roots
        now_s = self._now_s()
        permit = judge_revocation(request, self._challenges, roots, now_s=now_s)
        await require_accepted(permit.actor, self._publisher)
        await asyncio.to_thread(revoke, self._register.database, permit, now_s=now_s)
        self._outbox.wake()
        self.metrics.revoked.inc()
        return wire.RevokeResponse(revoked_at_s=now_s)

    async def Bar(self, request: wire.BarRequest) -> wire.BarResponse:  # noqa: N802
        """Bar a meter from enrolling, or lift the bar."""
        self._limit_rate()
        now_s = self._now_s()
        permit = barring.check_bar(request, self._challenges, self._register.issuers.roots, now_s=now_s)
        await require_accepted(permit.actor, self._publisher)
        answer = await asyncio.to_thread(barring.apply_bar, self._register.database, permit, now_s=now_s)
        if answer.revoked_certificate_id:
            self._outbox.wake()
            self.metrics.revoked.inc()
        return answer

    async def List(self, request: wire.ListRequest) -> wire.ListResponse:  # noqa: N802
        """List issued certificates."""
        self._limit_rate()
        roots = self._register.issuers.roots
        now_s = self._now_s()
        permit = judge_listing(request, self._challenges, roots, now_s=now_s)
        await require_accepted(permit.actor, self._publisher)
        return await self._read(lookups.listing, self._register.database, permit, now_s=now_s)

    async def GetCRL(self, request: wire.GetCRLRequest) -> wire.GetCRLResponse:  # noqa: N802
        """Return the newest list of revoked certificates."""
        wanted = request.issuer_id or self._register.issuers.current_id
        require_id("issuer_id", wanted)
        der, next_update_s = await self._read(self._crls.newest, wanted, now_s=self._now_s())
        return wire.GetCRLResponse(crl=der, next_update_s=next_update_s)

    async def GetLogRoot(self, _request: wire.GetLogRootRequest) -> wire.GetLogRootResponse:  # noqa: N802
        """Return the log's newest head."""
        head = await self._read(self._register.head, now_s=self._now_s())
        key = self._register.log_key.public_key.spki
        return wire.GetLogRootResponse(tree_head=_head(head), log_key=key)

    async def GetEntries(self, request: wire.GetEntriesRequest) -> wire.GetEntriesResponse:  # noqa: N802
        """Return entries of the log."""
        limit = lookups.page_size(request.limit)
        found = await self._read(lookups.entries, self._register.database, request.first_index, limit)
        return wire.GetEntriesResponse(entries=found)

    async def ProveInclusion(self, request: wire.ProveInclusionRequest) -> wire.ProveInclusionResponse:  # noqa: N802
        """Return the proof that a certificate is in the log."""
        require_id("certificate_id", request.certificate_id)
        return await self._read(lookups.inclusion, self._register, request)

    async def ProveConsistency(self, request: wire.ProveConsistencyRequest) -> wire.ProveConsistencyResponse:  # noqa: N802
        """Prove that the log has only grown."""
        return await self._read(lookups.consistency, self._register, request)

    async def RequestExistence(  # noqa: N802 - the method's name
        self, request: wire.RequestExistenceRequest
    ) -> wire.RequestExistenceResponse:
        """Ask one witness for one blind signature."""
        self._limit_rate()
        (answer,) = await self._ask_witnesses([request])
        return wire.RequestExistenceResponse(blind_signature=answer)

    async def AskWitnesses(self, request: wire.AskWitnessesRequest) -> wire.AskWitnessesResponse:  # noqa: N802
        """Ask for several blind signatures."""
        self._limit_rate()
        return wire.AskWitnessesResponse(blind_signatures=await self._ask_witnesses(request.questions))

    async def SignExistence(self, request: wire.SignExistenceRequest) -> wire.SignExistenceResponse:  # noqa: N802
        """Take blind signatures, and return open requests."""
        self._limit_rate()
        asked = await asyncio.to_thread(
            blind_signing.submit_blind_signatures,
            self._register.database,
            request,
            self._challenges,
            now_s=self._now_s(),
            witness_key=await self._witness_key(request.lfdi),
        )
        return wire.SignExistenceResponse(asked=asked)

    async def Deliver(self, request: wire.DeliverRequest) -> wire.DeliverResponse:  # noqa: N802
        """Pass a signed reading or tree to the market."""
        self._limit_rate()
        if self._host is None:
            raise NotServed
        return await self._host.deliver(request)

    async def SignReceipts(self, request: wire.SignReceiptsRequest) -> wire.SignReceiptsResponse:  # noqa: N802
        """Pass a meter's receipts to the market, and return the market's requests for more."""
        self._limit_rate()
        if self._host is None:
            raise NotServed
        require_length("lfdi", request.lfdi, LFDI_BYTES)
        return await self._host.sign_receipts(request)

    async def _admit(self, order: CertificateOrder) -> None:
        lfdi = order.name.removeprefix(member_name(""))
        if self._publisher is not None:
            if order.meter is None:
                names = [await asyncio.to_thread(lookups.manufacturer_of, self._register.database, lfdi)]
            else:  # the members may have voted out a CA below the one that this service trusts
                names = authority_names(order.meter.chain)
                names = names[: names.index(order.meter.manufacturer) + 1]
            answers = await asyncio.gather(*map(self._publisher.is_removed, names))
            for name, is_removed in zip(names, answers, strict=True):
                if is_removed:
                    raise ManufacturerRemoved(manufacturer=name)
        if self._host is not None:
            present = await asyncio.to_thread(lookups.present_certificates, self._register.database, lfdi)
            await self._host.admit(lfdi, present.get(lfdi))

    async def _ask_witnesses(self, asked: Sequence[wire.RequestExistenceRequest]) -> list[bytes]:
        blind_signing.check_questions(asked)
        on_ledger = set()
        for request in asked:
            if await self._witness_key(request.witness) is None:
                break  # the caller is not verified yet, so it may cause only one query that finds nothing
            on_ledger.add(request.witness)
        database = self._register.database
        now_s = self._now_s()
        return await asyncio.to_thread(
            blind_signing.request_blind_signatures, database, asked, now_s=now_s, on_ledger=on_ledger
        )

    async def _witness_key(self, lfdi: bytes) -> bytes | None:
        return await self._host.witness_key(lfdi) if self._host and len(lfdi) == LFDI_BYTES else None

    def _now_s(self) -> int:
        return int(time.time() if self._clock is None else self._clock())

    async def _read(self, read: Callable[P, R], *arguments: P.args, **options: P.kwargs) -> R:
        """Run a long read in a thread, with at most one per client address and a few in total.

        This leaves threads for other calls. Even if one client sends a thousand reads, a monitor waits for
        only one of them.
        """
        turns = self._turns.setdefault(CALL.get().host, Turns())
        async with turns.next(), self._readers:
            return await asyncio.to_thread(read, *arguments, **options)

    async def _registration(self, lfdi: bytes) -> str | None:
        """Return a meter's registration, or None if the meter is new or the ledger does not answer."""
        require_length("lfdi", lfdi, LFDI_BYTES)
        try:
            return await self._publisher.registration(lfdi.hex()) if self._publisher is not None else None
        except LedgerSilent:
            return None

    def _limit_rate(self) -> None:
        """Raise `TooOften` if the caller's address has called too often."""
        wait_s = self._limiter.take(CALL.get().host)
        if wait_s:
            raise TooOften(limit=f"{self._limits.per_second:g} calls per second", retry_after_s=wait_s)

    async def settle(self) -> None:
        """Return once nothing is being issued any more."""
        await self._queue.settle()

    def _written(self, orders: int) -> None:
        self.metrics.batch.observe(orders)
        self._outbox.wake()


def _issued(issued: IssuedCertificate) -> wire.Issued:
    return wire.Issued(
        chain=issued.chain,
        leaf_index=issued.leaf_index,
        tree_head=_head(issued.head),
        audit_path=issued.audit_path,
    )


def _head(head: TreeHead) -> wire.TreeHead:
    return wire.TreeHead(
        tree_size=head.tree_size,
        root_hash=head.root_hash,
        timestamp_s=head.timestamp_s,
        signature=head.signature,
    )
