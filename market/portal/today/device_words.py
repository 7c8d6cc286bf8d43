"""The words for each kind of device on a family's pages, in the reader's language."""

from collections.abc import Callable, Mapping
from typing import Final, NamedTuple

from market.agents.plan.reasons import ActionReason
from market.agents.ports import Telemetry
from market.households.kinds import DeviceName
from market.portal.formats import degrees, percent, power
from market.portal.language import gettext
from market.portal.today.battery import LEAST_W, BatteryNow


class DeviceWords(NamedTuple):
    """What pages say about a kind of device.

    Attributes
    ----------
    question : asks during set-up whether the home has one
    state, set_point : put its telemetry and its set point into words
    draws_because : for each reason, why it draws power. A sentence may use the placeholders `price`, `time`
        (the car's departure) and `low` (a temperature)
    chart_name, chart_class : a load's name and CSS class in the pictures of the Today page
    cooling_name : replaces `chart_name` while the home cools
    needs : a load's part of the sentence about the energy's flow, with the placeholder `power`
    """

    name: str
    question: str
    state: Callable[[Telemetry, BatteryNow | None], str]
    set_point: Callable[[float], str]
    draws_because: Mapping[ActionReason, str]
    chart_name: str = ""
    chart_class: str = ""
    cooling_name: str = ""
    needs: str = ""


def battery_level(battery: BatteryNow) -> str:
    """Return a battery's level as a percentage, or say that it is unknown."""
    if battery.stored_wh is None:
        return gettext("unknown")
    return percent(battery.stored_wh, battery.capacity_wh)


def _charging(watts: float) -> str:
    if abs(watts) < LEAST_W:
        return gettext("wait")
    words = gettext("charge with %(power)s") if watts > 0 else gettext("discharge with %(power)s")
    return words % {"power": power(round(watts))}


def _charges_with_surplus() -> dict[ActionReason, str]:
    return {
        ActionReason.SUN: gettext("Charges with sun that you have to spare."),
        ActionReason.NEIGHBOURS: gettext("Charges with a neighbour's surplus."),
    }


def _battery() -> DeviceWords:
    sentences = {
        # Unlike a car's price, a battery's need not be the lowest of the day.
        ActionReason.PRICE: gettext("Charges at %(price)s a kWh, to have energy for later."),
        ActionReason.GRID: gettext("Charges, to hold what your home has promised the grid operator."),
    }
    return DeviceWords(
        name=gettext("Battery"),
        question=gettext("Do you have a battery?"),
        state=lambda _, now: battery_level(now) if now else "",
        set_point=_charging,
        draws_because=_charges_with_surplus() | sentences,
    )


def _car() -> DeviceWords:
    sentences = {
        ActionReason.PRICE: gettext("Charges while a kWh costs only %(price)s."),
        ActionReason.DEADLINE: gettext("Charges because it must be ready by %(time)s."),
        ActionReason.TOO_LITTLE_TIME: gettext(
            "Charges as fast as it can, but will not have enough by %(time)s."
        ),
    }
    plugs = {True: gettext("plugged in"), False: gettext("not plugged in"), None: ""}
    return DeviceWords(
        name=gettext("Electric car"),
        question=gettext("Do you have a charger?"),
        state=lambda seen, _: plugs[seen.car_is_plugged_in],
        set_point=_charging,
        draws_because=_charges_with_surplus() | sentences,
        chart_name=gettext("Car"),
        chart_class="car",
        needs=gettext("%(power)s for the car"),
    )


def _heat_pump() -> DeviceWords:
    sentences = {
        ActionReason.COMFORT: gettext("Heats because your rooms would otherwise be colder than %(low)s."),
        ActionReason.SUN: gettext("Heats ahead with sun that you have to spare."),
        ActionReason.NEIGHBOURS: gettext("Heats ahead with a neighbour's surplus."),
        ActionReason.PRICE: gettext("Heats ahead at %(price)s a kWh, so that it needs less later."),
    }
    return DeviceWords(
        name=gettext("Heat pump"),
        question=gettext("Do you have a heat pump?"),
        state=lambda seen, _: (
            "" if seen.indoor_c is None else gettext("%(degrees)s indoors", degrees=degrees(seen.indoor_c))
        ),
        set_point=lambda target_c: gettext("keep the rooms at %(degrees)s", degrees=degrees(target_c)),
        draws_because=sentences,
        chart_name=gettext("Heating"),
        chart_class="heat",
        cooling_name=gettext("Cooling"),
        needs=gettext("%(power)s for the heat pump"),
    )


def cools_because() -> dict[ActionReason, str]:
    """Return for each reason the sentence that says why a heat pump cools."""
    return {
        ActionReason.COMFORT: gettext("Cools because your rooms would otherwise be warmer than you wish."),
        ActionReason.SUN: gettext("Cools ahead with sun that you have to spare."),
        ActionReason.NEIGHBOURS: gettext("Cools ahead with a neighbour's surplus."),
        ActionReason.PRICE: gettext("Cools ahead at %(price)s a kWh, so that it needs less later."),
    }


WORDS_OF: Final[Mapping[DeviceName, Callable[[], DeviceWords]]] = {
    "battery": _battery,
    "car": _car,
    "heat_pump": _heat_pump,
}
"""For each kind, the function that returns its words in the language of the current request."""


def device_name(device: DeviceName) -> str:
    """Return the display name of a device."""
    return WORDS_OF[device]().name
