"""Grid events: the operator announces and funds one, homes promise or skip, and reserve is called."""

from msgspec.structs import replace

from chaincode.accounts import transfers
from chaincode.api import AlreadyExists, Context
from chaincode.api import keys as key_parts
from chaincode.api.versions import BUILT_IN_TIMERS_KEPT, SERVICES_COUNT_ALL_HOMES
from chaincode.metering import keys as metering_keys
from chaincode.metering.connection import hourly_limit_wh
from chaincode.metering.records import Period
from chaincode.registry import keys as registry_keys
from chaincode.services import keys
from chaincode.services.delivery import most_nano
from chaincode.services.errors import EventOverlaps, EventTooLate, NoBaselines, OutsideTerms, ServicesFull
from chaincode.services.messages import Announce, CallReserve, SetPromise
from chaincode.services.programmes import load_book, load_programme, load_rules, remove_member, require_buyer
from chaincode.services.records import (
    BASELINE_AGE_S,
    CALL_LEAD_S,
    DAY_S,
    HOUR_S,
    MAX_EVENTS,
    PROOF_S,
    Call,
    EventRef,
    GridEvent,
    Member,
    Phase,
    Programme,
    Promise,
    Service,
    Wanted,
)

LONGEST_PERIOD_S = DAY_S + HOUR_S
"""The longest metering period that may contain an event: one day, which has 25 hours once a year."""

PERIODS_SEARCHED = 26

TIMER_WORK = 8

CUT_WORK = 2
"""Units of timer work per invited home when promises are reduced at gate closure."""


def load_event(ctx: Context, ref: EventRef) -> GridEvent:
    """Return an event; raise `NotFound`."""
    return ctx.state.get(keys.event(ref.organisation, ref.start_s, ref.programme_id), GridEvent)


def save_event(ctx: Context, event: GridEvent) -> None:
    """Write an event."""
    ctx.state.put(keys.event(event.organisation, event.start_s, event.programme_id), event)


def promises_of(ctx: Context, ref: EventRef) -> list[Promise]:
    """Return the promises of an event, in the order of the homes' names."""
    parts = ("promise", ref.organisation, key_parts.number(ref.start_s), ref.programme_id)
    return [each for _, each in ctx.state.range(Promise, *parts)]


def promise_key(party_id: str, ref: EventRef) -> str:
    """Return the state key of a home's promise. For a home of another organisation it has no record."""
    return keys.promise(party_id, ref.start_s, ref.programme_id)


def _wanted_key(ref: EventRef) -> str:
    return keys.wanted(ref.organisation, ref.start_s, ref.programme_id)


def close_event(ctx: Context, event: GridEvent) -> None:
    """Unlock the buyer's remaining money for an event, and remove the event from the list of open ones."""
    transfers.unlock(ctx, event.buyer, event.locked_nano)
    book = load_book(ctx, event.organisation)
    others = [each for each in book.events if each != event.ref]
    ctx.state.put(keys.book(event.organisation), replace(book, events=others))


def announce(ctx: Context, request: Announce) -> GridEvent:
    """Announce an event to the programme's homes, and lock the most that it can cost.

    Homes are invited, and promise nothing until they say so. A home that has a part in another event at that
    time has none in this one.

    Raises
    ------
    NotFound : no such open programme
    Forbidden : the caller has not opened it
    AlreadyExists : the programme has an event with this start
    EventTooLate : it begins within the programme's notice
    OutsideTerms : it is too long, or is not whole slots of one metering period of at most a day
    EventOverlaps : the programme has another event at that time
    NoBaselines : the utility has fixed none within seven days
    ServicesFull : the organisation has the maximum number of open events
    InsufficientFunds : the caller has less money of its own
    """
    # READ
    programme = load_programme(ctx, request.programme_id)
    organisation, start_s, end_s = (
        programme.organisation,
        request.start_s,
        request.start_s + request.duration_s,
    )
    key = keys.event(organisation, start_s, request.programme_id)
    book = load_book(ctx, organisation)
    others = [load_event(ctx, ref) for ref in book.events]
    overlapping = [each for each in others if each.start_s < end_s and start_s < each.end_s]
    # CHECK
    require_buyer(ctx, programme.buyer)
    if ctx.state.exists(key):
        raise AlreadyExists(key=f"services:{key}")
    period = _check_time(ctx, programme, request)
    for other in overlapping:
        if other.programme_id == programme.programme_id:
            raise EventOverlaps(reason="the programme has another event at that time", start_s=other.start_s)
    if book.baselines is None or book.baselines.fixed_s < ctx.block_time_s - BASELINE_AGE_S:
        raise NoBaselines(organisation=organisation)
    if len(others) >= MAX_EVENTS:
        raise ServicesFull(what="open events", limit=MAX_EVENTS)
    # WRITE
    event = GridEvent(
        organisation=organisation,
        programme_id=programme.programme_id,
        buyer=programme.buyer,
        terms=programme.terms,
        start_s=start_s,
        end_s=end_s,
        period_start_s=period.slot_start_s,
        slot_s=period.slot_s,
        announced_s=ctx.block_time_s,
        baselines=book.baselines,
    )
    event = _invite(ctx, event, overlapping, wanted_w=request.wanted_w)
    event = replace(event, locked_nano=most_nano(event, event.offered_w))
    transfers.lock_own(ctx, event.buyer, event.locked_nano)
    save_event(ctx, event)
    ctx.state.put(keys.book(organisation), replace(book, events=[*book.events, event.ref]))
    ctx.schedule(event.gate_s - 1, "close_gate", event.ref)
    ctx.emit("announced", event)
    return event


