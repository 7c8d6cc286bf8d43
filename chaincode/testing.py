"""A ledger in memory for tests and simulations of contracts: no engine, no signatures, the same rules."""

import logging
from collections.abc import Iterable, Mapping
from functools import partial
from hashlib import shake_256
from typing import NamedTuple, TypeVar, cast

from msgspec import Raw

from chaincode.accounts import issuing
from chaincode.api.context import Block, Caller, Context, Event, Position
from chaincode.api.contract import Contract, Kind
from chaincode.api.errors import ChaincodeError
from chaincode.api.execution import MISTAKES, Outcome, apply, execute, resume_timers, run_timers
from chaincode.api.history import Journal, read_page
from chaincode.api.plugin_share import STEPS_PER_TIMER, PluginShare
from chaincode.api.private import WithPayloads, find_entry, salts_of, seal
from chaincode.api.recall import Recall
from chaincode.api.records import MAX_INT, Record, decode, encode, organisation_of
from chaincode.api.state import MemoryReader, Overlay
from chaincode.api.versions import (
    BUILT_IN_TIMERS_KEPT,
    NEWEST_RULES,
    PLUGIN_RESULTS_CHECKED,
    PLUGIN_RIGHTS_DECLARED,
    PLUGINS_SHARE_BLOCKS,
)
from chaincode.governance import plugins as plugin_rules
from chaincode.governance.messages import SetPluginBudget
from chaincode.governance.plugin_rights import Grant, grant_key
from chaincode.governance.rules import OWN_NAMES
from chaincode.lost_timers import restore_lost_timers
from chaincode.plugins.guard import GuardedPlugin, reloads_of, with_plugins
from chaincode.plugins.trial import messages
from chaincode.plugins.trial.errors import NotDeterministic as NotDeterministic
from chaincode.plugins.trial.errors import Overrun as Overrun
from chaincode.plugins.trial.errors import WorkerUnavailable
from chaincode.plugins.trial.runner import TrialRunner, can_be_tried

R = TypeVar("R", bound=Record)


def caller(party_id: str, role: str, **attributes: str) -> Caller:
    """Return a test `Caller` for the party `organisation.name`, with a role and attributes."""
    return Caller(
        client_id=encode(party_id).hex().ljust(64, "0")[:64],
        party_id=party_id,
        organisation=organisation_of(party_id),
        role=role,
        attributes=attributes,
    )


class Call(NamedTuple):
    """A transaction for a test block: the caller, the function and its argument."""

    who: Caller
    function: str
    argument: Record | None = None


def _is_built_in(contract: Contract) -> bool:
    modules = [function.call.__module__ for function in contract.functions.values()]
    return contract.name in OWN_NAMES or all(module.startswith("chaincode.") for module in modules)


class _TimerTurnedAway(BaseException):
    """Carries a trial's error past the ledger, which would take an `Exception` for the timer's outcome."""


class _TriedTimers(Contract):
    """Stands in for a plug-in, and tries each of its timers on the state in which it fires."""

    is_plugin = True

    def __init__(self, name: str, contracts: Mapping[str, Contract], runner: TrialRunner) -> None:
        super().__init__(name, summary="")
        self._contracts = contracts
        self._runner = runner

    def invoke(self, ctx: Context, name: str, arguments: bytes, *, kind: Kind) -> bytes:
        call = messages.Call(f"{self.name}:{name}", arguments, kind, ctx.caller, ctx.block, ctx.tx_id)
        try:
            reason = self._runner.try_calls(self._contracts, ctx.overlay, [call])[0]
        except WorkerUnavailable as error:
            reason = error
        if isinstance(reason, NotDeterministic | Overrun | WorkerUnavailable):  # a node suspends the others
            raise _TimerTurnedAway(reason)
        return self._contracts[self.name].invoke(ctx, name, arguments, kind=kind)


