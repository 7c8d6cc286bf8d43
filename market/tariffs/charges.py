"""The lines of a tariff: prices per kWh, peak demand charges and fixed charges.

Files state cents per kWh as publishers do; here a price is a whole number of nano per Wh, so energy times
price is exact.
"""

from collections import defaultdict
from collections.abc import Iterable, Sequence
from datetime import date
from decimal import Decimal
from enum import StrEnum
from typing import Annotated, ClassVar, Literal

import msgspec
import numpy as np
from msgspec import UNSET, Meta, UnsetType

from market.local_time import Ints
from market.tariffs.times import Bools, Calendar, TimeWindow, Validity
from wattloom.form import WrongField
from wattloom.messages import Message, join_messages

CENT_PER_KWH = 10_000
"""A price of one cent per kWh, in nano per Wh."""

FACTOR_PARTS = 10_000
"""A factor has four decimals."""

HIGHEST_CENTS = 10_000
"""Largest absolute price, cents per kWh; a larger one is taken for a wrong unit."""


TIMES_OF_WEEK = ("months", "days", "hours")
SEASONS = Message("remove it. For a season, give the line valid_from and valid_until")

Name = Annotated[str, Meta(min_length=1, max_length=60)]
Percent = Annotated[Decimal, Meta(description="a number such as 80, without the % sign")]


class ChargePart(StrEnum):
    """The part of the invoice that a charge belongs to."""

    ENERGY = "energy"
    GRID = "grid"
    LEVY = "levy"
    DUTY = "duty"


class EnergyFrom(StrEnum):
    """The energy to which a charge applies: the utility's, neighbours', or both."""

    UTILITY = "utility"
    NEIGHBOURS = "neighbours"
    ANY = "any"