def _check_time(ctx: Context, programme: Programme, request: Announce) -> Period:
    """Return the metering period of a new event; raise `EventTooLate` or `OutsideTerms`."""
    terms, start_s = programme.terms, request.start_s
    if start_s - terms.notice_s < ctx.block_time_s:
        reason = f"the programme gives homes {terms.notice_s // 60} minutes of notice"
        raise EventTooLate(reason=reason, until_s=start_s - terms.notice_s)
    if request.duration_s > terms.longest_s:
        raise OutsideTerms(reason=f"an event of this programme lasts at most {terms.longest_s // 60} minutes")
    after = metering_keys.period(programme.organisation, max(start_s - LONGEST_PERIOD_S, 0))
    periods = ctx.within("metering").state.page(
        Period, "period", programme.organisation, limit=PERIODS_SEARCHED, bookmark=after
    )
    period = next((each for each in periods.items if each.slot_start_s <= start_s < each.end_s), None)
    if period is None or period.end_s - period.slot_start_s > LONGEST_PERIOD_S:
        raise OutsideTerms(reason="the utility has not opened this day: announce it later")
    if start_s + request.duration_s > period.end_s:
        raise OutsideTerms(reason="an event ends with its day: announce a second one from midnight")
    if (start_s - period.slot_start_s) % period.slot_s or request.duration_s % period.slot_s:
        raise OutsideTerms(reason=f"an event is made of whole slots of {period.slot_s // 60} minutes")
    if terms.service is Service.RESERVE and terms.call_s < period.slot_s:
        raise OutsideTerms(reason=f"the programme's calls are shorter than {period.slot_s // 60} minutes")
    return period


