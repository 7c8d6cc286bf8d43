"""A home's client for the hold nodes of a term. It asks all nodes at once, and waits for a quorum."""

import asyncio
from collections.abc import Sequence
from contextlib import suppress
from typing import Any, Final

import grpc
from msgspec.structs import replace

from chaincode.api import ChaincodeError
from chaincode.api.records import MalformedRecord, decode, encode
from chaincode.escrow.records import Held, HoldNode, SignedCommitment, Term, Vote
from chaincode.escrow.statements import commitment_id, hold_statement, verify_commitment, verify_votes
from chaincode.existence.errors import ProofRefused
from identity.errors import IdentityRejected
from identity.signatures import VerifyingKey
from market.holds import holds_pb2 as wire
from market.holds.errors import HoldError, NodeRefused, NodeSilent, NotHeld, PurseSpoiled
from market.holds.holds_pb2_grpc import HoldNodeStub
from market.holds.tls import NAME, certificate_of
from wattloom.rpc.border import reason_of

TIMEOUT_S: Final = 10.0
OPTIONS: Final = (("grpc.ssl_target_name_override", NAME), ("grpc.enable_http_proxy", 0))

AGAIN: Final = {grpc.StatusCode.UNAVAILABLE, grpc.StatusCode.RESOURCE_EXHAUSTED}
"""Status codes of temporary failures, after which the call may be retried later or at another node."""
LATE_S: Final = 1.0
"""Grace period for slower nodes before a home disconnects, s."""


class NodeConnection:
    """A lazy connection to one hold node, whose TLS certificate must be signed by its key on the ledger."""

    def __init__(self, node: HoldNode) -> None:
        self.name = node.organisation
        self.public_key = node.public_key
        self._node = node
        self._key = VerifyingKey(node.public_key)
        self._channel: grpc.aio.Channel | None = None
        self._turn = asyncio.Lock()

    async def call(self, method: str, request: Any) -> Any:  # noqa: ANN401 - the method's own messages
        """Call a method. May raise `NodeSilent` or `NodeRefused`."""
        channel = await self._connected()
        try:
            return await getattr(HoldNodeStub(channel), method)(request, timeout=TIMEOUT_S)
        except asyncio.CancelledError:
            task = asyncio.current_task()
            if task is None or task.cancelling():
                raise
            raise NodeSilent(f"{self.name}: the connection was closed after another call failed") from None
        except grpc.aio.AioRpcError as error:
            sentence = f"{self.name}: {error.details()}"
            code = reason_of(error)
            if code and error.code() not in AGAIN:
                raise NodeRefused(code, sentence) from error
            if not code:
                await self.close()  # a node that has started again shows another certificate
            raise NodeSilent(sentence) from error

    async def answers(self) -> bool:
        """Tell whether a server with the node's key is at its address."""
        try:
            await self._connected()
        except HoldError:
            return False
        return True

    def verify(self, signature: bytes, statement: bytes) -> None:
        """Raise `NodeRefused` unless the node has signed the statement."""
        try:
            self._key.verify(signature, statement)
        except IdentityRejected as error:
            raise NodeRefused("NO_VOTE", f"{self.name}: {error}") from error

    async def close(self) -> None:
        """Disconnect; the next call connects again."""
        channel, self._channel = self._channel, None
        if channel is not None:
            await channel.close()

    async def _connected(self) -> grpc.aio.Channel:
        async with self._turn:
            if self._channel is None:
                node = self._node
                pem = await asyncio.to_thread(certificate_of, node.address, node.public_key)
                credentials = grpc.ssl_channel_credentials(pem)
                self._channel = grpc.aio.secure_channel(node.address, credentials, options=OPTIONS)
            return self._channel


