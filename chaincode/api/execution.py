"""Running a contract call atomically: either all of its writes are applied, or none.

Timers are scheduled calls. The ledger stores them in its own state and runs them at the start of a block.
"""

from collections.abc import Iterator, Mapping
from enum import IntEnum
from itertools import islice
from traceback import format_exception  # lint-chaincode: allow IMPORT for the log, never on the ledger

import msgspec

from chaincode.api import keys, plugin_timers
from chaincode.api.context import (
    Block,
    BlockFull,
    Caller,
    Context,
    Event,
    Position,
    Scheduled,
    TimerWork,
    require_within_vote,
)
from chaincode.api.contract import Contract, Kind
from chaincode.api.errors import (
    BudgetExceeded,
    ChaincodeError,
    InvalidValue,
    PluginBlockFull,
    ResultTooLarge,
    TooManyTimers,
    UndeclaredContract,
    UnknownFunction,
    UnreadableTimer,
)
from chaincode.api.plugin_share import RESTING_BLOCKS, STEPS_PER_TIMER, PluginShare
from chaincode.api.private import write_entries
from chaincode.api.records import Record, decode, encode
from chaincode.api.state import LEDGER as LEDGER
from chaincode.api.state import Overlay
from chaincode.api.versions import (
    BUILT_IN_TIMERS_KEPT,
    EACH_CONTRACT_RUNS_A_TIMER,
    PLUGIN_RIGHTS_DECLARED,
    PLUGIN_TIMERS_LIMITED,
    PLUGINS_GUARDED,
    PLUGINS_SHARE_BLOCKS,
    UNREADABLE_TIMERS_SUSPENDED,
)
from wattloom.errors import MachineFault

TIMERS_PER_BLOCK = 1_000
"""How many due timers one block runs; the rest wait for the next block."""


def put_timer(overlay: Overlay, due: Scheduled, *, position: Position, number: int, repeats: int = 0) -> None:
    """Store a timer, keyed by its contract, its due time and the position of the call that scheduled it."""
    asked = f"{keys.number(position.height)}.{position.index + TIMERS_PER_BLOCK:06d}.{number:04d}"
    if repeats:
        asked += f"{plugin_timers.REPEATS_MARK}{repeats}"
    contract = due.function.partition(":")[0]
    overlay.put(LEDGER, keys.join("timer", contract, keys.number(due.at_s), asked), encode(due))


def due_timers(overlay: Overlay, *, time_s: int) -> list[tuple[str, Scheduled]]:
    """Return the timers that are due before `time_s`, with their keys, up to the limit for one block.

    Contracts take turns, each with its oldest timer first. So a flood of timers in one contract, such as
    cheap agreements that all expire together, does not delay the other contracts.
    """
    turns: list[tuple[int, str, str, bytes]] = []
    for contract in _contracts_with_timers(overlay):
        start, _ = keys.prefix_range("timer", contract)
        due = overlay.scan(LEDGER, start, keys.join("timer", contract, keys.number(time_s)))
        found = enumerate(islice(due, TIMERS_PER_BLOCK))
        turns += [(turn, key.removeprefix(start), key, value) for turn, (key, value) in found]
    return [(key, decode(value, Scheduled)) for _, _, key, value in sorted(turns)[:TIMERS_PER_BLOCK]]


def earliest_timer_s(overlay: Overlay) -> int | None:
    """Return the smallest `at_s` of all timers; None if there is none."""
    firsts = (
        next(overlay.scan(LEDGER, *keys.prefix_range("timer", contract)))
        for contract in _contracts_with_timers(overlay)
    )
    return min((int(key.split(keys.SEPARATOR)[2]) for key, _ in firsts), default=None)


def has_timer_until(overlay: Overlay, contract: str, time_s: int) -> bool:
    """Tell whether a contract has a pending or suspended timer for this time or an earlier one."""
    return any(_timers_of(overlay, contract, before=keys.number(time_s + 1)))


def _timers_of(overlay: Overlay, contract: str, *, before: str = "\x7f") -> Iterator[bytes]:
    """Yield a contract's pending and suspended timers as they are stored, up to a time in their keys."""
    for start in [f"timer/{contract}/", *(f"{SUSPENDED}/{code}/timer/{contract}/" for code in MISTAKES)]:
        yield from (value for _, value in overlay.scan(LEDGER, start, start + before))


