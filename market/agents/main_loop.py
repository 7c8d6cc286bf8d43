"""The main loop of a batch of agents that share a ledger and a store.

An agent at home is a batch of one. In each tick, agents read and steer their devices. In each slot, they
store the finished slot, forecast, and keep or renew their plans for the next 24 hours. Every step is
idempotent, so a host may be killed at any instant.
"""

import asyncio
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from itertools import pairwise
from typing import Final

import numpy as np
from msgspec.structs import replace

from market.agents.agent import Agent
from market.agents.appliance_starts import read_runs, start_due
from market.agents.control.live_balance import BalanceAggregator, Signal
from market.agents.control.slot_energy import with_slot
from market.agents.forecast.history import in_chunks, last_days, state_before
from market.agents.grid.envelopes import Envelopes
from market.agents.grid.promise_updates import known_promises, update_promises
from market.agents.grid.promises import AgentPromise
from market.agents.ledger import Exchange, Ledger, exchange_over, planned_over
from market.agents.plan.peak_prices import own_tariffs
from market.agents.plan.plan_task import failed_plan
from market.agents.plan.slot_plans import PlanningInputs, batches_of, complete_plans, prepare_jobs
from market.agents.store import AgentFault, Plan
from market.executor import INLINE, Executor
from market.homes.isolation import HOME_FAULTS, reason_for
from market.households.consent import Purpose
from market.households.household import Household
from market.households.kinds import has_loads
from market.households.readings import Reading, Source
from network.client import NotAnswered
from wattloom import DAY_S
from wattloom.errors import WattloomError
from wattloom.logs import log
from wattloom.messages import Message, message_of, prefixed
from wattloom.processes import check_stop

AHEAD_S: Final = DAY_S
"""Planning horizon, s. It is a whole day, so a plan sees one full cycle of prices and solar power."""

TICKS: Final = 2
"""Ticks per simulated slot. Load and sun are constant within it, so more ticks change little."""

LEDGER_WITHIN_S: Final = 20
"""Timeout of a query in real time, s. After it, homes plan offline so that no set point expires."""

WITHOUT_TRADES: Final = Message("The ledger cannot be asked, so the plan leaves out firm trades")

SignalOf = Callable[[Sequence[Agent], int], Signal | None]
"""Returns the live balance's signal at a time; called after all agents have read their devices."""

SavePlans = Callable[[Mapping[Agent, Plan]], None]

SaveIdle = Callable[[Sequence[Agent], Plan], None]
"""Stores that agents with nothing to plan have reached the slot of an empty plan."""


async def step(agents: Sequence[Agent], at_s: int, *, signal_of: SignalOf | None = None) -> None:
    """Run one tick of agents in real time; call it every 10 to 60 seconds.

    An agent plans again in a new slot, and when its household, a wish or its devices' presence has changed.
    Faults of devices, ledger, tariff and solver are not raised: they stand in `Agent.faults`.
    The tick waits for its plans, so a host of many agents uses `market.service.planner` instead.
    """
    if not agents:
        return
    reload_households(agents)
    await asyncio.to_thread(observe, agents, at_s)
    if with_runs := read_runs(agents, at_s):  # before planning, which may fail or take long
        await asyncio.to_thread(start_due, with_runs, at_s)
    start_s = agents[0].ledger.calendar.start_of(at_s)
    if due := [each for each in agents if each.planned_for != each.circumstances(start_s)]:
        close_slots(due, at_s)
        await _plan_safely(due, start_s)
    await asyncio.to_thread(steer, agents, at_s, signal_of=signal_of)


def reload_households(agents: Sequence[Agent]) -> None:
    """Give the agents their homes' settings and wishes as the store has them now."""
    if not agents:
        return
    stored = agents[0].store.households_of([agent.household.home for agent in agents])
    for agent in agents:
        agent.household = stored.get(agent.household.home, agent.household)


