"""Build the optimisation problem of one home from its household, forecasts and trades."""

from collections.abc import Sequence

import numpy as np
from msgspec import UNSET

from chaincode.transactive.congestion import WORTH
from market.agents.grid.envelopes import Envelopes
from market.agents.kinds.planner import ModelSetting
from market.agents.kinds.planners import MODEL_ORDER
from market.agents.plan.meter_prices import SPREAD_PER_KWH, at_one_meter
from market.homes.checks import FloatArray
from market.homes.devices.device import Device
from market.homes.devices.loads_and_renewables import MustRun, Renewable
from market.homes.envelope import Envelope
from market.homes.home import Home, SlotTariff
from market.homes.own_sun import OwnSun
from market.households.devices import DeviceState, Outlook
from market.households.household import Household
from market.households.kinds import KINDS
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
    appliances: Sequence[Device] = (),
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
    appliances : the models of those whose start is still open
    """
    net_kwh = load_kwh - sun_kwh
    if trades_wh is not None:
        load_kwh, sun_kwh = beyond_trades(load_kwh, sun_kwh, trades_wh)
    slot_s = outlook.starts.step
    limit_kwh = household.connection_kw * slot_s / 3600
    steered_kwh = sum(each.rated_kw(household) for each in KINDS) * slot_s / 3600
    netted = at_one_meter(tariff, net_kwh=load_kwh - sun_kwh, steered_kwh=steered_kwh)
    devices: list[Device] = [MustRun(load_kwh), Renewable("pv", sun_kwh, curtailable=netted is None)]
    tariff = netted or tariff
    free_kwh = limit_kwh - load_kwh
    peak_per_kwh = tariff.peak_price_per_kw * 3600 / slot_s
    dearest = max(float(np.abs(tariff.energy_prices(load_kwh.size)).max()) + peak_per_kwh, 0.01)
    bounds = None
    if envelope is not None and envelope.groups.any():
        bounds = _bounds(envelope, trades_wh, wide_kwh=2 * limit_kwh, penalty_per_kwh=WORTH * dearest)
    elif household.export_limit_kw is not UNSET:
        bounds = _export_bounds(household.export_limit_kw * slot_s / 3600, tariff, trades_wh, net_kwh.size)
    setting = ModelSetting(
        outlook=outlook,
        state=state,
        tariff=tariff,
        net_kwh=net_kwh,
        free_kwh=free_kwh,
        steered_kwh=steered_kwh,
        dearest_per_kwh=dearest * (1 + WORTH),  # with the highest congestion price
        held_wh=held_wh,
        goes_on=goes_on,
    )
    devices += filter(None, (each.model(household, setting) for each in MODEL_ORDER))
    devices += appliances
    own_sun = None
    names = tuple(each.name for each in devices if not isinstance(each, MustRun | Renewable))
    if household.battery is not None and household.battery.has_modes_only:
        # With an account that stays empty, the battery serves its own home alone.
        own_sun = OwnSun(np.maximum(net_kwh, 0.0), 0.0, household.battery.efficiency, steered=names)
    elif household.battery is not None and not resale and (trades_wh is None or trades_wh.min() < 0):
        own_sun = OwnSun(net_kwh, state.own_sun_wh / WH_PER_KWH, household.battery.efficiency, steered=names)
    settled_kwh = None
    if tariff.peak_price_per_kw and tariff.peak_at_meter and trades_wh is not None and trades_wh.any():
        settled_kwh = trades_wh / WH_PER_KWH
    return Home(
        household.home,
        net_kwh.size,
        slot_s,
        tariff,
        tuple(devices),
        trade_limit_kwh=limit_kwh,
        own_sun=own_sun,
        envelope=bounds,
        settled_kwh=settled_kwh,
    )


def _export_bounds(limit_kwh: float, tariff: SlotTariff, trades_wh: Ints | None, slots: int) -> Envelope:
    """Return bounds beyond which export loses what it earns on average, because it is curtailed."""
    lower_kwh = np.full(slots, -limit_kwh) - (0 if trades_wh is None else trades_wh / WH_PER_KWH)
    earned_per_kwh = max(float(tariff.feed_in_prices(slots).mean()), SPREAD_PER_KWH)
    return Envelope(lower_kwh, np.full(slots, 2 * tariff.grid_limit_kw), earned_per_kwh)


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
