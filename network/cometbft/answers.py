"""The application's answers in ABCI's form: a block's results with indexed events, and queries.

`/store/<store>/key`   a value of the state with its proof; `data` is the key (stores: `state_path`)
`/evaluate`            a signed query of a contract; `data` is the transaction
`/time`                the ledger's time by this node, Unix seconds in decimal digits
`/p2p/filter/...`      whether a peer may connect
"""

import re

import msgspec

from chaincode.api.context import Event
from chaincode.api.errors import ChaincodeError
from chaincode.api.execution import Outcome, Status, failed, refused
from chaincode.governance.consensus import ConsensusLimits
from network.abci import abci_pb2 as wire
from network.application.application import Application
from network.application.execution import BlockResult
from network.engine import ProofUnavailable
from network.state.buckets import MAX_KEY_BYTES
from network.state.errors import HeightUnavailable, KeyAbsent
from wattloom.logs import log

TRANSACTION = "wattloom.transaction"
"""The event type added to every transaction. Its `id` is Wattloom's ID, not CometBFT's transaction hash."""

MAX_INDEXED_CHARS = 128
"""Longer event attributes are not indexed: nobody searches for them, and they would bloat the index."""


def block_response(
    executed: BlockResult, *, rules_before: int, with_events: bool
) -> wire.ResponseFinalizeBlock:
    """Return the answer to FinalizeBlock; events are not hashed, so a node may leave them out."""
    by_transaction: dict[bytes, list[Event]] = {}
    for happened in executed.events if with_events else ():
        by_transaction.setdefault(happened.tx_id, []).append(happened.event)
    response = wire.ResponseFinalizeBlock(
        validator_updates=[
            wire.ValidatorUpdate(pub_key=wire.PublicKey(ed25519=key), power=power)
            for key, power in executed.validator_updates.items()
        ],
        consensus_param_updates=_params(executed, rules_before),
        app_hash=executed.app_hash,
    )
    # Parts are written in their places: protobuf copies a finished message into each one around it.
    for event in by_transaction.pop(b"", ()):
        _write_event(response.events.add(), event)
    for tx_id, outcome in zip(executed.tx_ids, executed.outcomes, strict=True):
        sentence = outcome.log if outcome.status is Status.REFUSED else ""
        result = response.tx_results.add(
            code=outcome.status, data=outcome.data, log=sentence, codespace=outcome.code
        )
        if with_events:
            result.events.add(type=TRANSACTION).attributes.add(key="id", value=tx_id.hex(), index=True)
        for event in by_transaction.get(tx_id, ()):
            _write_event(result.events.add(), event)
    return response


_decode_fields = msgspec.json.Decoder(dict[str, object]).decode


def _write_event(written: wire.Event, event: Event) -> None:
    """Write an event as `contract.name`: one indexed attribute per plain field, and its payload whole."""
    written.type = f"{event.contract}.{event.name}"
    add = written.attributes.add
    fields = _decode_fields(event.payload) if event.payload.startswith(b"{") else {}
    for name, value in fields.items():
        if isinstance(value, str | int) and len(text := str(value)) <= MAX_INDEXED_CHARS:
            add(key=name, value=text, index=True)
    add(key="payload", value=event.payload.decode(), index=False)


def _params(executed: BlockResult, rules_before: int) -> wire.ConsensusParams | None:
    """Return the consensus parameter updates of a block, or None if there are none."""
    if executed.limits is None and executed.rules_version == rules_before:
        return None
    params = wire.ConsensusParams()
    if executed.rules_version != rules_before:
        params.version.app = executed.rules_version
    if executed.limits is not None:
        _set_limits(params, executed.limits)
    return params


def _set_limits(params: wire.ConsensusParams, limits: ConsensusLimits) -> None:
    params.block.max_bytes = limits.block_max_bytes
    params.block.max_gas = -1
    params.evidence.max_age_num_blocks = limits.evidence_max_age_blocks
    params.evidence.max_age_duration.seconds = limits.evidence_max_age_s
    params.evidence.max_bytes = limits.evidence_max_bytes


_STORE = re.compile(r"/store/([A-Za-z_][A-Za-z0-9_]*)\.[0-9a-f]{4}/key")
_PEER_ID = re.compile(r"/p2p/filter/id/([0-9a-f]{40})")
_PEER_ADDRESS = "/p2p/filter/addr/"


class UnknownQuery(ChaincodeError):
    """The application answers no query under this path."""

    code = "UNKNOWN_QUERY"

    def __init__(self, *, path: str) -> None:
        sentence = "no query has this path: ask /store/<store>/key or /evaluate"
        super().__init__(sentence, path=path[:MAX_KEY_BYTES])


class PeerNotAdmitted(ChaincodeError):
    """The consortium admits listed observers only, and this node is not among them."""

    code = "PEER_NOT_ADMITTED"

    def __init__(self, *, node_id: str) -> None:
        super().__init__(f"the node {node_id} is not admitted: propose it by governance", node_id=node_id)


def outcome_of(error: Exception) -> Outcome:
    """Convert any exception to an outcome for the caller, and log it unless it is a refusal."""
    if isinstance(error, ChaincodeError):
        return refused(error)
    outcome = failed(error)
    log.error("the application failed on a call from outside", reason=outcome.log)
    return outcome


def answer_query(application: Application, request: wire.RequestQuery) -> wire.ResponseQuery:
    """Answer a query; a refusal has a code, its canonical JSON as value, and a sentence."""
    try:
        if request.path == "/evaluate":
            data, height = application.evaluate(request.data)
            return wire.ResponseQuery(value=data, height=height)
        if request.path == "/time":
            return wire.ResponseQuery(value=b"%d" % application.time_s())
        if request.path.startswith(_PEER_ADDRESS):
            return wire.ResponseQuery()  # peers are filtered by node ID, not by address
        if peer := _PEER_ID.fullmatch(request.path):
            return _admit(application, peer[1])
        if store := _STORE.fullmatch(request.path):
            return _prove(application, store[1], request)
        raise UnknownQuery(path=request.path)
    except Exception as error:  # noqa: BLE001 - a question must never end the node
        outcome = outcome_of(error)
        return wire.ResponseQuery(
            code=outcome.status,
            value=outcome.data,
            log=outcome.log,
            codespace=outcome.code,
            height=request.height,
        )


def _admit(application: Application, node_id: str) -> wire.ResponseQuery:
    if not application.admits_observer(node_id):
        raise PeerNotAdmitted(node_id=node_id)
    return wire.ResponseQuery()


def _prove(application: Application, contract: str, request: wire.RequestQuery) -> wire.ResponseQuery:
    """Prove a value at the requested height, or by default at the newest whose root is in a header."""
    height = request.height or application.info().height - 1
    try:
        proof = application.prove(contract, request.data.decode(), height=height)
    except (HeightUnavailable, KeyAbsent, UnicodeDecodeError) as error:
        raise ProofUnavailable(reason=str(error)) from error
    ops = wire.ProofOps.FromString(proof.encode())
    return wire.ResponseQuery(key=request.data, value=proof.value, proof_ops=ops, height=proof.height)
