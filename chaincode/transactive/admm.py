"""The ADMM update in integers, in exchange and pairwise form, and the residuals that measure convergence.

Exchange form: one net trade per home and slot, one price per slot. Home i solves min F_i(x) + mu.x + rho/2
||x - p_hat_i||^2 and sends x_i (positive buys). Per slot, for N homes in index order, with over-relaxation
by fifths / 5:

    r_i = floor((fifths x_i - (fifths - 5) p_hat_i) / 5)
    R = sum r_i
    p_hat_i' = r_i - floor(R / N) - (1 if i < R mod N else 0)        so that sum p_hat' = 0 exactly
    mu' = mu + round_half_up(rho R / (N 10^6))

Source: Boyd et al. 2011, 7.3.2 (exchange) and 3.4.3 (over-relaxation), doi:10.1561/2200000016.

Pairwise form: one trade per home, partner and slot, one multiplier per pair and slot. Home i solves min F_i
+ sum_j [pi p_ij + rho/2 (p_hat_ij - p_ij)^2 + lambda_ij (p_hat_ij - p_ij)] and sends p_ij (positive buys):
its effective price towards j is pi - lambda_ij. Per pair i < j and slot:

    r_ij = floor((fifths p_ij - (fifths - 5) p_hat_ij) / 5), r_ji alike
    p_hat_ij' = floor((r_ij - r_ji) / 2),  p_hat_ji' = -p_hat_ij'
    lambda_ij' = lambda_ij - round_half_up(rho (r_ij + r_ji) / (2 10^6)),  lambda_ji' = lambda_ij'

Source: Yang and Wang (2020), eqs (14) and (15), in the form that they take from the first update on, when
lambda_ij = lambda_ji. Layout: a home's row is partner by partner in index order, slots within; values of
pairs are pair by pair ((0,1), (0,2), ..., (1,2), ...), slots within.

Residuals are compared squared, so that nothing is rounded.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from math import isqrt
from operator import mul, sub

from chaincode.transactive.rounding import NANO, PRODUCT_IN_PICO_PER_KWH, round_half_up

Numbers = Sequence[int]


@dataclass(frozen=True, slots=True)
class ExchangeUpdate:
    """The result of an ADMM iteration in exchange form; trades in nano_kwh, prices in pico_per_kwh.

    `pooled` is R, (T,); `anchors` the new p_hat, (N, T); `primal_squared` sums (sum_i x_i)^2 over slots,
    `moves_squared` sums (p_hat' - p_hat)^2 over homes and slots.
    """

    mu: list[int]
    pooled: list[int]
    anchors: list[list[int]]
    primal_squared: int
    moves_squared: int


def update_exchange(
    decisions: Sequence[Numbers], anchors: Sequence[Numbers], mu: Numbers, *, rho_nano: int, fifths: int
) -> ExchangeUpdate:
    """Return the next prices and anchors from everybody's decisions and anchors, (N, T) each.

    A home's anchor is its auxiliary variable p_hat_i, and the prices mu are the dual variables. Steps 2 and 3
    are the exchange form's counterparts of eqs (14) and (15) in Yang and Wang (2020), section IV.
    """
    homes = len(decisions)
    # (1) Over-relax each home's decision x_i to r_i, which speeds up convergence.
    relaxed = [
        relax_trades(trades, anchor, fifths) for trades, anchor in zip(decisions, anchors, strict=True)
    ]
    # (2) Project onto balanced trades: each home gives up an even share of the slot's imbalance R.
    pooled = [sum(slot) for slot in zip(*relaxed, strict=True)]
    new_anchors = [next_p_hat(row, pooled, index=index, homes=homes) for index, row in enumerate(relaxed)]
    # (3) Dual update: move each slot's price in proportion to its imbalance.
    new_mu = next_exchange_prices(mu, pooled, rho_nano=rho_nano, homes=homes)
    # (4) Measure the decisions' imbalance for the primal residual, and the anchors' moves for the dual one.
    primal_squared = sum(sum(slot) ** 2 for slot in zip(*decisions, strict=True))
    moves_squared = sum(_distance_squared(new, old) for new, old in zip(new_anchors, anchors, strict=True))
    return ExchangeUpdate(new_mu, pooled, new_anchors, primal_squared, moves_squared)


def next_exchange_prices(mu: Numbers, pooled: Numbers, *, rho_nano: int, homes: int) -> list[int]:
    """Return mu', the dual update: a slot's price rises if the homes want to buy more than they sell."""
    return [
        price + round_half_up(rho_nano * total, homes * PRODUCT_IN_PICO_PER_KWH)
        for price, total in zip(mu, pooled, strict=True)
    ]


def relax_trades(trades: Numbers, anchor: Numbers, fifths: int) -> list[int]:
    """Return the over-relaxed decision r_i, rounded down."""
    if fifths == 5:
        return list(trades)
    over = fifths - 5
    return [(fifths * trade - over * before) // 5 for trade, before in zip(trades, anchor, strict=True)]


def next_p_hat(relaxed: Numbers, pooled: Numbers, *, index: int, homes: int) -> list[int]:
    """Return one home's new p_hat: its relaxed decision less its even share of everybody's sum."""
    return [
        trade - total // homes - (index < total % homes) for trade, total in zip(relaxed, pooled, strict=True)
    ]


def balance_exchange(decisions: Sequence[Numbers]) -> list[list[int]]:
    """Return the decisions less an even share of their sum per slot: they sum to zero exactly."""
    pooled = [sum(slot) for slot in zip(*decisions, strict=True)]
    return [next_p_hat(row, pooled, index=index, homes=len(decisions)) for index, row in enumerate(decisions)]


def _distance_squared(left: Numbers, right: Numbers) -> int:
    moves = list(map(sub, left, right))
    return sum(map(mul, moves, moves))


@dataclass(frozen=True, slots=True)
class PairwiseUpdate:
    """The result of an ADMM iteration in pairwise form: `p_hat` (nano_kwh), `multipliers` (pico_per_kwh).

    `primal_squared` sums (p_hat'_ij - p_ij)^2, `moves_squared` (p_hat'_ij - p_hat_ij)^2, both over ordered
    pairs and slots.
    """

    p_hat: list[int]
    multipliers: list[int]
    primal_squared: int
    moves_squared: int


def update_pairwise(
    rows: Sequence[Numbers], p_hat: Numbers, multipliers: Numbers, *, slots: int, rho_nano: int, fifths: int
) -> PairwiseUpdate:
    """Return the next p_hat and multipliers from all homes' decisions, given as N rows of (N-1) T values.

    Source: Yang and Wang (2020), section IV, Algorithm 1. The over-relaxation is our addition.
    """
    over = fifths - 5
    new_p_hat: list[int] = []
    new_multipliers: list[int] = []
    primal_squared = moves_squared = 0
    for start, (trades_ij, trades_ji) in zip(range(0, len(p_hat), slots), _facing(rows, slots), strict=True):
        old = zip(p_hat[start : start + slots], multipliers[start : start + slots], strict=True)
        for p_ij, p_ji, (p_hat_ij, lambda_ij) in zip(trades_ij, trades_ji, old, strict=True):
            # (1) Over-relax both proposals. By eq (13), p_hat_ji is -p_hat_ij.
            r_ij = (fifths * p_ij - over * p_hat_ij) // 5
            r_ji = (fifths * p_ji + over * p_hat_ij) // 5
            # (2) Auxiliary update, eq (14). Its multipliers cancel, because lambda_ij = lambda_ji.
            new_p_hat_ij = (r_ij - r_ji) // 2
            new_p_hat.append(new_p_hat_ij)
            # (3) Dual update, eq (15), with the result of step 2 substituted for p_hat_ij.
            dual_step = round_half_up(rho_nano * (r_ij + r_ji), 2 * PRODUCT_IN_PICO_PER_KWH)
            new_multipliers.append(lambda_ij - dual_step)
            # (4) Add both directions of the pair to the residuals.
            primal_squared += (new_p_hat_ij - p_ij) ** 2 + (new_p_hat_ij + p_ji) ** 2
            moves_squared += 2 * (new_p_hat_ij - p_hat_ij) ** 2
    return PairwiseUpdate(new_p_hat, new_multipliers, primal_squared, moves_squared)


def pairs_of_homes(homes: int) -> Iterator[tuple[int, int]]:
    """Yield all pairs of home indexes i < j, in the order in which values of pairs are stored."""
    for first in range(homes):
        for second in range(first + 1, homes):
            yield first, second


def row_of(values: Numbers, home: int, *, homes: int, slots: int, mirrored: int) -> list[int]:
    """Extract one home's values, partner by partner, from a list that is stored pair by pair.

    Parameters
    ----------
    mirrored : sign of a value seen from the pair's second home, -1 for p_hat and 1 for multipliers
    """
    row: list[int] = []
    for partner in range(homes):
        if partner != home:
            first = min(home, partner)
            second = max(home, partner)
            at = (first * (2 * homes - first - 1) // 2 + second - first - 1) * slots
            sign = 1 if home == first else mirrored
            row += [sign * value for value in values[at : at + slots]]
    return row


def balance_pairwise(rows: Sequence[Numbers], *, slots: int) -> list[list[int]]:
    """Return net trades (N, T) of the pair trades floor((p_ij - p_ji) / 2), i < j; they sum to zero."""
    net = [[0] * slots for _ in rows]
    for (first, second), (ours, theirs) in zip(pairs_of_homes(len(rows)), _facing(rows, slots), strict=True):
        for slot, (mine, other) in enumerate(zip(ours, theirs, strict=True)):
            agreed = (mine - other) // 2
            net[first][slot] += agreed
            net[second][slot] -= agreed
    return net


def net_trades(row: Numbers, *, slots: int) -> list[int]:
    """Return a row's sum over partners, per slot."""
    return [sum(row[slot::slots]) for slot in range(slots)]


def effective_prices(base: Numbers, multipliers: Numbers, *, slots: int) -> list[int]:
    """Return the effective price per slot: the base price pi less the mean multiplier, rounded half up."""
    count = len(multipliers) // slots
    return [base[slot] + round_half_up(-sum(multipliers[slot::slots]), count) for slot in range(slots)]


def _facing(rows: Sequence[Numbers], slots: int) -> Iterator[tuple[Numbers, Numbers]]:
    """Yield, for each pair of homes, the trades that each of the two has proposed to the other."""
    for first, second in pairs_of_homes(len(rows)):
        to_second, to_first = (second - 1) * slots, first * slots
        yield rows[first][to_second : to_second + slots], rows[second][to_first : to_first + slots]


@dataclass(frozen=True, slots=True)
class Residuals:
    """Primal and dual residual.

    primal : nano_kwh; exchange ||sum_i x_i||_2 over slots, pairwise ||p_hat - p||_2 over ordered pairs, slots
    dual : rho ||p_hat' - p_hat||_2; `dual_squared` is in (1e-18 $/kWh)^2, the norm in nano_per_kwh
    """

    primal_squared: int
    dual_squared: int

    @classmethod
    def of(cls, *, primal_squared: int, moves_squared: int, rho_nano: int) -> "Residuals":
        """Return the residuals of an update."""
        return cls(primal_squared, rho_nano**2 * moves_squared)

    @property
    def primal_nano_kwh(self) -> int:
        """The primal norm, rounded down."""
        return isqrt(self.primal_squared)

    @property
    def dual_nano_per_kwh(self) -> int:
        """The dual norm, rounded down."""
        return isqrt(self.dual_squared) // NANO

    def within(self, *, primal_nano_kwh: int, dual_nano_per_kwh: int) -> bool:
        """Tell whether both tolerances hold, exactly."""
        return (
            self.primal_squared <= primal_nano_kwh**2 and self.dual_squared <= (dual_nano_per_kwh * NANO) ** 2
        )
