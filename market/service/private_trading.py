"""Private trades of hosted homes: the service runs a trader for each home that starts one on its page."""

import asyncio
from contextlib import AsyncExitStack, aclosing
from dataclasses import dataclass
from datetime import timedelta
from functools import cached_property, partial
from typing import Final

from chaincode.accounts.records import Account, Party
from chaincode.existence.records import Spend
from chaincode.registry.errors import PartyBound
from market.agents.agent import Agent
from market.agents.forecast.sharing_prices import SharingBasis, SharingEstimate
from market.agents.private.desk import PRIVATE, AskedOrder, PrivateTradeStore
from market.agents.private.facts import TradingFacts
from market.agents.private.held_trades import plan_again
from market.agents.private.purses import TradingHome
from market.agents.private.sale_outlook import SaleOutlook, read_outlook
from market.agents.private.trader import STEP_S, PrivateTrader, Turns
from market.billing.invoicing.numbering import GAP
from market.holds.declarations import Countersignature, TradeSide, countersign
from market.holds.errors import NodeRefused
from market.holds.folder import HoldFolder
from market.holds.home import Payment
from market.negotiation.routing import Backbone
from market.service.health.moment import some_of
from market.service.market import Market
from market.service.wallet_copies import copy_wallet, read_copies, read_lost_payments, restore_wallets
from market.storage.folder import Town
from market.storage.own_servers import backbone_file, hold_node_path, offers_private_trades, runs_backbone
from network.client import Refused
from network.transactions import TransactionExpired
from wattloom.errors import WattloomError
from wattloom.health import Part, State, reason_of
from wattloom.logs import log
from wattloom.messages import Message, join_messages, prefixed
from wattloom.supervision import Task
from wattloom.yaml_form import FieldError

PRIVATE_TRADES: Final = Task(
    Part.MARKET,
    "private-trades",
    "Homes that trade privately on their pages: offers, holds and payments wait.",
    "See that the backbone and the hold nodes run. The trades then go on by themselves.",
    does="makes the private trades of hosted homes",
    fails_as=State.WARNING,
)

LOOK_S: Final = 3_600
"""Interval at which the service checks whether a home has left or has moved its agent, s."""


class TradingFailed(WattloomError):
    """The settings of private trades cannot be used, or a home's trader has failed."""


def trading_facts(town: Town) -> TradingFacts:
    """Return the backbone servers and the hold node's purse amounts. May raise `WattloomError`."""
    file = backbone_file(town)
    node = hold_node_path(town)
    is_starting = runs_backbone(town) and not file.exists()
    if node is None or is_starting or not offers_private_trades(town):
        return TradingFacts()
    try:
        backbone = Backbone.load(file)
    except FieldError as error:
        raise TradingFailed(prefixed("trading.backbone", error.in_file(file))) from error
    return TradingFacts(
        servers=backbone.addresses,
        servers_ca=backbone.ca_certificate.decode(),
        amounts_nano=HoldFolder(node).settings.amounts_nano,
        market_id=town.settings.market_id,
    )


def desk_of(town: Town, home: str) -> PrivateTradeStore:
    """Return a home's folder of private trades in the market's folder."""
    return PrivateTradeStore(town.path / PRIVATE / home)


