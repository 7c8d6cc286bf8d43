"""The terms of a session: how a coordinator sets them, how a home checks them, and the cost of rounding."""

from collections.abc import Iterable

import numpy as np
from msgspec.structs import replace

from chaincode.api import Int64Array
from chaincode.transactive.terms import Billing, Form, RhoSchedule, Terms
from market.homes.home import Community, Home, SlotTariff
from market.homes.own_sun import SLACK_KWH
from market.units import NANO, WH_PER_KWH, Array, to_nano, to_pico
from wattloom.errors import WattloomError

RHO_PER_HOME_PAIR = 0.1
"""The ADMM penalty rho of an exchange session, $/kWh^2; a pairwise session uses (N - 1) times as much."""

TOLERANCE = 1e-6
"""Convergence tolerance of the primal residual, kWh, and of the dual residual, $/kWh."""

WHOLE_WH_RHO = 0.2
"""The penalty that has reached whole watt-hours in the fewest iterations, $/kWh^2."""

WHOLE_WH_IMBALANCE_KWH, WHOLE_WH_SHARE_OF_GAIN = 0.0005, 0.0003
"""The imbalance that may be left: so much for each home, and worth no more than this share of the gain."""

WHOLE_WH_MOVES = 4
"""In the last iteration, a home's trades may still move by so many times its part of that imbalance."""

REPAIR_LIMIT_WH = 1_000
"""Largest change of a slot's trade that is proposed to a home when others leave, Wh. It may refuse."""

SAVING_LIMIT_NANO = 100 * NANO
"""The most that a home may declare to save by a session that is billed by bargaining: $100."""

ROUNDING_KWH = 2 / WH_PER_KWH
"""Upper bound on the rounding of a slot's trade, kWh: 1 Wh to make it whole, and 1 Wh to balance."""

MASKED_RHO_PER_KW, MASKED_FIFTHS, MASKED_ITERATIONS = 0.15, 7, 100
"""For masked sessions: rho ($/kWh for each kW), over-relaxation (in fifths), and the iteration limit."""

MASKED_TOLERANCE_KW = 0.001
"""Convergence tolerance of a masked session, kW.

It bounds the root mean squares of the imbalance per home and of plan changes. Forecast errors are a hundred
times larger.
"""

MASKED_JOIN_S, MASKED_ROUND_S = 300, 60
"""Timeouts for joining and for a round, s. With discarded rounds, an agent has 3 minutes to restart."""

HIGHEST_DEPOSIT = 0.5
"""Highest fee for a withdrawn kWh that a home accepts when it joins a session, $/kWh."""

COARSEST_PRICE = 1e-3
"""Largest uncertainty of the final dual prices that a home accepts if they are billed, $/kWh."""


class TermsDeclined(WattloomError):
    """A home does not join a session, because of its terms."""

    def __init__(self, *, home: str, reason: str) -> None:
        super().__init__(f"{home} does not join the session: {reason}")


def check_offer(terms: Terms, home: Home) -> None:
    """Raise `TermsDeclined` if a session is not for a home, or if its terms could cost the home money."""
    objection = _objection(terms, home)
    if objection is not None:
        raise TermsDeclined(home=home.home_id, reason=objection)


def _objection(terms: Terms, home: Home) -> str | None:
    if (terms.slots, terms.slot_s) != (home.slots, home.slot_s):
        planned = f"{home.slots} of {home.slot_s} s"
        return f"it has {terms.slots} slots of {terms.slot_s} s, the home plans {planned}"
    worth = _highest_price_nano_per_wh(home)
    if terms.price_cap_nano_per_wh < worth:
        return f"price_cap_nano_per_wh is below {worth}, which energy can be worth to the home"
    if max(map(abs, terms.fixed_price_nano_per_wh), default=0) > worth:
        return f"fixed_price_nano_per_wh passes {worth}, which energy can be worth to the home"
    if terms.withdrawal_nano_per_wh() * WH_PER_KWH > to_nano(HIGHEST_DEPOSIT):
        return f"deposit_nano_per_wh passes {HIGHEST_DEPOSIT} $/kWh"
    if terms.billing is not Billing.FIXED and terms.dual_tolerance_nano_per_kwh > to_nano(COARSEST_PRICE):
        return f"dual_tolerance_nano_per_kwh passes {COARSEST_PRICE} $/kWh"
    return None


