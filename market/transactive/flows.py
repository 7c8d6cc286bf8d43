"""A participant's flows in a session with limits; `chaincode.transactive.congestion` has the prices."""

from collections.abc import Sequence
from typing import TYPE_CHECKING

import numpy as np

from chaincode.transactive.hosted import named_in
from chaincode.transactive.masked_records import HostedHomes, MaskedView
from chaincode.transactive.messages import PageOfRecords
from market.units import Array, from_pico
from network.client import AsyncClient, list_all_async

if TYPE_CHECKING:
    from market.homes.many_homes import ManyHomes


class GroupFlows:
    """The flows of a participant's n homes in a session with G groups; `inside` is that of `memberships`."""

    def __init__(self, solver: "ManyHomes", inside: Array) -> None:
        self.solver = solver
        self._inside = inside

    def charges(self, price_pico_per_kwh: Sequence[int]) -> Array:
        """Return each home's congestion price: the sum of its groups' prices, (n, T), $/kWh."""
        return np.asarray(self._inside.T @ from_pico(price_pico_per_kwh).reshape(len(self._inside), -1))

    def rows(self, view: MaskedView, flow_kwh: Array) -> Array:
        """Return each group's summed flow, (G, T) kWh, for the masked answer.

        Under the peak rule, the first iteration adds G rows with the sums of the stand-alone flows.
        """
        rows = self._inside @ flow_kwh
        if view.masking.keeps_peak and view.progress.iteration <= 1:
            return np.concatenate([rows, self._inside @ self.solver.alone_kwh])
        return np.asarray(rows)


async def memberships(
    client: AsyncClient, view: MaskedView, parties: Sequence[str], *, hosted: bool
) -> Array:
    """Return a (G, n) matrix with 1 where a home's flow counts in a group's sum, and 0 elsewhere."""
    groups = view.masking.groups
    if hosted and groups:
        asked = PageOfRecords(session_id=view.session.session_id)
        pages = list_all_async(client, "transactive:list_hosted", asked, HostedHomes)
        groups = named_in(groups, [each async for each in pages])
    inside = [[party in members for party in parties] for members in (set(each.homes) for each in groups)]
    return np.array(inside, dtype=np.float64).reshape(len(groups), len(parties))
