"""Solve the hosted homes' joint plan off the ledger, as a warm start for their masked session."""

from collections.abc import Sequence
from dataclasses import dataclass, field
from functools import partial
from typing import Final, NamedTuple

import numpy as np
from msgspec.structs import replace

from chaincode.api import Int64Array
from chaincode.transactive import congestion
from chaincode.transactive.grid_records import Limited
from chaincode.transactive.masked_records import MIN_AGENTS
from chaincode.transactive.terms import MIN_HOMES, Terms
from market.executor import INLINE, Executor
from market.homes.flows import SharedLimit
from market.homes.home import Home
from market.homes.isolation import HOME_FAULTS
from market.homes.many_homes import ManyHomes
from market.homes.shards import plan_in_shards
from market.units import NANO, WH_PER_KWH, Array, from_pico, to_pico
from wattloom.logs import log

MAX_SOLVERS: Final = 300
"""Maximum number of flexible hosted homes that answer the agents' prices. The others keep the joint plan."""

HOSTED_FOR_AN_AGENT: Final = 3
"""Hosted homes per agent needed to start a session from their prices.

With fewer it starts from yesterday's.
"""


class HostedPlan(NamedTuple):
    """The joint plan of n hosted homes among themselves.

    Attributes
    ----------
    trade_kwh, flow_kwh : (n, T)
    price_per_kwh, congestion_per_kwh : the dual variables, (T,) each; the latter by group
    groups, peak_wh : as the contract finds them in a session of these homes alone
    alone_kwh : (n, T), the flows without trade, if the peak rule has needed them
    """

    trade_kwh: Array
    price_per_kwh: Array
    flow_kwh: Array
    congestion_per_kwh: dict[str, Array]
    groups: list[Limited]
    peak_wh: int | None = None
    alone_kwh: Array | None = None


@dataclass(frozen=True, slots=True, eq=False)
class Beginning:
    """A session's warm start: terms, first congestion prices, and start plans for `Participant.run`."""

    terms: Terms
    congestion_pico_per_kwh: dict[str, Int64Array] = field(default_factory=dict)
    plans_kwh: dict[str, Array] = field(default_factory=dict)


async def begin(
    homes: ManyHomes,
    parties: Sequence[str],
    stated: Sequence[Limited],
    terms: Terms,
    *,
    agents: int,
    keeps_peak: bool,
    executor: Executor = INLINE,
) -> Beginning:
    """Plan the hosted homes among themselves, and return the start of their session with `agents` agents.

    If no agent can take part, the plan stands, and one iteration hands its prices to the ledger.
    """
    plan = await _plan_on(executor, homes, parties, stated, terms, keeps_peak=keeps_peak)
    if plan is None:
        return Beginning(terms)
    plans_kwh, is_final = {"start_kwh": plan.trade_kwh, "start_flow_kwh": plan.flow_kwh}, agents < MIN_AGENTS
    homes.hold(plan.trade_kwh, plan.flow_kwh, but=0 if is_final else MAX_SOLVERS)
    if not is_final and len(parties) < HOSTED_FOR_AN_AGENT * agents:
        return Beginning(terms, plans_kwh=plans_kwh)
    iterations = 1 if is_final else terms.max_iterations
    terms = replace(terms, start_price_pico_per_kwh=_in_pico(plan.price_per_kwh), max_iterations=iterations)
    congested = {group: _in_pico(prices) for group, prices in plan.congestion_per_kwh.items()}
    return Beginning(terms, congested, plans_kwh)


async def begin_joint(
    homes: ManyHomes, parties: Sequence[str], terms: Terms, *, keeps_peak: bool, executor: Executor = INLINE
) -> Beginning:
    """Plan the hosted homes among themselves, as their start in a session with other utilities' homes.

    The prices of that plan are not used, because they know nothing of the other homes.
    """
    plan = await _plan_on(executor, homes, parties, [], terms, keeps_peak=keeps_peak)
    if plan is None:
        return Beginning(terms)
    homes.hold(plan.trade_kwh, plan.flow_kwh, but=MAX_SOLVERS)
    return Beginning(terms, plans_kwh={"start_kwh": plan.trade_kwh, "start_flow_kwh": plan.flow_kwh})


