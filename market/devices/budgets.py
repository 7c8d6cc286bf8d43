"""Apply the write budgets of a home's devices to their set points."""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping
from typing import TYPE_CHECKING, Final

from msgspec.structs import replace

from market.devices.budget import WriteBudget
from market.devices.links import BATTERY, CAR, SET_POINT_OF, DeviceTraits
from market.devices.plausibility import NOISE_W

if TYPE_CHECKING:
    from market.agents.ports import SetPoints, Telemetry
    from market.devices.record import DeviceRecord
    from market.households.household import Household

RANGE_K: Final = 2.0
"""The range within which a thermostat is usually steered."""

NEAR_RESERVE_SHARE: Final = 0.02


class Budgets:
    """A budget for each device that has one. They run on real time, whatever the agent's `pace`."""

    def __init__(self, record: DeviceRecord | None, pace: float) -> None:
        self._record = record
        self._pace = pace
        self._budgets: dict[str, WriteBudget] = {}

    def afford(
        self,
        wanted: SetPoints,
        in_force: SetPoints | None,
        now: Telemetry,
        household: Household,
        traits: Mapping[str, DeviceTraits],
    ) -> SetPoints:
        """Return the set points closest to the wanted ones that the remaining write budgets allow."""
        at_s = now.at_s / self._pace
        for device, budget in self._each(at_s, traits):
            field = SET_POINT_OF[device]
            new = getattr(wanted, field)
            old = getattr(in_force, field, None)
            if new is None or (device == CAR and old is not None and new < old - NOISE_W):
                continue  # the grid operator's limit may ask for less, and a car has few steps down
            scale, normal = _scale_and_normal(device, now, household)
            value = budget.choose(at_s, new, old, scale=scale, normal=normal)
            cannot_renew = traits[device].renewal_is_write and budget.left_at(at_s) < 1
            wanted = replace(wanted, **{field: None if cannot_renew else value})
        return wanted

    def spend(
        self,
        at_s: int,
        before: SetPoints | None,
        after: SetPoints | None,
        traits: Mapping[str, DeviceTraits],
        *,
        stores: bool,
    ) -> None:
        """Count the writes that lead from one set of set points to the next, before they are made."""
        for device, budget in self._each(at_s / self._pace, traits):
            old, new = (getattr(each, SET_POINT_OF[device], None) for each in (before, after))
            spent = budget.spent
            budget.spend(at_s / self._pace, old, new, renews=traits[device].renewal_is_write)
            if stores and self._record is not None and new is not None and budget.spent > spent:
                self._record.note_budget(device, budget)

    def running_low(self, at_s: int, traits: Mapping[str, DeviceTraits]) -> tuple[str, ...]:
        """Return the devices whose budget is less than half full."""
        real_s = at_s / self._pace
        return tuple(device for device, budget in self._each(real_s, traits) if budget.is_low(real_s))

    def _each(self, at_s: float, traits: Mapping[str, DeviceTraits]) -> Iterator[tuple[str, WriteBudget]]:
        for device, each in traits.items():
            if (per_day := each.writes_per_day) is not None:
                if device not in self._budgets:
                    kept = self._record and self._record.budget(device, per_day, at_s)
                    self._budgets[device] = kept or WriteBudget(per_day)
                yield device, self._budgets[device]


def _scale_and_normal(device: str, now: Telemetry, household: Household) -> tuple[float, float | None]:
    """Return a device's range and its power in normal mode, which is infinity if it might break a limit."""
    if device == CAR and household.car is not None:
        return 1_000 * household.car.power_kw, math.inf
    if device == BATTERY and (battery := household.battery) is not None:
        rated_w = 1_000 * battery.power_kw
        spare_w = (now.battery_w or 0.0) - now.grid_w
        share = (now.stored_wh or 0.0) / (1_000 * battery.capacity_kwh)
        if spare_w < 0 and share < battery.reserve_share + NEAR_RESERVE_SHARE:
            return rated_w, math.inf
        return rated_w, min(max(spare_w, -rated_w), rated_w * (share < 1))
    return RANGE_K, None
