"""The committed state of the ledger, and the checks of a signed call against it."""

import time
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass

from chaincode.api.context import MarketClock
from chaincode.api.contract import Contract, Kind
from chaincode.api.errors import ChaincodeError, InvalidArgument, UnknownFunction
from chaincode.api.execution import LEDGER, earliest_timer_s, resolve
from chaincode.api.records import decode
from chaincode.api.state import Overlay, Reader
from chaincode.api.versions import PLUGINS_GUARDED, PLUGINS_ISOLATED
from chaincode.genesis import CLOCK
from chaincode.governance import consensus
from chaincode.governance.consensus import ConsensusLimits
from chaincode.governance.records import Rules
from chaincode.governance.rules import planned_rules
from chaincode.governance.seats import governance_of
from chaincode.plugins.guard import GuardedPlugin
from chaincode.plugins.trial.runner import can_be_tried
from chaincode.registry.errors import CertificateExpired, ClientRevoked
from chaincode.registry.membership import Client, admit, find_client, pretend_membership
from network.application import rules as rule_books
from network.application.admission import Admission
from network.application.execution import LedgerFacts
from network.application.rules import RuleBook, open_state
from network.state.proofs import StateProof
from network.state.store import META, Store
from network.transactions import MAX_VALIDITY_S, READING, SignedTransaction

PLANNED_PAIR_S = 4
"""While new rules wait for their height, the ledger makes two blocks at this interval, s, to reach it."""

BLOCK_TIME = b"application/block_time_s"
"""The key of the last block's time. It is outside the state, so that an empty block keeps the state root."""


@dataclass(frozen=True, slots=True)
class CommittedFacts:
    """Cached facts of the committed state that every call needs; `rules` are those of the next block.

    `due_s` is what `CommittedState.due_s` returns.
    """

    chain_id: str
    block_time_s: int
    rules: Rules
    clock: MarketClock | None
    due_s: int | None = None

    def time_of(self, time_s: int) -> int:
        """Convert a block's time to the time that contracts see, which differs on a test clock."""
        return time_s if self.clock is None else self.clock.market_s(time_s)


