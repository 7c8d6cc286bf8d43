"""Helpers that several test files share."""

from datetime import date

import numpy as np

from market.agents.plan.planning import plan_on
from market.homes.home import SlotTariff
from market.households.devices import DeviceState, Outlook
from market.households.household import Household
from market.local_time import day_start_s, time_zone

ZONE, MONDAY = time_zone("Europe/Vienna"), date(2026, 3, 23)


def during(first, end, value):
    return np.array([value * (first <= slot < end) for slot in range(24)])


NOTHING = during(0, 0, 0)
CHEAP_FROM_TWO_TO_SIX = 0.3 - during(14, 18, 0.2)


def outlook(day):
    noon = day_start_s(day, ZONE) + 12 * 3600
    return Outlook(range(noon, noon + 86_400, 3600), ZONE, np.full(24, 5.0))


def plan(
    *,
    sun_kwh=NOTHING,
    trades_wh=NOTHING,
    prices=CHEAP_FROM_TWO_TO_SIX,
    state=None,
    with_actions=True,
    **devices,
):
    [planned] = plan_on(
        [Household(home="ann", meter="AT1", **devices)],
        [SlotTariff(prices, 0.0, 0.05)],
        outlook(MONDAY),
        load_kwh=np.full((1, 24), 0.3),
        sun_kwh=1.0 * sun_kwh[None],
        trades_wh=trades_wh[None],
        states=[state or DeviceState()],
        with_actions=with_actions,
    )
    return planned


HOMES = tuple(Household(home=name, meter=name) for name in ("ann", "bob", "eve"))