class Rate(TimeWindow, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """A price per kWh and when it holds.

    Fields
    ------
    cents_per_kwh : hundredths of the currency, with at most four decimals; may be negative
    spot_factor : makes the price this factor times the slot's spot price, plus `cents_per_kwh`
    grid_percent : makes the price this percentage of the tariff's `grid_prices`, plus `cents_per_kwh`
    """

    cents_per_kwh: Decimal
    spot_factor: Annotated[Decimal, Meta(description="a number such as 1 or 1.03")] | None = None
    grid_percent: Percent | UnsetType = UNSET

    def __post_init__(self) -> None:
        TimeWindow.__post_init__(self)
        whole_units("cents_per_kwh", self.cents_per_kwh, per_unit=CENT_PER_KWH, highest=HIGHEST_CENTS)
        if self.spot_factor is not None:
            whole_units("spot_factor", self.spot_factor, per_unit=FACTOR_PARTS, highest=5)
        if self.grid_percent is not UNSET:
            require_percent("grid_percent", self.grid_percent)
            if self.spot_factor is not None:
                raise WrongField("grid_percent", "cannot be combined with spot_factor; remove one of them")

    @property
    def nano_per_wh(self) -> int:
        """The price, or the markup on the spot price, exact."""
        return int(self.cents_per_kwh * CENT_PER_KWH)

    def prices(self, calendar: Calendar) -> Ints:
        """Return the price in each slot, (T,) nano per Wh; factor times spot price is rounded half up."""
        if self.grid_percent is not UNSET and calendar.grid is not None:
            return np.asarray(percent_of(calendar.grid, self.grid_percent) + self.nano_per_wh)
        if self.spot_factor is None or calendar.spot is None:
            return np.full_like(calendar.day, self.nano_per_wh)
        parts = int(self.spot_factor * FACTOR_PARTS) * calendar.spot
        return np.asarray((parts + FACTOR_PARTS // 2) // FACTOR_PARTS + self.nano_per_wh)


class Charge(Rate, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """A charge on each kWh drawn.

    Charges with different names add up. Among charges of one name, one with months, days or hours replaces
    the unrestricted one during those times.

    Fields
    ------
    name : the text on the invoice
    part : the section of the invoice in which the charge appears
    energy_from : the energy to which the charge applies
    """

    name: Name
    part: ChargePart
    energy_from: EnergyFrom


class Peak(Validity, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """A charge per kW of the month's highest draw at the meter.

    Fields
    ------
    name : the text on the invoice
    per_kw_month : whole units of the currency, with at most six decimals
    least_kw : the lowest power that is billed
    energy_from : with `utility`, energy from neighbours does not count
    interval_minutes : the peak is the highest mean power of such an interval by the clock. The default is 15
    """

    REFUSED_FIELDS: ClassVar = dict.fromkeys(
        TIMES_OF_WEEK,
        join_messages(
            [Message("a tariff cannot express a peak charge that counts only at certain times"), SEASONS]
        ),
    )

    name: Name
    per_kw_month: Decimal
    least_kw: Decimal = Decimal(0)
    energy_from: EnergyFrom = EnergyFrom.ANY
    interval_minutes: Literal[15, 30, 60] | UnsetType = UNSET

    def __post_init__(self) -> None:
        Validity.__post_init__(self)
        whole_units("per_kw_month", self.per_kw_month, per_unit=10**6, highest=1_000)
        whole_units("least_kw", self.least_kw, per_unit=1_000, highest=100)
        if self.energy_from is EnergyFrom.NEIGHBOURS:
            raise WrongField("energy_from", "is neighbours; write any, or utility")

    def interval_s(self, measured_s: int) -> int:
        """Return the interval by which energy in steps of `measured_s` is billed: the longer of the two."""
        return max(60 * (self.interval_minutes or 0), measured_s)

    def is_finer_than(self, measured_s: int) -> bool:
        """Tell whether energy in steps of `measured_s` cannot show the peak that the tariff means."""
        return 60 * (self.interval_minutes or 15) < measured_s


def exempts_neighbours(peaks: Iterable[Peak]) -> bool:
    """Tell whether a month's peak charges count only the utility's energy. A market's agree in that."""
    return any(peak.energy_from is EnergyFrom.UTILITY for peak in peaks)


class Fixed(Validity, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """A standing charge, per month or per day.

    Fields
    ------
    name : the text on the invoice
    per_month : whole units of the currency for each month, with at most six decimals
    per_day : the same for each day
    """

    REFUSED_FIELDS: ClassVar = dict.fromkeys(
        TIMES_OF_WEEK,
        join_messages(
            [Message("a tariff cannot express a standing charge that is due only at certain times"), SEASONS]
        ),
    )

    name: Name
    per_month: Decimal = Decimal(0)
    per_day: Decimal = Decimal(0)

    def __post_init__(self) -> None:
        Validity.__post_init__(self)
        for field in ("per_month", "per_day"):
            whole_units(field, getattr(self, field), per_unit=10**6, highest=10_000)


class MeterFee(Fixed, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """A standing charge of each metering point, or of each with one `direction`."""

    direction: Literal["consumption", "generation"] | None = None


class JoiningFee(Validity, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """A one-time fee for each member whose first day falls within the fee's validity."""

    name: Name
    amount: Decimal

    def __post_init__(self) -> None:
        Validity.__post_init__(self)
        whole_units("amount", self.amount, per_unit=100, highest=10_000)


class SharedFee(Validity, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """One fee for the whole community, which is split among the members by their days in each month."""

    name: Name
    per_month: Decimal

    def __post_init__(self) -> None:
        Validity.__post_init__(self)
        whole_units("per_month", self.per_month, per_unit=100, highest=100_000)


class Discount(Validity, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """A percentage that the invoice takes off the price of received energy."""

    name: Name
    percent: Percent

    def __post_init__(self) -> None:
        Validity.__post_init__(self)
        require_percent("percent", self.percent)


Discounts = Annotated[tuple[Discount, ...], Meta(max_length=50)]
MeterFees = Annotated[tuple[MeterFee, ...], Meta(max_length=50)]
JoiningFees = Annotated[tuple[JoiningFee, ...], Meta(max_length=50)]


class NamedTariff(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """The prices of some homes or metering points; each list that it has replaces the main tariff's.

    Fields
    ------
    name : the name by which homes choose it
    shares : with `false`, its homes stay outside the market. With `true`, they take part even if its prices
        would keep them outside
    outside, added_on : set in a market's history, to the days on which it did not share, and to the first day
        that was opened with it
    """

    name: Name
    charges: Annotated[tuple[Charge, ...], Meta(min_length=1, max_length=500)] | UnsetType = UNSET
    feed_in: Annotated[tuple[Rate, ...], Meta(max_length=500)] | UnsetType = UNSET
    peak: Annotated[tuple[Peak, ...], Meta(max_length=50)] | UnsetType = UNSET
    fixed: Annotated[tuple[Fixed, ...], Meta(max_length=50)] | UnsetType = UNSET
    meter_fees: MeterFees | UnsetType = UNSET
    joining_fees: JoiningFees | UnsetType = UNSET
    discounts: Discounts | UnsetType = UNSET
    shares: bool | UnsetType = UNSET
    outside: tuple[Validity, ...] | UnsetType = UNSET
    added_on: date | UnsetType = UNSET

    def lists(self) -> dict[str, tuple[Validity, ...]]:
        """Return the lists of lines that it has, by their field's name."""
        parts = ("charges", "feed_in", "peak", "fixed", "meter_fees", "joining_fees", "discounts")
        return {part: lines for part in parts if (lines := getattr(self, part)) is not UNSET}

    def shares_on(self, day: date) -> bool:
        """Tell whether its homes take part in the market on a day."""
        return self.shares is not False and not any(
            span.covers(day.toordinal()) for span in self.outside or ()
        )

    def narrows(self, day: date) -> bool:
        """Tell whether its prices count for those with which a day is opened."""
        return self.shares_on(day) and (self.added_on or day) <= day


def whole_units(field: str, value: Decimal, *, per_unit: int, highest: int) -> None:
    """Raise `WrongField` unless a price is within its limit and a whole number of the smallest units."""
    if not value.is_finite() or abs(value) > highest:
        raise WrongField(
            field,
            "is %(value)s; write a number up to %(highest)s, in the unit that the name says",
            value=value,
            highest=highest,
        )
    if value * per_unit % 1:
        raise WrongField(
            field, "is %(value)s; write at most %(count)s decimals", value=value, count=len(str(per_unit)) - 1
        )


def require_percent(field: str, percent: Decimal) -> None:
    """Raise `WrongField` unless a percentage is from 0 to 100, and has at most two decimals."""
    if not percent.is_finite() or not 0 <= percent <= 100:
        raise WrongField(field, "is %(percent)s; write a percentage from 0 to 100", percent=percent)
    whole_units(field, percent, per_unit=100, highest=100)


def percent_of(nano_per_wh: Ints, percent: Decimal) -> Ints:
    """Return a percentage of prices, rounded half up to four decimals of a cent."""
    return np.asarray((int(percent * 100) * nano_per_wh + 5_000) // 10_000)


def by_name(charges: Iterable[Charge]) -> list[list[Charge]]:
    """Group the charges that replace each other: those with the same name and energy source."""
    groups = defaultdict[tuple[str, EnergyFrom], list[Charge]](list)
    for charge in charges:
        groups[charge.name, charge.energy_from].append(charge)
    return list(groups.values())


def times_of(rates: Sequence[Rate], calendar: Calendar) -> list[Bools]:
    """Return the slots in which each rate applies, (T,); a rate with a time window overrides one without.

    Windows that overlap have the same price, which is due once: under the first of them.
    """
    due = [rate.holds(calendar) for rate in rates]
    taken = np.zeros(calendar.day.size, dtype=bool)
    for at in sorted(range(len(rates)), key=lambda at: not rates[at].part_of_week):
        due[at] &= ~taken
        taken |= due[at]
    return due


def sum_of_rates(groups: Iterable[Sequence[Rate]], calendar: Calendar) -> Ints:
    """Return the total price of all groups of rates in each slot, (T,), nano per Wh."""
    total = np.zeros(calendar.day.size, dtype=np.int64)
    first = int(calendar.day.min(initial=2**31))
    last = int(calendar.day.max(initial=0))
    for group in groups:
        rates = [rate for rate in group if rate.first <= last and first < rate.end]
        for rate, due in zip(rates, times_of(rates, calendar), strict=True):
            total += rate.prices(calendar) * due
    return total
