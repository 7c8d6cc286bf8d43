"""The result of a market day: its figures, and the checks on it.

Payments are money, and comfort is in kelvin; only plans weigh them against each other, in their objective.
"""

from dataclasses import dataclass

import numpy as np
from numpy.typing import NDArray

from market.homes.home import Schedule
from market.units import NANO
from network.replay import Verified

Array = NDArray[np.float64]


@dataclass(frozen=True, slots=True, eq=False)
class HomeDayResult:
    """One home's day.

    Attributes
    ----------
    alone, trading : its plans without and with neighbours, for the same devices
    bill_nano : what the ledger charged for trades; positive pays
    rounding_bound : $, the most that rounding may cost the home
    trade_wh : (T,), positive buys
    """

    home: str
    alone: Schedule
    trading: Schedule
    bill_nano: int
    rounding_bound: float
    trade_wh: tuple[int, ...]

    @property
    def paid_alone(self) -> float:
        """The home's payment to its utility without neighbours, $."""
        return self.alone.payment

    @property
    def paid_trading(self) -> float:
        """The home's payments to its utility and its neighbours, $."""
        return self.trading.payment + self.bill_nano / NANO

    @property
    def gain(self) -> float:
        """The objective's improvement through trading, $.

        The home would not trade if this were below zero.
        """
        return self.alone.objective - self.trading.objective - self.bill_nano / NANO


@dataclass(frozen=True, slots=True)
class Residual:
    """Both residuals of one iteration: primal in kWh, dual in $."""

    iteration: int
    primal: float
    dual: float


@dataclass(frozen=True, slots=True)
class PlanningDay:
    """Planning off the ledger before the session; `exchanges` counts questions that every home answered."""

    homes: int
    rounds: int
    exchanges: int
    seconds: float


@dataclass(frozen=True, slots=True)
class LedgerDay:
    """Counts and hashes of the day's ledger, from its verification."""

    engine: str
    chain_id: str
    genesis_hash: str
    blocks: int
    transactions: int
    state_root: str

    @classmethod
    def of(cls, found: Verified, *, engine: str) -> "LedgerDay":
        """Return the figures of a verified ledger."""
        return cls(
            engine=engine,
            chain_id=found.chain_id,
            genesis_hash=found.genesis_hash.hex(),
            blocks=found.height,
            transactions=found.transactions,
            state_root=found.app_hash.hex(),
        )


@dataclass(frozen=True, slots=True)
class DayCheck:
    """A condition that must hold after a day, and whether it does."""

    name: str
    holds: bool
    detail: str


@dataclass(frozen=True, slots=True)
class DayResult:
    """The result of a simulated market day: each home's outcome, prices, and the central optimum.

    Attributes
    ----------
    slot_start_s : when the day of the data began, Unix seconds
    price, grid_price, feed_in_price : (T,), $/kWh: between neighbours, from the utility, and what that pays
    neighbour_charge : (T,), $/kWh that the utility charges on energy from neighbours, such as its grid fee
    optimum : of one solver that knows all homes: the least that the objectives can sum to
    paid_at_optimum : what homes would pay then, $
    before_rounding : the sum of the objectives before trades became whole watt-hours
    planning : None unless the session started from a plan made off the ledger
    """

    community: str
    description: str
    synthetic: bool
    slot_start_s: int
    slot_s: int
    homes: tuple[HomeDayResult, ...]
    price: Array
    grid_price: Array
    feed_in_price: Array
    neighbour_charge: Array
    residuals: tuple[Residual, ...]
    optimum: float
    paid_at_optimum: float
    before_rounding: float
    ledger: LedgerDay
    seconds: float
    planning: PlanningDay | None = None
    checks: tuple[DayCheck, ...] = ()

    @property
    def iterations(self) -> int:
        """How many iterations the session took."""
        return len(self.residuals)

    @property
    def paid_alone(self) -> float:
        """The total payment of all homes without neighbours, $."""
        return sum(home.paid_alone for home in self.homes)

    @property
    def paid_trading(self) -> float:
        """The total payment of all homes with trading, $."""
        return sum(home.paid_trading for home in self.homes)

    @property
    def possible_gain(self) -> float:
        """By how much the optimum is better than the homes' objectives without neighbours, $."""
        return sum(home.alone.objective for home in self.homes) - self.optimum

    @property
    def traded(self) -> NDArray[np.bool_]:
        """In which slots neighbours traded, (T,)."""
        return np.asarray(np.any([home.trade_wh for home in self.homes], axis=0))

    @property
    def failed(self) -> tuple[DayCheck, ...]:
        """The checks that do not hold."""
        return tuple(check for check in self.checks if not check.holds)


BEFORE_ROUNDING = 1e-3
"""Largest distance of the community's objective from the optimum, as a share of the possible gain."""
SOLVER_ERROR = 1e-6
"""The relative distance that is allowed even if there is nothing to gain."""
ROUNDING_PER_SLOT = 2e-5
"""Allowed extra cost from rounding to whole Wh, $ per home and slot: about the price of 0.1 Wh."""


def check_day(day: DayResult) -> tuple[DayCheck, ...]:
    """Return all checks with their figures."""
    after_rounding = sum(home.trading.objective + home.bill_nano / NANO for home in day.homes)
    before_limit = max(BEFORE_ROUNDING * day.possible_gain, SOLVER_ERROR * max(abs(day.optimum), 1.0))
    return (
        _near_optimum("optimal before rounding", day, day.before_rounding, before_limit),
        _near_optimum(
            "optimal after rounding", day, after_rounding, ROUNDING_PER_SLOT * len(day.homes) * len(day.price)
        ),
        _bills_balance(day),
        _energy_balances(day),
        _nobody_loses(day),
        DayCheck("ledger verified", holds=True, detail=f"all {day.ledger.blocks} blocks, executed again"),
    )


def _near_optimum(name: str, day: DayResult, objective: float, limit: float) -> DayCheck:
    gap = abs(objective - day.optimum)
    detail = f"objective {objective:.6f}, optimum {day.optimum:.6f}, apart {gap:.1e}"
    return DayCheck(name, gap <= limit, f"{detail} of a possible gain of {day.possible_gain:z.4f}")


def _bills_balance(day: DayResult) -> DayCheck:
    total = sum(home.bill_nano for home in day.homes)
    return DayCheck("bills balance", total == 0, f"they sum to {total} nano")


def _energy_balances(day: DayResult) -> DayCheck:
    unbalanced = sum(1 for slot in zip(*(home.trade_wh for home in day.homes), strict=True) if sum(slot))
    return DayCheck("energy balances", unbalanced == 0, f"{unbalanced} slots where sold is not bought")


def _nobody_loses(day: DayResult) -> DayCheck:
    worst = min(day.homes, key=lambda home: home.gain + home.rounding_bound)
    detail = (
        f"least gain {worst.gain:z.4f} $ ({worst.home}), comfort weighed as the home does; "
        f"rounding may cost {worst.rounding_bound:.4f} $"
    )
    return DayCheck("nobody loses", worst.gain >= -worst.rounding_bound, detail)