def _contracts_with_timers(overlay: Overlay) -> Iterator[str]:
    start, stop = keys.prefix_range("timer")
    while (first := next(overlay.scan(LEDGER, start, stop), None)) is not None:
        contract = first[0].split(keys.SEPARATOR)[1]
        yield contract
        _, start = keys.prefix_range("timer", contract)


INTERNAL = "INTERNAL"
MAX_RESULT_BYTES = 1 << 20


class Status(IntEnum):
    """How a call ended; the number is the result code in the block."""

    OK = 0
    REFUSED = 1
    INTERNAL = 2


class Refusal(Record, frozen=True, kw_only=True):
    """A refusal as the ledger stores it: the stable error code and its details, without the message."""

    code: str
    details: dict[str, int | str]


class Outcome(Record, frozen=True, kw_only=True):
    """The result of a call.

    `data` is the canonical JSON of the result, or of the `Refusal` whose `code` stands beside it, and is the
    same on every validator; `log` is for people and is not.
    """

    status: Status
    data: bytes
    code: str = ""
    log: str = ""
    events: list[Event] = msgspec.field(default_factory=list)


def refused(error: ChaincodeError) -> Outcome:
    """Return the outcome of a refusal."""
    data = encode(Refusal(code=error.code, details=error.details))
    return Outcome(status=Status.REFUSED, data=data, code=error.code, log=str(error))


def is_bug(error: BaseException) -> bool:
    """Tell whether an exception is a bug of the contract, which fails only the call, not the process.

    Faults of the machine and signals to the process are not bugs. Nothing that is sent to a node can cause
    them.
    """
    if type(error).__name__ == "PanicException":  # raised by Rust libraries, and not an `Exception`
        return True
    return isinstance(error, Exception) and not isinstance(error, (BlockFull, MachineFault, OSError))


SPARE_BYTES = 64 << 20
"""If this much memory is still available after a `MemoryError`, the contract has asked for too much, and the
machine is not at fault.
"""


def failed(error: BaseException) -> Outcome:
    """Return the `INTERNAL` outcome for a call that hit a bug. The traceback goes only into its `log`.

    Raises
    ------
    MemoryError : the error was no bug, because the machine has run out of memory
    """
    if isinstance(error, MemoryError):
        bytearray(SPARE_BYTES)
    data = encode(Refusal(code=INTERNAL, details={}))
    return Outcome(status=Status.INTERNAL, data=data, code=INTERNAL, log="".join(format_exception(error)))


def resolve(contracts: Mapping[str, Contract], function: str) -> tuple[Contract, str]:
    """Split `contract:function`; raise `UnknownFunction` where no such contract is installed."""
    name, colon, call = function.partition(":")
    if not colon or name not in contracts:
        raise UnknownFunction(function=function)
    return contracts[name], call


def apply(
    contracts: Mapping[str, Contract], ctx: Context, function: str, arguments: bytes, *, kind: Kind
) -> tuple[bytes, list[Event]]:
    """Run `contract:function` and merge its writes and timers into `ctx.overlay`; return result and events.

    Raises
    ------
    ChaincodeError : refused; nothing was merged
    """
    require_within_vote(ctx.caller.role, function, ctx.rules_version)
    contract, name = resolve(contracts, function)
    trial = Context(
        contract=contract.name,
        block=ctx.block,
        position=ctx.position,
        caller=ctx.caller,
        tx_id=ctx.tx_id,
        overlay=Overlay(ctx.overlay),
        read_only=ctx.read_only,
        timer_work=ctx.timer_work,
        recall=ctx.recall,
        overruns=ctx.overruns,
        plugin_share=ctx.plugin_share,
        timer_repeats=ctx.timer_repeats,
    )
    data = contract.invoke(trial, name, arguments, kind=kind)
    if len(data) > MAX_RESULT_BYTES:
        raise ResultTooLarge(function=function, size_bytes=len(data), limit_bytes=MAX_RESULT_BYTES)
    for number, due in enumerate(trial.scheduled):
        repeats = 0
        if ctx.rules_version >= PLUGIN_TIMERS_LIMITED and _is_plugin(contracts, due.function):
            repeats = _admit_timer(trial, function, due, kind)
            if kind is Kind.TIMER and ctx.plugin_share is not None:
                ctx.plugin_share.steps += ctx.plugin_share.timer_steps
        put_timer(trial.overlay, due, position=ctx.position, number=number, repeats=repeats)
    if trial.private_entries:
        write_entries(trial)
    trial.overlay.merge_into(ctx.overlay)
    if ctx.overlay.journal is not None:
        ctx.overlay.journal.note(trial, function)
    return data, trial.events


