"""The services of north and east in a joint community. Only north's homes have sun and batteries."""

import asyncio
from contextlib import asynccontextmanager

import numpy as np

from market.households.household import HomeBattery, Household
from market.households.readings import Reading, Source
from market.service.run import run
from market.storage.agenda import Duty
from tests.chaincode.joint_ledger import charter_of
from tests.market.service.duties.support import NAMES, NOON_S, energy_wh
from tests.market.service.town import FIRST, OPENS, start_s
from tests.market.service.two_markets import two_markets
from wattloom import DAY_S

CHARTER = charter_of(("north", "east"), start_s=start_s(FIRST), slot_s=3_600, time_zone="+01:00")
SUN_WH = np.rint(2_500 * np.sin(np.pi * (np.arange(24) - 6) / 12).clip(min=0)).astype(int)


@asynccontextmanager
async def joint_markets(path, *, homes=3, charter=CHARTER, **home):
    """Yield the markets of north and east just before noon, each with a day of its homes' past."""
    households = [Household(home=name, meter=name, **home) for name in NAMES[:homes]]
    async with two_markets(path, homes=[households] * 2) as (north, east):
        north.records.change_household(NAMES[0], battery=HomeBattery(capacity_kwh=5.0, power_kw=2.5))
        for market, sun_wh in ((north, SUN_WH), (east, 0 * SUN_WH)):
            before = {
                name: Reading(net_wh=[0] * 24, load_wh=energy_wh(name)[0].tolist(), sun_wh=sun_wh.tolist())
                for name in NAMES[:homes]
            }
            market.records.put_readings(start_s(OPENS) - DAY_S, before, source=Source.LIVE)
            await market.utility.submit("metering:sign_charter", charter)
        await north.clock.wait_until(NOON_S - 60)
        yield north, east


async def session_of(market, until_s=NOON_S):
    """Run a service through the day's session; return the last note of that duty."""
    notes = []

    def keep(event, note):
        if event.duty is Duty.SESSION:
            notes.append(note)

    await run(market, from_s=NOON_S - 60, until_s=until_s, told=keep)
    return notes[-1]


async def noon(*markets):
    """Run services side by side through the day's session; return their notes."""
    return await asyncio.gather(*map(session_of, markets))
