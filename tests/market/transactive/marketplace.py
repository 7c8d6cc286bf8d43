"""A real ledger with a community's members on it, and sessions of their agents in any cast."""

import asyncio
import time
from collections.abc import AsyncIterator, Mapping
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import dataclass
from pathlib import Path

from chaincode.accounts.records import Account, Party, Supply
from chaincode.transactive.messages import BillRef, SessionView
from chaincode.transactive.records import Bill, Residual
from chaincode.transactive.terms import Terms
from identity.certificates import Authority
from identity.tls import TlsAuthority, TlsIdentity
from market.endpoint import Endpoint
from market.homes.home import Community
from market.homes.solver import HomeSolver
from market.simulation.sample_homes.equipment import Equipment, HeatPumps, Turbines
from market.simulation.sample_homes.synthetic import synthetic_community
from market.studies.day.trading import ORGANISATION, SESSION, Members, enrol
from market.transactive.agent import HomeAgent, HomeSessionResult
from market.transactive.sessions import SessionCoordinator
from market.transactive.terms import offered_terms, registered_limit_wh
from market.units import NANO
from network.client import AsyncClient
from network.gateway import GatewayThread
from network.solo.folder import LedgerFolder
from network.solo.sequencer import SoloEngine, present_ns
from network.solo.start import create_ledger
from tests.market.tariffs.samples import tariff

DAY_S = 86_400


PEAKS_COST = Equipment(
    tariff=tariff(
        feed_in=[{"cents_per_kwh": 8}], peak=[{"name": "Peak", "per_kw_month": 1, "energy_from": "utility"}]
    ),
    heat_pump=HeatPumps(
        capacity_kwh_per_k=(2.8, 3.8),
        resistance_k_per_kw=(1.15, 1.55),
        reference_c=(22, 25),
        power_kw=(2.5, 4),
    ),
    turbine=Turbines(),
    battery=None,
)
"""Houses lose much heat and peaks cost, so that homes trade in the first hours of the day too."""


def small_community(*, homes=3, slots=6, seed=1):
    return synthetic_community(homes=homes, slots=slots, seed=seed, equipment=PEAKS_COST)


class Silent(HomeAgent):
    """Joins, then never says anything again."""

    async def _decide(self, view):
        pass

    async def _answer(self, view):
        pass


class LateOnce(HomeAgent):
    """Sleeps through the second iteration."""

    async def _decide(self, view):
        if view.progress.iteration != 2:
            await super()._decide(view)


class Unconfirming(HomeAgent):
    """Takes part in every iteration, and does not answer what is proposed."""

    async def _answer(self, view):
        pass


class Stubborn(HomeAgent):
    """Takes part in every iteration, refuses whatever is proposed, and keeps its own decision."""

    def _accepts(self, proposed_wh, view):
        return False

    def _withdraws(self, view):
        return False


class Leaver(HomeAgent):
    """Takes part in every iteration, and then trades nothing."""

    def _accepts(self, proposed_wh, view):
        return False

    def _withdraws(self, view):
        return True


