"""The trading of a day: an organisation enrols its officers and homes, and the homes trade in one session."""

import asyncio
import time
from collections.abc import Callable, Sequence
from contextlib import AsyncExitStack
from dataclasses import dataclass

from chaincode.accounts.records import Amount, Party
from chaincode.registry.records import Home as RegisteredHome
from chaincode.transactive.messages import SessionView
from chaincode.transactive.records import Residual
from chaincode.transactive.terms import Terms
from identity.certificates import BACKDATE_S, Authority
from identity.credentials import ClientIdentity
from identity.tls import TlsAuthority
from market.coordination.client import CoordinatorEndpoint
from market.coordination.messages import DEFAULT_BOUNDS, AgreedPrices, Bounds, CoordinatorMethod
from market.coordination.server import CoordinationServer
from market.endpoint import Endpoint
from market.homes.home import Community
from market.homes.solver import HomeSolver
from market.studies.day.planner import Planner, PlanningSide, agree_off_ledger, terms_after
from market.transactive.agent import HomeAgent, HomeSessionResult
from market.transactive.sessions import SessionCoordinator, wait_until_open
from market.transactive.terms import registered_limit_wh
from network.client import AsyncClient

ORGANISATION = "community"

OFFICERS = {
    "utility": "settlement-agent",
    "grid": "utility",
    "registrar": "registrar",
    "coordinator": "coordinator",
    "auditor": "auditor",
}
"""Name and role of each officer."""


@dataclass(frozen=True, slots=True)
class Members:
    """The organisation's officers by name, and its homes in the community's order.

    On the ledger a home has a number as its name. Only its organisation knows the household: a ledger forgets
    nothing, so no name from the data may reach it.
    """

    officers: dict[str, ClientIdentity]
    homes: Sequence[ClientIdentity]

    @classmethod
    def certify(cls, community: Community, authority: Authority, *, not_before_s: int) -> "Members":
        """Issue all keys and certificates with the organisation's authority."""
        officers = {
            name: authority.issue_client(name, role=role, not_before_s=not_before_s)
            for name, role in OFFICERS.items()
        }
        homes = [
            authority.issue_client(_pseudonym(number), role="home", not_before_s=not_before_s)
            for number in range(1, len(community.homes) + 1)
        ]
        return cls(officers=officers, homes=homes)

    @property
    def parties(self) -> list[str]:
        """The homes' party ids, in the community's order, which is also the ledger's."""
        return [f"{ORGANISATION}.{_pseudonym(number)}" for number in range(1, len(self.homes) + 1)]


def _pseudonym(number: int) -> str:
    return f"home{number:04d}"


SESSION = "day-1"

Progress = Callable[[SessionView], None]


@dataclass(frozen=True, slots=True)
class Traded:
    """A session's result: an outcome per home, in the community's order, and the residual log.

    `agreed` are the prices found off the ledger before, in `planning_s`; None if there are none.
    """

    view: SessionView
    outcomes: list[HomeSessionResult]
    residuals: list[Residual]
    agreed: AgreedPrices | None = None
    planning_s: float = 0.0


@dataclass(frozen=True, slots=True)
class OffLedger:
    """A method to find prices before the session: the coordinator's side, and how to make a home's."""

    method: CoordinatorMethod
    side: Callable[[HomeSolver], PlanningSide]
    bounds: Bounds = DEFAULT_BOUNDS


async def enrol(community: Community, members: Members, endpoint: Endpoint, terms: Terms) -> None:
    """Register every home, open its account, and pay in its collateral."""
    async with endpoint.client(members.officers["registrar"]) as registrar:
        for party_id, home in zip(members.parties, community.homes, strict=True):
            registered = RegisteredHome(party_id=party_id, limit_wh=registered_limit_wh(home))
            await registrar.submit("registry:register_home", registered)
            await registrar.submit("accounts:open", Party(party_id=party_id))
    async with endpoint.client(members.officers["utility"]) as utility:
        for party_id, home in zip(members.parties, community.homes, strict=True):
            collateral_nano = terms.collateral_nano(registered_limit_wh(home))
            await utility.submit("accounts:mint", Amount(party_id=party_id, amount_nano=collateral_nano))


