"""Prepare a market: register the homes, open the market, and make an agent for each home."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

import numpy as np

from chaincode.accounts.records import Account, Amount, Party
from chaincode.auction.messages import Connect
from chaincode.auction.records import Connection, Market, Tariff
from chaincode.metering.records import Period
from chaincode.registry.records import Home as RegisteredHome
from market.endpoint import LedgerClient
from market.homes.devices.loads_and_renewables import Renewable
from market.homes.home import Home, Schedule
from market.studies.auction_day.agent import AuctionAgent
from market.studies.auction_day.market_feed import MarketFeed
from market.studies.auction_day.strategies import Ints, StrategyName, make_strategy
from market.studies.auction_day.terms import AuctionTerms
from market.studies.auction_day.trades import expected_wh, metered_wh
from market.transactive.terms import registered_limit_wh

REGISTRAR, BANK, GRID = "registrar", "utility", "grid"
"""Officers of `market.studies.day.trading`: they register homes, pay money in, and trade for the grid."""


@dataclass(frozen=True, slots=True)
class AuctionParticipant:
    """A home as its registrar and its utility know it; energy that it sells is green if it `generates`."""

    party_id: str
    limit_wh: int
    generates: bool


async def enrol(
    officers: Mapping[str, LedgerClient],
    utility: str,
    homes: Sequence[AuctionParticipant],
    terms: AuctionTerms,
) -> None:
    """Register every home, and pay in the most that it and the utility can owe in the day."""
    registrar, bank = officers[REGISTRAR], officers[BANK]
    for home in homes:
        registered = RegisteredHome(party_id=home.party_id, limit_wh=home.limit_wh)
        await registrar.submit("registry:register_home", registered, RegisteredHome)
    for party_id in (utility, *(home.party_id for home in homes)):
        await registrar.submit("accounts:open", Party(party_id=party_id), Account)
    deposits = {home.party_id: terms.deposit_nano(home.limit_wh) for home in homes}
    deposits[utility] = sum(deposits.values())
    for party_id, amount_nano in deposits.items():
        await bank.submit("accounts:mint", Amount(party_id=party_id, amount_nano=amount_nano), Account)


async def open_market(grid: LedgerClient, homes: Sequence[AuctionParticipant], terms: AuctionTerms) -> None:
    """Open the market, set tariffs and deviation prices, and register which homes sell green energy."""
    await grid.submit("auction:open_market", terms.market(), Market)
    for tariff in terms.tariffs():
        await grid.submit("auction:set_tariff", tariff, Tariff)
    await grid.submit("metering:open_period", terms.period(), Period)
    for home in homes:
        placed = Connect(market_id=terms.market_id, party_id=home.party_id, green=home.generates)
        await grid.submit("auction:connect", placed, Connection)


@dataclass(frozen=True, slots=True, eq=False)
class Trader:
    """A home with its stand-alone plan and its agent."""

    home: Home
    plan: Schedule
    agent: AuctionAgent

    def metered_wh(self) -> Ints:
        """Return what the home's meter counts if it keeps its plan, (T,), whole Wh."""
        return metered_wh(self.home, self.plan, self.agent.expected_wh, self.agent.trades)


def participant_of(party_id: str, home: Home) -> AuctionParticipant:
    """Return a home's registration data: party id, trade limit, and whether it generates."""
    generates = any(isinstance(device, Renewable) for device in home.devices)
    return AuctionParticipant(party_id, registered_limit_wh(home), generates)


def make_trader(
    client: LedgerClient,
    feed: MarketFeed,
    participant: AuctionParticipant,
    home: Home,
    plan: Schedule,
    *,
    terms: AuctionTerms,
    strategy: StrategyName,
    seed: Sequence[int],
) -> Trader:
    """Create a home's auction agent for its plan's shortfall and surplus; equal seeds give equal quotes."""
    generator = np.random.default_rng(seed)
    agent = AuctionAgent(
        client,
        feed,
        party_id=participant.party_id,
        terms=terms,
        expected_wh=expected_wh(home, plan),
        strategy=make_strategy(strategy, homes=1, generator=generator),
        generator=generator,
    )
    return Trader(home, plan, agent)
