"""Execution of one block: what the engine hands over, and the results."""

from collections import defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from time import thread_time

import msgspec

from chaincode.api.context import Block, Caller, Context, Event, Position, Scheduled
from chaincode.api.contract import Contract, Kind
from chaincode.api.errors import ChaincodeError
from chaincode.api.execution import LEDGER, MISTAKES, Outcome, Status, execute, refused, run_timers
from chaincode.api.plugin_share import PluginShare
from chaincode.api.recall import Recall
from chaincode.api.records import Record
from chaincode.api.state import Overlay
from chaincode.api.versions import BUILT_IN_TIMERS_KEPT, PLUGINS_SHARE_BLOCKS
from chaincode.governance.consensus import ConsensusLimits, Misbehaviour, rules_at
from chaincode.lost_timers import restore_lost_timers
from chaincode.registry.membership import MembershipRefusal
from network.application.admission import Admission, SeenTransaction, forget_expired_ids, remember_id
from network.application.salts import is_home, lacks_secret, write_secret
from network.transactions import SignedTransaction
from wattloom.logs import log


class LedgerFacts(Record, frozen=True, kw_only=True):
    """The ledger's own record under `ledger:facts`, which holds its chain ID."""

    chain_id: str


@dataclass(frozen=True, slots=True)
class Info:
    """The application's last committed height, with its state root, block time and rules version.

    The time is 0 before the genesis, and where a snapshot was taken over and no block has followed yet.
    """

    height: int
    app_hash: bytes
    chain_id: str
    block_time_s: int
    rules_version: int


@dataclass(frozen=True, slots=True)
class DecidedBlock:
    """A decided block: transactions in order, and the facts that every validator agrees on.

    `hash` is the block's own. `misbehaviour` is what evidence in the block proves of validators. `signers`
    are the addresses of those whose votes for the block before stand in it; None without validators.
    `takes_up_rules` is the version with which a solo ledger goes on from this block.
    """

    height: int
    time_s: int
    hash: bytes
    transactions: Sequence[bytes]
    misbehaviour: Sequence[Misbehaviour] = ()
    signers: Sequence[bytes] | None = None
    takes_up_rules: int | None = None


class LedgerEvent(msgspec.Struct, frozen=True):
    """An event with the transaction that caused it; the id is empty where the ledger acted by itself."""

    tx_id: bytes
    event: Event


@dataclass(frozen=True, slots=True)
class BlockResult:
    """The result of executing a block: an outcome per transaction, the events, and the new state root.

    `validator_updates` are the new powers of validators, by public key, where the block changed them (0: it
    signs no more); `limits` and `rules_version` hold from the next block on. `time_s` is what contracts took
    for its time, and `executed_under` is the version of its own rules.
    """

    tx_ids: list[bytes]
    outcomes: list[Outcome]
    events: list[LedgerEvent]
    app_hash: bytes
    rules_version: int
    time_s: int
    validator_updates: dict[bytes, int] = field(default_factory=dict)
    limits: ConsensusLimits | None = None
    executed_under: int = 1


Delivered = tuple[bytes, Outcome]
"""A transaction's ID and outcome. The ID is empty if the bytes could not be decoded."""


