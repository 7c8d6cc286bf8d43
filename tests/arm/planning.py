"""Takes part in a day's session as an agent at home does. It imports only what the extra `home` installs."""

import asyncio
import json
import platform
import sys
from functools import partial
from pathlib import Path
from unittest.mock import patch

import numpy as np

from market.agents.home_problem import build_home_problem
from market.home_app.checks.keys import prove_keys
from market.home_app.clock import HomeClock
from market.home_app.folder import HomeFolder
from market.home_app.link import MarketLink
from market.home_app.sessions import OwnSessions
from market.homes.home import SlotTariff
from market.homes.many_homes import ManyHomes
from market.households.devices import DeviceState, Outlook
from market.households.household import HomeBattery, Household
from market.transactive.participant import Participant
from market.transactive.waiting import await_session


async def take_part(path, start_s, *, now_s, sun_kwh):
    """Return the standing and the planned trades of a home with a battery, and `sun_kwh` in each hour."""
    folder = HomeFolder(path)
    with patch.object(HomeClock, "signing_s", lambda _: now_s):
        link = MarketLink(folder, folder.settings())
    try:
        calendar, name = link.facts.calendar, link.facts.member.home
        problem = build_home_problem(
            Household(home=name, meter=name, battery=HomeBattery(capacity_kwh=4, power_kw=2)),
            SlotTariff(np.full(24, 0.3), 0.0, 0.07),
            Outlook(calendar.slots_of(calendar.day(start_s)), calendar.zone, None),
            load_kwh=np.full(24, 0.4),
            sun_kwh=np.full(24, sun_kwh),
            state=DeviceState(),
        )
        session_id = await await_session(link.client, link.facts.party_id, start_s)
        prover = partial(prove_keys, link.client, link.checker.prove)
        participant = Participant(
            link.client, link.facts.party_id, OwnSessions(link.store), prove_keys=prover
        )
        plan = await participant.run(session_id, ManyHomes([problem], uses_batches=False))
    finally:
        await link.close()
    return {"machine": platform.machine(), "standing": plan.standing, "plan_wh": plan.plans_wh[0].tolist()}


if __name__ == "__main__":
    folder, start_s, now_s = sys.argv[1:]
    result = asyncio.run(take_part(Path(folder), int(start_s), now_s=int(now_s), sun_kwh=1.0))
    Path(folder, "result.json").write_text(json.dumps(result))
