"""Add up an assessment's invoices and energy. Money is in the tariff's currency, rounded to the cent."""

from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from datetime import date, tzinfo
from itertools import compress
from statistics import median
from typing import Final, NamedTuple

import msgspec
import numpy as np

from market.agents.forecast.forecasts import by_clock
from market.assessment.invoices import Outcome, sum_by_part, sum_by_tariff
from market.assessment.readings import MeterReadings
from market.assessment.simulation import TODAY
from market.local_time import Ints, local_time
from market.tariffs.invoice_lines import cents_adding_up, to_cents
from market.units import WH_PER_KWH

PAYEES: Final = {"grid": "grid", "peak": "grid", "levy": "state", "duty": "state"}
"""Who receives each part of an invoice. The utility keeps the rest, after it has paid the producers."""
DAYS_PER_MONTH: Final = 365 / 12


class Bill(msgspec.Struct, frozen=True, kw_only=True):
    """The sum of some invoices with their fixed charges, and how much lower it is than today."""

    bill: float
    saving: float
    bill_with_vat: float
    saving_with_vat: float


class CaseFigures(msgspec.Struct, frozen=True, kw_only=True):
    """The result of one case.

    Fields
    ------
    saving_percent : of today's bills before VAT; None if the homes earn more than they pay today
    median_saving : that of a typical home, before VAT
    utility_loss, grid_loss, tax_loss : these add up to the customers' saving before VAT
    fee_per_home_month : the fee before VAT that would cover the utility's loss; 0 if it loses nothing
    saving_after_fee, homes_worse_off_after_fee : what customers would then keep, and how many would lose
    missed_trades : the charges for missed trades less the compensation, which the bills include
    local_kwh : the energy that homes got from their neighbours
    mean_flow_kw, mean_local_kw : all homes' import less export, and local energy, in the slots of a mean day
    daily_peak_kw : the highest import less export of each day
    """

    total: Bill
    saving_percent: float | None
    median_saving: float
    utility_loss: float
    grid_loss: float
    tax_loss: float
    homes_worse_off: int
    fee_per_home_month: float
    saving_after_fee: float
    homes_worse_off_after_fee: int
    missed_trades: float
    battery_wear: float
    local_kwh: float
    peak_kw: float
    months: dict[str, Bill]
    homes: dict[str, Bill]
    mean_flow_kw: list[float]
    mean_local_kw: list[float]
    daily_peak_kw: dict[str, float]


class AreaCase(msgspec.Struct, frozen=True, kw_only=True):
    """An area's result in one case. The peaks are the highest net import and export of all its homes."""

    bill: float
    saving: float
    utility_loss: float
    fee_per_home_month: float
    local_kwh: float
    peak_import_kw: float
    peak_export_kw: float


class AreaFigures(msgspec.Struct, frozen=True, kw_only=True):
    """An area's assessed homes, those of them that export, and its result in each case."""

    name: str
    homes: int
    solar_homes: int
    cases: dict[str, AreaCase]


class TariffCase(msgspec.Struct, frozen=True, kw_only=True):
    """What the homes of a tariff pay and save in one case, and what the utility loses on their invoices."""

    bill: float
    saving: float
    utility_loss: float


class TariffFigures(msgspec.Struct, frozen=True, kw_only=True):
    """A tariff's assessed homes, those of them that stay outside the market, and its result in each case."""

    name: str
    homes: int
    homes_outside: int
    cases: dict[str, TariffCase]