async def read_exchange(agents: Sequence[Agent], start_s: int) -> tuple[Exchange, list[AgentFault]]:
    """Return the exchange of the next 24 hours. If the ledger is away, return what is known, and a fault."""
    try:
        async with asyncio.timeout(LEDGER_WITHIN_S):
            return await _exchange(agents, start_s), []
    except (WattloomError, TimeoutError) as error:
        cause = str(error) or f"no answer within {LEDGER_WITHIN_S} seconds"
        message = prefixed(WITHOUT_TRADES, error)
        is_away = isinstance(error, NotAnswered | TimeoutError)
    log.warning("homes plan without their firm trades", reason=cause)
    fault = AgentFault.of("ledger", WITHOUT_TRADES if is_away else message)
    homes = [agent.household for agent in agents]
    return await planned_over(agents[0].ledger, homes, slots_ahead(agents, start_s)), [fault]


async def _plan_safely(agents: Sequence[Agent], start_s: int) -> None:
    exchange, faults = await read_exchange(agents, start_s)
    if faults:
        promises = [known_promises(agent, start_s) for agent in agents]
    else:
        promises = await update_promises(agents, start_s)
    try:
        await _plan_batches(planning_inputs(agents, start_s, exchange, faults, promises), INLINE, save_plans)
    except WattloomError as error:  # such as a tariff that has ended
        save_failure(agents, start_s, promises, error)


def save_plans(plans: Mapping[Agent, Plan]) -> None:
    """Store new plans, and let the agents steer by them."""
    if not plans:
        return
    store = next(iter(plans)).store
    store.put_plans({agent.household.home: plan for agent, plan in plans.items()})
    for agent, plan in plans.items():
        agent.plan = plan
        agent.planned_for = agent.circumstances(plan.from_s)


def save_failure(
    agents: Sequence[Agent], start_s: int, promises: Sequence[list[AgentPromise]], error: WattloomError
) -> None:
    """Store empty plans that name an error which affects all homes."""
    log.warning("homes have no plan", reason=str(error))
    empty = failed_plan(start_s, message_of(error))
    save_plans({agent: replace(empty, pledges=own) for agent, own in zip(agents, promises, strict=True)})


async def begin_slot(
    agents: Sequence[Agent],
    start_s: int,
    executor: Executor = INLINE,
    *,
    save: SavePlans = save_plans,
    save_idle: SaveIdle | None = None,
    are_shown: bool = True,
) -> None:
    """Store the finished slots, and plan from this slot on. Ledger and tariff errors are raised.

    A home with nothing to steer, order or promise gets an empty plan, which only shows that its agent runs.
    So does a home with only a meter in a peer-to-peer market, because its orders follow from past readings.
    `save_idle` can store that plan once for all of them; otherwise `save` stores it for each.
    `are_shown` is as in `plan_slot`.
    """
    if not agents:
        return
    await executor.between_ticks(close_slots, agents, start_s)
    with_runs = await executor.between_ticks(read_runs, agents, start_s)
    next_s = start_s + agents[0].ledger.calendar.slot_s

    def save_each(idle: Sequence[Agent], empty: Plan) -> None:
        save(dict.fromkeys(idle, empty))

    try:
        await _plan_all(agents, start_s, executor, save, save_idle or save_each, are_shown=are_shown)
    finally:
        start_due(with_runs, start_s, next_s=next_s)


async def _plan_all(
    agents: Sequence[Agent],
    start_s: int,
    executor: Executor,
    save: SavePlans,
    save_idle: SaveIdle,
    *,
    are_shown: bool,
) -> None:
    promises = dict(zip(agents, await update_promises(agents, start_s, executor), strict=True))
    empty = Plan(from_s=start_s, net_wh=[], stored_wh=[])
    passive = [agent for agent in agents if agent.has_only_meter and not promises[agent]]
    idle = [agent for agent in passive if not agent.household.agent_orders]
    if idle:  # before the ledger is asked, which may fail
        await executor.between_ticks(save_idle, idle, empty)
    ordering = [agent for agent in passive if agent.household.agent_orders]
    if ordering and await _is_peer_to_peer(agents[0].ledger, start_s):
        await executor.between_ticks(save_idle, ordering, empty)
        idle = passive
    finished = set(idle)
    if busy := [agent for agent in agents if agent not in finished]:
        exchange = await _exchange(busy, start_s)
        slot = planning_inputs(busy, start_s, exchange, (), [promises[each] for each in busy])
        await _plan_batches(slot, executor, save, are_shown=are_shown)


