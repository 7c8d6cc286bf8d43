"""A home (its devices, tariff and demand response), its schedule, and the community that it trades in."""

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import UTC, tzinfo
from typing import Any

import numpy as np
import numpy.typing as npt

from market.homes import checks
from market.homes.checks import BadHome
from market.homes.devices.device import Device, HomeSetting, Series
from market.homes.envelope import Envelope
from market.homes.own_sun import OwnSun


@dataclass(frozen=True, slots=True, eq=False)
class SlotTariff:
    """A home's tariff over the slots of a plan: energy prices per kWh, and a peak (demand) charge per kW.

    These numbers come from a tariff file.

    Source: the two-part tariff of Yang and Wang (2020), eq (3); feed-in as in Yang and Wang (2021), eq (11).

    Attributes
    ----------
    energy_price_per_kwh : $/kWh, one number or one per slot (time of use); may be negative
    peak_price_per_kw : $/kW of the highest draw in the horizon, >= 0
    feed_in_price_per_kwh : $/kWh paid for renewable energy fed in, one number or one per slot; None: feeding
        in is not possible
    grid_limit_kw : the grid connection limit for import
    peak_so_far_kw : the highest draw of the billing period before the horizon: paid for already, so that a
        plan's cost counts the increase alone, and the costs of consecutive plans add up
    neighbour_charge_per_kwh : $/kWh that the utility charges on energy from neighbours, besides their price:
        grid fee, levies and duties; one number or one per slot, >= 0
    peak_at_meter : whether the peak is that of the meter, which counts neighbours' energy too, as on real
        bills, or that of the grid's energy alone, as in Yang and Wang (2020)
    fixed_charge : $ for the connection during the horizon, whatever is planned
    vat_rate : the VAT that an invoice adds to these charges, such as 0.2; a plan's costs leave it out
    is_netted : whether import and export within a slot cancel each other on the bill
    peak_interval_s : the time over which the billed peak is a mean, if that is longer than a slot. A plan
        keeps each slot below the peak, and so each interval
    """

    energy_price_per_kwh: npt.ArrayLike
    peak_price_per_kw: float
    feed_in_price_per_kwh: npt.ArrayLike | None = None
    grid_limit_kw: float = 14.0
    peak_so_far_kw: float = 0.0
    neighbour_charge_per_kwh: npt.ArrayLike = 0.0
    peak_at_meter: bool = False
    fixed_charge: float = 0.0
    vat_rate: float = 0.0
    is_netted: bool = True
    peak_interval_s: int = 0

    def __post_init__(self) -> None:
        prices = checks.prices("energy_price_per_kwh", self.energy_price_per_kwh, low=-np.inf)
        object.__setattr__(self, "energy_price_per_kwh", prices)
        charges = checks.prices("neighbour_charge_per_kwh", self.neighbour_charge_per_kwh, low=0.0)
        object.__setattr__(self, "neighbour_charge_per_kwh", charges)
        checks.number("peak_price_per_kw", self.peak_price_per_kw, low=0.0)
        checks.positive("grid_limit_kw", self.grid_limit_kw)
        checks.number("peak_so_far_kw", self.peak_so_far_kw, low=0.0, high=self.grid_limit_kw)
        if self.feed_in_price_per_kwh is not None:
            prices = checks.prices("feed_in_price_per_kwh", self.feed_in_price_per_kwh, low=-np.inf)
            object.__setattr__(self, "feed_in_price_per_kwh", prices)

    def check(self, slots: int) -> None:
        """Raise `BadHome` unless prices that change with time cover every slot."""
        checks.price_length("energy_price_per_kwh", self.energy_price_per_kwh, slots)
        checks.price_length("neighbour_charge_per_kwh", self.neighbour_charge_per_kwh, slots)
        if self.feed_in_price_per_kwh is not None:
            checks.price_length("feed_in_price_per_kwh", self.feed_in_price_per_kwh, slots)

    def energy_prices(self, slots: int) -> checks.FloatArray:
        """Return the energy price of each slot, (T,), $/kWh."""
        return checks.per_slot(self.energy_price_per_kwh, slots)

    def neighbour_charges(self, slots: int) -> checks.FloatArray:
        """Return what is charged on a neighbour's kWh in each slot, (T,), $/kWh."""
        return checks.per_slot(self.neighbour_charge_per_kwh, slots)

    def peak_draw(self, grid_kwh: Any, trade_kwh: Any) -> Any:  # noqa: ANN401 - series, or cvxpy's expressions
        """Return the energy per slot on which the peak charge is based, (T,): the meter's or the grid's."""
        return grid_kwh + trade_kwh if self.peak_at_meter else grid_kwh

    def feed_in_prices(self, slots: int) -> checks.FloatArray:
        """Return the feed-in price of each slot, (T,), $/kWh: zero where feeding in is not possible."""
        return checks.per_slot(
            0.0 if self.feed_in_price_per_kwh is None else self.feed_in_price_per_kwh, slots
        )


