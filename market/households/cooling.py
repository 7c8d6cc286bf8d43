"""A family's settings for cooling its rooms."""

import math
from enum import StrEnum
from typing import Annotated, Final

import msgspec
from msgspec import Meta

from wattloom.form import WrongField
from wattloom.messages import Message

SWING_K: Final = 0.5
"""How far rooms swing around a thermostat's target. Plans stay so far inside the comfort band."""


class Comfort(StrEnum):
    """How much it is worth to a family that the rooms are near its preferred temperature."""

    SAVING = "saving"
    BALANCED = "balanced"
    STEADY = "steady"

    @property
    def kwh_per_k2_h(self) -> float:
        """What an hour at one degree from the preferred temperature is worth; two degrees count fourfold.

        This is beta of Yang and Wang (2020), eq (5). It is stated in kWh, so that it suits any currency.
        """
        return {Comfort.SAVING: 0.005, Comfort.BALANCED: 0.03, Comfort.STEADY: 0.3}[self]

    @property
    def drift_k(self) -> float:
        """How far above the preferred temperature rooms may get if they warm up faster than planned."""
        return {Comfort.SAVING: math.inf, Comfort.BALANCED: 1.5, Comfort.STEADY: 0.5}[self]


class Cooling(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """The comfort band while a thermostat is in cooling mode, and the preferred temperature within it."""

    low_c: Annotated[float, Meta(ge=16, le=30)] = 22.0
    preferred_c: Annotated[float, Meta(ge=16, le=30)] = 24.0
    high_c: Annotated[float, Meta(ge=16, le=30)] = 26.0
    comfort: Comfort = Comfort.BALANCED

    def __post_init__(self) -> None:
        if not self.low_c < self.high_c:
            raise WrongField(
                "high_c", "must be above low_c; write more than %(low_c)s", low_c=f"{self.low_c:g}"
            )
        if not self.low_c <= self.preferred_c <= self.high_c:
            problem = Message(
                "is outside the comfort band; write a number from %(low_c)s to %(high_c)s",
                low_c=f"{self.low_c:g}",
                high_c=f"{self.high_c:g}",
            )
            raise WrongField("preferred_c", problem)

    @property
    def coolest_c(self) -> float:
        """The lowest temperature that a plan aims at."""
        return min(self.low_c + SWING_K, self.preferred_c)

    @property
    def warmest_c(self) -> float:
        """The highest temperature that a plan aims at."""
        return max(self.high_c - SWING_K, self.preferred_c)

    @property
    def resting_c(self) -> float:
        """The temperature at which the thermostat cools even if the plan expected no need for it."""
        return min(self.preferred_c + self.comfort.drift_k, self.warmest_c)
