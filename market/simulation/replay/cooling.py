"""A replay's cooled home under a plain thermostat: its days before the market, and what its plan saves."""

from datetime import date
from typing import NamedTuple

import numpy as np
from msgspec.structs import replace

from market.agents.control.slot_energy import SlotEnergy, with_slot
from market.agents.ports import SetPoints
from market.agents.saving import day_of
from market.agents.simulated import SimulatedDevices
from market.households.devices import DeviceState
from market.households.household import Household
from market.households.readings import Reading, Source
from market.simulation.replay.town import Replayed
from market.storage.records import Records

RESTING_C, RESTS_UNTIL_S = 26.0, 12 * 3_600
"""Before the market, the thermostat has this target until noon. Steady rooms would teach an agent nothing."""


class CoolingCosts(NamedTuple):
    """What a day's cooling has cost at the tariff, without VAT, and what it would have with a thermostat."""

    planned_nano: int
    thermostat_nano: int


def cool_before_market(example: Replayed, records: Records, home: Household) -> None:
    """Add a thermostat's cooling to a home's readings before the market, from which its agent learns.

    Without them, plans assume the average house for five days, and that needs no cooling in mild weather.
    """
    days = records.readings(0, example.start_s, source=Source.LIVE, home=home.home)
    if not days:
        return
    slot_s = example.town.settings.calendar.slot_s
    devices = _uncontrolled(example, home, DeviceState(), min(days))
    for midnight in sorted(days):
        end_s = midnight + len(days[midnight][home.home].net_wh) * slot_s
        devices.apply(SetPoints(until_s=midnight + RESTS_UNTIL_S, heat_pump_c=RESTING_C))
        cooled = _live_through(devices, range(midnight, end_s, slot_s))
        records.put_readings(midnight, {home.home: cooled}, source=Source.LIVE)


def cooling_costs(example: Replayed, records: Records, home: Household, day: date) -> CoolingCosts | None:
    """Compare a day with a thermostat that gives the same mean room temperature; None without readings."""
    from scipy.optimize import brentq  # only a demo pays for the import

    slots = example.town.settings.slots_of(day)
    lived = day_of(home, records, slots, Source.LIVE)
    if lived is None or len(lived.heat_pump_wh) != len(slots):
        return None

    def at_target(target_c: float) -> Reading:
        devices = _uncontrolled(example, home, DeviceState(indoor_c=lived.indoor_c[0]), slots.start)
        devices.apply(SetPoints(until_s=slots.stop, heat_pump_c=target_c))
        return _live_through(devices, slots)

    def warmer_k(target_c: float) -> float:
        return float(np.mean(at_target(target_c).indoor_c) - np.mean(lived.indoor_c))

    coolest_c, warmest_c = min(lived.indoor_c) - 1, max(lived.indoor_c) + 1
    if not warmer_k(coolest_c) < 0 < warmer_k(warmest_c):
        return None
    plain = at_target(brentq(warmer_k, coolest_c, warmest_c, xtol=0.01))
    prices = example.town.stated_tariff().prices(slots)
    uncooled_wh = np.array(plain.net_wh) - plain.heat_pump_wh

    def cost_nano(pump_wh: list[int]) -> int:
        net_wh = uncooled_wh + pump_wh
        return int(net_wh @ np.where(net_wh > 0, prices.utility, prices.feed_in))

    uncooled_nano = cost_nano([0] * len(slots))
    planned_nano = cost_nano(lived.heat_pump_wh) - uncooled_nano
    return CoolingCosts(planned_nano, cost_nano(plain.heat_pump_wh) - uncooled_nano)


def _uncontrolled(example: Replayed, home: Household, state: DeviceState, at_s: int) -> SimulatedDevices:
    return example.houses.unmetered_devices(replace(home, battery=None, car=None), state, at_s)


def _live_through(devices: SimulatedDevices, slots: range) -> Reading:
    """Return the readings of a day's first slots."""
    day = Reading(net_wh=[])
    for place, start_s in enumerate(slots):
        seen = devices.read(start_s + slots.step)
        energy = SlotEnergy(seen)
        energy.add(seen, slots.step)
        day = with_slot(day, place, energy, DeviceState(), slot_s=slots.step)
    return day
