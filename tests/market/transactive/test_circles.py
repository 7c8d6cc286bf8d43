"""The real participants in circles, beside agents that fail."""

import asyncio

import numpy as np
import pytest

from benchmarks import faulty_agents, large_session
from chaincode.api import InvalidArgument
from chaincode.testing import caller
from chaincode.transactive.masked_records import JoinMasked
from market.homes.community_solver import solve_central
from market.homes.devices.loads_and_renewables import MustRun, Renewable
from market.homes.home import Home
from market.homes.many_homes import ManyHomes
from market.service.duties.masked_session import describe
from market.studies.day.ledgers import EngineName
from market.transactive.participant import Participant, Standing
from market.transactive.sessions import circle_seats
from market.transactive.waiting import read_masked
from tests.chaincode.street_ledger import HOST, Kept, MemoryClient, Street, example_tariff
from tests.market.transactive.participant_day import SLOTS, TARIFF, Day

NAMES = [f"h{number:02d}" for number in range(19)]
AGENTS = 16


def home_of(name):
    chance = np.random.default_rng(NAMES.index(name))
    sun_kwh = chance.uniform(0.0, 3.0, 24) * (NAMES.index(name) % 3 == 0)
    devices = MustRun(chance.uniform(0.1, 1.0, 24)), Renewable("pv", sun_kwh)
    return Home(name, 24, 3_600, TARIFF, devices, trade_limit_kwh=14.0)


def opened(agents=AGENTS):
    street = Street(NAMES, agents=agents, time_s=SLOTS.start - 43_200)
    return street, street.open_day(SLOTS, TARIFF, np.full(24, 0.13), keeps_peak=True, in_circles=True)


async def test_those_that_are_left_find_their_optimum_and_the_journal_blames_no_honest_home():
    street, session_id = opened()
    groups = {f"town.{name}": ManyHomes([home_of(name)]) for name in NAMES[1:AGENTS]}  # the first stays away
    groups[HOST.party_id] = ManyHomes(list(map(home_of, NAMES[AGENTS:])))
    noisy, silent = "town.h01", "town.h03"
    plans = await faulty_agents.hold(
        street, session_id, groups, noisy_from={noisy: 2}, silent_from={silent: 4}
    )
    client = MemoryClient(street, HOST)
    view, seats = await read_masked(client, session_id), await circle_seats(client, session_id)
    circle = {each.party_id: each.circle for each in seats}
    spoiled, beside = ([each for each in plans if circle[each] == circle[of]] for of in (noisy, silent))
    left = [each for each in plans if plans[each].standing is Standing.PLANNED]
    assert {plans[each].standing for each in spoiled + beside} == {Standing.CIRCLE_OUT}
    assert all(plans[each].plans_wh.any() for each in spoiled + beside)  # they follow the price
    assert view.progress.converged is True
    assert view.progress.participants == 8
    assert len(left) == 6
    plans_kwh = np.concatenate([plans[each].plans_wh for each in left]) / 1_000
    best = solve_central([home for each in left for home in groups[each].homes])
    assert np.linalg.norm(plans_kwh.sum(axis=0)) < 0.1 < 1 < np.abs(plans_kwh).max()
    assert np.median(np.abs(plans[left[0]].prices_per_kwh - best.price_per_kwh)) < 0.001
    assert [each.detail for each in describe(view, seats)[2:]] == [
        f"fell out, because no answer came in time: {silent}",
        f"fell out through no fault of their own, in a circle with a silent agent: {', '.join(beside)}",
        f"fell out with an impossible sum of their circle, by whose fault is not known: {', '.join(spoiled)}",
        "did not join: town.h00",
    ]


async def test_panels_beyond_their_connections_make_no_sum_impossible():
    street = Street(NAMES[:3], agents=3, time_s=SLOTS.start - 43_200)
    session_id = street.open_day(SLOTS, TARIFF, np.full(24, 0.13), keeps_peak=True, in_circles=True)
    devices = MustRun(np.ones(24)), Renewable("pv", np.full(24, 30.0))
    groups = {f"town.{name}": ManyHomes([Home(name, 24, 3_600, TARIFF, devices)]) for name in NAMES[:3]}
    plans = await faulty_agents.hold(street, session_id, groups, noisy_from={}, silent_from={})
    assert {(each.standing, each.flows_wh.min()) for each in plans.values()} == {(Standing.PLANNED, -14_000)}


