"""The state that all duties share: market folder, ledger connection, homes and clock."""

import asyncio
import time
from collections import defaultdict
from collections.abc import Awaitable, Callable, Iterable, Sequence
from datetime import date
from functools import partial
from itertools import islice
from typing import Final, NamedTuple, TypeVar

import numpy as np

from chaincode.api import Record
from chaincode.api.versions import PEER_TO_PEER_PERIODS
from chaincode.metering.records import Period, PeriodRef
from chaincode.transactive.grid_records import DayLimits
from identity.credentials import AgentIdentity
from market import inventory
from market.agents.forecast.book_prices import BookPlace, KnownBooks
from market.agents.forecast.community import KnownFlow, UsualFlow
from market.agents.forecast.sharing_prices import SharingBasis, SharingEstimate, own_readings, read_basis
from market.agents.grid.envelopes import Envelopes, KnownLimits, envelopes_of
from market.agents.ledger import binding_wh, shared_prices_of, tariffs_of
from market.agents.orders.demand import OrderSlot
from market.agents.private.desk import PRIVATE
from market.agents.private.held_trades import HeldTrades
from market.billing.bills.billed import read_traded
from market.endpoint import Endpoint, LedgerClient
from market.homes.checks import FloatArray
from market.homes.home import SlotTariff
from market.households.household import Household
from market.local_time import Ints, local_time
from market.office.customers.own_prices import HomePrices, PriceBook
from market.office.invoice_runs.process import Invoicing
from market.service.computing.executor import MarketExecutor
from market.service.hosted_services import HostedServices
from market.service.hosting import Hosting, Houses
from market.service.known_trades import KnownTrades
from market.service.meters.registry import MarketParts
from market.service.meters.service import MeterService
from market.service.pace import SLOTS_JUDGED, Stopwatch, judge_slots
from market.storage.agenda import DutyResult, Event
from market.storage.clock import Clock
from market.storage.folder import Town
from market.storage.key_faults import noting_key_fault
from market.storage.records import Records
from market.tariffs.price_server import PriceServers
from network.client import AsyncClient, ClientError, Refused, whole
from wattloom.health import is_foreseen
from wattloom.logs import log
from wattloom.messages import Text
from wattloom.supervision import Supervisor

T = TypeVar("T")

AT_FIRST, AT_ONCE = 64, 512
"""First and largest batch size of `in_turns`; the largest is half of a gateway's limit for one member."""

TURN_S: Final = 8


def log_duty_failure(event: Event, error: Exception, reason: str) -> None:
    """Log the error that is being handled as a duty's failure, with a traceback if it is a bug."""
    details = str(error) if isinstance(error, ClientError) else reason
    log.warning("duty fails", duty=event.duty.name.lower(), reason=details, exc_info=not is_foreseen(error))


