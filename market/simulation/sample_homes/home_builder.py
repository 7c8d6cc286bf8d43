"""Build homes from measured or generated series, with the devices and tariff of an `Equipment` record.

Where the record has a range, the value is drawn with the home's seed, called its character.
"""

from collections.abc import Sequence
from dataclasses import replace

import numpy as np

from market.homes.checks import FloatArray
from market.homes.devices.hvac import Hvac
from market.homes.devices.loads_and_renewables import ApplianceWindow, MustRun, Renewable, Shiftable
from market.homes.devices.storage import Battery
from market.homes.home import DemandResponse, Home
from market.local_time import Ints
from market.simulation.sample_homes.equipment import (
    Batteries,
    Equipment,
    FlexibleLoads,
    HeatPumps,
    PriceWindow,
    drawn,
    owners,
    prices_by_slot,
)
from market.tariffs.planning import lay_over
from market.tariffs.times import Calendar

DAY_H = 24
APPLIANCE_HEADROOM = 1.1
"""An appliance's power limit as a multiple of its peak preferred use, which leaves room to shift that use."""

CONNECTION_HEADROOM = 1.1
"""A connection's least capacity as a multiple of the measured peak, such as a car charging at 22 kW."""


def draw_heat_pump(section: HeatPumps, character: str, *, outdoor_c: FloatArray) -> Hvac:
    """Draw a home's heat pump and comfort from the ranges; the room starts at its preferred temperature."""
    reference_c = drawn(section.reference_c, character, "reference_c")
    unit = Hvac(
        outdoor_c=outdoor_c,
        reference_c=reference_c,
        low_c=reference_c - section.band_k,
        high_c=reference_c + section.band_k,
        start_c=reference_c,
        capacity_kwh_per_k=drawn(section.capacity_kwh_per_k, character, "capacity"),
        resistance_k_per_kw=drawn(section.resistance_k_per_kw, character, "resistance"),
        cop_heating=drawn(section.cop_heating, character, "cop_heating"),
        cop_cooling=drawn(section.cop_cooling, character, "cop_cooling"),
        discomfort_per_k2_h=drawn(section.discomfort_per_k2_h, character, "discomfort"),
        discretisation=section.discretisation,
    )
    known_kw = None if section.power_kw is None else drawn(section.power_kw, character, "power_kw")
    return replace(unit, power_kw=needed_power_kw(unit) if known_kw is None else known_kw)


FROST_C = -10.0
"""Every heat pump is large enough for a day as cold as this."""
HEAT_PUMP_HEADROOM = 1.2


def needed_power_kw(unit: Hvac) -> float:
    """Return 1.2 times the power needed to hold the preferred temperature in frost and in every slot."""
    worst_c = np.append(unit.outdoor_c, FROST_C)
    return HEAT_PUMP_HEADROOM * float(holding_kw(unit, worst_c).max())


def holding_kw(unit: Hvac, outdoor_c: FloatArray) -> FloatArray:
    """Return the power that keeps the room at T_ref, (T,): the losses |T_ref - T_out| / R over the COP."""
    losses_kw = (unit.reference_c - outdoor_c) / unit.resistance_k_per_kw
    return np.where(losses_kw > 0, losses_kw / unit.cop_heating, -losses_kw / unit.cop_cooling)


def draw_battery(section: Batteries, character: str, *, reserve_price_per_kwh: FloatArray | None) -> Battery:
    """Draw a home's battery from the ranges; `reserve_price_per_kwh` is (T,), $ per kWh held in a slot."""
    return Battery(
        capacity_kwh=drawn(section.capacity_kwh, character, "battery_kwh"),
        power_kw=drawn(section.power_kw, character, "battery_kw"),
        charge_efficiency=drawn(section.charge_efficiency, character, "charge_efficiency"),
        discharge_efficiency=drawn(section.discharge_efficiency, character, "discharge_efficiency"),
        low_share=section.low_share,
        high_share=section.high_share,
        start_share=section.start_share,
        wear_per_kwh=drawn(section.wear_per_kwh, character, "wear"),
        reserve_price_per_kwh=reserve_price_per_kwh,
    )


