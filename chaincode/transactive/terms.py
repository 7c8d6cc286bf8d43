"""The terms of a session, and the checks of a home's decision under them.

A decision has one number per slot (and partner), within the home's registered limit.
"""

from collections.abc import Sequence
from enum import StrEnum
from typing import Annotated, Literal, get_args

import msgspec
from msgspec import UNSET, Meta, UnsetType

from chaincode.api import Int64Array, InvalidArgument, Record
from chaincode.api.records import EnergyWh, TimeS, per_slot
from chaincode.api.versions import since
from chaincode.transactive import admm
from chaincode.transactive.errors import BeyondLimit, TooManyNumbers, WrongShape
from chaincode.transactive.rounding import NANO, NANO_KWH_PER_WH, own_wh

MIN_HOMES, MAX_HOMES = 2, 1_000
MAX_NUMBERS = {"exchange": 200_000, "pairwise": 90_000}
"""Maximum values in one iteration (`Terms.numbers`) for each form, which limits run time and record size."""

SessionSlotS = Literal[900, 1800, 3600]
SLOTS_S = get_args(SessionSlotS)
MAX_SLOTS = 672

MAX_SAVING_NANO = 10**18
"""The largest saving that a session lets a home declare: a thousand million of the currency."""

MAX_START_PRICE_PICO_PER_KWH = 10**15
"""The largest first dual price: 1,000 $/kWh."""

Tolerance = Annotated[int, Meta(ge=0, le=10**15)]
Waiting = Annotated[int, Meta(ge=1, le=7 * 86_400, description="duration, whole seconds")]


class Form(StrEnum):
    """Form of a home's decision: its net trade per slot, or one trade per partner and slot."""

    EXCHANGE = "exchange"
    PAIRWISE = "pairwise"


class RhoSchedule(StrEnum):
    """Schedule of the ADMM penalty rho in iteration k: constant, or rho_nano // k (Yang and Wang 2020)."""

    CONSTANT = "constant"
    PAPER = "paper"


class Billing(StrEnum):
    """Pricing of trades: each slot's dual price, prices fixed at opening, or a split of the savings.

    Under `bargaining` homes pay the dual price, and what they declare to save by it is split evenly.
    """

    CLEARING = "clearing"
    FIXED = "fixed"
    BARGAINING = "bargaining"


class Absent(StrEnum):
    """Treatment of a home that misses a deadline: it keeps its last decision, or trades nothing."""

    LAST = "last"
    ZERO = "zero"


class Terms(Record, frozen=True, kw_only=True):
    """The terms of a session: delivery slots, ADMM parameters, deadlines and billing.

    Fields
    ------
    form : whether a home decides on one net trade per slot, or on one trade per partner and slot
    rho_schedule : whether the penalty stays constant, or falls with each iteration
    billing : how the trades are priced
    slot_start_s, slot_s, slots : delivery, T half-open slots
    rho_nano : the ADMM penalty, in 1e-9 $/kWh^2
    relaxation_fifths : over-relaxation in fifths; 8 is 8/5, 5 is none, as in Yang and Wang (2020)
    primal_tolerance_nano_kwh, dual_tolerance_nano_per_kwh : an iteration that meets both is the last
    join_s, round_s, confirm_s : deadlines of joining, of an iteration, of a proposal
    start_price_pico_per_kwh : one or T; the first dual price, in pairwise form the price pi
    fixed_price_nano_per_wh : one or T under `fixed`, else empty
    price_cap_nano_per_wh : a price of money never passes it either way; collateral is limit times cap. The
        highest price that a home could pay the grid (energy plus peak price per slot hour) binds nobody.
    repair_limit_wh : the most that a later proposal may move a trade away from the first, per slot
    absent : how a home that misses the deadline of an iteration or a proposal counts
    deposit_nano_per_wh : the most that a home pays if it withdraws its trade, for each Wh that others take
        over; held at the price cap, so that the collateral covers it
    saving_limit_nano : under `bargaining` the most that a home may declare, locked with the rest; else 0
    metered : the session only plans a period of `metering`, and hands it the dual price; no trade is firm,
        nothing is locked, and no money moves
    """

    form: Form = Form.EXCHANGE
    slot_start_s: TimeS
    slot_s: SessionSlotS = 3600
    slots: Annotated[int, Meta(ge=1, le=MAX_SLOTS)]
    rho_schedule: RhoSchedule = RhoSchedule.CONSTANT
    rho_nano: Annotated[int, Meta(ge=1, le=10**12)]
    relaxation_fifths: Annotated[int, Meta(ge=5, le=10)] = 8
    primal_tolerance_nano_kwh: Tolerance
    dual_tolerance_nano_per_kwh: Tolerance
    max_iterations: Annotated[int, Meta(ge=1, le=10_000)]
    join_s: Waiting
    round_s: Waiting
    confirm_s: Waiting
    billing: Billing = Billing.CLEARING
    start_price_pico_per_kwh: Int64Array = msgspec.field(default_factory=lambda: Int64Array.zeros(1))
    fixed_price_nano_per_wh: Int64Array = msgspec.field(default_factory=lambda: Int64Array.zeros(0))
    price_cap_nano_per_wh: Annotated[int, Meta(ge=1, le=NANO)]
    repair_limit_wh: EnergyWh
    absent: Absent = Absent.LAST
    deposit_nano_per_wh: Annotated[int, Meta(ge=0, le=NANO)] = 100_000
    saving_limit_nano: Annotated[int, Meta(ge=0, le=MAX_SAVING_NANO)] = 0
    metered: Annotated[bool | UnsetType, since(2)] = UNSET

    def delivery(self) -> range:
        """Return when each slot begins, with a slot's length as the step."""
        return range(self.slot_start_s, self.slot_start_s + self.slot_s * self.slots, self.slot_s)

    def rho_at(self, iteration: int) -> int:
        """Return rho of an iteration, counted from 1."""
        return self.rho_nano // iteration if self.rho_schedule is RhoSchedule.PAPER else self.rho_nano

    def start_prices(self) -> list[int]:
        """Return the first dual price of every slot."""
        return per_slot(self.start_price_pico_per_kwh, self.slots)

    def fixed_prices(self) -> list[int]:
        """Return the price of every slot under `fixed`."""
        return per_slot(self.fixed_price_nano_per_wh, self.slots)

    def numbers(self, homes: int) -> int:
        """Return how many values N homes submit per iteration of T slots: N T, or pairwise N (N-1) T."""
        return homes * self.slots * (1 if self.form is Form.EXCHANGE else homes - 1)

    def withdrawal_nano_per_wh(self) -> int:
        """Return what a withdrawn Wh costs; the collateral always covers it."""
        return min(self.deposit_nano_per_wh, self.price_cap_nano_per_wh)

    def collateral_nano(self, limit_wh: int) -> int:
        """Return the most that a home can owe: its energy limit at the price cap, plus the saving limit."""
        if self.metered:
            return 0
        return self.slots * limit_wh * self.price_cap_nano_per_wh + self.saving_limit_nano


