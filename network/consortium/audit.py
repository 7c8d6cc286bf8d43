"""Verifies a network's chain by checking and replaying every block from a trusted genesis.

The replay is the application of a node, called as its engine calls it, over a scratch store. So what it
answers is what the engine must have stored, and what it stores is what the node must have.
"""

from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

import msgspec

from chaincode.api.errors import ChaincodeError
from chaincode.api.records import MalformedRecord as MalformedState
from network.abci import abci_pb2 as abci
from network.application.application import Application
from network.application.rules import RuleBook
from network.block_records import TABLES, oldest_height
from network.chain.block import (
    Block,
    Misbehaviour,
    Offence,
    SignedBlock,
    TxResult,
    misbehaviours,
    results_hash,
)
from network.chain.encoding import NS_PER_S
from network.chain.errors import HeightMissing
from network.chain.genesis import ConsensusParams, Genesis
from network.chain.verify import Tip
from network.cometbft.adapter import GenesisDiffers, LedgerApplication
from network.cometbft.chain_reader import ChainReader
from network.cometbft.engine_process import inspect_stores
from network.cometbft.rpc import RpcClient
from network.consortium.layout import NodeFolder
from network.replay import LedgerRejected, Progress, Replay, Scratch, Verified, open_scratch, require_trusted
from network.state.history import read_version
from network.state.store import Store
from network.state.views import Snapshot

KINDS = {
    Offence.DUPLICATE_VOTE: abci.MISBEHAVIOR_TYPE_DUPLICATE_VOTE,
    Offence.LIGHT_CLIENT_ATTACK: abci.MISBEHAVIOR_TYPE_LIGHT_CLIENT_ATTACK,
}


def audit_node(
    folder: NodeFolder,
    *,
    genesis_hash: bytes | None = None,
    rules: RuleBook | None = None,
    progress: Progress = lambda _done, _all: None,
    checkpoint: Path | None = None,
) -> Verified:
    """Verify the chain in a stopped node's folder, or in a copy of that folder.

    Raises
    ------
    LedgerRejected : names the first difference
    HeightMissing : the node does not have the chain from its start: take an archive node
    CheckpointUnusable : the folder of the `checkpoint`, from which it goes on, cannot be used
    NodeUnreadable, EngineMissing, FolderError : it cannot be read
    """
    genesis = folder.genesis()
    require_trusted(genesis, genesis_hash)
    with (
        inspect_stores(folder.engine_data_path, folder.genesis_path) as client,
        _stored_state(folder.state_path) as state,
    ):
        return _audit(ChainReader(client), genesis, state, rules, progress, checkpoint)


def audit_rpc(
    address: str,
    *,
    genesis_hash: bytes | None = None,
    rules: RuleBook | None = None,
    progress: Progress = lambda _done, _all: None,
    checkpoint: Path | None = None,
) -> Verified:
    """Verify the chain that a running node's RPC gives, up to its last block when asked.

    Raises
    ------
    LedgerRejected : names the first difference
    HeightMissing : the node does not have the chain from its start: take an archive node
    CheckpointUnusable : the folder of the `checkpoint`, from which it goes on, cannot be used
    RpcUnavailable : it does not answer
    """
    with RpcClient(address) as client:
        reader = ChainReader(client)
        genesis = reader.genesis()
        require_trusted(genesis, genesis_hash)
        return _audit(reader, genesis, None, rules, progress, checkpoint)


def _audit(
    reader: ChainReader,
    genesis: Genesis,
    state: Snapshot | None,
    rules: RuleBook | None,
    progress: Progress,
    checkpoint: Path | None,
) -> Verified:
    last = reader.last_height()
    stored_height = _height_of(state)
    if stored_height > last:
        raise LedgerRejected(
            height=stored_height, what=f"the node has a state of it, but blocks to {last} only"
        )
    with open_scratch(genesis, checkpoint) as scratch:
        replay = _NetworkReplay(genesis, reader, scratch, rules, last_height=last)
        replay.require_same_history(last)
        if stored_height < replay.height:  # behind the checkpoint, as after a kill
            state = None
        replay.run(stored_height, progress=lambda done, _: progress(done, last))
        if state is not None and stored_height:
            _require_unpruned(state, replay.compared_height)
            replay.compare(state)
        if 0 < stored_height == last - 1:
            replay.discarded_height = last
        replay.run(last, progress)
        return replay.finish(*(() if state is not None else ("the node's own state",)), *replay.not_stored)