def leftover_kwh(homes: Iterable[Home]) -> float:
    """Return the imbalance that still counts as a cleared market, kWh.

    It is the 0.1 Wh that each battery may sell beyond its own solar energy. If nothing else is for sale, such
    a small offer would need thousands of rounds to bring the price down far enough.
    """
    return SLACK_KWH * sum(home.own_sun is not None for home in homes)


def offered_terms(
    community: Community,
    *,
    slot_start_s: int,
    form: Form = Form.EXCHANGE,
    rho_schedule: RhoSchedule = RhoSchedule.CONSTANT,
    billing: Billing = Billing.CLEARING,
    max_iterations: int = 1_000,
    round_s: int = 60,
    start_price_per_kwh: Array | None = None,
) -> Terms:
    """Return the terms of a firm-trade session, with a price cap that restricts none of the homes.

    `slot_start_s` is when delivery begins. The first price is `start_price_per_kwh` (T,), found off the
    ledger, or the middle of the community's energy prices.
    """
    partners = len(community.homes) - 1
    rho = RHO_PER_HOME_PAIR * (partners if form is Form.PAIRWISE else 1)
    start_price = middle_price(community)
    start_prices = [start_price] if start_price_per_kwh is None else start_price_per_kwh.tolist()
    fixed = Int64Array([to_nano(start_price) // WH_PER_KWH]) if billing is Billing.FIXED else Int64Array(())
    return Terms(
        form=form,
        slot_start_s=slot_start_s,
        slot_s=community.slot_s,  # type: ignore[arg-type]  # 900, 1800 or 3600: `Community` has checked it
        slots=community.slots,
        rho_schedule=rho_schedule,
        rho_nano=to_nano(rho),
        relaxation_fifths=5 if rho_schedule is RhoSchedule.PAPER else 8,
        primal_tolerance_nano_kwh=to_nano(TOLERANCE + leftover_kwh(community.homes)),
        dual_tolerance_nano_per_kwh=to_nano(TOLERANCE),
        max_iterations=max_iterations,
        join_s=round_s,
        round_s=round_s,
        confirm_s=round_s,
        billing=billing,
        start_price_pico_per_kwh=Int64Array(map(to_pico, start_prices)),
        fixed_price_nano_per_wh=fixed,
        price_cap_nano_per_wh=max(_highest_price_nano_per_wh(home) for home in community.homes),
        repair_limit_wh=REPAIR_LIMIT_WH,
        deposit_nano_per_wh=to_nano(min(max(start_price, 0.0), HIGHEST_DEPOSIT)) // WH_PER_KWH,
        saving_limit_nano=SAVING_LIMIT_NANO if billing is Billing.BARGAINING else 0,
    )


def whole_wh_terms(exact: Terms, community: Community, *, gain: float) -> Terms:
    """Return an exchange session's terms that stop iterating where whole watt-hours hardly gain any more.

    `gain` is what trading can save the community, $. The smaller it is, the longer the session iterates.
    """
    homes = len(community.homes)
    worth_per_kwh = max(abs(middle_price(community)), COARSEST_PRICE)
    imbalance_kwh = min(WHOLE_WH_IMBALANCE_KWH * homes, WHOLE_WH_SHARE_OF_GAIN * gain / worth_per_kwh)
    move_kwh = WHOLE_WH_MOVES * imbalance_kwh / homes**0.5
    dual_per_kwh = min(WHOLE_WH_RHO * move_kwh, COARSEST_PRICE)
    return replace(
        exact,
        rho_nano=to_nano(WHOLE_WH_RHO),
        primal_tolerance_nano_kwh=max(to_nano(imbalance_kwh), exact.primal_tolerance_nano_kwh),
        dual_tolerance_nano_per_kwh=max(to_nano(dual_per_kwh), exact.dual_tolerance_nano_per_kwh),
    )


def masked_terms(tariff: SlotTariff, slots: range, *, homes: int, start_price_per_kwh: Array) -> Terms:
    """Return the terms of a masked session of `homes` homes under one tariff.

    Its plans bind nobody and rest on forecasts, so it ends long before a session of firm trades would.
    """
    slot_h = slots.step / 3600
    rho = MASKED_RHO_PER_KW / slot_h
    tolerance_kwh = MASKED_TOLERANCE_KW * slot_h * len(slots) ** 0.5
    return Terms(
        slot_start_s=slots.start,
        slot_s=slots.step,  # type: ignore[arg-type]  # 900, 1800 or 3600: the settings have checked it
        slots=len(slots),
        rho_nano=to_nano(rho),
        relaxation_fifths=MASKED_FIFTHS,
        primal_tolerance_nano_kwh=to_nano(tolerance_kwh * homes),
        dual_tolerance_nano_per_kwh=to_nano(rho * tolerance_kwh * homes**0.5),
        max_iterations=MASKED_ITERATIONS,
        join_s=MASKED_JOIN_S,
        round_s=MASKED_ROUND_S,
        confirm_s=1,
        start_price_pico_per_kwh=Int64Array(map(to_pico, start_price_per_kwh.tolist())),
        price_cap_nano_per_wh=_worth_nano_per_wh(tariff, tariff.energy_prices(len(slots)), slot_s=slots.step),
        repair_limit_wh=0,
        metered=True,
    )


def middle_price(community: Community) -> float:
    """Return half of what a neighbour's kWh is worth, $/kWh: the mean grid price less the charges on it."""
    tariffs = [home.tariff for home in community.homes]
    slots = community.slots
    return float(np.mean([each.energy_prices(slots) - each.neighbour_charges(slots) for each in tariffs])) / 2


def registered_limit_wh(home: Home) -> int:
    """Return the trade limit under which a home is registered, whole watt-hours per slot."""
    return int(home.trade_limit_kwh * WH_PER_KWH)


def rounding_bound(home: Home, prices_per_kwh: Array) -> float:
    """Return the most, in $, that rounding can make a home pay above what it pays alone.

    At the clearing price a home's best trade costs no more than none. Rounding moves each slot's trade by
    less than `ROUNDING_KWH`. Another Wh is bought from the grid, at energy and peak price, or left unused; a
    neighbour's is charged besides. A price of money differs from the dual price by at most half a nano per Wh
    on each Wh traded.
    """
    slot_h = home.slot_s / 3600
    energy = np.abs(home.grid_prices()) + home.tariff.neighbour_charges(home.slots)
    per_slot = ROUNDING_KWH * (energy + np.abs(prices_per_kwh)).sum()
    peak = ROUNDING_KWH / slot_h * home.tariff.peak_price_per_kw
    price_rounding = home.slots * home.trade_limit_kwh * WH_PER_KWH / 2 / NANO
    return float(per_slot + peak + price_rounding)


def _highest_price_nano_per_wh(home: Home) -> int:
    """Return the most that a Wh can be worth to a home, or cost it to dispose of, with the peak price."""
    return _worth_nano_per_wh(home.tariff, home.grid_prices(), slot_s=home.slot_s)


def _worth_nano_per_wh(tariff: SlotTariff, grid_per_kwh: Array, *, slot_s: int) -> int:
    energy = float(np.abs([grid_per_kwh, tariff.feed_in_prices(grid_per_kwh.size)]).max())
    per_kwh = energy + tariff.peak_price_per_kw / (slot_s / 3600)
    return max(1, -(-to_nano(per_kwh) // WH_PER_KWH))
