"""A replayed week with a limit, three events and two calls pays the right homes the right amounts.

`reckon` finds each payment from the meters' readings and the promises, by the rules of the manual and without
the product's arithmetic.
"""

import asyncio
from collections import Counter
from contextlib import closing
from datetime import datetime, timedelta
from fractions import Fraction
from math import ceil, cos, pi
from types import SimpleNamespace
from unittest.mock import patch

import pytest
from msgspec.structs import replace

from chaincode.accounts.records import Account, Party
from chaincode.registry.records import ClientId
from chaincode.services.messages import Announce, CallReserve, OpenProgramme, SetPromise
from chaincode.services.records import EventRef, Service, Terms
from chaincode.transactive.grid_records import StateLimits, Window
from market.grid.operator import list_events, list_promises
from market.homes.community_solver import compile_solvers
from market.households.household import HomeBattery
from market.households.readings import Source
from market.read_model.records import MovementKind
from market.read_model.views import Views
from market.service.views import open_views
from market.simulation.replay.grid import GridScript, HomeOptIn, ScriptedPromise, ScriptStep
from market.simulation.replay.network import JumpingClock, network_of, running_network
from market.simulation.replay.own_agents import move_home
from market.simulation.replay.result import result_of
from market.simulation.replay.run import replay, replaying
from market.simulation.replay.town import open_town
from market.storage.clock import ReplayClock
from market.storage.folder import GRID_OPERATOR
from market.storage.ledger import endpoint_of, running_ledger
from network.consortium.governance import administrator
from network.consortium.layout import NetworkFolder
from tests.market.simulation.replay.days import JUNE, TARIFF
from tests.network.waiting import TIMEOUT_S

HOUR_S = 3_600
FIRST = JUNE + timedelta(days=8)
"""A Sunday. Baselines need three measured days, so the events are on Thursday, Friday and Saturday."""

HOSTED, AT_HOME, SKIPS, NO_DEVICES, BY_HAND, OUTSIDER = HOMES = [f"home{each:04d}" for each in range(1, 7)]
FUNDS_NANO, LIMIT_W = 100 * 10**9, 4_500
PRICE, READY, PENALTY = 600_000, 70_000, 1_100_000
"""Nano per Wh: 0.60, 0.07 and 1.10 a kWh."""


def at(day, hour):
    return int((FIRST + timedelta(days=day, hours=hour)).timestamp())


EVENTS = [  # programme, day, hours of the event, hours in which homes deliver
    ("evening", 4, range(18, 20), range(18, 20)),
    ("reserve", 5, range(17, 21), range(19, 20)),
    ("reserve", 6, range(17, 21), range(18, 19)),
]
UNUSUAL_KWH = {
    (NO_DEVICES, at(4, 18)): 4.0,  # takes back some of what its neighbours deliver
    (BY_HAND, at(4, 18)): 0.2,  # delivers a part on Thursday, all on Friday, and nothing on Saturday
    (BY_HAND, at(4, 19)): 0.7,
    (BY_HAND, at(5, 19)): 0.05,
    (OUTSIDER, at(4, 19)): 1.5,  # has not opted in, and takes back some too
    (OUTSIDER, at(5, 19)): 0.0,
}


def write_street(folder):
    rows = ["slot_start,home_id,load_kwh,pv_kwh"]
    for number, home in enumerate(HOMES):
        for hour in range(24 * 15):
            now = JUNE + timedelta(hours=hour)
            use = 0.55 + 0.5 * (now.hour in (18, 19)) + 0.011 * ((hour + number) % 7)
            sun = 4.0 * max(-cos(2 * pi * (now.hour + 0.5) / 24), 0.0) * (0.9 + 0.05 * (now.day % 3))
            use = UNUSUAL_KWH.get((home, int(now.timestamp())), use)
            rows.append(f"{now.isoformat()},m{number},{use:.3f},{sun * (number < 3):.3f}")
    (folder / "homes.csv").write_text("\n".join(rows) + "\n")
    (folder / "tariff.yaml").write_text(TARIFF)


def ref(number):
    programme_id, day, hours, _ = EVENTS[number]
    return EventRef(organisation="town", programme_id=programme_id, start_s=at(day, hours.start))


class Script(GridScript):
    """Also lets a family skip an event."""

    async def _do(self, market, step):
        if isinstance(step.action, EventRef):
            await market.member(SKIPS).submit("services:skip", step.action)
        else:
            await super()._do(market, step)


