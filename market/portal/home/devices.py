"""Devices and tariff: the home's settings for its agent, which apply from the next slot."""

from collections.abc import Callable
from itertools import groupby
from typing import Final

import msgspec
from flask import Blueprint, abort, redirect, render_template, request, url_for
from flask.typing import ResponseReturnValue
from msgspec.structs import replace

from market.agents.bounds import steerable
from market.agents.pairing import BalanceWorth
from market.devices.settings import MQTT
from market.households.consent import Purpose
from market.households.cooling import Comfort, Cooling
from market.households.devices import HeatPump, HomeCar
from market.households.household import Boldness, HomeBattery, Household
from market.households.kinds import LOADS, without
from market.portal.context import own_household, the_portal
from market.portal.form_fields import CELSIUS, KW, KWH, PERCENT, FormError, Units, read_number, read_time
from market.portal.home.appliances import ApplianceSite
from market.portal.home.consent import asks_about_balance
from market.portal.home.house_card import HouseCard, house_card, read_learning
from market.portal.language import gettext
from market.portal.responses import PageResponse, show
from market.portal.today.hosted import hosted_day

bp = Blueprint("devices", __name__)

USUAL_BATTERY: Final = HomeBattery(capacity_kwh=5.0, power_kw=2.5)

CHOICES: Final = ("boldness", "learns_house", "has_sun")
"""The settings that can be changed, but not removed."""


class PricedTime(msgspec.Struct, frozen=True, kw_only=True):
    """The utility's import and feed-in prices during a time, without VAT."""

    from_s: int
    until_s: int
    utility_nano_per_wh: int
    feed_in_nano_per_wh: int


class DevicesPage(msgspec.Struct, frozen=True, kw_only=True):
    """An agent's devices and today's `prices`; an agent at home reports no devices.

    Fields
    ------
    offers_balance : whether the home may have a device that could follow the live balance, and does not
    asks_balance : whether the market also waits for the family's answer to that offer
    has_declined_balance : whether the family has refused the offer, or has withdrawn its consent
    balance_worth : for the whole community; None while too little is known
    reads_devices : whether the utility reads this home's devices
    has_sun : whether they include a solar sensor; None until the family says so or solar power comes
    """

    battery: HomeBattery | None
    car: HomeCar | None
    heat_pump: HeatPump | None
    boldness: Boldness
    tariff: str
    prices: list[PricedTime]
    is_hosted: bool = True
    follows_balance: bool = False
    offers_balance: bool = False
    asks_balance: bool = False
    has_declined_balance: bool = False
    balance_worth: BalanceWorth | None = None
    cooling: Cooling | None = None
    house: HouseCard | None = None
    reads_devices: bool = False
    has_sun: bool | None = None


@bp.get("/home/devices", endpoint="show")
@bp.get("/home/devices.json", endpoint="as_json")
def devices() -> PageResponse[DevicesPage]:
    """Show the home's devices, its tariff, and how boldly it trades."""
    return show("devices.html", _devices())


@bp.post("/home/devices/<name>")
def change(name: str) -> ResponseReturnValue:
    """Add, change or remove a device, or change how boldly the agent trades."""
    household = own_household()
    read = READERS.get(name) or abort(404)
    if not household.is_hosted:
        return render_template("devices.html", figures=_devices(), refused=name), 409
    try:
        changed = None if "remove" in request.form and name not in CHOICES else read(household)
    except FormError as error:
        return render_template("devices.html", figures=_devices(), refused=name, problem=str(error)), 422
    changes = {name: changed}
    if name == "cooling":
        changes = {"heat_pump": replace(household.heat_pump or abort(404), cooling=changed or msgspec.UNSET)}
    household = the_portal().records.change_household(household.home, **changes)
    anchor = "balance" if name in ("battery", "car") and asks_about_balance(household) else name
    return redirect(url_for("devices.show", saved=name, _anchor=anchor), code=303)


def appliance_site() -> ApplianceSite:
    """Return the signed-in home for the page of its appliances. Hosted agents reach devices through MQTT."""
    portal = the_portal()
    household = own_household()
    return ApplianceSite(
        household=household,
        store=portal.records,
        calendar=portal.town.settings.calendar,
        at_s=int(portal.now_s()),
        link=MQTT if household.allows(Purpose.DEVICES) else "",
        is_here=household.is_hosted,
        save=lambda known: portal.records.change_household(household.home, appliances=known or msgspec.UNSET),
        today=lambda: hosted_day(portal, household),
    )


@bp.context_processor
def _usual() -> dict[str, object]:
    """Give templates the default values for the forms that add a battery, car or heat pump."""
    pump = HeatPump(preferred_c=21.0)
    return {"usual": {"battery": USUAL_BATTERY, "car": HomeCar(), "heat_pump": pump, "cooling": Cooling()}}


def _battery(household: Household) -> HomeBattery:
    alone = without(household, LOADS)
    return replace(
        steerable(alone)[0].battery or USUAL_BATTERY,  # the form cannot mend a number that it does not show
        capacity_kwh=_number(
            "capacity_kwh", KWH, 0.1, 1_000, gettext("Give the capacity in kWh, from 0.1 to 1000.")
        ),
        power_kw=_power_kw(),
        reserve_share=_number(
            "reserve_percent", PERCENT, 0, 100, gettext("Give the reserve in percent, from 0 to 100.")
        )
        / 100,
    )