@dataclass(frozen=True, slots=True)
class HostedHome:
    """Gives a hosted home's private trader access to the home's own key, account and meter."""

    market: Market
    home: str

    async def own_nano(self) -> int:
        """Return the money in the home's account, not counting credit."""
        party = Party(party_id=self.market.town.party(self.home))
        return (await self.market.member("bank").evaluate("accounts:statement", party, Account)).own_nano

    async def order(self, asked: AskedOrder) -> bool:
        """Pay for an order with the home's key; if a browser holds that key, ask the family instead."""
        try:
            await asyncio.to_thread(copy_wallet, self.market.town, self.market.agent_key(self.home))
        except WattloomError as error:
            log.warning("wallet not copied", home=self.home, reason=reason_of(error))
        try:
            await self.market.member(self.home).submit("escrow:order_purses", asked.order)
        except Refused as refusal:
            if refusal.code != PartyBound.code:
                raise
            agent_id = self.market.agent_key(self.home).client_id
            desk_of(self.market.town, self.home).ask_to_order(agent_id, asked)
            return False
        return True

    async def countersign(self, side: TradeSide, payment: Payment) -> Countersignature:
        """Sign a declaration with the home's key."""
        town = self.market.town
        return countersign(
            town.member(self.home), side, payment.held.commitment, chain_id=town.settings.chain_id
        )

    async def has_meter(self) -> bool:
        """Tell whether the home's meter is certified, runs, and has a key left for a receipt."""
        household = self.market.records.household(self.home)
        return household is not None and await self.market.meters.can_sign(household)

    async def receipt(self, subject: str, most_wh: int, delivery: range) -> Spend | None:
        """Return the meter's receipt; None if it has not signed yet or the time is outside the tenancy."""
        household = self.market.records.household(self.home)
        days = map(self.market.day, (delivery.start, delivery.stop - 1))
        if household is None or not all(map(household.takes_part, days)):
            return None
        return await self.market.meters.receipt(household, subject, most_wh, delivery)


