"""A utility's tariff: what a kilowatt-hour from the utility or from a neighbour costs, and when.

Prices are without VAT, which stands on the invoice alone.
"""

from calendar import monthrange
from collections.abc import Container, Iterable, Iterator, Sequence
from copy import copy
from dataclasses import dataclass, replace
from datetime import date, tzinfo
from decimal import Decimal
from typing import Annotated

import msgspec
import numpy as np
from msgspec import UNSET, Meta, UnsetType

from market.local_time import Ints, UnknownTimeZone, day_start_s, time_zone
from market.tariffs.admission import Admission
from market.tariffs.charges import (
    CENT_PER_KWH,
    HIGHEST_CENTS,
    Charge,
    ChargePart,
    Discounts,
    EnergyFrom,
    Fixed,
    JoiningFees,
    MeterFees,
    NamedTariff,
    Peak,
    Rate,
    SharedFee,
    by_name,
    sum_of_rates,
    whole_units,
)
from market.tariffs.earlier_values import require_rising
from market.tariffs.errors import NoPrice as NoPrice
from market.tariffs.errors import TariffError as TariffError
from market.tariffs.spot import Spot, SpotPrices, in_slots
from market.tariffs.times import DAY_NAMES, Calendar, TimeWindow, Validity, first_time
from wattloom.form import WrongField
from wattloom.messages import Message, Remedy, message_of


@dataclass(frozen=True, slots=True, eq=False)
class SlotPrices:
    """Energy prices in each slot, (T,) each, nano per Wh without VAT.

    Attributes
    ----------
    utility : a Wh from the utility with all that is charged on it
    neighbours : what is charged on a neighbour's Wh, besides the neighbour's own price
    feed_in : what the utility pays for a Wh; zero where it pays nothing
    """

    utility: Ints
    neighbours: Ints
    feed_in: Ints


PRICES_PAGE = "office.prices.show"
"""The page on which a treasurer mends a tariff."""