def _car(_: Household) -> HomeCar:
    car = HomeCar(
        need_kwh=_number(
            "need_kwh", KWH, 0.1, 200, gettext("Give the energy for a day in kWh, from 0.1 to 200.")
        ),
        power_kw=_power_kw(),
        returns=read_time("returns"),
        leaves=read_time("leaves"),
        leaves_at_weekends=read_time("leaves_at_weekends"),
    )
    if car.returns in (car.leaves, car.leaves_at_weekends):
        raise FormError(gettext("The car cannot be back at the time at which it leaves. Give a later time."))
    return car


def _heat_pump(household: Household) -> HeatPump:
    low_c = _number("low_c", CELSIUS, 5, 29, gettext("Give the lowest temperature in °C, from 5 to 29."))
    wrong = gettext(
        "Give the highest temperature in °C: half a degree above the lowest or more, and 30 at most."
    )
    high_c = _number("high_c", CELSIUS, low_c + 0.5, 30, wrong)
    pump = household.heat_pump or HeatPump()
    power_kw = _power_kw()
    comfort = _comfort(gettext("Choose what matters more when heating."))
    choice: dict[str, object] = {"preferred_c": msgspec.UNSET, "comfort": msgspec.UNSET}
    if comfort is not Comfort.SAVING:
        preferred_c = read_number("preferred_c", CELSIUS)
        choice = {"preferred_c": _preferred_c(preferred_c, low_c, high_c), "comfort": comfort}
    return replace(pump, low_c=low_c, high_c=high_c, power_kw=power_kw, **choice)


def _cooling(_: Household) -> Cooling:
    low_c = _number("low_c", CELSIUS, 16, 29, gettext("Give the lowest temperature in °C, from 16 to 29."))
    wrong = gettext(
        "Give the highest temperature in °C: half a degree above the lowest or more, and 30 at most."
    )
    high_c = _number("high_c", CELSIUS, low_c + 0.5, 30, wrong)
    preferred_c = _preferred_c(read_number("preferred_c", CELSIUS), low_c, high_c)
    comfort = _comfort(gettext("Choose what matters more when cooling."))
    return Cooling(low_c=low_c, preferred_c=preferred_c, high_c=high_c, comfort=comfort)


def _preferred_c(typed_c: float | None, low_c: float, high_c: float) -> float:
    if typed_c is None or not low_c <= typed_c <= high_c:
        raise FormError(gettext("Give the preferred temperature in °C, between the lowest and the highest."))
    return typed_c


def _comfort(problem: str) -> Comfort:
    try:
        return Comfort(request.form.get("comfort", ""))
    except ValueError:
        raise FormError(problem) from None


def _boldness(_: Household) -> Boldness:
    try:
        return Boldness(request.form.get("boldness", ""))
    except ValueError:
        raise FormError(gettext("Choose how boldly your agent trades.")) from None


def _has_sun(_: Household) -> bool:
    if (answer := request.form.get("has_sun")) not in {"yes", "no"}:
        raise FormError(gettext("Choose whether your devices report solar power."))
    return answer == "yes"


READERS: Final[dict[str, Callable[[Household], object]]] = {
    "battery": _battery,
    "car": _car,
    "heat_pump": _heat_pump,
    "cooling": _cooling,
    "boldness": _boldness,
    "has_sun": _has_sun,
    "learns_house": lambda _: read_learning() or msgspec.UNSET,
}
"""The household fields that can be changed here, each with the function that reads its form."""


def _power_kw() -> float:
    return _number("power_kw", KW, 0.1, 100, gettext("Give the power in kW, from 0.1 to 100."))


def _number(name: str, units: Units, low: float, high: float, problem: str) -> float:
    value = read_number(name, units)
    if value is None or not low <= value <= high:
        raise FormError(problem)
    return value


def _devices() -> DevicesPage:
    portal = the_portal()
    household = own_household()
    slots = portal.slots_of(portal.today())
    prices = portal.own_prices(household.home).prices(slots)
    times = []
    from_s = slots.start
    for (asked, paid), same in groupby(zip(prices.utility.tolist(), prices.feed_in.tolist(), strict=True)):
        until_s = from_s + slots.step * len(list(same))
        times.append(
            PricedTime(from_s=from_s, until_s=until_s, utility_nano_per_wh=asked, feed_in_nano_per_wh=paid)
        )
        from_s = until_s
    follows = household.allows(Purpose.BALANCE)
    return DevicesPage(
        battery=household.battery,
        car=household.car,
        heat_pump=household.heat_pump,
        cooling=(household.heat_pump and household.heat_pump.cooling) or None,
        boldness=household.boldness,
        tariff=portal.tariff_name(household.home),
        prices=times,
        is_hosted=household.is_hosted,
        follows_balance=follows,
        offers_balance=household.could_join_balance
        if household.is_hosted
        else not (follows or household.outside_from),
        asks_balance=asks_about_balance(household),
        has_declined_balance=household.has_declined(Purpose.BALANCE),
        balance_worth=portal.records.balance_worth(int(portal.now_s())),
        house=house_card(household, portal.records),
        reads_devices=household.is_hosted and household.is_flexible and portal.town.settings.mqtt is not None,
        has_sun=None if household.has_sun is msgspec.UNSET else household.has_sun,
    )