async def trade(
    solvers: list[HomeSolver],
    members: Members,
    endpoint: Endpoint,
    terms: Terms,
    progress: Progress,
    *,
    off_ledger: OffLedger | None = None,
) -> Traded:
    """Run one session with every home's agent, each with its own key and connection.

    With `off_ledger` the homes plan first, and the session starts from the agreed prices.
    """
    async with AsyncExitStack() as stack:
        coordinator = SessionCoordinator(
            await stack.enter_async_context(endpoint.client(members.officers["coordinator"]))
        )
        planning = await _planning(stack, members, off_ledger)
        homes = [
            _Home(
                solver,
                await stack.enter_async_context(endpoint.client(identity, number=number)),
                party_id,
                planning.planner(solver, identity, party_id) if planning else None,
            )
            for number, (solver, identity, party_id) in enumerate(
                zip(solvers, members.homes, members.parties, strict=True)
            )
        ]
        try:
            async with asyncio.TaskGroup() as tasks:
                coordinating = tasks.create_task(
                    _coordinate(coordinator, planning, members.parties, terms, progress)
                )
                running = [tasks.create_task(home.run()) for home in homes]
        except ExceptionGroup as failures:  # the others follow from the first
            raise failures.exceptions[0] from None
        agreed, planning_s, view = coordinating.result()
        return Traded(
            view=view,
            outcomes=[task.result() for task in running],
            residuals=await coordinator.residuals(SESSION),
            agreed=agreed,
            planning_s=planning_s,
        )


@dataclass(frozen=True, slots=True)
class _Planning:
    """A listening coordinator, and how homes reach it."""

    server: CoordinationServer
    endpoint: CoordinatorEndpoint
    side: Callable[[HomeSolver], PlanningSide]

    def planner(self, solver: HomeSolver, identity: ClientIdentity, party_id: str) -> Planner:
        return Planner(self.endpoint, identity, party_id, solver.home.slots, self.side(solver))


async def _planning(
    stack: AsyncExitStack, members: Members, off_ledger: OffLedger | None
) -> _Planning | None:
    """Start a coordinator on this machine, with its own TLS root."""
    if off_ledger is None:
        return None
    not_before_s = int(time.time()) - BACKDATE_S
    authority = TlsAuthority.create("coordinator TLS", not_before_s=not_before_s)
    roots = {ORGANISATION: members.homes[0].chain[-1]}
    server = await stack.enter_async_context(
        CoordinationServer(
            SESSION,
            invited=members.parties,
            roots=roots,
            method=off_ledger.method,
            tls=authority.issue_server(not_before_s=not_before_s),
            bounds=off_ledger.bounds,
        )
    )
    return _Planning(server, CoordinatorEndpoint(server.address, authority.ca_pem, roots), off_ledger.side)


@dataclass(frozen=True, slots=True)
class _Home:
    """One home of the day: it may plan off the ledger, then its agent trades."""

    solver: HomeSolver
    client: AsyncClient
    party_id: str
    planner: Planner | None

    async def run(self) -> HomeSessionResult:
        start_kwh = await self.planner.plan(SESSION) if self.planner else None
        await wait_until_open(self.client, SESSION)
        agent = HomeAgent(
            self.solver, self.client, party_id=self.party_id, session_id=SESSION, start_kwh=start_kwh
        )
        return await agent.run()


async def _coordinate(
    coordinator: SessionCoordinator,
    planning: _Planning | None,
    parties: Sequence[str],
    terms: Terms,
    progress: Progress,
) -> tuple[AgreedPrices | None, float, SessionView]:
    """Find prices off the ledger if there is a method, then open the session and follow it to its end."""
    started = time.perf_counter()
    agreed = await agree_off_ledger(planning.server) if planning else None
    planning_s = time.perf_counter() - started
    await coordinator.open(SESSION, homes=parties, terms=terms_after(agreed, terms, invited=len(parties)))
    view = await coordinator.read(SESSION)
    async for view in coordinator.follow(SESSION):
        progress(view)
    return agreed, planning_s, view
