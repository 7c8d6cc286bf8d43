"""Build the optimisation problem of one home from its household, forecasts and trades."""

import numpy as np
from msgspec import UNSET

from chaincode.transactive.congestion import WORTH
from market.agents.grid.envelopes import Envelopes
from market.agents.plan.meter_prices import SPREAD_PER_KWH, at_one_meter
from market.homes.checks import FloatArray
from market.homes.devices.device import Device
from market.homes.devices.loads_and_renewables import MustRun, Renewable
from market.homes.devices.storage import Battery
from market.homes.envelope import Envelope
from market.homes.home import Home, SlotTariff
from market.homes.own_sun import SLACK_KWH, OwnSun
from market.households.devices import DeviceState, HeatPump, HomeCar, Outlook
from market.households.household import HomeBattery, Household
from market.local_time import Ints
from market.units import WH_PER_KWH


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
    goes_on: bool = False,
) -> Home:
    """Return the home's optimisation problem over T slots, from its load and generation, (T,) each.

    A heat pump is left out while nobody knows the weather.

    Parameters
    ----------
    trades_wh : (T,), what it is to get from neighbours, if that is settled; the problem is of the rest
    resale : whether its battery may give neighbours energy that it has bought
    envelope : (T,), its share of the grid's limits; they weigh more than any price, and less than comfort
    held_wh : (T,), what its battery is to hold above its reserve at the end of each slot, as far as it can
    goes_on : whether what its battery holds at the end is worth storing spare sun for; else it is worthless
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
                end_value_per_kwh=_end_value_per_kwh(has, tariff, net_kwh.size) if goes_on else None,
            )
        )
    peak_per_kwh = tariff.peak_price_per_kw * 3600 / slot_s
    dearest = max(float(np.abs(tariff.energy_prices(load_kwh.size)).max()) + peak_per_kwh, 0.01)
    bounds = None
    if envelope is not None and envelope.groups.any():
        bounds = _bounds(envelope, trades_wh, wide_kwh=2 * limit_kwh, penalty_per_kwh=WORTH * dearest)
    elif household.export_limit_kw is not UNSET:
        bounds = _export_bounds(household.export_limit_kw * slot_s / 3600, tariff, trades_wh, net_kwh.size)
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


def _end_value_per_kwh(has: HomeBattery, tariff: SlotTariff, slots: int) -> float:
    """Return a value of stored energy at which spare sun is just worth storing, and nothing worth buying."""
    buy, sell = (float(each(slots).min()) for each in (tariff.energy_prices, tariff.feed_in_prices))
    storing = (max(sell, 0.0) + has.wear_per_kwh + SPREAD_PER_KWH) / has.efficiency
    return max(min(storing, (buy - has.wear_per_kwh - SPREAD_PER_KWH) * has.efficiency), 0.0)


def _export_bounds(limit_kwh: float, tariff: SlotTariff, trades_wh: Ints | None, slots: int) -> Envelope:
    """Return bounds beyond which export loses what it earns on average, because it is curtailed."""
    lower_kwh = np.full(slots, -limit_kwh) - (0 if trades_wh is None else trades_wh / WH_PER_KWH)
    earned_per_kwh = max(float(tariff.feed_in_prices(slots).mean()), SPREAD_PER_KWH)
    return Envelope(lower_kwh, np.full(slots, 2 * tariff.grid_limit_kw), earned_per_kwh)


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
