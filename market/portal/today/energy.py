"""A home's energy by day, for the totals of the Today page and its charts of a week or a month."""

from collections.abc import Sequence
from datetime import date

import msgspec

from market.agents.store import Store
from market.households.household import Household
from market.households.readings import Reading, Source, metered
from market.local_time import SlotCalendar


class EnergyTotals(msgspec.Struct, frozen=True, kw_only=True):
    """A home's energy in a day or more.

    Fields
    ------
    drawn_wh, fed_in_wh : through its connection, whether neighbours or the utility were on the other side
    use_wh, sun_wh : what it used and what its roof made; None unless its devices have reported all that time
    """

    drawn_wh: int
    fed_in_wh: int
    use_wh: int | None = None
    sun_wh: int | None = None

    @property
    def own_wh(self) -> int:
        """The use less the drawn energy, if that is known and positive; its share is the self-sufficiency."""
        return max(0, (self.use_wh or 0) - self.drawn_wh)


class DayEnergy(msgspec.Struct, frozen=True, kw_only=True):
    """A day's energy, which is None if neither the meter nor the devices have reported the day."""

    day: date
    energy: EnergyTotals | None


def totals_of(devices: Reading | None, meter: Reading | None = None) -> EnergyTotals | None:
    """Add up a day's readings; the meter's go first, as on the bill."""
    if (net := meter or devices) is None or len(net.missing) == len(net.net_wh):
        return None
    return EnergyTotals(
        drawn_wh=sum(max(wh, 0) for wh in net.net_wh),
        fed_in_wh=-sum(min(wh, 0) for wh in net.net_wh),
        use_wh=sum(devices.load_wh) if devices and devices.load_wh else None,
        sun_wh=sum(devices.sun_wh) if devices and devices.load_wh else None,
    )


def energy_by_day(
    household: Household, store: Store, calendar: SlotCalendar, days: Sequence[date], *, has_devices: bool
) -> list[DayEnergy]:
    """Return the energy of consecutive days that are over. A reading with gaps is not used."""
    first_s = calendar.slots_of(days[0]).start
    end_s = calendar.slots_of(days[-1]).stop
    live, drawn, fed_in = (
        store.readings(first_s, end_s, source=source, home=household.home)
        for source in (Source.LIVE, Source.METER, Source.FEED_IN_METER)
    )
    found = []
    for day in days:
        slots = calendar.slots_of(day)
        devices = live.get(slots.start, {}).get(household.home) if has_devices else None
        meter = metered(household, drawn.get(slots.start, {}), fed_in.get(slots.start, {}), slots)
        found.append(DayEnergy(day=day, energy=totals_of(_whole(devices, slots), _whole(meter, slots))))
    return found


def sum_of_days(days: Sequence[DayEnergy]) -> EnergyTotals | None:
    """Add up the days of which something is known."""
    if not (known := [each.energy for each in days if each.energy]):
        return None
    has_devices = all(each.use_wh is not None for each in known)
    return EnergyTotals(
        drawn_wh=sum(each.drawn_wh for each in known),
        fed_in_wh=sum(each.fed_in_wh for each in known),
        use_wh=sum(each.use_wh or 0 for each in known) if has_devices else None,
        sun_wh=sum(each.sun_wh or 0 for each in known) if has_devices else None,
    )


def _whole(reading: Reading | None, slots: range) -> Reading | None:
    return reading if reading and len(reading.net_wh) == len(slots) and not reading.missing else None
