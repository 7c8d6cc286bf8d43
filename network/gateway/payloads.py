"""Checks the payloads that clients send beside their transactions, and lets queries wait for payloads."""

import asyncio
from collections.abc import Awaitable, Callable
from hashlib import sha256
from time import monotonic
from typing import Final

from chaincode.api.errors import ChaincodeError
from chaincode.api.private import MAX_VALUE_BYTES, SALT_BYTES, payload_id_of
from network.engine import Engine
from network.gateway.errors import BadRequest, Fetching, MemberBusy, NotAReader
from network.private.keeper import MAX_AWAITED_PER_MEMBER, PayloadKeeper, PayloadState, TooManyAwaited
from network.transactions import SignedTransaction
from network.wire import gateway_pb2 as wire

QUERY_WAIT_S: Final = 3.0
"""How long a query waits for payloads. After ten seconds without an answer, a client asks another gateway."""

_POLL_S: Final = 0.05


def payload_status(engine: Engine, payload_id: str) -> wire.PayloadStatusResponse:
    """Tell whose private data a node holds, and what has become of one payload."""
    keeper = engine.payloads
    return wire.PayloadStatusResponse(
        organisation=keeper.declared_for(),
        reads_for_all=engine.name == "solo",
        state=keeper.state(payload_id),
    )


def store_payload(
    engine: Engine, request: wire.StorePayloadRequest, tx: SignedTransaction, member: str
) -> None:
    """Store a payload that belongs to a checked transaction; this waits for the disk.

    Raises
    ------
    BadRequest, NotAReader, MemberBusy, InvalidArgument : nothing was stored
    """
    keeper = engine.payloads
    if not SALT_BYTES < len(request.payload) <= SALT_BYTES + MAX_VALUE_BYTES:
        raise BadRequest(field="payload", reason=f"is a salt and a value of at most {MAX_VALUE_BYTES} bytes")
    contract = tx.function.partition(":")[0]
    payload_id = payload_id_of(
        contract, tx.creator.hex(), request.readers, sha256(request.payload).hexdigest()
    )
    if not engine.is_plugin_call(tx) or payload_id.encode() not in tx.arguments:
        raise BadRequest(field="payload", reason="belongs to no private field of this call of a plug-in")
    if strangers := set(request.readers).difference(keeper.members()):
        raise BadRequest(
            field="readers", reason=f"names {min(strangers)[:64]!a}, which is no organisation here"
        )
    own = payload_status(engine, "")
    if not own.reads_for_all and own.organisation not in request.readers:
        raise NotAReader(readers=request.readers)
    try:
        keeper.accept(payload_id, request.payload, member=member, tx=tx)
    except TooManyAwaited:
        raise MemberBusy(limit=MAX_AWAITED_PER_MEMBER) from None


async def answer_with_payloads(
    keeper: PayloadKeeper, run: Callable[[], Awaitable[tuple[bytes, int]]], missed: set[str]
) -> tuple[bytes, int]:
    """Run a query, and run it again once the node has fetched the payloads that the run has put in `missed`.

    An event reaches a reader before the payload does. The query waits here, so that it occupies no worker.
    """
    deadline_s = monotonic() + QUERY_WAIT_S
    while True:
        missed.clear()
        try:
            answer = await run()
        except ChaincodeError:
            if await _wait_for_payloads(keeper, missed, deadline_s):
                continue
            if any(map(keeper.is_expected, missed)):
                raise Fetching from None
            raise
        # A contract may have caught the refusal, and answered without the value.
        if not await _wait_for_payloads(keeper, missed, deadline_s):
            return answer


async def _wait_for_payloads(keeper: PayloadKeeper, missed: set[str], deadline_s: float) -> bool:
    """Tell whether one of the missed payloads has arrived in time."""
    for payload_id in missed:
        while monotonic() < deadline_s and keeper.is_expected(payload_id):
            if keeper.state(payload_id) is PayloadState.HELD:
                return True
            await asyncio.sleep(_POLL_S)
    return False
