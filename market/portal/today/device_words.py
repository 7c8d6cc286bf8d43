"""The words for each kind of device on a family's pages, in the reader's language."""

from collections.abc import Callable, Mapping
from typing import Final, NamedTuple

from market.agents.plan.reasons import ActionReason
from market.households.kinds import DeviceName
from market.portal.language import gettext


class DeviceWords(NamedTuple):
    """A kind's name, and for each reason the sentence that says why it draws power.

    A sentence may use the placeholders `price`, `time` (the car's departure) and `low` (a temperature).
    """

    name: str
    draws_because: Mapping[ActionReason, str]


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
    return DeviceWords(gettext("Battery"), _charges_with_surplus() | sentences)


def _car() -> DeviceWords:
    sentences = {
        ActionReason.PRICE: gettext("Charges while a kWh costs only %(price)s."),
        ActionReason.DEADLINE: gettext("Charges because it must be ready by %(time)s."),
        ActionReason.TOO_LITTLE_TIME: gettext(
            "Charges as fast as it can, but will not have enough by %(time)s."
        ),
    }
    return DeviceWords(gettext("Electric car"), _charges_with_surplus() | sentences)


def _heat_pump() -> DeviceWords:
    sentences = {
        ActionReason.COMFORT: gettext("Heats because your rooms would otherwise be colder than %(low)s."),
        ActionReason.SUN: gettext("Heats ahead with sun that you have to spare."),
        ActionReason.NEIGHBOURS: gettext("Heats ahead with a neighbour's surplus."),
        ActionReason.PRICE: gettext("Heats ahead at %(price)s a kWh, so that it needs less later."),
    }
    return DeviceWords(gettext("Heat pump"), sentences)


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
