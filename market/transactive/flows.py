"""A participant's flows in a session with limits; `chaincode.transactive.congestion` has the prices."""

from collections.abc import Sequence
from typing import TYPE_CHECKING

import numpy as np

from chaincode.transactive.masked_records import MaskedView
from market.units import Array, from_pico

if TYPE_CHECKING:
    from market.homes.home import Home


class Flows:
    """The flows of a participant's n homes in a session with G groups."""

    def __init__(self, homes: Sequence["Home"], parties: Sequence[str]) -> None:
        from market.homes.flows import FlowSolver  # a participant that only waits needs no solver

        self.solver, self._parties = FlowSolver(homes), parties

    def prices(self, view: MaskedView) -> Array:
        """Return what each home's flow costs in its plan: the sum of its groups' prices, (n, T), $/kWh."""
        slots = view.session.terms.slots
        of_groups = from_pico(view.congestion.price_pico_per_kwh if view.congestion else ())
        return np.asarray(memberships(view, self._parties).T @ of_groups.reshape(-1, slots))

    def rows(self, view: MaskedView, flow_kwh: Array) -> Array:
        """Return the rows that follow the trades in an answer: each group's sum, then that of plans alone."""
        inside = memberships(view, self._parties)
        rows = inside @ flow_kwh
        if not view.masking.keeps_peak:
            return np.asarray(rows)
        is_first = view.progress.iteration == 1  # the contract reads it once
        return np.concatenate([rows, inside @ self.solver.alone_kwh if is_first else np.zeros_like(rows)])


def memberships(view: MaskedView, parties: Sequence[str]) -> Array:
    """Return 1 where a home's flow is in a group's sum, and else 0; (G, n)."""
    members = [set(group.homes) for group in view.masking.groups]
    inside = [[party in each for party in parties] for each in members]
    return np.array(inside, dtype=np.float64).reshape(len(members), len(parties))
