"""Finding the work whose timer has failed before rules 7, which deleted such timers.

A failed timer writes nothing, so its records still say what they wait for. The first block under rules 7
schedules those timers again. Until then, nodes report them.
"""

from collections import defaultdict
from collections.abc import Container, Iterator
from typing import Final, TypeVar

from chaincode.api import Position, Record, keys
from chaincode.api.context import Scheduled
from chaincode.api.execution import TIMERS_PER_BLOCK, put_timer
from chaincode.api.records import decode, encode
from chaincode.api.state import LEDGER, Overlay, State
from chaincode.auction.messages import ClearSlot, RequestRef
from chaincode.auction.records import Request, RequestStatus, Slot, SlotStatus
from chaincode.metering.records import DueBills, HomeBill, HomePeriod
from chaincode.services import records as services
from chaincode.transactive import keys as session_keys
from chaincode.transactive import sessions
from chaincode.transactive.messages import StepDeadline
from chaincode.transactive.records import Progress

R = TypeVar("R", bound=Record)

BILLS_IN_TIMER: Final = 100


def find_lost_timers(overlay: Overlay, plugins: Container[str]) -> list[Scheduled]:
    """Return the missing timers of order books, requests, sessions, bills and grid events.

    This reads every bill in the state, so it takes a while on a large ledger.
    """
    lost = [*_books(overlay), *_requests(overlay), *_sessions(overlay), *_bills(overlay)]
    if "services" not in plugins:  # a ledger of rules 1 could give this name to a plug-in
        lost += _grid_events(overlay)
    return lost


def restore_lost_timers(overlay: Overlay, plugins: Container[str], *, height: int) -> None:
    """Schedule the missing timers again, so that they are due at once."""
    position = Position(height=height, index=-TIMERS_PER_BLOCK)
    for number, due in enumerate(find_lost_timers(overlay, plugins)):
        put_timer(overlay, due, position=position, number=number)


def _timer(function: str, argument: Record) -> Scheduled:
    return Scheduled(at_s=0, function=function, arguments=encode(argument))


def _pending(overlay: Overlay, function: str, kind: type[R]) -> Iterator[R]:
    """Yield the arguments of a function's pending timers."""
    contract = function.partition(":")[0]
    for _, due in State(overlay, LEDGER, read_only=True).range(Scheduled, "timer", contract):
        if due.function == function:
            yield decode(due.arguments, kind)


def _books(overlay: Overlay) -> Iterator[Scheduled]:
    state = State(overlay, "auction", read_only=True)
    next_batches: dict[tuple[str, int], int] = {}
    for key, slot in state.range(Slot, "slot"):
        if slot.scheduled and slot.status is SlotStatus.OPEN:
            market_id = key.split(keys.SEPARATOR)[1]
            next_batches[market_id, slot.slot_start_s] = 0
    for key, _ in state.scan(*keys.prefix_range("batch")):
        market_id, start, number = key.split(keys.SEPARATOR)[1:]
        next_batches.setdefault((market_id, int(start)), int(number))
    for due in _pending(overlay, "auction:clear", ClearSlot):
        next_batches.pop((due.market_id, due.slot_start_s), None)
    for (market_id, start_s), batch in sorted(next_batches.items()):
        yield _timer("auction:clear", ClearSlot(market_id=market_id, slot_start_s=start_s, batch=batch))


def _requests(overlay: Overlay) -> Iterator[Scheduled]:
    state = State(overlay, "auction", read_only=True)
    pending = set(_pending(overlay, "auction:close_request", RequestRef))
    queued = {due for _, due in state.range(RequestRef, "queued")}
    for key, request in state.range(Request, "request"):
        market_id = key.split(keys.SEPARATOR)[1]
        due = RequestRef(
            market_id=market_id, slot_start_s=request.slot_start_s, request_id=request.request_id
        )
        if request.status is RequestStatus.BIDDING and due not in pending and due not in queued:
            yield _timer("auction:close_request", due)


def _sessions(overlay: Overlay) -> Iterator[Scheduled]:
    state = State(overlay, "transactive", read_only=True)
    for phase, name in sessions.TIMERS.items():
        function = f"transactive:{name}"
        pending = set(_pending(overlay, function, StepDeadline))
        for key, progress in state.range(Progress, "progress"):
            session_id = key.partition(keys.SEPARATOR)[2]
            # A masked session has other timers, and locks no money.
            if progress.phase is phase and not state.exists(session_keys.masking(session_id)):
                due = sessions.deadline_of(session_id, progress)
                if due not in pending:
                    yield _timer(function, due)


def _bills(overlay: Overlay) -> Iterator[Scheduled]:
    of_rules_1 = _pending(overlay, "metering:reconcile", HomePeriod)
    pending = {(due.party_id, due.slot_start_s) for due in of_rules_1}
    for bills in _pending(overlay, "metering:reconcile_bills", DueBills):
        pending |= {(party_id, bills.slot_start_s) for party_id in bills.homes}
    waiting: defaultdict[int, list[str]] = defaultdict(list)
    for _, value in overlay.scan("metering", *keys.prefix_range("bill")):
        if b'"scheduled":false' in value:  # spares decoding nearly all bills
            continue
        bill = decode(value, HomeBill)
        if bill.scheduled and (bill.party_id, bill.slot_start_s) not in pending:
            waiting[bill.slot_start_s].append(bill.party_id)
    for start_s, homes in sorted(waiting.items()):
        for first in range(0, len(homes), BILLS_IN_TIMER):
            bills = DueBills(slot_start_s=start_s, homes=homes[first : first + BILLS_IN_TIMER])
            yield _timer("metering:reconcile_bills", bills)


def _grid_events(overlay: Overlay) -> Iterator[Scheduled]:
    state = State(overlay, "services", read_only=True)
    timers = {services.Phase.ANNOUNCED: "services:close_gate", services.Phase.FIRM: "services:expire"}
    for phase, function in timers.items():
        pending = set(_pending(overlay, function, services.EventRef))
        for _, event in state.range(services.GridEvent, "event"):
            if event.phase is phase and event.ref not in pending:
                yield _timer(function, event.ref)
