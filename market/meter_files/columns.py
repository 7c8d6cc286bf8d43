"""The terms in which a column of a meter file is described."""

from dataclasses import dataclass
from enum import StrEnum


class Channel(StrEnum):
    """The quantity that a column measures."""

    LOAD = "load"
    PV = "pv"
    RATING = "rating"
    CONNECTION = "connection"
    TEMPERATURE = "temperature"
    WIND = "wind"


class FlowDirection(StrEnum):
    """Whether a home used energy or generated it; `net` is use if positive, and generation if negative."""

    USE = "use"
    GENERATION = "generation"
    NET = "net"


class Label(StrEnum):
    """Whether a timestamp marks the start or the end of its interval."""

    START = "start"
    END = "end"


class Clock(StrEnum):
    """Whether times are local whatever their UTC offsets say, or are right as they are stated."""

    LOCAL = "local"
    STATED = "stated"


class Unit(StrEnum):
    """The unit of a column: energy in the interval, or the mean power over it."""

    WH = "Wh"
    KWH = "kWh"
    MWH = "MWh"
    W = "W"
    KW = "kW"

    @property
    def is_power(self) -> bool:
        """Whether this is a unit of power, which must be multiplied by the interval's length."""
        return self in (Unit.W, Unit.KW)

    @property
    def per_kilo(self) -> float:
        """The factor that converts this unit to kWh or kW."""
        return {Unit.WH: 1e-3, Unit.W: 1e-3, Unit.MWH: 1e3}.get(self, 1.0)


@dataclass(frozen=True, slots=True)
class Value:
    """A column of values; `home` is empty where rows or the file name it, `counter` marks a running total."""

    column: int
    name: str
    channel: Channel
    home: str = ""
    unit: Unit | None = None
    counter: bool = False
