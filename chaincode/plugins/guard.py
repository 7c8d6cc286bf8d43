"""Runs each call of a plug-in within a budget, and refuses it if it would damage the ledger."""

import errno
from collections.abc import Callable, Container, Iterable, Mapping
from contextlib import nullcontext
from types import NoneType, UnionType
from typing import Final, TypeVar, Union, get_args, get_origin

from msgspec.structs import replace

from chaincode.accounts.invariants import faults_of_changes
from chaincode.api.context import BlockFull, Caller, Context
from chaincode.api.contract import Contract, Function, Kind
from chaincode.api.errors import (
    BudgetExceeded,
    ChaincodeError,
    InvalidValue,
    UnreadableArgument,
    UnreadableTimer,
)
from chaincode.api.execution import LEDGER, MAX_RESULT_BYTES, Refusal, is_bug, refused
from chaincode.api.private import finish_call
from chaincode.api.records import Record, decode, encode
from chaincode.api.state import Reader
from chaincode.api.versions import (
    PLUGIN_RESULTS_CHECKED,
    PLUGIN_RIGHTS_DECLARED,
    PLUGINS_GUARDED,
    PLUGINS_ISOLATED,
    UNREADABLE_TIMERS_SUSPENDED,
)
from chaincode.governance.plugins import first_rules, plugin_budget
from chaincode.governance.rules import OWN_NAMES
from chaincode.plugins import running
from chaincode.plugins.blueprint import Blueprint
from chaincode.plugins.budget import CURRENT, Aborted, Budget
from chaincode.plugins.context import PluginContext, is_text
from chaincode.plugins.isolation import LOCK, Isolation
from chaincode.plugins.loading import add_counters
from chaincode.plugins.rights import Rights
from chaincode.plugins.set_order import require_sortable
from wattloom.errors import MachineFault

T = TypeVar("T")

_MACHINE_ERRORS: Final = (errno.EDQUOT, errno.EIO, errno.EMFILE, errno.ENFILE, errno.ENOMEM, errno.ENOSPC)

REPEATED_OVERRUN_DIVISOR: Final = 100
"""After a function has used up its budget, its further transactions in that block get this much less."""


def with_plugins(built_in: Mapping[str, Contract], plugins: Iterable[Contract]) -> dict[str, Contract]:
    """Return all contracts of a ledger by name, with a guard around each plug-in."""
    by_name = {plugin.name: plugin for plugin in plugins}
    return {**built_in, **{name: GuardedPlugin(name, by_name, built_in) for name in by_name}}


def reloads_of(contracts: Mapping[str, Contract]) -> dict[str, str]:
    """Return why the modules of plug-ins have to be loaded again, by the name of the plug-in."""
    plugins = [contract for contract in contracts.values() if isinstance(contract, GuardedPlugin)]
    return {plugin.name: reason for plugin in plugins if (reason := plugin.isolation.reload_reason)}


class _ByName:
    """Functions, which are also recognised in another copy of their module."""

    def __init__(self, functions: Iterable[object]) -> None:
        self._names = set(map(self._name_of, functions))

    def __contains__(self, function: object) -> bool:
        return self._name_of(function) in self._names

    @staticmethod
    def _name_of(function: object) -> tuple[str, str]:
        return function.__module__, getattr(function, "__qualname__", "")