class HostedTraders:
    """The traders of a market's homes; call `step` again and again, then `aclose`."""

    def __init__(self, market: Market) -> None:
        self._market = market
        self._facts = TradingFacts()
        self._listed_ns = 0
        self._traders: dict[str, PrivateTrader] = {}
        self._turns = Turns(market.clock.seconds)
        self._looked_s = 0.0
        self._sharing: tuple[int, list[SharingBasis]] = 0, []
        self._reading_outlook = asyncio.Lock()

    @cached_property
    def _lost_payments(self) -> list[Payment]:
        return read_lost_payments(self._market.town)

    async def aclose(self) -> None:
        """Close all traders, which disconnects them from the backbone servers."""
        async with AsyncExitStack() as stack:
            while self._traders:
                stack.push_async_callback(self._traders.popitem()[1].close)

    async def step(self) -> None:
        """Run one step of all traders concurrently. Then raise `TradingFailed` if any of them failed."""
        market = self._market
        if not (facts := await self._follow_backbone()).servers:
            return
        if looks := market.clock.seconds() > self._looked_s + LOOK_S:
            self._looked_s = market.clock.seconds()
            if (market.town.invoices / GAP).exists():  # every restore writes it
                await asyncio.to_thread(self._restore_wallets)
        homes = sorted(each.parent.name for each in (market.town.path / PRIVATE).glob("*/keys"))
        for erased in self._traders.keys() - set(homes):
            await self._traders.pop(erased).close()
        steps = (self._step(home, facts, looks=looks) for home in homes)
        errors = await asyncio.gather(*steps, return_exceptions=True)
        if not (failed := {home: error for home, error in zip(homes, errors, strict=True) if error}):
            return
        first, *others = failed
        if not isinstance(error := failed[first], WattloomError):
            raise error
        more = Message("trades of %(homes)s fail too", homes=some_of(others)) if others else ""
        raise TradingFailed(join_messages([prefixed(first, reason_of(error)), more])) from error

    async def _follow_backbone(self) -> TradingFacts:
        """Return the present servers. If they have changed, the traders start again on the new routes."""
        file = backbone_file(self._market.town)
        listed_ns = file.stat().st_mtime_ns if file.exists() else 0
        if listed_ns != self._listed_ns or not self._facts.servers:
            facts = trading_facts(self._market.town)
            if facts != self._facts:
                await self.aclose()
            self._facts, self._listed_ns = facts, listed_ns
        return self._facts

    def _restore_wallets(self) -> None:
        """Recreate the wallets that the backup lacks. Failures are retried at the next check."""
        town = self._market.town
        try:
            copies = read_copies(town)
        except WattloomError as error:
            log.warning("copies of wallets not read", reason=reason_of(error))
            return
        for home in (each.home for each in self._market.records.households()):
            try:
                if secrets := copies.get(town.party(home)):
                    restore_wallets(desk_of(town, home), secrets)
            except (OSError, WattloomError) as error:
                log.warning("wallets not restored", home=home, reason=reason_of(error))

    async def _step(self, home: str, facts: TradingFacts, *, looks: bool) -> None:
        market = self._market
        if home not in self._traders:
            acting = TradingHome(
                agent=market.agent_key(home),
                client=market.utility,
                chain_id=market.settings.chain_id,
                amounts_nano=facts.amounts_nano,
                now_s=market.clock.seconds,
                services=HostedHome(market, home),
            )
            self._traders[home] = PrivateTrader(
                desk_of(market.town, home),
                facts.backbone,
                acting,
                self._turns,
                outlook=partial(self._sale_outlook, home),
                lost_payments=self._lost_payments,
            )
        if looks:
            self._wind_up(home)
        trader = self._traders[home]
        if trader.held_trades_changed() and (agent := self._agent(home)) is not None:
            await plan_again(agent, trader.desk, int(market.clock.seconds()))
        try:
            await trader.step()
        except (NodeRefused, Refused) as refusal:
            # A simulation's clock may jump while a transaction is on its way. The trader then tries again.
            if not (market.town.is_simulated and refusal.code == TransactionExpired.code):
                raise

    def _agent(self, home: str) -> Agent | None:
        """Return a home's agent; None unless the service hosts it today."""
        market = self._market
        household = market.records.household(home)
        today = market.day(int(market.clock.seconds()))
        if household is None or not household.is_hosted or not household.takes_part(today):
            return None
        return market.hosting.agents_of([household])[0]

    async def _sale_outlook(self, home: str) -> SaleOutlook | None:
        market = self._market
        if (agent := self._agent(home)) is None:
            return None
        async with self._reading_outlook:  # all homes ask in the same second, which could flood the gateway
            now_s = int(market.clock.seconds())
            estimates: dict[int, SharingEstimate] = {}
            for basis in await self._sharing_bases(now_s):
                estimates |= await asyncio.to_thread(market.own_estimates, basis, agent.household)
            return await read_outlook(
                agent,
                market.agent(home),
                estimates,
                market_id=market.settings.market_id,
                party_id=market.town.party(home),
                now_s=now_s,
            )

    async def _sharing_bases(self, now_s: int) -> list[SharingBasis]:
        """Return the basis of today's and tomorrow's estimates, which is read once a slot for all homes."""
        market = self._market
        start_s = market.settings.calendar.start_of(now_s)
        if self._sharing[0] != start_s:
            today = market.day(now_s)
            found = [await market.sharing_basis(day) for day in (today, today + timedelta(days=1))]
            self._sharing = start_s, [each for each in found if each is not None]
        return self._sharing[1]

    def _wind_up(self, home: str) -> None:
        """End the code, automatic sales and public offers of a home that has left or runs its own agent.

        If the home has left, its purses are also emptied into its account.
        """
        market, desk = self._market, self._traders[home].desk
        now_s = int(market.clock.seconds())
        household = market.records.household(home)
        today = market.day(now_s)
        has_left = household is None or (household.until or today) < today
        if has_left or not (household and household.is_hosted):
            desk.end_code()
            desk.stop_selling(at_s=now_s)
            for offer in desk.public_offers():
                if offer.is_open(now_s):
                    desk.withdraw(offer, at_s=now_s)
        if has_left and desk.purses().total_nano:
            desk.take_out()


async def keep_trading(market: Market) -> None:
    """Run the hosted homes' traders until cancelled, if the market offers private trades."""
    if offers_private_trades(market.town):
        async with aclosing(HostedTraders(market)) as traders:
            await market.tasks.repeat(PRIVATE_TRADES, traders.step, every_s=STEP_S)