def draw_flexible_load(
    section: FlexibleLoads, character: str, *, load_kwh: FloatArray, hours: Ints, slot_h: float
) -> Shiftable | None:
    """Return the part of the load, (T,), that can move within a window of each day; None if there is none.

    `hours` are the local hours of the slots, (T,).
    """
    begins = int(drawn(section.first_hour, character, "first_hour"))
    ends = min(DAY_H, begins + int(drawn(section.hours, character, "window_hours")))
    share = drawn(section.load_share, character, "load_share")
    inside = (begins <= hours) & (hours < ends)
    preferred_kwh = np.where(inside, share * load_kwh, 0.0)
    day = np.cumsum(np.diff(hours, prepend=0) < 0)
    spans = [
        (int(slots[0]), int(slots[-1]) + 1)
        for each in range(day[-1] + 1)
        if (slots := np.flatnonzero(inside & (day == each))).size
    ]
    sums = [(first, end, float(preferred_kwh[first:end].sum())) for first, end in spans]
    windows = tuple(
        ApplianceWindow(first, end, energy_kwh) for first, end, energy_kwh in sums if energy_kwh > 0.0
    )
    if not windows:
        return None
    usual_kw = APPLIANCE_HEADROOM * float(preferred_kwh.max()) / slot_h
    return Shiftable(
        "flexible",
        windows=windows,
        power_kw=max(drawn(section.power_kw, character, "flexible_kw"), usual_kw),
        preferred_kwh=preferred_kwh,
        discomfort_per_kwh2=drawn(section.discomfort_per_kw2_h, character, "shifting") / slot_h,
    )


def usual_draw_kwh(net_load_kwh: FloatArray, unit: Hvac | None, *, slot_h: float) -> FloatArray:
    """Return a home's grid import, (T,), at its preferred temperature and times of use.

    That is its load at the preferred times less its own generation, and what its heat pump takes to hold the
    preferred temperature; its battery rests. It serves as the fixed baseline of demand response: it follows
    from data alone, so no schedule can raise it, and a home that lives as usual always keeps within it.
    """
    if unit is not None:
        net_load_kwh = net_load_kwh + slot_h * np.minimum(holding_kw(unit, unit.outdoor_c), unit.power_kw)
    return np.asarray(np.maximum(0.0, net_load_kwh))


