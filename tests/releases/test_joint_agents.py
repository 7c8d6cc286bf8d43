"""Agents of release 0.4.0, which knows no joint sessions, take part in one."""

import asyncio
import json

import numpy as np
import pytest

from market.service.duties import masked_session
from tests.market.service.duties.joint_markets import joint_markets, noon
from tests.market.service.duties.own_agents import move_home
from tests.market.service.duties.support import NAMES, NOON_S
from tests.market.service.town import FIRST, start_s
from tests.releases.installations import Installation, SharedClock

pytestmark = pytest.mark.long

AGENTS = """
import asyncio, json, sys
from pathlib import Path
import numpy as np
from identity.credentials import ClientIdentity, load_roots
from market.agents.forecast.community import KnownFlow
from market.endpoint import Endpoint
from market.grid.limits import read_limits
from market.homes.devices.loads_and_renewables import MustRun
from market.homes.home import Home, SlotTariff
from market.homes.many_homes import ManyHomes
from market.local_time import SlotCalendar, time_zone
from market.transactive.participant import Participant
from market.transactive.waiting import await_session

keys, gateway, ca, now_s, start_s, *names = sys.argv[1:]
start_s, calendar = int(start_s), SlotCalendar(time_zone("+01:00"), 3600)
endpoint = Endpoint([gateway], load_roots(Path(ca)), clock=lambda: int(now_s))

class Memory:
    def load(self): return None
    def save(self, state): pass

async def take_part(name):
    home = Home(name, 24, 3600, SlotTariff(np.full(24, 0.3), 0.0, 0.07), (MustRun(np.full(24, 0.4)),), 14.0)
    async with endpoint.client(ClientIdentity.load(Path(keys, name))) as client:
        session_id = await await_session(client, f"east.{name}", start_s)
        plan = await Participant(client, f"east.{name}", Memory()).run(session_id, ManyHomes([home]))
        await read_limits(client, "east", calendar.slots_of(calendar.day(start_s)))
        await KnownFlow().of(calendar.day(start_s), client, "east", calendar)
    return plan.standing, plan.plans_wh[0].tolist()

async def main():
    print(json.dumps(await asyncio.gather(*map(take_part, names))))

asyncio.run(main())
"""


async def test_agents_of_an_earlier_release_plan_with_another_utilitys_homes(tmp_path, exported, monkeypatch):
    monkeypatch.setattr(masked_session, "TIMEOUT_S", 3_600)
    old = Installation(exported("71083aa"), SharedClock(tmp_path))
    async with joint_markets(tmp_path) as (north, east), asyncio.TaskGroup() as tasks:
        for name in NAMES[:3]:
            await move_home(east, name)
        services = tasks.create_task(noon(north, east))
        ledger = east.settings.ledger
        reach = east.town.keys, ledger.gateways[0], east.town.path / ledger.gateway_ca
        arguments = "-c", AGENTS, *reach, NOON_S, start_s(FIRST), *NAMES[:3]
        standings, plans_wh = zip(*json.loads(await asyncio.to_thread(old.python, *arguments)), strict=True)
        assert "6 homes plan to share" in (await services)[0]
        assert standings == ("planned",) * 3
        bought_wh = np.sum(plans_wh, axis=0)
        assert bought_wh[12] > 1_000
        assert np.abs(bought_wh + (await north.plans(FIRST)).sum(axis=0)).max() < 30
    assert "market/transactive/participant.py" in old.loaded()