class GuardedPlugin(Contract):
    """A plug-in as a ledger runs it. Before rules 5, its calls are only recorded as running.

    A worker process passes the `blueprint` from which it has loaded the plug-in.
    """

    is_plugin = True
    checks_results = True
    """A `MemoryLedger` clears this for a plug-in that it takes to be from before rules 7."""

    def __init__(
        self,
        name: str,
        plugins: Mapping[str, Contract],
        built_in: Mapping[str, Contract],
        blueprint: Blueprint | None = None,
    ) -> None:
        self._plugin = plugins[name]
        if blueprint is None:
            add_counters(self._plugin)
        vars(self).update(vars(self._plugin))
        self.isolation = Isolation(self._plugin, plugins.values(), blueprint)
        self._contracts = {**built_in, **plugins}
        self._built_in = OWN_NAMES.union(built_in).difference(plugins)
        self._stores = self._built_in.union(plugins) - {LEDGER}
        others = (plugin for plugin in plugins.values() if plugin.name != name)
        self._other_plugins = {function.call for plugin in others for function in plugin.functions.values()}
        self._other_plugins_by_name = _ByName(self._other_plugins) if self._other_plugins else ()

    def invoke(self, ctx: Context, name: str, arguments: bytes, *, kind: Kind) -> bytes:
        """Run a function with its hooks; raise `BudgetExceeded`, `InvalidValue` or its own refusal."""
        if ctx.block.rules_version >= PLUGINS_ISOLATED:
            others = self._other_plugins_by_name
            return self.isolation.run(lambda plugin: self._invoke(plugin, others, ctx, name, arguments, kind))
        with nullcontext() if ctx.read_only else LOCK:  # a node may replay old blocks beside new ones
            return self._invoke(self._plugin, self._other_plugins, ctx, name, arguments, kind)

    def _invoke(
        self,
        plugin: Contract,
        others: Container[object],
        ctx: Context,
        name: str,
        arguments: bytes,
        kind: Kind,
    ) -> bytes:
        function = f"{self.name}:{name}"
        slot = running.begin(function, ctx.block.height, in_block=kind is not Kind.QUERY)
        try:
            if ctx.block.rules_version < PLUGINS_GUARDED:
                return plugin.invoke(ctx, name, arguments, kind=kind)
            budget = _budget(function, ctx.overlay, others)
            if ctx.overruns and function in ctx.overruns:
                budget.steps //= REPEATED_OVERRUN_DIVISOR
            checked = PluginContext.of(ctx, budget, self._built_in)
            granted_steps = budget.steps
            try:
                return _run_counted(
                    budget, lambda: self._invoke_and_check(plugin, checked, name, arguments, kind)
                )
            finally:
                if ctx.plugin_share is not None:
                    ctx.plugin_share.call_steps = granted_steps - max(budget.steps, budget.unused_steps)
        except BudgetExceeded as refusal:
            if ctx.overruns and function in ctx.overruns:
                refusal.args = (f"an earlier call of {function} has used up this block's budget: try again",)
            if ctx.overruns is not None:
                ctx.overruns.add(function)
            raise
        finally:
            running.end(slot)

    def admit(
        self, function: Function, caller: Caller, arguments: bytes, state: Reader, *, height: int = 0
    ) -> None:
        """Check a call before it enters a block. Decoding its argument can run a record's `__post_init__`."""
        budget = _budget(f"{self.name}:{function.name}", state, self._other_plugins)
        slot = running.begin(budget.function, height, in_block=False)
        try:
            _run_counted(budget, lambda: function.admit(caller, arguments))
        except Exception as error:
            if isinstance(error, ChaincodeError) or not is_bug(error):
                raise
            raise UnreadableArgument(reason=f"{budget.function} raised {type(error).__name__}") from error
        finally:
            running.end(slot)

    def _invoke_and_check(
        self, plugin: Contract, ctx: PluginContext, name: str, arguments: bytes, kind: Kind
    ) -> bytes:
        if kind is Kind.TIMER and ctx.rules_version >= UNREADABLE_TIMERS_SUSPENDED:
            self._require_readable_timer(plugin, name, arguments)
        result = self._run_within_rights(plugin, ctx, name, arguments, kind)
        data = b"{}" if result is None else encode(result)
        require_sortable(ctx.budget, "result", result, data)
        declared = plugin.functions[name].result if name in plugin.functions else None
        if declared is not None and kind is not Kind.TIMER and self.checks_results and self._is_strict(ctx):
            _check_result(ctx.budget, declared, result, data)
        for store in ctx.overlay.changes:
            if store not in self._stores:
                ctx.budget.reject("record", f"this ledger has no contract named {store}")
        for due in ctx.scheduled:
            self._check_timer(plugin, ctx.budget, due.function, due.arguments)
        if "accounts" in ctx.overlay.changes:
            for fault in faults_of_changes(ctx.overlay):
                ctx.budget.reject("payment", fault)
        lost = [] if ctx.private_call is None else finish_call(ctx, ctx.private_call)
        if lost and self._is_strict(ctx):
            reason = "the call erases the private value that it stores: give a later at_s, or store its hash"
            ctx.budget.reject("record", reason)
        return data

    def _is_strict(self, ctx: Context) -> bool:
        """Tell whether this version began under rules 7 or later. Earlier versions must keep working."""
        if ctx.rules_version < PLUGIN_RESULTS_CHECKED:
            return False
        began_under = first_rules(ctx.overlay, self.name, self.version)
        return began_under is None or began_under >= PLUGIN_RESULTS_CHECKED

    def _run_within_rights(
        self, plugin: Contract, ctx: PluginContext, name: str, arguments: bytes, kind: Kind
    ) -> Record | None:
        if ctx.rules_version < PLUGIN_RIGHTS_DECLARED:
            return plugin.run(ctx, name, arguments, kind=kind)
        rights = Rights(self, ctx, ctx.budget)
        restricted = replace(ctx, overlay=rights.overlay, rights=rights)
        result = plugin.run(restricted, name, arguments, kind=kind)
        rights.check_and_merge()
        return result

    def _require_readable_timer(self, plugin: Contract, name: str, arguments: bytes) -> None:
        """Raise `UnreadableTimer` for what would otherwise look like the timer's own refusal."""
        try:
            plugin.find(name, kind=Kind.TIMER).admit(Caller.LEDGER, arguments)
        except ChaincodeError as error:
            raise UnreadableTimer(function=f"{self.name}:{name}", reason=str(error)) from error

    def _check_timer(self, plugin: Contract, budget: Budget, function: str, arguments: bytes) -> None:
        contract, _, name = function.partition(":")
        owner = plugin if contract == self.name else self._contracts.get(contract)
        timer = None if owner is None else owner.functions.get(name)
        if timer is None or timer.kind is not Kind.TIMER:
            budget.reject("timer", f"this ledger has no timer {function}")
        try:
            timer.admit(Caller.LEDGER, arguments)
        except ChaincodeError as error:
            budget.reject("timer", f"{function} would be refused, because {error}")


