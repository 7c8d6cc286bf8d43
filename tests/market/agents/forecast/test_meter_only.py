"""Homes with only a meter get the same forecasts from arrays as from their own agents."""

from datetime import date, timedelta
from types import SimpleNamespace
from zoneinfo import ZoneInfo

import numpy as np
import pytest

from market.agents.agent import Agent
from market.agents.forecast.meter_only import (
    FEWEST_SCENARIOS,
    MeterDay,
    expected_kwh,
    expected_sums_kwh,
    scenarios_wh,
)
from market.agents.forecast.next_slot import need_scenarios_kwh
from market.agents.forecast.outlook import refresh_forecasts
from market.agents.store import MemoryStore
from market.households.household import Household
from market.households.readings import Reading, Source
from market.local_time import SlotCalendar
from market.meter_files.curves.quality import Quality

CALENDAR = SlotCalendar(zone=ZoneInfo("Europe/Berlin"), slot_s=3_600)
CONNECTIONS_KW = np.array([14.0, 1.2345] * 6)
MISSING_SHARES = np.array([0, 0, 0, 0, 0, 0, 0.1, 0.1, 0.3, 0.5, 0.7, 1])[:, None]

weeks = pytest.mark.parametrize(
    "first",
    [date(2026, 6, 1), date(2026, 3, 22), date(2026, 3, 25), date(2026, 10, 18), date(2026, 10, 21)],
    ids=["summer", "before a short day", "with a short day", "before a long day", "with a long day"],
)


def week_from(first):
    """Return a week as arrays, agents that have forecast the next day from it, and the slots of that day."""
    random = np.random.default_rng(first.toordinal())
    homes = [
        Household(home=f"h{row}", meter=f"M{row}", agent_orders=True, connection_kw=kw)
        for row, kw in enumerate(CONNECTIONS_KW.tolist())
    ]
    store = MemoryStore(homes)
    days = []
    for number in range(7):
        slots = CALENDAR.slots_of(first + timedelta(days=number))
        net_wh = random.integers(-3_000, 3_000, (len(homes), len(slots)))
        net_wh[:3] = np.abs(net_wh[:3])
        is_known = random.random(net_wh.shape) >= MISSING_SHARES
        quality = np.where(is_known, Quality.MEASURED.value, Quality.ESTIMATED.value)
        readings = {
            home.home: Reading(net_wh=net_wh[row].tolist(), quality=quality[row].tolist())
            for row, home in enumerate(homes)
        }
        store.put_readings(slots.start, readings, source=Source.METER)
        days.append(MeterDay(slots, CALENDAR.zone, net_wh, is_known=is_known, connection_kw=CONNECTIONS_KW))
    agents = [Agent(home, SimpleNamespace(calendar=CALENDAR), store) for home in homes]
    today = CALENDAR.slots_of(first + timedelta(days=7))
    refresh_forecasts(agents, today.start)
    return days, agents, today


@weeks
def test_the_scenarios_are_exactly_those_of_each_agent(first):
    days, agents, today = week_from(first)
    for start_s in today:
        for agent, found_wh in zip(agents, scenarios_wh(days, start_s), strict=True):
            own_wh = (1_000 * need_scenarios_kwh(agent, start_s - today.step, start_s)).tolist()
            assert found_wh[~np.isnan(found_wh)].tolist() == (
                own_wh if len(own_wh) >= FEWEST_SCENARIOS else []
            )


@weeks
def test_a_session_learns_the_same_use_and_sun_as_from_the_agents(first):
    days, agents, today = week_from(first)
    own_kwh = np.array(agents[0].learned.expected.profile.at(today))
    assert np.array_equal(expected_kwh(days, today, np.arange(len(agents))), own_kwh)
    sums_kwh = np.array(expected_sums_kwh(days, today, np.array([0, 2])))
    assert sums_kwh[:, 0] == pytest.approx(own_kwh[:, :2].sum(axis=1), rel=1e-12)
    assert sums_kwh[:, 1] == pytest.approx(own_kwh[:, 2:].sum(axis=1), rel=1e-12)
