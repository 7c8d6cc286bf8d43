"""The market as an agent sees it: what energy costs, and what its home is to exchange with neighbours."""

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, field
from datetime import date, timedelta
from typing import NamedTuple, Protocol

import numpy as np

from chaincode.metering.prices import community_price, prices_of
from chaincode.metering.records import HomePeriod, Period, PeriodRef, Trades
from market.agents.forecast.book_prices import BookPlace, KnownBooks
from market.agents.forecast.community import KnownFlow, UsualFlow
from market.agents.grid.envelopes import Envelopes, KnownLimits, envelopes_of
from market.agents.grid.services import Services
from market.agents.market_kind import MarketKind
from market.endpoint import LedgerClient
from market.homes.checks import FloatArray
from market.homes.home import SlotTariff
from market.households.household import Household
from market.local_time import Ints, SlotCalendar
from market.tariffs.planning import lay_over
from market.tariffs.tariff import Tariff
from market.units import NANO, WH_PER_KWH
from network.client import Refused

ReadPrivateTrades = Callable[[Sequence[Household], range, MarketKind], Awaitable[Ints | None]]


class Ledger(Protocol):
    """The interface through which agents read the market. Hosted agents share one, so calls take N homes."""

    @property
    def calendar(self) -> SlotCalendar:
        """The market's days and slots."""
        ...

    @property
    def resale(self) -> bool:
        """Whether batteries may give neighbours energy that they have bought."""
        ...

    @property
    def services(self) -> Services | None:
        """The port to grid events, baselines and promises; None where agents take part in none."""
        ...

    def tariffs(self, homes: Sequence[Household], starts: range, /) -> list[SlotTariff]:
        """Return each home's prices in the slots; this needs no network."""
        ...

    async def trades(self, homes: Sequence[Household], day: date, /) -> Ints:
        """Return firm trades in the slots of a day, (N, T) Wh; positive is bought."""
        ...

    @property
    def private_trades(self) -> ReadPrivateTrades | None:
        """Reads the private trades that devices keep, without a network; see `HeldTrades.over`."""
        ...

    async def plans(self, homes: Sequence[Household], day: date, /) -> Ints:
        """Return the energy that each home plans to get from neighbours in the day's session, (N, T) Wh.

        Plans stay with the agent, so this needs no network.
        """
        ...

    async def shared_prices(self, day: date, /) -> FloatArray | None:
        """Return a day's price between neighbours if supply meets demand, (T,) per kWh; None if unknown."""
        ...

    async def envelopes(self, homes: Sequence[Household], day: date, /, *, ask: bool = True) -> Envelopes:
        """Return each home's share of the grid's limits on a day; `ask=False` uses the cached limits."""
        ...

    async def usual_flow(self, day: date, /, *, ask: bool = True) -> UsualFlow | None:
        """Return the community's usual net import as known before a day; `ask=False` uses the cache."""
        ...

    async def book_levels(self, starts: range, /, *, ask: bool = True) -> FloatArray | None:
        """Return the expected price levels of a peer-to-peer market's books, (H,); None with sharing."""
        ...