def _check_result(budget: Budget, declared: type, result: object, data: bytes) -> None:
    """Refuse a result that a client could not read as the declared type."""
    kind = declared if type(result) is declared else _kind_to_read(declared, result)
    if kind is not NoneType:
        budget.require_readable("result", data, kind)


def _kind_to_read(declared: type, result: object) -> type:
    """Return the result's own class if it is a declared one or a subclass, and else the declared type."""
    options = get_args(declared) if get_origin(declared) in (Union, UnionType) else (declared,)
    return type(result) if any(base in options for base in type(result).__mro__) else declared


def _budget(function: str, state: Reader, other_plugins: Container[object]) -> Budget:
    limits = plugin_budget(state)
    return Budget(function, limits.steps, limits.call_depth, other_plugins)


def _run_counted(budget: Budget, call: Callable[[], T]) -> T:
    """Run a plug-in's code, and let no exception of its own stop the node. Call depth counts from here."""
    token = CURRENT.set(budget)
    try:
        result = call()
    except BaseException as error:
        if _is_for_the_node(error):
            raise
        outcome = budget.refusal or _as_outcome(error, budget.function)
        if outcome is error:
            raise
        raise outcome from error
    finally:
        CURRENT.reset(token)
    if budget.refusal is not None:
        raise budget.refusal
    return result


def _is_for_the_node(error: BaseException) -> bool:
    is_system_error = isinstance(error, OSError) and error.errno in _MACHINE_ERRORS
    return is_system_error or isinstance(error, BlockFull | MachineFault | KeyboardInterrupt)


def _as_outcome(error: BaseException, function: str) -> Exception:
    """Return the refusal or the bug that a plug-in's exception stands for."""
    if isinstance(error, RecursionError):
        return BudgetExceeded(function=function, resource="call depth")
    if isinstance(error, ChaincodeError):
        if _can_be_recorded(error):
            return error
        reason = f"{type(error).__name__} needs a string as its code, and integers or strings as details"
        return InvalidValue(function=function, what="refusal", reason=reason)
    if isinstance(error, OSError) or not isinstance(error, Exception):
        return RuntimeError(f"{function} raised {type(error).__name__}; refuse a call with a ChaincodeError")
    return error


def _can_be_recorded(error: ChaincodeError) -> bool:
    try:
        outcome = refused(error)
        decode(outcome.data, Refusal)
    except (Exception, Aborted):  # noqa: BLE001 - the class is the plug-in's own
        return False
    return is_text(outcome.log) and len(outcome.data) + len(outcome.log) <= MAX_RESULT_BYTES
