"""A household with its meters, devices and consents. Only its pseudonym reaches the ledger."""

import math
from datetime import date
from enum import StrEnum
from typing import Annotated, NamedTuple

import msgspec
import numpy as np
from msgspec import UNSET, Meta, UnsetType

from market.homes.checks import FloatArray
from market.households.appliances import Appliance
from market.households.consent import ON_JOINING, Consent, Purpose
from market.households.devices import CarWish, HeatPump, HomeCar
from market.households.kinds import KINDS
from market.tariffs.home_choices import TariffChoices


class HomeBattery(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """A battery that the agent may charge and discharge, but not below `reserve_share`.

    If `modes_only` is unset, it is left out of the JSON.

    Fields
    ------
    capacity_kwh : the energy that the battery can store
    power_kw : its highest power
    efficiency : its efficiency one way, from 0.1 to 1
    wear_per_kwh : what a kWh through the battery costs, in the tariff's currency
    reserve_share : the part of the capacity that the agent always leaves in it
    modes_only : whether it accepts only the modes normal, hold and charge, and no power set point
    """

    capacity_kwh: Annotated[float, Meta(gt=0, le=1_000)]
    power_kw: Annotated[float, Meta(gt=0, le=100)]
    efficiency: Annotated[float, Meta(gt=0, le=1)] = 0.95
    wear_per_kwh: Annotated[float, Meta(ge=0, le=1)] = 0.01
    reserve_share: Annotated[float, Meta(ge=0, le=1)] = 0.0
    modes_only: bool | UnsetType = UNSET

    @property
    def has_modes_only(self) -> bool:
        """Whether the battery only has modes: no forced discharge, and grid charging only at full power."""
        return self.modes_only is True


class Boldness(StrEnum):
    """How far an agent relies on forecasts when it plans to trade."""

    CAREFUL = "careful"
    BALANCED = "balanced"
    BOLD = "bold"

    @property
    def share(self) -> float:
        """The fraction of a forecast surplus or shortfall that the agent counts on when it trades."""
        return {"careful": 0.5, "balanced": 0.75, "bold": 1.0}[self]

    def counted_on(self, load_kwh: FloatArray, sun_kwh: FloatArray) -> tuple[FloatArray, FloatArray]:
        """Return load and sun (T,), with the larger one reduced so that only `share` of their gap remains."""
        doubted_kwh = (1.0 - self.share) * (load_kwh - sun_kwh)
        return load_kwh - np.maximum(doubted_kwh, 0.0), sun_kwh + np.minimum(doubted_kwh, 0.0)


class FormerMeter(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """A meter that was removed at `until_s`. An empty ID means that the home had no feed-in meter then."""

    meter: str
    until_s: int
    feed_in: bool = False


class MeterPeriod(NamedTuple):
    """A meter ID, and the period in which its readings belong to a home: Unix seconds, end exclusive."""

    meter: str
    feed_in: bool
    start_s: int
    end_s: int


class Household(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """One home of a utility.

    Fields
    ------
    home : its name on the ledger, a pseudonym
    meter : ID of its newest meter in the meter files
    feed_in_meter : ID of its newest meter for energy sent to the grid, if that is a separate meter
    former_meters : the meters before these, the oldest first
    connection_kw : grid connection limit, in either direction
    export_limit_kw : the export above which the inverter curtails solar power; left out of JSON if unset
    appliances : washing machine, dryer and dishwasher; left out of JSON if unset
    car_wish : "charge now" or "ready by"; it overrides the car's usual times
    wants_erasure : its records are erased once its last day has its final bill
    leaves_by : the day after it asked for erasure; its last day may be corrected up to this one
    since, until : first and last day on which it takes part; None: no end is known. A home whose
        move-in was taken back has its last day before its first
    resident_since : since when the customer has lived there; left out of JSON if unset
    trades_from : its agent makes no trades for days before this one; its surplus is still shared
    outside_from : from this day on, its tariff keeps it out of sharing and trading. The service copies this
        from the customer; left out of JSON if unset
    inherited_tariffs : the prices that a move gave it, which hold until it has a stored customer; left out of
        JSON if unset
    agent_orders : its agent may order in the books; with orders a home can pay more than its tariff
    orders_follow_sharing : those orders are priced no worse than sharing is expected to be. Unset, they keep
        the fixed price of release 0.4.0, so that an upgrade changes no bill
    learns_house : its plans use a model learned from its readings; left out of JSON if unset
    agent_answers : its agent may answer neighbours' requests with offers; left out of JSON if unset
    has_sun : whether a hosted home's devices include a solar sensor. If unset, it is left out of JSON, and
        the first solar power sets it
    own_agent : public key of its agent, hexadecimal, if that runs at home; the utility then knows no devices
    """

    home: str
    meter: str
    feed_in_meter: str = ""
    former_meters: tuple[FormerMeter, ...] = ()
    connection_kw: Annotated[float, Meta(gt=0, le=1_000)] = 14.0
    battery: HomeBattery | None = None
    car: HomeCar | None = None
    car_wish: CarWish | None = None
    heat_pump: HeatPump | None = None
    boldness: Boldness = Boldness.BOLD
    since: date | None = None
    until: date | None = None
    wants_erasure: bool = False
    leaves_by: date | UnsetType = UNSET
    trades_from: date | None = None
    agent_orders: bool = False
    agent_answers: bool | UnsetType = UNSET
    consents: tuple[Consent, ...] = ON_JOINING
    own_agent: str = ""
    export_limit_kw: Annotated[float, Meta(ge=0, le=1_000)] | UnsetType = UNSET
    appliances: tuple[Appliance, ...] | UnsetType = UNSET
    learns_house: bool | UnsetType = UNSET
    orders_follow_sharing: bool | UnsetType = UNSET
    resident_since: date | UnsetType = UNSET
    outside_from: date | UnsetType = UNSET
    inherited_tariffs: TariffChoices | UnsetType = UNSET
    has_sun: bool | UnsetType = UNSET

    @property
    def export_limit_w(self) -> float:
        """The export above which the inverter curtails solar power, W; infinite without a limit."""
        return math.inf if self.export_limit_kw is UNSET else 1_000 * self.export_limit_kw

    @property
    def is_hosted(self) -> bool:
        """Whether the utility runs the home's agent, rather than the home itself."""
        return not self.own_agent

    @property
    def latest_day(self) -> date:
        """The latest date that staff may enter as the home's last day. Only an erasure request limits it."""
        return (self.leaves_by or self.until or date.max) if self.wants_erasure else date.max

    def allows(self, purpose: Purpose) -> bool:
        """Tell whether the household has consented to the use of its data for a purpose, and that applies."""
        if self.outside_from and purpose == Purpose.BALANCE:  # it would pay its tariff for the others' gain
            return False
        # Called for each home in each tick, and `any` takes twice as long.
        for consent in self.consents:  # noqa: SIM110
            if consent.purpose == purpose and consent.is_given:
                return True
        return False

    def has_declined(self, purpose: Purpose) -> bool:
        """Tell whether the household has refused or withdrawn a consent, rather than never answered."""
        return any(each.purpose == purpose and not each.is_given for each in self.consents)

    def takes_part(self, day: date) -> bool:
        """Tell whether a day lies between the home's first and last day in the market, inclusive."""
        return (self.since or day) <= day <= (self.until or day)

    def is_history(self, day: date) -> bool:
        """Tell whether the customer lived in the home on a day before its first day in the market."""
        return (self.resident_since or date.max) <= day < (self.since or date.min)

    def trades_on(self, day: date) -> bool:
        """Tell whether the home's agent may trade for a day: the home takes part, has begun and consents."""
        is_in_time = (self.trades_from or day) <= day < (self.outside_from or date.max)
        return self.takes_part(day) and is_in_time and self.allows(Purpose.TRADING)

    @property
    def meters(self) -> tuple[str, ...]:
        """The IDs of the home's newest meter and, if it has one, its newest feed-in meter."""
        return tuple(filter(None, (self.meter, self.feed_in_meter)))

    def meters_between(self, start_s: int, end_s: int) -> list[MeterPeriod]:
        """Return the home's meters between two times, with their periods; feed-in meters come last.

        The result is not limited to the days on which the home takes part.
        """
        found = []
        for feed_in, newest in ((False, self.meter), (True, self.feed_in_meter)):
            former = [(each.meter, each.until_s) for each in self.former_meters if each.feed_in == feed_in]
            at_s = start_s
            for meter, until_s in (*former, (newest, end_s)):
                if meter and at_s < min(until_s, end_s):
                    found.append(MeterPeriod(meter, feed_in, at_s, min(until_s, end_s)))
                at_s = max(at_s, until_s)
        return found

    @property
    def is_flexible(self) -> bool:
        """Whether the home has a battery, car or heat pump to steer."""
        return any(each.is_in(self) for each in KINDS)

    @property
    def has_house_to_learn(self) -> bool:
        """Whether the family has turned learning on, has a heat pump, and lets its agent read the devices."""
        return self.learns_house is True and self.heat_pump is not None and self.allows(Purpose.DEVICES)

    @property
    def has_balance_device(self) -> bool:
        """Whether the home has a device that could follow the live balance."""
        return self.car is not None or (self.battery is not None and not self.battery.has_modes_only)

    @property
    def could_join_balance(self) -> bool:
        """Whether the home has a device that could follow the live balance, but has not consented to it."""
        is_able = self.has_balance_device and self.allows(Purpose.DEVICES) and not self.outside_from
        return is_able and not self.allows(Purpose.BALANCE)