def figures_of(
    months: Sequence[Outcome],
    today: Sequence[Outcome],
    zone: tzinfo,
    days: Collection[date],
    days_by_home: Mapping[str, int],
) -> CaseFigures:
    """Compare the months of a case with the same months as they are billed today, on the assessed `days`."""
    meters = sorted({meter for month in months for meter in month.meters})
    own_sums = _sums_by_home(months, meters)
    todays_sums = _sums_by_home(today, meters)
    homes = {meter: _compare(own_sums[meter], todays_sums[meter]) for meter in meters}
    paid_nano = _by_part(months)
    lost_nano = _by_part(today)
    lost_nano.subtract(paid_nano)
    utility_cents, grid_cents, tax_cents = _losses_cents(lost_nano)
    slot_days = [local_time(start_s, zone).date() for month in months for start_s in month.slots]
    is_assessed = np.array([day in days for day in slot_days])
    places = np.concatenate([by_clock(month.slots, zone) for month in months])[is_assessed]
    flow_wh = np.concatenate([month.flow_wh for month in months])[is_assessed]
    local_wh = np.concatenate([month.local_wh for month in months])[is_assessed]
    slot_s = months[0].slots.step
    daily_peak_kw = _daily_peaks_kw(list(compress(slot_days, is_assessed)), flow_wh, slot_s)
    todays_nano = _sums(today).net_nano
    total = _compare(_sums(months), _sums(today))
    daily_fee = _daily_fee(utility_cents, sum(days_by_home.values()))
    return CaseFigures(
        total=total,
        saving_percent=round(100 * lost_nano.total() / todays_nano, 1) if todays_nano > 0 else None,
        median_saving=round(median(home.saving for home in homes.values()), 2),
        utility_loss=utility_cents / 100,
        grid_loss=grid_cents / 100,
        tax_loss=tax_cents / 100,
        homes_worse_off=sum(home.saving < 0 for home in homes.values()),
        fee_per_home_month=round(daily_fee * DAYS_PER_MONTH, 2),
        saving_after_fee=round(total.saving - max(utility_cents, 0) / 100, 2),
        homes_worse_off_after_fee=sum(
            home.saving < round(daily_fee * days_by_home[meter], 2) for meter, home in homes.items()
        ),
        missed_trades=to_cents(paid_nano["trades"]) / 100,
        battery_wear=to_cents(sum(month.wear_nano for month in months)) / 100,
        local_kwh=int(local_wh.sum()) / WH_PER_KWH,
        peak_kw=max(daily_peak_kw.values()),
        months={
            f"{local_time(month.slots.start, zone):%Y-%m}": _compare(_sums([month]), _sums([before]))
            for month, before in zip(months, today, strict=True)
        },
        homes=homes,
        mean_flow_kw=_mean_day_kw(places, flow_wh, slot_s),
        mean_local_kw=_mean_day_kw(places, local_wh, slot_s),
        daily_peak_kw=daily_peak_kw,
    )


def rank_areas(
    outcomes: Mapping[str, Sequence[Outcome]],
    homes_by_area: Mapping[str, Sequence[MeterReadings]],
    days_by_home: Mapping[str, int],
) -> list[AreaFigures]:
    """Return the areas, beginning with the one in which sharing saves most."""
    areas = []
    for name, homes in homes_by_area.items():
        home_days = sum(days_by_home[home.meter] for home in homes)
        cases = {case: _area_case(name, own, outcomes[TODAY], home_days) for case, own in outcomes.items()}
        solar_homes = sum(home.export_wh > 0 for home in homes)
        areas.append(AreaFigures(name=name, homes=len(homes), solar_homes=solar_homes, cases=cases))
    return sorted(areas, key=lambda area: (-area.cases["sharing"].saving, area.name))


def figures_by_tariff(
    outcomes: Mapping[str, Sequence[Outcome]], homes: Counter[str], homes_outside: Counter[str]
) -> list[TariffFigures]:
    """Return the tariffs, beginning with the one that has most `homes`."""
    paid_nano = {case: sum_by_tariff(months) for case, months in outcomes.items()}
    tariffs = []
    for name, count in homes.most_common():
        cases = {}
        for case, by_tariff in paid_nano.items():
            lost_nano = paid_nano[TODAY][name].copy()
            lost_nano.subtract(by_tariff[name])
            cases[case] = TariffCase(
                bill=to_cents(by_tariff[name].total()) / 100,
                saving=to_cents(lost_nano.total()) / 100,
                utility_loss=_losses_cents(lost_nano)[0] / 100,
            )
        tariffs.append(TariffFigures(name=name, homes=count, homes_outside=homes_outside[name], cases=cases))
    return tariffs


