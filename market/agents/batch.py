"""The loop of agents that share a ledger and a store, and are solved together; one at home is a batch too.

Each tick they read their devices and steer them. Each slot they close the one that is over, forecast, and
keep or renew their plans for a day ahead. To do any of it again changes nothing, so a host may be killed at
any instant.
"""

import asyncio
from collections.abc import Callable, Iterator, Sequence
from itertools import pairwise
from typing import Final

import numpy as np
from msgspec.structs import replace

from market.agents.agent import Agent
from market.agents.consent import Purpose
from market.agents.control.balance import Balance, Signal
from market.agents.control.tally import with_slot
from market.agents.forecast.history import in_chunks, last_days, state_before
from market.agents.forecast.outlook import TOGETHER
from market.agents.grid.envelopes import Envelopes
from market.agents.grid.pledges import Pledge
from market.agents.grid.promising import known_pledges, pledges_of
from market.agents.household import Household
from market.agents.ledger import Exchange, exchange_over, planned_over
from market.agents.plan.slot_plans import Slot, no_plan, plain_plans, plans_of
from market.agents.store import Fault, Plan, Reading, Source
from wattloom import DAY_S
from wattloom.errors import WattloomError
from wattloom.logs import log

AHEAD_S: Final = DAY_S
"""Homes plan so far: a whole day has every price and all of the sun once."""

TICKS: Final = 2
"""Of a simulated slot. Use and sun are constant in it, so more of them change little."""

PLAIN_TOGETHER: Final = 2_048
"""So many homes with nothing to plan are stored at once."""

LEDGER_WITHIN_S: Final = 20
"""So long `step` waits for the ledger before homes plan without it; set points must not expire meanwhile."""

SignalOf = Callable[[Sequence[Agent], int], Signal | None]
"""Gives the community's signal at a time, once all agents have read their devices."""


async def step(agents: Sequence[Agent], at_s: int, *, signal_of: SignalOf | None = None) -> None:
    """Do all that is due at a time, for agents that live in real time; call it every 10 to 60 seconds.

    An agent plans again in a new slot, and when its household, a wish or its devices' presence has changed.
    Faults of devices, ledger, tariff and solver are not raised: they stand in `Agent.faults`.
    """
    if not agents:
        return
    stored = agents[0].store.households_of([each.household.home for each in agents])
    for agent in agents:
        agent.household = stored.get(agent.household.home, agent.household)
    await asyncio.to_thread(observe, agents, at_s)
    start_s = agents[0].ledger.calendar.start_of(at_s)
    if due := [each for each in agents if each.planned_for != each.circumstances(start_s)]:
        close_slots(due, at_s)
        await _plan_safely(due, start_s)
    await asyncio.to_thread(steer, agents, at_s, signal_of=signal_of)


async def _plan_safely(agents: Sequence[Agent], start_s: int) -> None:
    faults = []
    try:
        async with asyncio.timeout(LEDGER_WITHIN_S):
            exchange = await _exchange(agents, start_s)
    except (WattloomError, TimeoutError) as error:
        cause = str(error) or f"no answer within {LEDGER_WITHIN_S} seconds"
        log.warning("homes plan without their firm trades", reason=cause)
        faults.append(
            Fault("ledger", f"The ledger cannot be asked, so the plan leaves out firm trades: {cause}")
        )
        homes = [each.household for each in agents]
        exchange = await planned_over(agents[0].ledger, homes, _ahead(agents, start_s))
    pledges = (
        [known_pledges(each, start_s) for each in agents] if faults else await pledges_of(agents, start_s)
    )
    try:
        await _plan_in_turns(_slot(agents, start_s, exchange, faults, pledges))
    except WattloomError as error:  # such as a tariff that has ended
        log.warning("homes have no plan", reason=str(error))
        empty = Plan(from_s=start_s, net_wh=[], stored_wh=[], faults=[no_plan(str(error))])
        _keep(agents, start_s, [replace(empty, pledges=each) for each in pledges])


