"""The figures on the agent's page: those of the portal's "Today" page, plus telemetry and agent status."""

from collections.abc import Sequence
from contextlib import suppress
from datetime import date

import msgspec
import numpy as np
from msgspec.structs import asdict, replace

from market.agents.control.override import Button, Override
from market.agents.month_peak import month_peak
from market.agents.pairing import SettledDay
from market.agents.plan.reasons import Action
from market.agents.ports import Telemetry
from market.agents.saving import steering_nano
from market.home_app.alone.saving import OwnSavings
from market.home_app.page.status import AgentStatus, PageBackend
from market.households.consent import Purpose
from market.households.household import Household
from market.households.kinds import KINDS, NAMES, loads_w
from market.households.readings import Source
from market.portal.gain import Gain
from market.portal.home.house_card import HouseCard, house_card
from market.portal.today.ahead import Ahead, prices_ahead, with_sales, with_sharing
from market.portal.today.expected_prices import with_expected_prices
from market.portal.today.figures import PowerNow, TodayPage
from market.portal.today.home_day import home_day, live_days
from market.portal.today.void_plans import without_plans
from market.portal.today.why import LATE_SLOTS
from market.tariffs.invoice_share import InvoiceShare, VatRates
from market.tariffs.tariff import NoPrice


class BilledDay(msgspec.Struct, frozen=True, kw_only=True):
    """A billed day's amounts, without VAT and fixed charges; the rebate is deducted from `paid_nano`.

    Fields
    ------
    tariff_nano : the utility's price of the same energy
    saved_nano : estimate of what the community has saved it; negative: a loss. None on a day with trades,
        and on one that was run with the utility's model of the devices
    devices_nano : the part of it that comes from steering the devices, battery wear included
    services_nano : what the day's services to the grid cost, beside `paid_nano`; negative: they have earned
    on_invoice : what the day adds to the invoice, with VAT; None if the utility has not said
    saved_vat_nano : the VAT that the home saves beside `saved_nano`
    trading_gain_nano : as on the day's bill in the portal
    gain, month_gain : what the community has brought the home on that day, and in its month
    """

    day: date
    paid_nano: int
    rebate_nano: int
    tariff_nano: int
    saved_nano: int | None
    devices_nano: int | None = None
    services_nano: int = 0
    on_invoice: InvoiceShare | None = None
    saved_vat_nano: int = 0
    trading_gain_nano: int | None = None
    gain: Gain | None = None
    month_gain: Gain | None = None


class Rebates(msgspec.Struct, frozen=True, kw_only=True):
    """The sum of the rebates on the bills that the agent has, and the first day with one."""

    since: date
    days: int
    total_nano: int


class AgentDay(TodayPage, frozen=True, kw_only=True):
    """All figures on the agent's page. `curve` has no prices if the tariff has none for today.

    Fields
    ------
    bill : the newest billed day. It is shown in place of `saving`, because only the portal knows the trades
    alone : the estimated savings of a home without a market; None in a market
    has_battery : whether the agent may steer a battery, even if it has no reading now
    """

    agent: AgentStatus
    bill: BilledDay | None
    rebates: Rebates | None
    alone: OwnSavings | None = None
    has_battery: bool = False
    house: HouseCard | None = None


