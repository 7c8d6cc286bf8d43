"""Solve each home's plan from the state of its devices, the forecasts and its firm trades."""

from collections.abc import Mapping, Sequence

import numpy as np

from market.agents.grid.envelopes import Envelopes
from market.agents.grid.promises import Obligation
from market.agents.home_problem import build_home_problem
from market.agents.kinds.planners import PLANNERS
from market.agents.plan.actions import actions_of
from market.agents.plan.min_power import with_min_power
from market.agents.plan.peak_prices import with_daily_peak_price
from market.agents.plan.solved_plan import SolvedPlan
from market.homes.checks import BadHome, FloatArray, SolveFailed
from market.homes.home import Home, Schedule, SlotTariff
from market.households.devices import Charger, DeviceState, Outlook
from market.households.household import Household
from market.households.kinds import LOADS
from market.local_time import Ints
from market.units import WH_PER_KWH, to_wh
from wattloom.logs import log


def plan_on(
    households: Sequence[Household],
    tariffs: Sequence[SlotTariff],
    outlook: Outlook | Sequence[Outlook],
    *,
    load_kwh: FloatArray,
    sun_kwh: FloatArray,
    trades_wh: Ints,
    states: Sequence[DeviceState],
    resale: bool = False,
    envelopes: Envelopes | None = None,
    obligations: Sequence[Obligation | None] = (),
    uses_batches: bool = True,
    with_actions: bool = True,
) -> list[SolvedPlan]:
    """Solve each of N homes' plans separately; a home without a solution gets a `failure`, not an error.

    Parameters
    ----------
    outlook : one for all homes, or each home's own
    load_kwh, sun_kwh, trades_wh : (N, H)
    resale : whether batteries may give neighbours energy that they have bought
    envelopes : each home's share of the grid's limits
    obligations : what each home's promises to the grid ask of it; empty: none has any
    uses_batches : see `CommunitySolver`
    with_actions : False if nobody reads the plans, so that their actions need not be explained
    """
    outlooks = [outlook] * len(households) if isinstance(outlook, Outlook) else outlook
    spare_kwh, slots = sun_kwh - load_kwh, load_kwh.shape[1]
    found = [
        SolvedPlan(start=state, beyond_wh=beyond_wh, stored_wh=[0] * slots)
        for state, beyond_wh in zip(states, (to_wh(-spare_kwh) - trades_wh).tolist(), strict=True)
    ]
    homes: dict[int, Home] = {}
    aims_wh = trades_wh.copy()
    obligations = obligations or [None] * len(households)
    envelopes = envelopes or Envelopes.wide(len(households), slots)
    for row in (row for row, each in enumerate(households) if each.is_flexible):
        envelope = envelopes.of(row)
        obligation = obligations[row]
        if obligation is not None:
            aims_wh[row] = obligation.aims_wh(trades_wh[row], -spare_kwh[row] * WH_PER_KWH)
            envelope = obligation.within(envelope)
        try:
            homes[row] = build_home_problem(
                households[row],
                with_daily_peak_price(tariffs[row], households[row], outlooks[row]),
                outlooks[row],
                load_kwh=load_kwh[row],
                sun_kwh=sun_kwh[row],
                state=states[row],
                trades_wh=aims_wh[row],
                resale=resale,
                envelope=envelope,
                held_wh=None if obligation is None else obligation.held_wh,
                goes_on=True,
            )
        except BadHome as refusal:
            _mark_failed(found[row], households[row], str(refusal))
    for row, plan in _solve_for_chargers(homes, households, uses_batches=uses_batches).items():
        if isinstance(plan, SolveFailed):
            _mark_failed(found[row], households[row], str(plan))
            continue
        _fill_from_schedule(found[row], plan, households[row])
        found[row].beyond_wh = (found[row].beyond_wh + aims_wh[row] - trades_wh[row]).tolist()
        found[row].car_can_wait_wh = _car_can_wait_wh(homes[row], plan)
        if not with_actions:
            continue
        found[row].actions = actions_of(
            households[row],
            plan,
            outlooks[row],
            state=states[row],
            prices=tariffs[row].energy_prices(slots),
            spare_kwh=spare_kwh[row],
            trades_kwh=trades_wh[row] / WH_PER_KWH,
            obligation=obligations[row],
        )
    return found


def _solve_for_chargers(
    homes: Mapping[int, Home], households: Sequence[Household], *, uses_batches: bool
) -> dict[int, Schedule | SolveFailed]:
    """Return each row's plan; one that charges a car below its minimum power is solved again."""
    plans = dict(zip(homes, _solve(list(homes.values()), uses_batches=uses_batches), strict=True))
    again = {
        row: home
        for row, plan in plans.items()
        if (car := households[row].car) is not None and not isinstance(plan, SolveFailed)
        if (home := with_min_power(homes[row], plan, car.least_w)) is not None
    }
    return plans | dict(zip(again, _solve(list(again.values()), uses_batches=uses_batches), strict=True))


def _solve(homes: Sequence[Home], *, uses_batches: bool) -> list[Schedule | SolveFailed]:
    """Return each home's best plan, or why it has none."""
    if not homes:
        return []
    from market.homes.community_solver import CommunitySolver  # readers of plans need no solver

    def alone(home: Home) -> Schedule | SolveFailed:
        try:
            return CommunitySolver.of([home], uses_batches=uses_batches).stand_alone()[0]
        except SolveFailed as failure:
            return failure

    community = CommunitySolver.of(homes, uses_batches=uses_batches)
    plans = community.keep(np.zeros((len(homes), homes[0].slots)), exact=False)
    return [plan or alone(home) for home, plan in zip(homes, plans, strict=True)]


def _car_can_wait_wh(home: Home, plan: Schedule) -> int:
    """Return the charging, Wh, that the first slot can postpone: at most half the later spare capacity."""
    charger = next((each for each in home.devices if isinstance(each, Charger)), None)
    if charger is None:
        return 0
    charge_kwh = plan.net_demand_kwh[charger.name]
    spare_kwh = np.cumsum(np.append(0.0, (charger.most_kwh - charge_kwh)[1:]))
    until_due_kwh = spare_kwh[next(iter(np.flatnonzero(charger.due_kwh)), -1)]
    return max(int(WH_PER_KWH * min(until_due_kwh / 2, charge_kwh[0])), 0)


def _mark_failed(planned: SolvedPlan, household: Household, failure: str) -> None:
    log.warning("a home has no plan", home=household.home, reason=failure)
    planned.failure, planned.stored_wh = failure, [planned.start.stored_wh] * len(planned.stored_wh)


def _fill_from_schedule(planned: SolvedPlan, plan: Schedule, household: Household) -> None:
    """Fill `planned` with the solver's schedule."""
    planned.beyond_wh = to_wh(plan.grid_kwh - plan.fed_in_kwh).tolist()
    for planner in PLANNERS.values():
        planner.fill_plan(planned, plan, household)
    loads = {kind.name for kind in LOADS}
    if steered := [kwh for name, kwh in plan.net_demand_kwh.items() if name in loads]:
        planned.steered_wh = to_wh(np.sum(steered, axis=0)).tolist()
