"""Convert a tariff to the prices of a home's optimisation problem: floats per slot, without VAT."""

from calendar import monthrange
from datetime import date

import numpy as np

from market.homes.checks import FloatArray
from market.homes.home import SlotTariff
from market.local_time import Ints
from market.tariffs.charges import EnergyFrom
from market.tariffs.tariff import Tariff, TariffError
from market.tariffs.times import Calendar
from market.units import NANO, WH_PER_KWH
from wattloom.messages import Message


def lay_over(
    tariff: Tariff, calendar: Calendar, *, grid_limit_kw: float, peak_so_far_kw: float = 0.0
) -> SlotTariff:
    """Return a home's energy prices and charges for the slots of one plan.

    Parameters
    ----------
    calendar : of the slots, from `Tariff.calendar`; or from `Tariff.assumed_on`, for other dates and places
    grid_limit_kw : the most that the home may draw from the grid
    peak_so_far_kw : the highest draw of the month before the plan

    Raises
    ------
    TariffError : peaks of the utility's energy and of all energy are charged together
    """
    prices = tariff.prices_at(calendar)
    peaks = tariff.peaks_in_month(date.fromordinal(int(calendar.day[0])))
    if len({peak.energy_from for peak in peaks}) > 1:
        problem = Message(
            "%(tariff)s has peaks of different energy, which cannot be planned with; write the same "
            "energy_from for all of them",
            tariff=tariff.name,
        )
        raise TariffError(problem)
    least_kw = max((float(peak.least_kw) for peak in peaks), default=0.0)
    return SlotTariff(
        energy_price_per_kwh=_per_kwh(prices.utility),
        neighbour_charge_per_kwh=_per_kwh(prices.neighbours),
        feed_in_price_per_kwh=_per_kwh(prices.feed_in) if tariff.feed_in else None,
        peak_price_per_kw=float(sum(peak.per_kw_month for peak in peaks)),
        peak_at_meter=any(peak.energy_from is EnergyFrom.ANY for peak in peaks),
        peak_so_far_kw=min(max(least_kw, peak_so_far_kw), grid_limit_kw),
        grid_limit_kw=grid_limit_kw,
        fixed_charge=_fixed_charge(tariff, calendar),
        vat_rate=float(tariff.vat_percent) / 100,
        is_netted=not tariff.bill_both_registers,
        peak_interval_s=max((peak.interval_s(0) for peak in peaks), default=0),
    )


def _fixed_charge(tariff: Tariff, calendar: Calendar) -> float:
    """Return the fixed charges of the days that the slots touch; monthly charges count pro rata."""
    first = date.fromordinal(int(calendar.day[0]))
    days = 1 + int((np.diff(calendar.quarter) < 0).sum())
    due = [fixed for fixed in tariff.fixed if fixed.covers(first.toordinal())]
    of_month = sum(float(fixed.per_month) for fixed in due) / monthrange(first.year, first.month)[1]
    return days * (of_month + sum(float(fixed.per_day) for fixed in due))


def _per_kwh(nano_per_wh: Ints) -> FloatArray:
    return np.asarray(nano_per_wh * WH_PER_KWH / NANO)