def _invite(ctx: Context, event: GridEvent, overlapping: list[GridEvent], *, wanted_w: int) -> GridEvent:
    """Invite the members who have no other event then; return the event with their number and power.

    A programme of rules 2 shares the wanted power by opt-ins. Later ones share it at the gate, by promises.
    """
    registry = ctx.within("registry").state
    free = []
    for _, member in list(ctx.state.range(Member, "member", event.organisation, event.programme_id)):
        if not registry.exists(registry_keys.home(member.party_id)):
            remove_member(ctx, member)  # it has moved out
        elif not any(_is_bound(ctx, member.party_id, other) for other in overlapping):
            free.append(member)
    offered_w = sum(member.power_w for member in free)
    taken_w = min(wanted_w or offered_w, offered_w)
    least_w = event.terms.least_w
    if (
        taken_w < offered_w
        and load_rules(ctx, event.organisation, event.programme_id).rules_version >= SERVICES_COUNT_ALL_HOMES
    ):
        ctx.state.put(_wanted_key(event.ref), Wanted(power_w=taken_w))
        powers = [max(min(member.power_w, taken_w), least_w) for member in free]
        offered_w = max(taken_w, len(free) * least_w)
    else:
        powers = [max(member.power_w * taken_w // offered_w, least_w) for member in free]
        offered_w = sum(powers)
    for member, most_w in zip(free, powers, strict=True):
        made = Promise(party_id=member.party_id, event=event.ref, power_w=0, most_w=most_w)
        ctx.state.put(promise_key(member.party_id, event.ref), made)
    return replace(event, invited=len(free), offered_w=offered_w)


def _is_bound(ctx: Context, party_id: str, event: GridEvent) -> bool:
    """Tell whether a home is invited to an event and has not skipped it."""
    found = ctx.state.find(promise_key(party_id, event.ref), Promise)
    return found is not None and not found.is_skipped


def cancel(ctx: Context, request: EventRef) -> None:
    """Cancel an event before its gate closes; nobody pays.

    Raises
    ------
    NotFound : no such event
    Forbidden : the caller is not its buyer
    EventTooLate : its gate has closed
    """
    # READ
    event = load_event(ctx, request)
    # CHECK
    require_buyer(ctx, event.buyer)
    _require_before_gate(ctx, event)
    # WRITE
    for promise in promises_of(ctx, request):
        ctx.state.delete(promise_key(promise.party_id, request))
    if ctx.state.exists(_wanted_key(request)):
        ctx.state.delete(_wanted_key(request))
    close_event(ctx, event)
    ctx.state.delete(keys.event(event.organisation, event.start_s, event.programme_id))
    ctx.emit("cancelled", request)


def promise(ctx: Context, request: SetPromise) -> Promise:
    """Make or change the calling home's promise for an event, up to its opt-in, before the gate closes.

    Raises
    ------
    NotFound : no such event, or the home has no part in it
    EventTooLate : the gate has closed
    OutsideTerms : the home has skipped it; or the power is neither 0 nor between the least and the most
    """
    event, before = _own_promise(ctx, request.event)
    least_w = event.terms.least_w
    most_w = min(before.most_w, hourly_limit_wh(ctx, before.party_id))
    if before.is_skipped:
        raise OutsideTerms(reason="the home has skipped this event")
    if request.power_w and not least_w <= request.power_w <= most_w:
        raise OutsideTerms(reason=f"promise 0 W, or between {least_w} and {most_w} W")
    return _change(ctx, event, before, replace(before, power_w=request.power_w))


def skip(ctx: Context, request: EventRef) -> Promise:
    """Skip an event at no cost, before its gate closes; no agent can promise for it again.

    Raises
    ------
    NotFound : no such event, or the home has no part in it
    EventTooLate : the gate has closed
    """
    event, before = _own_promise(ctx, request)
    return _change(ctx, event, before, replace(before, power_w=0, is_skipped=True))


def _own_promise(ctx: Context, ref: EventRef) -> tuple[GridEvent, Promise]:
    """Return an event of the caller's organisation whose gate is open, and the caller's promise."""
    event = load_event(ctx, replace(ref, organisation=ctx.caller.organisation))
    own = ctx.state.get(promise_key(ctx.caller.party_id, ref), Promise)
    _require_before_gate(ctx, event)
    return event, own


def _require_before_gate(ctx: Context, event: GridEvent) -> None:
    if ctx.block_time_s >= event.gate_s:
        reason = f"promises are firm from {event.terms.gate_s // 60} minutes before the event"
        raise EventTooLate(reason=reason, until_s=event.gate_s)


def _change(ctx: Context, event: GridEvent, before: Promise, after: Promise) -> Promise:
    homes = event.homes + bool(after.power_w) - bool(before.power_w)
    wanted = ctx.state.find(_wanted_key(event.ref), Wanted)
    promised_w = (wanted or event).promised_w + after.power_w - before.power_w
    if wanted is not None:
        ctx.state.put(_wanted_key(event.ref), replace(wanted, promised_w=promised_w))
        promised_w = min(promised_w, max(wanted.power_w, homes * event.terms.least_w))
    save_event(ctx, replace(event, homes=homes, promised_w=promised_w))
    ctx.state.put(promise_key(after.party_id, event.ref), after)
    ctx.emit("promised", after)
    return after


def close_gate(ctx: Context, ref: EventRef) -> None:
    """At gate closure, reduce promises to the wanted power, make them binding, and unlock unneeded money."""
    event = ctx.state.find(keys.event(ref.organisation, ref.start_s, ref.programme_id), GridEvent)
    wanted = ctx.state.find(_wanted_key(ref), Wanted)
    ctx.take_work(TIMER_WORK + (CUT_WORK * event.invited if event and wanted else 0))
    if event is None or event.phase is not Phase.ANNOUNCED:
        return  # it was cancelled, or announced twice
    if wanted is not None:
        event = replace(event, promised_w=_cut(ctx, event, wanted.power_w))
        ctx.state.delete(_wanted_key(ref))
    needed_nano = most_nano(event, event.promised_w)
    transfers.unlock(ctx, event.buyer, event.locked_nano - needed_nano)
    event = replace(event, phase=Phase.FIRM, locked_nano=needed_nano)
    save_event(ctx, event)
    ctx.schedule(_provable_from_s(ctx, event) + PROOF_S, "expire", ref)
    ctx.emit("firm", event)


def _provable_from_s(ctx: Context, event: GridEvent) -> int:
    """Return when the time for an event's proof begins, which is normally the event's end.

    If its day is billed before its gate closes, that timer had failed and has prevented the proof. The homes
    keep their pay then, unless their promises have been archived.
    """
    if ctx.rules_version < BUILT_IN_TIMERS_KEPT:
        return event.end_s
    metering = ctx.within("metering").state
    is_billed = metering.exists(metering_keys.versions(event.organisation, event.period_start_s))
    is_archived = metering.exists(metering_keys.archive(event.organisation, event.period_start_s))
    return ctx.block_time_s if is_billed and not is_archived else event.end_s


def _cut(ctx: Context, event: GridEvent, wanted_w: int) -> int:
    """Cap the largest promises at one level so that all add up to the wanted power; return their sum.

    With proportional cuts, a home would gain by promising more than it has, and a false promise would win
    most.
    """
    promises = sorted(promises_of(ctx, event.ref), key=lambda each: each.power_w)
    left_w, level_w = wanted_w, None
    for place, each in enumerate(promises):
        even_w = max(left_w // (len(promises) - place), event.terms.least_w)
        if level_w is None and each.power_w > even_w:
            level_w = even_w
        if level_w is not None:
            cut: Promise = replace(each, power_w=level_w)
            ctx.state.put(promise_key(cut.party_id, event.ref), cut)
            ctx.emit("promised", cut)
        left_w -= level_w or each.power_w
    return wanted_w - left_w


def call(ctx: Context, request: CallReserve) -> GridEvent:
    """Activate an event's reserve from the next slot or later. An event allows one test and one call.

    Raises
    ------
    NotFound : no such event
    Forbidden : the caller is not its buyer
    AlreadyExists : it has this call already
    EventTooLate : the slot begins within 30 seconds, or the event has none left
    OutsideTerms : it is no reserve, or its gate is open; or the call is too long, or not whole slots of it
    EventOverlaps : it has been called; or it has been tested, and this is a test or follows without a pause
    """
    # READ
    event = load_event(ctx, request.event)
    made = _call_of(ctx, event, request)
    # CHECK
    require_buyer(ctx, event.buyer)
    if event.terms.service is not Service.RESERVE:
        raise OutsideTerms(reason="only reserve is called; demand response is delivered as announced")
    if made in event.calls:
        raise AlreadyExists(key=f"services:call/{made.start_s}")
    _check_call(ctx, event, made)
    # WRITE
    event = replace(event, calls=[*event.calls, made])
    save_event(ctx, event)
    ctx.emit("called", event)
    return event


def _call_of(ctx: Context, event: GridEvent, request: CallReserve) -> Call:
    """Build a `Call` from a request, using the next slot and the longest duration as defaults."""
    slot_s = event.slot_s
    heard_s = ctx.block_time_s + CALL_LEAD_S
    next_s = event.start_s + max((heard_s - event.start_s) // slot_s + 1, 0) * slot_s
    start_s = request.start_s or next_s
    longest_s = (
        slot_s if request.is_test else min(event.terms.call_s // slot_s * slot_s, event.end_s - start_s)
    )
    return Call(start_s=start_s, end_s=start_s + (request.duration_s or longest_s), is_test=request.is_test)


def _check_call(ctx: Context, event: GridEvent, made: Call) -> None:
    slot_s, duration_s = event.slot_s, made.end_s - made.start_s
    if ctx.block_time_s < event.gate_s:  # else homes could skip the events in which they are called
        raise OutsideTerms(reason="reserve is called once its promises are firm")
    if ctx.block_time_s >= (until_s := min(made.start_s, event.end_s - slot_s) - CALL_LEAD_S):
        reason = f"a call is made over {CALL_LEAD_S} seconds before its first slot begins"
        raise EventTooLate(reason=reason, until_s=until_s)
    if not event.start_s <= made.start_s < made.end_s <= event.end_s:
        raise OutsideTerms(reason="a call lies within its event")
    if (made.start_s - event.start_s) % slot_s or duration_s % slot_s:
        raise OutsideTerms(reason=f"a call is made of whole slots of {slot_s // 60} minutes")
    if duration_s > (longest_s := slot_s if made.is_test else event.terms.call_s):
        raise OutsideTerms(reason=f"this call lasts at most {longest_s // 60} minutes")
    for other in event.calls:
        if not other.is_test or made.is_test:
            reason = "an event has one test and then one call at most"
            raise EventOverlaps(reason=reason, start_s=other.start_s)
        if made.start_s < other.end_s + slot_s:  # a call is measured against the slot before it
            raise EventOverlaps(reason="leave one slot between test and call", start_s=other.start_s)