class HoldNodes:
    """The calls that need the votes of one term's nodes; `nodes` are in the order of the term."""

    def __init__(self, chain_id: str, term: Term, nodes: Sequence[NodeConnection]) -> None:
        self._chain_id = chain_id
        self.term = term
        self._nodes = nodes
        self._late: set[asyncio.Task[Vote]] = set()

    async def wait_for_late_votes(self) -> None:
        """Give slower nodes a moment to learn of the last commitments."""
        if self._late:
            await asyncio.wait(self._late, timeout=LATE_S)

    async def hold(self, wanted: Held, before: Sequence[Held]) -> Held:
        """Collect a quorum of votes for a commitment, and return it. Calls to slower nodes continue.

        Parameters
        ----------
        before : the certificates of all earlier numbers, lowest first; a node is sent what it lacks

        Raises
        ------
        NotHeld : fewer than a quorum have signed; asking again is safe
        PurseSpoiled : a node has another commitment of this number
        """
        statement = hold_statement(commitment_id(self._chain_id, wanted.commitment))
        usual = wire.HoldRequest(held=encode(wanted), before=[encode(each) for each in before[-1:]])
        asked = {
            asyncio.create_task(self._vote(place, wanted, before, statement, usual))
            for place in range(len(self._nodes))
        }
        votes: list[Vote] = []
        failures: list[HoldError] = []
        while asked and len(votes) < self.term.quorum:
            done, asked = await asyncio.wait(asked, return_when=asyncio.FIRST_COMPLETED)
            for answer in done:
                try:
                    votes.append(answer.result())
                except HoldError as error:
                    failures.append(error)
        for answer in asked:
            self._late.add(answer)
            answer.add_done_callback(self._forget)
        if len(votes) < self.term.quorum:
            raise next((each for each in failures if isinstance(each, PurseSpoiled)), None) or NotHeld(
                f"{len(votes)} of {len(self._nodes)} hold nodes have signed, quorum is {self.term.quorum}: "
                + "; ".join(dict.fromkeys(map(str, failures)))
            )
        return replace(wanted, votes=sorted(votes, key=lambda vote: vote.node))

    async def _vote(
        self, place: int, wanted: Held, before: Sequence[Held], statement: bytes, request: wire.HoldRequest
    ) -> Vote:
        """Return a node's vote, after sending it the certificates that it lacks."""
        node = self._nodes[place]
        while True:
            answer = await node.call("Hold", request)
            match answer.WhichOneof("outcome"):
                case "signature":
                    node.verify(answer.signature, statement)
                    return Vote(node=place, signature=answer.signature)
                case "conflict":
                    raise self._spoiled(wanted, answer.conflict)
            if not 0 < answer.lacks <= len(before) - len(request.before):
                raise NodeRefused(
                    "LACKS", f"{node.name}: lacks certificate {answer.lacks}, which it was sent"
                )
            missing = [encode(each) for each in before[answer.lacks - 1 :]]
            request = wire.HoldRequest(held=request.held, before=missing)

    def _spoiled(self, wanted: Held, conflict: bytes) -> HoldError:
        """Return `PurseSpoiled` if `conflict` proves that the number was signed twice, else `NodeRefused`."""
        mine = wanted.commitment
        lie = NodeRefused("NO_CONFLICT", "a hold node claims a conflict without proof")
        try:
            other = decode(conflict, SignedCommitment)
            verify_commitment(
                self._chain_id, other.commitment, public_key=wanted.public_key, signature=other.signature
            )
        except (MalformedRecord, ChaincodeError):
            return lie
        if other.commitment == mine or other.commitment.number != mine.number:
            return lie
        return PurseSpoiled(
            f"commitment {mine.number} of {mine.purse} was signed twice, by a copy of this wallet: the purse "
            "can be reclaimed after its term"
        )

    def _forget(self, task: asyncio.Task[Vote]) -> None:
        self._late.discard(task)
        if not task.cancelled():
            task.exception()  # marks it as seen: nobody waits for it

    async def recover(self, request: wire.RecoverRequest) -> list[Held]:
        """Return the commitments of a purse that a quorum of nodes knows, with votes where one has them.

        Raises
        ------
        NotHeld : fewer than a quorum have answered
        """
        answers = await asyncio.gather(
            *(node.call("Recover", request) for node in self._nodes), return_exceptions=True
        )
        found = [each for each in answers if isinstance(each, wire.RecoverResponse)]
        if len(found) < self.term.quorum:
            raise NotHeld(
                f"{len(found)} of {len(self._nodes)} hold nodes answer, the quorum is {self.term.quorum}"
            )
        known: dict[int, Held] = {}
        for raw in (each for answer in found for each in answer.held):
            with suppress(MalformedRecord, ChaincodeError):  # ignore invalid data from a lying node
                held = self._genuine(decode(raw, Held), request)
                if held.votes or held.commitment.number not in known:
                    known[held.commitment.number] = held
        return [known[number] for number in sorted(known)]

    def _genuine(self, held: Held, request: wire.RecoverRequest) -> Held:
        """Verify the purse's signature on a recovered commitment, and its votes if any; return it."""
        commitment = held.commitment
        if commitment.purse != request.purse:
            raise ProofRefused(reason="OTHER_PURSE", sentence="the commitment belongs to another purse")
        verify_commitment(self._chain_id, commitment, public_key=request.public_key, signature=held.signature)
        if held.votes:
            verify_votes(self._chain_id, held, self.term)
        return held

    async def proofs(self, held: Held) -> dict[str, wire.ProveHoldResponse]:
        """Fetch each node's proof that its recorded Merkle root includes a commitment, by organisation."""
        request = wire.ProveHoldRequest(held=encode(held))
        answers = await asyncio.gather(
            *(node.call("ProveHold", request) for node in self._nodes), return_exceptions=True
        )
        return {
            node.name: answer
            for node, answer in zip(self._nodes, answers, strict=True)
            if isinstance(answer, wire.ProveHoldResponse)
        }