class Market:
    """A running market.

    Attributes
    ----------
    homes : the homes that take part on the current day; all arrays use this order
    executor : runs plans, sessions and estimates, on this machine or on a cluster
    hosting : the agents of the homes that do not run their own agent
    meters : the identity service, and the market's other work for certified meters
    tasks : supervises the service's background tasks; their checks join the health checks
    slot_work : times the duty of each slot
    on_ledger : names of the homes that the ledger knows
    without_key : names of the homes that are not registered, because their keys cannot be read
    connections_kw : each home's connection limit, as last sent to the ledger
    plans_off_ledger : whether the hosted homes' joint plan is computed before a masked session; this follows
        the settings, but a demo sets it while it replays its past
    before_planning : awaited with the time at the end of each slot; a replay's grid operator acts then
    before_gate : awaited with the slot and the time before hosted agents order in a peer-to-peer market; a
        replay's agents at home order then
    order_instead : awaited with a slot's start before that; if it returns True, no agent orders in the slot
    ordered_for_s, gate_orders : the last slot for which such orders were due, and their result
    on_duty_failure : called for each failed attempt at a duty; a demo raises an error there to stop
    invoicing : writes a live service's invoices in the background; without it, as in a replay, other duties
        wait for the invoices
    due_estimates : the days whose savings a live service has still to estimate; None in a replay, whose
        morning waits for the estimate
    billing : held during the morning's duty, which changes statements and bills
    reader : runs the utility's queries that each slot repeats; a replay keeps their answers
    reached_s : when a live service has last found that its ledger answers
    lacks_days : whether one of the coming days or the order books could not be opened
    spot_asked : when the source of spot prices was last asked without success, and the reason
    price_servers : the rate limits of those sources
    spot_unavailable_s : by day that has begun, since when its source has given no answer
    late_asked_s : when the source was last asked for the days that were billed with substitute prices
    tariff_seen : the day on which the tariff file was last looked at, and its time of change
    """

    def __init__(
        self,
        town: Town,
        records: Records,
        endpoint: Endpoint,
        clock: Clock,
        houses: Houses,
        tasks: Supervisor | None = None,
    ) -> None:
        self.town: Final = town
        self.settings = town.settings
        self.records: Final = records
        self.clock: Final = clock
        self.tasks: Final = tasks or Supervisor()
        self.executor: Final = MarketExecutor(town, self.tasks, lambda: self.homes)
        ledger = HostedLedger(self)
        self.hosting: Final = Hosting(
            ledger, records, houses, clock, self.tasks, limits=ledger, executor=self.executor
        )
        self.slot_work: Final = Stopwatch(
            self.tasks, partial(judge_slots, slot_s=town.settings.slot_s), rounds=SLOTS_JUDGED
        )
        self.homes: Sequence[Household] = records.households()
        self.on_ledger: set[str] = set()
        self.without_key: set[str] = set()
        self.connections_kw: dict[str, float] = {}
        self.plans_off_ledger = town.settings.trading.coordination not in ("admm", "auto")
        self.before_planning: Callable[[int], Awaitable[None]] | None = None
        self.before_gate: Callable[[OrderSlot, int], Awaitable[None]] | None = None
        self.order_instead: Callable[[int], Awaitable[bool]] | None = None
        self.ordered_for_s = 0
        self.gate_orders = DutyResult()
        self.on_duty_failure: Callable[[Event, Exception, str], None] = log_duty_failure
        self.invoicing: Invoicing | None = None
        self.due_estimates: set[date] | None = None
        self.billing: Final = asyncio.Lock()
        self.reached_s: int | None = None
        self.lacks_days = False
        self.spot_asked: tuple[float, Text] = 0.0, ""
        self.price_servers: Final = PriceServers(clock.seconds)
        self.spot_unavailable_s: dict[date, float] = {}
        self.late_asked_s = 0.0
        self.tariff_seen = date.min, 0
        inventory.update_inventory(town.path)
        self.tariff = town.tariff()
        self.price_book: Final = PriceBook(town, records, reads_all=True)
        self.utility: Final = endpoint.client(town.member("utility"))
        self.reader: LedgerClient = self.utility
        self._plans: dict[tuple[date, int], dict[str, Ints]] = {}
        self._known_trades: dict[date, KnownTrades] = {}
        self._following_trades = asyncio.Lock()
        self._members: dict[str, AsyncClient] = {}
        parts = MarketParts(
            town, records, clock, self.tasks, self.utility, self.member, lambda home: home in self.on_ledger
        )
        self.meters: Final = MeterService(parts, endpoint, houses)

    async def close(self) -> None:
        """Return all devices to their normal mode, stop any run of invoices, and close the connection."""
        self.hosting.close()
        await self.executor.close()
        await self.meters.close()
        if self.invoicing is not None:
            await self.invoicing.close()
        await self.utility.close()

    def member(self, name: str) -> AsyncClient:
        """Return a ledger client that signs as an officer, or with a home's own key."""
        return self._acting(name, lambda: self.utility.acting_as(self.town.member(name)))

    def agent(self, home: str) -> AsyncClient:
        """Return a ledger client that signs as a home's agent."""
        return self._acting(f"agent of {home}", lambda: self.utility.acting_as(self.agent_key(home)))

    def agent_key(self, home: str) -> AgentIdentity:
        """Load the key of a home's agent. On `KeyFileError`, the health checks report the home."""
        with noting_key_fault(self.town, home):
            return self.town.agent(home)

    def _acting(self, name: str, make: Callable[[], AsyncClient]) -> AsyncClient:
        if name not in self._members:
            self._members[name] = make()
        return self._members[name]

    def day(self, at_s: int) -> date:
        """Return the local day of a time."""
        return local_time(at_s, self.settings.zone).date()

    def slots_of(self, day: date) -> range:
        """Return when each slot of a local day begins."""
        return self.settings.slots_of(day)

    def place(self, at_s: int) -> tuple[int, int]:
        """Return the start of a slot's day, and the slot's index in that day."""
        return self.settings.calendar.place(at_s)

    def tariffs(self, starts: range, homes: Sequence[Household] | None = None) -> list[SlotTariff]:
        """Return each home's own tariff for the slots that begin at `starts`."""
        homes = self.homes if homes is None else homes
        found: dict[str, SlotTariff] = {}
        for own, alike in self.by_prices(homes).items():
            names = (home.home for home in alike)
            found.update(zip(names, tariffs_of(own.tariff, alike, starts), strict=True))
        return [found[home.home] for home in homes]

    def own_prices(self, home: str) -> HomePrices:
        """Return a home's own prices, as they were when the homes were last gathered."""
        return self.price_book.of(home, self.tariff)

    def by_prices(self, homes: Iterable[Household]) -> dict[HomePrices, list[Household]]:
        """Group homes that have the same prices."""
        groups = defaultdict[HomePrices, list[Household]](list)
        for home in homes:
            groups[self.own_prices(home.home)].append(home)
        return groups

    async def trades(self, day: date, homes: Sequence[Household] | None = None) -> Ints:
        """Return each home's firm trades in the slots of a day, (N, T) Wh; zero where no period is open."""
        slots = self.slots_of(day)
        homes = self.homes if homes is None else homes
        found = np.zeros((len(homes), len(slots)), dtype=np.int64)
        has_auctions = self.settings.trading.kind == "peer-to-peer"
        try:
            bought_wh = await (self._follow_trades(day) if has_auctions else self._read_trades(day))
        except Refused as refusal:
            if refusal.code != "NOT_FOUND":
                raise
            return found
        for row, home in enumerate(homes if bought_wh else ()):
            found[row] = bought_wh.get(self.town.party(home.home), 0)
        return found

    async def _read_trades(self, day: date) -> dict[str, Ints]:
        slots = self.slots_of(day)
        ref = PeriodRef(organisation=self.settings.organisation, slot_start_s=slots.start)
        traded = await read_traded(self.reader, ref, len(slots))
        period = await self.period(day) if any(own.grid_wh for own in traded.values()) else None
        return {
            party_id: np.array(binding_wh(own, period), dtype=np.int64) for party_id, own in traded.items()
        }

    async def _follow_trades(self, day: date) -> dict[str, Ints]:
        """Return what `_read_trades` would. Every new plan asks, so read only the newest books."""
        async with self._following_trades:
            ledger = await self.utility.describe()
            if ledger.rules_version < PEER_TO_PEER_PERIODS:
                return await self._read_trades(day)
            known = self._known_trades.pop(day, None)  # after an error, it would be only half up to date
            if known is None or not await known.catch_up(self.utility, ledger.height):
                bought_wh = await self._read_trades(day)
                heights = ledger.height, (await self.utility.describe()).height
                known = KnownTrades(self.slots_of(day), bought_wh, heights)
            self._known_trades = dict([*self._known_trades.items(), (day, known)][-3:])
            return known.bought_wh

    async def plans(self, day: date, homes: Sequence[Household] | None = None) -> Ints:
        """Return each home's planned energy from neighbours on a day, (N, T) Wh; negative: to neighbours.

        A plan comes from the day's masked session, and binds nobody. Without one, or for a home with its own
        agent, it is zero.
        """
        slots = self.slots_of(day)
        key = (day, self.records.sessions_kept)
        if key not in self._plans:  # each slot asks for today and tomorrow
            kept = {home: np.array(wh) for home, wh in self.records.day_plans(slots.start).items()}
            self._plans = dict([*self._plans.items(), (key, kept)][-2:])
        plans = self._plans[key]
        nothing = np.zeros(len(slots), dtype=np.int64)
        rows = [plans.get(each.home, nothing) for each in (self.homes if homes is None else homes)]
        return np.array(rows, dtype=np.int64).reshape(len(rows), len(slots))

    async def sharing_basis(self, day: date) -> SharingBasis | None:
        """Return the public basis of a day's estimated prices; None if the day is not open."""
        settings = self.settings
        now_s = int(self.clock.seconds())
        return await read_basis(self.reader, settings.organisation, settings.calendar, day, now_s=now_s)

    def own_estimates(self, basis: SharingBasis, home: Household) -> dict[int, SharingEstimate]:
        """Return a home's estimates for each slot of a day, which allow for its own sun. This blocks."""
        now_s = int(self.clock.seconds())
        basis = basis.for_home(home, self.own_prices(home.home).prices)
        return basis.estimates(own_readings(self.records, self.settings.calendar, home, now_s))

    async def sharing_estimates(self, day: date) -> dict[int, SharingEstimate]:
        """Return the estimates of a home without panels for each slot of a day; none if it is not open."""
        basis = await self.sharing_basis(day)
        return {} if basis is None else basis.estimates()

    async def period(self, day: date, *, to_bill: bool = False) -> Period | None:
        """Return the metering period of a day; None if it began before anybody opened it.

        Plans can do without a field that this release does not know. `to_bill` raises `ReleaseTooOld` for it.
        """
        ref = PeriodRef(organisation=self.settings.organisation, slot_start_s=self.slots_of(day).start)
        try:
            return await self.reader.evaluate(
                "metering:read_period", ref, whole(Period) if to_bill else Period
            )
        except Refused as refusal:
            if refusal.code != "NOT_FOUND":
                raise
            return None


