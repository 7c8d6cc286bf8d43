"""Private trading for an agent at home, which keeps its keys, wallet and messages on its own computer.

The agent's key may only trade. So the family confirms each purse in the portal, and the portal countersigns
declarations, which the utility is to learn anyway.
"""

import asyncio
import time
from collections.abc import Callable, Iterable
from contextlib import suppress
from datetime import timedelta
from pathlib import Path
from typing import Final, TypeVar

from chaincode.accounts.records import Account, Party
from chaincode.api import Page, Record
from chaincode.auction.records import Exposure
from chaincode.escrow.offers import PageOfOffers, PublicOffer
from chaincode.existence.records import Spend
from chaincode.metering.records import Period, PeriodRef
from identity.credentials import AgentIdentity
from market.agents.agent import Agent
from market.agents.forecast.sharing_prices import (
    SharingBasis,
    SharingEstimate,
    own_readings,
    read_compared_sums,
)
from market.agents.pairing import Nothing
from market.agents.private import facts
from market.agents.private.desk import PRIVATE, AskedOrder, PrivateTradeStore
from market.agents.private.facts import AskCountersignature, TradingFacts
from market.agents.private.held_trades import plan_again
from market.agents.private.purses import TradingHome
from market.agents.private.receipts import MeterReceipts
from market.agents.private.sale_outlook import SaleOutlook, read_outlook
from market.agents.private.surplus import coming_exposures
from market.agents.private.trader import TIDY_S, PrivateTrader
from market.holds.declarations import Countersignature, TradeSide
from market.holds.home import Payment
from market.home_app.link import MarketLink
from market.home_app.orders import learn_from_bills
from market.home_app.utility import PortalAway
from market.households.readings import Reading
from market.portal.trading.desk_figures import DeskSite
from network.client import AsyncClient, ClientError, Refused

FACTS_NOTE: Final = "private_trades"

BALANCE_S: Final = 10
"""Interval at which the agent asks for its balance, its orders and the offers while the page is open, s."""

SHARING_S: Final = 900
"""Interval at which the agent reads the figures from which its page estimates sharing, s."""

RecordT = TypeVar("RecordT", bound=Record)


