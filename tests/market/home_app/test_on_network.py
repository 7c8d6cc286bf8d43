"""Agents in processes of their own, beside hosted homes, on a solo ledger and on four validators."""

from contextlib import closing
from datetime import timedelta

import pytest

from market.home_app.sessions import OwnSessions
from market.households.household import HomeBattery
from market.read_model.views import Views
from market.service.views import open_views
from market.storage.agenda import Duty
from tests.market.home_app.harness import fast_town
from tests.market.home_app.support import MAX_DAYS, entry_of

BATTERY = HomeBattery(capacity_kwh=8, power_kw=3)
AT_HOME = [f"home{number:04d}" for number in range(1, 6)]
HOSTED = ["home0006", "home0007", "home0008"]

SPEED = 450
"""A day lasts 192 seconds, and a session waits 8 for an agent."""

SLOW_SPEED = 3
"""The speed of a clock that the test moves: a session waits five real minutes for an agent to join."""

HOUR_S = 3_600


def first_day_of_all(town, records, agents):
    """Return the first day in whose session all agents have come to a plan, and the journal's note."""
    for day in (town.replayed.first + timedelta(days=number) for number in range(MAX_DAYS)):
        note = entry_of(town, records, Duty.SESSION, day).note
        if f"{len(agents)} of them by masked decisions" in note:
            return day, note
    raise AssertionError(town.service.said[-3_000:])


def plan_of(agent, day):
    """Wait until an agent has seen the end of a day's session, and return the plan that it keeps."""
    assert agent.until_step(lambda step: step.session == day).standing == "planned"
    return OwnSessions(agent.folder.store(agent.folder.settings(), agent.folder.facts())).planned(day)


def pair(town, homes):
    return [town.pair(name, battery=BATTERY) for name in homes]


def plan_a_day(town, records, agents, hosted):
    """Start agents, the first for the sunny home; return the first day that all have planned."""
    for agent in agents:
        agent.start()
    day, note = first_day_of_all(town, records, agents)
    theirs = records.day_plans(town.town.settings.slots_of(day).start)
    own = [plan_of(agent, day) for agent in agents]
    assert f"{len(agents) + len(hosted)} homes plan" in note
    assert sorted(theirs) == hosted
    assert sum(own[0]) < -1_000 < 1_000 < sum(map(sum, theirs.values()))  # the sunny home supplies them
    return day


@pytest.mark.long
def test_three_agents_in_processes_of_their_own_plan_a_day_beside_hosted_homes(tmp_path):
    with (
        fast_town(tmp_path, homes=6, days=MAX_DAYS + 1, speed=SPEED) as town,
        closing(town.town.records()) as records,
    ):
        agents = pair(town, AT_HOME[:3])  # fewer cannot hide
        plan_a_day(town, records, agents, [*AT_HOME[3:], HOSTED[0]])
        for agent in agents:
            agent.stop()
            assert not (agent.folder.path / "forced").exists()
            assert "Traceback" not in agent.said


def check_bills(town, records, agents, homes, day):
    """Wait for a day's bills; all homes must have one, and the agents must get theirs."""
    slots = town.town.settings.slots_of(day)
    assert entry_of(town, records, Duty.BILL, day).outcome == "done"
    with closing(open_views(town.town)) as database:
        views, parties = Views(database), list(map(town.town.party, homes))
        town.service.until(lambda: all(views.bills(each, slots.start, slots.stop) for each in parties))
    bills = [
        agent.until(lambda: [each for each in agent.status().bills if each.day == day])  # noqa: B023
        for agent in agents
    ]
    assert bills[0][0].rebate_nano > 0
    stop(agents)


def stop(agents):
    for agent in agents:
        agent.stop()
        assert "Traceback" not in agent.said


@pytest.mark.long
@pytest.mark.usefixtures("engine_program")
def test_five_agents_in_processes_of_their_own_trade_beside_hosted_homes_on_four_validators(tmp_path):
    with (
        fast_town(tmp_path, homes=8, days=2, speed=SLOW_SPEED, has_validators=True, is_behind=True) as town,
        closing(town.town.records()) as records,
    ):
        slots = town.town.settings.slots_of(town.replayed.first)
        agents = pair(town, AT_HOME)
        town.skip_to(slots.start - 12 * HOUR_S)  # the session
        day = plan_a_day(town, records, agents, HOSTED)
        stop(agents)

        town.skip_to(slots.start + 10 * HOUR_S)  # the service makes up for no more than a day
        town.skip_to(slots.stop + 8 * HOUR_S)  # the bills
        entry_of(town, records, Duty.BILL, day)
        for agent in agents:
            agent.start()
        check_bills(town, records, agents, AT_HOME + HOSTED, day)
