"""A utility's tariff: what a kilowatt-hour from the utility or from a neighbour costs, and when.

Prices are without VAT, which stands on the invoice alone.

TariffError  names the file, the field and the remedy
└── NoPrice  the tariff does not cover a time
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from datetime import date, tzinfo
from decimal import Decimal
from pathlib import Path
from typing import Annotated

import numpy as np
from msgspec import Meta

from market.local_time import Ints, UnknownTimeZone, time_zone
from market.tariffs.charges import (
    Charge,
    Fixed,
    Part,
    Peak,
    Rate,
    Source,
    by_name,
    sum_of_rates,
    whole_units,
)
from market.tariffs.times import Calendar, Span
from wattloom.errors import WattloomError
from wattloom.yaml_form import FieldError, as_record, read_yaml


class TariffError(WattloomError):
    """A tariff cannot be used as it is."""


class NoPrice(TariffError):
    """A tariff does not cover a time."""


@dataclass(frozen=True, slots=True, eq=False)
class SlotPrices:
    """What energy costs in each slot, (T,) each, nano per Wh without VAT.

    Attributes
    ----------
    utility : a Wh from the utility with all that is charged on it
    neighbours : what is charged on a neighbour's Wh, besides the neighbour's own price
    feed_in : what the utility pays for a Wh; zero where it pays nothing
    """

    utility: Ints
    neighbours: Ints
    feed_in: Ints


class Tariff(Span, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """All that a home pays its utility, and is paid by it.

    Fields
    ------
    name, source : what it is, and where its figures were published and when
    currency, time_zone : such as EUR and Europe/Vienna
    vat_percent : on all charges, on the invoice alone
    feed_in : the price of energy that the home feeds in; empty: nothing is paid
    """

    name: Annotated[str, Meta(min_length=1, max_length=100)]
    source: str
    currency: Annotated[str, Meta(pattern=r"\A[A-Z]{3}\Z")]
    time_zone: str
    valid_from: date
    vat_percent: Decimal
    charges: Annotated[tuple[Charge, ...], Meta(min_length=1, max_length=500)]
    feed_in: Annotated[tuple[Rate, ...], Meta(max_length=500)] = ()
    peak: Annotated[tuple[Peak, ...], Meta(max_length=50)] = ()
    fixed: Annotated[tuple[Fixed, ...], Meta(max_length=50)] = ()

    def __post_init__(self) -> None:
        Span.__post_init__(self)
        whole_units("vat_percent", self.vat_percent, per_unit=1_000, highest=100)
        try:
            time_zone(self.time_zone)
        except UnknownTimeZone as error:
            raise ValueError(f"time_zone: {error}") from error
        for rates in by_name(self.charges):
            self._refuse_overlaps(f"charges named {rates[0].name!r}", rates)
        self._refuse_overlaps("feed_in", self.feed_in)
        self._require_energy()

    @property
    def zone(self) -> tzinfo:
        """The time zone by whose clock the tariff's days and hours go."""
        return time_zone(self.time_zone)

    def calendar(self, starts_s: Sequence[int] | Ints) -> Calendar:
        """Return the local time of slots; raise `NoPrice` unless the tariff covers all of them."""
        found = Calendar.of(starts_s, self.zone)
        outside = np.flatnonzero((found.day < self.first) | (found.day >= self.end))
        if outside.size:
            day = date.fromordinal(int(found.day[outside[0]]))
            until = f" until {self.valid_until}" if self.valid_until else ""
            remedy = "use the tariff of that day, or add its prices and move valid_until"
            raise NoPrice(f"{self.name} holds from {self.valid_from}{until}, not on {day}; {remedy}")
        return found

    def nearest(self, starts_s: Sequence[int] | Ints) -> Calendar:
        """Return the local time of slots for plans, which assume the nearest day that the tariff covers."""
        found = Calendar.of(starts_s, self.zone)
        return replace(found, day=np.clip(found.day, self.first, self.end - 1))

    def assumed_on(self, calendar: Calendar) -> Calendar:
        """Return the calendar of other dates or places as if the tariff's newest lines held there."""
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
        groups = by_name(self.charges)
        utility, neighbours = (
            sum_of_rates([rates for rates in groups if rates[0].energy_from in sources], calendar)
            for sources in ((Source.UTILITY, Source.ANY), (Source.NEIGHBOURS, Source.ANY))
        )
        return SlotPrices(utility, neighbours, sum_of_rates([self.feed_in], calendar))

    def require_same_past(self, earlier: "Tariff", *, until: date) -> None:
        """Raise `TariffError` if a day before `until` would be billed otherwise than by an earlier tariff."""
        first, end = max(self.first, earlier.first), min(self.end, earlier.end, until.toordinal())
        for day in sorted({first, *self.changes(), *earlier.changes()}):
            if first <= day < end and self.lines_on(day) != earlier.lines_on(day):
                remedy = "leave the old lines, and give new ones a valid_from that is still to come"
                raise TariffError(f"{self.name} changes what was due on {date.fromordinal(day)}; {remedy}")

    def lines_on(self, day: int) -> tuple[object, ...]:
        """Return all that a day is billed by."""
        lines = (line for part in (self.charges, self.feed_in, self.peak, self.fixed) for line in part)
        current = {line.undated() for line in lines if line.covers(day)}
        return self.time_zone, self.currency, self.vat_percent, current

    def changes(self, spans: Iterable[Span] | None = None) -> list[int]:
        """Return the tariff's first day, and those on which a line (default: any) begins or has ended."""
        if spans is None:
            spans = (*self.charges, *self.feed_in, *self.peak, *self.fixed)
        days = {day for span in spans for day in (span.first, span.end) if self.first < day < self.end}
        return sorted({self.first, *days})

    def _refuse_overlaps(self, what: str, rates: Sequence[Rate]) -> None:
        for day in self.changes(rates):
            current = [rate for rate in rates if rate.covers(day)]
            windows = [rate.week() for rate in current if rate.part_of_week]
            if len(current) - len(windows) > 1 or (windows and np.sum(windows, axis=0).max() > 1):
                remedy = "let one end before the next begins, or name them differently if both are due"
                raise ValueError(
                    f"{what} have two prices for one time from {date.fromordinal(day)}; {remedy}"
                )

    def _require_energy(self) -> None:
        energy = [
            charge
            for charge in self.charges
            if charge.part is Part.ENERGY and charge.energy_from is not Source.NEIGHBOURS
        ]
        for day in self.changes(energy):
            weeks = [charge.week() for charge in energy if charge.covers(day)]
            if not np.any(weeks, axis=0).all():
                remedy = "add a charge with part: energy and energy_from: utility for the rest"
                problem = (
                    f"leave the utility's energy without a price at some hours from {date.fromordinal(day)}"
                )
                raise ValueError(f"charges {problem}; {remedy}")