async def test_agents_whose_circle_is_not_whole_send_nothing_and_say_why():
    street, session_id = opened(agents=4)
    groups = {f"town.{name}": ManyHomes([home_of(name)]) for name in NAMES[:4]}
    for party_id in groups:
        joining = JoinMasked(session_id=session_id, public_key=b"k" * 32)
        street.submit(caller(party_id, "home"), "transactive:join_circle", joining)
    street.advance_to(SLOTS.start - 40_000)
    tomorrow = range(SLOTS.start + 86_400, SLOTS.stop + 86_400, 3_600)
    session_id = street.open_day(tomorrow, TARIFF, np.full(24, 0.13), in_circles=True)
    groups[HOST.party_id] = ManyHomes(list(map(home_of, NAMES[4:])))
    del groups["town.h00"]
    plans = await faulty_agents.hold(street, session_id, groups, noisy_from={}, silent_from={})
    assert [each.standing for each in plans.values()] == [Standing.WAITING] * 3 + [Standing.PLANNED]
    client = MemoryClient(street, HOST)
    results = describe(await read_masked(client, session_id), await circle_seats(client, session_id))
    assert [each.detail for each in results if each.kind] == ["did not join: town.h00"]
    assert [str(each.note) for each in results[1:]] == [
        "wait for the rest of their circle, or for three newcomers: town.h01, town.h02, town.h03",
        "did not join: town.h00",
    ]


@pytest.mark.long
async def test_an_agent_that_comes_back_after_its_circle_has_fallen_out_sends_nothing_and_says_why():
    street, session_id = opened()
    groups = {f"town.{name}": ManyHomes([home_of(name)]) for name in NAMES[1:AGENTS]}
    grown, memory, who = asyncio.Event(), Kept(), caller("town.h00", "home")
    dying = faulty_agents.FaultyClient(street, who, grown, silent_from=2)
    group = ManyHomes([home_of("h00")])
    first = asyncio.ensure_future(Participant(dying, who.party_id, memory).run(session_id, group))
    while not memory.state:
        await asyncio.sleep(0)
    await faulty_agents.hold(street, session_id, groups, noisy_from={}, silent_from={})
    first.cancel()
    plan = await Participant(dying, who.party_id, memory).run(session_id, group)
    assert plan.standing == Standing.TOO_LATE
    assert plan.plans_wh.any()


async def test_without_circles_a_key_of_zeros_is_refused_and_the_others_plan():
    day, zeros = Day(agents=4), caller("town.dan", "home")
    honest = list(map(day.start, ("ann", "bob", "cleo", "host")))
    with pytest.raises(InvalidArgument, match="low order"):
        day.submit(
            zeros, "transactive:join_masked", JoinMasked(session_id=day.session_id, public_key=bytes(32))
        )
    await day.pass_deadline(present=4)
    assert {each.standing for each in await asyncio.gather(*honest)} == {Standing.PLANNED}


@pytest.mark.long
def test_the_benchmark_of_faulty_agents_counts_its_sessions():
    [found] = faulty_agents.run(sessions=2, agents=24)
    assert (found["with_a_price"], found["honest_named_silent"]) == (2, 0)
    assert 0 < found["least_counted_percent"] < 100


@pytest.mark.long
def test_the_benchmark_of_large_sessions_holds_one_in_circles_on_a_real_ledger():
    found, _, plans_kwh = large_session.hold(
        example_tariff(900), agents=8, hosted=0, feeders=0, engine=EngineName.SOLO, circles=True
    )
    assert (found["phase"], found["planned"], found["converged"]) == ("settled", 8, True)
    assert np.abs(plans_kwh.sum(axis=0)).max() < 0.05 < np.abs(plans_kwh).max()
