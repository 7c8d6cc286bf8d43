"""A day by auction: make a ledger, run all rounds on it, and check the result."""

import asyncio
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import AsyncExitStack
from dataclasses import dataclass, replace
from pathlib import Path

import numpy as np

from chaincode.accounts.records import Account, Party
from chaincode.auction.matching import Pricing
from chaincode.auction.messages import SlotRef
from chaincode.auction.records import Slot
from market.endpoint import Endpoint
from market.homes.home import Community, Schedule
from market.homes.solver import HomeSolver
from market.local_time import day_start_s, local_time
from market.studies.auction_day import rounds
from market.studies.auction_day.market_feed import MarketFeed
from market.studies.auction_day.result import AuctionDay, HomeAuctionDay, check_day
from market.studies.auction_day.strategies import StrategyName
from market.studies.auction_day.terms import AuctionTerms, offered_terms
from market.studies.auction_day.traders import (
    BANK,
    GRID,
    REGISTRAR,
    AuctionParticipant,
    Trader,
    enrol,
    make_trader,
    open_market,
    participant_of,
)
from market.studies.auction_day.trades import grid_draw_kwh, paid_to_utility
from market.studies.day.ledgers import AdjustableClock, BlockClock, SoloLedger
from market.studies.day.result import LedgerDay
from market.studies.day.trading import ORGANISATION, Members
from market.transactive.terms import registered_limit_wh
from network.client import AsyncClient

UTILITY = f"{ORGANISATION}.{GRID}"

Tell = Callable[[str], None]


@dataclass(frozen=True, slots=True, eq=False)
class SessionOutcome:
    """The ledger's state at the end: every slot's book, and all accounts, the utility's first."""

    traders: list[Trader]
    slots: list[Slot]
    accounts: list[Account]


@dataclass(frozen=True, slots=True, eq=False)
class AuctionSession:
    """A running ledger and the community that trades on it."""

    community: Community
    members: Members
    endpoint: Endpoint
    terms: AuctionTerms
    clock: AdjustableClock

    async def run(
        self,
        plans: Sequence[Schedule],
        *,
        strategy: StrategyName,
        seed: int,
        tell: Tell,
        progress: rounds.Progress,
    ) -> SessionOutcome:
        """Enrol all members, run the rounds and settle the day; each member has its own connection."""
        async with AsyncExitStack() as stack:
            officers = {
                name: await stack.enter_async_context(self.endpoint.client(identity))
                for name, identity in self.members.officers.items()
            }
            tell("homes are registered and pay in, and the market opens")
            height = await self.open(officers)
            traders = [
                self.trader(
                    await stack.enter_async_context(self.client(number)), number, plan, strategy, seed
                )
                for number, plan in enumerate(plans)
            ]
            agents = [each.agent for each in traders]
            clock = BlockClock(self.clock, officers["auditor"])
            tell("homes trade")
            await rounds.run(agents, self.terms, clock, from_height=height, progress=progress)
            tell("meters are read, and what deviates is billed and paid")
            metered_wh = [each.metered_wh() for each in traders]
            await rounds.settle(officers[GRID], agents, metered_wh, self.terms, clock)
            return await self._read(officers["auditor"], traders)

    async def open(self, officers: Mapping[str, AsyncClient]) -> int:
        """Enrol all members and open the market; return the height of the first block with trades."""
        homes = list(map(self._participant, range(len(self.community.homes))))
        await enrol({name: officers[name] for name in (REGISTRAR, BANK)}, UTILITY, homes, self.terms)
        await open_market(officers[GRID], homes, self.terms)
        return (await officers[GRID].describe()).height + 1

    def client(self, number: int) -> AsyncClient:
        """Return a home's connection, which signs with its key."""
        return self.endpoint.client(self.members.homes[number], number=number)

    def trader(
        self, client: AsyncClient, number: int, plan: Schedule, strategy: StrategyName, seed: int
    ) -> Trader:
        """Return a home that trades through a client."""
        return make_trader(
            client,
            MarketFeed(client, self.terms.market_id),
            self._participant(number),
            self.community.homes[number],
            plan,
            terms=self.terms,
            strategy=strategy,
            seed=[seed, number],
        )

    async def _read(self, auditor: AsyncClient, traders: list[Trader]) -> SessionOutcome:
        parties = [UTILITY, *(each.agent.party_id for each in traders)]
        starts = [self.terms.starts_s(slot) for slot in range(self.terms.slots)]
        market_id = self.terms.market_id
        return SessionOutcome(
            traders=traders,
            slots=[
                await auditor.evaluate(
                    "auction:read_slot", SlotRef(market_id=market_id, slot_start_s=start_s), Slot
                )
                for start_s in starts
            ],
            accounts=[
                await auditor.evaluate("accounts:statement", Party(party_id=party_id), Account)
                for party_id in parties
            ],
        )

    def _participant(self, number: int) -> AuctionParticipant:
        return participant_of(self.members.parties[number], self.community.homes[number])


