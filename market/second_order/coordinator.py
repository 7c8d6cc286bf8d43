"""The coordinator's side: it asks the homes questions, and finds prices from the sums of their answers.

Newton's method along the central path of the community's problem: homes report how a step changes the sum
of their trades, and how that depends on prices; the coordinator chooses prices at which the sum vanishes.
Once the barrier is small, rounds of exchange ADMM check the prices.
See docs/reference/protocols/coordination.md.

If the numbers break down, over-relaxed exchange ADMM takes over, which is slower and more robust. Source:
Boyd et al. 2011, 3.4.3 and 7.3.2, doi:10.1561/2200000016.
"""

from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass

import numpy as np

from market.homes.checks import FloatArray
from market.second_order.questions import (
    DEFAULT_SETTINGS,
    Breakdown,
    CoordinationSettings,
    NotConverged,
    Parts,
    QuestionKind,
    from_upper_triangle,
)


@dataclass(frozen=True, slots=True)
class Round:
    """One round: all homes answered prices with their trades.

    Attributes
    ----------
    kind : of the question that brought the prices
    imbalance_kwh : ||sum_i x_i|| over slots
    barrier : the mean of s y over all homes' inequalities, $; None in a round of exchange ADMM
    dual : rho ||change of the anchors||, $/kWh; None in an interior round
    """

    kind: QuestionKind
    imbalance_kwh: float
    barrier: float | None = None
    dual: float | None = None

    def meets(self, tolerance: float) -> bool:
        """Tell whether this is a round of exchange ADMM with both residuals within the tolerance."""
        return self.dual is not None and max(self.imbalance_kwh, self.dual) <= tolerance


@dataclass(frozen=True, slots=True, eq=False)
class CoordinationResult:
    """Prices at which the homes' trades clear.

    Attributes
    ----------
    price_per_kwh : (T,), $
    rho : $/kWh^2, of the round of exchange ADMM that met the tolerance
    exchanges : questions that all homes answered, discarded attempts included
    fell_back : exchange ADMM found the prices, not the second-order method
    """

    price_per_kwh: FloatArray
    rho: float
    exchanges: int
    rounds: tuple[Round, ...]
    fell_back: bool


Ask = Callable[[QuestionKind, Parts], Parts]
"""Asks all homes a question, and returns the sums of their answers; may raise `Breakdown`."""


class Conversation:
    """The coordinator's side of one coordination of T slots.

    Attributes
    ----------
    homes : how many take part
    price : (T,), $/kWh, of the last start or interior round
    rounds : all rounds so far
    """

    def __init__(self, ask: Ask, slots: int, homes: int, settings: CoordinationSettings) -> None:
        self._ask = ask
        self.slots = slots
        self.homes = homes
        self.settings = settings
        self.price = np.zeros(slots)
        self.rounds: list[Round] = []
        self._exchanges = 0

    def ask(self, kind: QuestionKind, **parts: FloatArray | float) -> Parts:
        """Ask all homes, and return the sums of their answers by part; may raise `Breakdown`."""
        self._exchanges += 1
        return self._ask(kind, {name: np.atleast_1d(part) for name, part in parts.items()})

    def start(self) -> Parts:
        """Send the `START` question, and return the sums."""
        self.price = np.full(self.slots, self.settings.start_price_per_kwh)
        return self.ask(QuestionKind.START, price=self.price, barrier=self.settings.start_barrier)

    def record_interior(self, kind: QuestionKind, sums: Parts) -> float:
        """Record an interior round and return its barrier, $."""
        barrier = float(sums["complementarity"][0] / sums["inequalities"][0])
        self.rounds.append(Round(kind, float(np.linalg.norm(sums["trade"])), barrier=barrier))
        return barrier

    def record_iteration(
        self, kind: QuestionKind, sums: Parts, *, rho: float, relaxation: float = 1.0
    ) -> bool:
        """Record a round of exchange ADMM and tell whether it meets the tolerance.

        Anchors sum to zero, so they change by relaxation (x - mean x - anchor); the sum of its squares
        follows from sums over homes.
        """
        imbalance = float(np.linalg.norm(sums["trade"]))
        moved = max(0.0, float(sums["moved"][0]) - imbalance**2 / self.homes)
        self.rounds.append(Round(kind, imbalance, dual=rho * relaxation * moved**0.5))
        return self.rounds[-1].meets(self.settings.tolerance)

    def outcome(self, price: FloatArray, *, rho: float, fell_back: bool) -> CoordinationResult:
        """Return the outcome with the last round's prices."""
        return CoordinationResult(price, rho, self._exchanges, tuple(self.rounds), fell_back)


ADMM_RHO, ADMM_RELAXATION = 0.1, 1.6
ADMM_MOST_ITERATIONS = 3000


