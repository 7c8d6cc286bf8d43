"""What each home does next: from what its meter shows now and forecasts of the rest, beyond firm trades."""

from collections.abc import Sequence

import msgspec
import numpy as np
from msgspec.structs import replace

from market.agents.devices import DeviceState, Outlook
from market.agents.household import Household, home_over
from market.agents.reasons import Action, actions_of
from market.homes.checks import FloatArray
from market.homes.community_solver import CommunitySolver
from market.homes.home import Schedule, SlotTariff
from market.local_time import Ints
from market.units import WH_PER_KWH, to_wh
from wattloom.logs import log


class Planned(msgspec.Struct, kw_only=True):
    """What a home does in H slots, whole Wh; rows of a car or heat pump that is not planned are empty.

    Fields
    ------
    start : its devices before the first slot
    beyond_wh : import less export beyond firm trades
    steered_wh : what car and heat pump take
    stored_wh, car_wh, indoor_c : the `DeviceState` at the end of each slot
    """

    start: DeviceState
    beyond_wh: list[int]
    stored_wh: list[int]
    steered_wh: list[int] = []
    car_wh: list[int] = []
    indoor_c: list[float] = []
    actions: list[Action] = []


def plan_on(
    households: Sequence[Household],
    tariffs: Sequence[SlotTariff],
    outlook: Outlook,
    *,
    load_kwh: FloatArray,
    sun_kwh: FloatArray,
    trades_wh: Ints,
    states: Sequence[DeviceState],
    resale: bool = False,
) -> list[Planned]:
    """Plan each of N homes by itself; one that cannot keep its trades holds up no other.

    Parameters
    ----------
    load_kwh, sun_kwh, trades_wh : (N, H); of the first slot as measured, of the rest as forecast
    resale : whether batteries may give neighbours energy that they have bought
    """
    spare_kwh, slots = sun_kwh - load_kwh, len(outlook.starts)
    found = [
        Planned(start=state, beyond_wh=beyond_wh, stored_wh=[0] * slots)
        for state, beyond_wh in zip(states, (to_wh(-spare_kwh) - trades_wh).tolist(), strict=True)
    ]
    homes = {
        row: home_over(
            each,
            tariffs[row],
            outlook,
            load_kwh=load_kwh[row],
            sun_kwh=sun_kwh[row],
            state=states[row],
            trades_wh=trades_wh[row],
            resale=resale,
        )
        for row, each in enumerate(households)
        if each.is_flexible
    }
    plans = CommunitySolver.of(list(homes.values())).keep(np.zeros((len(homes), slots))) if homes else []
    for row, plan in zip(homes, plans, strict=True):
        if plan is None:
            log.warning("a home has no plan, so its devices rest", home=households[row].home)
            found[row].stored_wh = [states[row].stored_wh] * slots
            continue
        _follow(found[row], plan, households[row])
        found[row].actions = actions_of(
            households[row],
            plan,
            outlook,
            prices=tariffs[row].energy_prices(slots),
            spare_kwh=spare_kwh[row],
            trades_kwh=trades_wh[row] / WH_PER_KWH,
        )
    return found


def _follow(planned: Planned, plan: Schedule, household: Household) -> None:
    """Put what the solver lets devices do in the place of doing nothing."""
    planned.beyond_wh = to_wh(plan.grid_kwh - plan.fed_in_kwh).tolist()
    if "battery" in plan.devices:
        planned.stored_wh = to_wh(plan.devices["battery"]["level_kwh"]).tolist()
    if "car" in plan.devices:
        planned.car_wh = to_wh(plan.devices["car"]["level_kwh"]).tolist()
    if "heat_pump" in plan.devices:
        planned.indoor_c = plan.devices["heat_pump"]["indoor_c"].round(3).tolist()
    if household.heat_pump is not None and planned.start.indoor_c is None:
        planned.start = replace(planned.start, indoor_c=household.heat_pump.low_c)
    if steered := [kwh for name, kwh in plan.net_demand_kwh.items() if name in {"car", "heat_pump"}]:
        planned.steered_wh = to_wh(np.sum(steered, axis=0)).tolist()
