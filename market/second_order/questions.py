"""The questions and answers of second-order coordination, and its settings.

The coordinator asks all homes one question, and uses only the sums of their answers.

| kind | the question's values | what each home does and answers |
|---|---|---|
| start | price (T,), barrier | moves to its central path at that price; linearises |
| move | change (T,), target | takes its step towards the target barrier, as far as it can; linearises |
| check | price (T,), shift (T,), relaxation, rho | answers a round of exchange ADMM, with its sensitivity |
| iterate | as check | answers a round of exchange ADMM |
"""

from collections.abc import Mapping
from dataclasses import dataclass
from enum import StrEnum

import numpy as np

from market.homes.checks import FloatArray
from wattloom.errors import WattloomError


class NotConverged(WattloomError):
    """Neither the method nor its fall-back met the tolerance."""

    exit_code = 1

    def __init__(self, *, problem: str) -> None:
        super().__init__(f"no prices were found at which trades clear: {problem}")
        self.problem = problem


class Breakdown(Exception):
    """A home or the coordinator has computed a number that is infinite or NaN."""


@dataclass(frozen=True, slots=True)
class CoordinationSettings:
    """Parameters of second-order coordination.

    Attributes
    ----------
    start_price_per_kwh, start_barrier : the first price and barrier, $/kWh and $
    proximal_rho : $/kWh^2, keeps a Newton step near the home's last trade
    boundary_share : the smallest share of the way to its nearest bound that a home steps
    switch_barrier : below this barrier, $, rounds of exchange ADMM check the prices
    later_switch : multiplies the barrier for the next check after one that failed
    check_rounds : the most rounds in one check
    rho : $/kWh^2, the penalty parameter of the checking rounds; the dual residual is measured with it
    tolerance : the tolerance for both residuals, kWh and $
    most_rounds : number of rounds after which over-relaxed exchange ADMM takes over
    """

    start_price_per_kwh: float = 0.1
    start_barrier: float = 0.1
    proximal_rho: float = 1e-3
    boundary_share: float = 0.95
    switch_barrier: float = 1e-9
    later_switch: float = 1e-2
    check_rounds: int = 8
    rho: float = 0.01
    tolerance: float = 1e-6
    most_rounds: int = 40


DEFAULT_SETTINGS = CoordinationSettings()


class QuestionKind(StrEnum):
    """The kind of a question; see the table above."""

    START = "start"
    MOVE = "move"
    CHECK = "check"
    ITERATE = "iterate"


Fields = Mapping[str, int]
"""Names of consecutive parts of a vector, and how many numbers each has."""

Parts = dict[str, FloatArray]
"""The parts of a vector, by name."""


def triangle_size(slots: int) -> int:
    """Return how many numbers a symmetric matrix (T, T) has."""
    return slots * (slots + 1) // 2


def question_fields(kind: QuestionKind, slots: int) -> Fields:
    """Return the names and lengths of a question's parts."""
    match kind:
        case QuestionKind.START:
            return {"price": slots, "barrier": 1}
        case QuestionKind.MOVE:
            return {"change": slots, "target": 1}
        case QuestionKind.CHECK | QuestionKind.ITERATE:
            return {"price": slots, "shift": slots, "relaxation": 1, "rho": 1}


def answer_fields(kind: QuestionKind, slots: int) -> Fields:
    """Return the names and lengths of an answer's parts.

    trade: x, kWh; newton: dx of a step to a barrier of zero at constant price; centring: d dx / d barrier;
    complementarity: s.y, $, and inequalities: how many such products; length: the share of its last step
    that the home could take; sensitivity: -dx/dprice, as its upper triangle; moved: ||x - anchor||^2,
    kWh^2; pulled: rho sensitivity (x - anchor), kWh.
    """
    match kind:
        case QuestionKind.CHECK:
            return {"trade": slots, "moved": 1, "pulled": slots, "sensitivity": triangle_size(slots)}
        case QuestionKind.ITERATE:
            return {"trade": slots, "moved": 1}
        case QuestionKind.START | QuestionKind.MOVE:
            vectors = {"trade": slots, "newton": slots, "centring": slots}
            scalars = {"complementarity": 1, "inequalities": 1, "length": 1}
            return vectors | scalars | {"sensitivity": triangle_size(slots)}


def upper_triangles(matrices: FloatArray) -> FloatArray:
    """Return the upper triangles (..., T (T + 1) / 2) of symmetric matrices (..., T, T)."""
    rows, columns = np.triu_indices(matrices.shape[-1])
    return np.asarray(matrices[..., rows, columns])


def from_upper_triangle(values: FloatArray, slots: int) -> FloatArray:
    """Return the symmetric matrix (T, T) whose upper triangle these values are."""
    matrix = np.zeros((slots, slots))
    matrix[np.triu_indices(slots)] = values
    return matrix + np.triu(matrix, 1).T