@dataclass(frozen=True, slots=True, eq=False)
class DemandResponse:
    """A demand response event: a reward for importing less than the baseline in its slots.

    r[t] in kWh, 0 <= r[t], r[t] + g[t] <= B[t] in every slot whose reward is above zero: a home that takes
    part does not draw more than its baseline B there. Source: Yang and Wang (2021), eq (12) and R^DR. Repair:
    its r <= g lets a home buy load that it never needed and be paid for not using it; B is data, fixed before
    the event.

    Attributes
    ----------
    reward_per_kwh : (T,), $/kWh, >= 0; above zero in the event's slots
    baseline_kwh : (T,), B, kWh per slot, >= 0, such as `baseline.baseline_kwh` gives
    """

    reward_per_kwh: checks.FloatArray
    baseline_kwh: checks.FloatArray

    def __post_init__(self) -> None:
        for field in ("reward_per_kwh", "baseline_kwh"):
            object.__setattr__(self, field, checks.series(field, getattr(self, field), low=0.0))

    def check(self, slots: int) -> None:
        """Raise `BadHome` unless there is one reward and one baseline per slot."""
        for field in ("reward_per_kwh", "baseline_kwh"):
            checks.length(field, getattr(self, field), slots)

    @property
    def event(self) -> npt.NDArray[np.intp]:
        """The event's slots, ascending."""
        return np.flatnonzero(self.reward_per_kwh)


@dataclass(frozen=True, slots=True, eq=False)
class Home:
    """A list of devices behind one meter, a tariff, and services to the utility.

    Attributes
    ----------
    home_id : pseudonymous name, unique in its community
    slots, slot_s : how many slots are planned together, and each one's seconds (3600, 1800 or 900)
    trade_limit_kwh : the most that the home may buy from or sell to its neighbours in a slot, |x[t]|
    demand_response : the event that the home takes part in, if any
    own_sun : limits what its battery gives to neighbours; None: it may resell energy that it bought
    envelope : bounds on the flow at its meter; None: the grid sets none
    settled_kwh : (T,), energy from neighbours that is already taken off the devices' load, but counts towards
        the peak; None: there is none
    tariff : what the utility charges and pays
    devices : its devices, with unique names
    """

    home_id: str
    slots: int
    slot_s: int
    tariff: SlotTariff
    devices: tuple[Device, ...]
    trade_limit_kwh: float = 10.0
    demand_response: DemandResponse | None = None
    own_sun: OwnSun | None = None
    envelope: Envelope | None = None
    settled_kwh: checks.FloatArray | None = None

    def __post_init__(self) -> None:
        with checks.naming(home=self.home_id):
            if self.slots < 1:
                raise BadHome(field="slots", problem=f"is {self.slots}", remedy="plan at least one slot")
            if self.slot_s not in (900, 1800, 3600):
                raise BadHome(
                    field="slot_s", problem=f"is {self.slot_s}", remedy="use 3600, 1800 or 900 seconds"
                )
            checks.positive("trade_limit_kwh", self.trade_limit_kwh)
            self._check_names()
            self.tariff.check(self.slots)
            if self.demand_response is not None:
                self.demand_response.check(self.slots)
            if self.own_sun is not None:
                checks.length("own_sun.net_kwh", self.own_sun.net_kwh, self.slots)
            if self.settled_kwh is not None:
                checks.length("settled_kwh", self.settled_kwh, self.slots)
            setting = self.setting
            for device in self.devices:
                with checks.naming(device=device.name):
                    device.check(setting)

    @property
    def setting(self) -> HomeSetting:
        """The facts about the home that its devices need."""
        least_price = float(np.min(self.tariff.energy_price_per_kwh))
        if not all(getattr(device, "curtailable", True) for device in self.devices):
            least_price = min(least_price, float(self.tariff.feed_in_prices(self.slots).min()))
        return HomeSetting(
            slots=self.slots,
            slot_h=self.slot_s / 3600,
            feed_in=self.tariff.feed_in_price_per_kwh is not None,
            least_price_per_kwh=least_price,
        )

    def grid_prices(self) -> checks.FloatArray:
        """Return the grid's energy price, (T,) $/kWh, plus any lost demand-response reward; no peak price."""
        prices = self.tariff.energy_prices(self.slots)
        return prices if self.demand_response is None else prices + self.demand_response.reward_per_kwh

    def _check_names(self) -> None:
        names = [device.name for device in self.devices]
        if len(set(names)) < len(names):
            raise BadHome(
                field="devices", problem=f"share names in {names}", remedy="name each device differently"
            )


