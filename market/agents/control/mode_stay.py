"""Keep a battery and a charger in each mode for a while, so that a restless load does not flip them."""

from typing import Final

from msgspec.structs import replace

from market.agents.control.targets import SlotTargets
from market.agents.ports import SetPoints, Telemetry

STAY_S: Final = 60
"""The least time for which a device stays in a mode, s."""


class ModeStay:
    """Delays changes of mode. The modes are normal, charge, hold (or pause) and discharge."""

    def __init__(self) -> None:
        self._changes: dict[str, tuple[int, int | None]] = {}

    def delayed(
        self, wanted: SetPoints, before: SetPoints | None, targets: SlotTargets, seen: Telemetry
    ) -> SetPoints:
        """Return the wanted set points, with the earlier one for each device whose mode is too young."""
        for field, device in (("battery_w", targets.battery), ("car_w", targets.car)):
            before_w = getattr(before, field, None)
            if _mode(getattr(wanted, field)) == _mode(before_w):
                continue
            changed_s, mode = self._changes.get(field, (0, None))
            # A mode that a fault or a button has set need not last.
            is_young = mode == _mode(before_w) and 0 < seen.at_s - changed_s < STAY_S
            if is_young and device is not None and not _is_urgent(targets, seen):
                wanted = replace(wanted, **{field: before_w})
            else:
                self._changes[field] = seen.at_s, _mode(getattr(wanted, field))
        return wanted


def _mode(power_w: float | None) -> int | None:
    return None if power_w is None else (power_w > 0) - (power_w < 0)


def _is_urgent(targets: SlotTargets, seen: Telemetry) -> bool:
    """Tell whether a grid limit, a call, the connection or the month's peak leaves no time to wait."""
    is_limited = targets.bounds is not None and targets.bounds.groups != 0
    is_called = targets.duty is not None and targets.duty.most_w is not None
    return is_limited or is_called or seen.grid_w > targets.peak_w