class _KnownEnvelopes(NamedTuple):
    """A cache of one day's envelopes, with each home's row and the inputs that they were computed from."""

    basis: tuple[DayLimits, int]
    rows: dict[str, int]
    envelopes: Envelopes


class HostedLedger:
    """The market as the `Ledger` port of the agents that it hosts."""

    def __init__(self, market: Market) -> None:
        self._market = market
        self.calendar = market.settings.calendar
        self.organisation = market.settings.organisation
        self._prices: tuple[date | None, FloatArray | None] = None, None
        self._limits = KnownLimits()
        self._community = KnownFlow()
        self._books = KnownBooks()
        self._envelopes: dict[date, _KnownEnvelopes] = {}
        self.resale = market.settings.trading.battery_resale
        desks = market.town.path / PRIVATE
        self.private_trades = HeldTrades(lambda: {each.name: each for each in desks.glob("*")}).over

    @property
    def services(self) -> HostedServices:
        """The hosted homes' access to grid events, baselines and promises."""
        market = self._market
        return HostedServices(market.town, market.records, market.reader, market.agent)

    def tariffs(self, homes: Sequence[Household], starts: range, /) -> list[SlotTariff]:
        """Return each home's tariff for the slots that begin at `starts`."""
        return self._market.tariffs(starts, homes)

    async def trades(self, homes: Sequence[Household], day: date, /) -> Ints:
        """Return firm trades in the slots of a day, (N, T) Wh."""
        return await self._market.trades(day, homes)

    async def plans(self, homes: Sequence[Household], day: date, /) -> Ints:
        """Return the plans of the day's session, (N, T) Wh."""
        return await self._market.plans(day, homes)

    async def shared_prices(self, day: date, /) -> FloatArray | None:
        """Return a day's price between neighbours for slots in which supply meets demand, (T,) per kWh."""
        if self._prices[0] != day:  # a day's session ends before it begins
            prices = shared_prices_of(await self._market.period(day))
            self._prices = None if prices is None else day, prices
        return self._prices[1]

    async def usual_flow(self, day: date, /, *, ask: bool = True) -> UsualFlow | None:
        """Return the community's usual flow, from its meters before `day`; `ask=False` uses the cache."""
        client = self._market.member("coordinator") if ask else None  # the utility may not read sessions
        return await self._community.of(day, client, self.organisation, self.calendar)

    async def book_levels(self, starts: range, /, *, ask: bool = True) -> FloatArray | None:
        """Return the expected price levels of peer-to-peer books, (H,); `ask=False` uses the cache."""
        where = BookPlace(self.organisation, self.calendar, self._market.settings.market_id)
        return await self._books.expected(self._market.reader if ask else None, where, starts)

    async def limits(self, day: date, /, *, ask: bool = True) -> DayLimits:
        """Return the grid's limits on a day; `ask=False` uses the cached ones."""
        client = self._market.reader if ask else None
        return await self._limits.of(day, client, self.organisation, self.calendar.slots_of(day))

    async def envelopes(self, homes: Sequence[Household], day: date, /, *, ask: bool = True) -> Envelopes:
        """Return each home's share of the grid's limits on a day, (N, T)."""
        market = self._market
        slots = self.calendar.slots_of(day)
        limits = await self.limits(day, ask=ask)
        basis = (limits, market.records.sessions_kept)
        known = self._envelopes.get(day)
        if known is None or known.basis != basis or any(each.home not in known.rows for each in homes):
            names = list(dict.fromkeys(each.home for each in (*market.homes, *homes)))
            planned = market.records.day_flows(slots.start) if limits.groups else {}
            flows_wh = {market.town.party(home): each for home, each in planned.items()}
            found = envelopes_of(limits, list(map(market.town.party, names)), flows_wh, len(slots))
            known = _KnownEnvelopes(basis, {name: row for row, name in enumerate(names)}, found)
            near = {each: kept for each, kept in self._envelopes.items() if abs(each - day).days <= 1}
            self._envelopes = near | {day: known}
        return known.envelopes.of([known.rows[each.home] for each in homes])


async def in_turns(
    calls: Iterable[Awaitable[T]], *, seconds: Callable[[], float] = time.monotonic
) -> list[T]:
    """Await calls in batches; the size doubles after a batch faster than `TURN_S`, and otherwise halves.

    In too large a batch, calls time out and are sent again, which makes a slow machine slower. Pass a
    generator, so that no further call is started after a failure.
    """
    results: list[T] = []
    waiting = iter(calls)
    count = AT_FIRST
    while some := list(islice(waiting, count)):
        began_s = seconds()
        results += await asyncio.gather(*some)
        count = min(2 * count, AT_ONCE) if seconds() - began_s < TURN_S else max(count // 2, AT_FIRST)
    return results


async def submit_once(client: AsyncClient, function: str, argument: Record) -> bool:
    """Submit a transaction, ignoring the refusal `ALREADY_EXISTS`; tell whether it was new."""
    try:
        await client.submit(function, argument)
    except Refused as refusal:
        if refusal.code != "ALREADY_EXISTS":
            raise
        return False
    return True
