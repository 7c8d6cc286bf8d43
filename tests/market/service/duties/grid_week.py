"""A small town's week with a demand response event and a reserve."""

from datetime import timedelta

from chaincode.services.messages import Announce, CallReserve, OpenProgramme, SetPromise
from chaincode.services.records import EventRef
from market.households.household import Household
from market.service.duties.grid_services import refresh_baselines
from market.simulation.replay.grid import GridScript, HomeOptIn, ScriptedPromise, ScriptStep
from tests.chaincode.services.world import EVENING, RESERVE
from tests.market.service.duties.invoiced_month import CUSTOMERS
from tests.market.service.town import FIRST, make_town, morning_after, start_s

HOUR_S, CENT = 3_600, 10**7
DAYS = [FIRST + timedelta(days=number) for number in range(5)]
EVENT_DAY, RESERVE_DAY = DAYS[3:]


def at(day, hour):
    return start_s(day) + hour * HOUR_S


EVENT = EventRef(organisation="town", programme_id="evening", start_s=at(EVENT_DAY, 18))
WINDOW = EventRef(organisation="town", programme_id="reserve", start_s=at(RESERVE_DAY, 16))

STEPS = [
    ScriptStep(at(EVENT_DAY, 9), OpenProgramme(programme_id="evening", terms=EVENING)),
    ScriptStep(at(EVENT_DAY, 9), OpenProgramme(programme_id="reserve", terms=RESERVE)),
    *(
        ScriptStep(at(EVENT_DAY, 9), HomeOptIn(h, p, 2_000))
        for h in ("ann", "bob")
        for p in ("evening", "reserve")
    ),
    ScriptStep(
        at(EVENT_DAY, 10), Announce(programme_id="evening", start_s=EVENT.start_s, duration_s=2 * HOUR_S)
    ),
    ScriptStep(
        at(EVENT_DAY, 10), Announce(programme_id="reserve", start_s=WINDOW.start_s, duration_s=4 * HOUR_S)
    ),
    *(
        ScriptStep(at(EVENT_DAY, 10), ScriptedPromise(home, SetPromise(event=ref, power_w=2_000)))
        for home in ("ann", "bob")
        for ref in (EVENT, WINDOW)
    ),
    ScriptStep(at(RESERVE_DAY, 16), CallReserve(event=WINDOW, start_s=at(RESERVE_DAY, 17))),
]

KEPT = {18: 1.5, 19: 1.5}


def write_day(town, day, **given_kwh):
    """Write that homes drew 0.5 kWh in each hour, but for what they gave, by meter and hour."""
    rows = [
        f"{day}T{hour:02d}:00+01:00,{meter},{0 if kwh else 0.5},{kwh},L1"
        for meter in ("AT1", "AT2")
        for hour in range(24)
        for kwh in [given_kwh.get(meter, {}).get(hour, 0)]
    ]
    (town.inbox / f"{day}.csv").write_text(
        "\n".join(["slot_start,home_id,import_kwh,export_kwh,status", *rows]) + "\n"
    )


async def end_slot(market, at_s):
    await market.clock.wait_until(at_s)
    await market.before_planning(at_s)
    await refresh_baselines(market)


def small_town(path):
    homes = [
        Household(home=h, meter=m, since=DAYS[0], until=DAYS[-1]) for h, m in (("ann", "AT1"), ("bob", "AT2"))
    ]
    town = make_town(path, homes)
    (town.path / "customers.yaml").write_text(CUSTOMERS)
    return town


async def announce(market, steps=STEPS):
    """Live three usual days, and let the grid operator announce an event and a reserve."""
    script = GridScript(100 * 10**9, steps)
    script.attach(market, done_s=0)
    for day in DAYS[:3]:
        write_day(market.town, day)
        await morning_after(market, day)
    await end_slot(market, at(EVENT_DAY, 9))
    await end_slot(market, at(EVENT_DAY, 10))
    assert script.refused == []


async def serve(market):
    """Let both homes keep the event, and bob deliver half of the call; return the journal's two notes."""
    await announce(market)
    write_day(market.town, EVENT_DAY, AT1=KEPT, AT2=KEPT)
    first = await morning_after(market, EVENT_DAY)
    await end_slot(market, at(RESERVE_DAY, 16))
    write_day(market.town, RESERVE_DAY, AT1={17: 1.5}, AT2={17: 0.5})
    return first, await morning_after(market, RESERVE_DAY)
