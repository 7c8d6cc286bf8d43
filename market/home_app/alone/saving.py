"""Estimate what steering has saved a home without a market, compared with the self-consumption mode.

Each finished day is simulated with the measured consumption and solar output, and a battery in the inverter's
self-consumption mode. The car and the heat pump count as they really ran, because nobody knows when they
would have run without the agent.
"""

from collections.abc import Sequence
from datetime import date, timedelta
from typing import Final

import msgspec
import numpy as np
from msgspec.structs import replace

from market.agents.month_peak import PeakRule, highest_slots
from market.agents.saving import wear_nano
from market.agents.simulated import SimulatedDevices, Surroundings
from market.home_app.alone.gaps import bridged
from market.home_app.store import HomeStore
from market.households.devices import DeviceState
from market.households.household import Household
from market.households.kinds import LOADS, without
from market.households.readings import Reading, Source
from market.local_time import SlotCalendar
from market.tariffs.errors import NoPrice
from market.tariffs.invoice_lines import peak_charge
from market.tariffs.tariff import SlotPrices, Tariff
from market.units import WH_PER_KWH

DAYS_NOTE, STEERED_NOTE = "day_savings", "steered_days"

SHOWN_DAYS: Final = 30
"""Number of recent days whose savings are kept and added up."""

LONGEST_GAPS_S: Final = 12 * 3_600
"""A day whose gaps add up to more than this gets no estimate, s."""

STOPPED_W: Final = 200
"""A home that feeds in less than this on average may have stopped its export, W."""

CATCH_UP_DAYS: Final = 7
"""Maximum age in days of a day that is still estimated, for example after the agent was switched off."""


class DaySaving(msgspec.Struct, frozen=True, kw_only=True):
    """The cost and saving of a finished day, with VAT and without fixed charges.

    Fields
    ------
    cost_nano : the cost of the energy drawn, less the earnings for feed-in, by the home's sensors and tariff
    saved_nano : the estimated saving, battery wear included; negative: a loss
    is_steered : whether the agent has given the battery a set point on that day
    ahead_wh, ahead_nano : how much more energy the real battery held at midnight than the simulated one, and
        the value of that energy. The value is added to this day's saving and deducted from the next day's
    wear_nano : the cost of extra battery wear, which the saving includes; None in earlier releases
    peak_nano : the part of the saving that comes from a peak charge; see `SavingsBook._with_peak_charge`
    normal_peak_wh : the highest slot of the simulated day; None if the day was not simulated
    missing_s : the time without readings, which adds nothing to cost and saving
    normal_cost_nano : `cost_nano` of the simulated day; None if that is not known
    month_peaks_w : under a peak charge, the month's real and simulated peak up to that day
    """

    day: date
    cost_nano: int
    saved_nano: int = 0
    is_steered: bool = False
    ahead_wh: int = 0
    ahead_nano: int = 0
    wear_nano: int | None = None
    peak_nano: int = 0
    normal_peak_wh: int | None = None
    missing_s: int = 0
    normal_cost_nano: int | None = None
    month_peaks_w: tuple[int, int] | None = None


class OwnSavings(msgspec.Struct, frozen=True, kw_only=True):
    """The estimated days among the last `SHOWN_DAYS`, oldest first, and the sum of their savings."""

    days: list[DaySaving] = []
    total_nano: int = 0

    @property
    def is_gain_taken_back(self) -> bool:
        """Whether the last day's loss is mainly a new peak that is no higher than the simulated one."""
        last = self.days[-1]
        month = [each for each in self.days if each.day >= last.day.replace(day=1)]
        return last.peak_nano < last.saved_nano / 2 < 0 <= sum(each.peak_nano for each in month)


