"""Plans for a charger with a minimum power, which a convex problem cannot state.

The plan without that minimum is gathered into fewer slots, and the home is solved again with these alone.
"""

from dataclasses import replace
from typing import Final

import numpy as np

from market.homes.checks import FloatArray
from market.homes.devices.storage import Battery
from market.homes.home import Home, Schedule
from market.households.devices import Charger

NOISE_KWH: Final = 0.002


def with_min_power(home: Home, plan: Schedule, least_w: float) -> Home | None:
    """Return the home with charging gathered into slots at or above the minimum power; None if it already is.

    A car's last slot before it is due may have less: it charges at the minimum for a part of that slot.
    """
    charger = next((each for each in home.devices if isinstance(each, Charger)), None)
    if charger is None or not least_w:
        return None
    planned_kwh, least_kwh = plan.net_demand_kwh[charger.name], least_w / 1_000 * home.slot_s / 3600
    if not ((planned_kwh > NOISE_KWH) & (planned_kwh < least_kwh - NOISE_KWH)).any():
        return None
    prices = home.tariff.energy_prices(home.slots)
    # What a slot lacks of the minimum is bought in it.
    added_kwh = np.maximum(least_kwh - planned_kwh, 0.0)
    added_cost = added_kwh * (prices - prices[charger.most_kwh > 0].min())
    if home.tariff.peak_price_per_kw:
        added_cost += _peak_cost(home, plan, planned_kwh + added_kwh)
    most_kwh = _gathered_kwh(charger, planned_kwh, least_kwh, added_cost)
    fixed = replace(charger, most_kwh=most_kwh)
    return replace(home, devices=tuple(fixed if each is charger else each for each in home.devices))


def _peak_cost(home: Home, plan: Schedule, car_kwh: FloatArray) -> FloatArray:
    """Return each slot's part of the cost of a higher peak if the car takes `car_kwh` in it, (T,).

    The slots of an hour share that cost. A battery is left out, because it can charge in other slots.
    """
    others = (each for each in home.devices if not isinstance(each, Charger | Battery))
    draw_kwh = car_kwh + sum(plan.net_demand_kwh[each.name] for each in others)
    if home.settled_kwh is not None:
        draw_kwh += home.settled_kwh
    paid_kwh = max(home.tariff.peak_so_far_kw, plan.peak_kw) * home.slot_s / 3600
    return np.asarray(home.tariff.peak_price_per_kw * np.maximum(draw_kwh - paid_kwh, 0.0))


def _gathered_kwh(
    charger: Charger, planned_kwh: FloatArray, least_kwh: float, added_cost: FloatArray
) -> FloatArray:
    """Gather the planned charging into fewer slots, (T,) kWh, keeping the energy due at each deadline."""
    found_kwh = np.zeros(planned_kwh.size)
    slots = np.arange(planned_kwh.size)
    # Among equal slots, the fuller and earlier come first.
    ranked = np.lexsort((slots, -planned_kwh.round(2), added_cost.round(4)))
    ranked = ranked[charger.most_kwh[ranked] >= least_kwh - NOISE_KWH]
    stay_of_slot = np.cumsum(charger.stays == 0)
    for number in np.unique(stay_of_slot[ranked]):
        stay = slots[stay_of_slot == number]
        for last in (*stay[charger.due_kwh[stay] > 0], stay[-1]):
            span = slice(stay[0], last + 1)
            due_kwh = planned_kwh[span].sum()
            usable = ranked[(ranked >= stay[0]) & (ranked <= last)]
            for slot in usable:
                if found_kwh[span].sum() >= due_kwh - NOISE_KWH:
                    break
                found_kwh[slot] = max(found_kwh[slot], planned_kwh[slot], least_kwh)
            for slot in usable:  # where some slots have no room for the minimum, the others take more
                lacks_kwh = due_kwh - found_kwh[span].sum()
                if lacks_kwh <= NOISE_KWH:
                    break
                found_kwh[slot] = min(found_kwh[slot] + lacks_kwh, charger.most_kwh[slot])
            taken_kwh = np.minimum(found_kwh[span].cumsum(), due_kwh)
            found_kwh[span] = np.maximum(np.diff(taken_kwh, prepend=0.0), 0.0)
    return found_kwh
