"""A household as its agent knows it: devices and state; nothing of it reaches the ledger."""

from datetime import date
from enum import StrEnum
from typing import Annotated, NamedTuple

import msgspec
import numpy as np
from msgspec import UNSET, Meta, UnsetType

from chaincode.transactive.congestion import WORTH
from market.agents.consent import ON_JOINING, Consent, Purpose
from market.agents.devices import CarWish, DeviceState, HeatPump, HomeCar, Outlook
from market.agents.grid.envelopes import Envelopes
from market.agents.plan.meter_prices import at_one_meter
from market.homes.checks import FloatArray
from market.homes.devices.device import Device
from market.homes.devices.loads_and_renewables import MustRun, Renewable
from market.homes.devices.storage import Battery
from market.homes.envelope import Envelope
from market.homes.home import Home, SlotTariff
from market.homes.own_sun import SLACK_KWH, OwnSun
from market.local_time import Ints
from market.units import WH_PER_KWH


class HomeBattery(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """A battery that the agent may charge and discharge; it keeps `reserve_share` once it has it.

    With `modes_only` it takes no power, only normal, hold and charge. Unset, that field is left out of JSON,
    so that earlier releases can read the rest.
    """

    capacity_kwh: Annotated[float, Meta(gt=0, le=1_000)]
    power_kw: Annotated[float, Meta(gt=0, le=100)]
    efficiency: Annotated[float, Meta(gt=0, le=1)] = 0.95
    wear_per_kwh: Annotated[float, Meta(ge=0, le=1)] = 0.01
    reserve_share: Annotated[float, Meta(ge=0, le=1)] = 0.0
    modes_only: bool | UnsetType = UNSET

    @property
    def has_modes_only(self) -> bool:
        """Whether it cannot be forced to discharge, and charges from the grid at full power or not at all."""
        return self.modes_only is True


class Boldness(StrEnum):
    """How far an agent relies on forecasts when it makes firm trades."""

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
    """A meter that was taken out at `until_s`; an empty ID: the home had no feed-in meter until then."""

    meter: str
    until_s: int
    feed_in: bool = False


class MeterPeriod(NamedTuple):
    """A meter ID, and the half-open time in which it counts for a home, Unix seconds."""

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
    feed_in_meter : the same of a meter that counts what it sends to the grid, if that is another one
    former_meters : the meters before these, the oldest first
    connection_kw : grid connection limit, in either direction
    car_wish : "charge now" or "ready by"; it goes before the car's usual times
    wants_erasure : its records are erased once its last day is billed for good
    leaves_by : the day after it asked for erasure; its last day may be corrected up to this one
    since, until : first and last day on which it takes part; None: no end is known. A home whose
        move-in was taken back has its last day before its first
    trades_from : its agent makes no trades for days before; what is left over is shared all the same
    agent_orders : its agent may order in the books; with orders a home can pay more than its tariff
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
    consents: tuple[Consent, ...] = ON_JOINING
    own_agent: str = ""

    @property
    def is_hosted(self) -> bool:
        """Whether the utility runs the home's agent, rather than the home itself."""
        return not self.own_agent

    @property
    def latest_day(self) -> date:
        """The latest last day that staff may enter; only a request for erasure limits it."""
        return (self.leaves_by or self.until or date.max) if self.wants_erasure else date.max

    def allows(self, purpose: Purpose) -> bool:
        """Tell whether it consents to a use of its data."""
        for each in self.consents:  # noqa: SIM110 - asked for each home in each tick, and `any` takes twice as long
            if each.purpose == purpose and each.is_given:
                return True
        return False

    def takes_part(self, day: date) -> bool:
        """Tell whether a day lies between the home's first and last day in the market, inclusive."""
        return (self.since or day) <= day <= (self.until or day)

    def trades_on(self, day: date) -> bool:
        """Tell whether the home's agent may trade for a day: the home takes part, has begun and consents."""
        return self.takes_part(day) and (self.trades_from or day) <= day and self.allows(Purpose.TRADING)

    @property
    def meters(self) -> tuple[str, ...]:
        """The IDs of its newest meters."""
        return tuple(filter(None, (self.meter, self.feed_in_meter)))

    def meters_between(self, start_s: int, end_s: int) -> list[MeterPeriod]:
        """Return the meter periods in a time span, even outside the home's days; feed-in meters last."""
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
        return bool(self.battery or self.car or self.heat_pump)

    @property
    def could_join_balance(self) -> bool:
        """Whether it has a device that can follow the live balance, and has not agreed to that."""
        can_follow = self.car is not None or (self.battery is not None and not self.battery.has_modes_only)
        return can_follow and self.allows(Purpose.DEVICES) and not self.allows(Purpose.BALANCE)


def build_home_problem(
    household: Household,
    tariff: SlotTariff,
    outlook: Outlook,
    *,
    load_kwh: FloatArray,
    sun_kwh: FloatArray,
    state: DeviceState,
    trades_wh: Ints | None = None,
    resale: bool = False,
    envelope: Envelopes | None = None,
    held_wh: FloatArray | None = None,
) -> Home:
    """Return the home's optimisation problem over T slots, from its load and generation, (T,) each.

    What its battery holds at the end is worth nothing, so plan further than you act. A heat pump is left out
    while nobody knows the weather.

    Parameters
    ----------
    trades_wh : (T,), what it is to get from neighbours, if that is settled; the problem is of the rest
    resale : whether its battery may give neighbours energy that it has bought
    envelope : (T,), its share of the grid's limits; they weigh more than any price, and less than comfort
    held_wh : (T,), what its battery is to hold above its reserve at the end of each slot, as far as it can
    """
    net_kwh = load_kwh - sun_kwh
    if trades_wh is not None:
        load_kwh, sun_kwh = beyond_trades(load_kwh, sun_kwh, trades_wh)
    slot_s = outlook.starts.step
    limit_kwh = household.connection_kw * slot_s / 3600
    steered: list[HomeBattery | HomeCar | HeatPump | None] = [
        household.battery,
        household.car,
        household.heat_pump,
    ]
    steered_kwh = sum(each.power_kw for each in steered if each is not None) * slot_s / 3600
    netted = at_one_meter(tariff, net_kwh=load_kwh - sun_kwh, steered_kwh=steered_kwh)
    devices: list[Device] = [MustRun(load_kwh), Renewable("pv", sun_kwh, curtailable=netted is None)]
    tariff, free_kwh = netted or tariff, limit_kwh - load_kwh
    if household.battery is not None:
        has = household.battery
        start_share = float(np.clip(state.stored_wh / WH_PER_KWH / has.capacity_kwh, 0.0, 1.0))
        low_share = min(has.reserve_share, start_share)
        held_kwh = _held_kwh(has, held_wh, start_share, free_kwh=free_kwh, slot_s=slot_s)
        if has.has_modes_only:
            others_kwh = steered_kwh - has.power_kw * slot_s / 3600
            normal_kwh = _normal_levels_kwh(has, net_kwh + others_kwh, start_share, slot_s=slot_s)
            held_kwh = normal_kwh if held_kwh is None else np.maximum(held_kwh, normal_kwh)
        devices.append(
            Battery(
                capacity_kwh=has.capacity_kwh,
                power_kw=has.power_kw,
                charge_efficiency=has.efficiency,
                discharge_efficiency=has.efficiency,
                low_share=low_share,
                high_share=1.0,
                start_share=start_share,
                wear_per_kwh=has.wear_per_kwh,
                end_share=low_share,
                held_kwh=held_kwh,
            )
        )
    peak_per_kwh = tariff.peak_price_per_kw * 3600 / slot_s
    dearest = max(float(np.abs(tariff.energy_prices(load_kwh.size)).max()) + peak_per_kwh, 0.01)
    bounds = None
    if envelope is not None and envelope.groups.any():
        bounds = _bounds(envelope, trades_wh, wide_kwh=2 * limit_kwh, penalty_per_kwh=WORTH * dearest)
    dearest *= 1 + WORTH  # with the highest congestion price
    if (pump := household.heat_pump) is not None and outlook.outdoor_c is not None:
        devices.append(pump.over(outlook.outdoor_c, indoor_c=state.indoor_c, dearest_per_kwh=dearest))
    if (car := household.car) is not None:
        wish = household.car_wish
        devices.append(car.over(outlook, state, wish, free_kwh=free_kwh, dearest_per_kwh=dearest))
    own_sun = None
    names = tuple(each.name for each in devices if not isinstance(each, MustRun | Renewable))
    if household.battery is not None and household.battery.has_modes_only:
        # With an account that stays empty, the battery serves its own home alone.
        own_sun = OwnSun(np.maximum(net_kwh, 0.0), 0.0, household.battery.efficiency, steered=names)
    elif household.battery is not None and not resale and (trades_wh is None or trades_wh.min() < 0):
        own_sun = OwnSun(net_kwh, state.own_sun_wh / WH_PER_KWH, household.battery.efficiency, steered=names)
    return Home(
        household.home,
        net_kwh.size,
        slot_s,
        tariff,
        tuple(devices),
        trade_limit_kwh=limit_kwh,
        own_sun=own_sun,
        envelope=bounds,
    )


def _held_kwh(
    has: HomeBattery, held_wh: FloatArray | None, start_share: float, *, free_kwh: FloatArray, slot_s: int
) -> FloatArray | None:
    """Return a battery's minimum levels, capped at the reachable ones so that a plan always exists."""
    if held_wh is None or not held_wh.any():
        return None
    rises_kwh = 0.9 * has.efficiency * np.clip(free_kwh, 0.0, has.power_kw * slot_s / 3600)
    reached_kwh = np.minimum(start_share * has.capacity_kwh + rises_kwh.cumsum(), has.capacity_kwh)
    wanted_kwh = np.where(held_wh > 0, has.reserve_share * has.capacity_kwh + held_wh / WH_PER_KWH, 0.0)
    return np.asarray(np.minimum(wanted_kwh, reached_kwh) - SLACK_KWH)


def _normal_levels_kwh(
    has: HomeBattery, need_kwh: FloatArray, start_share: float, *, slot_s: int
) -> FloatArray:
    """Return a battery's levels in normal mode, (T,). Hold and charge can only raise them."""
    most_kwh, level_kwh, levels_kwh = has.power_kw * slot_s / 3600, start_share * has.capacity_kwh, []
    for taken_kwh in np.clip(-need_kwh, -most_kwh, most_kwh).tolist():
        rise_kwh = min(taken_kwh * has.efficiency, taken_kwh / has.efficiency)
        level_kwh = min(max(level_kwh + rise_kwh, 0.0), has.capacity_kwh)
        levels_kwh.append(level_kwh)
    return np.array(levels_kwh) - SLACK_KWH


def _bounds(
    envelope: Envelopes, trades_wh: Ints | None, *, wide_kwh: float, penalty_per_kwh: float
) -> Envelope:
    """Return the grid operator's limits as bounds on the flow beyond trades; `wide_kwh` stands for none."""
    upper_wh = np.where(envelope.groups, envelope.upper_wh, np.inf)
    lower_kwh, upper_kwh = (
        np.clip((each - (0 if trades_wh is None else trades_wh)) / WH_PER_KWH, -wide_kwh, wide_kwh)
        for each in (envelope.lower_wh, upper_wh)
    )
    return Envelope(lower_kwh, upper_kwh, penalty_per_kwh)


def beyond_trades(
    load_kwh: FloatArray, sun_kwh: FloatArray, trades_wh: Ints
) -> tuple[FloatArray, FloatArray]:
    """Return load and sun (T,) net of firm trades: a purchase covers load, and any excess counts as sun."""
    left_kwh = load_kwh - trades_wh / WH_PER_KWH
    return np.maximum(left_kwh, 0.0), sun_kwh + np.maximum(-left_kwh, 0.0)