def script():
    rates = {"price_nano_per_wh": PRICE, "penalty_nano_per_wh": PENALTY, "gate_s": 3 * HOUR_S}
    terms = {
        "evening": Terms(service=Service.DEMAND_RESPONSE, **rates),
        "reserve": Terms(service=Service.RESERVE, ready_nano_per_wh=READY, **rates),
    }
    window = Window(start_s=at(1, 0), end_s=at(7, 0), import_w=LIMIT_W)
    steps = [
        ScriptStep(at(-1, 10), OpenProgramme(programme_id=name, terms=each)) for name, each in terms.items()
    ]
    steps.append(ScriptStep(at(-1, 10), StateLimits(organisation="town", group="all", windows=[window])))
    for home in HOMES[:-1]:
        steps += [
            ScriptStep(at(0, 0), HomeOptIn(home, name, 500 if home == BY_HAND else 2_000)) for name in terms
        ]
    for number, (programme_id, day, hours, _) in enumerate(EVENTS):
        announced = Announce(
            programme_id=programme_id, start_s=at(day, hours.start), duration_s=len(hours) * HOUR_S
        )
        by_hand = ScriptedPromise(BY_HAND, SetPromise(event=ref(number), power_w=500))
        steps += [ScriptStep(at(day - 1, 21), announced), ScriptStep(at(day - 1, 21), by_hand)]
    steps.append(ScriptStep(at(4, 7), ref(0)))
    for number in (1, 2):
        _, day, _, called = EVENTS[number]
        call = CallReserve(event=ref(number), start_s=at(day, called.start), is_test=number == 2)
        steps.append(ScriptStep(at(day, called.start - 1), call))
    return Script(FUNDS_NANO, steps)


