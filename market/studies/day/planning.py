"""Planning by second-order coordination before a session, and the terms of the session that checks it.

The ledger checks a plan before it uses it (docs/reference/contracts/transactive.md, "Admission of a plan made
off the ledger"), so a failure here only costs time.
"""

import time
from dataclasses import dataclass

from msgspec.structs import replace

from chaincode.api import Int64Array
from chaincode.transactive.terms import Terms
from market.homes.home import Community
from market.second_order.coordinator import CoordinationResult
from market.second_order.homes import Homes, run_in_process
from market.second_order.questions import DEFAULT_SETTINGS, CoordinationSettings, NotConverged
from market.units import Array, to_nano, to_pico
from wattloom.logs import log

PLAIN_FIFTHS = 5
"""Over-relaxation factor, in fifths. 5 means none, so that the ledger checks the unmodified answers."""

MARGIN = 2
"""Factor by which planning is more exact than the session requires, as the ledger rounds to 1e-9 kWh."""


@dataclass(frozen=True, slots=True, eq=False)
class OffLedgerPlan:
    """What homes have agreed on before a session.

    Attributes
    ----------
    outcome : the prices, and the rounds that found them
    anchors_kwh : (N, T), of the last round of exchange ADMM, which the session repeats
    seconds : wall time
    """

    outcome: CoordinationResult
    anchors_kwh: Array
    seconds: float

    def checked_by(self, plain: Terms) -> Terms:
        """Return the terms of a session that starts at the agreed prices, and checks them in one round."""
        return replace(
            plain,
            start_price_pico_per_kwh=Int64Array(map(to_pico, self.outcome.price_per_kwh.tolist())),
            rho_nano=to_nano(self.outcome.rho),
            relaxation_fifths=PLAIN_FIFTHS,
        )


def plan_off_ledger(community: Community) -> OffLedgerPlan | None:
    """Return the homes' joint plan, or None if they find no prices."""
    started = time.perf_counter()
    settings = CoordinationSettings(tolerance=DEFAULT_SETTINGS.tolerance / MARGIN)
    homes = Homes(community.homes, settings)
    try:
        outcome = run_in_process(homes, settings).outcome
    except NotConverged as error:
        log.warning("no prices off the ledger", reason=str(error))
        return None
    return OffLedgerPlan(outcome, homes.anchor_kwh, time.perf_counter() - started)
