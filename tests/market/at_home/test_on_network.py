"""Agents in processes of their own, beside hosted homes, on four validators."""

from contextlib import closing
from datetime import timedelta

import pytest

from market.agents.household import HomeBattery
from market.at_home.sessions import OwnSessions
from market.service.views import open_views
from market.store.views import Views
from market.town.agenda import Duty
from tests.market.at_home.harness import fast_town

BATTERY = HomeBattery(capacity_kwh=8, power_kw=3)
AT_HOME = [f"home{number:04d}" for number in range(1, 6)]
HOSTED = ["home0006", "home0007", "home0008"]

SPEED = 450
"""A day lasts 192 seconds, and a session waits 8 for an agent."""

MOST_DAYS = 5
"""The ledger's clock waits for nobody, so on a slow machine the first sessions pass while agents start."""


def entry_of(town, records, duty, day):
    """Wait until the service has done a duty about a day, and return what its journal says."""
    start_s = town.town.settings.slots_of(day).start

    def find():
        entries = records.journal(4 * MOST_DAYS, without=Duty.SLOT)
        return next((each for each in entries if (each.duty, each.subject_s) == (duty, start_s)), None)

    return town.service.until(find, f"the duty {duty.name} of {day}")


def first_day_of_all(town, records):
    """Return the first day in whose session all five agents have come to a plan, and the journal's note."""
    for day in (town.replayed.first + timedelta(days=number) for number in range(MOST_DAYS)):
        if "5 of them by masked decisions" in (note := entry_of(town, records, Duty.SESSION, day).note):
            return day, note
    raise AssertionError(town.service.said[-3_000:])


def plan_of(agent, day):
    """Wait until an agent has seen the end of a day's session, and return the plan that it keeps."""
    assert agent.until_step(lambda step: step.session == day).standing == "planned"
    return OwnSessions(agent.folder.store(agent.folder.settings(), agent.folder.facts())).planned(day)


@pytest.mark.soak
@pytest.mark.usefixtures("engine_program")
def test_five_agents_in_processes_of_their_own_trade_beside_hosted_homes_on_four_validators(tmp_path):
    with (
        fast_town(tmp_path, homes=8, days=MOST_DAYS + 1, speed=SPEED, has_validators=True) as town,
        closing(town.town.records()) as records,
    ):
        agents = [town.pair(name, battery=BATTERY) for name in AT_HOME]
        for agent in agents:
            agent.start()
        day, note = first_day_of_all(town, records)
        slots = town.town.settings.slots_of(day)
        hosted, own = records.day_plans(slots.start), [plan_of(agent, day) for agent in agents]
        assert "8 homes plan" in note
        assert sorted(hosted) == HOSTED
        assert sum(own[0]) < -1_000 < 1_000 < sum(map(sum, hosted.values()))  # the sunny home supplies them

        entry_of(town, records, Duty.SESSION, day + timedelta(days=1))  # no single wait lasts two days
        assert entry_of(town, records, Duty.BILL, day).outcome == "done"
        with closing(open_views(town.town)) as database:
            views, parties = Views(database), list(map(town.town.party, AT_HOME + HOSTED))
            town.service.until(lambda: all(views.bills(each, slots.start, slots.stop) for each in parties))
        bills = [
            agent.until(lambda: [each for each in agent.status().bills if each.day == day])  # noqa: B023
            for agent in agents
        ]
        assert bills[0][0].rebate_nano > 0
        for agent in agents:
            agent.stop()
            assert "Traceback" not in agent.said
