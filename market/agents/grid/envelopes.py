"""Each home's share of the grid's limits: an operating envelope, which bounds the flow at its meter.

A home in a group's sum gets its planned flow, and an even part of what the group's plan leaves free. Any
other home of the group gets an even part of the limit. So the envelopes of a group add up to its limit, and
no agent needs to know another's plan.

But the group's plan may be false. So an import limit asks no home to export more than it has planned, or than
its even part of an export limit; likewise the other way round. The peak rule leaves each home its own plan.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import date, timedelta
from typing import NamedTuple

import numpy as np

from chaincode.transactive.grid_records import ALL, DayLimits, GroupDay
from market.endpoint import LedgerClient
from market.grid.limits import NO_LIMITS, read_limits
from market.homes.checks import FloatArray
from market.local_time import Ints


class Envelopes(NamedTuple):
    """Bounds on import less export in slots, Wh; (N, H) each, or (H,) of one home. Infinite: there is none.

    `groups` has a bit for each group that limits the home in the slot. A bound without any is the peak
    rule's, which holds back charging and forces nothing.
    """

    lower_wh: FloatArray
    upper_wh: FloatArray
    groups: Ints

    @classmethod
    def wide(cls, homes: int, slots: int) -> "Envelopes":
        """Return envelopes without any limit, for `homes` homes and `slots` slots."""
        shape = homes, slots
        return cls(np.full(shape, -np.inf), np.full(shape, np.inf), np.zeros(shape, dtype=np.int64))

    @classmethod
    def joined(cls, days: Sequence["Envelopes"], slots: slice) -> "Envelopes":
        """Join the envelopes of consecutive days, and return a slice of their slots."""
        lower_wh, upper_wh, groups = (
            np.concatenate(each, axis=1)[:, slots] for each in zip(*days, strict=True)
        )
        return cls(lower_wh, upper_wh, groups)

    def of(self, row: int | list[int]) -> "Envelopes":
        """Return the envelopes of one home, or of several."""
        return Envelopes(self.lower_wh[row], self.upper_wh[row], self.groups[row])


def envelopes_of(
    day: DayLimits, parties: Sequence[str], flows_wh: Mapping[str, Sequence[int]], slots: int
) -> Envelopes:
    """Return the envelopes of homes on a day, given the flows of their session's plans, by party."""
    found = Envelopes.wide(len(parties), slots)
    peak_wh = np.full((len(parties), slots), np.inf)
    planned_wh = np.array([flows_wh.get(party, [0] * slots) for party in parties], float).reshape(-1, slots)
    floor_wh = np.minimum(planned_wh, 0.0)
    ceiling_wh = np.maximum(planned_wh, 0.0)
    for number, group in enumerate(day.groups):
        limits = group.limits
        listed = set(group.limits.homes)
        imports, exports = (
            np.array([np.inf if each is None else each for each in both]) / max(limits.size, 1)
            for both in (limits.import_wh, limits.export_wh)
        )
        rows = [row for row, party in enumerate(parties) if limits.group == ALL or party in listed]
        summed, own_wh = _beyond_mean(group, [parties[row] for row in rows], flows_wh, slots)
        found.upper_wh[rows] = np.minimum(found.upper_wh[rows], own_wh + imports)
        found.lower_wh[rows] = np.maximum(found.lower_wh[rows], own_wh - exports)
        floor_wh[rows] = np.maximum(floor_wh[rows], -exports)
        ceiling_wh[rows] = np.minimum(ceiling_wh[rows], imports)
        found.groups[rows] |= (np.isfinite(imports) | np.isfinite(exports)) << number
        if group.plan is not None and group.plan.peak_wh is not None:
            highest_wh = np.maximum(group.plan.flow_wh, group.plan.peak_wh)
            peak_wh[[rows[at] for at in summed]] = own_wh[summed] + highest_wh / group.plan.size
    upper_wh = np.where(found.groups, np.maximum(found.upper_wh, floor_wh), peak_wh)
    return Envelopes(np.minimum(found.lower_wh, ceiling_wh), upper_wh, found.groups)


def _beyond_mean(
    group: GroupDay, parties: Sequence[str], flows_wh: Mapping[str, Sequence[int]], slots: int
) -> tuple[list[int], FloatArray]:
    """Return which homes are in a group's sum, and by how much their flows are above its mean, (N, T)."""
    own_wh = np.zeros((len(parties), slots))
    plan = group.plan
    if plan is None:
        return [], own_wh
    names = flows_wh if group.limits.group == ALL else set(plan.homes)
    if summed := [at for at, party in enumerate(parties) if party in names and party in flows_wh]:
        own_wh[summed] = (
            np.array([flows_wh[parties[at]] for at in summed]) - np.array(plan.flow_wh) / plan.size
        )
    return summed, own_wh


@dataclass(slots=True)
class KnownLimits:
    """A cache of each day's limits as last read from the ledger. They apply while it is unreachable."""

    days: dict[date, DayLimits] = field(default_factory=dict)

    async def of(self, day: date, client: LedgerClient | None, organisation: str, slots: range) -> DayLimits:
        """Return a day's limits, read from the ledger if there is a client. May raise `ClientError`."""
        if client is not None:
            newest = await read_limits(client, organisation, slots)
            recent = {each: limits for each, limits in self.days.items() if each >= day - timedelta(days=2)}
            self.days = recent | {day: newest}
        return self.days.get(day, NO_LIMITS)