class OwnTrading:
    """Connects a home's private trader to portal, ledger and meter. Create it in the event loop.

    `agent` returns the agent that plans for the home. Without it, the trader sells nothing by itself.
    """

    def __init__(self, link: MarketLink, agent: Callable[[], Agent] | None = None) -> None:
        self._link = link
        self._agent = agent
        self._desk = PrivateTradeStore(link.folder.path / PRIVATE)
        self._facts = link.store.note(FACTS_NOTE, TradingFacts) or TradingFacts()
        self._trader: PrivateTrader | None = None
        self._made_for: tuple[TradingFacts, AsyncClient] | None = None
        self._balance_nano: int | None = None
        self._is_looked_at = True
        self._balance_at = float("-inf")
        self._offers: list[PublicOffer] | None = None
        self._exposures: dict[int, Exposure] = {}
        self._sharing: list[SharingBasis] = []
        self._sharing_s = self._wound_up_s = self._open_from_s = 0

    async def close(self) -> None:
        """Close the trader, which disconnects from the backbone servers."""
        trader, self._trader = self._trader, None
        if trader is not None:
            await trader.close()

    def site(self) -> DeskSite:
        """Return the home's data for the page of private trades; any thread may call this."""
        link = self._link
        return DeskSite(
            desk=self._desk,
            household=link.store.known,
            store=link.store,
            calendar=link.facts.calendar,
            tariff=lambda: link.tariff,
            now_s=link.clock.now_s() or int(time.time()),
            amounts_nano=self._facts.amounts_nano,
            balance_nano=self._last_balance,
            has_meter=self._meter is not None,
            open_from_s=self._open_from_s,
            may_trade=bool(self._facts.servers),
            may_change=True,
            portal_url=link.settings.portal.rstrip("/"),
            ledger_offers=self._last_offers,
            sharing=self.estimate_sharing,
            exposures=lambda: self._exposures,
        )

    async def ask_portal(self) -> None:
        """Fetch the backbone servers and purse amounts; keep the old ones if the portal is unreachable."""
        try:
            found = await asyncio.to_thread(self._link.utility.call, facts.FACTS, Nothing(), TradingFacts)
        # The portal is unreachable, which the job "portal" reports, or its release has no private trades.
        except PortalAway:
            return
        if found != self._facts:
            self._link.store.put_note(FACTS_NOTE, found)
            self._facts = found

    async def step(self) -> None:
        """Refresh the page's figures if needed, and run one step of the trader. May raise `WattloomError`."""
        link = self._link
        if not link.clock.is_known or link.clock.problem():
            return
        if link.clock.now_s() > self._sharing_s + SHARING_S:
            self._sharing_s = link.clock.now_s()
            with suppress(ClientError):  # the job that follows the ledger reports that
                self._sharing = await self._read_sharing()
        if not self._facts.servers:
            return
        if self._is_looked_at and time.monotonic() > self._balance_at + BALANCE_S:
            self._is_looked_at = False
            self._balance_at = time.monotonic()
            try:
                await self.own_nano()
                asked = PageOfOffers(from_s=link.clock.now_s(), limit=1_000)
                page = await self._find("escrow:list_public_offers", asked, Page[PublicOffer])
                self._offers = None if page is None else page.items
                self._exposures = await self._read_exposures()
            except ClientError:
                self._balance_nano = self._offers = None
        if not (self._desk.path / "keys").exists():
            return
        if self._trader is None or self._made_for != (self._facts, link.client):
            await self.close()
            home = TradingHome(
                agent=AgentIdentity(link.folder.key, link.facts.party_id),
                client=link.client,
                chain_id=link.facts.chain_id,
                amounts_nano=self._facts.amounts_nano,
                now_s=link.clock.now_s,
                services=self,
            )
            self._trader = PrivateTrader(self._desk, self._facts.backbone, home, outlook=self._sale_outlook)
            self._made_for = self._facts, link.client
        self._wind_up()
        if self._agent is not None and self._trader.held_trades_changed():
            await plan_again(self._agent(), self._desk, link.clock.now_s())
        await self._trader.step()

    async def _sale_outlook(self) -> SaleOutlook | None:
        link, market_id = self._link, self._facts.market_id
        if self._agent is None or not market_id:
            return None
        agent = self._agent()
        if agent.devices is None:
            learn_from_bills(link)
        self._sharing = self._sharing or await self._read_sharing()
        estimates = await asyncio.to_thread(self._estimate, SharingBasis.estimates)
        return await read_outlook(
            agent,
            link.client,
            estimates,
            market_id=market_id,
            party_id=link.facts.party_id,
            now_s=link.clock.now_s(),
        )

    def _wind_up(self) -> None:
        """Empty the purses every hour, starting on the home's last day in the market.

        Two days later the ledger refuses the home's key. On the last day itself the purses are not emptied
        while a trade is open, because the trade may need its purse.
        """
        link = self._link
        now_s = self._link.clock.now_s()
        last = link.store.known.until
        today = link.facts.calendar.day(now_s)
        if last is None or today < last or now_s < self._wound_up_s + TIDY_S:
            return
        self._wound_up_s = now_s
        is_trading = today == last and not all(each.is_closed for each in self._desk.trades())
        if self._desk.purses().total_nano and not is_trading:
            self._desk.take_out()

    async def own_nano(self) -> int:
        """Return the money in the home's account, not counting credit."""
        party = Party(party_id=self._link.facts.party_id)
        account = await self._link.client.evaluate("accounts:statement", party, Account)
        self._balance_nano = account.free_nano - account.credit_limit_nano
        return account.own_nano

    async def order(self, asked: AskedOrder) -> bool:
        """Hand the blinded order to the portal, where the family confirms it."""
        await asyncio.to_thread(self._link.utility.call, facts.PURSE_ORDER, asked, Nothing)
        return False

    async def countersign(self, side: TradeSide, payment: Payment) -> Countersignature:
        """Get the home's signature for a declaration from the portal."""
        asked = AskCountersignature(side=side, commitment=payment.held.commitment, deal=payment.deal)
        return await asyncio.to_thread(self._link.utility.call, facts.COUNTERSIGN, asked, Countersignature)

    async def has_meter(self) -> bool:
        """Tell whether the configured meter has a key left to sign a receipt."""
        return await self._receipts().can_sign()

    async def receipt(self, subject: str, most_wh: int, delivery: range) -> Spend | None:
        """Return the meter's receipt once it is signed; None if the delivery is outside the tenancy."""
        days = map(self._link.facts.calendar.day, (delivery.start, delivery.stop - 1))
        if not all(map(self._link.store.known.takes_part, days)):
            return None
        return await self._receipts().sign(subject, most_wh, delivery)

    @property
    def _meter(self) -> Path | None:
        named = self._link.settings.meter_folder
        return self._link.folder.path / named if named else None

    def _receipts(self) -> MeterReceipts:
        return MeterReceipts(self._meter, self._link.client, self._link.clock.now_s())

    def _last_balance(self) -> int | None:
        self._is_looked_at = True
        return self._balance_nano

    def _last_offers(self) -> list[PublicOffer] | None:
        self._is_looked_at = True
        return self._offers

    def estimate_sharing(self, _starts_s: Iterable[int]) -> dict[int, SharingEstimate]:
        """Return the prices that the home's pages show for today and later; any thread may call this."""
        return self._estimate(SharingBasis.steady_estimates)

    def _estimate(
        self, method: Callable[[SharingBasis, dict[int, Reading]], dict[int, SharingEstimate]]
    ) -> dict[int, SharingEstimate]:
        link = self._link
        own = own_readings(link.store, link.facts.calendar, link.store.known, link.clock.now_s())
        bases = [basis.for_home(link.store.known, link.tariff.prices) for basis in self._sharing]
        return dict(item for basis in bases for item in method(basis, own).items())

    async def _read_sharing(self) -> list[SharingBasis]:
        """Return the basis of the estimates for each day on which a trade may begin, and note the first."""
        calendar, organisation = self._link.facts.calendar, self._link.facts.organisation
        now_s = self._link.clock.now_s()
        periods = {}
        for ahead in range(3):
            start_s = calendar.slots_of(calendar.day(now_s) + timedelta(days=ahead)).start
            asked = PeriodRef(organisation=organisation, slot_start_s=start_s)
            if (period := await self._find("metering:read_period", asked, Period)) is not None:
                periods[start_s] = period
        # A hold node confirms no sale on a day that the ledger lacks, such as a market's first day.
        today = calendar.slots_of(calendar.day(now_s))
        self._open_from_s = today.stop if today.start not in periods and today.stop in periods else 0
        earlier = await read_compared_sums(self._link.client, organisation, calendar, now_s)
        return [SharingBasis.of(each, earlier, calendar) for each in periods.values()]

    async def _read_exposures(self) -> dict[int, Exposure]:
        link, market_id = self._link, self._facts.market_id
        if not market_id:
            return {}
        return {
            each.slot_start_s: found
            for each in coming_exposures(
                market_id, link.facts.party_id, link.facts.calendar, link.clock.now_s()
            )
            if (found := await self._find("auction:read_exposure", each, Exposure))
        }

    async def _find(self, function: str, asked: Record, kind: type[RecordT]) -> RecordT | None:
        """Run a query; return None if the ledger lacks the record, or its rules lack the function."""
        try:
            return await self._link.client.evaluate(function, asked, kind)
        except Refused:
            return None
