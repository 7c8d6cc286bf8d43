"""The trading of a day: an organisation enrols its officers and homes, and the homes trade in one session."""

import asyncio
from collections.abc import Callable, Coroutine, Iterable, Sequence
from contextlib import AsyncExitStack
from dataclasses import dataclass
from typing import TypeVar

from chaincode.accounts.records import Amount, Party
from chaincode.registry.records import Home as RegisteredHome
from chaincode.transactive.messages import SessionView
from chaincode.transactive.records import Residual
from chaincode.transactive.terms import Terms
from identity.certificates import Authority
from identity.credentials import ClientIdentity
from market.endpoint import Endpoint
from market.homes.home import Community
from market.homes.solver import HomeSolver
from market.studies.day.planning import OffLedgerPlan
from market.transactive.agent import HomeAgent, HomeSessionResult
from market.transactive.sessions import SessionCoordinator
from market.transactive.terms import registered_limit_wh

T = TypeVar("T")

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
    """A session's result: an outcome per home, in the community's order, and the residual log."""

    view: SessionView
    outcomes: list[HomeSessionResult]
    residuals: list[Residual]


async def enrol(community: Community, members: Members, endpoint: Endpoint, terms: Terms) -> None:
    """Register every home, open its account, and pay in its collateral."""
    async with (
        endpoint.client(members.officers["registrar"]) as registrar,
        endpoint.client(members.officers["utility"]) as utility,
    ):

        async def enrol_home(party_id: str, limit_wh: int) -> None:
            registered = RegisteredHome(party_id=party_id, limit_wh=limit_wh)
            await registrar.submit("registry:register_home", registered)
            await registrar.submit("accounts:open", Party(party_id=party_id))
            collateral = Amount(party_id=party_id, amount_nano=terms.collateral_nano(limit_wh))
            await utility.submit("accounts:mint", collateral)

        limits_wh = map(registered_limit_wh, community.homes)
        await _together(map(enrol_home, members.parties, limits_wh))


async def trade(
    solvers: list[HomeSolver],
    members: Members,
    endpoint: Endpoint,
    terms: Terms,
    progress: Progress,
    *,
    plan: OffLedgerPlan | None = None,
) -> Traded:
    """Run one session with every home's agent, each with its own key and connection.

    With a `plan`, the session starts from its prices and trades.
    """
    async with AsyncExitStack() as stack:
        coordinator = SessionCoordinator(
            await stack.enter_async_context(endpoint.client(members.officers["coordinator"]))
        )
        agents = [
            HomeAgent(
                solver,
                await stack.enter_async_context(endpoint.client(identity, number=number)),
                party_id=party_id,
                session_id=SESSION,
                start_kwh=None if plan is None else plan.anchors_kwh[number],
            )
            for number, (solver, identity, party_id) in enumerate(
                zip(solvers, members.homes, members.parties, strict=True)
            )
        ]
        opening = terms if plan is None else plan.checked_by(terms)
        await coordinator.open(SESSION, homes=members.parties, terms=opening)
        async for view in coordinator.follow(SESSION):
            progress(view)
            # If all homes read before any of them answers, their transactions share a few blocks.
            own_views = await _together(agent.read() for agent in agents)
            await _together(map(HomeAgent.act, agents, own_views))
        return Traded(
            view=await coordinator.read(SESSION),
            outcomes=await _together(agent.run() for agent in agents),
            residuals=await coordinator.residuals(SESSION),
        )


async def _together(steps: Iterable[Coroutine[None, None, T]]) -> list[T]:
    """Run steps concurrently, and return their results. The first failure cancels the others."""
    try:
        async with asyncio.TaskGroup() as tasks:
            running = [tasks.create_task(step) for step in steps]
    except ExceptionGroup as failures:  # the others follow from the first
        raise failures.exceptions[0] from None
    return [task.result() for task in running]