@dataclass(frozen=True, slots=True, eq=False)
class Schedule:
    """A home's plan; energies (T,) in kWh per slot, money in $.

    Attributes
    ----------
    trade_kwh : x, net purchase from neighbours; positive buys
    grid_kwh : g, draw from the grid
    fed_in_kwh : f, renewable energy sold to the utility
    reduced_kwh : r, what the demand response event pays for
    peak_kw : the highest draw of this plan
    objective : what the plan minimises, C^O of Yang and Wang (2020), eq (9): money and comfort, weighed
        against each other. It is neither a bill nor a saving: `payment` is what the home pays
    energy_cost : of the grid's energy, and what is charged on energy from neighbours
    peak_cost : for as much as the peak rises above the one so far
    fixed_cost : for the connection; it is paid, but not part of the objective
    device_cost : discomfort and wear
    service_income : from demand response and reserve together
    slot_costs : (T,), what each slot adds to the objective, without the peak, which belongs to no single slot
    service_incomes : (T,) each, of "demand_response" and of every device that earns
    net_demand_kwh : (T,) each, by device; they sum to grid_kwh + trade_kwh
    devices : each device's own series by device and name, such as devices["hvac"]["indoor_c"]
    """

    home_id: str
    trade_kwh: checks.FloatArray
    grid_kwh: checks.FloatArray
    fed_in_kwh: checks.FloatArray
    reduced_kwh: checks.FloatArray
    peak_kw: float
    objective: float
    energy_cost: float
    peak_cost: float
    fixed_cost: float
    feed_in_income: float
    device_cost: float
    service_income: float
    slot_costs: checks.FloatArray
    service_incomes: Series
    net_demand_kwh: Series
    devices: Mapping[str, Series]

    @property
    def payment(self) -> float:
        """The home's net payment to its utility, $, without trades with neighbours."""
        costs = self.energy_cost + self.peak_cost + self.fixed_cost
        return costs - self.feed_in_income - self.service_income

    @property
    def off_preferred_k(self) -> float | None:
        """How far rooms are from their preferred temperature on average, K; None without a heat pump."""
        gaps = [
            np.abs(each["off_preferred_k"]) for each in self.devices.values() if "off_preferred_k" in each
        ]
        return float(np.mean(gaps)) if gaps else None


@dataclass(frozen=True, slots=True, eq=False)
class Community:
    """Homes on common slots.

    Attributes
    ----------
    name : short name for reports
    slots, slot_s : how many slots are planned together, and each one's seconds
    slot_start_s : when the first slot begins, Unix seconds; slots are half-open
    zone : the homes' time zone
    homes : at least one, ordered by home_id
    synthetic : True when loads and weather were generated, not measured
    description : the data's source, as a sentence
    """

    name: str
    slots: int
    slot_s: int
    slot_start_s: int
    homes: tuple[Home, ...]
    synthetic: bool
    description: str
    zone: tzinfo = UTC

    def __post_init__(self) -> None:
        ids = [home.home_id for home in self.homes]
        if not ids or ids != sorted(set(ids)):
            raise BadHome(
                field="homes", problem=f"are {ids}", remedy="give one or more, by ascending unique home_id"
            )
        for home in self.homes:
            if (home.slots, home.slot_s) != (self.slots, self.slot_s):
                problem = f"plans {home.slots} slots of {home.slot_s} s"
                remedy = f"use the community's {self.slots} slots of {self.slot_s} s"
                raise BadHome(field=f"home {home.home_id}", problem=problem, remedy=remedy)