class Exchange(NamedTuple):
    """The energy that N homes get from neighbours in H slots, (N, H) Wh: firm trades, and sessions' plans.

    `shared_per_kwh` is the price between neighbours in the first slot, if they balance. `envelopes` bound
    their meters; None: nothing does. `usual` is the community's flow in these slots, if its past is known.
    `book_levels` are the expected prices in a peer-to-peer market, and None where neighbours share.
    `private_wh` is the part of the firm trades that is private, and so is not on the ledger.
    """

    trades_wh: Ints
    planned_wh: Ints
    shared_per_kwh: float | None = None
    envelopes: Envelopes | None = None
    usual: UsualFlow | None = None
    book_levels: FloatArray | None = None
    private_wh: Ints | None = None

    @property
    def kind(self) -> MarketKind:
        """The kind of market that the homes plan for."""
        return "sharing" if self.book_levels is None else "peer-to-peer"

    @property
    def aims_wh(self) -> Ints:
        """The exchange to steer for, (N, H) Wh: the firm trade, or a larger plan in the same direction."""
        trades_wh, planned_wh = self.trades_wh, self.planned_wh
        is_larger = (trades_wh * planned_wh >= 0) & (np.abs(planned_wh) > np.abs(trades_wh))
        return np.where(is_larger, planned_wh, trades_wh)

    @property
    def off_ledger_wh(self) -> Ints:
        """The part of `aims_wh` that is no trade on the ledger, (N, H) Wh.

        A stored plan includes it, because orders and pages subtract the private trades as they are by then.
        """
        planned_wh = self.aims_wh - self.trades_wh
        return planned_wh if self.private_wh is None else planned_wh + self.private_wh

    def of(self, rows: list[int]) -> "Exchange":
        """Return the exchange of some of the homes."""
        envelopes = None if self.envelopes is None else self.envelopes.of(rows)
        return self._replace(
            trades_wh=self.trades_wh[rows],
            planned_wh=self.planned_wh[rows],
            envelopes=envelopes,
            private_wh=None if self.private_wh is None else self.private_wh[rows],
        )

    def first(self, slots: int | None) -> "Exchange":
        """Return the exchange in the first slots, without envelopes."""
        return Exchange(
            self.trades_wh[:, :slots],
            self.planned_wh[:, :slots],
            self.shared_per_kwh,
            usual=self.usual and self.usual.first(slots),
            book_levels=None if self.book_levels is None else self.book_levels[:slots],
            private_wh=None if self.private_wh is None else self.private_wh[:, :slots],
        )


async def exchange_over(ledger: Ledger, homes: Sequence[Household], starts: range) -> Exchange:
    """Return trades and plans in slots that may reach into the next days; raises as the ledger does."""
    public = await _on_ledger(ledger, homes, starts)
    return await _with_private_trades(public, ledger, homes, starts, public.kind)


async def _on_ledger(ledger: Ledger, homes: Sequence[Household], starts: range) -> Exchange:
    trades_wh, planned_wh = [
        await _over(ledger, homes, starts, read) for read in (ledger.trades, ledger.plans)
    ]
    envelopes = await envelopes_over(ledger, homes, starts, ask=True)
    if (levels := await ledger.book_levels(starts)) is not None:
        return Exchange(
            trades_wh, _still_tradable(planned_wh, homes), envelopes=envelopes, book_levels=levels
        )
    prices = await ledger.shared_prices(ledger.calendar.day(starts[0]))
    place = ledger.calendar.place(starts[0])[1]
    usual = await _usual_over(ledger, starts, ask=True) if planned_wh.any() else None
    return Exchange(trades_wh, planned_wh, None if prices is None else float(prices[place]), envelopes, usual)


async def planned_over(ledger: Ledger, homes: Sequence[Household], starts: range) -> Exchange:
    """Return an `Exchange` without asking the ledger: stored plans, cached limits, and private trades."""
    planned_wh = await _over(ledger, homes, starts, ledger.plans)
    envelopes = await envelopes_over(ledger, homes, starts, ask=False)
    nothing_wh = np.zeros_like(planned_wh)
    if await ledger.book_levels(starts, ask=False) is not None:  # without the ledger, no order is placed
        known = Exchange(nothing_wh, nothing_wh, envelopes=envelopes)
        return await _with_private_trades(known, ledger, homes, starts, "peer-to-peer")
    usual = await _usual_over(ledger, starts, ask=False)
    known = Exchange(nothing_wh, planned_wh, envelopes=envelopes, usual=usual)
    return await _with_private_trades(known, ledger, homes, starts, "sharing")


async def _with_private_trades(
    exchange: Exchange, ledger: Ledger, homes: Sequence[Household], starts: range, kind: MarketKind
) -> Exchange:
    read = ledger.private_trades
    private_wh = None if read is None else await read(homes, starts, kind)
    if private_wh is None:
        return exchange
    return exchange._replace(trades_wh=exchange.trades_wh + private_wh, private_wh=private_wh)


def _still_tradable(planned_wh: Ints, homes: Sequence[Household]) -> Ints:
    """Return the part of the session's plans that orders can still make true; the first book has closed."""
    tradable_wh = planned_wh * np.array([[home.agent_orders] for home in homes])
    tradable_wh[:, 0] = 0
    return np.asarray(tradable_wh)