def _is_plugin(contracts: Mapping[str, Contract], function: str) -> bool:
    contract = contracts.get(function.partition(":")[0])
    return contract is not None and contract.is_plugin


def _admit_timer(ctx: Context, function: str, due: Scheduled, kind: Kind) -> int:
    """Count a plug-in's new timer, and return its place in a row of repeats; raise `TooManyTimers`."""
    plugin = due.function.partition(":")[0]
    total = plugin_timers.add_pending(ctx.overlay, plugin, encode(due), _timers_of(ctx.overlay, plugin))
    is_successor = kind is Kind.TIMER and len(ctx.scheduled) == 1  # it replaces the running timer
    if total.count > plugin_timers.MAX_PENDING and not is_successor:
        raise TooManyTimers(function=function, limit=f"{plugin_timers.MAX_PENDING} pending timers")
    if total.size_bytes > plugin_timers.MAX_PENDING_BYTES:
        raise TooManyTimers(function=function, limit=f"{plugin_timers.MAX_PENDING_BYTES} bytes of timers")
    repeats = ctx.timer_repeats + 1 if kind is Kind.TIMER and due.at_s <= ctx.block_time_s else 0
    if repeats > plugin_timers.MAX_REPEATS:
        raise TooManyTimers(function=function, limit=f"{plugin_timers.MAX_REPEATS} timers without a pause")
    return repeats


def execute(
    contracts: Mapping[str, Contract], ctx: Context, function: str, arguments: bytes, *, kind: Kind
) -> Outcome:
    """Run `contract:function` as `apply` does, and turn a refusal into an outcome.

    An exception that is neither a refusal nor a fault of the machine is a bug of the contract and fails this
    call alike on every validator. A plug-in's call counts against `ctx.plugin_share`, and is refused if that
    is full.
    """
    share = ctx.plugin_share
    if share is None or ctx.rules_version < PLUGINS_SHARE_BLOCKS or not _is_plugin(contracts, function):
        return _outcome_of(contracts, ctx, function, arguments, kind)
    if share.is_full:
        return refused(PluginBlockFull(function=function))
    outcome = _outcome_of(contracts, ctx, function, arguments, kind)
    event_bytes = sum(len(event.name) + len(event.payload) for event in outcome.events)
    share.end_call(function, len(outcome.data) + event_bytes)
    return outcome


def _outcome_of(
    contracts: Mapping[str, Contract], ctx: Context, function: str, arguments: bytes, kind: Kind
) -> Outcome:
    try:
        data, events = apply(contracts, ctx, function, arguments, kind=kind)
    except ChaincodeError as error:
        return refused(error)
    except BaseException as error:
        if not is_bug(error):
            raise
        return failed(error)
    return Outcome(status=Status.OK, data=data, events=events)


def run_timers(
    contracts: Mapping[str, Contract], overlay: Overlay, block: Block, *, timer_steps: int = STEPS_PER_TIMER
) -> Iterator[tuple[Scheduled, Outcome]]:
    """Run a block's due timers with the ledger as the caller, and yield the outcome of each.

    A timer that is refused is deleted too, and its outcome gives the reason. A timer whose work exceeds the
    block's remaining budget waits for the next block, where the oldest timers run first. From rules 3 on, the
    oldest timer of each contract always runs. Otherwise a large timer would have to wait for all older
    timers.

    From rules 5 on, a plug-in's timer that fails through a mistake is suspended; see `resume_timers`. If it
    has used up its budget, the plug-in's other timers wait for the next block.

    From rules 6 on, the timers of plug-ins have a share of the block, and a budget of work of their own.

    From rules 7 on, a built-in timer that fails in any way is suspended.
    """
    exhausted = set[str]()
    built_in_work = TimerWork()
    plugins_work = TimerWork() if block.rules_version >= PLUGINS_SHARE_BLOCKS else built_in_work
    share = PluginShare(timer_steps=timer_steps)
    served = set[str]()
    for number, (key, due) in enumerate(_timers_in_turn(contracts, overlay, block, share)):
        contract = due.function.partition(":")[0]
        is_plugin = _is_plugin(contracts, due.function)
        work = plugins_work if is_plugin else built_in_work
        if contract in exhausted:
            continue
        work.must_fit = block.rules_version >= EACH_CONTRACT_RUNS_A_TIMER and contract not in served
        served.add(contract)
        ctx = Context(
            contract=LEDGER,
            block=block,
            position=Position(height=block.height, index=number - TIMERS_PER_BLOCK),
            caller=Caller.LEDGER,
            tx_id="",
            overlay=overlay,
            timer_work=work,
            plugin_share=share if is_plugin else None,
            timer_repeats=int(key.partition(plugin_timers.REPEATS_MARK)[2] or 0),
        )
        try:
            outcome = execute(contracts, ctx, due.function, due.arguments, kind=Kind.TIMER)
        except BlockFull:
            share.end_call(due.function, 0)
            continue
        overlay.put(LEDGER, key, None)
        if is_plugin and _is_suspended(outcome.code, block.rules_version):
            outcome = _suspend_timer(overlay, key, due, outcome, group=outcome.code)
        elif is_plugin:
            plugin_timers.remove_pending(overlay, contract, encode(due))
        elif outcome.status is not Status.OK and block.rules_version >= BUILT_IN_TIMERS_KEPT:
            outcome = _suspend_timer(overlay, key, due, outcome, group=BUILT_IN)
        if outcome.code == BudgetExceeded.code:
            exhausted.add(contract)
        yield due, outcome


