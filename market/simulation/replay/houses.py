"""Houses that replay measured use and generation, with simulated devices and meters."""

from collections.abc import Sequence
from dataclasses import replace
from functools import cached_property

import numpy as np

from market.agents.simulated import SimulatedDevices, Surroundings
from market.agents.simulated_house import TwoMassHouse
from market.homes.checks import FloatArray
from market.households.appliances import Appliance
from market.households.devices import DeviceState
from market.households.household import Household
from market.local_time import Ints
from market.simulation.sample_homes.measurements import MeasuredDays
from market.units import to_wh


class _WithAppliances(SimulatedDevices):
    """Simulated devices whose appliances add to the house's load, so that they outlast a new link."""

    def check_start(self, appliance: Appliance) -> None:
        """Accept every start."""

    def start(self, appliance: Appliance) -> None:
        """Run the appliance from the present slot on."""
        load_wh = np.asarray(self._around.load_wh)
        load_wh += to_wh(appliance.load_kwh(self._at_s, self._around.starts))
        self._begin_slot()


class MeasuredHouses:
    """The `SimulatedHouses` of a replay."""

    def __init__(self, measured: MeasuredDays, outdoor_c: FloatArray | None = None) -> None:
        self._outdoor_c = outdoor_c
        self._zone = measured.zone
        first_s, slot_s = measured.slot_start_s, measured.slot_s
        self._starts = range(first_s, first_s + measured.slots * slot_s, slot_s)
        self.ends_s = self._starts.stop
        self._load = {home.home_id: to_wh(home.load_kwh) for home in measured.homes}
        self._sun = {home.home_id: to_wh(home.pv_kwh) for home in measured.homes}
        self._devices: dict[str, SimulatedDevices] = {}

    def devices(self, home: Household, state: DeviceState, at_s: int, /) -> SimulatedDevices:
        """Create a home's simulated devices, which start in `state` at `at_s`."""
        made = self._devices[home.home] = self.unmetered_devices(home, state, at_s)
        return made

    def unmetered_devices(self, home: Household, state: DeviceState, at_s: int) -> SimulatedDevices:
        """Create the same devices for a comparison, which the home's meter does not count."""
        load_wh, sun_wh = self._load[home.meter], self._sun[home.meter]
        around = Surroundings(self._starts, self._zone, load_wh, sun_wh, self._outdoor_c)
        house = None
        if home.heat_pump is not None and (cooling := home.heat_pump.cooling):
            # Thick insulation and large windows, so that it needs cooling even in the demo's mild weather.
            around = replace(around, sunshine=self._sunshine)
            indoor_c = cooling.preferred_c if state.indoor_c is None else state.indoor_c
            house = TwoMassHouse(indoor_c, heat_loss=0.5, sun_gain_kw=5.0, noise_k=0.0)
        return _WithAppliances(home, around, state=state, at_s=at_s, house=house)

    @cached_property
    def _sunshine(self) -> FloatArray:
        """The sunshine in each slot from 0 to 1, by the generation of all homes, (T,)."""
        sun_wh: FloatArray = np.sum(list(self._sun.values()), axis=0, dtype=np.float64)
        return sun_wh / max(float(sun_wh.max()), 1.0)

    async def counted_wh(self, homes: Sequence[Household], start_s: int, /) -> dict[str, int]:
        """Return each meter's energy in a slot; use less generation where no devices were run."""
        place = self._starts.index(start_s)
        found = {}
        for home in homes:
            devices = self._devices.get(home.home)
            if devices is not None and devices.counted_s == start_s:
                found[home.home] = devices.counted_wh
            else:
                found[home.home] = int(self._load[home.meter][place] - self._sun[home.meter][place])
        return found

    def measured(self, homes: Sequence[Household], slot_start_s: int) -> tuple[Ints, Ints] | None:
        """Return each home's use and generation in a slot, (N,) Wh each; None after the last day."""
        if slot_start_s not in self._starts:
            return None
        place = self._starts.index(slot_start_s)
        load, sun = (
            np.array([each[home.meter][place] for home in homes]) for each in (self._load, self._sun)
        )
        return load, sun

    def measured_in(self, home: Household, slots: range) -> tuple[Ints, Ints]:
        """Return a home's use and available generation in some slots, (T,) Wh each."""
        first = self._starts.index(slots.start)
        places = slice(first, first + len(slots))
        return self._load[home.meter][places], self._sun[home.meter][places]

    def outdoor_c(self, starts_s: Ints) -> FloatArray | None:
        """Return how warm it was outside in slots, (T,); None without weather, and after the last day."""
        places = (starts_s - self._starts.start) // self._starts.step
        if self._outdoor_c is None or places.max() >= len(self._starts):
            return None
        return self._outdoor_c[places]