async def _is_peer_to_peer(ledger: Ledger, start_s: int) -> bool:
    """Tell whether a slot's day has no sharing. That never changes, so a known day needs no query."""
    slot = range(start_s, start_s + ledger.calendar.slot_s, ledger.calendar.slot_s)
    return await ledger.book_levels(slot, ask=False) is not None or await ledger.book_levels(slot) is not None


def observe(agents: Sequence[Agent], at_s: int) -> None:
    """Let each agent read its devices."""
    for agent in agents:
        check_stop()
        with agent.busy:
            agent.observe(at_s)


def steer(
    agents: Sequence[Agent], at_s: int, *, until_s: int | None = None, signal_of: SignalOf | None = None
) -> None:
    """Let each agent send set points to its devices, from its newest telemetry and the live balance."""
    signal = None if signal_of is None else signal_of(agents, at_s)
    for agent in agents:
        check_stop()
        with agent.busy:
            agent.steer(at_s, signal, until_s=until_s)


def signal_in(balance: BalanceAggregator, agents: Sequence[Agent], at_s: int) -> Signal | None:
    """Send the agents' reports to a live balance, and return its signal; see `SignalOf`."""
    for agent in agents:
        home = agent.household
        if (report := agent.report) is None:
            balance.forget(home.home)
        else:
            balance.tell(home.home, report, at_s=at_s, connection_kw=home.connection_kw)
    return balance.signal(at_s)


