"""Cautions about what a tariff implies for sharing, although its author may never have decided it.

A utility's price sheet says nothing about neighbours, and often nothing about feed-in. A missing line counts
as a price of zero. A line that states `cents_per_kwh: 0` is a decision, and gets no caution.
"""

from collections.abc import Iterator, Sequence
from datetime import date, datetime
from typing import NamedTuple

import numpy as np

from market.tariffs.charges import ChargePart, EnergyFrom, Rate
from market.tariffs.files import FEED_IN_SUFFIX, published_name
from market.tariffs.marketable import weekly_prices
from market.tariffs.mistakes import Doubt, no_prices
from market.tariffs.tariff import Tariff
from market.tariffs.times import TimeWindow, first_time
from wattloom.messages import Message


class Caution(NamedTuple):
    """A reason to doubt a result. The `finding` is in plain words; the `remedy` names lines or options."""

    finding: str
    remedy: str = ""
    denies_gain: bool = False
    """Whether it says that sharing saves little or nothing."""

    def __str__(self) -> str:
        return "; ".join(filter(None, (self.finding, self.remedy)))


def current_cautions(tariff: Tariff, name_or_file: str = "") -> list[str]:
    """Return the cautions for a tariff's days from today on. A published name gets its own remedy."""
    today = datetime.now(tariff.zone).date()
    return [str(caution) for caution in sharing_cautions(tariff, name_or_file, today, date.max)]


def sharing_cautions(tariff: Tariff, name_or_file: str, first: date, last: date) -> list[Caution]:
    """Return the cautions for a period. Days outside the tariff count as its nearest day.

    A named tariff that takes part gets its own, because its lists replace whole lists of the main tariff.
    """
    (_, main), *others = tariff.with_names()
    usual = _own_cautions(main, name_or_file, first, last)
    known = {caution.finding for caution in usual}
    inside = {named.name for named in tariff.tariffs or () if named.shares is not False}
    further = [
        caution._replace(finding=f"on the tariff {name}, {caution.finding}")
        for name, own in others
        if name in inside
        for caution in _own_cautions(own, "", first, last)
        if caution.finding not in known
    ]
    return usual + further


def _own_cautions(tariff: Tariff, name_or_file: str, first: date, last: date) -> list[Caution]:
    if no_prices(tariff):  # that warning says more
        return []
    start = nearest_day(tariff, first).toordinal()
    days = [start, *(day for day in tariff.changes() if start < day <= last.toordinal())]
    return [
        *_grid_fee_cautions(tariff, days),
        *_feed_in_cautions(tariff, name_or_file, days),
        *_margin_cautions(tariff, days),
    ]


def nearest_day(tariff: Tariff, day: date) -> date:
    """Return the day itself if the tariff covers it, and otherwise the tariff's first or last day."""
    return min(max(day, tariff.valid_from), tariff.valid_until or date.max)


def cannot_pay(when: str = "") -> Caution:
    """Return the caution that a shared kWh saves nothing, always or at the times that `when` names."""
    return Caution(
        f"sharing cannot pay{when}, because feed-in and the charges on a neighbour's energy add up to at "
        "least the utility's price",
        "check the price under feed_in, and write energy_from: utility on each charge that shared energy "
        "does not pay",
        denies_gain=True,
    )


def coarse_peak_caution(tariff: Tariff, measured_s: int, first: date, last: date) -> Caution | None:
    """Return the `coarse_peak_warning` in English."""
    doubt = coarse_peak_warning(tariff, measured_s, first, last)
    return None if doubt is None else Caution(str(doubt.finding), str(doubt.advice))


def coarse_peak_warning(tariff: Tariff, measured_s: int, first: date, last: date) -> Doubt | None:
    """Return a warning if readings or slots of `measured_s` are too long for a peak charge of some days."""
    first_day, last_day = (nearest_day(tariff, day).toordinal() for day in (first, last))
    due = [peak for peak in tariff.peak if peak.first <= last_day and first_day < peak.end]
    if not any(peak.is_finer_than(measured_s) for peak in due):
        return None
    minutes = measured_s // 60
    finding = Message(
        "the peak charge may be too low, because the energy is known only for every %(minutes)s minutes",
        minutes=minutes,
    )
    advice = Message(
        "use readings and slots of 15 minutes, or write interval_minutes: %(minutes)s in the tariff's peak "
        "if it is billed that way",
        minutes=minutes,
    )
    return Doubt(finding, advice)