class SavingsBook:
    """The daily estimates in a home's store. Each is made once, so a new tariff does not change old days."""

    def __init__(self, store: HomeStore, calendar: SlotCalendar, tariff: Tariff) -> None:
        self._store = store
        self._calendar = calendar
        self._tariff = tariff
        self._days = store.note(DAYS_NOTE, list[DaySaving]) or []
        self._steered = store.note(STEERED_NOTE, list[date]) or []

    def recent(self, today: date) -> OwnSavings:
        """Return the savings of the last `SHOWN_DAYS`."""
        days = [each for each in self._days if 0 < (today - each.day).days <= SHOWN_DAYS]
        return OwnSavings(days=days, total_nano=sum(each.saved_nano for each in days))

    def note_steering(self, day: date) -> None:
        """Record that the battery has got a set point on a day."""
        if day not in self._steered:
            self._steered = [*self._steered[-CATCH_UP_DAYS:], day]
            self._store.put_note(STEERED_NOTE, self._steered)

    def estimate_before(self, today: date) -> None:
        """Estimate the recent days that have no estimate yet, except those with long gaps or no prices."""
        for day in (today - timedelta(days=ago) for ago in range(CATCH_UP_DAYS, 0, -1)):
            if (not self._days or self._days[-1].day < day) and (found := self._estimate(day)):
                self._days = [*self._days[-SHOWN_DAYS:], self._with_peak_charge(found)]
                self._store.put_note(DAYS_NOTE, self._days)

    def _estimate(self, day: date) -> DaySaving | None:
        home = self._store.known
        slots = self._calendar.slots_of(day)
        eve = day - timedelta(days=1)
        lived = self._reading(day)
        if lived is None or (home.battery is not None and not lived.stored_wh):  # as from a recorder
            return None
        missing_s = (len(slots) - len(lived.load_wh) + len(lived.missing)) * slots.step
        if missing_s > LONGEST_GAPS_S:
            return None
        lived, start_wh = bridged(lived, len(slots), home.battery, self._level_at_end_wh(eve))
        try:
            prices = self._tariff.prices(slots)
        except NoPrice:
            return None
        real = DaySaving(day=day, cost_nano=_cost_nano(lived.net_wh, prices), missing_s=missing_s)
        if home.battery is None or day not in self._steered:
            return real
        before = next((each for each in self._days if each.day == eve), DaySaving(day=eve, cost_nano=0))
        around = Surroundings(slots, self._calendar.zone, lived.load_wh, lived.sun_wh)
        normal = self_consumption(home, around, start_wh - before.ahead_wh, lowest_wh=min(lived.stored_wh))
        ahead_wh = lived.stored_wh[-1] - normal.stored_wh[-1]
        # A surplus is valued at the day's lowest price and a deficit at its mean price, to keep the estimate
        # low.
        nano_per_wh = prices.utility.min() if ahead_wh > 0 else prices.utility.mean()
        ahead_nano = round(ahead_wh * home.battery.efficiency * float(nano_per_wh))
        # Many homes stop their export at negative prices, so it counts only in slots that show real export.
        is_stopped = (prices.feed_in < 0) & (np.array(lived.net_wh) > -STOPPED_W * slots.step / 3600)
        least_wh = np.where(is_stopped, np.minimum(lived.net_wh, 0), normal.net_wh)
        normal_cost_nano = _cost_nano(np.maximum(normal.net_wh, least_wh).tolist(), prices)
        saved_nano = normal_cost_nano - real.cost_nano
        extra_wear_nano = wear_nano(home, lived) - wear_nano(home, normal)
        saved_nano += ahead_nano - before.ahead_nano - extra_wear_nano
        return replace(
            real,
            saved_nano=saved_nano,
            is_steered=True,
            ahead_wh=ahead_wh,
            ahead_nano=ahead_nano,
            wear_nano=extra_wear_nano,
            normal_peak_wh=max(*normal.net_wh, 0),
            normal_cost_nano=normal_cost_nano,
        )

    def _with_peak_charge(self, saving: DaySaving) -> DaySaving:
        """Add what the day has changed in the month's saving on the peak charge.

        So a month's days add up to the difference between the charges on the simulated and the real peak.
        A day that was not simulated has its real peak in both.
        """
        peaks = self._tariff.peaks_in_month(saving.day)
        if not peaks:
            return saving
        first = saving.day.replace(day=1)
        month = {each.day: each for each in (*self._days, saving) if each.day >= first}
        rule = PeakRule(self._calendar.slot_s)
        real_wh = normal_wh = 0
        for day in (first + timedelta(days=more) for more in range(saving.day.day)):
            [real] = highest_slots(self._calendar, self._store, [self._store.known], day, day, rule=rule)
            simulated_wh = month[day].normal_peak_wh if day in month else None
            real_wh = max(real_wh, real.energy_wh)
            normal_wh = max(normal_wh, real.energy_wh if simulated_wh is None else simulated_wh)
        both_wh = np.array([normal_wh, real_wh])
        charges_nano = [peak_charge(peak, both_wh, self._calendar.slot_s)[1] for peak in peaks]
        normal_nano, real_nano = np.sum(charges_nano, axis=0).tolist()
        peak_nano = normal_nano - real_nano - sum(each.peak_nano for each in month.values())
        peaks_w = real_wh * 3600 // self._calendar.slot_s, normal_wh * 3600 // self._calendar.slot_s
        return replace(
            saving, saved_nano=saving.saved_nano + peak_nano, peak_nano=peak_nano, month_peaks_w=peaks_w
        )

    def _reading(self, day: date) -> Reading | None:
        start_s = self._calendar.slots_of(day).start
        found = self._store.readings(start_s, start_s + 1, source=Source.LIVE).get(start_s, {})
        return found.get(self._store.known.home)

    def _level_at_end_wh(self, day: date) -> int | None:
        slots = len(self._calendar.slots_of(day))
        reading = self._reading(day)
        if reading is None or len(reading.stored_wh) < slots or slots - 1 in reading.missing:
            return None
        return reading.stored_wh[-1]


def self_consumption(home: Household, around: Surroundings, start_wh: int, *, lowest_wh: int) -> Reading:
    """Simulate a home whose battery only stores surplus solar power and covers use, from `start_wh`.

    An inverter may discharge below the agent's reserve. So the simulated battery may go as low as the real
    one did, `lowest_wh`; otherwise that energy would count as the agent's saving.
    """
    assert home.battery is not None  # noqa: S101 - for the type checker
    lowest_share = lowest_wh / (home.battery.capacity_kwh * WH_PER_KWH)
    slots = around.starts
    state = DeviceState(stored_wh=max(start_wh, 0))
    devices = SimulatedDevices(
        without(home, LOADS),
        around,
        state=state,
        at_s=slots.start,
        floor_share=min(home.battery.reserve_share, lowest_share),
    )
    net_wh, sun_wh, stored_wh = [], [], []
    for start_s in slots:
        seen = devices.read(start_s + slots.step)
        sun_wh.append(round(seen.sun_w * slots.step / 3600))
        stored_wh.append(round(seen.stored_wh or 0))
        net_wh.append(devices.counted_wh)
    return Reading(net_wh=net_wh, load_wh=list(around.load_wh), sun_wh=sun_wh, stored_wh=stored_wh)


def _cost_nano(net_wh: Sequence[int], prices: SlotPrices) -> int:
    energy_wh = np.array(net_wh, dtype=np.int64)
    return int(energy_wh @ np.where(energy_wh > 0, prices.utility, prices.feed_in))
