"""Build a hosted home's Today page from its agent's store, and the read model's trades and bills."""

from msgspec.structs import replace

from chaincode.metering.by_meter import kept_wh
from chaincode.metering.records import Trades
from market.agents.month_peak import month_peak
from market.households.household import Household
from market.households.kinds import NAMES
from market.households.readings import Reading
from market.office.customers.own_prices import HomePrices
from market.portal.context import Portal
from market.portal.money.home_bills import vat_rates
from market.portal.today.ahead import with_sales
from market.portal.today.billed_prices import billed_levels
from market.portal.today.expected_prices import with_expected_prices
from market.portal.today.figures import PowerNow, TodayPage, TradeNow
from market.portal.today.home_day import heard_until, home_day, live_days, loads_wh
from market.portal.today.meter_day import awaits_readings, last_meter_day
from market.portal.today.saving import saving_of
from market.portal.today.sharing import expected_shared_w
from market.portal.today.void_plans import without_plans
from market.portal.today.wording import SILENT_S
from market.portal.trading.sharing import price_ahead
from market.service.private_trading import desk_of
from market.storage.area_sun import load_area_sun


def hosted_day(portal: Portal, household: Household) -> TodayPage:
    """Build the data of a home's Today page from the utility's records, at the market's time."""
    at_s = int(portal.now_s())
    calendar = portal.town.settings.calendar
    day = calendar.day(at_s)
    days = live_days(household, portal.records, calendar, at_s)
    heard_s = heard_until(days, calendar.slot_s)
    now = None
    if heard_s is not None and at_s - heard_s < SILENT_S:
        now = _moment(portal, household, days[max(days)], heard_s)
    ahead = price_ahead(portal, household)
    trades = portal.views.firm_trades(portal.town.party(household.home), ahead.starts)
    desk = desk_of(portal.town, household.home)
    own = portal.own_prices(household.home)
    figures = home_day(
        household,
        portal.records,
        calendar,
        at_s=at_s,
        days=days,
        now=now,
        price_nano_per_wh=own.prices(calendar.slots_of(day)).utility.tolist(),
        saving=saving_of(portal, household, day),
        ahead=with_sales(ahead, trades.energy_wh.values, desk, at_s),
    )
    figures = replace(
        without_plans(figures, _unsteered(figures)),
        traded=_trade_now(portal, own, trades, ahead.start_s),
        meter_day=last_meter_day(portal, household, day) if heard_s is None else None,
        awaits_readings=awaits_readings(portal, household, day),
        peak=month_peak(household, portal.records, calendar, own.tariff, at_s),
    )
    rates = vat_rates(portal, household, day)
    billed = billed_levels(portal, household, ahead, rates)
    return with_expected_prices(figures, rates, area=load_area_sun(portal.town), billed=billed)


def _unsteered(figures: TodayPage) -> set[str]:
    """Return the devices whose plans have lost their ground."""
    if figures.now is None or figures.why.offline_since_s is not None:
        return set(NAMES)
    unknown = ["battery"] if figures.now.stored_wh is None else []
    return {*figures.why.unplanned, *unknown}


def _trade_now(portal: Portal, own: HomePrices, trades: Trades, start_s: int) -> TradeNow | None:
    # A request also pays the fee and the utility's part in advance, and neither is a neighbour's price.
    paid_nano = trades.paid_nano[0] - (trades.prepaid_nano[0] if trades.prepaid_nano else 0)
    if not (energy_wh := trades.energy_wh[0] - (trades.grid_wh[0] if trades.grid_wh else 0)):
        return None
    day = portal.slots_of(portal.local(start_s).date())
    fee_nano_per_wh = int(own.prices(day).neighbours[day.index(start_s)]) if energy_wh > 0 else 0
    return TradeNow(energy_wh=energy_wh, price_nano_per_wh=round(paid_nano / energy_wh) + fee_nano_per_wh)


def _moment(portal: Portal, household: Household, reading: Reading, heard_s: int) -> PowerNow | None:
    """Return the flows of a reading's last slot; None if that slot has only placeholders."""
    slot_s = portal.town.settings.slot_s
    last = len(reading.net_wh) - 1
    if last in reading.missing:
        return None
    slot = range(heard_s - slot_s, heard_s, slot_s)
    trades = portal.views.trades(portal.town.party(household.home), slot)
    traded_wh = trades.session.energy_wh[0] + trades.orders.energy_wh[0]

    def watts(row: list[int]) -> int:
        return sum(row[last:]) * 3600 // slot_s

    sun_w, load_w, net_w = map(watts, (reading.sun_wh, reading.load_wh, reading.net_wh))
    # What a home has promised and does not send comes from the grid, so the two may flow against each other.
    traded_w = kept_wh(reading.net_wh[last], traded_wh) * 3600 // slot_s
    missing_level = None if household.battery else 0
    return PowerNow(
        from_s=slot.start,
        until_s=heard_s,
        sun_w=sun_w,
        use_w=load_w,
        **{kind.power_field: watts(row) for kind, row in loads_wh(household, reading).items()},
        charge_w=net_w + sun_w - load_w,
        stored_wh=reading.stored_wh[-1] if reading.stored_wh else missing_level,
        indoor_c=reading.indoor_c[last] if last < len(reading.indoor_c) else None,
        neighbours_w=traded_w,
        grid_w=net_w - traded_w,
        expected_shared_w=expected_shared_w(portal, household.home, at_s=slot.start, grid_w=net_w - traded_w),
    )
