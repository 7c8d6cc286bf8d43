"""Match meter IDs regardless of spacing: bills print them in groups, and meter files mostly do not."""

import re
from collections.abc import Mapping
from typing import Any, TypeVar

T = TypeVar("T")

METERING_POINT = re.compile(r"[A-Z]{2}[0-9]{6}[A-Z0-9]{25}|[0-9]{18}")
"""Matches a metering point ID: 33 characters in Austria, Germany and Switzerland, or 18 digits (GS1)."""
SERIAL_NUMBER = re.compile(r"(?=(?:[A-Z]*[0-9]){6})[A-Z0-9]+")
"""Matches a serial number: capital letters and at least six digits, unlike a name such as `Haus 1`."""


def ungrouped(meter: str) -> str:
    """Remove the spaces from a meter ID, and also the dots and dashes from a metering point ID."""
    if METERING_POINT.fullmatch(point := re.sub(r"[\s.\-]", "", meter).upper()):
        return point
    return joined if SERIAL_NUMBER.fullmatch(joined := "".join(meter.split())) else meter


class ByMeter(dict[str, T]):
    """A lookup table by meter ID that also finds an ID written with different spacing. Do not modify it."""

    def __init__(self, values: Mapping[str, T]) -> None:
        super().__init__(values)
        self._keys: dict[str, list[str]] = {}
        for meter in values:
            self._keys.setdefault(ungrouped(meter), []).append(meter)

    def spelling(self, meter: str) -> str:
        """Return the stored key that matches a meter ID, or the ID itself if there is no unique match."""
        keys = [] if super().__contains__(meter) else self._keys.get(ungrouped(meter), [])
        return keys[0] if len(keys) == 1 else meter

    def __contains__(self, meter: object) -> bool:
        return isinstance(meter, str) and super().__contains__(self.spelling(meter))

    def __getitem__(self, meter: str) -> T:
        return super().__getitem__(self.spelling(meter))

    def get(self, meter: str, default: Any = None, /) -> Any:  # noqa: ANN401 - as the overloads of `dict`
        """Return the value for a meter ID, regardless of how the ID is spaced."""
        return super().get(self.spelling(meter), default)
