"""The heavy part of a slot's planning, as pure functions: keep or solve each plan, and find its targets."""

import dataclasses
from collections.abc import Sequence
from typing import Any, Final

from msgspec import UNSET
from msgspec.structs import replace

from market.agents.control.alone_battery import Follower
from market.agents.control.peak_rule import Habit
from market.agents.control.targets import SlotTargets, targets_of
from market.agents.forecast.outlook import BatchForecast
from market.agents.grid.envelopes import Envelopes
from market.agents.grid.promises import Obligation
from market.agents.ledger import Exchange
from market.agents.plan.kept_plans import bases_of, kept, steers
from market.agents.plan.planning import plan_on
from market.agents.plan.solved_plan import SolvedPlan
from market.agents.store import AgentFault, Plan, PlanBasis
from market.homes.home import SlotTariff
from market.homes.isolation import each_apart
from market.households.devices import DeviceState
from market.households.kinds import CAR, ENERGY_ROWS, STATE_ROWS
from market.local_time import Ints
from market.units import WH_PER_KWH
from wattloom.logs import log
from wattloom.messages import Message, Text

MAX_PLAN_AGE_S: Final = 3_600
"""A plan steers for this long if no new one comes, but at least until the end of its second slot."""


@dataclasses.dataclass(frozen=True, slots=True, eq=False, kw_only=True)
class PlanTask:
    """All that is needed to plan the next H slots of N homes.

    Attributes
    ----------
    habits : empty if the community's usual flow is unknown
    followers : empty if the homes share no energy with neighbours
    last_plans : None for a home that has no plan
    are_shown : False if nobody reads the plans, so that only those are solved that steer devices
    """

    starts: range
    ahead: BatchForecast
    tariffs: Sequence[SlotTariff]
    exchange: Exchange
    envelopes: Envelopes
    obligations: Sequence[Obligation | None]
    habits: Sequence[Habit | None]
    followers: Sequence[Follower | None]
    last_plans: Sequence[Plan | None]
    may_resell: bool
    uses_batches: bool
    are_shown: bool

    def of(self, rows: list[int]) -> "PlanTask":
        """Return the task for some of the homes."""
        return dataclasses.replace(
            self,
            ahead=self.ahead.of(rows),
            tariffs=[self.tariffs[row] for row in rows],
            exchange=self.exchange.of(rows),
            envelopes=self.envelopes.of(rows),
            obligations=[self.obligations[row] for row in rows],
            habits=self.habits and [self.habits[row] for row in rows],
            followers=self.followers and [self.followers[row] for row in rows],
            last_plans=[self.last_plans[row] for row in rows],
        )


def solve_plans(task: PlanTask) -> list[Plan]:
    """Return each home's plan. If planning fails for a home, its plan says why, and the others go on."""

    def failed(row: int, cause: str) -> Plan:
        log.warning("a home has no plan", home=task.ahead.homes[row].home, reason=cause)
        return failed_plan(task.starts.start, cause)

    return each_apart(range(len(task.tariffs)), lambda rows: _plans_together(task.of(list(rows))), failed)


def interim_targets(task: PlanTask, last_plans: Sequence[Plan | None]) -> list[SlotTargets | None]:
    """Return the targets that follow from the last plans, under the present prices, limits and promises.

    This needs no solver. A home without a recent plan gets None, which releases its devices.
    """
    max_age_s = max(MAX_PLAN_AGE_S, 2 * task.starts.step)
    unbound_wh = task.exchange.off_ledger_wh
    followed = {
        row: _followed(task, row, plan, unbound_wh=unbound_wh[row])
        for row, plan in enumerate(last_plans)
        if plan is not None and plan.course is not None and plan.net_wh
        if 0 <= task.starts.start - plan.from_s < max_age_s
    }
    for row, plan in enumerate(last_plans):
        if not task.are_shown and plan is not None and plan.course is not None and not plan.net_wh:
            followed[row] = _unsolved(task.ahead.states[row])
    found: list[SlotTargets | None] = each_apart(
        list(followed),
        lambda rows: _targets(task.of(list(rows)), [followed[row] for row in rows]),
        lambda _row, _cause: None,
    )
    by_row = dict(zip(followed, found, strict=True))
    return [by_row.get(row) for row in range(len(last_plans))]


NO_PLAN: Final = Message("No plan was found, so devices stay in their normal mode.")


def no_plan(cause: Text) -> AgentFault:
    """Return the fault of a home for which no plan was found."""
    message = Message("No plan was found, so devices stay in their normal mode: %(cause)s", cause=cause)
    if not isinstance(cause, Message):  # a solver's own words help only staff, who read the sentence
        return AgentFault("plan", str(message), NO_PLAN)
    return AgentFault.of("plan", message)


def failed_plan(start_s: int, cause: Text) -> Plan:
    """Return an empty plan that leaves a home's devices in their normal mode, and says why."""
    return Plan(from_s=start_s, net_wh=[], stored_wh=[], faults=[no_plan(cause)])


