"""The safety guard's state that survives restarts, such as passed checks and remaining write budgets."""

from pathlib import Path
from typing import Final, NamedTuple

import msgspec

from identity import files
from market.agents.ports import DeviceError
from market.devices.budget import WriteBudget
from market.devices.links import DeviceTraits
from wattloom.errors import WattloomError

RECORD_FILE: Final = "devices.json"


class StoredLevel(NamedTuple):
    """A battery's reported level at one time, with the counted and possible discharge not reflected in it."""

    at_s: int
    shown_wh: float
    counted_wh: float
    possible_wh: float


class _Remembered(msgspec.Struct):
    """The content of the file.

    Fields
    ------
    checked, writes : by device, the set-up that has passed the check, and the remaining write budget with its
        time
    evcc_modes : the modes set by the agent that evcc may still have
    has_sun : solar power has once been reported, for settings that do not say whether there is a sensor
    """

    checked: dict[str, str] = {}
    writes: dict[str, tuple[float, float]] = {}
    level: StoredLevel | None = None
    evcc_modes: tuple[str, ...] = ()
    has_sun: bool = False


class DeviceRecord:
    """The file `devices.json`. If it is damaged, no check counts as passed and the budgets start empty."""

    def __init__(self, folder: Path) -> None:
        self._file = folder / RECORD_FILE
        self._is_damaged = False
        try:
            self._known = msgspec.json.decode(self._file.read_bytes(), type=_Remembered)
        except (OSError, msgspec.DecodeError, UnicodeError) as error:
            self._known = _Remembered()
            self._is_damaged = not isinstance(error, FileNotFoundError)

    def has_passed(self, device: str, traits: DeviceTraits) -> bool:
        """Tell whether a device has passed the check with its present set-up."""
        return self._known.checked.get(device) == _set_up(traits)

    def has_any_pass(self, device: str) -> bool:
        """Tell whether a device has passed its last check, whatever its set-up was."""
        return device in self._known.checked

    def note_check(self, device: str, traits: DeviceTraits, *, has_passed: bool) -> None:
        """Store the result of a device's check."""
        self._known.checked.pop(device, None)
        if has_passed:
            self._known.checked[device] = _set_up(traits)
        self._save()

    def budget(self, device: str, per_day: int, at_s: float) -> WriteBudget:
        """Return a device's write budget from its stored state."""
        unknown = (0.0, at_s) if self._is_damaged else ()
        return WriteBudget(per_day, *self._known.writes.get(device, unknown))

    def note_budget(self, device: str, budget: WriteBudget) -> None:
        """Store what is left of a device's budget."""
        self._known.writes[device] = budget.left, budget.at_s
        self._save()

    def level(self) -> StoredLevel | None:
        """Return the battery's level as an earlier agent has stored it."""
        return self._known.level

    def note_level(self, level: StoredLevel) -> None:
        """Store the battery's level."""
        self._known.level = level
        self._save()

    def evcc_modes(self) -> tuple[str, ...]:
        """Return the modes set by this or an earlier agent that evcc may still have."""
        return self._known.evcc_modes

    def note_evcc_modes(self, modes: tuple[str, ...]) -> None:
        """Store the modes set by the agent that evcc may still have."""
        self._known.evcc_modes = modes
        self._save()

    def has_sun(self) -> bool:
        """Tell whether this or an earlier agent has received solar power."""
        return self._known.has_sun

    def note_sun(self) -> None:
        """Store that the home has a sensor of solar power."""
        self._known.has_sun = True
        self._save()

    def _save(self) -> None:
        try:
            files.replace(self._file, msgspec.json.encode(self._known), mode=files.PRIVATE)
        except (OSError, WattloomError):
            raise DeviceError("%(file)s cannot be written; check its disk", file=self._file) from None


def _set_up(traits: DeviceTraits) -> str:
    return f"{traits.profile}:{traits.digest}"
