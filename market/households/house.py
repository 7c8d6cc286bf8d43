"""The thermal model of a house that plans use, and the result of learning it from a home's readings."""

from datetime import timedelta, tzinfo
from enum import StrEnum
from typing import Final

import msgspec
import numpy as np

from market.homes.checks import FloatArray
from market.local_time import local_time
from wattloom import DAY_S

HOUSE_KWH_PER_K: Final = 8.0
HOUSE_K_PER_KW: Final = 7.0
"""Thermal resistance of the average house: it needs 3 kW of heat at 0 °C, and unheated cools 0.4 K/h."""

FEWEST_HOURS: Final = 5 * 24
"""The hours of complete readings from which a house is learned."""


class HouseModel(msgspec.Struct, frozen=True, kw_only=True):
    """A house as rooms at the temperature T and walls at W. The default is the average house, a single mass.

        C dT/dt = (T_out - T) / R + G (W - T) + heat pump's heat + gains;    lag dW/dt = T - W

    Fields
    ------
    capacity_kwh_per_k, resistance_k_per_kw : C and R
    wall_kw_per_k, wall_lag_h : G, and the walls' time constant
    base_gain_kw : steady heat, as from people; negative for a loss that the weather does not explain
    use_share : the part of the household's unsteered use of electricity that warms the rooms
    sun_gain_kw : the heat from full sunshine
    full_sun_kw : the panels' power in full sunshine; 0 for a home without panels
    """

    capacity_kwh_per_k: float = HOUSE_KWH_PER_K
    resistance_k_per_kw: float = HOUSE_K_PER_KW
    wall_kw_per_k: float = 0.0
    wall_lag_h: float = 6.0
    base_gain_kw: float = 0.0
    use_share: float = 0.0
    sun_gain_kw: float = 0.0
    full_sun_kw: float = 0.0

    @property
    def whole_kwh_per_k(self) -> float:
        """The heat capacity of rooms and walls together."""
        return self.capacity_kwh_per_k + self.wall_kw_per_k * self.wall_lag_h

    @property
    def base_gain_k(self) -> float:
        """How much warmer than outdoors the base gain keeps the house."""
        return self.base_gain_kw * self.resistance_k_per_kw

    def wall_c(self, past_c: FloatArray, slot_h: float) -> FloatArray:
        """Estimate W, which no sensor measures, from past room temperatures (..., P); NaN is a gap."""
        weights = np.exp(np.arange(-past_c.shape[-1], 0) * slot_h / self.wall_lag_h)
        is_known = np.isfinite(past_c)
        return np.asarray(np.where(is_known, past_c, 0.0) @ weights / (is_known @ weights))

    def predicted_c(
        self, past_c: FloatArray, outdoor_c: FloatArray, heat_kw: FloatArray, slot_h: float
    ) -> FloatArray:
        """Return the room temperatures (N, H) that follow `past_c` (N, P), as `WalledHvac` plans them."""
        all_kw_per_k = 1 / self.resistance_k_per_kw + self.wall_kw_per_k
        kept = np.exp(-slot_h * all_kw_per_k / self.capacity_kwh_per_k)
        wall_kept = np.exp(-slot_h / self.wall_lag_h)
        room_c = past_c[:, -1]
        wall_c = self.wall_c(past_c, slot_h)
        found = []
        for given_kw in (heat_kw + outdoor_c / self.resistance_k_per_kw).T:
            room_c = kept * room_c + (1 - kept) * (given_kw + self.wall_kw_per_k * wall_c) / all_kw_per_k
            wall_c = wall_kept * wall_c + (1 - wall_kept) * room_c
            found.append(room_c)
        return np.transpose(found)

    def gain_kw(self, use_kw: FloatArray, sunshine: FloatArray) -> FloatArray:
        """Return the heat that does not come from the heat pump."""
        return self.base_gain_kw + self.use_share * use_kw + self.sun_gain_kw * sunshine


def sunshine_of(sun_kw: FloatArray, full_sun_kw: float, starts: range, zone: tzinfo) -> FloatArray:
    """Return the sunshine in T slots from 0 to 1: by the panels' power (T,), or else by the time of day."""
    if full_sun_kw:
        return np.clip(sun_kw / full_sun_kw, 0.0, 1.0)
    first = local_time(starts.start, zone)
    standard_s = ((first.utcoffset() or timedelta()) - (first.dst() or timedelta())).total_seconds()
    return np.maximum(-np.cos(2 * np.pi * (np.array(starts) + starts.step / 2 + standard_s) / DAY_S), 0.0)


class FitVerdict(StrEnum):
    """Whether plans use a learned model, or why they assume the average house."""

    LEARNED = "learned"
    TOO_FEW_READINGS = "too-few-readings"
    TOO_STEADY = "too-steady"
    """The heat pump has hardly run, or the rooms' temperature has hardly changed."""
    IMPLAUSIBLE = "implausible"
    NO_BETTER = "no-better"
    """The model does not predict the newest days clearly better than the average house does."""


class HouseFit(msgspec.Struct, frozen=True, kw_only=True):
    """The result of learning a house.

    Fields
    ------
    hours : of complete readings
    model : None unless the verdict is `LEARNED`
    error_k, average_error_k : the root mean square error of the room temperature three hours ahead, with the
        model and with the average house, on days that the model was not fitted to
    """

    verdict: FitVerdict
    hours: int = 0
    model: HouseModel | None = None
    error_k: float | None = None
    average_error_k: float | None = None
