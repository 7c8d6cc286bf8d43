"""Adapts the ledger application to ABCI 2.0, by converting between protobuf messages and plain values."""

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from importlib.metadata import version

from google.protobuf.timestamp_pb2 import Timestamp

from chaincode.api.execution import Status
from chaincode.api.records import decode
from chaincode.genesis import GenesisState
from chaincode.governance.consensus import Misbehaviour, Offence
from network.abci import AbciApplication
from network.abci import abci_pb2 as wire
from network.application.application import Application
from network.application.execution import BlockResult, DecidedBlock
from network.application.salts import result_salt
from network.block_records import make_record, read_genesis_hash, write_genesis_hash, write_record
from network.chain.genesis import Genesis
from network.cometbft.answers import answer_query, block_response, outcome_of
from network.cometbft.idle import IdleController, is_marker
from network.engine import NewBlock
from network.pause import Pause
from network.state.store import Store
from network.state.views import Batch
from network.wire.ledger_pb2 import BlockRecord
from wattloom.logs import log

PAUSE_BLOCKS = 2
"""The longest wait for more transactions before a proposal, in block durations; a client replies faster."""

TX_FRAMING_BYTES = 6
"""The most bytes that CometBFT adds to each transaction in a block, for the field number and length."""


class GenesisDiffers(Exception):
    """The engine starts from another genesis document than the one in the node's folder."""


@dataclass(frozen=True, slots=True)
class _Finalized:
    height: int
    result: BlockResult
    record: BlockRecord


