"""The homes' side of second-order coordination, with all homes in one process."""

from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass

import numpy as np

from market.homes.batch.batches import KktBatch
from market.homes.checks import FloatArray, SolveFailed
from market.homes.community_solver import CommunitySolver
from market.homes.home import Home
from market.homes.solver import HomeSolver
from market.second_order import interior_point
from market.second_order.coordinator import CoordinationResult, coordinate
from market.second_order.interior_point import InteriorPoint
from market.second_order.questions import (
    DEFAULT_SETTINGS,
    Breakdown,
    CoordinationSettings,
    Parts,
    QuestionKind,
    answer_fields,
    upper_triangles,
)
from wattloom.processes import check_stop

MAX_SHARE = 0.9995
"""Maximum step length of a home, as a share of the distance to its nearest bound."""


class HomeGroup:
    """N homes of one structure; every part of an answer has one row per home.

    Attributes
    ----------
    trade_kwh : (N, T), of the last answer; not-a-number for a home that has none
    anchor_kwh : (N, T), what the last round of exchange ADMM held trades to
    """

    def __init__(self, homes: Sequence[HomeSolver], settings: CoordinationSettings) -> None:
        self._kkt = KktBatch([home.standard for home in homes])
        self._solvers = homes
        self._exchange = CommunitySolver(homes)
        self._settings = settings
        self._point = InteriorPoint(self._kkt)
        self._price = np.zeros(self._kkt.trade.size)
        self.trade_kwh = self._point.trade_kwh
        self.anchor_kwh = np.zeros_like(self.trade_kwh)

    def answer(self, kind: QuestionKind, parts: Parts) -> Parts:
        """Return the homes' answers by part; see `answer_fields`."""
        match kind:
            case QuestionKind.START:
                return self._start(parts["price"], float(parts["barrier"][0]))
            case QuestionKind.MOVE:
                return self._move(parts["change"], float(parts["target"][0]))
            case QuestionKind.CHECK:
                return self._iterate(**parts) | self._sensitivities(parts["rho"])
            case QuestionKind.ITERATE:
                return self._iterate(**parts)

    def _start(self, price: FloatArray, barrier: float) -> Parts:
        self._price = price
        interior_point.move_to_central_path(self._point, price, barrier, self._settings.proximal_rho)
        answer = self._linearised(np.zeros((len(self.trade_kwh), 1)))
        self.anchor_kwh = np.zeros_like(self.trade_kwh)
        return answer

    def _move(self, change: FloatArray, target: float) -> Parts:
        point = self._point
        step = interior_point.corrected_step(point, change, target)
        barrier = point.complementarity / point.inequalities
        share = np.clip(1.0 - 1e2 * barrier, self._settings.boundary_share, MAX_SHARE)[:, None]
        length = np.minimum(1.0, share * point.reach(step))
        point.move(step, length)
        self._price = self._price + change
        return self._linearised(length)

    def _linearised(self, length: FloatArray) -> Parts:
        """Linearise at the current point, and return the effect of a step from there."""
        point = self._point
        point.linearise(self._price, anchor=point.trade_kwh, rho=self._settings.proximal_rho)
        self.anchor_kwh = self.trade_kwh = point.trade_kwh
        return {
            "trade": self.trade_kwh,
            "newton": point.trades(point.step(0.0, 0.0)),
            "centring": point.centring(),
            "complementarity": point.complementarity[:, None],
            "inequalities": np.full_like(length, point.inequalities),
            "length": length,
            "sensitivity": upper_triangles(point.sensitivity()),
        }

    def _iterate(
        self, price: FloatArray, shift: FloatArray, relaxation: FloatArray, rho: FloatArray
    ) -> Parts:
        """Answer a round of exchange ADMM: move the anchors, whose sum is then zero, and solve."""
        self.anchor_kwh = relaxation * self.trade_kwh + (1.0 - relaxation) * self.anchor_kwh - shift
        try:
            self.trade_kwh = self._exchange.solve_exchange(price, self.anchor_kwh, float(rho[0]))
        except SolveFailed:
            self.trade_kwh = np.full_like(self.anchor_kwh, np.nan)  # stays so for the homes that fail
            for row, solver in enumerate(self._solvers):
                with suppress(SolveFailed):
                    self.trade_kwh[row] = solver.solve_exchange(price, self.anchor_kwh[row], float(rho[0]))
        return {
            "trade": self.trade_kwh,
            "moved": ((self.trade_kwh - self.anchor_kwh) ** 2).sum(axis=1, keepdims=True),
        }

    def _sensitivities(self, rho: FloatArray) -> Parts:
        """Return how the last trades depend on prices, and on anchors that follow the trades."""
        sensitivity = self._exchange.sensitivity()
        # Safe, because the sensitivity only guides the next step.
        sensitivity[~np.isfinite(sensitivity).all(axis=(1, 2))] = 0.0
        moved = self.trade_kwh - self.anchor_kwh
        return {
            "pulled": rho * np.einsum("nij,nj->ni", sensitivity, moved),
            "sensitivity": upper_triangles(sensitivity),
        }


