"""Plan the next day's firm trades: homes find them off the ledger, and a session on the ledger checks them.

The price of a firm trade lies halfway between the marginal price of a kWh and the price at which neighbours
share their remaining energy. Buyers and sellers therefore both gain, even if forecasts are slightly wrong.
"""

import dataclasses
import math
from collections.abc import Mapping, Sequence

import numpy as np
from msgspec.structs import replace

from chaincode.api import Int64Array, Mandate
from chaincode.transactive.terms import Billing, Terms
from market.agents.plan.meter_prices import SPREAD_PER_KWH
from market.coordination.homes import Homes, run_in_process
from market.coordination.questions import BoolArray, CoordinationSettings, NotConverged
from market.homes.checks import FloatArray
from market.homes.community_solver import CommunitySolver
from market.homes.home import Community, Home
from market.transactive.sessions import PLAIN_FIFTHS
from market.transactive.terms import leftover_kwh, offered_terms
from market.units import NANO, WH_PER_KWH, to_nano, to_pico

ROUND_S = 300
"""How long a step of the session waits for a home; it ends as soon as all have answered."""

LOSES = 1e-3
"""Tolerance for a home's loss through rounding, $ a day. A home that would lose more stays out."""

NO_TRADE_KWH = 0.0004
"""A trade smaller than this is rounded to 0 Wh, so its price does not matter."""

NEAR_ENOUGH = 1e-4
"""Looser tolerance for prices that have not quite converged after the last round: 0.1 Wh, and 0.01 cents per
kWh.
"""

MAX_STALLS = 3
"""Maximum number of homes to leave out, one at a time, when prices do not converge. Each attempt can take
minutes.
"""

STALLED = "prices do not converge, and it costs most"


@dataclasses.dataclass(frozen=True, slots=True, eq=False)
class Opening:
    """The participants, starting point and terms of a session.

    Attributes
    ----------
    homes : indices of the homes that take part
    anchors_kwh : (n, T), the trades from which the homes start if they have agreed in advance; otherwise None
    terms : the terms of the session
    """

    homes: list[int]
    anchors_kwh: FloatArray | None
    terms: Terms


def open_by_admm(community: Community, *, slot_start_s: int) -> Opening:
    """Return a session in which homes find their trades by ADMM on the ledger, at its clearing prices."""
    terms = offered_terms(community, slot_start_s=slot_start_s, round_s=ROUND_S)
    return Opening(list(range(len(community.homes))), None, terms)


def beyond_mandate(
    mandate: Mandate | None, trade_kwh: FloatArray, prices_nano_per_wh: Sequence[int]
) -> BoolArray:
    """Return a mask (T,) of the slots in which the agent's mandate forbids the trade at the given price."""
    if mandate is None:
        return np.zeros(trade_kwh.shape, dtype=np.bool_)
    prices = np.array(prices_nano_per_wh)
    buys_dear = (trade_kwh > NO_TRADE_KWH) & (prices > mandate.highest_nano_per_wh)
    return buys_dear | (trade_kwh < -NO_TRADE_KWH) & (prices < mandate.lowest_nano_per_wh)


def limited_at_clearing(homes: Sequence[Home], mandates: Mapping[str, Mandate]) -> set[str]:
    """Return the homes whose mandates forbid their trades at the clearing prices, which ADMM will find."""
    limited = set[str]()
    while len(others := [each for each in homes if each.home_id not in limited]) > 1:
        try:
            cleared = run_in_process(others, CoordinationSettings(leftover_kwh=leftover_kwh(others)))
        except NotConverged:  # the agents in the session still obey their mandates
            break
        prices = np.rint(cleared.outcome.price_per_kwh * NANO / WH_PER_KWH).tolist()
        if not (barred := _barred(others, mandates, cleared.trade_kwh, prices)):
            break
        limited |= barred
    return limited


def _barred(
    homes: Sequence[Home],
    mandates: Mapping[str, Mandate],
    trades_kwh: FloatArray,
    prices_nano_per_wh: Sequence[int],
) -> set[str]:
    return {
        home.home_id
        for home, trade_kwh in zip(homes, trades_kwh, strict=True)
        if beyond_mandate(mandates.get(home.home_id), trade_kwh, prices_nano_per_wh).any()
    }


