"""Services to the grid as an agent sees them: events that invite its home, its baseline, and its promise."""

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass
from typing import NamedTuple, Protocol

from msgspec.structs import replace

from chaincode.services.messages import HomeRef, HomeServices, SetPromise
from chaincode.services.records import EventRef, GridEvent, Promise
from market.agents.grid.promises import AgentPromise
from market.agents.store import Store
from market.endpoint import LedgerClient
from market.grid.baselines import Baseline
from market.grid.operator import read_board
from market.households.household import Household


class EventInvitation(NamedTuple):
    """A grid event that invites a home, and the home's promise for it on the ledger."""

    event: GridEvent
    promise: Promise

    def merged(self, known: Sequence[AgentPromise]) -> AgentPromise:
        """Return the ledger's promise, merged with the agent's earlier evaluation if `known` has one."""
        event, on_ledger = self
        promise = AgentPromise(event=event, power_w=on_ledger.power_w, most_w=on_ledger.most_w)
        for earlier in known:
            if (earlier.event.ref, earlier.event.announced_s) == (event.ref, event.announced_s):
                promise = replace(earlier, event=event, power_w=on_ledger.power_w)
        return promise.skipped() if on_ledger.is_skipped else promise


def note_skipped(store: Store, home: str, ref: EventRef) -> None:
    """Mark an event as skipped in a home's stored plan, so that pages show it before the next plan."""
    if plan := store.plans(home).get(home):
        promises = [each.skipped() if each.event.ref == ref else each for each in plan.pledges]
        store.put_plans({home: replace(plan, pledges=promises)})


class Services(Protocol):
    """The interface through which agents take part in grid events. Its calls raise `WattloomError`."""

    async def invitations(self, homes: Sequence[Household], at_s: int, /) -> list[list[EventInvitation]]:
        """Return each home's invitations to the grid events that have not ended at `at_s`, earliest first."""
        ...

    async def baselines(self, homes: Sequence[Household], event: GridEvent, /) -> list[Baseline | None]:
        """Return each home's baseline for a grid event; None for a home without one."""
        ...

    async def promise(self, home: Household, request: SetPromise, /) -> None:
        """Submit the power that a home promises for a grid event to the ledger."""
        ...


@dataclass(frozen=True, slots=True)
class OwnServices:
    """The grid events, baselines and promises of one home, accessed with its agent's key.

    Attributes
    ----------
    baseline : asks the utility for the home's baseline among those with this hash
    """

    client: LedgerClient
    party_id: str
    baseline: Callable[[str], Awaitable[Baseline | None]]

    async def invitations(self, _homes: Sequence[Household], at_s: int, /) -> list[list[EventInvitation]]:
        """Return the home's invitations to the grid events that have not ended at `at_s`, as one row."""
        board = await read_board(self.client, self.party_id.partition(".")[0])
        if not (events := [each for each in board.events if each.end_s > at_s]):
            return [[]]
        own = await self.client.evaluate("services:read_home", HomeRef(party_id=self.party_id), HomeServices)
        return [
            [
                EventInvitation(each, own_part)
                for each in events
                for own_part in own.promises
                if own_part.event == each.ref
            ]
        ]

    async def baselines(self, _homes: Sequence[Household], event: GridEvent, /) -> list[Baseline | None]:
        """Fetch the home's baseline for a grid event from the utility, as a list of one."""
        return [await self.baseline(event.baselines.digest)]

    async def promise(self, _home: Household, request: SetPromise, /) -> None:
        """Submit the power that the home promises for a grid event to the ledger."""
        await self.client.submit("services:promise", request, Promise)