CHAIN_ID = "auction-day"
HOUR_S = 3_600


def run_day(
    community: Community,
    folder: Path,
    *,
    strategy: StrategyName = StrategyName.TARIFF,
    pricing: Pricing = Pricing.PAY_AS_OFFER,
    seed: int = 1,
    tell: Tell,
    progress: rounds.Progress,
) -> AuctionDay:
    """Trade one day of a community by auction on a new solo ledger in `folder`, and check everything.

    The ledger trades the last day that is over by the machine's clock, whenever the data were measured. Its
    clock begins before that day's first round, and is moved forward as soon as all homes have acted.

    Raises
    ------
    CannotAuction : the homes' tariffs leave no price that suits all
    LedgerFolderError : the folder is not empty
    LedgerRejected : the ledger does not verify
    """
    started = time.perf_counter()
    terms = offered_terms(community, slot_start_s=last_day_s(community), pricing=pricing)
    tell("every home plans alone")
    plans = [HomeSolver(home).stand_alone() for home in community.homes]
    tell("the ledger and its members are made")
    ledger = SoloLedger(folder, chain_id=CHAIN_ID, clock=AdjustableClock(terms.opens_s(0) - HOUR_S))
    members = Members.certify(community, ledger.authority, not_before_s=ledger.not_before_s)
    with ledger.running() as endpoint:
        session = AuctionSession(community, members, endpoint, terms, ledger.clock)
        outcome = asyncio.run(session.run(plans, strategy=strategy, seed=seed, tell=tell, progress=progress))
    tell("the whole ledger is executed again and compared")
    ledger_day = LedgerDay.of(ledger.verify(), engine="solo")
    day = _result(community, terms, outcome, ledger_day, strategy)
    return replace(day, checks=check_day(day, outcome.accounts, terms), seconds=time.perf_counter() - started)


def last_day_s(community: Community) -> int:
    """Return the start of the last day whose slots are over by now, Unix seconds: midnight in its zone."""
    latest_s = int(time.time()) - HOUR_S - community.slots * community.slot_s
    return day_start_s(local_time(latest_s, community.zone).date(), community.zone)


def _result(
    community: Community,
    terms: AuctionTerms,
    outcome: SessionOutcome,
    ledger: LedgerDay,
    strategy: StrategyName,
) -> AuctionDay:
    trades = [each.agent.trades for each in outcome.traders]
    supplied_wh = sum(each.supplied_wh for each in trades)
    return AuctionDay(
        community=community.name,
        description=community.description,
        synthetic=community.synthetic,
        slot_start_s=community.slot_start_s,
        slot_s=community.slot_s,
        strategy=strategy.value,
        pricing=terms.pricing.value,
        homes=tuple(
            _home_day(terms, *each) for each in zip(outcome.traders, outcome.accounts[1:], strict=True)
        ),
        grid=terms.grid_nano_per_wh,
        feed_in=terms.feed_in_nano_per_wh,
        price=np.array([slot.price_nano_per_wh for slot in outcome.slots]),
        volume_wh=np.array([slot.volume_wh for slot in outcome.slots]),
        requests=sum(each.requests for each in trades),
        requested_wh=supplied_wh + sum(int(each.grid_wh.sum()) for each in trades),
        supplied_wh=supplied_wh,
        ledger=ledger,
        seconds=0.0,
    )


def _home_day(terms: AuctionTerms, trader: Trader, account: Account) -> HomeAuctionDay:
    trades, home, plan = trader.agent.trades, trader.home, trader.plan
    return HomeAuctionDay(
        home=home.home_id,
        paid_alone=plan.payment,
        paid_utility=paid_to_utility(home, plan, trades),
        neighbours_nano=int(trades.neighbours_nano.sum()),
        grid_nano=int(trades.grid_nano.sum()),
        deviation_nano=trades.deviation_nano,
        spent_nano=terms.deposit_nano(registered_limit_wh(home)) - account.total_nano,
        neighbours_wh=trades.neighbours_wh,
        grid_wh=trades.grid_wh,
        expected_wh=trader.agent.expected_wh,
        grid_alone=plan.grid_kwh,
        grid_trading=grid_draw_kwh(plan, trades),
        missed=tuple(trades.missed),
    )