def agent_day(source: PageBackend, household: Household) -> AgentDay:
    """Build the data of the page at home: today's curves, agent status, last bill and rebates."""
    household = replace(household, own_agent="")  # here the agent is local, so treat it as hosted
    at_s = int(source.now_s())
    calendar = source.calendar
    status = source.status()
    seen = status.telemetry
    day = calendar.day(at_s)
    is_late = seen is not None and at_s - seen.at_s >= LATE_SLOTS * calendar.slot_s
    if is_late or not household.allows(Purpose.DEVICES):
        seen = None
        status = replace(status, telemetry=None, set_points=None)
    elif status.set_points is not None and status.set_points.until_s <= at_s:  # the devices have ended them
        status = replace(status, set_points=None, measured_w={})
    try:
        prices = source.tariff().prices(calendar.slots_of(day)).utility.tolist()
    except NoPrice:
        prices = []
    bills = sorted(source.bills(), key=lambda bill: bill.day)
    figures = home_day(
        household,
        source.store,
        calendar,
        at_s=at_s,
        days=live_days(household, source.store, calendar, at_s),
        now=None if seen is None else _moment(seen, household),
        price_nano_per_wh=prices,
        saving=None,
        ahead=_ahead(source, at_s),
    )
    figures = replace(figures, peak=month_peak(household, source.store, calendar, source.tariff(), at_s))
    if figures.car is not None and (taken_wh := source.car_wh()) is not None:
        figures = replace(figures, car=replace(figures.car, taken_wh=taken_wh))
    figures = _without_void_plans(figures, status, household)
    if status.override is not None:
        figures = _overruled(figures, status.override)
    facts = source.market_facts()
    area = None if facts is None else facts.area_sun
    figures = with_expected_prices(figures, own_vat_rates(source), area=area)
    bill = _last_bill(source, household, bills) if bills else None
    return AgentDay(
        **asdict(figures),
        agent=status,
        bill=bill,
        rebates=_rebates(bills),
        alone=source.own_savings(),
        has_battery=household.battery is not None and "battery" not in status.read_only,
        house=house_card(household, source.store),
    )


def own_vat_rates(source: PageBackend) -> VatRates:
    """Return the home's VAT rates; its latest bill says whether it owes VAT on what it supplies."""
    latest = max(source.bills(), key=lambda bill: bill.start_s, default=None)
    return VatRates.of(source.tariff(), self_billed=latest is not None and latest.self_billed)


def _ahead(source: PageBackend, at_s: int) -> Ahead:
    """Return the next 24 hours. The page cannot wait for the ledger, so this slot's sale is the plan's."""
    ahead = with_sharing(prices_ahead(source.tariff(), source.calendar, at_s), source.sharing)
    desk = None if source.private is None else source.private().desk
    ahead = with_sales(ahead, [], desk, at_s)
    plan = source.store.plans(source.home).get(source.home)
    if plan is None or plan.course is None or plan.course.start_s != ahead.start_s:
        return ahead
    sold_now_w = max(round(-plan.course.firm_w), ahead.sold_w[0])  # both include the held private sales
    return replace(ahead, sold_w=[sold_now_w, *ahead.sold_w[1:]])


def _without_void_plans(figures: TodayPage, status: AgentStatus, household: Household) -> TodayPage:
    """Leave out the plan of each device that the agent cannot steer now."""
    if status.telemetry is None and figures.why.unplanned:  # the last plan may still have the other devices
        devices = [kind.name for kind in KINDS if kind.is_in(household)]
        figures = replace(figures, why=replace(figures.why, unplanned=devices))
    is_void = status.telemetry is None or figures.why.offline_since_s is not None
    void = set(NAMES) if is_void else {*figures.why.unplanned, *status.unsteered}
    if status.is_learning:  # the plan has no battery yet
        void.add("battery")
    return without_plans(figures, void)


def _overruled(figures: TodayPage, override: Override) -> TodayPage:
    """Leave out the part of the plan that a button voids. The battery's later levels are not known either."""
    is_pause = override.button is Button.PAUSE
    actions = [
        _from(each, override.until_s) if is_pause or each.device == "battery" else each
        for each in figures.why.actions
    ]
    ahead = replace(figures.ahead, stored_wh=[], battery_from_grid_w=[])
    return replace(
        figures,
        why=replace(figures.why, actions=[each for each in actions if each.from_s < each.until_s]),
        curve=replace(figures.curve, planned_wh=[]),
        ahead=replace(ahead, car_from_grid_w=[]) if is_pause else ahead,
    )


def _from(action: Action, from_s: int) -> Action:
    """Return the part of an action from a time on, with its share of the energy."""
    from_s = min(max(action.from_s, from_s), action.until_s)
    share = (action.until_s - from_s) / (action.until_s - action.from_s)
    return replace(action, from_s=from_s, energy_wh=round(action.energy_wh * share))


