"""A heat pump in a house with two thermal masses: rooms that react quickly, and walls that follow them."""

from dataclasses import dataclass, replace

import numpy as np

from market.homes.deferred import cvxpy as cp
from market.homes.devices.device import Data, DeviceModel, HomeSetting, before
from market.homes.devices.hvac import Hvac


@dataclass(frozen=True, slots=True, eq=False, kw_only=True)
class WalledHvac(Hvac):
    """An `Hvac` whose rooms also exchange heat with walls at the temperature W[t].

    With the conductance G to the walls, and their share s = G R / (1 + G R) of all conductance:

        T_out becomes (1 - s) T_out + s W[t-1], and R becomes (1 - s) R
        W[t] = b W[t-1] + (1 - b) T_in[t],  b = exp(-h / lag)

    Attributes
    ----------
    wall_kw_per_k, wall_lag_h : G, and the walls' time constant
    wall_c : W before the first slot; None: as warm as the rooms
    """

    wall_kw_per_k: float
    wall_lag_h: float
    wall_c: float | None = None

    def data(self, setting: HomeSetting, /) -> Data:
        """Return the parameters of rooms and walls, relative to T_ref."""
        share = 1 - 1 / (1 + self.wall_kw_per_k * self.resistance_k_per_kw)
        rooms = replace(
            self,
            outdoor_c=(1 - share) * self.outdoor_c + share * self.reference_c,
            resistance_k_per_kw=(1 - share) * self.resistance_k_per_kw,
        )
        found = dict(Hvac.data(rooms, setting))
        kept = float(np.exp(-setting.slot_h / self.wall_lag_h))
        start_k = np.zeros(setting.slots)
        start_k[0] = (self.start_c if self.wall_c is None else self.wall_c) - self.reference_c
        pull = (1 - found["decay"]) * share
        return found | {
            "drift_k": found["drift_k"] + pull * start_k,
            "wall_pull": pull,
            "wall_kept": kept,
            "wall_taken": 1 - kept,
            "wall_start_k": kept * start_k,
        }

    @staticmethod
    def state(setting: HomeSetting, data: Data, /) -> DeviceModel:
        """Build the cvxpy model of `Hvac`, with the walls' temperature as a further variable."""
        wall_k = cp.Variable(setting.slots)
        earlier_k = before(wall_k, 0.0)
        rooms = Hvac.state(setting, {**data, "drift_k": data["drift_k"] + data["wall_pull"] * earlier_k})
        taken_k = data["wall_taken"] * rooms.series["off_preferred_k"]
        walls = wall_k == data["wall_kept"] * earlier_k + data["wall_start_k"] + taken_k
        return replace(rooms, constraints=[*rooms.constraints, walls])
