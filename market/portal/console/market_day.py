"""The figures of a day's market: the community's energy and prices, sessions, and order books."""

from collections.abc import Iterator, Sequence
from datetime import date, timedelta
from functools import partial
from itertools import islice
from typing import Final

import msgspec
import numpy as np
from msgspec.structs import replace

from chaincode.api import NotFound
from chaincode.api.records import organisation_of
from chaincode.auction.messages import SlotRef
from chaincode.auction.records import Slot, SlotStatus
from chaincode.transactive.circle_records import CircleSeat, Fate
from chaincode.transactive.errors import SessionDropped
from chaincode.transactive.messages import PageOfRecords, SessionId, SessionView
from chaincode.transactive.records import Residual
from market.households.household import Household
from market.households.readings import Reading, Source, metered
from market.portal.console.trading import DayTrading, day_trading
from market.portal.context import Portal
from market.portal.market_kind import is_peer_to_peer_on
from market.read_model.records import BookRecord, DayTotals, SessionRecord
from market.storage.agenda import Duty
from market.tariffs.tariff import TariffError
from network.client import Client, Refused, list_all
from wattloom.messages import Message, Text, message_of

OPEN_BOOKS: Final = 4
BILLED_WITHIN: Final = timedelta(days=62)
NOTES: Final = 200
"""Number of recent journal entries searched for the reason why a day has no session."""


class Energy(msgspec.Struct, frozen=True, kw_only=True):
    """All homes' import and export per slot so far, from their meters or else from their devices.

    Fields
    ------
    reporting : how many homes are in each slot's sums
    shared_wh : what some homes fed in while others drew it
    peak_w, peak_s : the highest mean power from the grid in a slot, and when that began; 0 without any
    missing_meters : the homes whose meters lack a value of the day
    """

    homes: int
    reporting: list[int]
    drawn_wh: list[int]
    fed_in_wh: list[int]
    from_grid_wh: int
    to_grid_wh: int
    shared_wh: int
    peak_w: int
    peak_s: int
    peak_export_w: int
    missing_meters: int = 0


class Convergence(msgspec.Struct, frozen=True, kw_only=True):
    """The residuals of each iteration, and the tolerances that end a session."""

    converged: bool
    primal_nano_kwh: list[int]
    dual_nano_per_kwh: list[int]
    primal_tolerance_nano_kwh: int
    dual_tolerance_nano_per_kwh: int


class UncountedAgent(msgspec.Struct, frozen=True, kw_only=True):
    """An agent that a session in circles has left out, and the reason, copied from its `CircleSeat`."""

    party_id: str
    fate: Fate
    circle: int | None
    round: int
    kept_out_until_s: int


class DaySession(msgspec.Struct, frozen=True, kw_only=True):
    """The latest trading session for a delivery day; `note` is the service's journal entry on it."""

    day: date
    session: SessionRecord | None
    note: str
    message: Message | None = None
    convergence: Convergence | None = None
    uncounted: list[UncountedAgent] = []


class MarketDay(msgspec.Struct, frozen=True, kw_only=True):
    """A day of the market.

    Fields
    ------
    utility_nano_per_wh, feed_in_nano_per_wh : the tariff in each slot; empty where it has no price
    sessions : for this day, and for the next
    session_at : the time of day at which sessions open; empty if the market has none
    has_sessions : whether sessions are switched on, and a home has something to plan in them
    books : those that are matched, the latest first
    open_books : the next that take orders, on today's page
    totals : once its metering period is opened
    trading : None unless the day is peer-to-peer
    """

    day: date
    start_s: int
    slot_s: int
    slots: int
    energy: Energy
    utility_nano_per_wh: list[int]
    feed_in_nano_per_wh: list[int]
    sessions: list[DaySession]
    session_at: str
    books: list[BookRecord]
    open_books: list[Slot]
    totals: DayTotals | None
    trading: DayTrading | None = None
    has_sessions: bool = True


class BilledDay(msgspec.Struct, frozen=True, kw_only=True):
    """A day that has bills; the fields are those of `MarketDay`."""

    day: date
    start_s: int
    slot_s: int
    slots: int
    energy: Energy
    totals: DayTotals
    is_peer_to_peer: bool