def _require_unpruned(state: Snapshot, compared_height: int) -> None:
    """Raise `HeightMissing` if the node has pruned results that are newer than the checkpoint."""
    if compared_height and (oldest_height(state) or 0) > compared_height + 1:
        raise HeightMissing(compared_height + 1, "its results are pruned; take an archive node")


def _results(reader: ChainReader, first: int, last: int) -> Iterator[abci.ResponseFinalizeBlock | None]:
    """Read results; None for a last block that the node had stored and not executed when it was killed."""
    yield from reader.results(first, last - 1)
    try:
        yield next(reader.results(last, last))
    except HeightMissing:
        yield None


class _NetworkReplay(Replay):
    """A replay that reads blocks, commits and results from a node's RPC."""

    def __init__(
        self,
        genesis: Genesis,
        reader: ChainReader,
        scratch: Scratch,
        rules: RuleBook | None,
        *,
        last_height: int,
    ) -> None:
        application = Application(scratch.store, rules)
        self._node = LedgerApplication(application, scratch.store, genesis)
        try:
            self._node.init_chain(_init_request(genesis))
        except (GenesisDiffers, MalformedState, ChaincodeError) as error:
            raise LedgerRejected(height=0, what=f"genesis: {error}") from error
        info = application.info()  # the engine takes the version of the rules from the application
        params = msgspec.structs.replace(genesis.params, app_version=info.rules_version)
        start = msgspec.structs.replace(Tip.of_genesis(genesis, app_hash=info.app_hash), params=params)
        super().__init__(genesis, scratch, start)
        self._blocks = reader.blocks(max(self.height, genesis.initial_height), last_height)
        self._results = _results(reader, self.tip.height, last_height)
        self._has_events: bool | None = None
        self.discarded_height = 0
        """A block that the node will execute again, as after a rollback, so its old results do not count."""

    @property
    def not_stored(self) -> tuple[str, ...]:
        """What the node does not store, so that nothing could be compared."""
        return ("events",) if self._has_events is False else ()

    def read(self, height: int) -> SignedBlock:  # noqa: ARG002 - the node is read in order
        """Return the next block."""
        return next(self._blocks)

    def execute(self, signed: SignedBlock) -> Tip:
        """Execute a block as CometBFT did, and compare the result with the stored one."""
        header = signed.block.header
        stored = next(self._results)
        answer = self._node.finalize_block(_finalize_request(signed.block))
        if stored is not None and header.height != self.discarded_height:
            self._compare(header.height, stored, answer)
        self._node.commit(abci.RequestCommit())
        updates = {each.pub_key.ed25519: each.power for each in answer.validator_updates}
        return self.tip.after(
            header,
            signed.block_id,
            app_hash=answer.app_hash,
            results_hash=results_hash(_hashed(each) for each in answer.tx_results),
            next_validators=self.tip.next_validators.updated(updates),
            params=_params_after(self.tip.params, answer.consensus_param_updates),
        )

    def _compare(
        self, height: int, stored: abci.ResponseFinalizeBlock, again: abci.ResponseFinalizeBlock
    ) -> None:
        """Compare CometBFT's stored results with those of the replay, ignoring log messages."""
        if len(stored.tx_results) != len(again.tx_results):
            what = f"{len(stored.tx_results)} results are stored for {len(again.tx_results)} transactions"
            raise LedgerRejected(height=height, what=what)
        if self._has_events is None and _events(again):  # the first events show if the node stores any
            self._has_events = bool(_events(stored))
        for index, (found, wanted) in enumerate(zip(stored.tx_results, again.tx_results, strict=True)):
            if _agreed(found) != _agreed(wanted):
                what = f"transaction {index} has another result: executing it again gives {wanted.data!r}"
                raise LedgerRejected(height=height, what=what)
        if _events(stored) != (_events(again) if self._has_events else []):
            raise LedgerRejected(height=height, what="its events are not those of executing it again")
        if _changes(stored) != _changes(again):
            what = "state root, validators or parameters after it are not those of executing it again"
            raise LedgerRejected(height=height, what=what)