async def _plan_on(
    executor: Executor,
    homes: ManyHomes,
    parties: Sequence[str],
    stated: Sequence[Limited],
    terms: Terms,
    *,
    keeps_peak: bool,
) -> HostedPlan | None:
    """Run `plan_hosted` as one task, because each shard uses what earlier ones left; None for one home.

    The task gets numbers in place of the party IDs and of the groups' names, which may be those of streets.
    """
    if len(parties) < MIN_HOMES:
        return None
    numbers = {party: str(row) for row, party in enumerate(parties)}
    groups = congestion.among(stated, parties)
    names = {str(number): group.group for number, group in enumerate(groups)}
    numbered = [
        replace(group, group=number, homes=[numbers[party] for party in group.homes])
        for number, group in zip(names, groups, strict=True)
    ]
    task = partial(plan_hosted, keeps_peak=keeps_peak)
    plan = await executor.run("joint_plan", task, homes.homes, list(numbers.values()), numbered, terms)
    if plan is None:
        return None
    if plan.alone_kwh is not None:
        homes.alone_kwh = plan.alone_kwh  # the session's first answer needs these flows again
    prices = {names.get(group, group): price for group, price in plan.congestion_per_kwh.items()}
    return plan._replace(congestion_per_kwh=prices)


def plan_hosted(
    homes: Sequence[Home] | ManyHomes,
    parties: Sequence[str],
    stated: Sequence[Limited],
    terms: Terms,
    *,
    keeps_peak: bool,
) -> HostedPlan | None:
    """Solve the joint plan of these homes under the grid's limits; None if the solver fails."""
    groups = congestion.among(stated, parties)
    keeps_peak = keeps_peak and not groups
    groups = [congestion.everybody(parties, terms.slots)] if keeps_peak else groups
    groups = [each for each in congestion.summed(groups, parties) if each.homes]
    try:
        many = homes if isinstance(homes, ManyHomes) else ManyHomes(homes)
        return _under_limits(many, parties, groups, terms, keeps_peak=keeps_peak)
    except HOME_FAULTS as error:  # only the start is lost: the ledger iterates
        log.warning("hosted homes begin the session without a joint plan", reason=str(error))
        return None


def _under_limits(
    homes: ManyHomes, parties: Sequence[str], groups: list[Limited], terms: Terms, *, keeps_peak: bool
) -> HostedPlan:
    rows = {party: row for row, party in enumerate(parties)}
    limits, peak_wh = [], None
    for group in groups:
        inside = [rows[home] for home in group.homes]
        count = len(group.homes)
        imports, exports = (
            congestion.share_wh(each, homes=count, size=group.size)
            for each in (group.import_wh, group.export_wh)
        )
        if keeps_peak:
            peak_wh = congestion.peak_wh(_nano(homes.alone_kwh[inside].sum(axis=0)), homes=count)
            imports = [peak_wh] * terms.slots
        limits.append(
            SharedLimit(inside, -_bounds_wh(exports) / WH_PER_KWH, _bounds_wh(imports) / WH_PER_KWH)
        )
    [cap] = from_pico([congestion.cap_pico_per_kwh(terms, depth=congestion.depth(groups))])
    usual_kwh = homes.alone_kwh if keeps_peak else None  # so every shard can keep its share of the peak
    plan = plan_in_shards(homes, limits, penalty_per_kwh=cap, usual_kwh=usual_kwh)
    prices = dict(zip((each.group for each in groups), plan.congestion_per_kwh, strict=True))
    return HostedPlan(plan.trade_kwh, plan.price_per_kwh, plan.flow_kwh, prices, groups, peak_wh, usual_kwh)


def _bounds_wh(limits_wh: Sequence[int | None]) -> Array:
    """Return limits as numbers, infinite where there is none."""
    return np.array([np.inf if each is None else each for each in limits_wh], dtype=np.float64)


def _in_pico(prices_per_kwh: Array) -> Int64Array:
    return Int64Array(map(to_pico, prices_per_kwh.tolist()))


def _nano(energy_kwh: Array) -> list[int]:
    return [int(each) for each in np.rint(energy_kwh * NANO)]