def lower_median(values):
    return sorted(values)[(len(values) - 1) // 2]


def witness(usual, metered, hours, above_high):
    typical, has_sun = max(lower_median([wh for wh in usual if wh > 0] or [0]), 100), min(usual) < 0
    loads = [usual[hour] if usual[hour] >= 100 else typical for hour in hours]
    load = sum(max(wh, typical) if has_sun else wh for wh in loads)
    rise = sum(metered[hour] - usual[hour] for hour in hours)
    shares = [Fraction(rise, load)]
    if has_sun:
        shares.append(
            lower_median([Fraction(metered[h], wh) - 1 for h, wh in enumerate(usual) if wh >= typical] or [0])
        )
    size = load - sum(min(usual[hour], 0) for hour in hours)
    return SimpleNamespace(
        has_sun=has_sun, load=load, size=size, rise=rise, share=max(min(shares), 0), above=above_high
    )


def reckon_weather(witnesses):
    """Return by how much weather raises each witness's level, Wh."""

    def shown(group, share_of):
        if sum(each.above > 0 for each in group) <= max(len(group) / 2, 1):
            return None
        shares = sorted(map(share_of, group))
        skipped = (len(shares) - 1) // 4
        low, high = shares[skipped], shares[-1 - (skipped or 1)]
        return lower_median(shares), 4 * high - 3 * low

    cold, cold_fence = shown(witnesses.values(), lambda it: it.share) or (0, 0)
    raised = {}
    for home, own in witnesses.items():
        levels = [0, min(own.above, cold_fence * own.load)]
        kind = [each for each in witnesses.values() if each.has_sun == own.has_sun]
        if rest := shown(kind, lambda it: Fraction(it.rise - cold * it.load, it.size)):
            median, fence = (cold * own.load + share * own.size for share in rest)
            levels += [median, min(own.above, fence)]
        raised[home] = ceil(max(levels))
    return raised


def reckon(meters, promised_w, fixed_s):
    """Return each event's earnings and penalties by home, and what was promised and delivered, Wh.

    `meters[home][day][hour]` is in Wh; `promised_w[event][home]` has every invited home.
    """
    earned_so_far, found = Counter(), []
    called = {(day, hour) for _, day, _, hours in EVENTS for hour in hours}
    for (programme, day, window, hours), promises, when_s in zip(EVENTS, promised_w, fixed_s, strict=True):
        days = [each for each in range(7) if at(each + 1, 0) <= when_s]
        is_weekend = {each: (FIRST + timedelta(days=each)).weekday() >= 5 for each in range(7)}
        like = [each for each in days if is_weekend[each] == is_weekend[day]]
        days = like if len(like) >= 3 else days
        assert len(days) >= 3
        delivered, lower, witnesses = {}, {}, {}
        for home, meter in meters.items():  # no home has a habit yet: that takes 14 days
            mean_import = lower_median([sum(wh for wh in meter[each] if wh > 0) for each in days]) // 24
            below = below_baseline = below_high = 0
            for hour in hours:
                drawn = sorted(meter[each][hour] for each in days if (each, hour) not in called)
                usual, high = lower_median(drawn), drawn[-2] if len(drawn) >= 5 else drawn[-1]
                before = [meter[day][hours.start - 1]] if programme == "reserve" else []
                below += min(usual, mean_import, *before) - meter[day][hour]
                below_baseline += min(usual, mean_import) - meter[day][hour]
                below_high += high - meter[day][hour]
            delivered[home] = min(max(below, 0), promises.get(home, 0) * len(hours))
            lower[home] = below_baseline if delivered[home] else below_high
            if not delivered[home]:
                free = [[meter[each][h] for each in days if (each, h) not in called] for h in range(24)]
                witnesses[home] = witness(list(map(lower_median, free)), meter[day], hours, -below_high)
        for home, wh in reckon_weather(witnesses).items():
            lower[home] += wh
        total, money = sum(delivered.values()), {}
        relief = min(
            sum(lower.values()), sum(max(lower[home], -w * len(hours)) for home, w in promises.items())
        )
        for home, power_w in promises.items():
            missing = power_w * len(hours) - delivered[home]
            is_kept = 5 * missing <= power_w * len(hours)
            ready = READY * power_w * len(window) if is_kept and programme == "reserve" else 0
            earned = (ready + PRICE * delivered[home]) * min(max(relief, 0), total) // total
            penalty = 0 if is_kept else min(PENALTY * missing, earned_so_far[home, programme] + earned)
            earned_so_far[home, programme] += earned - penalty
            money[home] = earned, penalty
        found.append((money, delivered, min(relief, total)))
    return found


async def on_the_ledger(town):
    """Return the events, their promises by home, and the grid operator's account."""
    async with (
        running_ledger(town, ReplayClock(at(7, 12))) as endpoint,
        endpoint.client(town.member("auditor")) as client,
    ):
        events = [each async for each in list_events(client, "town")]
        listed = [await list_promises(client, each.ref) for each in events]
        buyer = await client.evaluate(
            "accounts:statement", Party(party_id=town.party(GRID_OPERATOR)), Account
        )
    return events, [{each.party_id.partition(".")[2]: each for each in row} for row in listed], buyer


def open_week(folder, *, network_speed=None):
    write_street(folder)
    compile_solvers()  # before a network begins, whose time waits for nobody
    path, tariff = folder / "town", str(folder / "tariff.yaml")
    replayed = open_town(
        path, folder, days=7, tariff=tariff, most_homes=6, network_speed=network_speed, live_balance=True
    )
    town, records = replayed.town, replayed.town.records()
    assert datetime.combine(replayed.first, FIRST.timetz()) == FIRST
    for home in (HOSTED, AT_HOME, SKIPS):
        records.change_household(home, battery=HomeBattery(capacity_kwh=13, power_kw=5))
    move_home(town, records, AT_HOME)
    silent = town.agent(BY_HAND).key.public_key.spki.hex()  # its agent never runs; the family promises
    records.put_households([replace(records.household(BY_HAND), own_agent=silent)])
    records.close()
    return replayed


async def replay_on_solo(replayed, grid):
    return await replay(replayed, speed=0, on_duty=lambda *_: None, grid=grid)


async def replay_on_validators(replayed, grid):
    """Replay on a clock that jumps when the market waits; before the events it jumps over several slots."""
    town, network = replayed.town, NetworkFolder.open(network_of(replayed.town.path))
    async with endpoint_of(town).client(administrator(network, "town")) as admin:
        clock = JumpingClock(network.market_clock(), admin, slot_s=HOUR_S)
        clock.hurries_until_s = at(3, 12)
        async with replaying(replayed, grid=grid, shared_clock=clock) as simulation:
            await simulation.run_until(replayed.end_s, lambda *_: None)
            return await result_of(simulation.market, replayed.first, replayed.days)


def live_week(replayed, replay_with):
    grid = script()
    result = asyncio.run(replay_with(replayed, grid))
    assert grid.refused == []
    assert result.billed == 7


def check_money(town):
    """Check what a week has paid, and return the meters' readings."""
    events, promises, buyer = asyncio.run(on_the_ledger(town))
    with closing(town.records()) as records:
        days = [records.readings(at(day, 0), at(day, 1), source=Source.METER)[at(day, 0)] for day in range(7)]
    assert [(each.ref, each.phase, len(each.calls)) for each in events] == [
        (ref(number), "settled", min(number, 1)) for number in range(3)
    ]

    # The right amounts: in each promise, in the buyer's account, and in each home's movements.
    meters = {home: [day[home].net_wh for day in days] for home in HOMES}
    promised_w = [{home: each.power_w for home, each in row.items()} for row in promises]
    reckoned = reckon(meters, promised_w, [each.baselines.fixed_s for each in events])
    paid = [money for money, _, _ in reckoned]
    assert [
        {home: (each.earned_nano, each.penalty_nano) for home, each in row.items()} for row in promises
    ] == paid
    net = {home: [money[home][0] - money[home][1] for money in paid if home in money] for home in HOMES}
    assert (buyer.free_nano, buyer.locked_nano) == (FUNDS_NANO - sum(map(sum, net.values())), 0)
    with closing(open_views(town)) as database:
        for home in HOMES:
            moved = Views(database).movements(town.party(home), 0, 2**40)
            assert [each.amount_nano for each in moved if each.kind is MovementKind.SERVICES] == [
                *filter(None, net[home])
            ]

    # The right homes. Hosted batteries may decline reserve: the limit counts on their export in those hours.
    for row, (_, delivered, _), (*_, hours) in zip(promised_w, reckoned, EVENTS, strict=True):
        assert sorted(row) == HOMES[:-1]
        assert (row[NO_DEVICES], row[BY_HAND]) == (0, 500)
        assert row[AT_HOME] >= 500
        assert all(delivered[home] == row[home] * len(hours) for home in (HOSTED, AT_HOME, SKIPS))
    assert paid[0][HOSTED][0] > 0
    assert promises[0][SKIPS].is_skipped is True
    assert paid[0][SKIPS] == (0, 0)
    earns_and_pays = [tuple(map(bool, money[BY_HAND])) for money in paid]
    assert earns_and_pays == [(True, True), (True, False), (False, True)]
    assert 0 < reckoned[0][2] < sum(reckoned[0][1].values())  # Thursday's pay is scaled down
    return meters


def check_limit(meters):
    flows_wh = [sum(meters[home][day][hour] for home in HOMES) for day in range(1, 7) for hour in range(24)]
    assert max(flows_wh) <= LIMIT_W + 10  # the homes use 6.5 kW each evening
    # The sun fills the battery every day, so the limit is no reason to buy at night.
    assert max(meters[HOSTED][2][:7]) <= 0


@pytest.mark.long
def test_a_week_on_solo_pays_the_right_homes_the_right_amounts(tmp_path):
    replayed = open_week(tmp_path)
    live_week(replayed, replay_on_solo)
    check_limit(check_money(replayed.town))


@pytest.mark.long
@pytest.mark.usefixtures("engine_program")
def test_a_week_on_four_validators_pays_the_right_homes_the_right_amounts(tmp_path):
    replayed = open_week(tmp_path, network_speed=1)
    with running_network(network_of(replayed.town.path), print, ready_s=TIMEOUT_S):
        live_week(replayed, replay_on_validators)
        check_money(replayed.town)


@pytest.mark.long
def test_a_simulated_home_that_revokes_its_agents_key_stops_no_other(tmp_path):
    write_street(tmp_path)
    replayed = open_town(
        tmp_path / "town", tmp_path, days=1, tariff=str(tmp_path / "tariff.yaml"), most_homes=3
    )
    with closing(replayed.town.records()) as records:
        move_home(replayed.town, records, "home0002")
    key, grid = (
        ClientId(client_id=replayed.town.agent("home0002").client_id),
        GridScript(funds_nano=0, steps=[]),
    )

    def attach(_script, market, **_):
        async def revoke(at_s):
            if at_s == at(0, 20):
                await market.member("home0002").submit("registry:revoke_agent", key)

        market.before_planning = revoke

    with patch.object(GridScript, "attach", attach):
        assert asyncio.run(replay(replayed, speed=0, on_duty=lambda *_: None, grid=grid)).billed == 1
    with closing(replayed.town.records()) as records:
        [readings] = records.readings(at(0, 0), at(0, 1), source=Source.METER).values()
    assert [len(each.net_wh) for each in readings.values()] == [
        len(replayed.town.settings.slots_of(replayed.first))
    ] * 3