def last_billed_day(portal: Portal, today: date) -> BilledDay | None:
    """Return the newest day on which a home is billed; None if the last two months have none."""
    span_s = (portal.slots_of(day).start for day in (today - BILLED_WITHIN, today))
    billed = [each for each in portal.views.totals(*span_s) if each.billed_homes]
    if not billed:
        return None
    totals = max(billed, key=lambda each: each.slot_start_s)
    day = portal.local(totals.slot_start_s).date()
    slots = portal.slots_of(day)
    return BilledDay(
        day=day,
        start_s=slots.start,
        slot_s=slots.step,
        slots=len(slots),
        energy=_cached_energy(portal, day, _homes_on(portal, day)),
        totals=_of_residents(portal, day, totals),
        is_peer_to_peer=is_peer_to_peer_on(portal, day),
    )


def market_day(portal: Portal, day: date) -> MarketDay:
    """Return a day's figures from the utility's databases."""
    slots = portal.slots_of(day)
    settings = portal.town.settings
    try:
        prices = portal.prices(slots)
        utility, feed_in = prices.utility.tolist(), prices.feed_in.tolist()
    except TariffError:  # the list of checks says so
        utility, feed_in = [], []
    journal = portal.records.journal(NOTES, without=Duty.SLOT)
    notes = {each.subject_s: each.message or each.note for each in journal if each.duty is Duty.SESSION}
    households = _homes_on(portal, day)
    has_planners = portal.by_size.of_homes(("planners", day), None, lambda: any(map(_may_plan, households)))
    books = portal.views.books(slots.start, slots.stop)[::-1]
    trading = partial(day_trading, portal, day, households)
    totals = next(iter(portal.views.totals(slots.start, slots.stop)), None)
    return MarketDay(
        day=day,
        start_s=slots.start,
        slot_s=slots.step,
        slots=len(slots),
        energy=_cached_energy(portal, day, households),
        utility_nano_per_wh=utility,
        feed_in_nano_per_wh=feed_in,
        sessions=[_session(portal, each, notes) for each in (day, day + timedelta(days=1))],
        session_at="" if settings.trading.coordination == "none" else settings.day.session,
        books=books,
        open_books=[],
        totals=totals and _of_residents(portal, day, totals),
        trading=portal.by_size.of_homes(("trading", day), (len(books), totals, journal[:1]), trading),
        has_sessions=has_planners and settings.trading.coordination != "none",
    )


def with_ledger(figures: MarketDay, portal: Portal, client: Client) -> MarketDay:
    """Add the ledger's data: residuals, excluded agents and open order books. Raise `ClientError`."""
    sessions = [
        replace(
            each,
            convergence=_convergence(client, found.session_id),
            uncounted=_uncounted(client, found.session_id, portal.town.settings.organisation),
        )
        if (found := each.session)
        else each
        for each in figures.sessions
    ]
    settings = portal.town.settings
    now_s = int(portal.now_s())
    open_books = []
    if figures.totals is not None and portal.local(now_s).date() == figures.day:
        both = (*portal.slots_of(figures.day), *portal.slots_of(figures.day + timedelta(days=1)))
        starts = [each for each in both if each - 60 * settings.trading.gate_closure_minutes > now_s]
        asked = (SlotRef(market_id=settings.market_id, slot_start_s=each) for each in starts)
        slots = (client.evaluate("auction:read_slot", each, Slot) for each in asked)
        # The ledger's time may be ahead of the portal's, and have cleared a book that seems open here.
        open_books = list(islice((each for each in slots if each.status is SlotStatus.OPEN), OPEN_BOOKS))
    return replace(figures, sessions=sessions, open_books=open_books)


def _homes_on(portal: Portal, day: date) -> list[Household]:
    homes = portal.by_size.homes(portal.records)
    return portal.by_size.of_homes(("homes", day), None, lambda: [e for e in homes if e.takes_part(day)])


def _of_residents(portal: Portal, day: date, totals: DayTotals) -> DayTotals:
    """Return a day's totals without counting the homes whose bills a move has taken back."""
    homes = _homes_on(portal, day)

    def count() -> int:
        moved_out = portal.records.billed_homes(totals.slot_start_s) - {each.home for each in homes}
        return max(min(totals.billed_homes - len(moved_out), len(homes)), 0)

    return replace(totals, billed_homes=portal.by_size.of_homes(("billed homes", day), totals, count))


def _may_plan(home: Household) -> bool:
    return not home.is_hosted or home.is_flexible


def _session(portal: Portal, day: date, notes: dict[int, Text]) -> DaySession:
    slots = portal.slots_of(day)
    found = portal.views.sessions(slots.start, slots.stop)
    last = max(found, key=lambda each: (each.opened.at_s, each.opened.height), default=None)
    note = notes.get(slots.start, "")
    return DaySession(day=day, session=last, note=str(note), message=message_of(note) or None)


