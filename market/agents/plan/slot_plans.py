"""The plans of a batch of homes in one slot: each is kept or solved anew, and gets the slot's targets."""

from collections.abc import Sequence
from dataclasses import dataclass
from functools import partial
from typing import Any

from msgspec.structs import replace

from market.agents.agent import Agent
from market.agents.control.expected_price import ExpectedPrice
from market.agents.control.targets import plain_targets, targets_of
from market.agents.forecast.habits import habits_of
from market.agents.forecast.history import recent_days, seen_in
from market.agents.forecast.outlook import BatchForecast, forecast_homes
from market.agents.grid.envelopes import Envelopes
from market.agents.grid.promises import AgentPromise, Obligation, obligation_of
from market.agents.ledger import Exchange
from market.agents.plan.appliances import choose_starts, expected_kwh
from market.agents.plan.kept_plans import bases_of, kept, steers
from market.agents.plan.planning import plan_on
from market.agents.plan.solved_plan import SolvedPlan
from market.agents.store import AgentFault, Plan, PlanBasis
from market.homes.home import SlotTariff
from market.homes.isolation import each_apart
from market.households.devices import DeviceState
from market.households.kinds import ENERGY_ROWS, STATE_ROWS
from market.local_time import Ints
from market.units import WH_PER_KWH
from wattloom.logs import log


@dataclass(frozen=True, slots=True, eq=False)
class PlanningInputs:
    """The inputs with which N agents plan the H slots from this one on.

    Attributes
    ----------
    promises : each home's promises for the grid operator's events
    faults : faults to record in each plan
    """

    agents: Sequence[Agent]
    starts: range
    tariffs: Sequence[SlotTariff]
    exchange: Exchange
    envelopes: Envelopes
    promises: Sequence[list[AgentPromise]]
    faults: Sequence[AgentFault]

    def of(self, rows: list[int], *, slots: int | None = None) -> "PlanningInputs":
        """Return the inputs of some of the agents, optionally cut to the first `slots`."""
        trades_wh, planned_wh, shared_per_kwh, _, usual = self.exchange
        lower_wh, upper_wh, groups = self.envelopes
        return PlanningInputs(
            [self.agents[row] for row in rows],
            self.starts[:slots],
            [self.tariffs[row] for row in rows],
            Exchange(
                trades_wh[rows, :slots],
                planned_wh[rows, :slots],
                shared_per_kwh,
                None,
                usual and usual.first(slots),
            ),
            Envelopes(lower_wh[rows, :slots], upper_wh[rows, :slots], groups[rows, :slots]),
            [self.promises[row] for row in rows],
            self.faults,
        )


def plain_plans(slot: PlanningInputs) -> list[Plan]:
    """Return one-slot plans, without a forecast, for homes that have nothing to steer, order or promise."""
    homes = [each.household for each in slot.agents]
    exchange = slot.exchange
    all_targets = plain_targets(
        homes, slot.starts, aims_wh=exchange.aims_wh, trades_wh=exchange.trades_wh, envelopes=slot.envelopes
    )
    return [
        Plan(
            from_s=slot.starts.start,
            net_wh=[],
            stored_wh=[0],
            course=None if agent.telemetry is None else targets,
            faults=[*agent.device_faults, *slot.faults],
        )
        for agent, targets in zip(slot.agents, all_targets, strict=True)
    ]


def plans_of(slot: PlanningInputs, *, are_shown: bool) -> list[Plan]:
    """Return each home's plan. If planning fails for a home, it gets an empty plan and the others go on.

    Unless plans `are_shown`, only those that steer devices are solved.
    """
    return each_apart(
        range(len(slot.agents)),
        lambda rows: _plans_together(slot.of(list(rows)), are_shown=are_shown),
        partial(unsteered_plan, slot),
    )


def unsteered_plan(slot: PlanningInputs, row: int, cause: str) -> Plan:
    """Return an empty plan that leaves a home's devices in their normal mode, and says why."""
    agent = slot.agents[row]
    fault = no_plan(cause)
    if agent.plan is None or fault not in agent.plan.faults:
        log.warning("a home has no plan", home=agent.household.home, reason=cause)
    faults = [*agent.device_faults, *slot.faults, fault]
    return Plan(from_s=slot.starts.start, net_wh=[], stored_wh=[], faults=faults, pledges=slot.promises[row])


