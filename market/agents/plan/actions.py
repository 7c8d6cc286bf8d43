"""Find the actions in a plan, each with its reason: a limit that binds, or else the energy's source."""

from collections.abc import Iterator
from itertools import pairwise

import numpy as np
import numpy.typing as npt

from market.agents.grid.promises import Obligation
from market.agents.kinds.planner import SolvedDay
from market.agents.kinds.planners import PLANNERS
from market.agents.plan.reasons import LEAST_KW, LEAST_KWH, Action, ActionReason
from market.homes.checks import FloatArray
from market.homes.home import Schedule
from market.households.devices import DeviceState, Outlook
from market.households.household import Household
from market.households.kinds import NAMES
from market.units import NANO, WH_PER_KWH


def actions_of(
    household: Household,
    plan: Schedule,
    outlook: Outlook,
    *,
    state: DeviceState,
    prices: FloatArray,
    spare_kwh: FloatArray,
    trades_kwh: FloatArray,
    obligation: Obligation | None = None,
) -> list[Action]:
    """Return the actions of a plan that begins in a state, in order of time.

    Parameters
    ----------
    prices : (T,), of the utility's energy, per kWh
    spare_kwh : (T,), sun less the use that nobody steers
    trades_kwh : (T,), traded with neighbours, or planned to be shared; positive comes to the home
    obligation : what the home's promises to the grid ask of it
    """
    starts, found = outlook.starts, []
    drawn = {name: plan.net_demand_kwh[name] for name in NAMES if name in plan.net_demand_kwh}
    taken = np.maximum(list(drawn.values()), 0.0).sum(axis=0)
    sun = np.clip(spare_kwh, 0.0, taken)  # also if meant for neighbours: it reaches the devices first
    bought = np.clip(trades_kwh + np.minimum(spare_kwh, 0.0), 0.0, taken - sun)
    sources = {
        ActionReason.SUN: sun,
        ActionReason.NEIGHBOURS: bought,
        ActionReason.PRICE: taken - sun - bought,
    }
    main_source = np.argmax(list(sources.values()), axis=0)
    day = SolvedDay(
        household=household,
        schedule=plan,
        outlook=outlook,
        state=state,
        prices=prices,
        sun_kwh=sun,
        obligation=obligation,
    )
    for name, kwh in drawn.items():
        planner = PLANNERS[name]
        at_limit = planner.is_at_limit(day)
        causes = np.where(at_limit, -1, np.where(kwh > 0, main_source, 0))
        own_kwh = np.clip(taken - spare_kwh, 0.0, np.abs(kwh))
        for run in _runs(kwh * 3600 / starts.step, causes):
            energy_kwh = float(kwh[run].sum())
            if abs(energy_kwh) < LEAST_KWH:
                continue
            price = float(kwh[run] @ prices[run]) / energy_kwh
            if at_limit[run.start]:
                reason = planner.limit_reason
            elif energy_kwh < 0:
                is_sold = trades_kwh[run].sum() < 0 and own_kwh[run].sum() < -energy_kwh / 2
                reason = ActionReason.NEIGHBOURS if is_sold else ActionReason.PRICE
            else:
                reason = list(sources)[main_source[run.start]]
            action = Action(
                device=name,
                reason=reason,
                from_s=starts[run].start,
                until_s=starts[run].stop,
                energy_wh=round(energy_kwh * WH_PER_KWH),
                nano_per_wh=round(price * NANO / WH_PER_KWH),
            )
            found.append(planner.refine(action, run, day))
    return sorted(found, key=lambda action: action.from_s)


def _runs(power_kw: FloatArray, causes: npt.NDArray[np.int64]) -> Iterator[slice]:
    """Yield each run of slots in which a device keeps its direction and the cause of running."""
    directions = np.sign(power_kw) * (np.abs(power_kw) >= LEAST_KW)
    changes = (directions[1:] != directions[:-1]) | (causes[1:] != causes[:-1])
    firsts = np.flatnonzero(changes) + 1
    for first, end in pairwise([0, *firsts.tolist(), directions.size]):
        if directions[first]:
            yield slice(first, end)