def _plans_together(task: PlanTask) -> list[Plan]:
    ahead = task.ahead
    unbound_wh = task.exchange.off_ledger_wh
    found = list(map(_unsolved, ahead.states))
    plans = [Plan(from_s=task.starts.start, net_wh=[], stored_wh=[])] * len(found)
    needed = [
        row for row, home in enumerate(ahead.homes) if task.are_shown or steers(home, task.tariffs[row])
    ]
    bases = bases_of(ahead, task.tariffs, task.exchange, task.envelopes) if needed else []
    due: dict[int, PlanBasis | None] = {}
    for row in needed:
        home = ahead.homes[row]
        tariff = task.tariffs[row]
        basis = None if task.obligations[row] or _orders_by_plan(task, row) else bases[row]
        plan = kept(task.last_plans[row], basis, home, tariff, slot_s=task.starts.step)
        if plan is None or _may_give_way(plan, ahead.states[row], tariff):
            due[row] = basis
            continue
        plans[row] = plan
        if steers(home, tariff):
            found[row] = _as_planned(plan, ahead.states[row], unbound_wh=unbound_wh[row])
    solved = _solve(task.of(list(due))) if due else []
    for (row, basis), planned in zip(due.items(), solved, strict=True):
        found[row] = planned
        plans[row] = _plan_of(task, row, planned, basis, unbound_wh=unbound_wh[row])
    return [
        replace(plan, faults=[no_plan(planned.failure)]) if planned.failure else replace(plan, course=targets)
        for plan, planned, targets in zip(plans, found, _targets(task, found), strict=True)
    ]


def _unsolved(state: DeviceState) -> SolvedPlan:
    """Return the stand-in for a plan that steers no device."""
    return SolvedPlan(start=state, beyond_wh=[], stored_wh=[])


def _may_give_way(plan: Plan, state: DeviceState, tariff: SlotTariff) -> bool:
    """Tell whether a car charges under a peak charge now. Only a new plan says how long it can wait."""
    return bool(tariff.peak_price_per_kw and plan.car_wh) and plan.car_wh[0] > state.car_wh


def _orders_by_plan(task: PlanTask, row: int) -> bool:
    """Tell whether a home orders the energy in its plan, as on a day with sharing. That needs a new plan."""
    return task.are_shown and task.ahead.homes[row].agent_orders and task.exchange.kind == "sharing"


def _solve(task: PlanTask) -> list[SolvedPlan]:
    return plan_on(
        task.ahead.homes,
        task.tariffs,
        task.ahead.outlooks,
        load_kwh=task.ahead.load_kwh,
        sun_kwh=task.ahead.sun_kwh,
        trades_wh=task.exchange.aims_wh,
        states=task.ahead.states,
        resale=task.may_resell,
        envelopes=task.envelopes,
        obligations=task.obligations,
        uses_batches=task.uses_batches,
        with_actions=task.are_shown,
    )


def _targets(task: PlanTask, plans: Sequence[SolvedPlan]) -> list[SlotTargets]:
    return targets_of(
        task.ahead.homes,
        plans,
        task.tariffs,
        task.starts,
        net_kwh=task.ahead.load_kwh - task.ahead.sun_kwh,
        aims_wh=task.exchange.aims_wh,
        trades_wh=task.exchange.trades_wh,
        shared_per_kwh=task.exchange.shared_per_kwh,
        may_resell=task.may_resell,
        envelopes=task.envelopes,
        obligations=task.obligations,
        usual=task.exchange.usual,
        habits=task.habits,
        followers=task.followers,
        sun_kwh=task.ahead.sun_kwh,
        book_levels=task.exchange.book_levels,
    )


def _plan_of(
    task: PlanTask, row: int, planned: SolvedPlan, basis: PlanBasis | None, *, unbound_wh: Ints
) -> Plan:
    """Return a plan as it is stored; `unbound_wh` (H,) is its row of `Exchange.off_ledger_wh`."""
    home = task.ahead.homes[row]
    net_wh = (planned.beyond_wh + unbound_wh).tolist()
    return Plan(
        from_s=task.starts.start,
        net_wh=net_wh,
        **_device_rows(planned),
        is_cooling=planned.start.is_cooling,
        is_car_away=planned.start.car_is_plugged_in is False or UNSET,
        actions=planned.actions,
        order_wh=round(home.boldness.share * net_wh[1]) if _orders_by_plan(task, row) else 0,
        basis=None if planned.failure else basis,
    )


def _followed(task: PlanTask, row: int, plan: Plan, *, unbound_wh: Ints) -> SolvedPlan:
    """Return the rest of an earlier plan, extended to H slots by repeating its last one."""
    starts = task.starts
    passed = (starts.start - plan.from_s) // starts.step
    rows = _device_rows(plan) | {"net_wh": plan.net_wh}
    shifted = {
        name: (values[passed:] + values[-1:] * len(starts))[: len(starts)] for name, values in rows.items()
    }
    followed = _as_planned(replace(plan, **shifted), task.ahead.states[row], unbound_wh=unbound_wh)
    # The plan may not know a new limit, so the car gives way. The guard still has it charged in time.
    followed.car_can_wait_wh = round(CAR.rated_kw(task.ahead.homes[row]) * WH_PER_KWH * starts.step / 3600)
    return followed


def _as_planned(plan: Plan, state: DeviceState, *, unbound_wh: Ints) -> SolvedPlan:
    """Return the parts of a kept plan that the targets are computed from."""
    return SolvedPlan(start=state, beyond_wh=(plan.net_wh - unbound_wh).tolist(), **_device_rows(plan))


def _device_rows(plan: Plan | SolvedPlan) -> dict[str, Any]:
    """Return the rows that a stored plan and a solved one have in common, by name."""
    return {name: getattr(plan, name) for name in ("steered_wh", *STATE_ROWS, *ENERGY_ROWS)}
