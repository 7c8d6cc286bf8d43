"""The next day's firm trades: homes find them together off the ledger, and a session there checks them.

Firm trades are paid half way between the marginal price of a kWh and the price at which neighbours share what
is left. So buyers and sellers both gain, even if forecasts turn out a little wrong.
"""

import math
from collections.abc import Sequence
from dataclasses import dataclass

import numpy as np
from msgspec.structs import replace

from chaincode.api import Int64Array
from chaincode.transactive.terms import Billing, Terms
from market.coordination.homes import Homes, run_in_process
from market.coordination.questions import NotConverged
from market.homes.checks import FloatArray
from market.homes.community_solver import CommunitySolver
from market.homes.home import Community, Home
from market.transactive.sessions import PLAIN_FIFTHS
from market.transactive.terms import offered_terms
from market.units import NANO, WH_PER_KWH, to_nano, to_pico

ROUND_S = 300
"""How long a step of the session waits for a home; it ends as soon as all have answered."""

LOSES = 1e-3
"""Tolerance for a home's loss through rounding, $ a day. A home that would lose more stays out."""


@dataclass(frozen=True, slots=True, eq=False)
class Opening:
    """The participants, starting point and terms of a session.

    Attributes
    ----------
    homes : indices of the homes that take part
    anchors_kwh : (n, T), from which each of them starts if they have agreed before; else None
    terms : of the session
    """

    homes: list[int]
    anchors_kwh: FloatArray | None
    terms: Terms


def open_by_admm(community: Community, *, slot_start_s: int) -> Opening:
    """Return a session in which homes find their trades by ADMM on the ledger, at its clearing prices."""
    terms = offered_terms(community, slot_start_s=slot_start_s, round_s=ROUND_S)
    return Opening(list(range(len(community.homes))), None, terms)


def plan_together(
    homes: Sequence[Home],
    community: Community,
    *,
    slot_start_s: int,
    inside_per_kwh: FloatArray,
    failed: dict[str, str] | None = None,
) -> Opening | None:
    """Plan the homes' trades, leaving out homes that would lose; None if fewer than two are left.

    Parameters
    ----------
    inside_per_kwh : (T,), $; the price at which neighbours share
    failed : gets each home that is left out because its solve fails, with the reason
    """
    taking_part = list(range(len(homes)))
    while len(taking_part) > 1:
        sides = Homes([homes[at] for at in taking_part])
        try:
            outcome = run_in_process(sides).outcome
        except NotConverged:
            if not (broken := {taking_part[row] for row in np.flatnonzero(sides.broken)}):
                raise
            if failed is not None:
                failed |= {homes[at].home_id: "no solver finds its answer to the prices" for at in broken}
            taking_part = [at for at in taking_part if at not in broken]
            continue
        money = _money_prices(outcome.price_per_kwh, inside_per_kwh)
        gains = _gains([homes[at] for at in taking_part], sides.trade_kwh, money)
        losing = {at for at, gain in zip(taking_part, gains, strict=True) if gain < -LOSES}
        if not losing:
            terms = _terms(community, slot_start_s, outcome.price_per_kwh, outcome.rho, money)
            return Opening(taking_part, sides.anchor_kwh, terms)
        taking_part = [at for at in taking_part if at not in losing]
    return None


def _money_prices(marginal: FloatArray, inside: FloatArray) -> Int64Array:
    """Return the price of each slot, nano per Wh."""
    middle = (marginal + inside) / 2
    return Int64Array(np.rint(middle * NANO / WH_PER_KWH).astype(int).tolist())


def _gains(homes: Sequence[Home], trade_kwh: FloatArray, money: Int64Array) -> list[float]:
    """Return what each home saves by its trades (N, T), $; minus infinity if it cannot keep them."""
    community = CommunitySolver.of(homes)
    paid = trade_kwh @ (np.array(money.values) * WH_PER_KWH / NANO)
    plans = zip(community.stand_alone(), community.keep(trade_kwh), paid.tolist(), strict=True)
    return [
        -math.inf if kept is None else alone.objective - kept.objective - cost for alone, kept, cost in plans
    ]


def _terms(
    community: Community, slot_start_s: int, marginal: FloatArray, rho: float, money: Int64Array
) -> Terms:
    usual = offered_terms(
        community,
        slot_start_s=slot_start_s,
        billing=Billing.FIXED,
        round_s=ROUND_S,
        start_price_per_kwh=marginal,
    )
    return replace(
        usual,
        start_price_pico_per_kwh=Int64Array(map(to_pico, marginal.tolist())),
        fixed_price_nano_per_wh=money,
        rho_nano=to_nano(rho),
        relaxation_fifths=PLAIN_FIFTHS,
    )
