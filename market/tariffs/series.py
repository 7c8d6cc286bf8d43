"""Spot price series, and the units, limits and interval lengths that all price file readers share.

A series has a price for each quarter hour, in nano per Wh: an hour's price stands in it four times.
"""

import re
from collections.abc import Sequence
from datetime import UTC, tzinfo
from decimal import ROUND_HALF_UP, Decimal
from itertools import pairwise
from pathlib import Path
from typing import Final, NamedTuple

from market.local_time import local_time
from market.meter_files.tables.table import DataError
from market.tariffs.charges import CENT_PER_KWH, HIGHEST_CENTS
from market.tariffs.spot import QUARTER_S
from wattloom.messages import Message, day_and_time, message_of

STEPS_S: Final = (900, 1_800, 3_600)

PriceSeries = dict[int, int]
"""Nano per Wh, by the Unix second at which the quarter hour begins."""

PER_MWH: Final = 1_000
"""A price of 1 currency unit per MWh, in nano per Wh."""

COUPLED: Final = 1
"""The sequence number of the coupled day-ahead auction. In Germany and Austria, 2 is EXAA's earlier one."""

MAX_PRICES: Final = 4 * 24 * 366 * 10
"""Most quarter hours in one XML document or zip file: ten years. A few bytes can expand to any number."""

_UNIT: Final = re.compile(r"(?:(?<![a-z])(cents?|ct|euro|[a-z]{3})|([€£$]))[ _]?(?:/|per)[ _]?([mk])wh")
_SIGNS: Final = {"€": "EUR", "£": "GBP"}


class Wanted(NamedTuple):
    """Options for reading a price file; `zone` applies to times without one, `sequence` is the auction."""

    zone: tzinfo
    currency: str
    sequence: int = COUPLED


class PriceRow(NamedTuple):
    """One interval of a price file. `line` and `length_s` are None if unknown, and the price in a gap."""

    line: int | None
    start_s: int
    length_s: int | None
    nano_per_wh: int | None


def has_unit(text: str) -> bool:
    """Tell whether a text names the unit of a price."""
    return bool(_UNIT.search(text.lower()))


def unit_in(text: str, currency: str) -> int:
    """Return the unit that a text names, in nano per Wh; raise `ValueError` unless it is in `currency`."""
    if not (unit := _UNIT.search(text.lower())):
        raise ValueError(
            Message(
                "has the unit %(unit)s, not one such as %(currency)s/MWh",
                unit=repr(text[:20]),
                currency=currency,
            )
        )
    money = _SIGNS.get(unit[2], currency) if unit[2] else unit[1].upper().replace("EURO", "EUR")
    in_cents = money in ("CT", "CENT", "CENTS")
    if not in_cents and money != currency:
        raise ValueError(other_currency(money, currency))
    return PER_MWH * (1_000 if unit[3] == "k" else 1) // (100 if in_cents else 1)


def other_currency(stated: str, wanted: str) -> Message:
    """Return the problem that prices are not in the tariff's currency."""
    return Message("is in %(stated)s, the tariff in %(wanted)s", stated=stated, wanted=wanted)


def second_price(at_s: int) -> Message:
    """Return the problem that a quarter hour has two different prices."""
    return Message("gives a second price for %(time)s UTC", time=day_and_time(local_time(at_s, UTC)))


def to_nano(price: Decimal, unit: int) -> int:
    """Convert a price to nano per Wh, rounding half away from zero; raise `ValueError` beyond the limit."""
    if not price.is_finite() or price.copy_abs() > HIGHEST_CENTS * CENT_PER_KWH // unit:
        raise ValueError(
            Message("%(price)s is beyond %(highest)s cents per kWh", price=price, highest=HIGHEST_CENTS)
        )
    return int((price * unit).to_integral_value(ROUND_HALF_UP))


def put(series: PriceSeries, start_s: int, end_s: int, nano_per_wh: int) -> None:
    """Set the price of a time range; raise `ValueError` if part of it already has a different price."""
    for at_s in range(start_s, end_s, QUARTER_S):
        if series.setdefault(at_s, nano_per_wh) != nano_per_wh:
            raise ValueError(second_price(at_s))


def series_of(file: Path, rows: Sequence[PriceRow], zone: tzinfo) -> PriceSeries:
    """Build a price series from rows; a row without a length gets the shortest interval of its day.

    Raises
    ------
    DataError : a row is no interval of an exchange, or contradicts another
    """
    steps_s = {} if all(row.length_s for row in rows) else _steps_s(rows, zone)
    series = PriceSeries()
    for line, start_s, length_s, price in rows:
        lasts_s = length_s or steps_s.get(local_time(start_s, zone).toordinal(), QUARTER_S)
        if lasts_s not in STEPS_S or start_s % QUARTER_S:
            problem = Message("is not an interval of 15, 30 or 60 minutes that begins at a quarter hour")
            if not line:
                problem = Message(
                    "the entry of %(time)s UTC is not an interval of 15, 30 or 60 minutes that begins at a "
                    "quarter hour",
                    time=day_and_time(local_time(start_s, UTC)),
                )
            raise DataError(
                file=file, line=line, problem=problem, remedy=Message("give a row for each interval")
            )
        try:
            if price is not None:
                put(series, start_s, start_s + lasts_s, price)
        except ValueError as error:
            remedy = Message("leave one, of one bidding zone")
            raise DataError(file=file, line=line, problem=message_of(error), remedy=remedy) from error
    return series


def _steps_s(rows: Sequence[PriceRow], zone: tzinfo) -> dict[int, int]:
    """Return the shortest interval of each local day; exchanges switched to quarter hours at midnight."""
    days = ((local_time(start_s, zone).toordinal(), start_s) for start_s in {row.start_s for row in rows})
    steps_s: dict[int, int] = {}
    for (day, start_s), (next_day, next_s) in pairwise(sorted(days)):
        if day == next_day:
            steps_s[day] = min(steps_s.get(day, 3_600), next_s - start_s)
    return steps_s
