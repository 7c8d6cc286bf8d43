"""A home's highest draw of the month so far, as a peak charge prices it.

A billed day counts as it was billed. Until then a slot counts by the meter, or else by the telemetry, with
all its import: only the bill knows which part came from neighbours.
"""

from collections.abc import Mapping, Sequence
from datetime import date, timedelta
from typing import NamedTuple

import msgspec
import numpy as np

from market.agents.store import Store
from market.households.household import Household
from market.households.readings import Reading, Source, metered
from market.local_time import SlotCalendar
from market.meter_files.curves.quality import Quality
from market.tariffs.charges import exempts_neighbours
from market.tariffs.invoice_lines import peak_charge
from market.tariffs.tariff import Tariff
from market.units import WH_PER_KWH

_UNBILLED_SOURCES = (Source.METER, Source.FEED_IN_METER, Source.LIVE)


class HighestSlot(NamedTuple):
    """The interval in which a home drew most during some days; `start_s` is None if it drew nothing.

    `known_slots` counts the slots of these days that have a reading.
    """

    energy_wh: int = 0
    start_s: int | None = None
    is_billed: bool = False
    known_slots: int = 0

    def followed_by(self, later: "HighestSlot") -> "HighestSlot":
        """Return the highest slot of both spans of days; of two equal slots, the first one."""
        highest = later if later.energy_wh > self.energy_wh else self
        return highest._replace(known_slots=self.known_slots + later.known_slots)


class PeakRule(NamedTuple):
    """How a tariff measures a peak: over intervals of whole slots, and perhaps with export netted."""

    interval_s: int
    is_netted: bool = True


class MonthPeak(msgspec.Struct, frozen=True, kw_only=True):
    """The month's peak so far, and what the tariff charges for it.

    Fields
    ------
    power_w, start_s : the highest mean power of an interval, and when that began; None: nothing was drawn
    slot_s : the length of the interval, which is the tariff's
    billed_w : that power, or the tariff's minimum if it is higher
    charge_nano, nano_per_kw : the month's charge if the peak stays, and the price of one more kW; with VAT
    is_billed : whether the slot's day has a bill. Until then, the meter or shared energy can change the peak
    has_gaps : whether some finished slots of the month have no reading
    exempts_neighbours : whether energy from neighbours does not count
    """

    power_w: int
    start_s: int | None
    slot_s: int
    billed_w: int
    charge_nano: int
    nano_per_kw: int
    is_billed: bool
    has_gaps: bool
    exempts_neighbours: bool


def month_peak(
    home: Household, store: Store, calendar: SlotCalendar, tariff: Tariff, at_s: int
) -> MonthPeak | None:
    """Return a home's peak in the month of `at_s`; None unless it pays a peak charge in that month."""
    today = calendar.day(at_s)
    first = max(today.replace(day=1), home.since or date.min)
    peaks = tariff.peaks_in_month(today, since=first)
    if not home.takes_part(today) or not any(peak.per_kw_month for peak in peaks):
        return None
    rule = PeakRule(peaks[0].interval_s(calendar.slot_s), is_netted=not tariff.bill_both_registers)
    [highest] = highest_slots(calendar, store, [home], first, today, rule=rule)
    charges = [peak_charge(peak, np.array(highest.energy_wh), rule.interval_s) for peak in peaks]
    with_vat = 1 + tariff.vat_percent / 100
    # The slot that has just ended may not be stored yet.
    due_slots = (at_s - calendar.slots_of(first).start) // calendar.slot_s - 1
    return MonthPeak(
        power_w=highest.energy_wh * 3600 // rule.interval_s,
        start_s=highest.start_s,
        slot_s=rule.interval_s,
        billed_w=max(int(billed_w) for billed_w, _ in charges),
        charge_nano=round(with_vat * sum(int(amount_nano) for _, amount_nano in charges)),
        nano_per_kw=round(with_vat * sum(peak.per_kw_month for peak in peaks) * 10**9),
        is_billed=highest.is_billed,
        has_gaps=highest.known_slots < due_slots,
        exempts_neighbours=exempts_neighbours(peaks),
    )


def highest_slots(
    calendar: SlotCalendar,
    store: Store,
    homes: Sequence[Household],
    first: date,
    last: date,
    *,
    rule: PeakRule,
) -> list[HighestSlot]:
    """Return each home's highest interval from the day `first` to the day `last`, inclusive."""
    found = {home.home: HighestSlot() for home in homes}
    days = [first + timedelta(days=more) for more in range((last - first).days + 1)]
    end_s = calendar.slots_of(last).stop
    billed = store.readings(calendar.slots_of(first).start, end_s, source=Source.BILLED, homes=list(found))
    others: dict[Source, dict[int, dict[str, Reading]]] = {}
    for day in days:
        slots = calendar.slots_of(day)
        for home in (each for each in homes if each.takes_part(day)):
            bill = billed.get(slots.start, {}).get(home.home)
            if bill is not None and len(bill.net_wh) == len(slots):  # a former market's slots may differ
                highest = _highest(bill.net_wh, slots, rule)._replace(is_billed=True)
            else:
                # Most days have a bill, so the other sources are read only from the first day without one.
                others = others or {
                    source: store.readings(slots.start, end_s, source=source, homes=list(found))
                    for source in _UNBILLED_SOURCES
                }
                of_day = {source: by_day.get(slots.start, {}) for source, by_day in others.items()}
                highest = _highest(_unbilled_wh(home, of_day, slots, rule), slots, rule)
            found[home.home] = found[home.home].followed_by(highest)
    return [found[home.home] for home in homes]


def _unbilled_wh(
    home: Household, readings: Mapping[Source, Mapping[str, Reading]], slots: range, rule: PeakRule
) -> list[int | None]:
    """Return the energy in each slot of a day by the meter, or else by the telemetry; None if unknown."""
    found: list[int | None] = [None] * len(slots)
    if (live := readings[Source.LIVE].get(home.home)) is not None:
        most_wh = int(home.connection_kw * WH_PER_KWH) * slots.step // 3600  # as in a bill by telemetry
        found[: len(live.net_wh)] = [min(energy_wh, most_wh) for energy_wh in live.net_wh]
        for place in live.missing:
            found[place] = None
    if home.home in readings[Source.METER]:
        counted = metered(home, readings[Source.METER], readings[Source.FEED_IN_METER], slots)
        two_way_wh = [0] * len(slots) if rule.is_netted else counted.two_way_or_zero_wh
        for place, quality in enumerate(counted.quality):
            if quality != Quality.MISSING:
                found[place] = max(counted.net_wh[place], 0) + two_way_wh[place]
    return found


def _highest(energy_wh: Sequence[int | None], slots: range, rule: PeakRule) -> HighestSlot:
    known_slots = len(energy_wh) - energy_wh.count(None)
    drawn_wh = [max(each or 0, 0) for each in energy_wh]
    if (count := rule.interval_s // slots.step) > 1:
        drawn_wh = [sum(drawn_wh[first : first + count]) for first in range(0, len(drawn_wh), count)]
    if not (highest_wh := max(drawn_wh, default=0)):
        return HighestSlot(known_slots=known_slots)
    start_s = slots.start + drawn_wh.index(highest_wh) * rule.interval_s
    return HighestSlot(highest_wh, start_s, known_slots=known_slots)