PUBLISHED = Path(__file__).parent / "published"

LINES = {"charges": Charge, "feed_in": Rate, "peak": Peak, "fixed": Fixed}
"""What the lists of a tariff hold."""


def published_names() -> list[str]:
    """Return the names of the tariffs that come with Wattloom."""
    return sorted(file.stem for file in PUBLISHED.glob("*.yaml"))


def tariff_file(name_or_file: str | Path) -> Path:
    """Return the file of a published tariff's name, or else the file that is named."""
    return (
        PUBLISHED / f"{name_or_file}.yaml" if str(name_or_file) in published_names() else Path(name_or_file)
    )


def read_tariff(name_or_file: str | Path) -> Tariff:
    """Return a published tariff by its name, or the one that a file holds.

    Raises
    ------
    TariffError : there is none, or the file cannot be used; names file, field and remedy
    """
    file = tariff_file(name_or_file)
    if not file.is_file():
        known = ", ".join(published_names())
        raise TariffError(f"{name_or_file}: is neither a file nor a published tariff; those are {known}")
    fields = [(name, record.__struct_fields__) for name, record in (*LINES.items(), ("", Tariff))]
    try:
        return as_record(read_yaml(file), Tariff, fields)
    except FieldError as error:
        raise TariffError(f"{file}, {error}") from error