class EarlierVat(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """A rate of VAT that holds up to the last day of a month."""

    until: date
    percent: Annotated[Decimal, Meta(description="a number such as 20, without the % sign")]

    def __post_init__(self) -> None:
        whole_units("percent", self.percent, per_unit=1_000, highest=100)
        if self.percent < 0:
            raise WrongField(
                "percent", "is %(percent)s; write a percentage from 0 to 100", percent=self.percent
            )
        if self.until.day != monthrange(self.until.year, self.until.month)[1]:
            raise WrongField("until", "is %(until)s; write the last day of a month", until=self.until)


class Tariff(Validity, frozen=True, kw_only=True, forbid_unknown_fields=True, dict=True):
    """A utility's tariff: its charges to a home, and its payments for feed-in.

    Fields
    ------
    name : the tariff's name
    source : where its prices were published, and when
    currency : the code of the currency, such as `EUR`
    time_zone : the time zone of all days and hours, such as `Europe/Vienna`
    valid_from : the first day. A tariff that ends also has `valid_until`, its last day
    vat_percent : the VAT that the invoice adds to all charges
    charges : the prices of each kWh that a home draws
    feed_in : the prices of each kWh that a home feeds in. Without them, nothing is paid
    peak : the prices of each kW of a month's highest draw
    fixed : standing charges
    spot : the source of the prices that lines with a `spot_factor` follow
    bill_both_registers : whether import and export are billed in full, which is the default. With `false`,
        only their difference in each slot is billed
    meter_fees : under the official split, fees for each metering point
    joining_fees : under the official split, fees that each member pays once
    discounts : under the official split, percentages that are taken off the received energy
    shared_fees : in a market with a treasurer, fees that are split among all members
    grid_prices : the grid operator's prices, which are not billed, but which lines with `grid_percent` follow
    tariffs : further tariffs, which homes have by name
    earlier_vat : in a market with a treasurer, the rates that hold before `vat_percent` begins, oldest first
    includes_suppliers_vat : set once a community without VAT has entered the grid price that it really pays
    confirmed_cents : the prices that are meant, although they are very low or high, or the example's
    """

    name: Annotated[str, Meta(min_length=1, max_length=100)]
    source: Annotated[str, Meta(description="where the prices were published, and when")]
    currency: Annotated[str, Meta(pattern=r"\A[A-Z]{3}\Z", description="three capital letters such as EUR")]
    time_zone: Annotated[str, Meta(description="a time zone such as Europe/Vienna")]
    valid_from: date
    vat_percent: Annotated[Decimal, Meta(description="a number such as 20, without the % sign")]
    charges: Annotated[tuple[Charge, ...], Meta(min_length=1, max_length=500)]
    feed_in: Annotated[tuple[Rate, ...], Meta(max_length=500)] = ()
    peak: Annotated[tuple[Peak, ...], Meta(max_length=50)] = ()
    fixed: Annotated[tuple[Fixed, ...], Meta(max_length=50)] = ()
    spot: Spot | None = None
    bill_both_registers: bool | UnsetType = UNSET
    meter_fees: MeterFees | UnsetType = UNSET
    joining_fees: JoiningFees | UnsetType = UNSET
    discounts: Discounts | UnsetType = UNSET
    shared_fees: Annotated[tuple[SharedFee, ...], Meta(max_length=50)] | UnsetType = UNSET
    grid_prices: Annotated[tuple[Rate, ...], Meta(max_length=500)] | UnsetType = UNSET
    tariffs: Annotated[tuple[NamedTariff, ...], Meta(max_length=100)] | UnsetType = UNSET
    earlier_vat: Annotated[tuple[EarlierVat, ...], Meta(max_length=50)] | UnsetType = UNSET
    includes_suppliers_vat: bool | UnsetType = UNSET
    confirmed_cents: Annotated[tuple[Decimal, ...], Meta(max_length=500)] | UnsetType = UNSET

    def __post_init__(self) -> None:
        Validity.__post_init__(self)
        whole_units("vat_percent", self.vat_percent, per_unit=1_000, highest=100)
        for cents in self.confirmed_cents or ():
            whole_units("confirmed_cents", cents, per_unit=CENT_PER_KWH, highest=HIGHEST_CENTS)
        require_rising("earlier_vat", [each.until for each in self.earlier_vat or ()])
        try:
            time_zone(self.time_zone)
        except UnknownTimeZone as error:
            raise WrongField("time_zone", message_of(error)) from error
        for rates in by_name(self.charges):
            self._refuse_overlaps("charges", rates)
        self._refuse_overlaps("feed_in", self.feed_in)
        self._refuse_overlaps("grid_prices", self.grid_prices or ())
        self._require_energy()
        self._require_spot()

    @property
    def zone(self) -> tzinfo:
        """The time zone of the tariff's days and hours."""
        return time_zone(self.time_zone)

    @property
    def spot_prices(self) -> SpotPrices | None:
        """The source of spot prices; None: the fallback price holds on all days."""
        return vars(self).get("_spot_prices")

    def with_spot(self, prices: SpotPrices | None) -> "Tariff":
        """Return a copy that uses these spot prices.

        They are not a field, so are neither compared nor stored.
        """
        if self.spot is None:
            return self
        return self._with(_spot_prices=prices)

    def with_registers_stated(self) -> "Tariff":
        """Return the tariff for days that are not opened yet: it bills both registers unless it nets them.

        In a market's stored copies and in proofs, a missing field means netting, as it did when they were
        written. The default is therefore written out, which also lets earlier agents check their bills.
        """
        if self.bill_both_registers is not UNSET:
            return self
        stated = msgspec.structs.replace(self, bill_both_registers=True)
        return stated._with(**vars(self))  # noqa: SLF001 - it is a tariff too

    def with_holidays(self, holidays: Container[date]) -> "Tariff":
        """Return a copy in which these days have Sunday's prices. They are neither compared nor stored."""
        return self._with(_holidays=holidays)

    def with_admissions(self, admissions: Sequence[Admission]) -> "Tariff":
        """Return a copy in which a named tariff's prices count only on the days on which it was admitted."""
        named = []
        for each in self.tariffs or ():
            left_out = [it for it in admissions if it.leaves_out(each.name)]
            days = [Validity(valid_from=it.valid_from, valid_until=it.valid_until) for it in left_out]
            named.append(msgspec.structs.replace(each, outside=(*(each.outside or ()), *days) or UNSET))
        admitted = msgspec.structs.replace(self, tariffs=tuple(named)) if named else self
        return admitted._with(**vars(self) | {"_admissions": admissions})  # noqa: SLF001 - it is a tariff too

    def admission_on(self, day: date) -> Admission | None:
        """Return the admission of a day, if `with_admissions` was given one."""
        admissions: Sequence[Admission] = vars(self).get("_admissions", ())
        return next((each for each in reversed(admissions) if each.covers(day.toordinal())), None)

    def with_sources_of(self, other: "Tariff") -> "Tariff":
        """Return a copy that has another tariff's spot prices, holidays and admissions."""
        changed = copy(self)
        vars(changed).clear()
        vars(changed).update(vars(other))
        return changed

    def terms_on(self, days: Sequence[date]) -> list[object]:
        """Return its fields and all that is attached to it, for some days. May raise `TariffError`.

        Admissions grow with each day that a market opens, so only their values on these days are included.
        """
        admissions = map(self.admission_on, days)
        attached = vars(self) | {"_admissions": [each and each.undated() for each in admissions]}
        if self.spot_prices is not None:
            attached["_spot_prices"] = [self.spot_prices.of_day(day) for day in days]
        named = [
            (msgspec.structs.replace(each, outside=UNSET), [each.shares_on(day) for day in days])
            for each in self.tariffs or ()
        ]
        return [msgspec.structs.asdict(self) | {"tariffs": named}, attached]

    def _with(self, **attached: object) -> "Tariff":
        changed = copy(self)
        vars(changed).update(vars(self) | attached)
        return changed

    def vat_history(self) -> list[tuple[date, Decimal]]:
        """Return each rate of VAT with its last day; the newest holds until `date.max`."""
        return [
            *((each.until, each.percent) for each in self.earlier_vat or ()),
            (date.max, self.vat_percent),
        ]

    def vat_on(self, day: date) -> Decimal:
        """Return the rate of VAT of a day."""
        return next(percent for last, percent in self.vat_history() if day <= last)

    def taxed_as_on(self, day: date) -> "Tariff":
        """Return a tariff that has one day's rate of VAT on all days."""
        if not self.earlier_vat:
            return self
        taxed = msgspec.structs.replace(self, vat_percent=self.vat_on(day), earlier_vat=UNSET)
        return taxed._with(**vars(self))  # noqa: SLF001 - it is a tariff too

    def find(self, name: str) -> NamedTariff | None:
        """Return one of its `tariffs`, whatever the case of the name's letters."""
        return next((each for each in self.tariffs or () if each.name.casefold() == name.casefold()), None)

    def named(self, name: str) -> "Tariff":
        """Return this tariff with the prices of its named tariff `name`, if given. May raise `NoPrice`."""
        if not name:
            return self
        if (found := self.find(name)) is None:
            add = Remedy(
                "add it under tariffs, or correct the name", page=PRICES_PAGE, arguments={"new_tariff": name}
            )
            raise NoPrice("the tariff file has no tariff %(name)s", name=name, remedy=add)
        return Tariff(**msgspec.structs.asdict(self) | found.lists()).with_sources_of(self)

    def with_names(self) -> list[tuple[str, "Tariff"]]:
        """Return the main tariff under an empty name, and then each named one; none has further tariffs."""
        names = ("", *(each.name for each in self.tariffs or ()))
        plain = (msgspec.structs.replace(self.named(name), tariffs=UNSET) for name in names)
        return [(name, each.with_sources_of(self)) for name, each in zip(names, plain, strict=True)]

    def follows_spot(self, day: date) -> bool:
        """Tell whether a price of a day depends on the spot price, also in one of the named tariffs."""
        if self.spot is None:
            return False
        rates = [*self.charges, *self.feed_in]
        for named in self.tariffs or ():
            if (named.added_on or day) <= day:
                rates += [*(named.charges or ()), *(named.feed_in or ())]
        return any(rate.spot_factor is not None and rate.covers(day.toordinal()) for rate in rates)

    def calendar(self, starts_s: Sequence[int] | Ints) -> Calendar:
        """Return the local time of slots; raise `NoPrice` unless the tariff covers all of them."""
        found = self._local(starts_s)
        outside = np.flatnonzero((found.day < self.first) | (found.day >= self.end))
        if outside.size:
            day = date.fromordinal(int(found.day[outside[0]]))
            days: Message | date = self.valid_from
            if self.valid_until:
                days = Message("%(first)s until %(last)s", first=self.valid_from, last=self.valid_until)
            remedy = Remedy(
                "use the tariff of that day, or add its prices and move valid_until", page=PRICES_PAGE
            )
            raise NoPrice(
                "%(tariff)s holds from %(days)s, not on %(day)s",
                tariff=self.name,
                days=days,
                day=day,
                remedy=remedy,
            )
        return self._with_grid_prices(self._with_spot_prices(found, starts_s, exact=True))

    def nearest(self, starts_s: Sequence[int] | Ints) -> Calendar:
        """Return the slots' local time for planning; days outside the tariff become its nearest day."""
        found = self._with_spot_prices(self._local(starts_s), starts_s, exact=False)
        return replace(found, day=np.clip(found.day, self.first, self.end - 1))

    def assumed_on(self, calendar: Calendar) -> Calendar:
        """Return the calendar with all days set to the tariff's last change, so its newest prices apply."""
        return replace(calendar, day=np.full_like(calendar.day, self.changes()[-1]))

    def prices(self, starts_s: Sequence[int] | Ints) -> SlotPrices:
        """Return the prices of slots that begin at these Unix seconds; a slot has the price of its beginning.

        Raises
        ------
        NoPrice : the tariff does not cover one of them
        """
        return self.prices_at(self.calendar(starts_s))

    def prices_at(self, calendar: Calendar) -> SlotPrices:
        """Return the prices of slots within the tariff's time."""
        if self.spot is not None and calendar.spot is None:
            calendar = replace(calendar, spot=np.full_like(calendar.day, self.spot.fallback_nano_per_wh))
        groups = by_name(self.charges)
        calendar = self._with_grid_prices(calendar)
        utility, neighbours = (
            sum_of_rates([rates for rates in groups if rates[0].energy_from in sources], calendar)
            for sources in ((EnergyFrom.UTILITY, EnergyFrom.ANY), (EnergyFrom.NEIGHBOURS, EnergyFrom.ANY))
        )
        return SlotPrices(utility, neighbours, sum_of_rates([self.feed_in], calendar))

    def require_same_past(self, earlier: "Tariff", *, until: date) -> None:
        """Raise `TariffError` if a day before `until` would be billed otherwise than by an earlier tariff."""
        first = max(self.first, earlier.first)
        end = min(self.end, earlier.end, until.toordinal())
        for day in sorted({first, *self.changes(), *earlier.changes()}):
            if first <= day < end and self.lines_on(day) != earlier.lines_on(day):
                problem = Message(
                    "%(tariff)s changes what was due on %(day)s; leave the old lines, and give new ones a "
                    "valid_from that is still to come",
                    tariff=self.name,
                    day=date.fromordinal(day),
                )
                raise TariffError(problem)

    def lines_on(self, day: int) -> tuple[object, ...]:
        """Return all terms that determine a day's bill, for comparison."""
        lines = ((part, line) for part in ALL_LINES for line in getattr(self, part) or ())
        current = {(part, line.undated()) for part, line in lines if line.covers(day)}
        is_hourly = self.spot is not None and self.spot.hourly and self.follows_spot(date.fromordinal(day))
        vat_percent = self.vat_on(date.fromordinal(day))
        states_netting = self.bill_both_registers is False
        named = {
            (each.name, part, line.undated())
            for each in self.tariffs or ()
            for part, own in each.lists().items()
            for line in own
            if line.covers(day)
        }
        return self.time_zone, self.currency, vat_percent, current, is_hourly, states_netting, named

    def peaks_in_month(self, day: date, *, since: date = date.min) -> list[Peak]:
        """Return the peak charges in the month of `day`: those of the month's first day from `since` on."""
        first = max(day.replace(day=1), self.valid_from, since)
        return [peak for peak in self.peak if peak.covers(first.toordinal())]

    def changes(self, spans: Iterable[Validity] | None = None) -> list[int]:
        """Return the tariff's first day, and each day on which a line (or one of `spans`) starts or stops."""
        if spans is None:
            named = (line for each in self.tariffs or () for own in each.lists().values() for line in own)
            spans = (*self.charges, *self.feed_in, *self.peak, *self.fixed, *named)
        days = {day for span in spans for day in (span.first, span.end) if self.first < day < self.end}
        return sorted({self.first, *days})

    def _local(self, starts_s: Sequence[int] | Ints) -> Calendar:
        found = Calendar.of(starts_s, self.zone)
        if (holidays := vars(self).get("_holidays")) is None:
            return found
        days = [day for day in np.unique(found.day).tolist() if date.fromordinal(day) in holidays]
        return replace(
            found, weekday=np.where(np.isin(found.day, days), DAY_NAMES.index("sunday"), found.weekday)
        )

    def _with_spot_prices(self, found: Calendar, starts_s: Sequence[int] | Ints, *, exact: bool) -> Calendar:
        """Add the slots' spot prices: those that are billed, or those that plans assume."""
        if self.spot is None:
            return found
        starts = np.asarray(starts_s)
        known = self.spot_prices
        slot_s = int(np.diff(starts).min(initial=3_600)) if starts.size > 1 else 0
        spot = np.full_like(found.day, self.spot.fallback_nano_per_wh)
        for day in map(date.fromordinal, np.unique(found.day).tolist()):
            if known is not None and self.follows_spot(day):
                prices = known.of_day(day) if exact else known.expected(day)
                slots = found.day == day.toordinal()
                if prices is not None:
                    spot[slots] = in_slots(prices, starts[slots] - day_start_s(day, self.zone), slot_s)
        return replace(found, spot=spot)

    def _with_grid_prices(self, calendar: Calendar) -> Calendar:
        """Add the slots' grid prices; raise `NoPrice` if a line needs one that is missing."""
        following = [rate for rate in (*self.charges, *self.feed_in) if rate.grid_percent is not UNSET]
        if not following:
            return calendar
        lacking = np.any([rate.holds(calendar) for rate in following], axis=0)
        for rate in self.grid_prices or ():
            lacking &= ~rate.holds(calendar)
        if lacking.any():
            day = date.fromordinal(int(calendar.day[lacking][0]))
            add = Remedy("add it under grid_prices", page=PRICES_PAGE)
            raise NoPrice("%(tariff)s has no grid price on %(day)s", tariff=self.name, day=day, remedy=add)
        return replace(calendar, grid=sum_of_rates([self.grid_prices or ()], calendar))

    def _require_spot(self) -> None:
        for part in ("charges", "feed_in"):
            for at, line in enumerate(getattr(self, part)):
                if line.spot_factor is not None and self.spot is None:
                    problem = Message(
                        "has no prices to follow; add a section such as "
                        "spot: {prices: prices.csv, fallback_cents_per_kwh: 10}"
                    )
                    raise WrongField((part, at, "spot_factor"), problem)
                if (
                    line.spot_factor is not None
                    and part == "charges"
                    and line.energy_from is not EnergyFrom.UTILITY
                ):
                    problem = Message("is for the utility's energy alone; write energy_from: utility")
                    raise WrongField((part, at, "spot_factor"), problem)

    def _refuse_overlaps(self, part: str, rates: Sequence[Rate]) -> None:
        """Refuse overlapping lines that replace each other, except time windows with the same price."""
        if (pair := min(_overlaps(rates, self), default=None)) is None:
            return
        one, other = (rates[at] for at in pair)
        day = date.fromordinal(max(self.first, one.first, other.first))
        if one.part_of_week:
            problem = Message(
                "two prices for one time from %(day)s, such as %(time)s; change months, days or hours so "
                "that one holds",
                day=day,
                time=first_time(one.week() & other.week()),
            )
        else:
            problem = Message(
                "two prices for one time from %(day)s; give the older a valid_until, or one of them months, "
                "days or hours",
                day=day,
            )
        if part == "charges":
            problem = Message("%(problem)s, or name them differently if both are due", problem=problem)
        first, second, *_ = (at for at, line in enumerate(getattr(self, part)) if line in (one, other))
        raise WrongField((part, second), problem, other=(part, first))

    def _require_energy(self) -> None:
        energy = [
            charge
            for charge in self.charges
            if charge.part is ChargePart.ENERGY and charge.energy_from is not EnergyFrom.NEIGHBOURS
        ]
        for day in self.changes(energy):
            weeks = [charge.week() for charge in energy if charge.covers(day)]
            if (unpriced := ~np.any([np.zeros_like(TimeWindow().week()), *weeks], axis=0)).any():
                problem = Message(
                    "leave the utility's energy without a price at some hours from %(day)s, such as "
                    "%(time)s; add a charge with part: energy and energy_from: utility for the rest",
                    day=date.fromordinal(day),
                    time=first_time(unpriced),
                )
                raise WrongField("charges", problem)


def _overlaps(rates: Sequence[Rate], within: Validity) -> Iterator[tuple[int, int]]:
    """Yield the indexes of each pair of lines that set two prices for the same time.

    This must be fast, because it runs whenever a tariff is read, and a market's history holds the lines of
    all its tariffs. A line is therefore compared only with the lines that are valid on its first day, and
    each comparison takes only a few integer operations.
    """
    kinds = dict[Rate, int]()
    earlier = list[tuple[int, int, int, int]]()
    for at, rate in sorted(enumerate(rates), key=lambda each: each[1].first) if len(rates) > 1 else ():
        first = max(within.first, rate.first)
        end = min(within.end, rate.end)
        if first >= end:
            continue
        kind = kinds.setdefault(_terms(rate), len(kinds) + 1) if rate.part_of_week else 0
        week = int.from_bytes(np.packbits(rate.week()).tobytes())
        earlier = [each for each in earlier if each[0] > first]
        for _, other, other_kind, other_week in earlier:
            if (other_kind and other_kind != kind and week & other_week) if kind else not other_kind:
                yield min(at, other), max(at, other)
        earlier.append((end, at, kind, week))


def _terms(rate: Rate) -> Rate:
    """Return a line without its times."""
    return msgspec.structs.replace(rate.undated(), months=None, days=None, hours=None)


LINES = {"charges": Charge, "feed_in": Rate, "peak": Peak, "fixed": Fixed}
"""The type of the lines in each list that every tariff has."""

ALL_LINES = (*LINES, "meter_fees", "joining_fees", "discounts", "shared_fees", "grid_prices")
"""The names of all lists of lines, including the optional ones."""