def _exchange_admm(conversation: Conversation) -> CoordinationResult:
    conversation.start()
    price = conversation.price
    shift = np.zeros(conversation.slots)
    relaxation = 0.0
    for _ in range(ADMM_MOST_ITERATIONS):
        sums = conversation.ask(
            QuestionKind.ITERATE, price=price, shift=shift, relaxation=relaxation, rho=ADMM_RHO
        )
        if conversation.record_iteration(
            QuestionKind.ITERATE, sums, rho=ADMM_RHO, relaxation=ADMM_RELAXATION
        ):
            return conversation.outcome(price, rho=ADMM_RHO, fell_back=True)
        relaxation, shift = ADMM_RELAXATION, ADMM_RELAXATION * sums["trade"] / conversation.homes
        price = price + ADMM_RHO * shift
    raise NotConverged(problem=f"{ADMM_MOST_ITERATIONS} iterations of exchange ADMM did not suffice")


INTERIOR_FLOOR, CHECK_FLOOR = 1e-13, 1e-9
"""Smaller eigenvalues of the summed sensitivities, relative to the largest, are raised to this."""
LEAST_CENTRING, LEAST_CENTRING_LATE, MAX_CENTRING = 1e-3, 1e-6, 0.5
"""Bounds on the next barrier, as a share of the current one."""
NEARLY_ZERO = 1e-6
"""Below this barrier parameter, $, the central path is nearly straight: use `LEAST_CENTRING_LATE`."""
NEARLY_CLEARED_KWH, LOST_KWH = 1e-2, 1.0
"""Largest imbalance at which an ADMM check begins, and the one above which it has failed, kWh."""


def coordinate(
    ask: Ask, slots: int, homes: int, settings: CoordinationSettings = DEFAULT_SETTINGS
) -> CoordinationResult:
    """Find prices at which the trades of `homes` homes over T slots clear.

    If numbers break down or the rounds run out, exchange ADMM takes over.

    Raises
    ------
    NotConverged : exchange ADMM did not meet the tolerance either, or a home cannot solve its own problem
    """
    conversation = Conversation(ask, slots, homes, settings)
    with suppress(Breakdown):
        found = _follow_the_path(conversation)
        if found is not None:
            return found
    try:
        return _exchange_admm(conversation)
    except Breakdown:
        raise NotConverged(problem="a home cannot solve its own problem") from None


def _follow_the_path(conversation: Conversation) -> CoordinationResult | None:
    """Run interior-point rounds, then ADMM checks once the barrier is small; None if rounds run out."""
    sums = conversation.start()
    kind, switch = QuestionKind.START, conversation.settings.switch_barrier
    while True:
        barrier = conversation.record_interior(kind, sums)
        if barrier <= switch and conversation.rounds[-1].imbalance_kwh <= NEARLY_CLEARED_KWH:
            found = _check(conversation, sums["trade"])
            if found is not None:
                return found
            switch = barrier * conversation.settings.later_switch
        if len(conversation.rounds) >= conversation.settings.most_rounds:
            return None
        sums = _step(conversation, sums, barrier)
        kind = QuestionKind.MOVE


def _step(conversation: Conversation, sums: Parts, barrier: float) -> Parts:
    """Do one interior-point Newton step. The shorter the homes' last step, the more centring it uses."""
    short = 1.0 - float(sums["length"][0]) / conversation.homes
    least = LEAST_CENTRING if barrier > NEARLY_ZERO else LEAST_CENTRING_LATE
    target = barrier * float(np.clip(short, least, MAX_CENTRING))
    excess = sums["trade"] + sums["newton"] + target * sums["centring"]
    change = _divided(excess, from_upper_triangle(sums["sensitivity"], conversation.slots), INTERIOR_FLOOR)
    moved = conversation.ask(QuestionKind.MOVE, change=change, target=target)
    conversation.price = conversation.price + change
    return moved


def _check(conversation: Conversation, trade: FloatArray) -> CoordinationResult | None:
    """Run rounds of exchange ADMM with Newton steps for the prices; return None without convergence.

    Each round is anchored at the trades of the last one. Imbalance is piecewise linear in prices, so it may
    rise before it vanishes.
    """
    settings, price = conversation.settings, conversation.price
    for _ in range(settings.check_rounds):
        shift = trade / conversation.homes
        sums = conversation.ask(
            QuestionKind.CHECK, price=price, shift=shift, relaxation=1.0, rho=settings.rho
        )
        if conversation.record_iteration(QuestionKind.CHECK, sums, rho=settings.rho):
            return conversation.outcome(price, rho=settings.rho, fell_back=False)
        if conversation.rounds[-1].imbalance_kwh > LOST_KWH:
            return None
        trade = sums["trade"]
        sensitivity = from_upper_triangle(sums["sensitivity"], conversation.slots)
        pulled = sums["pulled"] - settings.rho * sensitivity @ trade / conversation.homes
        price = price + _divided(trade + pulled, sensitivity, CHECK_FLOOR)
    return None


def _divided(vector: FloatArray, matrix: FloatArray, floor: float) -> FloatArray:
    """Return matrix^-1 vector for a symmetric matrix, eigenvalues raised to `floor` times the largest."""
    try:
        values, vectors = np.linalg.eigh(matrix)
    except np.linalg.LinAlgError:
        raise Breakdown from None
    values = np.maximum(values, floor * values[-1])
    return np.asarray(vectors @ ((vectors.T @ vector) / values))
