"""The kinds of prices in the console's forms, each described once, and the parser of a typed price."""

from collections.abc import Callable
from decimal import Decimal
from typing import Final, NamedTuple

from market.office.cells import CellProblem
from market.storage.modes import BillingMode
from market.tariffs.charges import HIGHEST_CENTS, Discount, Fixed, JoiningFee, MeterFee, Rate, SharedFee
from market.tariffs.price_lines import INSIDE, PER_KWH, Price, PriceKey
from market.tariffs.times import Validity
from market.typed_numbers import CENTS, MONEY, PERCENT, parse_number

ZERO: Final = Decimal(0)


class Limits(NamedTuple):
    """The largest number that a field takes, its decimals, and the units that it may be typed with."""

    most: int
    decimals: int
    units: tuple[str, ...]


CENTS_PER_KWH = Limits(HIGHEST_CENTS, 4, CENTS)
PERCENTAGE = Limits(100, 2, PERCENT)
VAT_RATE = Limits(30, 3, PERCENT)
FEE: Final = Limits(1_000, 4, MONEY)


class PriceKind(NamedTuple):
    """A usual price, which has a cell of its own in the form.

    Attributes
    ----------
    part : the tariff's list that has its lines
    blank : makes a line without a price, given its name; None if a tariff always has a line
    is_offered : tells whether the markets of a billing mode have this price
    is_required : whether a treasurer's main form must have its cell
    is_for_all : whether it holds for the whole community, so that a further tariff cannot change it
    may_follow_grid : whether it can be a percentage of the grid price, where the market has one
    keeps_zero : whether a price of 0 keeps its line
    """

    cell: str
    part: str
    limits: Limits
    blank: Callable[[str], Validity] | None
    is_offered: Callable[[BillingMode], bool] = lambda _: True
    is_required: bool = False
    is_for_all: bool = False
    may_follow_grid: bool = False
    keeps_zero: bool = False


def _by_split(mode: BillingMode) -> bool:
    return mode.has_metering_points


def _rate(_name: str) -> Rate:
    return Rate(cents_per_kwh=ZERO)


ENERGY: Final = PriceKind(
    "energy_cents", "charges", CENTS_PER_KWH, None, is_required=True, may_follow_grid=True
)
GRID: Final = PriceKind("grid_cents", "grid_prices", CENTS_PER_KWH, _rate, _by_split, is_for_all=True)
MEMBER_FEE: Final = PriceKind("fee", "fixed", FEE, lambda name: Fixed(name=name), is_required=True)

KINDS: Final = (
    ENERGY,
    PriceKind(
        "feed_in_cents",
        "feed_in",
        CENTS_PER_KWH,
        _rate,
        is_required=True,
        may_follow_grid=True,
        keeps_zero=True,
    ),
    GRID,
    PriceKind(
        "discount_percent", "discounts", PERCENTAGE, lambda name: Discount(name=name, percent=ZERO), _by_split
    ),
    MEMBER_FEE,
    PriceKind("meter_fee", "meter_fees", FEE, lambda name: MeterFee(name=name), _by_split, is_required=True),
    PriceKind(
        "joining_fee",
        "joining_fees",
        Limits(1_000, 2, MONEY),
        lambda name: JoiningFee(name=name, amount=ZERO),
        _by_split,
        is_required=True,
    ),
    PriceKind(
        "shared_fee",
        "shared_fees",
        Limits(100_000, 2, MONEY),
        lambda name: SharedFee(name=name, per_month=ZERO),
        lambda mode: mode.has_treasurer,
        is_for_all=True,
    ),
)
"""In the order of the form."""

_BY_PART: Final = {each.part: each for each in KINDS}


def is_for_all(key: PriceKey) -> bool:
    """Tell whether only the main tariff can have a price; peak charges have no usual cell."""
    return key.part not in _BY_PART or _BY_PART[key.part].is_for_all


def may_follow_grid(key: PriceKey, mode: BillingMode) -> bool:
    """Tell whether a price can be a percentage of the grid price."""
    kind = _BY_PART.get(key.part)
    return key == INSIDE or bool(kind and kind.may_follow_grid and GRID.is_offered(mode))


def read_price(text: str, column: str, key: PriceKey, mode: BillingMode, *, is_signed: bool = False) -> Price:
    """Parse a price, such as `11,626`, or `80 %` of the grid price. May raise `CellProblem`."""
    if key.part in _BY_PART:
        limits = _BY_PART[key.part].limits
    else:
        limits = CENTS_PER_KWH if key.field == PER_KWH else FEE
    percent, sign, markup = (each.strip() for each in text.partition("%"))
    if sign and may_follow_grid(key, mode) and not (markup and key == INSIDE):
        amount = read_number(markup.removeprefix("+") or "0", column, limits, is_signed=True)
        return Price(amount, read_number(percent, column, PERCENTAGE))
    return Price(read_number(text, column, limits, is_signed=is_signed))


def read_number(cell: str, column: str, limits: Limits, *, is_signed: bool = False) -> Decimal:
    """Parse a number as people type it. May raise `CellProblem`."""
    number = parse_number(cell, decimals=limits.decimals, units=limits.units)
    least = -limits.most if is_signed else 0
    if number is None or not least <= number <= limits.most:
        raise CellProblem(
            "write a number from %(least)s to %(most)s, with at most %(decimals)s decimals",
            column,
            least=least,
            most=limits.most,
            decimals=limits.decimals,
        )
    return number
