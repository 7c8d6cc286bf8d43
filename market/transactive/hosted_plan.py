"""The hosted homes' own joint plan, under the same limits as their session; they start that from it."""

from collections.abc import Sequence
from typing import NamedTuple

import numpy as np

from chaincode.transactive import congestion
from chaincode.transactive.grid_records import Limited
from chaincode.transactive.terms import Terms
from market.homes.checks import SolveFailed
from market.homes.flows import JointPlan, SharedLimit
from market.homes.home import Home
from market.homes.many_homes import ManyHomes
from market.homes.shards import plan_in_shards
from market.units import NANO, WH_PER_KWH, Array, from_pico
from wattloom.logs import log


class HostedPlan(NamedTuple):
    """What n hosted homes plan among themselves.

    Attributes
    ----------
    trade_kwh, flow_kwh : (n, T)
    price_per_kwh, congestion_per_kwh : the dual variables, (T,) each; the latter by group
    groups, peak_wh : as the contract finds them in a session of these homes alone
    """

    trade_kwh: Array
    price_per_kwh: Array
    flow_kwh: Array
    congestion_per_kwh: dict[str, Array]
    groups: list[Limited]
    peak_wh: int | None = None

    @property
    def joint(self) -> JointPlan:
        """The same without the groups' names."""
        congested = np.array(list(self.congestion_per_kwh.values()))
        return JointPlan(self.trade_kwh, self.flow_kwh, self.price_per_kwh, congested)


def plan_hosted(
    homes: Sequence[Home] | ManyHomes,
    parties: Sequence[str],
    stated: Sequence[Limited],
    terms: Terms,
    *,
    keeps_peak: bool,
) -> HostedPlan | None:
    """Return the plan of a session that only these homes join; None if no solver finds it."""
    groups = congestion.among(stated, parties)
    keeps_peak = keeps_peak and not groups
    groups = [congestion.everybody(parties, terms.slots)] if keeps_peak else groups
    groups = [each for each in congestion.summed(groups, parties) if each.homes]
    try:
        many = homes if isinstance(homes, ManyHomes) else ManyHomes(homes)
        return _under_limits(many, parties, groups, terms, keeps_peak=keeps_peak)
    except SolveFailed as error:  # only the start is lost: the ledger iterates
        log.warning("hosted homes begin the session without a joint plan", reason=str(error))
        return None


def _under_limits(
    homes: ManyHomes, parties: Sequence[str], groups: list[Limited], terms: Terms, *, keeps_peak: bool
) -> HostedPlan:
    rows = {party: row for row, party in enumerate(parties)}
    limits, peak_wh = [], None
    for group in groups:
        inside, count = [rows[home] for home in group.homes], len(group.homes)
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
    return HostedPlan(plan.trade_kwh, plan.price_per_kwh, plan.flow_kwh, prices, groups, peak_wh)


def _bounds_wh(limits_wh: Sequence[int | None]) -> Array:
    """Return limits as numbers, infinite where there is none."""
    return np.array([np.inf if each is None else each for each in limits_wh], dtype=np.float64)


def _nano(energy_kwh: Array) -> list[int]:
    return [int(each) for each in np.rint(energy_kwh * NANO)]
