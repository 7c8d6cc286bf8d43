"""Meter IDs, which bills print in groups and meter files mostly without."""

import re
from collections.abc import Mapping
from typing import Any, TypeVar

T = TypeVar("T")

METERING_POINT = re.compile(r"[A-Z]{2}[0-9]{6}[A-Z0-9]{25}|[0-9]{18}")
"""The 33 characters of Austria, Germany and Switzerland, or the 18 digits of GS1."""
SERIAL_NUMBER = re.compile(r"(?=(?:[A-Z]*[0-9]){6})[A-Z0-9]+")
"""Capitals and at least six digits; a name such as `Haus 1` is none."""


def ungrouped(meter: str) -> str:
    """Return an ID without the spaces between its groups; a metering point also loses dots and dashes."""
    if METERING_POINT.fullmatch(point := re.sub(r"[\s.\-]", "", meter).upper()):
        return point
    return joined if SERIAL_NUMBER.fullmatch(joined := "".join(meter.split())) else meter


class ByMeter(dict[str, T]):
    """Values by meter ID, for looking up only. An ID that is no key finds the key in other groups."""

    def __init__(self, values: Mapping[str, T]) -> None:
        super().__init__(values)
        self._keys: dict[str, list[str]] = {}
        for meter in values:
            self._keys.setdefault(ungrouped(meter), []).append(meter)

    def spelling(self, meter: str) -> str:
        """Return the key that an ID stands for; the ID itself if it stands for none, or for several."""
        keys = [] if super().__contains__(meter) else self._keys.get(ungrouped(meter), [])
        return keys[0] if len(keys) == 1 else meter

    def __contains__(self, meter: object) -> bool:
        return isinstance(meter, str) and super().__contains__(self.spelling(meter))

    def __getitem__(self, meter: str) -> T:
        return super().__getitem__(self.spelling(meter))

    def get(self, meter: str, default: Any = None, /) -> Any:  # noqa: ANN401 - as the overloads of `dict`
        """Return the value of an ID, however it is grouped."""
        return super().get(self.spelling(meter), default)
