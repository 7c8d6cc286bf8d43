"""Grid services for hosted agents: the utility reads the events, and each agent signs its own promises."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass

from chaincode.services.messages import SetPromise
from chaincode.services.records import GridEvent, Promise
from market.agents.grid.services import EventInvitation
from market.endpoint import LedgerClient
from market.grid.baselines import Baseline, own_baseline
from market.grid.operator import list_promises, read_board
from market.households.household import Household
from market.storage.folder import Town
from market.storage.records import Records


@dataclass(frozen=True, slots=True)
class HostedServices:
    """The `Services` port of hosted homes; `agent` gives the client of a home's agent."""

    town: Town
    records: Records
    utility: LedgerClient
    agent: Callable[[str], LedgerClient]

    async def invitations(self, homes: Sequence[Household], at_s: int, /) -> list[list[EventInvitation]]:
        """Return each home's invitations to the events that have not ended at a time."""
        found: dict[str, list[EventInvitation]] = {self.town.party(each.home): [] for each in homes}
        for event in (await read_board(self.utility, self.town.settings.organisation)).events:
            if event.end_s > at_s:
                for promise in await list_promises(self.utility, event.ref):
                    found.get(promise.party_id, []).append(EventInvitation(event, promise))
        return list(found.values())

    async def baselines(self, homes: Sequence[Household], event: GridEvent, /) -> list[Baseline | None]:
        """Return each home's baseline for a grid event; None for a home without one."""
        found = self.records.baselines(event.baselines.digest)
        return [own_baseline(found.get(each.home), each.takes_part) for each in homes]

    async def promise(self, home: Household, request: SetPromise, /) -> None:
        """Submit a home's promise for a grid event to the ledger, signed by its agent."""
        await self.agent(home.home).submit("services:promise", request, Promise)