def _timers_in_turn(
    contracts: Mapping[str, Contract], overlay: Overlay, block: Block, share: PluginShare
) -> Iterator[tuple[str, Scheduled]]:
    """Yield the due timers that may run, while the caller runs them and counts them in `share`.

    A plug-in that fills the share rests for some blocks, and then comes after all others.
    """
    timers = due_timers(overlay, time_s=block.time_s)
    if block.rules_version < PLUGINS_SHARE_BLOCKS or not timers:
        yield from timers
        return
    turns = plugin_timers.load_turns(overlay)
    timers.sort(key=lambda timer: turns.place_of(timer[1].function.partition(":")[0]))
    is_behind = False
    for key, due in timers:
        contract = due.function.partition(":")[0]
        if not _is_plugin(contracts, due.function):
            yield key, due
        elif share.is_full or turns.must_rest(contract, block.height):
            is_behind = True
        else:
            yield key, due
            if share.is_full:  # the timer has run meanwhile
                is_behind = True  # type: ignore[unreachable]
                plugin_timers.save_turns(overlay, turns.after_filling(contract, block.height))
    if turns.plugins and not is_behind and block.height > turns.height + RESTING_BLOCKS:
        plugin_timers.save_turns(overlay, plugin_timers.Turns())


MISTAKES = {
    BudgetExceeded.code: PLUGINS_GUARDED,
    InvalidValue.code: PLUGINS_GUARDED,
    INTERNAL: PLUGINS_GUARDED,
    TooManyTimers.code: PLUGIN_TIMERS_LIMITED,
    UnreadableTimer.code: UNREADABLE_TIMERS_SUSPENDED,
    UndeclaredContract.code: PLUGIN_RIGHTS_DECLARED,
}
"""The codes of refusals that a plug-in's author did not intend, and the rules that began to suspend them."""


def _is_suspended(code: str, rules_version: int) -> bool:
    return code in MISTAKES and rules_version >= MISTAKES[code]


SUSPENDED = "suspended"
"""The prefix of a suspended timer's key, which continues with the error code and the timer's former key."""

BUILT_IN = "BUILT_IN"
"""Stands in place of the error code in the key of a built-in contract's suspended timer."""


class TimerSuspended(Record, frozen=True, kw_only=True):
    """Event: a timer has failed, and waits for a correction; see `resume_timers`."""

    function: str
    at_s: int
    code: str


def _suspend_timer(overlay: Overlay, key: str, due: Scheduled, outcome: Outcome, *, group: str) -> Outcome:
    key = key.partition(plugin_timers.REPEATS_MARK)[0]  # once it is resumed, it begins a new row
    overlay.put(LEDGER, f"{SUSPENDED}/{group}/{key}", encode(due))
    report = TimerSuspended(function=due.function, at_s=due.at_s, code=outcome.code)
    event = Event(contract=LEDGER, name="timer_suspended", payload=encode(report))
    return msgspec.structs.replace(outcome, events=[event])


def resume_timers(overlay: Overlay, code: str, *contract: str) -> None:
    """Let the timers that failed with `code` run again: those of one contract, or of all if none is named."""
    for key, value in list(overlay.scan(LEDGER, *keys.prefix_range(SUSPENDED, code, "timer", *contract))):
        overlay.put(LEDGER, key, None)
        overlay.put(LEDGER, key.removeprefix(f"{SUSPENDED}/{code}/"), value)
