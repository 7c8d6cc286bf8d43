"""A month of an assessment in which each solar home gets a battery, which its agent plans and steers."""

from collections.abc import Iterator
from datetime import date, timedelta
from pathlib import Path
from typing import NamedTuple

import numpy as np

from chaincode.metering.firm_trades import Trade
from chaincode.metering.records import Period
from market.assessment.months import Month
from market.local_time import Ints
from market.simulation.replay.in_memory import SharingInMemory
from market.simulation.replay.in_memory_trading import TradingInMemory
from market.simulation.replay.town import DAYS_BEFORE, open_town
from market.simulation.sample_homes.measurements import MeasuredDays, MeasuredHome
from market.storage.settings import MarketKind
from market.units import WH_PER_KWH


class LivedDay(NamedTuple):
    """A day of N homes, in the market and without it. The arrays are (N, T), and zero for an absent home."""

    day: date
    period: Period
    metered_wh: Ints
    trades: Trade
    wear_nano: int
    alone_wh: Ints
    wear_alone_nano: int


class BatteryMarket:
    """A market in memory. A home lives through its gaps on its nearest known day, but is not billed then.

    It runs in the files' own slots. Hours would be faster, but they hide the forecast errors within an hour,
    which cost each kind of market a different share of its saving.
    """

    def __init__(self, month: Month, tariff: str, kind: MarketKind, battery_kwh: float, folder: Path) -> None:
        self._month = month
        self._kind = kind
        first = month.days[0] - timedelta(days=DAYS_BEFORE)
        net_kwh = _without_gaps_wh(month, first) / WH_PER_KWH
        if len(net_kwh) == 1:  # a town needs two homes, so this one gets a neighbour without any energy
            net_kwh = np.vstack([net_kwh, np.zeros_like(net_kwh)])
        measured = MeasuredDays(
            file=folder / "homes.csv",
            day=first,
            days=DAYS_BEFORE + len(month.days),
            slots=net_kwh.shape[1],
            slot_s=month.calendar.slot_s,
            slot_start_s=month.calendar.slots_of(first).start,
            zone=month.calendar.zone,
            homes=tuple(
                MeasuredHome(f"meter{row}", kwh.clip(0), (-kwh).clip(0)) for row, kwh in enumerate(net_kwh)
            ),
        )
        replayed = open_town(
            folder,
            measured,
            days=len(month.days),
            tariff=tariff,
            most_homes=len(net_kwh),
            kind=kind,
            battery_kwh=battery_kwh,
            meter_only=True,
        )
        absent = {day: set(np.flatnonzero(~month.day(day).is_known).tolist()) for day in month.days}
        self._market = (
            SharingInMemory(replayed) if kind == "sharing" else TradingInMemory(replayed, absent=absent)
        )
        self.tariff = self._market.ledger.tariff

    def days(self) -> Iterator[LivedDay]:
        """Simulate the days one by one."""
        market = self._market
        homes = len(self._month.meters)
        for day, all_bills in market.billed_days(also_alone=self._kind == "sharing"):
            bills = all_bills[:homes]
            is_present = self._month.day(day).is_known
            slots = self._month.calendar.slots_of(day)
            alone = [market.day_alone(home, slots) for home in market.homes[:homes]]
            present = [own for own, is_there in zip(alone, is_present, strict=True) if is_there]
            traded_wh = np.array([bill.trades.energy_wh.values for bill in bills])
            paid_nano = np.array([bill.trades.paid_nano.values for bill in bills])
            yield LivedDay(
                day,
                bills[0].period,
                metered_wh=np.array([bill.statement.metered_wh.values for bill in bills])
                * is_present[:, None],
                trades=Trade(traded_wh, paid_nano),  # type: ignore[arg-type]
                wear_nano=sum(own.real_wear_nano for own in present),
                alone_wh=np.array([own.metered_wh for own in alone]) * is_present[:, None],
                wear_alone_nano=sum(own.wear_nano for own in present),
            )


def _without_gaps_wh(month: Month, first: date) -> Ints:
    """Return the homes' energy from the day `first` on, with a home's nearest known day in each gap."""
    days = [month.day(first + timedelta(days=more)) for more in range(DAYS_BEFORE + len(month.days))]
    is_known = np.column_stack([day.is_known for day in days])
    filled_wh = [day.net_wh.astype(np.int64) for day in days]
    for home, gap in np.argwhere(~is_known):
        known = np.flatnonzero(is_known[home])
        nearest = known[np.abs(known - gap).argmin()]
        # The lengths differ if the clocks change on one of the two days.
        filled_wh[gap][home] = np.resize(days[nearest].net_wh[home], filled_wh[gap].shape[1])
    return np.hstack(filled_wh)