def without_grid_resale(home: Home) -> Home:
    """Return a home's problem for `plan_together`, in which grid energy resold by a neighbour brings no gain.

    Firm prices are below the grid's price, so the neighbour would lose money, and its meter would not show a
    sale. A small charge on neighbours' energy makes the home prefer its own grid energy, and both kinds count
    towards the peak at its meter. The exception is a tariff whose peak price exempts neighbours' energy: it
    keeps its own definition of the peak.
    """
    tariff = dataclasses.replace(
        home.tariff,
        neighbour_charge_per_kwh=np.maximum(home.tariff.neighbour_charges(home.slots), SPREAD_PER_KWH),
        peak_at_meter=home.tariff.peak_at_meter or not home.tariff.peak_price_per_kw,
    )
    return dataclasses.replace(home, tariff=tariff)


def plan_together(
    homes: Sequence[Home],
    community: Community,
    *,
    slot_start_s: int,
    inside_per_kwh: FloatArray,
    failed: dict[str, str] | None = None,
    mandates: Mapping[str, Mandate] | None = None,
    limited: set[str] | None = None,
) -> Opening | None:
    """Plan the homes' trades, leaving out homes that would lose money. Return None if fewer than two remain.

    Parameters
    ----------
    inside_per_kwh : (T,), $; the price at which neighbours share
    failed : is filled with each home that is left out because its solver fails or it disturbs the prices,
        with the reason
    mandates : by home, the price limits of its agent
    limited : is filled with each home that is left out because its trades would exceed those limits

    Raises
    ------
    NotConverged : prices do not converge even without the `MAX_STALLS` costliest homes
    """
    taking_part = list(range(len(homes)))
    stalls = 0

    def without(rows: Sequence[int], reason: str) -> list[int]:
        if failed is not None:
            failed.update({homes[taking_part[row]].home_id: reason for row in rows})
        return [at for row, at in enumerate(taking_part) if row not in rows]

    while len(taking_part) > 1:
        sides = Homes(planning := [homes[at] for at in taking_part])
        settings = CoordinationSettings(leftover_kwh=leftover_kwh(planning), last_tolerance=NEAR_ENOUGH)
        try:
            outcome = run_in_process(sides, settings).outcome
        except NotConverged:
            if broken := np.flatnonzero(sides.broken).tolist():
                taking_part = without(broken, "no solver finds its answer to the prices")
            elif (stalls := stalls + 1) <= MAX_STALLS:
                taking_part = without([_costliest(planning)], STALLED)
            else:
                raise
            continue
        money = _money_prices(outcome.price_per_kwh, inside_per_kwh)
        terms = _terms(community, slot_start_s, outcome.price_per_kwh, outcome.rho, money)
        if not outcome.rounds[-1].meets(settings.tolerance, leftover_kwh=settings.leftover_kwh):
            terms = replace(  # otherwise the session on the ledger would keep iterating without converging
                terms,
                primal_tolerance_nano_kwh=terms.primal_tolerance_nano_kwh + to_nano(NEAR_ENOUGH),
                dual_tolerance_nano_per_kwh=to_nano(NEAR_ENOUGH),
            )
        if max(map(abs, money)) > terms.price_cap_nano_per_wh:
            taking_part = without([_costliest(planning)], "prices pass the session's cap, and it costs most")
            continue
        if barred := _barred(planning, mandates or {}, sides.anchor_kwh, money.values):
            if limited is not None:
                limited |= barred
            taking_part = [at for at in taking_part if homes[at].home_id not in barred]
            continue
        gains = _gains(planning, sides.trade_kwh, money)
        losing = {at for at, gain in zip(taking_part, gains, strict=True) if gain < -LOSES}
        if not losing:
            return Opening(taking_part, sides.anchor_kwh, terms)
        taking_part = [at for at in taking_part if at not in losing]
    return None


def _costliest(homes: Sequence[Home]) -> int:
    """Return the index of the home with the highest cost when it plans alone.

    Penalties for unmet comfort are part of that cost, and are far larger than any price.
    """
    return int(np.argmax([each.objective for each in CommunitySolver.of(homes).stand_alone()]))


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