async def _usual_over(ledger: Ledger, starts: range, *, ask: bool) -> UsualFlow | None:
    usual = await ledger.usual_flow(ledger.calendar.day(starts[0]), ask=ask)
    return None if usual is None else usual.at(starts, ledger.calendar)


async def _over(
    ledger: Ledger,
    homes: Sequence[Household],
    starts: range,
    read: Callable[[Sequence[Household], date], Awaitable[Ints]],
) -> Ints:
    days, slots = _days_of(ledger.calendar, starts)
    return np.concatenate([await read(homes, day) for day in days], axis=1)[:, slots]


async def envelopes_over(
    ledger: Ledger, homes: Sequence[Household], starts: range, *, ask: bool
) -> Envelopes:
    """Return the envelopes in slots that may reach into the next days; `ask=False` uses the cache."""
    days, slots = _days_of(ledger.calendar, starts)
    return Envelopes.joined([await ledger.envelopes(homes, day, ask=ask) for day in days], slots)


def _days_of(calendar: SlotCalendar, starts: range) -> tuple[list[date], slice]:
    """Return the days that `starts` touches, and the slice of these days' slots that it covers."""
    first, last = (calendar.day(starts[at]) for at in (0, -1))  # a day of 23 hours fits between them
    place = calendar.place(starts[0])[1]
    days = [first + timedelta(days=more) for more in range((last - first).days + 1)]
    return days, slice(place, place + len(starts))


def binding_wh(trades: Trades, period: Period | None) -> list[int]:
    """Return the firm trades that a home's devices should keep, by slot.

    A bill by the meter credits what a request has bought from the utility, so the home need not draw that.
    """
    if not trades.grid_wh or period is None or not period.by_meter:
        return list(trades.energy_wh.values)
    return [wh - grid_wh for wh, grid_wh in zip(trades.energy_wh.values, trades.grid_wh.values, strict=True)]


def shared_prices_of(period: Period | None) -> FloatArray | None:
    """Return the price between neighbours in each slot of a period if they balance, (T,) per kWh.

    A seller gets more while the community lacks energy, and a buyer pays less while it has too much.
    """
    if period is None:
        return None
    stated = prices_of(period)
    nano_per_wh = [each.inside for each in stated]
    if period.has_community_price and period.plan_nano_per_wh:
        both = zip(stated, period.plan_nano_per_wh, strict=True)
        nano_per_wh = [community_price(price, plan, drawn_wh=1, spare_wh=1) for price, plan in both]
    return np.array(nano_per_wh) * WH_PER_KWH / NANO


def tariffs_of(tariff: Tariff, homes: Sequence[Household], starts: range) -> list[SlotTariff]:
    """Return each home's prices in the slots. May raise `TariffError`."""
    calendar = tariff.nearest(starts)
    by_limit = {
        kw: lay_over(tariff, calendar, grid_limit_kw=kw) for kw in {each.connection_kw for each in homes}
    }
    return [by_limit[each.connection_kw] for each in homes]


@dataclass(slots=True)
class NoCommunity:
    """The part of a `Ledger` port that says that a home has no trades, plans or limits."""

    calendar: SlotCalendar

    async def trades(self, homes: Sequence[Household], day: date, /) -> Ints:
        """Return no trades."""
        return np.zeros((len(homes), len(self.calendar.slots_of(day))), dtype=np.int64)

    plans = trades

    @property
    def private_trades(self) -> ReadPrivateTrades | None:
        """None: there are no neighbours."""
        return None

    async def shared_prices(self, _day: date, /) -> FloatArray | None:
        """Return None: there are no neighbours."""
        return None

    async def envelopes(self, homes: Sequence[Household], day: date, /, *, ask: bool = True) -> Envelopes:  # noqa: ARG002 - the port's
        """Return envelopes without limits."""
        return Envelopes.wide(len(homes), len(self.calendar.slots_of(day)))

    async def usual_flow(self, _day: date, /, *, ask: bool = True) -> UsualFlow | None:  # noqa: ARG002 - the port's
        """Return None: there are no neighbours."""
        return None

    async def book_levels(self, _starts: range, /, *, ask: bool = True) -> FloatArray | None:  # noqa: ARG002 - the port's
        """Return None: there are no order books."""
        return None