class MemoryLedger:
    """An in-memory ledger for tests, with a manual clock; each call outside `run_block` is one block.

    `events` keeps every event of every block; `timer_outcomes` the outcome of each timer. With
    `rules_version` Wattloom's own contracts behave as under earlier rules. With `keeps_dropped` queries
    find dropped records, as on a solo ledger or an archive node; else they are answered as by a pruned node.
    The histories of plug-ins' keys are always complete.
    It reads private fields for all organisations, like a solo ledger. `payloads` has their values by ID,
    and `salts` their salts by hash.

    With `trial`, each call of a plug-in first runs twice in worker processes, as at a gateway. `submit`,
    `run_block` and `evaluate` then raise the error with which a gateway would turn the call away. Unlike a
    gateway, it also tries each timer when it fires. If that raises `NotDeterministic` or `Overrun`, no block
    is made. It logs a warning for each of the `reloads`.

    Without `trial`, a plug-in in `contracts` that declares no `uses` counts as installed before rules 6,
    and may use all contracts. With it, and after `upgrade`, a plug-in may use only those that it declares.
    Without `trial`, timers also count only their own steps, so that 1,000 light ones fit into one block,
    and the results of the plug-ins in `contracts` are not checked.
    """

    def __init__(
        self,
        contracts: Iterable[Contract],
        *,
        time_s: int = 1_700_000_000,
        rules_version: int = NEWEST_RULES,
        keeps_dropped: bool = False,
        trial: bool = False,
    ) -> None:
        self.rules_version = rules_version
        self._installed = {contract.name: contract for contract in contracts}
        self._with_all_rights = [each for each in self._installed.values() if not trial and not each.uses]
        self._with_unchecked_results = [] if trial else list(self._installed.values())
        self._logged_reloads: dict[str, str] = {}
        self.contracts = self._contracts_in_force()
        self._overruns: set[str] = set()
        self._plugin_share = PluginShare()
        self._runner = TrialRunner() if trial else None
        self._timer_steps = STEPS_PER_TIMER if trial else 0
        self.committed = MemoryReader()
        self.keeps_dropped = keeps_dropped
        self.dropped = MemoryReader()
        self._history = MemoryReader()
        self.payloads: dict[str, bytes] = {}
        self.salts: dict[str, bytes] = {}
        self._salts_drawn = 0
        self.events: list[Event] = []
        self.timer_outcomes: list[Outcome] = []
        self.height = 0
        self.time_s = time_s

    @property
    def reloads(self) -> dict[str, str]:
        """The plug-ins whose modules must be loaded again after calls, each with the value that causes it."""
        return reloads_of(self.contracts)

    def upgrade(self, *plugins: Contract, rules_version: int | None = None) -> None:
        """Begin new plug-ins, new versions or later rules with the next block, as the members' vote would.

        Records and pending timers stay, and the suspended timers of these plug-ins run again.
        """
        rules_version = rules_version or self.rules_version
        if not self.rules_version <= rules_version <= NEWEST_RULES:
            raise ValueError(f"rules_version must be between {self.rules_version} and {NEWEST_RULES}")
        overlay = Overlay(self.committed)
        for plugin in plugins:
            before = self._installed.get(plugin.name)
            if before is not None and plugin.version <= before.version:
                raise ValueError(
                    f"{plugin.name} {before.version} is in force: derive one with next_version()"
                )
            for code in MISTAKES:
                resume_timers(overlay, code, plugin.name)
        for contract in self.contracts.values():
            if contract.is_plugin and self.rules_version < PLUGIN_RIGHTS_DECLARED <= rules_version:
                key = grant_key(contract.name, contract.version)
                overlay.put("governance", key, encode(Grant(contracts=None)))
            if contract.is_plugin and self.rules_version < PLUGIN_RESULTS_CHECKED <= rules_version:
                key = plugin_rules.first_rules_key(contract.name, contract.version)
                overlay.put("governance", key, encode(plugin_rules.FirstRules(version=self.rules_version)))
        if self.rules_version < BUILT_IN_TIMERS_KEPT <= rules_version:
            names = [name for name, contract in self.contracts.items() if contract.is_plugin]
            restore_lost_timers(overlay, names, height=self.height + 1)
        self.committed.apply(overlay.changes)
        self.rules_version = rules_version
        self._installed |= {plugin.name: plugin for plugin in plugins}
        self.contracts = self._contracts_in_force()

    def let_issue(self, organisation: str, limit_nano: int = MAX_INT) -> None:
        """Let an organisation issue money, as the members' vote would."""
        overlay = Overlay(self.committed)
        issuing.set_issuing_limit(self._context(Caller.LEDGER, overlay), organisation, limit_nano)
        self.committed.apply(overlay.changes)

    def set_plugin_budget(
        self, *, steps: int, call_depth: int = plugin_rules.DEFAULT_BUDGET.call_depth
    ) -> None:
        """Change the budget of each call of a plug-in, as the members' vote would."""
        overlay = Overlay(self.committed)
        ctx = self._context(Caller.LEDGER, overlay).within("governance")
        plugin_rules.set_plugin_budget(ctx, SetPluginBudget(steps=steps, call_depth=call_depth))
        self.committed.apply(overlay.changes)

    def advance_to(self, time_s: int) -> None:
        """Make an empty block at the given time, so that due timers run."""
        self.run_block([], time_s=time_s)

    def run_block(self, calls: Iterable[Call], *, time_s: int) -> list[Outcome]:
        """Make one block: run due timers, then the calls in their order; a refused one changes nothing."""
        if time_s < self.time_s:
            raise ValueError("block time never goes back")
        self.time_s = time_s
        calls = [call._replace(argument=self._seal(*call)) for call in calls]
        for call in calls:
            self._try(*call)
        overlay = self._next_block()
        outcomes = [self._run(overlay, index, call) for index, call in enumerate(calls)]
        self._commit(overlay)
        for outcome in outcomes:
            self.events += outcome.events
        return outcomes

    def submit(self, who: Caller, function: str, argument: Record | None = None) -> bytes:
        """Run one transaction in a block of its own; raise its refusal, which changes nothing."""
        argument = self._seal(who, function, argument)
        self._try(who, function, argument)
        overlay = self._next_block()
        ctx = self._context(who, overlay)
        try:
            data, events = apply(self.contracts, ctx, function, self._bytes(argument), kind=Kind.TRANSACTION)
        finally:
            self._commit(overlay)
        self.events += events
        return data

    def call(self, who: Caller, function: str, argument: Record | None, result: type[R]) -> R:
        """Submit and read the typed result."""
        return decode(self.submit(who, function, argument), result)

    def evaluate(self, who: Caller, function: str, argument: Record | None, result: type[R]) -> R:
        """Run a query on committed state."""
        state = WithPayloads(self.committed, self.payloads.get, set())
        ctx = self._context(who, Overlay(state), read_only=True)
        if runner := self._runner_for(function):
            try:
                return decode(runner.query(self.contracts, ctx, function, self._bytes(argument)), result)
            except ChaincodeError as refusal:
                # A worker reports only the code of a plug-in's own refusal. The run below raises its class.
                if type(refusal) is not ChaincodeError:
                    raise
        data, _ = apply(self.contracts, ctx, function, self._bytes(argument), kind=Kind.QUERY)
        return decode(data, result)

    def _seal(self, who: Caller, function: str, argument: Record | None) -> Record | None:
        """Keep the payloads of an argument, and return it already encoded, with hashes in their place."""
        if argument is None:
            return None
        data, payloads = seal(argument, function=function, client_id=who.client_id, draw_salt=self._draw_salt)
        self.payloads |= {payload.payload_id: payload.content for payload in payloads}
        self.salts |= salts_of(payloads)
        return cast("Record", Raw(data))

    def _draw_salt(self, size: int) -> bytes:
        """Return salts that differ from each other, but are the same in each run of a test."""
        self._salts_drawn += 1
        return shake_256(encode(self._salts_drawn)).digest(size)

    def _erase_payloads(self) -> None:
        for payload_id in list(self.payloads):
            entry = find_entry(self.committed, payload_id)
            if entry is None or entry.is_erased(self.time_s):
                del self.payloads[payload_id]

    def _try(self, who: Caller, function: str, argument: Record | None) -> None:
        if runner := self._runner_for(function):
            ctx = self._context(who, Overlay(self.committed))
            call = messages.Call(function, self._bytes(argument), Kind.TRANSACTION, who, ctx.block, ctx.tx_id)
            if reason := runner.try_calls(self.contracts, self.committed, [call])[0]:
                raise reason

    def _runner_for(self, function: str) -> TrialRunner | None:
        """Return the workers if a call needs them; raise `ValueError` if they cannot load its plug-in."""
        plugin = self.contracts.get(function.partition(":")[0])
        if self._runner is None or not isinstance(plugin, GuardedPlugin):
            return None
        if plugin.isolation.blueprint() is None:
            raise ValueError(
                f"the contract {plugin.name} cannot be tried, because {plugin.isolation.obstacle}"
            )
        return self._runner

    def _contracts_in_force(self) -> dict[str, Contract]:
        rules_version = self.rules_version
        built_in = {}
        plugins = []
        for contract in self._installed.values():
            in_force = contract if rules_version == NEWEST_RULES else contract.under(rules_version)
            if _is_built_in(contract):
                built_in[contract.name] = in_force
            else:
                plugins.append(in_force)
        contracts = with_plugins(built_in, plugins)
        for name, contract in contracts.items():
            if contract.is_plugin and self._installed[name] in self._with_all_rights:
                contract.uses = tuple(OWN_NAMES.union(contracts))
            if isinstance(contract, GuardedPlugin):
                contract.checks_results = self._installed[name] not in self._with_unchecked_results
        return contracts

    def _run(self, overlay: Overlay, index: int, call: Call) -> Outcome:
        ctx = self._context(call.who, overlay, index=index)
        arguments = self._bytes(call.argument)
        return execute(self.contracts, ctx, call.function, arguments, kind=Kind.TRANSACTION)

    def _next_block(self) -> Overlay:
        self._overruns.clear()
        self._plugin_share = PluginShare()
        overlay = Overlay(self.committed)
        if plugins := [name for name, contract in self.contracts.items() if contract.is_plugin]:
            overlay.journal = Journal(dict.fromkeys(plugins))  # all keys, as a later version may declare any
        for outcome in self._run_timers(overlay):
            self.timer_outcomes.append(outcome)
            self.events += outcome.events
        return overlay

    def _run_timers(self, overlay: Overlay) -> list[Outcome]:
        contracts = self.contracts
        if self._runner is not None:
            tried = [name for name in contracts if can_be_tried(contracts, name)]
            contracts = contracts | {name: _TriedTimers(name, self.contracts, self._runner) for name in tried}
        try:
            timers = run_timers(contracts, overlay, self._block(), timer_steps=self._timer_steps)
            return [outcome for _, outcome in timers]
        except _TimerTurnedAway as turned_away:
            raise turned_away.args[0] from None

    def _log_reloads(self) -> None:
        for name, reason in self.reloads.items() - self._logged_reloads.items():
            logging.getLogger(__name__).warning("%s is slow: %s", name, reason)
            self._logged_reloads[name] = reason

    def _commit(self, overlay: Overlay) -> None:
        if self._runner is not None:
            self._log_reloads()
        self.committed.apply(overlay.changes)
        if overlay.journal is not None:
            self._history.apply(overlay.journal.rows())
        if self.keeps_dropped:
            for (contract, key), value in overlay.dropped.items():
                self.dropped.apply({contract: {key: value}})
        self._erase_payloads()
        self.height += 1

    def _block(self) -> Block:
        return Block(
            chain_id="test",
            height=self.height + 1,
            time_s=self.time_s,
            hash="00" * 32,
            rules_version=self.rules_version,
        )

    def _context(self, who: Caller, overlay: Overlay, *, index: int = 0, read_only: bool = False) -> Context:
        return Context(
            contract="",
            block=self._block(),
            position=Position(height=self.height + 1, index=index),
            caller=who,
            tx_id=f"{self.height + 1:056x}{index:08x}",
            overlay=overlay,
            read_only=read_only,
            recall=self._recall() if read_only else None,
            overruns=None if read_only or self.rules_version >= PLUGINS_SHARE_BLOCKS else self._overruns,
            plugin_share=None if read_only else self._plugin_share,
        )

    def _recall(self) -> Recall:
        history = partial(read_page, self.contracts, self._history, lambda _contract, _prefix: True)
        return Recall(self.dropped if self.keeps_dropped else None, self.keeps_dropped, history=history)

    @staticmethod
    def _bytes(argument: Record | None) -> bytes:
        return b"" if argument is None else encode(argument)
