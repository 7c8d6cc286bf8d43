"""The messages of second-order coordination: questions, answers and their layout; settings and errors.

The coordinator sends one `Question` to all homes and receives `Totals` of their answers: the sum of the
addends over the homes, and for each veto whether any home raised it. So a transport can add up masked
numbers without seeing any home's own.

| kind | the question's values | what each home does and answers |
|---|---|---|
| start | price (T,), barrier | moves to its central path at that price; linearises |
| move | change (T,), target | takes its step towards the target barrier, as far as it can; linearises |
| check | price (T,), shift (T,), relaxation, rho | answers a round of exchange ADMM, with its sensitivity |
| iterate | as check | answers a round of exchange ADMM |

Every answer has one veto: the home's numbers have broken down.

SecondOrderError
├── BadQuestion   a question has a wrong kind, shape, value or order
├── BadTotals     the totals do not match the question or the number of homes
└── NotConverged  neither the method nor its fall-back met the tolerance
"""

from collections.abc import Mapping
from dataclasses import dataclass
from enum import StrEnum

import numpy as np
import numpy.typing as npt

from market.homes.checks import FloatArray
from wattloom.errors import WattloomError


class SecondOrderError(WattloomError):
    """Base of all errors of second-order coordination."""

    exit_code = 1


class BadQuestion(SecondOrderError):
    """A question has a wrong kind, shape, value or order."""

    def __init__(self, *, problem: str) -> None:
        super().__init__(f"the question {problem}; ask as coordinate() does")
        self.problem = problem


class BadTotals(SecondOrderError):
    """The totals do not match the question or the number of homes."""

    def __init__(self, *, problem: str) -> None:
        super().__init__(f"the totals cannot be used: {problem}")
        self.problem = problem


class NotConverged(SecondOrderError):
    """Neither the method nor its fall-back met the tolerance."""

    def __init__(self, *, problem: str) -> None:
        super().__init__(f"no prices were found at which trades clear: {problem}")
        self.problem = problem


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


BoolArray = npt.NDArray[np.bool_]


class QuestionKind(StrEnum):
    """The kind of a question; see the table above."""

    START = "start"
    MOVE = "move"
    CHECK = "check"
    ITERATE = "iterate"


@dataclass(frozen=True, slots=True, eq=False)
class Question:
    """A question to all homes; `values` is a flat vector of finite numbers, which `kind` gives a meaning."""

    kind: QuestionKind
    values: FloatArray

    def __post_init__(self) -> None:
        try:
            object.__setattr__(self, "kind", QuestionKind(self.kind))
        except ValueError:
            raise BadQuestion(problem=f"is of the unknown kind {self.kind!r}") from None
        values = np.asarray(self.values, dtype=np.float64)
        if values.ndim != 1 or not np.isfinite(values).all():
            raise BadQuestion(problem=f"({self.kind}) must hold a flat vector of finite numbers")
        object.__setattr__(self, "values", values)


@dataclass(frozen=True, slots=True, eq=False)
class HomeAnswer:
    """One home's answer.

    Attributes
    ----------
    addends : flat, finite float64; only their sum over the homes is used
    vetoes : flat, bool; only whether any home vetoes is used
    """

    addends: FloatArray
    vetoes: BoolArray


@dataclass(frozen=True, slots=True, eq=False)
class Totals:
    """The sums of all homes' answers to one question.

    Attributes
    ----------
    homes : how many homes answered; homes that are missing have left for good
    sums : the addends, summed over those homes
    vetoed : for each veto whether any of those homes raised it
    """

    homes: int
    sums: FloatArray
    vetoed: BoolArray


VETOES = 1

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


def answer_shape(kind: QuestionKind, slots: int) -> tuple[int, int]:
    """Return how many addends and vetoes answer a question of this kind."""
    return sum(answer_fields(kind, slots).values()), VETOES


def make_question(kind: QuestionKind, slots: int, **parts: FloatArray | float) -> Question:
    """Return the question made of these parts, one for each of `question_fields`."""
    return Question(
        kind, np.concatenate([np.atleast_1d(parts[name]) for name in question_fields(kind, slots)])
    )


def read_question(question: Question, slots: int) -> Parts:
    """Return the parts of a question.

    Raises
    ------
    BadQuestion : it does not have as many numbers as its kind needs
    """
    fields = question_fields(question.kind, slots)
    size = question.values.size
    if size != sum(fields.values()):
        problem = f"({question.kind}) has {size} numbers, and {sum(fields.values())} for {slots} slots"
        raise BadQuestion(problem=f"{problem} are needed")
    return _split(question.values, fields)


def read_totals(kind: QuestionKind, totals: Totals, slots: int) -> Parts:
    """Return the parts of an answer's sums.

    Raises
    ------
    BadTotals : they are not finite, or not as many as the question's kind has
    """
    fields = answer_fields(kind, slots)
    if totals.sums.shape != (sum(fields.values()),) or totals.vetoed.shape != (VETOES,):
        raise BadTotals(problem=f"{totals.sums.size} sums and {totals.vetoed.size} vetoes answer {kind}")
    if not np.isfinite(totals.sums).all():
        raise BadTotals(problem=f"a sum that answers {kind} is not finite")
    return _split(totals.sums, fields)


def upper_triangles(matrices: FloatArray) -> FloatArray:
    """Return the upper triangles (..., T (T + 1) / 2) of symmetric matrices (..., T, T)."""
    rows, columns = np.triu_indices(matrices.shape[-1])
    return np.asarray(matrices[..., rows, columns])


def from_upper_triangle(values: FloatArray, slots: int) -> FloatArray:
    """Return the symmetric matrix (T, T) whose upper triangle these values are."""
    matrix = np.zeros((slots, slots))
    matrix[np.triu_indices(slots)] = values
    return matrix + np.triu(matrix, 1).T


def _split(values: FloatArray, fields: Fields) -> Parts:
    ends = np.cumsum(list(fields.values()))
    return dict(zip(fields, np.split(values, ends[:-1]), strict=True))