class BlockExecution:
    """Executes a block. All writes go to `overlay`; a refused transaction leaves only its id."""

    def __init__(
        self, contracts: Mapping[str, Contract], admission: Admission, overlay: Overlay, block: Block
    ) -> None:
        self._contracts = contracts
        self._admission = admission
        self._overlay = overlay
        self._block = block
        self._machine_s = block.machine_s(block.time_s)
        self._overruns = set[str]() if block.rules_version < PLUGINS_SHARE_BLOCKS else None
        self._lacks_secret = lacks_secret(overlay, block.rules_version)
        self.plugin_share = PluginShare()
        self.plugin_cpu_s: defaultdict[str, list[float]] = defaultdict(list)
        """The CPU time of each call of a plug-in, by function. It must never decide a result."""
        self.events: list[LedgerEvent] = []
        self.deleted_timers: list[Scheduled] = []
        """The built-in timers that have failed under rules which do not keep them."""

    def run(self, raws: Sequence[bytes]) -> list[Delivered]:
        """Run due timers and the transactions, and forget ids whose validity has passed."""
        self._run_timers()
        delivered = [self._deliver(index, raw) for index, raw in enumerate(raws)]
        forget_expired_ids(self._overlay, block_time_s=self._machine_s)
        return delivered

    def _run_timers(self) -> None:
        height = self._block.height
        plugins = [name for name, contract in self._contracts.items() if contract.is_plugin]
        keeps_timers = self._block.rules_version >= BUILT_IN_TIMERS_KEPT
        if keeps_timers and rules_at(self._overlay, height - 1).version < BUILT_IN_TIMERS_KEPT:
            restore_lost_timers(self._overlay, plugins, height=height)
        for due, outcome in run_timers(self._contracts, self._overlay, self._block):
            if outcome.status is not Status.OK:
                log.error("timer failed", function=due.function, height=height, reason=outcome.log)
                if not keeps_timers and due.function.partition(":")[0] not in plugins:
                    self.deleted_timers.append(due)
            self._note(b"", outcome)

    def _deliver(self, index: int, raw: bytes) -> Delivered:
        try:
            tx = self._admission.read(raw)
        except ChaincodeError as error:
            return b"", refused(error)
        outcome = self._execute(index, tx)
        if outcome.code in MISTAKES:
            log.error(
                "contract bug",
                function=tx.function,
                height=self._block.height,
                tx_id=tx.tx_id.hex(),
                reason=outcome.log,
            )
        self._note(tx.tx_id, outcome)
        return tx.tx_id, outcome

    def _execute(self, index: int, tx: SignedTransaction) -> Outcome:
        block = self._block
        trial = Overlay(self._overlay)
        try:
            client = self._admission.judge(
                trial, tx, chain_id=block.chain_id, time_s=self._machine_s, rules_version=block.rules_version
            )
        except MembershipRefusal as error:
            outcome = refused(error)  # recorded, so it stays refused if the signer rejoins
            _remember(self._overlay, tx, outcome)
            return outcome
        except ChaincodeError as error:
            return refused(error)
        trial.merge_into(self._overlay)  # a certificate's first use stays, whatever the contract says
        if self._lacks_secret and not is_home(client):
            write_secret(self._overlay, tx.raw)
            self._lacks_secret = False
        position = Position(height=block.height, index=index)
        ctx = context_of(
            self._overlay,
            block,
            position,
            client.caller(),
            tx,
            overruns=self._overruns,
            plugin_share=self.plugin_share,
        )
        began_s = thread_time()
        steps_before = self.plugin_share.steps
        outcome = execute(self._contracts, ctx, tx.function, tx.arguments, kind=Kind.TRANSACTION)
        if self.plugin_share.steps > steps_before:
            self.plugin_cpu_s[tx.function].append(thread_time() - began_s)
        _remember(self._overlay, tx, outcome)
        return outcome

    def _note(self, tx_id: bytes, outcome: Outcome) -> None:
        self.events += [LedgerEvent(tx_id, event) for event in outcome.events]


def context_of(
    overlay: Overlay,
    block: Block,
    position: Position,
    caller: Caller,
    tx: SignedTransaction,
    *,
    read_only: bool = False,
    recall: Recall | None = None,
    overruns: set[str] | None = None,
    plugin_share: PluginShare | None = None,
) -> Context:
    """Return the context of a signed call; the contract is set when it is resolved."""
    return Context(
        contract=LEDGER,
        block=block,
        position=position,
        caller=caller,
        tx_id=tx.tx_id.hex(),
        overlay=overlay,
        read_only=read_only,
        recall=recall,
        overruns=overruns,
        plugin_share=plugin_share,
    )


def _remember(overlay: Overlay, tx: SignedTransaction, outcome: Outcome) -> None:
    seen = SeenTransaction(status=outcome.status, code=outcome.code)
    remember_id(overlay, seen, valid_until_s=tx.valid_until_s, tx_id=tx.tx_id)