def _convergence(client: Client, session_id: str) -> Convergence | None:
    """Return a session's residuals; None once it has left the ledger's state."""
    asked = PageOfRecords(session_id=session_id, limit=1_000)
    try:
        view = client.evaluate("transactive:read_session", SessionId(session_id=session_id), SessionView)
        residuals = list(list_all(client, "transactive:list_residuals", asked, Residual))
    except Refused as refusal:
        if refusal.code not in (NotFound.code, SessionDropped.code):
            raise
        return None
    return Convergence(
        converged=view.progress.converged,
        primal_nano_kwh=[each.primal_nano_kwh for each in residuals],
        dual_nano_per_kwh=[each.dual_nano_per_kwh for each in residuals],
        primal_tolerance_nano_kwh=view.session.terms.primal_tolerance_nano_kwh,
        dual_tolerance_nano_per_kwh=view.session.terms.dual_tolerance_nano_per_kwh,
    )


def _uncounted(client: Client, session_id: str, organisation: str) -> list[UncountedAgent]:
    """Return the utility's agents that a session has left out, sorted by circle; empty without circles."""
    asked = PageOfRecords(session_id=session_id, limit=1_000)
    try:
        seats = list(list_all(client, "transactive:list_circle_seats", asked, CircleSeat))
    except Refused as refusal:
        if refusal.code != SessionDropped.code:
            raise
        return []
    seats.sort(key=lambda each: (each.circle is None, each.circle or 0, each.party_id))
    return [
        msgspec.convert(each, UncountedAgent, from_attributes=True)
        for each in seats
        if each.fate is not Fate.COUNTED and organisation_of(each.party_id) == organisation
    ]


def _cached_energy(portal: Portal, day: date, households: Sequence[Household]) -> Energy:
    start_s = portal.slots_of(day).start
    changes = portal.records.reading_changes(before_s=start_s + 1)
    return portal.by_size.of_homes(("energy", day), changes, partial(_energy, portal, day, households))


def _energy(portal: Portal, day: date, households: Sequence[Household]) -> Energy:
    slots = portal.slots_of(day)
    homes = list(_readings(portal, day, households))
    net_wh = np.zeros((len(homes), len(slots)), np.int64)
    known = np.zeros((len(homes), len(slots)), np.bool_)
    complete_meters = 0
    for row, (live, meter) in enumerate(homes):
        complete_meters += not meter.missing
        for reading in (live, meter) if live.net_wh else (meter,):
            present = np.arange(min(len(reading.net_wh), len(slots)))
            if reading.missing:
                present = np.setdiff1d(present, reading.missing)
            net_wh[row, present] = np.array(reading.net_wh, np.int64)[present]
            known[row, present] = True
    reporting = np.trim_zeros(known.sum(axis=0), "b")
    net_wh = net_wh[:, : len(reporting)]
    drawn = net_wh.clip(min=0).sum(axis=0)
    fed_in = -net_wh.clip(max=0).sum(axis=0)
    net = drawn - fed_in
    peak_wh = int(net.max(initial=0))
    return Energy(
        homes=len(households),
        reporting=reporting.tolist(),
        drawn_wh=drawn.tolist(),
        fed_in_wh=fed_in.tolist(),
        from_grid_wh=int(net.clip(min=0).sum()),
        to_grid_wh=-int(net.clip(max=0).sum()),
        shared_wh=int(np.minimum(drawn, fed_in).sum()),
        peak_w=peak_wh * 3_600 // slots.step,
        peak_s=slots[int(net.argmax())] if peak_wh else 0,
        peak_export_w=-int(net.min(initial=0)) * 3_600 // slots.step,
        missing_meters=len(households) - complete_meters,
    )


def _readings(
    portal: Portal, day: date, households: Sequence[Household]
) -> Iterator[tuple[Reading, Reading]]:
    """Yield the device telemetry of a day, paired with the meter readings, of each home that has either."""
    slots = portal.slots_of(day)
    live, drawn, fed_in = (
        portal.records.readings(slots.start, slots.start + 1, source=source).get(slots.start, {})
        for source in (Source.LIVE, Source.METER, Source.FEED_IN_METER)
    )
    for household in households:
        if any(household.home in readings for readings in (live, drawn, fed_in)):
            yield live.get(household.home, Reading(net_wh=[])), metered(household, drawn, fed_in, slots)