class HomeBuilder:
    """Builds the homes of one community from shared slots, weather, prices and device ownership.

    A home's own values are drawn from its character: for a measured home that is its id.

    Parameters
    ----------
    characters : of all homes; shares of owners are taken of them
    calendar, slot_s : the local time at which each slot begins, and its seconds
    outdoor_c : (T,); needed where homes have heat pumps
    wind_pu : (T,), a turbine's output as a share of its rating; None: there are no turbines
    """

    def __init__(
        self,
        equipment: Equipment,
        characters: Sequence[str],
        *,
        calendar: Calendar,
        slot_s: int,
        outdoor_c: FloatArray | None,
        wind_pu: FloatArray | None,
    ) -> None:
        self.equipment = equipment
        self.slots = calendar.day.size
        self.slot_s = slot_s
        self.slot_h = slot_s / 3600
        self._hours = calendar.quarter // 4
        self._outdoor_c = outdoor_c
        self._wind_pu = wind_pu
        self._owners = {
            kind: owners(kind, getattr(equipment, kind).share, characters)
            for kind in ("heat_pump", "pv", "turbine", "battery", "flexible")
            if getattr(equipment, kind) is not None
        }
        assumed = equipment.tariff.assumed_on(calendar)
        self._tariff = lay_over(equipment.tariff, assumed, grid_limit_kw=equipment.grid_limit_kw)
        self._reserve_price_per_kwh = self.slot_h * self._prices(equipment.reserve)
        self._reward_per_kwh = self._prices(equipment.demand_response)

    def owns(self, kind: str, character: str) -> bool:
        """Tell whether the home with the seed `character` has a kind of device, such as "battery"."""
        return character in self._owners.get(kind, ())

    def pv_kwh(self, character: str, yield_per_kw: FloatArray) -> FloatArray:
        """Return a home's PV generation, (T,) kWh: its drawn rating times `yield_per_kw`; zero without PV."""
        if self.equipment.pv is None or not self.owns("pv", character):
            return np.zeros(self.slots)
        return np.asarray(drawn(self.equipment.pv.rating_kw, character, "pv_kw") * yield_per_kw)

    def home(self, home_id: str, character: str, *, load_kwh: FloatArray, pv_kwh: FloatArray) -> Home:
        """Build a home from its load and generation, (T,) each; `character` seeds its devices' values."""
        unit = self._heat_pump(character)
        flexible = self._flexible(character, load_kwh)
        renewables = self._renewables(character, pv_kwh)
        must_run_kwh = load_kwh if flexible is None else load_kwh - np.asarray(flexible.preferred_kwh)
        devices = (MustRun(must_run_kwh), unit, *renewables, self._battery(character), flexible)
        supply_kwh = sum((each.available_kwh for each in renewables), start=np.zeros(self.slots))
        carried_kw = CONNECTION_HEADROOM * float(np.max(load_kwh)) / self.slot_h
        return Home(
            home_id,
            self.slots,
            self.slot_s,
            replace(self._tariff, grid_limit_kw=max(self._tariff.grid_limit_kw, carried_kw)),
            tuple(device for device in devices if device is not None),
            trade_limit_kwh=self.equipment.trade_limit_kw * self.slot_h,
            demand_response=self._demand_response(load_kwh - supply_kwh, unit),
        )

    def _heat_pump(self, character: str) -> Hvac | None:
        if self.equipment.heat_pump is None or not self.owns("heat_pump", character):
            return None
        assert self._outdoor_c is not None  # noqa: S101 - for the type checker: callers give weather to heat pumps
        return draw_heat_pump(self.equipment.heat_pump, character, outdoor_c=self._outdoor_c)

    def _renewables(self, character: str, pv_kwh: FloatArray) -> list[Renewable]:
        found = [Renewable("pv", pv_kwh)] if pv_kwh.any() else []
        if self._wind_pu is not None and self.equipment.turbine and self.owns("turbine", character):
            rating_kw = drawn(self.equipment.turbine.rating_kw, character, "turbine_kw")
            found.append(Renewable("wind", rating_kw * self._wind_pu * self.slot_h))
        return found

    def _battery(self, character: str) -> Battery | None:
        if self.equipment.battery is None or not self.owns("battery", character):
            return None
        prices = self._reserve_price_per_kwh if self._reserve_price_per_kwh.any() else None
        return draw_battery(self.equipment.battery, character, reserve_price_per_kwh=prices)

    def _flexible(self, character: str, load_kwh: FloatArray) -> Shiftable | None:
        if self.equipment.flexible is None or not self.owns("flexible", character):
            return None
        return draw_flexible_load(
            self.equipment.flexible, character, load_kwh=load_kwh, hours=self._hours, slot_h=self.slot_h
        )

    def _demand_response(self, net_load_kwh: FloatArray, unit: Hvac | None) -> DemandResponse | None:
        if not self._reward_per_kwh.any():  # no event falls into these slots
            return None
        limit_kwh = self.equipment.grid_limit_kw * self.slot_h
        baseline_kwh = np.minimum(limit_kwh, usual_draw_kwh(net_load_kwh, unit, slot_h=self.slot_h))
        return DemandResponse(reward_per_kwh=self._reward_per_kwh, baseline_kwh=baseline_kwh)

    def _prices(self, windows: Sequence[PriceWindow]) -> FloatArray:
        return prices_by_slot(windows, self._hours)