def _init_request(genesis: Genesis) -> abci.RequestInitChain:
    return abci.RequestInitChain(
        chain_id=genesis.chain_id,
        time=genesis.genesis_time.to_message(),
        validators=[
            abci.ValidatorUpdate(pub_key=abci.PublicKey(ed25519=each.public_key), power=each.power)
            for each in genesis.validator_set.validators
        ],
        app_state_bytes=genesis.app_state,
        initial_height=genesis.initial_height,
    )


def _finalize_request(block: Block) -> abci.RequestFinalizeBlock:
    header = block.header
    votes = [
        abci.VoteInfo(
            validator=abci.Validator(address=each.validator_address),
            block_id_flag=abci.BlockIDFlag.ValueType(each.flag),
        )
        for each in block.last_commit.signatures
    ]
    return abci.RequestFinalizeBlock(
        txs=block.txs,
        decided_last_commit=abci.CommitInfo(votes=votes),
        misbehavior=[_misbehaviour(found) for each in block.evidence for found in misbehaviours(each)],
        hash=header.hash,
        height=header.height,
        time=header.time.to_message(),
        next_validators_hash=header.next_validators_hash,
        proposer_address=header.proposer_address,
    )


def _misbehaviour(offence: Misbehaviour) -> abci.Misbehavior:
    return abci.Misbehavior(
        type=KINDS[offence.kind],
        validator=abci.Validator(address=offence.address, power=offence.power),
        height=offence.height,
        time=offence.time.to_message(),
        total_voting_power=offence.total_power,
    )


def _hashed(result: abci.ExecTxResult) -> TxResult:
    return TxResult(result.code, result.data, result.gas_wanted, result.gas_used)


def _agreed(result: abci.ExecTxResult) -> tuple[TxResult, str]:
    return _hashed(result), result.codespace


def _events(answer: abci.ResponseFinalizeBlock) -> list[list[abci.Event]]:
    """Return the block's own events and those of each transaction; an empty list if there are no events."""
    found = [list(answer.events), *(list(each.events) for each in answer.tx_results)]
    return found if any(found) else []


def _changes(answer: abci.ResponseFinalizeBlock) -> tuple[object, ...]:
    return answer.app_hash, list(answer.validator_updates), answer.consensus_param_updates


def _params_after(params: ConsensusParams, updates: abci.ConsensusParams) -> ConsensusParams:
    """Return the parameters of the next block; the parts that are not named stay as they are."""
    changes: dict[str, int] = {}
    if updates.HasField("block"):
        changes |= {"block_max_bytes": updates.block.max_bytes, "block_max_gas": updates.block.max_gas}
    if updates.HasField("evidence"):
        age = updates.evidence.max_age_duration
        changes |= {
            "evidence_max_age_blocks": updates.evidence.max_age_num_blocks,
            "evidence_max_age_ns": age.seconds * NS_PER_S + age.nanos,
            "evidence_max_bytes": updates.evidence.max_bytes,
        }
    if updates.HasField("version"):
        changes["app_version"] = updates.version.app
    return msgspec.structs.replace(params, **changes)


@contextmanager
def _stored_state(path: Path) -> Iterator[Snapshot | None]:
    """Yield a view of a node's own state; None if the folder has only blocks."""
    with ExitStack() as stack:
        if not (path / "data.mdb").exists():
            yield None
            return
        store = stack.enter_context(Store(path, tables=TABLES, read_only=True))
        yield stack.enter_context(store.snapshot())


def _height_of(state: Snapshot | None) -> int:
    version = None if state is None else read_version(state)
    return 0 if version is None else version.height
