"""Collect what a batch of agents needs for a slot's plans, and complete the plans that `plan_task` finds."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Final, NamedTuple

from msgspec.structs import replace

from market.agents.agent import Agent
from market.agents.control.expected_price import ExpectedPrice
from market.agents.control.targets import plain_targets
from market.agents.forecast.followers import followers_of
from market.agents.forecast.habits import habits_of
from market.agents.forecast.history import recent_days, seen_in
from market.agents.forecast.outlook import TOGETHER, BatchForecast, forecast_homes
from market.agents.grid.envelopes import Envelopes
from market.agents.grid.promises import AgentPromise, Obligation, obligation_of
from market.agents.ledger import Exchange
from market.agents.plan.appliances import choose_starts, expected_kwh
from market.agents.plan.plan_task import PlanTask, failed_plan, no_plan, solve_plans
from market.agents.store import AgentFault, Plan
from market.executor import Executor
from market.homes.home import SlotTariff
from market.homes.isolation import each_apart
from market.households.aliases import with_name
from market.units import WH_PER_KWH
from wattloom.logs import log
from wattloom.messages import Text
from wattloom.processes import check_stop

PLAIN_TOGETHER: Final = 2_048
"""Batch size for storing the plans of homes with nothing to plan."""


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
        lower_wh, upper_wh, groups = self.envelopes
        return PlanningInputs(
            [self.agents[row] for row in rows],
            self.starts[:slots],
            [self.tariffs[row] for row in rows],
            self.exchange.of(rows).first(slots),
            Envelopes(lower_wh[rows, :slots], upper_wh[rows, :slots], groups[rows, :slots]),
            [self.promises[row] for row in rows],
            self.faults,
        )


class PlanJob(NamedTuple):
    """The planning of some agents. `work` is a task, or their plans if these need no solver."""

    slot: PlanningInputs
    work: PlanTask | list[Plan]

    def solve(self) -> list[Plan]:
        """Return the plans, which `complete_plans` must still complete."""
        return solve_plans(self.work) if isinstance(self.work, PlanTask) else self.work

    async def solve_on(self, executor: Executor) -> list[Plan]:
        """Return the same as `solve`, computed by an executor."""
        if isinstance(self.work, PlanTask):
            return await executor.run("plans", solve_plans, self.work)
        return self.work


def batches_of(slot: PlanningInputs) -> Iterator[PlanningInputs]:
    """Split the inputs into batches for `prepare_jobs`. Homes with nothing to plan get only one slot."""
    plain: list[int] = []
    others: list[int] = []
    for row, (agent, promises) in enumerate(zip(slot.agents, slot.promises, strict=True)):
        if agent.model_fault:
            yield slot.of([row])
        elif promises or agent.household.is_flexible or agent.household.agent_orders or agent.runs:
            others.append(row)
        else:
            plain.append(row)
    for first in range(0, len(others), TOGETHER):
        yield slot.of(others[first : first + TOGETHER])
    for first in range(0, len(plain), PLAIN_TOGETHER):
        yield slot.of(plain[first : first + PLAIN_TOGETHER], slots=1)


def prepare_jobs(slot: PlanningInputs, *, are_shown: bool = True) -> list[PlanJob]:
    """Forecast a batch of homes. The result is one job, unless the forecast fails for some homes."""
    check_stop()

    def prepared(rows: Sequence[int]) -> list[PlanJob]:
        some = slot.of(list(rows))
        ahead = forecast_homes(some.agents, some.starts)
        _add_appliances(some, ahead)
        return [PlanJob(some, task_of(some, ahead, are_shown=are_shown))]

    def failed(row: int, cause: Text) -> PlanJob:
        agent = slot.agents[row]
        if agent.plan is None or no_plan(cause) not in agent.plan.faults:
            log.warning("a home has no plan", home=agent.household.home, reason=str(cause))
        return PlanJob(slot.of([row]), [failed_plan(slot.starts.start, cause)])

    if len(slot.agents) == 1 and slot.agents[0].model_fault:
        return [failed(0, slot.agents[0].model_fault)]
    if len(slot.starts) == 1:
        return [PlanJob(slot, _plain_plans(slot))]
    return each_apart(range(len(slot.agents)), prepared, failed)


def complete_plans(slot: PlanningInputs, plans: Sequence[Plan]) -> dict[Agent, Plan]:
    """Add to a job's plans what only the agents know: their faults, promises, houses and earlier orders."""
    completed = {}
    for agent, plan, promises in zip(slot.agents, plans, slot.promises, strict=True):
        name = agent.household.home
        failures = [replace(fault, sentence=with_name(fault.sentence, name)) for fault in plan.faults]
        order_wh = plan.order_wh
        if plan.net_wh and agent.plan is not None and agent.plan.from_s == plan.from_s:
            order_wh = agent.plan.order_wh or order_wh  # other terms would make a second order
        completed[agent] = replace(
            plan,
            course=None if agent.telemetry is None else plan.course,
            faults=[*agent.device_faults, *slot.faults, *failures],
            order_wh=0 if slot.faults else order_wh,
            pledges=promises,
            house=agent.house if agent.household.has_house_to_learn else None,
        )
    return completed