@dataclass(slots=True)
class StandaloneLedger(NoCommunity):
    """A `Ledger` port for a home without a community: a tariff, but no trades, plans or limits."""

    tariff: Tariff
    resale: bool = False
    services: None = None

    def tariffs(self, homes: Sequence[Household], starts: range, /) -> list[SlotTariff]:
        """Return each home's prices in the slots."""
        return tariffs_of(self.tariff, homes, starts)


@dataclass(slots=True)
class OwnLedger:
    """The `Ledger` interface for a single home, which reads the ledger with its agent's key.

    Attributes
    ----------
    planned : gives the home's plan of a day's session, (T,) Wh; None if it has none
    flows : gives the flow that it has planned there, in the same way
    market_id : the market in whose books the agent orders; empty if it places no orders
    """

    calendar: SlotCalendar
    tariff: Tariff
    client: LedgerClient
    party_id: str
    planned: Callable[[date], Sequence[int] | None]
    resale: bool = False
    flows: Callable[[date], Sequence[int] | None] = lambda _day: None
    limits: KnownLimits = field(default_factory=KnownLimits)
    services: Services | None = None
    community: KnownFlow = field(default_factory=KnownFlow)
    books: KnownBooks = field(default_factory=KnownBooks)
    market_id: str = ""
    private_trades: ReadPrivateTrades | None = None

    def tariffs(self, homes: Sequence[Household], starts: range, /) -> list[SlotTariff]:
        """Return the home's prices in the slots."""
        return tariffs_of(self.tariff, homes, starts)

    async def trades(self, _homes: Sequence[Household], day: date, /) -> Ints:
        """Return the home's firm trades on a day, (1, T) Wh. May raise `ClientError`."""
        asked = HomePeriod(party_id=self.party_id, slot_start_s=self.calendar.slots_of(day).start)
        try:
            found = await self.client.evaluate("metering:read_trades", asked, Trades)
        except Refused as refusal:
            if refusal.code != "NOT_FOUND":
                raise
            return self._row(None, day)
        period = await self._period(day) if found.grid_wh else None
        return self._row(binding_wh(found, period), day)

    async def plans(self, _homes: Sequence[Household], day: date, /) -> Ints:
        """Return the home's plan of a day, (1, T) Wh."""
        return self._row(self.planned(day), day)

    async def shared_prices(self, day: date, /) -> FloatArray | None:
        """Return the price between neighbours if supply meets demand, (T,) per kWh; raise `ClientError`."""
        return shared_prices_of(await self._period(day))

    async def _period(self, day: date) -> Period | None:
        organisation = self.party_id.partition(".")[0]
        asked = PeriodRef(organisation=organisation, slot_start_s=self.calendar.slots_of(day).start)
        try:
            return await self.client.evaluate("metering:read_period", asked, Period)
        except Refused as refusal:
            if refusal.code != "NOT_FOUND":
                raise
            return None

    async def envelopes(self, _homes: Sequence[Household], day: date, /, *, ask: bool = True) -> Envelopes:
        """Return the home's share of the grid's limits on a day, (1, T); with `ask`, raise `ClientError`."""
        organisation = self.party_id.partition(".")[0]
        slots = self.calendar.slots_of(day)
        limits = await self.limits.of(day, self.client if ask else None, organisation, slots)
        flows_wh = {self.party_id: flow_wh} if (flow_wh := self.flows(day)) else {}
        return envelopes_of(limits, [self.party_id], flows_wh, len(slots))

    async def usual_flow(self, day: date, /, *, ask: bool = True) -> UsualFlow | None:
        """Return the community's usual net import as known before a day; with `ask`, raise `ClientError`."""
        organisation = self.party_id.partition(".")[0]
        return await self.community.of(day, self.client if ask else None, organisation, self.calendar)

    async def book_levels(self, starts: range, /, *, ask: bool = True) -> FloatArray | None:
        """Return the expected price levels of peer-to-peer books, (H,); with `ask`, raise `ClientError`."""
        where = BookPlace(self.party_id.partition(".")[0], self.calendar, self.market_id)
        return await self.books.expected(self.client if ask else None, where, starts)

    def _row(self, energy_wh: Sequence[int] | None, day: date) -> Ints:
        slots = len(self.calendar.slots_of(day))
        return np.array([[0] * slots if energy_wh is None else energy_wh], dtype=np.int64)
