"""An agent that has made promises to a grid operator."""

from dataclasses import dataclass
from dataclasses import replace as changed

import pytest
from msgspec.structs import replace

from chaincode.services.records import Baselines, GridEvent, Promise, Service, Terms
from market.agents.agent import Agent
from market.agents.grid.services import EventInvitation
from market.agents.main_loop import begin_slot, close_slots, live_through
from market.agents.simulated import SimulatedDevices
from market.grid.baselines import Baseline, DayProfile
from market.households.devices import DeviceState
from network.client import ClientError
from tests.market.agents.support import AROUND, HOUR_S, at, day_of, store_of

RESPONSE = Terms(service=Service.DEMAND_RESPONSE, price_nano_per_wh=600_000, penalty_nano_per_wh=600_000)
RESERVE = replace(RESPONSE, service=Service.RESERVE, ready_nano_per_wh=100_000)


@dataclass
class Grid:
    """One event, and a home that usually draws `usual_wh` in each hour."""

    event: GridEvent
    promise_of: Promise
    usual_wh: int | None
    is_away: bool = False

    async def invitations(self, _homes, _at_s):
        if self.is_away:
            raise ClientError("away")
        return [[EventInvitation(self.event, self.promise_of)]]

    async def baselines(self, _homes, _event):
        if self.usual_wh is None:
            return [None]
        profile = DayProfile(usual_wh=[self.usual_wh] * 24, import_wh=24 * self.usual_wh)
        return [Baseline(salt="00" * 16, workday=profile, weekend=profile)]

    async def promise(self, _home, request):
        self.promise_of = replace(self.promise_of, power_w=request.power_w)


def grid_of(terms, hours, *, most_w=1_000, usual_wh=0):
    event = GridEvent(
        organisation="town",
        programme_id="evening",
        buyer="town.grid-operator",
        terms=terms,
        start_s=at(hours.start),
        end_s=at(hours.stop),
        period_start_s=at(0),
        slot_s=HOUR_S,
        announced_s=at(0),
        baselines=Baselines(digest="0" * 64, fixed_s=at(0)),
    )
    return Grid(event, Promise(party_id="town.ann", event=event.ref, power_w=0, most_w=most_w), usual_wh)


@pytest.fixture
def agent_of(ledger):
    def agent_of(home, grid, *, hour=12, around=AROUND, state=DeviceState(), **market):  # noqa: B008
        devices = SimulatedDevices(home, around, state=state, at_s=at(hour))
        return Agent(home, changed(ledger, services=grid, **market), store_of(home), devices)

    return agent_of


async def live(agent, hours):
    for hour in hours:
        agent.observe(at(hour))
        await begin_slot([agent], at(hour))
        live_through([agent], at(hour))
        close_slots([agent], at(hour + 1))
    return day_of(agent.store).net_wh
