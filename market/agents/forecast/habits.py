"""What a home's battery does at each time of day without a community, from the days simulated alone."""

from collections.abc import Sequence
from datetime import date
from typing import Final

import numpy as np

from market.agents.agent import Agent
from market.agents.control.peak_rule import Habit
from market.agents.forecast.community import FEWEST_DAYS, past_days
from market.agents.forecast.forecasts import by_clock
from market.households.readings import Reading, Source
from market.units import WH_PER_KWH
from wattloom import DAY_S

WHOLE_COVER: Final = 0.5
"""A battery that covers this share of its home's need alone must cover all of it, as any day may peak."""


def habits_of(agents: Sequence[Agent], starts: range) -> list[Habit | None]:
    """Return each battery's habit in the slots; None for a home without one, or with too few days."""
    calendar = agents[0].ledger.calendar
    day = calendar.day(starts.start)
    places = by_clock(starts, calendar.zone)
    if stale := [each for each in agents if each.household.battery and each.habit[0] != day]:
        _learn(stale, day)
    return [
        Habit(*(by_time[places] for by_time in habit))
        if (habit := each.habit[1]) is not None and each.household.battery
        else None
        for each in agents
    ]


def _learn(agents: Sequence[Agent], day: date) -> None:
    calendar = agents[0].ledger.calendar
    days = past_days(day)
    names = [each.household.home for each in agents]
    first_s = calendar.slots_of(days[0]).start
    end_s = calendar.slots_of(days[-1]).stop
    known = agents[0].store.readings(first_s, end_s, source=Source.ALONE, homes=names).values()
    for agent, name in zip(agents, names, strict=True):
        own = [each[name] for each in known if name in each]
        agent.habit = day, _habit([each for each in own if len(each.load_wh) * calendar.slot_s == DAY_S])


def _habit(days: Sequence[Reading]) -> Habit | None:
    if len(days) < FEWEST_DAYS:
        return None
    net_wh, load_wh, sun_wh = np.array([(each.net_wh, each.load_wh, each.sun_wh) for each in days]).swapaxes(
        0, 1
    )
    need_wh = np.maximum(load_wh - sun_wh, 0)
    beyond_need_wh = np.maximum(net_wh, 0) - need_wh
    covered = np.maximum(-beyond_need_wh, 0).sum(axis=0) / np.maximum(need_wh.sum(axis=0), 1)
    return Habit(
        charge_kwh=np.maximum(beyond_need_wh, 0).mean(axis=0) / WH_PER_KWH,
        cover_share=np.minimum(covered / WHOLE_COVER, 1.0),
        spare_kwh=np.maximum((sun_wh - load_wh).mean(axis=0), 0) / WH_PER_KWH,
    )