def _grid_fee_cautions(tariff: Tariff, days: Sequence[int]) -> Iterator[Caution]:
    fees = [charge for charge in tariff.charges if charge.part is ChargePart.GRID]
    on_neighbours = [fee for fee in fees if fee.energy_from is not EnergyFrom.UTILITY]
    when = _unpriced_times(on_neighbours, days)
    if when is None:
        return
    line = "{name: Local grid, part: grid, energy_from: neighbours, cents_per_kwh: PRICE}"
    remedy = f"add {line} under charges, with the fees and levies that remain due, or 0 if none do"
    if fees and not on_neighbours:
        names = dict.fromkeys(
            repr(charge.name)
            for charge in tariff.charges
            if charge.part is not ChargePart.ENERGY and charge.energy_from is EnergyFrom.UTILITY
        )
        remedy = f"write energy_from: any on {', '.join(names)} if neighbours pay that too, or {remedy}"
    yield Caution(
        f"energy from neighbours pays no grid fee{when}, so the saving is too high if grid fees or levies "
        "remain due on it",
        remedy,
    )


def _feed_in_cautions(tariff: Tariff, name_or_file: str, days: Sequence[int]) -> Iterator[Caution]:
    when = _unpriced_times(tariff.feed_in, days)
    if when is not None:
        if published := published_name(name_or_file):
            remedy = f"name the tariff {published}{FEED_IN_SUFFIX}PRICE"
        elif tariff.feed_in:
            remedy = "add {cents_per_kwh: PRICE} under feed_in"
        else:
            remedy = "add the line feed_in: [{cents_per_kwh: PRICE}]"
        yield Caution(
            f"feed-in earns nothing{when}, so the saving is too high if producers are paid for it",
            f"{remedy}, with the cents that a kWh earns, or 0 if it earns nothing",
        )
    if any(rate.spot_factor is not None for rate in tariff.feed_in):
        return
    highest = max((rate.cents_per_kwh for rate in tariff.feed_in), default=0)
    if highest < 0:
        yield Caution(
            "feed-in always costs money, so the saving is too high if producers are paid for it",
            "write what a kWh earns under feed_in without a minus sign",
        )


def _margin_cautions(tariff: Tariff, days: Sequence[int]) -> Iterator[Caution]:
    energy = [charge for charge in tariff.charges if charge.part is ChargePart.ENERGY]
    if all(charge.energy_from is not EnergyFrom.UTILITY for charge in energy):
        name = next(charge.name for charge in energy if charge.energy_from is EnergyFrom.ANY)
        yield Caution(
            "sharing can save little or nothing, because energy from neighbours also pays the utility's "
            "price of energy",
            f"write energy_from: utility on {name!r}, unless the market bills by the official split",
            denies_gain=True,
        )
    elif tariff.spot is None:  # otherwise only the real prices can tell
        margins = {
            day.toordinal(): (prices.utility - prices.neighbours - prices.feed_in).max()
            for day, prices in weekly_prices(tariff)
        }
        for day in days:
            if margins[max(change for change in margins if change <= day)] <= 0:
                yield cannot_pay(_since(day, days))
                return


def _unpriced_times(rates: Sequence[Rate], days: Sequence[int]) -> str | None:
    """Describe the first time at which none of the rates applies; return None if there is no such time."""
    for day in days:
        weeks = [rate.week() for rate in rates if rate.covers(day)]
        is_unpriced = ~np.any([~TimeWindow().week(), *weeks], axis=0)
        if is_unpriced.all():
            return _since(day, days)
        if is_unpriced.any():
            return f" at some times{_since(day, days)}, such as {first_time(is_unpriced)}"
    return None


def _since(day: int, days: Sequence[int]) -> str:
    return "" if day == days[0] else f" from {date.fromordinal(day)}"