def check_terms(terms: Terms, *, homes: int) -> None:
    """Raise unless the terms fit together and an iteration is within `MAX_NUMBERS`.

    Raises
    ------
    TooManyNumbers, WrongShape, InvalidArgument : see their sentences
    """
    numbers = terms.numbers(homes)
    limit = MAX_NUMBERS[terms.form]
    if numbers > limit:
        raise TooManyNumbers(numbers=numbers, limit=limit)
    start = terms.start_price_pico_per_kwh
    _check_prices(start, terms, name="start_price_pico_per_kwh", limit=MAX_START_PRICE_PICO_PER_KWH)
    if terms.metered and terms.billing is not Billing.CLEARING:
        raise InvalidArgument(reason="a metered session bills nothing: leave billing out")
    if terms.billing is Billing.FIXED:
        cap = terms.price_cap_nano_per_wh
        _check_prices(terms.fixed_price_nano_per_wh, terms, name="fixed_price_nano_per_wh", limit=cap)
    elif len(terms.fixed_price_nano_per_wh):
        raise InvalidArgument(reason="fixed_price_nano_per_wh is for billing fixed: leave it out")
    if (terms.billing is Billing.BARGAINING) != (terms.saving_limit_nano > 0):
        raise InvalidArgument(reason="saving_limit_nano is for billing bargaining, which needs it above zero")
    if terms.rho_at(terms.max_iterations) == 0:
        raise InvalidArgument(
            reason="rho_nano // max_iterations is zero: raise rho_nano or lower max_iterations"
        )


def _check_prices(prices: Int64Array, terms: Terms, *, name: str, limit: int) -> None:
    if len(prices) not in (1, terms.slots):
        raise WrongShape(field=name, length=len(prices), needed=terms.slots)
    if max(map(abs, prices)) > limit:
        raise InvalidArgument(reason=f"{name} passes {limit}")


Numbers = Sequence[int]


def whole_decision(trades: Numbers, terms: Terms) -> list[int]:
    """Return a decision as net trades in whole Wh, rounded half up. These apply if the home refuses."""
    net = trades if terms.form is Form.EXCHANGE else admm.net_trades(trades, slots=terms.slots)
    return [own_wh(trade) for trade in net]


def check_decision(trades: Numbers, terms: Terms, *, limit_wh: int, homes: int) -> None:
    """Raise unless a decision has the right length, and each trade and net trade is within the limit.

    Raises
    ------
    WrongShape : not T numbers (pairwise: not (N-1) T)
    BeyondLimit : a number, or in pairwise form a slot's sum, exceeds the limit
    """
    exchange = terms.form is Form.EXCHANGE
    _check_length("trades_nano_kwh", trades, terms.slots if exchange else (homes - 1) * terms.slots)
    _check_limit(trades, limit_wh, terms.slots)
    if not exchange:
        _check_limit(admm.net_trades(trades, slots=terms.slots), limit_wh, terms.slots)


def check_start(trades: Numbers, terms: Terms, *, limit_wh: int) -> None:
    """Raise unless starting trades are empty or, in exchange form, one per slot and within the limit.

    Raises
    ------
    WrongShape : another number of them
    BeyondLimit : one exceeds the limit
    """
    if len(trades):
        _check_length("start_nano_kwh", trades, terms.slots if terms.form is Form.EXCHANGE else 0)
        _check_limit(trades, limit_wh, terms.slots)


def _check_length(field: str, trades: Numbers, needed: int) -> None:
    if len(trades) != needed:
        raise WrongShape(field=field, length=len(trades), needed=needed)


def _check_limit(trades: Numbers, limit_wh: int, slots: int) -> None:
    most = limit_wh * NANO_KWH_PER_WH
    if max(trades) > most or min(trades) < -most:
        beyond = next(at for at, trade in enumerate(trades) if abs(trade) > most)
        raise BeyondLimit(slot=beyond % slots, limit_wh=limit_wh)