class CommittedState:
    """The part of `Application` that only reads, and that any thread may use at any time.

    An engine that rests sets `rested_until_s`; see `time_s`. Each block replaces `facts` as a whole, so read
    it once if you need several facts of the same block. A network's node sets `operator`; see `_for_reading`.
    """

    def __init__(self, store: Store, rules: RuleBook | None) -> None:
        self.rules = rules or rule_books.installed_rules()
        self.store = store
        self.world = open_state(store, self.rules)
        self.admission = Admission()
        self.facts = self._read_facts()
        self.rested_until_s: Callable[[], int] = lambda: 0
        self.operator = ""
        self.load_payload: Callable[[str], bytes | None] = lambda _: None

    @contextmanager
    def overlay(self) -> Iterator[Overlay]:
        """Yield a writable overlay on the committed state, and close its snapshot even on an error."""
        with self.store.snapshot() as snapshot:
            yield Overlay(self.world.reader(snapshot))

    def due_s(self) -> int | None:
        """Return the block time at which timers or planned rules next need a block; None if never."""
        return self.facts.due_s

    def time_s(self) -> int:
        """Return the ledger's time: the last block's, or later if no block has been needed since.

        It follows the clock while the ledger is idle, and stops while a block is overdue. On a network it is
        only this node's view, so no permanent refusal depends on it.
        """
        rested_s = self.rested_until_s()  # first: a block that comes in between may bring a timer
        facts = self.facts
        if not facts.block_time_s:
            return 0
        return max(facts.block_time_s, rested_s if facts.due_s is None else min(rested_s, facts.due_s - 1))

    def market_clock(self) -> MarketClock | None:
        """Return the adjustable clock of a test ledger; None if contracts use real time."""
        return self.facts.clock

    def next_rules(self) -> Rules:
        """Return the rules of the next block, whether this software knows them or not."""
        return self.facts.rules

    def next_contracts(self) -> Mapping[str, Contract]:
        """Return the contracts that the next block is executed under. May raise `WrongRules`."""
        return self.rules.contracts(self.facts.rules)

    def is_plugin_call(self, tx: SignedTransaction) -> bool:
        """Tell whether a transaction calls a member's own contract."""
        return tx.function.partition(":")[0] in self.facts.rules.plugins

    def contracts_to_try(self) -> Mapping[str, Contract] | None:
        """Return the next block's contracts, or None if it has no plug-ins or its rules have no trial."""
        rules = self.facts.rules
        return self.next_contracts() if rules.plugins and rules.version >= PLUGINS_ISOLATED else None

    def needs_trial(self, tx: SignedTransaction) -> bool:
        """Tell whether a transaction or a query must run in a worker."""
        if not self.is_plugin_call(tx):
            return False
        contracts = self.contracts_to_try()
        return contracts is not None and can_be_tried(contracts, tx.function)

    def find_client(self, creator: bytes) -> Client | None:
        """Return the client of a certificate or an agent's key; None before its first transaction."""
        with self.overlay() as overlay:
            return find_client(overlay, creator)

    def prove(self, contract: str, key: str, *, height: int) -> StateProof:
        """Return a value of the state at a height with its proof up to that height's root."""
        return self.world.prove(contract, key, height=height)

    def limits(self) -> ConsensusLimits | None:
        """Return the consensus limits set by vote; None if those of the genesis still apply."""
        with self.store.snapshot() as snapshot:
            return consensus.consensus_params(self.world.reader(snapshot))

    def admits_observer(self, node_id: str) -> bool:
        """Tell whether a node may connect, by its id in the engine's network (40 hex digits)."""
        with self.store.snapshot() as snapshot:
            return consensus.observer_admitted(self.world.reader(snapshot), node_id)

    def refused_peers(self, node_ids: Iterable[str]) -> set[str]:
        """Return those of some nodes that may not connect."""
        with self.store.snapshot() as snapshot:
            return consensus.refused_observers(self.world.reader(snapshot), node_ids)

    def anybody_may_follow(self) -> bool:
        """Tell whether the members have opened the ledger to everybody."""
        with self.store.snapshot() as snapshot:
            return consensus.anybody_may_follow(self.world.reader(snapshot))

    def identify_reader(self, raw: bytes) -> SignedTransaction:
        """Decode and authenticate a member's signed read request, or raise its refusal."""
        tx = self.admission.read(raw)
        if tx.function != READING:
            raise InvalidArgument(reason=f"a reader signs {READING}, this is {tx.function[:80]!a}")
        with self.overlay() as overlay:
            self.judge_question(overlay, tx)
        return tx

    def require_member(self, tx: SignedTransaction) -> Client:
        """Return the member who signed; raise a `MembershipRefusal` if it is no member any more."""
        with self.overlay() as overlay:
            return admit(
                self._for_reading(overlay),
                tx.creator,
                tx.certificates,
                at_s=self.time_s(),
                rules_version=self.facts.rules.version,
            )

    def lasting_refusal(self, tx: SignedTransaction) -> ChaincodeError | None:
        """Return the refusal that proves a transaction never was or will be executed; None if unsure.

        Admission looks for the id before it looks at the certificate, and a certificate's revocation or end
        is never undone. All else may be: a home authorises its agent again, a party returns to its earlier
        certificate, an organisation is voted back in.
        """
        facts = self.facts
        with self.overlay() as overlay:
            known = find_client(overlay, tx.creator)
            if known is not None and known.mandate is not None:
                return None
            try:
                self._judge_signer(overlay, tx, time_s=facts.block_time_s)
            except ClientRevoked as refusal:
                return refusal
            except CertificateExpired as refusal:
                return None if known is None else refusal  # another chain may still introduce it
            except ChaincodeError:
                return None
        return None

    def judge(self, overlay: Overlay, tx: SignedTransaction, *, kind: Kind, time_s: int) -> Client:
        """Return the calling client after all checks that are possible without running the function."""
        try:
            contract, name = resolve(self.next_contracts(), tx.function)
            function = contract.find(name, kind=kind)
        except UnknownFunction as unknown:
            self._mention_plan(unknown, overlay, tx.function.partition(":")[0])
            raise
        if kind is Kind.QUERY:
            client = self.judge_question(overlay, tx)
        else:
            client = self._judge_signer(overlay, tx, time_s=time_s)
        rules_version = self.facts.rules.version
        if not isinstance(contract, GuardedPlugin) or rules_version < PLUGINS_GUARDED:
            function.admit(client.caller(), tx.arguments)
        elif rules_version < PLUGINS_ISOLATED:
            contract.admit(function, client.caller(), tx.arguments, overlay, height=self.world.height)
        else:
            function.admit_caller(client.caller())  # decoding could take any time, so a worker does it
        return client

    def _mention_plan(self, unknown: UnknownFunction, overlay: Overlay, plugin: str) -> None:
        """Add to a refusal's sentence that a version of the plug-in is about to begin. No block holds it."""
        plan = planned_rules(governance_of(overlay), self.world.height + 1)
        if plan is not None and plan.plugins.get(plugin) != self.facts.rules.plugins.get(plugin):
            begins = f"{plugin} {plan.plugins[plugin]} begins with block {plan.from_height}"
            unknown.args = (f"{unknown} yet: {begins}, and the ledger is at block {self.world.height}",)

    def judge_question(self, overlay: Overlay, tx: SignedTransaction) -> Client:
        """Authenticate a query, allowing for a ledger whose time is far behind the clock."""
        time_s = self.time_s()
        latest_s = max(time_s, int(time.time())) + MAX_VALIDITY_S
        return self._judge_signer(self._for_reading(overlay), tx, time_s=time_s, latest_s=latest_s)

    def _for_reading(self, overlay: Overlay) -> Overlay:
        """Return a query's overlay, in which the node's operator is a member even if it has been removed.

        Its own node has no later blocks, and its homes still need proofs of their old bills.
        """
        if self.operator:
            pretend_membership(overlay, self.operator)
        return overlay

    def _judge_signer(
        self, overlay: Overlay, tx: SignedTransaction, *, time_s: int, latest_s: int | None = None
    ) -> Client:
        """Authenticate a call under the rules of the next block."""
        facts = self.facts
        return self.admission.judge(
            overlay,
            tx,
            chain_id=facts.chain_id,
            time_s=time_s,
            latest_s=latest_s,
            rules_version=facts.rules.version,
        )

    def _read_facts(self) -> CommittedFacts:
        with self.store.snapshot() as snapshot:
            reader = self.world.reader(snapshot)
            value = reader.get(LEDGER, "facts")
            stored = snapshot.get(META, BLOCK_TIME)
            time_s = 0 if stored is None else decode(stored, int)
            rules = self.rules.at(reader, self.world.height + 1)
            clock = read_clock(reader)
            due_s = next_due_s(Overlay(reader), self.world.height, time_s, clock)
        chain_id = "" if value is None else decode(value, LedgerFacts).chain_id
        return CommittedFacts(chain_id, time_s, rules, clock, due_s)


def read_clock(reader: Reader) -> MarketClock | None:
    """Return the adjustable clock of a test ledger; None if contracts use real time."""
    value = reader.get(LEDGER, CLOCK)
    return None if value is None else decode(value, MarketClock)


def next_due_s(overlay: Overlay, height: int, time_s: int, clock: MarketClock | None) -> int | None:
    """Return the block time at which timers or planned rules next need a block, or None."""
    at_s = earliest_timer_s(overlay)
    times_s = [] if at_s is None else [(at_s if clock is None else clock.machine_s(at_s)) + 1]
    if consensus.awaits_rules(overlay, height):
        times_s.append(time_s + PLANNED_PAIR_S)
    return min(times_s, default=None)