class Homes:
    """A community's homes in one process; homes of one structure are solved together."""

    def __init__(self, homes: Sequence[Home], settings: CoordinationSettings = DEFAULT_SETTINGS) -> None:
        self.slots = homes[0].slots
        self.count = len(homes)
        alike: dict[bytes, list[tuple[int, HomeSolver]]] = {}
        for index, solver in enumerate(map(HomeSolver, homes)):
            alike.setdefault(solver.standard.structure, []).append((index, solver))
        self._groups = [
            (
                np.array([index for index, _ in members]),
                HomeGroup([solver for _, solver in members], settings),
            )
            for members in alike.values()
        ]

    @property
    def trade_kwh(self) -> FloatArray:
        """The trades of the last answer, (N, T), kWh; positive buys."""
        trades = np.empty((self.count, self.slots))
        for indices, group in self._groups:
            trades[indices] = group.trade_kwh
        return trades

    @property
    def anchor_kwh(self) -> FloatArray:
        """The anchors of the last round of exchange ADMM, (N, T), kWh."""
        anchors = np.empty((self.count, self.slots))
        for indices, group in self._groups:
            anchors[indices] = group.anchor_kwh
        return anchors

    def total(self, kind: QuestionKind, parts: Parts) -> Parts:
        """Return the sums of all homes' answers to a question, by part.

        Raises
        ------
        Breakdown : a home's answer is not finite
        """
        fields = answer_fields(kind, self.slots)
        ends = np.cumsum(list(fields.values()))
        answers = np.empty((self.count, ends[-1]))
        with np.errstate(all="ignore"):  # results that are not finite are refused below
            for indices, group in self._groups:
                found = group.answer(kind, parts)
                answers[indices] = np.concatenate([found[name] for name in fields], axis=1)
            sums = answers.sum(axis=0)
        if not np.isfinite(sums).all():
            raise Breakdown
        return dict(zip(fields, np.split(sums, ends[:-1]), strict=True))


Observer = Callable[[QuestionKind, FloatArray], None]
"""Called after each round with its kind and all trades (N, T)."""


@dataclass(frozen=True, slots=True, eq=False)
class ClearedTrades:
    """Trades (N, T), kWh, whose columns sum to zero, and how they were found."""

    trade_kwh: FloatArray
    outcome: CoordinationResult


def run_in_process(
    homes: Homes | Sequence[Home],
    settings: CoordinationSettings = DEFAULT_SETTINGS,
    *,
    observe: Observer | None = None,
) -> ClearedTrades:
    """Coordinate homes in one process, and share the small final imbalance evenly among them.

    Raises
    ------
    NotConverged : not even exchange ADMM met the tolerance
    """
    sides = homes if isinstance(homes, Homes) else Homes(homes, settings)

    def ask(kind: QuestionKind, parts: Parts) -> Parts:
        check_stop()
        sums = sides.total(kind, parts)
        if observe is not None:
            observe(kind, sides.trade_kwh)
        return sums

    outcome = coordinate(ask, sides.slots, sides.count, settings)
    trade_kwh = sides.trade_kwh
    return ClearedTrades(trade_kwh=trade_kwh - trade_kwh.mean(axis=0), outcome=outcome)