def _plans_together(slot: PlanningInputs, *, are_shown: bool) -> list[Plan]:
    agents, starts, exchange = slot.agents, slot.starts, slot.exchange
    ahead = forecast_homes(agents, starts)
    aims_wh = exchange.aims_wh
    _add_appliances(slot, ahead)
    obligations = _obligations(slot, ahead)
    unbound_wh = aims_wh - exchange.trades_wh
    found = [SolvedPlan(start=state, beyond_wh=[], stored_wh=[]) for state in ahead.states]
    plans = [Plan(from_s=starts.start, net_wh=[], stored_wh=[])] * len(agents)
    needed = [row for row, home in enumerate(ahead.homes) if are_shown or steers(home, slot.tariffs[row])]
    bases = bases_of(ahead, slot.tariffs, aims_wh, exchange.trades_wh, slot.envelopes) if needed else []
    due: dict[int, PlanBasis | None] = {}
    for row in needed:
        home = ahead.homes[row]
        tariff = slot.tariffs[row]
        basis = None if obligations[row] else bases[row]
        if (plan := kept(agents[row].plan, basis, home, tariff, slot_s=starts.step)) is None:
            due[row] = basis
            continue
        plans[row] = plan
        if steers(home, tariff):
            found[row] = _as_planned(plan, ahead.states[row], unbound_wh=unbound_wh[row])
    for (row, basis), planned in zip(due.items(), _solved(slot, ahead, obligations, list(due)), strict=True):
        found[row] = planned
        plans[row] = _plan_of(agents[row], planned, starts.start, basis, unbound_wh=unbound_wh[row])
    all_targets = targets_of(
        ahead.homes,
        found,
        slot.tariffs,
        starts,
        net_kwh=ahead.load_kwh - ahead.sun_kwh,
        aims_wh=aims_wh,
        trades_wh=exchange.trades_wh,
        shared_per_kwh=exchange.shared_per_kwh,
        may_resell=agents[0].ledger.resale,
        envelopes=slot.envelopes,
        obligations=obligations,
        usual=exchange.usual,
        habits=() if exchange.usual is None else habits_of(agents, starts),
        sun_kwh=ahead.sun_kwh,
    )
    return [
        replace(
            plan,
            course=None if agent.telemetry is None or planned.failure else targets,
            faults=[
                *agent.device_faults,
                *slot.faults,
                *([no_plan(planned.failure)] if planned.failure else []),
            ],
            order_wh=0 if slot.faults else plan.order_wh,
            pledges=promises,
            house=agent.house,
        )
        for agent, plan, planned, targets, promises in zip(
            agents, plans, found, all_targets, slot.promises, strict=True
        )
    ]


def _add_appliances(slot: PlanningInputs, ahead: BatchForecast) -> None:
    """Choose the appliances' starts, and add their energy to the load, so that other devices plan with it."""
    for row in (row for row, each in enumerate(slot.agents) if each.runs):
        own = slot.of([row])
        agent = slot.agents[row]
        aims_wh, trades_wh = own.exchange.aims_wh, own.exchange.trades_wh
        price = ExpectedPrice.of(aims_wh / WH_PER_KWH, trades_wh / WH_PER_KWH, own.exchange.usual)
        choose_starts(
            agent,
            slot.starts,
            ahead.load_kwh[row] - ahead.sun_kwh[row],
            tariff=slot.tariffs[row],
            price=price,
            upper_wh=slot.envelopes.upper_wh[row],
            promises=slot.promises[row],
        )
        ahead.load_kwh[row] += expected_kwh(agent.runs, slot.starts)


def no_plan(cause: str) -> AgentFault:
    """Return the fault of a home for which no plan was found."""
    return AgentFault("plan", f"No plan was found, so devices stay in their normal mode: {cause}")


def _solved(
    slot: PlanningInputs, ahead: BatchForecast, obligations: Sequence[Obligation | None], rows: list[int]
) -> list[SolvedPlan]:
    if not rows:
        return []
    some = slot.of(rows)
    return plan_on(
        [ahead.homes[row] for row in rows],
        some.tariffs,
        [ahead.outlooks[row] for row in rows],
        load_kwh=ahead.load_kwh[rows],
        sun_kwh=ahead.sun_kwh[rows],
        trades_wh=some.exchange.aims_wh,
        states=[ahead.states[row] for row in rows],
        resale=some.agents[0].ledger.resale,
        envelopes=some.envelopes,
        obligations=[obligations[row] for row in rows],
        uses_batches=some.agents[0].uses_batches,
    )


def _obligations(slot: PlanningInputs, ahead: BatchForecast) -> list[Obligation | None]:
    """Return each home's obligation from its promises, given the telemetry of calls so far."""
    agents, starts = slot.agents, slot.starts
    if not any(slot.promises):
        return [None] * len(agents)
    calendar, net_wh = agents[0].ledger.calendar, WH_PER_KWH * (ahead.load_kwh - ahead.sun_kwh)
    known = recent_days(calendar, agents[0].store, ahead.homes, starts.start)

    def metered_wh(row: int, start_s: int) -> int | None:
        midnight, place = calendar.place(start_s)
        return None if seen_in(known[row], midnight, place) is None else known[row][midnight].net_wh[place]

    return [
        obligation_of(slot.promises[row], starts, home.battery, net_wh[row], partial(metered_wh, row))
        for row, home in enumerate(ahead.homes)
    ]


def _plan_of(
    agent: Agent, planned: SolvedPlan, start_s: int, basis: PlanBasis | None, *, unbound_wh: Ints
) -> Plan:
    """Return a plan as it is stored; `unbound_wh` (H,) is what it expects of neighbours without a trade."""
    home = agent.household
    net_wh = (planned.beyond_wh + unbound_wh).tolist()
    order_wh = round(home.boldness.share * net_wh[1]) if home.agent_orders else 0
    if agent.plan is not None and agent.plan.from_s == start_s:  # other terms would make a second order
        order_wh = agent.plan.order_wh or order_wh
    return Plan(
        from_s=start_s,
        net_wh=net_wh,
        **_device_rows(planned),
        is_cooling=planned.start.is_cooling,
        actions=planned.actions,
        order_wh=order_wh,
        basis=None if planned.failure else basis,
    )


def _as_planned(plan: Plan, state: DeviceState, *, unbound_wh: Ints) -> SolvedPlan:
    """Return the parts of a kept plan that the targets are computed from."""
    return SolvedPlan(start=state, beyond_wh=(plan.net_wh - unbound_wh).tolist(), **_device_rows(plan))


def _device_rows(plan: Plan | SolvedPlan) -> dict[str, Any]:
    """Return the rows that a stored plan and a solved one have in common, by name."""
    return {name: getattr(plan, name) for name in ("steered_wh", *STATE_ROWS, *ENERGY_ROWS)}