def _plain_plans(slot: PlanningInputs) -> list[Plan]:
    """Return one-slot plans, without a forecast, for homes that have nothing to steer, order or promise."""
    homes = [each.household for each in slot.agents]
    exchange = slot.exchange
    all_targets = plain_targets(
        homes, slot.starts, aims_wh=exchange.aims_wh, trades_wh=exchange.trades_wh, envelopes=slot.envelopes
    )
    return [
        Plan(from_s=slot.starts.start, net_wh=[], stored_wh=[0], course=targets) for targets in all_targets
    ]


def task_of(slot: PlanningInputs, ahead: BatchForecast, *, are_shown: bool) -> PlanTask:
    """Return the planning task of some agents, given their forecast."""
    agents = slot.agents
    shares = slot.exchange.shared_per_kwh is not None
    return PlanTask(
        starts=slot.starts,
        ahead=ahead,
        tariffs=slot.tariffs,
        exchange=slot.exchange,
        envelopes=slot.envelopes,
        obligations=_obligations(slot, ahead),
        habits=() if slot.exchange.usual is None else habits_of(agents, slot.starts),
        followers=followers_of(agents, slot.starts, slot.exchange.usual) if shares else (),
        last_plans=[_last_plan(agent) for agent in agents],
        may_resell=agents[0].ledger.resale,
        uses_batches=agents[0].uses_batches,
        are_shown=are_shown,
    )


def _last_plan(agent: Agent) -> Plan | None:
    """Return the part of an agent's plan that a task needs. Its faults would name the home and its broker."""
    if agent.plan is None:
        return None
    return replace(agent.plan, course=None, faults=[], pledges=[], house=None)


def _add_appliances(slot: PlanningInputs, ahead: BatchForecast) -> None:
    """Choose the appliances' starts, and add their energy to the load, so that other devices plan with it."""
    for row in (row for row, each in enumerate(slot.agents) if each.runs):
        own = slot.of([row])
        agent = slot.agents[row]
        aims_wh, trades_wh = own.exchange.aims_wh, own.exchange.trades_wh
        exchange_kwh = aims_wh / WH_PER_KWH, trades_wh / WH_PER_KWH
        if (levels := own.exchange.book_levels) is None:
            price = ExpectedPrice.of(*exchange_kwh, own.exchange.usual)
        else:
            slot_h = slot.starts.step / 3600
            price = ExpectedPrice.in_books(*exchange_kwh, levels, homes=[agent.household], slot_h=slot_h)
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


def _obligations(slot: PlanningInputs, ahead: BatchForecast) -> list[Obligation | None]:
    """Return each home's obligation from its promises, given the telemetry of calls so far."""
    agents, starts = slot.agents, slot.starts
    if not any(slot.promises):
        return [None] * len(agents)
    calendar, net_wh = agents[0].ledger.calendar, WH_PER_KWH * (ahead.load_kwh - ahead.sun_kwh)
    known = recent_days(calendar, agents[0].store, ahead.homes, starts.start)

    def metered_wh(row: int, start_s: int) -> int | None:
        under_way = agents[row].open_slots.get(start_s)
        if slot.exchange.kind == "peer-to-peer" and under_way is not None and under_way.heard_s:
            return round(under_way.net_wh * starts.step / under_way.heard_s)  # orders cannot wait for its end
        midnight, place = calendar.place(start_s)
        return None if seen_in(known[row], midnight, place) is None else known[row][midnight].net_wh[place]

    return [
        obligation_of(slot.promises[row], starts, home.battery, net_wh[row], partial(metered_wh, row))
        for row, home in enumerate(ahead.homes)
    ]