class LedgerApplication(AbciApplication):
    """The application of one node.

    Parameters
    ----------
    indexes_events : whether results carry events, which the engine then stores and indexes
    announce : is called with each block once it is committed, in the thread of the consensus connection
    rest : judges markers and late transactions by this node's clock; without it block time alone counts
    """

    def __init__(
        self,
        application: Application,
        store: Store,
        genesis: Genesis,
        *,
        indexes_events: bool = True,
        announce: Callable[[NewBlock], None] = lambda _: None,
        rest: IdleController | None = None,
    ) -> None:
        self._application = application
        self._store = store
        self._genesis = genesis
        self._indexes_events = indexes_events
        self._announce = announce
        self._rest = rest
        self._pause = Pause(blocks=PAUSE_BLOCKS)
        self._finalized: _Finalized | None = None

    def info(self, request: wire.RequestInfo) -> wire.ResponseInfo:
        """Return the last committed height, state root and rules version."""
        info = self._application.info()
        return wire.ResponseInfo(
            data="wattloom",
            version=version("wattloom"),
            app_version=info.rules_version if info.height else self._genesis.params.app_version,
            last_block_height=info.height,
            last_block_app_hash=info.app_hash if info.height else b"",
        )

    def init_chain(self, request: wire.RequestInitChain) -> wire.ResponseInitChain:
        """Write the genesis state; after a crash before the first block the engine asks again."""
        state = decode(self._genesis.app_state, GenesisState)
        self._require_same_genesis(request, state)
        if read_genesis_hash(self._store) is None:
            with self._store.batch() as batch:
                self._application.init_chain(
                    chain_id=request.chain_id, time_s=request.time.seconds, app_state=state, batch=batch
                )
                write_genesis_hash(batch, self._genesis.hash)
        return wire.ResponseInitChain(app_hash=self._application.info().app_hash)

    def query(self, request: wire.RequestQuery) -> wire.ResponseQuery:
        """Answer an ABCI query from the engine or from a third-party client."""
        return answer_query(self._application, request)

    def check_tx(self, request: wire.RequestCheckTx) -> wire.ResponseCheckTx:
        """Check a transaction against committed state; admit a marker only if this node wants a block."""
        if self._rest and is_marker(request.tx):
            if self._rest.admits(request.tx):
                return wire.ResponseCheckTx()
            return wire.ResponseCheckTx(code=Status.REFUSED, log="this node wants no such block")
        try:
            tx = self._application.check(request.tx)
        except Exception as error:  # noqa: BLE001 - a transaction must never end the node
            outcome = outcome_of(error)
            return wire.ResponseCheckTx(
                code=outcome.status, data=outcome.data, log=outcome.log, codespace=outcome.code
            )
        # Waiting calls of plug-ins may fill the engine's offer, so they must leave this list to the others.
        if request.type != wire.CHECK_TX_TYPE_RECHECK or not self._application.is_plugin_call(tx):
            self._pause.note_arrival(tx)
        if self._rest:
            self._rest.arrivals.note(request.tx)
        return wire.ResponseCheckTx()

    def prepare_proposal(self, request: wire.RequestPrepareProposal) -> wire.ResponsePrepareProposal:
        """Choose a proposal's transactions from the mempool and from those that arrive in the pause."""
        raws: Sequence[bytes] = list(dict.fromkeys([*request.txs, *self._pause.wait()]))
        if self._rest:
            raws = self._rest.arrivals.timely(raws, time_s=_exact_s(request.time))
        raws = self._application.pace_encoded(raws)
        room_bytes = request.max_tx_bytes - TX_FRAMING_BYTES * len(raws)
        chosen, _ = self._application.prepare(raws, time_s=request.time.seconds, max_bytes=room_bytes)
        return wire.ResponsePrepareProposal(txs=chosen)

    def process_proposal(self, request: wire.RequestProcessProposal) -> wire.ResponseProcessProposal:
        """Refuse a proposal that an honest proposer would not have made."""
        self._pause.note_proposal()
        if self._rest:
            self._rest.arrivals.note_proposal(time_s=_exact_s(request.time))
        if (refusal := self._application.process(request.txs, time_s=request.time.seconds)) is not None:
            return _reject(request, code=refusal.code, reason=str(refusal))
        if self._rest and self._rest.arrivals.refuses(
            request.txs, time_s=_exact_s(request.time), validators=len(request.proposed_last_commit.votes)
        ):
            return _reject(request, code="LATE", reason="a transaction came long after the block's time")
        return wire.ResponseProcessProposal(status=wire.ResponseProcessProposal.PROPOSAL_STATUS_ACCEPT)

    def finalize_block(self, request: wire.RequestFinalizeBlock) -> wire.ResponseFinalizeBlock:
        """Execute a decided block."""
        block = DecidedBlock(
            height=request.height,
            time_s=request.time.seconds,
            hash=request.hash,
            transactions=request.txs,
            misbehaviour=_misbehaviour(request.misbehavior),
            signers=[
                vote.validator.address
                for vote in request.decided_last_commit.votes
                if vote.block_id_flag != wire.BLOCK_ID_FLAG_ABSENT
            ],
        )
        rules_before = self._application.info().rules_version
        result = self._application.finalize(block)
        self._finalized = _Finalized(request.height, result, make_record(block, result))
        response = block_response(result, rules_before=rules_before, with_events=self._indexes_events)
        for tx_result, raw in zip(response.tx_results, request.txs, strict=True):
            tx_result.gas_wanted, tx_result.gas_used = result_salt(raw, result.executed_under)
        return response

    def commit(self, request: wire.RequestCommit) -> wire.ResponseCommit:
        """Make the block's state durable, and notify the engine's followers."""
        done = self._finalized
        if done is None:
            raise RuntimeError("commit without a finalized block")
        with self._store.batch() as batch:
            self._application.commit(batch)
            write_record(batch, done.height, done.record)
            retained = self.forget(batch, done.height)
        self._finalized = None
        self._pause.note_commit(done.result.tx_ids)
        self.after_commit(done.height)
        self._announce(NewBlock.of(done.height, done.record, done.result))
        return wire.ResponseCommit(retain_height=retained)

    def forget(self, batch: Batch, height: int) -> int:
        """Remove old records after this height; return the height below which the engine may prune, or 0."""
        return 0

    def after_commit(self, height: int) -> None:
        """Run after a block is durably committed; subclasses may override this hook."""

    def _require_same_genesis(self, request: wire.RequestInitChain, state: GenesisState) -> None:
        """Refuse an engine that was given another genesis, or a genesis whose validators have no seats."""
        if request.chain_id != self._genesis.chain_id:
            chains = f"{request.chain_id!r}, not {self._genesis.chain_id!r}"
            raise GenesisDiffers(f"the engine's chain is {chains}")
        if decode(request.app_state_bytes, GenesisState) != state:
            raise GenesisDiffers("the engine's genesis has another app_state")
        seats = {seat.public_key for seat in state.validators}
        if seats != {update.pub_key.ed25519 for update in request.validators}:
            raise GenesisDiffers("the genesis names other validators than its app_state has seats for")


def _exact_s(time: Timestamp) -> float:
    return time.seconds + time.nanos / 1e9


def _reject(request: wire.RequestProcessProposal, **why: str) -> wire.ResponseProcessProposal:
    log.warning("proposal refused", height=request.height, proposer=request.proposer_address.hex(), **why)
    return wire.ResponseProcessProposal(status=wire.ResponseProcessProposal.PROPOSAL_STATUS_REJECT)


def _misbehaviour(found: Iterable[wire.Misbehavior]) -> list[Misbehaviour]:
    kinds = {
        wire.MISBEHAVIOR_TYPE_DUPLICATE_VOTE: Offence.DUPLICATE_VOTE,
        wire.MISBEHAVIOR_TYPE_LIGHT_CLIENT_ATTACK: Offence.LIGHT_CLIENT_ATTACK,
    }
    return [
        Misbehaviour(
            kind=kinds[each.type],
            address=each.validator.address,
            height=each.height,
            time_s=each.time.seconds,
            total_power=each.total_voting_power,
        )
        for each in found
    ]
