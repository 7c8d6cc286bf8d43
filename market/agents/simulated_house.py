"""The rooms behind a simulated heat pump: the house that plans assume, and one that they do not describe.

Both take the heat pump's electric power as `pump_w`: positive while it heats, and negative while it cools.
"""

import math
from typing import Final, NamedTuple, Protocol

import numpy as np

from market.homes.checks import FloatArray
from market.households.devices import HEAT_PER_KWH
from market.households.house import HOUSE_K_PER_KW, HOUSE_KWH_PER_K
from market.units import WH_PER_KWH

ROOM_SHARE: Final = 0.2
"""The share of a house's heat capacity that is in its air and furniture. The rest is in walls and floors."""

WINDOW_SHARE: Final = 0.4
"""The share of the heat loss that leaves the rooms directly, through windows and ventilation."""

WALL_KW_PER_K: Final = 1.0
"""The heat that flows between the rooms and the walls for each kelvin between them."""

SENSOR_STEP_K: Final = 0.1


class Conditions(NamedTuple):
    """What acts on a house in a slot: the weather, sunshine from 0 to 1, and the power used indoors."""

    outdoor_c: float
    sunshine: float = 0.0
    load_w: float = 0.0


class SimulatedHouse(Protocol):
    """The thermal behaviour of a house; `indoor_c` is the true temperature of its rooms."""

    indoor_c: float

    def measured_c(self) -> float:
        """Return the room temperature that the sensor reports."""
        ...

    def needed_w(self, target_c: float, for_s: int, conditions: Conditions) -> float:
        """Return the steady `pump_w` that brings the rooms to a temperature in some seconds."""
        ...

    def advance(self, for_s: int, pump_w: float, conditions: Conditions) -> None:
        """Advance the temperatures by some seconds."""
        ...


class OneMassHouse:
    """The house that plans assume by default, losing `heat_loss` times as much heat; its sensor is exact."""

    def __init__(self, indoor_c: float, *, heat_loss: float = 1.0) -> None:
        self.indoor_c = indoor_c
        self._k_per_kw = HOUSE_K_PER_KW / heat_loss

    def measured_c(self) -> float:
        """Return the true room temperature."""
        return self.indoor_c

    def needed_w(self, target_c: float, for_s: int, conditions: Conditions) -> float:
        """Return the steady `pump_w` that brings the rooms to a temperature in some seconds."""
        kept = self._kept_heat(for_s)
        tends_to_c = (target_c - kept * self.indoor_c) / (1 - kept)
        return (tends_to_c - conditions.outdoor_c) / (self._k_per_kw * HEAT_PER_KWH) * WH_PER_KWH

    def advance(self, for_s: int, pump_w: float, conditions: Conditions) -> None:
        """Advance the room temperature by some seconds."""
        tends_to_c = conditions.outdoor_c + self._k_per_kw * HEAT_PER_KWH * pump_w / WH_PER_KWH
        self.indoor_c = tends_to_c + self._kept_heat(for_s) * (self.indoor_c - tends_to_c)

    def _kept_heat(self, for_s: int) -> float:
        """Return the share of the difference between indoors and outdoors that is left after some seconds."""
        return math.exp(-for_s / 3600 / (HOUSE_KWH_PER_K * self._k_per_kw))


class TwoMassHouse:
    """A house whose rooms react within an hour or two, and whose walls follow within days.

    The heat pump, the sun and the household's own use of electricity warm the rooms. The sensor is noisy, and
    reports tenths of a degree.

    Parameters
    ----------
    heat_loss, heat_capacity : multiples of what plans assume by default
    sun_gain_kw : the heat that enters through the windows in full sunshine
    noise_k : the standard deviation of the sensor's error
    """

    def __init__(
        self,
        indoor_c: float,
        *,
        heat_loss: float = 1.0,
        heat_capacity: float = 1.0,
        sun_gain_kw: float = 2.0,
        noise_k: float = 0.1,
        seed: int = 0,
    ) -> None:
        self.indoor_c = self.wall_c = indoor_c
        self._sun_gain_kw = sun_gain_kw
        self._noise_k = noise_k
        self._random = np.random.default_rng(seed)
        loss_kw_per_k = heat_loss / HOUSE_K_PER_KW
        windows = WINDOW_SHARE * loss_kw_per_k
        outer_wall = 1 / (1 / (loss_kw_per_k - windows) - 1 / WALL_KW_PER_K)  # in series with the inner side
        conductances = np.array(
            [[windows + WALL_KW_PER_K, -WALL_KW_PER_K], [-WALL_KW_PER_K, outer_wall + WALL_KW_PER_K]]
        )
        capacities = heat_capacity * HOUSE_KWH_PER_K * np.array([[ROOM_SHARE], [1 - ROOM_SHARE]])
        self._steady_k_per_kw = np.linalg.solve(conductances, [1.0, 0.0])
        # Heat flows do not oscillate, so both are real. NumPy 2.5 still returns them as complex numbers.
        rates_per_h, modes = np.linalg.eig(conductances / capacities)
        self._rates_per_h = rates_per_h.real
        self._modes = modes.real
        self._to_modes = np.linalg.inv(self._modes)

    @classmethod
    def drawn(cls, indoor_c: float, *, seed: int) -> "TwoMassHouse":
        """Return a random house with half to twice the default loss and capacity, and 1 to 3 kW of sun."""
        draw = np.random.default_rng([seed, 1]).uniform
        loss = 2 ** draw(-1, 1)
        capacity = 2 ** draw(-1, 1)
        sun_kw = draw(1, 3)
        return cls(indoor_c, heat_loss=loss, heat_capacity=capacity, sun_gain_kw=sun_kw, seed=seed)

    def measured_c(self) -> float:
        """Return the room temperature with the sensor's error."""
        noisy_c = self._random.normal(self.indoor_c, self._noise_k)
        return round(round(noisy_c / SENSOR_STEP_K) * SENSOR_STEP_K, 3)

    def needed_w(self, target_c: float, for_s: int, conditions: Conditions) -> float:
        """Return the steady `pump_w` that brings the rooms to a temperature in some seconds."""
        idle_c, heated_c = (self._after(for_s, pump_w, conditions)[0] for pump_w in (0.0, WH_PER_KWH))
        return float(WH_PER_KWH * (target_c - idle_c) / (heated_c - idle_c))

    def advance(self, for_s: int, pump_w: float, conditions: Conditions) -> None:
        """Advance the temperatures of rooms and walls by some seconds."""
        self.indoor_c, self.wall_c = self._after(for_s, pump_w, conditions).tolist()

    def _after(self, for_s: int, pump_w: float, conditions: Conditions) -> FloatArray:
        """Return the temperatures of rooms and walls after some seconds, by the exact solution."""
        heat_kw = (HEAT_PER_KWH * pump_w + conditions.load_w) / WH_PER_KWH
        heat_kw += self._sun_gain_kw * conditions.sunshine
        steady_c = conditions.outdoor_c + self._steady_k_per_kw * heat_kw
        apart_k = self._to_modes @ ((self.indoor_c, self.wall_c) - steady_c)
        after_c: FloatArray = steady_c + self._modes @ (np.exp(-self._rates_per_h * for_s / 3600) * apart_k)
        return after_c