async def begin_slot(agents: Sequence[Agent], start_s: int) -> None:
    """Close the slots before one, and plan from it on; raise what ledger or tariff raise.

    A home with nothing to steer, order or promise gets an empty plan, which tells only that its agent runs.
    """
    if not agents:
        return
    close_slots(agents, start_s)
    pledges = dict(zip(agents, await pledges_of(agents, start_s), strict=True))
    is_idle = {each: not (pledges[each] or _has_work(each)) for each in agents}
    if idle := [each for each in agents if is_idle[each]]:
        _keep(idle, start_s, [Plan(from_s=start_s, net_wh=[], stored_wh=[])] * len(idle))
    if busy := [each for each in agents if not is_idle[each]]:
        exchange = await _exchange(busy, start_s)
        await _plan_in_turns(_slot(busy, start_s, exchange, (), [pledges[each] for each in busy]))


def _has_work(agent: Agent) -> bool:
    return agent.devices is not None or agent.household.is_flexible or agent.household.agent_orders


def observe(agents: Sequence[Agent], at_s: int) -> None:
    """Let each agent read its devices."""
    for agent in agents:
        with agent.busy:
            agent.observe(at_s)


def steer(
    agents: Sequence[Agent], at_s: int, *, until_s: int | None = None, signal_of: SignalOf | None = None
) -> None:
    """Let each agent give its devices set points, by its newest telemetry and the community's signal."""
    signal = None if signal_of is None else signal_of(agents, at_s)
    for agent in agents:
        with agent.busy:
            agent.steer(at_s, signal, until_s=until_s)


def signal_in(balance: Balance, agents: Sequence[Agent], at_s: int) -> Signal | None:
    """Tell a balance the reports of agents, and return its signal; see `SignalOf`."""
    for agent in agents:
        home = agent.household
        if (report := agent.report) is None:
            balance.forget(home.home)
        else:
            balance.tell(home.home, report, at_s=at_s, connection_kw=home.connection_kw)
    return balance.signal(at_s)