def live_through(
    agents: Sequence[Agent],
    start_s: int,
    *,
    ticks: int = TICKS,
    signal_of: SignalOf | None = None,
    part_s: range | None = None,
) -> None:
    """Simulate the slot that begins at `start_s`, in a few ticks, for agents with simulated devices.

    With `part_s`, only the ticks within that time are done, and another call does the rest.
    """
    if not agents:
        return
    slot_s = agents[0].ledger.calendar.slot_s
    end_s = start_s + slot_s
    part_s = range(start_s, end_s) if part_s is None else part_s
    times_s = [start_s + slot_s * number // ticks for number in range(ticks + 1)]
    steered = [each for each in agents if _needs_ticks(each)]
    # A real battery reacts to car and heat pump within seconds, so such homes do their first tick twice.
    twice = [each for each in steered if _meets_other_devices(each.household)]
    for some, at_s, next_s in [
        (twice, start_s, times_s[1]),
        *((steered, *each) for each in pairwise(times_s)),
    ]:
        if at_s in part_s:
            observe(some, at_s)
            steer(some, at_s, until_s=next_s, signal_of=signal_of)
    if part_s.stop >= end_s:
        observe(agents, end_s)
    else:
        last_tick_s = max(at_s for at_s in times_s if at_s < part_s.stop)
        observe([each for each in agents if not _needs_ticks(each)], last_tick_s)


def _needs_ticks(agent: Agent) -> bool:
    """Tell whether a simulated home needs several ticks per slot, because it steers or reports its power."""
    home = agent.household
    return home.is_flexible or agent.set_points is not None or home.allows(Purpose.BALANCE)


def _meets_other_devices(home: Household) -> bool:
    return has_loads(home) or home.allows(Purpose.BALANCE)


def close_slots(agents: Sequence[Agent], at_s: int) -> None:
    """Store the readings of the slots that have ended by `at_s`."""
    if not agents:
        return
    slot_s = agents[0].ledger.calendar.slot_s
    begun_s = {start_s for each in agents for start_s in each.open_slots}
    for start_s in sorted(each for each in begun_s if each + slot_s <= at_s):
        for closing in in_chunks([each for each in agents if start_s in each.open_slots]):
            _close_slot(closing, start_s)


def _close_slot(agents: Sequence[Agent], start_s: int) -> None:
    calendar = agents[0].ledger.calendar
    store = agents[0].store
    nothing = Reading(net_wh=[])
    midnight, place = calendar.place(start_s)
    slot_s = calendar.slot_s
    known = last_days(calendar, store, [each.household for each in agents], start_s)
    lived = {}
    for agent, days in zip(agents, known, strict=True):
        if (energy := agent.open_slots[start_s]).heard_s:
            home = agent.household.home
            before = state_before(days, start_s, slot_s)
            try:
                lived[home] = with_slot(days.get(midnight, nothing), place, energy, before, slot_s=slot_s)
            except HOME_FAULTS as fault:
                log.warning("a slot's telemetry is dropped", home=home, reason=reason_for(fault))
    store.put_readings(midnight, lived, source=Source.LIVE)
    for agent in agents:
        del agent.open_slots[start_s]


def plan_slot(
    agents: Sequence[Agent],
    start_s: int,
    exchange: Exchange | None = None,
    *,
    faults: Sequence[AgentFault] = (),
    promises: Sequence[list[AgentPromise]] = (),
    are_shown: bool = True,
) -> None:
    """Plan 24 hours from the slot that begins at `start_s`, and store the plans. May raise `TariffError`.

    A home whose model is out of bounds, or whose problem has no solution, gets no targets. So its devices
    stay in their normal mode.

    Parameters
    ----------
    exchange : what the homes get from neighbours in the plan's slots; None: nothing
    faults : faults to record in each plan
    promises : each home's promises for the grid operator's events; empty: none has any
    are_shown : False if nobody reads the plans, so that only their targets count
    """
    for inputs in batches_of(planning_inputs(agents, start_s, exchange, faults, promises)):
        for job in prepare_jobs(inputs, are_shown=are_shown):
            save_plans(complete_plans(job.slot, job.solve()))


async def _plan_batches(
    slot: PlanningInputs, executor: Executor, save: SavePlans, *, are_shown: bool = True
) -> None:
    """Plan as `plan_slot` does, with an executor."""

    async def plan(inputs: PlanningInputs) -> None:
        for job in await executor.between_ticks(partial(prepare_jobs, are_shown=are_shown), inputs):
            solved = await job.solve_on(executor)
            plans = await executor.between_ticks(complete_plans, job.slot, solved)
            await executor.between_ticks(save, plans)
        await asyncio.sleep(0)  # a batch that needs no solver may not have let other tasks run

    await executor.for_each(batches_of(slot), plan)


def planning_inputs(
    agents: Sequence[Agent],
    start_s: int,
    exchange: Exchange | None,
    faults: Sequence[AgentFault],
    promises: Sequence[list[AgentPromise]],
) -> PlanningInputs:
    """Return the inputs of a slot's planning; see `plan_slot`. May raise `TariffError`."""
    starts = slots_ahead(agents, start_s)
    tariffs = own_tariffs(agents, starts)
    nothing = np.zeros((len(agents), len(starts)), dtype=np.int64)
    exchange = exchange or Exchange(nothing, nothing)
    envelopes = exchange.envelopes or Envelopes.wide(len(agents), len(starts))
    return PlanningInputs(
        agents, starts, tariffs, exchange, envelopes, promises or [[] for _ in agents], faults
    )


def slots_ahead(agents: Sequence[Agent], start_s: int) -> range:
    """Return the starts of the slots that a plan covers."""
    return range(start_s, start_s + AHEAD_S, agents[0].ledger.calendar.slot_s)


async def _exchange(agents: Sequence[Agent], start_s: int) -> Exchange:
    return await exchange_over(
        agents[0].ledger, [each.household for each in agents], slots_ahead(agents, start_s)
    )
