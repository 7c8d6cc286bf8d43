"""No resale: a battery gives neighbours only what the home's own panels put into it."""

from collections.abc import Iterable
from dataclasses import dataclass

import numpy as np

from market.homes import checks
from market.homes.deferred import cvxpy as cp
from market.homes.devices.device import Data, before

SLACK_KWH = 1e-4
"""A small slack that keeps the bounds of `OwnSun` apart at night, as interior-point methods require."""


@dataclass(frozen=True, slots=True, eq=False)
class OwnSun:
    """Tracks e[t], the stored solar energy that a battery may export; the rest is for the home's own use.

    With spare sun s = max(sun - load, 0), the meter's import less export m, and the battery's level b:

        e[t] - e[t-1] <= min(eta s, eta (s + m), (s + m) / eta);   0 <= e[t] <= b[t]

    So it rises by spare sun that stays in the home, and falls by any export beyond the spare sun. The home's
    own use takes bought energy first. All that came through the meter counts as bought, a neighbour's too.

    Attributes
    ----------
    net_kwh : (T,), load less sun, kWh per slot
    start_kwh : e before the first slot
    efficiency : eta, of charging and of discharging
    battery : name of the device that stores
    steered : names of all devices that are not in `net_kwh`, the battery's too
    """

    net_kwh: checks.FloatArray
    start_kwh: float
    efficiency: float
    battery: str = "battery"
    steered: tuple[str, ...] = ("battery",)

    def data(self) -> Data:
        """Return the parameters of `constraints`."""
        need_kwh = np.maximum(self.net_kwh, 0.0)
        return {
            "sun_start_kwh": self.start_kwh,
            "sun_most_kwh": self.efficiency * np.maximum(-self.net_kwh, 0.0),
            "sun_stored": self.efficiency,
            "sun_drawn": 1.0 / self.efficiency,
            "need_stored_kwh": need_kwh * self.efficiency,
            "need_drawn_kwh": need_kwh / self.efficiency,
            "sun_devices": (self.battery, self.steered),
        }

    @staticmethod
    def constraints(
        data: Data, level_kwh: "cp.Expression", steered_kwh: "cp.Expression"
    ) -> "list[cp.Constraint]":
        """Return the account's constraints; s + m is the home's need plus `steered_kwh`."""
        account = cp.Variable(level_kwh.size, name="own_sun_kwh")
        rise = account - before(account, data["sun_start_kwh"])
        return [
            rise <= data["sun_most_kwh"],
            rise <= data["need_stored_kwh"] + data["sun_stored"] * steered_kwh,
            rise <= data["need_drawn_kwh"] + data["sun_drawn"] * steered_kwh,
            account >= -SLACK_KWH,
            account <= level_kwh,
        ]


def own_sun_wh(slots: Iterable[tuple[int, int, int, int]], *, efficiency: float, start_wh: int = 0) -> int:
    """Return the stored energy that came from the home's own PV after some slots, Wh; see `OwnSun`.

    Parameters
    ----------
    slots : of each: import less export, use, sun, and the battery's level at its end; Wh
    """
    account_wh = float(start_wh)
    for net_wh, load_wh, sun_wh, stored_wh in slots:
        # Without min and max, which would triple the time: each battery is asked in each slot.
        kept_wh = (sun_wh - load_wh if sun_wh > load_wh else 0) + (net_wh if net_wh < 0 else 0)
        account_wh += kept_wh * efficiency if kept_wh > 0 else kept_wh / efficiency
        if account_wh < 0:
            account_wh = 0.0
        elif account_wh > stored_wh:
            account_wh = stored_wh
    return int(account_wh)