def _moment(seen: Telemetry, household: Household) -> PowerNow:
    def whole(value: float | None, *, is_expected: bool) -> int | None:
        """Round a reading. A missing one is zero only for a device that is not there."""
        return None if value is None and is_expected else round(value or 0)

    has_battery = household.battery is not None
    charge_w = whole(seen.battery_w, is_expected=has_battery)
    is_use_known = seen.is_load_known and charge_w is not None
    has_car = household.car is not None and seen.car_is_plugged_in is not False
    return PowerNow(
        from_s=seen.at_s,
        until_s=seen.at_s,
        sun_w=None if "sun_w" in seen.unavailable else round(seen.sun_w),
        use_w=round(seen.load_w + loads_w(seen)) if is_use_known else None,
        car_w=whole(seen.car_w, is_expected=has_car),
        heat_pump_w=whole(seen.heat_pump_w, is_expected=household.heat_pump is not None),
        charge_w=charge_w,
        stored_wh=whole(seen.stored_wh, is_expected=has_battery),
        indoor_c=seen.indoor_c,
        neighbours_w=0,
        grid_w=round(seen.grid_w),
    )


def _last_bill(source: PageBackend, household: Household, bills: Sequence[SettledDay]) -> BilledDay:
    month = bills[-1].day.replace(day=1)
    days = [_cost(source, household, bill) for bill in bills if bill.day >= month]
    gains = [day.gain for day in days if day.gain is not None]
    return replace(days[-1], month_gain=Gain.summed(gains) if len(gains) == len(days) else None)


def _cost(source: PageBackend, household: Household, bill: SettledDay) -> BilledDay:
    paid_nano = sum(bill.paid_nano)
    rebate_nano = sum(bill.rebate_nano)
    # A private trade lowers the bill by an amount paid elsewhere, and looks like any other trade here. So
    # only the utility can tell the gain of a day with trades.
    has_trades = bill.tariff_nano != paid_nano + rebate_nano
    billed_gain_nano = bill.gain_nano
    if billed_gain_nano is None and bill.on_invoice and not has_trades:
        billed_gain_nano = bill.on_invoice.rebate_nano - bill.services_nano
    devices_nano = saved_nano = None
    devices_gross_nano = vat_nano = 0
    if _is_steering_known(source, household, bill):
        with suppress(NoPrice):
            slots = source.calendar.slots_of(bill.day)
            tariff = source.tariff()
            prices = tariff.prices(slots)
            rates = VatRates.of(tariff, self_billed=bill.self_billed)
            devices_nano, devices_gross_nano = (
                steering_nano(household, source.store, slots, *each)
                for each in ((prices.utility, prices.feed_in), rates.gross(prices.utility, prices.feed_in))
            )
            if not has_trades:
                saved_nano = rebate_nano + devices_nano - bill.services_nano
                vat_nano = rates.on(np.array(bill.rebate_nano), np.array(bill.metered_wh))
                vat_nano += rates.on_services(-bill.services_nano) + devices_gross_nano - devices_nano
                billed_gain_nano = saved_nano + vat_nano - devices_gross_nano
    gain = None
    if billed_gain_nano is not None:
        gain = Gain(
            total_nano=billed_gain_nano + devices_gross_nano,
            trading_nano=bill.gain_by_trading_nano,
            devices_nano=devices_nano,
            earned_nano=-bill.services_nano,
        )
    return BilledDay(
        day=bill.day,
        paid_nano=paid_nano,
        rebate_nano=rebate_nano,
        tariff_nano=bill.tariff_nano,
        saved_nano=saved_nano,
        devices_nano=None if has_trades else devices_nano,
        services_nano=bill.services_nano,
        on_invoice=bill.on_invoice,
        saved_vat_nano=vat_nano,
        trading_gain_nano=bill.trading_gain_nano,
        gain=gain,
    )


def _is_steering_known(source: PageBackend, household: Household, bill: SettledDay) -> bool:
    """Tell whether the readings show what steering has added to a bill. Otherwise its gain omits that."""
    # A replay's meter counts a simulated home, and not the devices that this agent steers.
    if source.is_replayed or bill.start_s <= source.handed_over_s:
        return False
    days = source.store.readings(bill.start_s, bill.start_s + 1, source=Source.LIVE, home=household.home)
    has_gaps = any(day[household.home].missing for day in days.values())
    return not (household.is_flexible and has_gaps)


def _rebates(bills: Sequence[SettledDay]) -> Rebates | None:
    days = {bill.day: nano for bill in bills if (nano := sum(bill.rebate_nano))}
    return Rebates(since=min(days), days=len(days), total_nano=sum(days.values())) if days else None