def _area_case(name: str, months: Sequence[Outcome], today: Sequence[Outcome], home_days: int) -> AreaCase:
    own = [month.areas[name] for month in months if name in month.areas]
    paid_nano = sum_by_part(own)
    lost_nano = sum_by_part(month.areas[name] for month in today if name in month.areas)
    lost_nano.subtract(paid_nano)
    utility_cents, _, _ = _losses_cents(lost_nano)
    slot_s = months[0].slots.step
    return AreaCase(
        bill=to_cents(paid_nano.total()) / 100,
        saving=to_cents(lost_nano.total()) / 100,
        utility_loss=utility_cents / 100,
        fee_per_home_month=round(_daily_fee(utility_cents, home_days) * DAYS_PER_MONTH, 2),
        local_kwh=sum(month.local_wh for month in own) / WH_PER_KWH,
        peak_import_kw=_to_kw(max(month.peak_import_wh for month in own), slot_s),
        peak_export_kw=_to_kw(max(month.peak_export_wh for month in own), slot_s),
    )


def _losses_cents(lost_nano: Counter[str]) -> Sequence[int]:
    """Return what the utility, the grid and the state lose. These add up to the rounded saving."""
    by_payee = {"utility": 0, "grid": 0, "state": 0}
    for part, nano in lost_nano.items():
        by_payee[PAYEES.get(part, "utility")] += nano
    return cents_adding_up(list(by_payee.values()), to_cents(lost_nano.total()))


def _daily_fee(utility_loss_cents: int, home_days: int) -> float:
    """Return the fee for a home's day that covers the utility's loss."""
    return max(utility_loss_cents, 0) / 100 / home_days


class _Sums(NamedTuple):
    net_nano: int
    total_cents: int


def _sums(months: Sequence[Outcome]) -> _Sums:
    return _Sums(_by_part(months).total(), sum(int(month.total_cents.sum()) for month in months))


def _sums_by_home(months: Sequence[Outcome], meters: Sequence[str]) -> dict[str, _Sums]:
    row_of = {meter: row for row, meter in enumerate(meters)}
    net_nano = np.zeros(len(meters), dtype=object)  # two years in a currency of small units exceed 64 bits
    total_cents = np.zeros(len(meters), dtype=np.int64)
    for month in months:
        rows = [row_of[meter] for meter in month.meters]
        net_nano[rows] += month.net_nano.astype(object)
        total_cents[rows] += month.total_cents
    return dict(zip(meters, map(_Sums, net_nano.tolist(), total_cents.tolist()), strict=True))


def _by_part(months: Sequence[Outcome]) -> Counter[str]:
    return sum_by_part(area for month in months for area in month.areas.values())


def _compare(sums: _Sums, today: _Sums) -> Bill:
    return Bill(
        bill=to_cents(sums.net_nano) / 100,
        saving=to_cents(today.net_nano - sums.net_nano) / 100,
        bill_with_vat=sums.total_cents / 100,
        saving_with_vat=(today.total_cents - sums.total_cents) / 100,
    )


def _to_kw(energy_wh: float, slot_s: int) -> float:
    return round(energy_wh * 3_600 / slot_s / WH_PER_KWH, 3)


def _mean_day_kw(places: Ints, energy_wh: Ints, slot_s: int) -> list[float]:
    mean_wh = np.bincount(places, energy_wh) / np.bincount(places).clip(1)
    return [_to_kw(wh, slot_s) for wh in mean_wh.tolist()]


def _daily_peaks_kw(slot_days: Sequence[date], flow_wh: Ints, slot_s: int) -> dict[str, float]:
    peaks_wh: dict[date, int] = {}
    for day, wh in zip(slot_days, flow_wh.tolist(), strict=True):
        peaks_wh[day] = max(peaks_wh.get(day, 0), wh)
    return {day.isoformat(): _to_kw(wh, slot_s) for day, wh in peaks_wh.items()}