def live_through(
    agents: Sequence[Agent], start_s: int, *, ticks: int = TICKS, signal_of: SignalOf | None = None
) -> None:
    """Let agents with simulated devices live through the slot that begins at a time, in some ticks."""
    if not agents:
        return
    slot_s = agents[0].ledger.calendar.slot_s
    times_s = [start_s + slot_s * number // ticks for number in range(ticks + 1)]
    steered = [each for each in agents if _needs_ticks(each)]
    # In life a battery answers what car and heat pump do within seconds, so their first tick is done twice.
    twice = [each for each in steered if _meets_other_devices(each.household)]
    for some, at_s, next_s in [
        (twice, start_s, times_s[1]),
        *((steered, *each) for each in pairwise(times_s)),
    ]:
        observe(some, at_s)
        steer(some, at_s, until_s=next_s, signal_of=signal_of)
    observe(agents, times_s[-1])


def _needs_ticks(agent: Agent) -> bool:
    """Tell whether a simulated home steers or reports; else one reading gives the mean of the whole slot."""
    home = agent.household
    return home.is_flexible or agent.set_points is not None or home.allows(Purpose.BALANCE)


def _meets_other_devices(home: Household) -> bool:
    return bool(home.car or home.heat_pump) or home.allows(Purpose.BALANCE)


def close_slots(agents: Sequence[Agent], at_s: int) -> None:
    """Keep what devices have reported of the slots that are over at a time."""
    if not agents:
        return
    slot_s = agents[0].ledger.calendar.slot_s
    begun_s = {start_s for each in agents for start_s in each.tallies}
    for start_s in sorted(each for each in begun_s if each + slot_s <= at_s):
        for closing in in_chunks([each for each in agents if start_s in each.tallies]):
            _close_slot(closing, start_s)


def _close_slot(agents: Sequence[Agent], start_s: int) -> None:
    calendar, store, nothing = agents[0].ledger.calendar, agents[0].store, Reading(net_wh=[])
    (midnight, place), slot_s = calendar.place(start_s), calendar.slot_s
    known = last_days(calendar, store, [each.household for each in agents], start_s)
    lived = {
        agent.household.home: with_slot(
            days.get(midnight, nothing), place, tally, state_before(days, start_s, slot_s), slot_s=slot_s
        )
        for agent, days in zip(agents, known, strict=True)
        if (tally := agent.tallies[start_s]).heard_s
    }
    store.put_readings(midnight, lived, source=Source.LIVE)
    for agent in agents:
        del agent.tallies[start_s]


def plan_slot(
    agents: Sequence[Agent],
    start_s: int,
    exchange: Exchange | None = None,
    *,
    faults: Sequence[Fault] = (),
    pledges: Sequence[list[Pledge]] = (),
    are_shown: bool = True,
) -> None:
    """Plan a day from the slot that begins at a time, and keep the plans; raise `TariffError`.

    A home whose problem has no solution gets no course, so its devices stay in their normal mode.

    Parameters
    ----------
    exchange : what the homes get from neighbours in the plan's slots; None: nothing
    faults : that each plan is to name
    pledges : each home's parts in the grid operator's events; empty: none has any
    are_shown : False if nobody reads the plans, so that only their courses count
    """
    for some, plans in _planned(_slot(agents, start_s, exchange, faults, pledges), are_shown=are_shown):
        _keep(some, start_s, plans)


async def _plan_in_turns(slot: Slot) -> None:
    """Plan as `plan_slot`, and let other tasks run after each chunk of homes."""
    for some, plans in _planned(slot, are_shown=True):
        _keep(some, slot.starts.start, plans)
        await asyncio.sleep(0)


def _slot(
    agents: Sequence[Agent],
    start_s: int,
    exchange: Exchange | None,
    faults: Sequence[Fault],
    pledges: Sequence[list[Pledge]],
) -> Slot:
    starts = _ahead(agents, start_s)
    tariffs = agents[0].ledger.tariffs([each.household for each in agents], starts)
    nothing = np.zeros((len(agents), len(starts)), dtype=np.int64)
    exchange = exchange or Exchange(nothing, nothing)
    envelopes = exchange.envelopes or Envelopes.wide(len(agents), len(starts))
    return Slot(agents, starts, tariffs, exchange, envelopes, pledges or [[] for _ in agents], faults)


def _planned(slot: Slot, *, are_shown: bool) -> Iterator[tuple[Sequence[Agent], list[Plan]]]:
    """Yield chunks of agents with their plans."""
    plain: list[int] = []
    others: list[int] = []
    for row, (agent, pledges) in enumerate(zip(slot.agents, slot.pledges, strict=True)):
        (others if pledges or agent.household.is_flexible or agent.household.agent_orders else plain).append(
            row
        )
    for first in range(0, len(others), TOGETHER):
        some = slot.of(others[first : first + TOGETHER])
        yield some.agents, plans_of(some, are_shown=are_shown)
    for first in range(0, len(plain), PLAIN_TOGETHER):
        some = slot.of(plain[first : first + PLAIN_TOGETHER], slots=1)
        yield some.agents, plain_plans(some)


def _keep(agents: Sequence[Agent], start_s: int, plans: Sequence[Plan]) -> None:
    agents[0].store.put_plans({agent.household.home: plan for agent, plan in zip(agents, plans, strict=True)})
    for agent, plan in zip(agents, plans, strict=True):
        agent.plan, agent.planned_for = plan, agent.circumstances(start_s)


def _ahead(agents: Sequence[Agent], start_s: int) -> range:
    return range(start_s, start_s + AHEAD_S, agents[0].ledger.calendar.slot_s)


async def _exchange(agents: Sequence[Agent], start_s: int) -> Exchange:
    return await exchange_over(agents[0].ledger, [each.household for each in agents], _ahead(agents, start_s))