@dataclass
class Marketplace:
    """A running ledger on which `community` may hold a session under `terms`."""

    community: Community
    members: Members
    terms: Terms
    folder: LedgerFolder
    endpoint: Endpoint
    solvers: list[HomeSolver]
    engine: SoloEngine

    @property
    def parties(self):
        return self.members.parties

    def officer(self, name) -> AsyncClient:
        return self.endpoint.client(self.members.officers[name])

    def home(self, index, *, endpoint=None) -> AsyncClient:
        return (endpoint or self.endpoint).client(self.members.homes[index])

    def agent(self, index, client, kind=HomeAgent) -> HomeAgent:
        return kind(self.solvers[index], client, party_id=self.parties[index], session_id=SESSION)

    async def open(self):
        async with self.officer("coordinator") as client:
            await SessionCoordinator(client).open(SESSION, homes=self.parties, terms=self.terms)

    async def hold(self, *, kinds: Mapping[int, type[HomeAgent]] | None = None, absent=(), endpoints=None):
        """Run the agents of all homes but the absent ones; return the outcomes by index."""
        kinds, endpoints = kinds or {}, endpoints or {}
        present = [index for index in range(len(self.parties)) if index not in absent]
        async with AsyncExitStack() as stack, asyncio.TaskGroup() as tasks:
            running = {}
            for index in present:
                client = await stack.enter_async_context(self.home(index, endpoint=endpoints.get(index)))
                agent = self.agent(index, client, kinds.get(index, HomeAgent))
                running[index] = tasks.create_task(agent.run())
            return {index: await task for index, task in running.items()}

    @property
    def paid_in_nano(self):
        """What each home's account was given: the collateral that the rules ask for."""
        return [self.terms.collateral_nano(registered_limit_wh(home)) for home in self.community.homes]

    async def accounts(self) -> list[Account]:
        async with self.officer("auditor") as client:
            return [
                await client.evaluate("accounts:statement", Party(party_id=party_id), Account)
                for party_id in self.parties
            ]

    async def view(self) -> SessionView:
        async with self.officer("auditor") as client:
            return await SessionCoordinator(client).read(SESSION)

    async def books(self, *, absent=()) -> "Books":
        """Read everything that a session decides, as an auditor does."""
        async with self.officer("auditor") as client:
            reader = SessionCoordinator(client)
            return Books(
                bills=[
                    await client.evaluate(
                        "transactive:read_bill", BillRef(session_id=SESSION, party_id=party_id), Bill
                    )
                    for index, party_id in enumerate(self.parties)
                    if index not in absent
                ],
                residuals=await reader.residuals(SESSION),
                accounts=await self.accounts(),
                supply=await client.evaluate("accounts:total", None, Supply),
            )


@dataclass
class Books:
    """What stands on the ledger after a session."""

    bills: list[Bill]
    residuals: list[Residual]
    accounts: list[Account]
    supply: Supply

    @property
    def decided(self):
        """Trades, prices and amounts by home, and every residual: what no crash may change."""
        bills = [
            (b.party_id, b.trades_wh.values, b.prices_nano_per_wh.values, b.amount_nano) for b in self.bills
        ]
        squares = [(r.iteration, r.primal_squared, r.dual_squared, r.late) for r in self.residuals]
        return bills, squares

    def check_conserved(self):
        """Energy and bills balance, no money was made or lost, and none is held back."""
        assert sum(bill.amount_nano for bill in self.bills) == 0
        assert not any(map(sum, zip(*(bill.trades_wh for bill in self.bills), strict=True)))
        assert sum(account.total_nano for account in self.accounts) == self.supply.total_nano
        assert not any(account.locked_nano for account in self.accounts)


@asynccontextmanager
async def marketplace(
    path: Path, community: Community, *, heartbeat_s=1.0, clock=present_ns, **changes
) -> AsyncIterator[Marketplace]:
    """Serve a new ledger on which everybody is enrolled; `changes` are those of `offered_terms`."""
    start_s = int(time.time()) - 3_600
    authority = Authority.create("community CA", organisation=ORGANISATION, not_before_s=start_s)
    members = Members.certify(community, authority, not_before_s=start_s)
    folder = create_ledger(path, chain_id="test-market", organisations=[authority])
    terms = offered_terms(community, slot_start_s=(int(time.time()) // DAY_S + 2) * DAY_S, **changes)
    solvers = [HomeSolver(home) for home in community.homes]
    with (
        SoloEngine(folder, heartbeat_s=heartbeat_s, clock=clock) as engine,
        GatewayThread(engine, tls=TlsIdentity.load(folder.tls_path)) as gateway,
    ):
        endpoint = Endpoint(
            [gateway.address], TlsAuthority.load(folder.tls_path).ca_pem, lambda: clock() / NANO
        )
        await enrol(community, members, endpoint, terms)
        yield Marketplace(community, members, terms, folder, endpoint, solvers, engine)


def cost_with_trading(outcome: HomeSessionResult) -> float:
    return outcome.plan.objective + outcome.bill.amount_nano / 1e9
