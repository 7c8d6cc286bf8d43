"""Helpers for the messages of agents and their devices."""

from collections.abc import Iterable
from typing import Final, TypeVar, cast

import msgspec

from wattloom.messages import Message, Text

T = TypeVar("T")

_DEVICES: Final = {
    "battery": Message("the battery"),
    "car": Message("the car"),
    "heat_pump": Message("the heat pump"),
    "cooling": Message("the cooling"),
}


def device_label(device: str) -> Text:
    """Return a device's name as the subject or direct object of a message, such as "the heat pump"."""
    return _DEVICES.get(device, device)


def both(first: Text, second: Text) -> Text:
    """Join two names with "and"."""
    return Message("%(first)s and %(second)s", first=first, second=second)


def distinct(texts: Iterable[Text]) -> list[Text]:
    """Return the texts that are not empty, each once and in order."""
    return list({str(each): each for each in texts if each}.values())


def as_english(value: T) -> T:
    """Return a copy of a record in which each message is its English text, as JSON shows it."""
    found: object = value
    if isinstance(value, Message):
        found = str(value)
    elif isinstance(value, msgspec.Struct):
        found = msgspec.structs.replace(value, **as_english(msgspec.structs.asdict(value)))
    elif isinstance(value, dict):
        found = {key: as_english(each) for key, each in value.items()}
    elif isinstance(value, list):
        found = [as_english(each) for each in value]
    elif isinstance(value, tuple):
        found = tuple(as_english(each) for each in value)
    return cast("T", found)
