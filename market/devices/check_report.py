"""What `wattloom home check` has found, in words for the family and as a report without private data."""

from importlib.metadata import version
from typing import Final, Literal

import msgspec

from market.devices.links import HEAT_PUMP, DeviceTraits, device_label
from wattloom.messages import Text

CheckAction = Literal["charge", "hold", "discharge", "pause", "heat", "cool", "release"]

REASONS: Final = {
    "no_reading": "it sends no reading; check its sensors",
    "by_hand": "somebody has set it by hand; return it to its normal mode",
    "level": "its level must be between 5 % above its reserve and 90 %; charge or use it, and check again",
    "not_charging": "the car is not charging; plug it in, and check again while it charges",
    "limit": "the connection limit or the comfort band leaves no room now; check again later",
    "stopped": "the check was stopped",
    "error": "its link reports a fault",
    "power": "its power did not follow; check its profile, and that nothing else steers it",
    "meter": "its sensor followed, but the meter did not; check their signs, and switch nothing meanwhile",
    "not_shown": "it does not show what was written; reload its integration, and check again",
    "unconfirmed": "neither a read-back nor its power tells this from normal mode; check again while the home"
    " uses over 500 W more than the sun gives, or add a sensor of its power",
    "not_normal": "it did not return to normal mode; look at its mode and its limits in its own app",
}
"""Why a step has failed or was skipped, with the remedy."""


class CheckStep(msgspec.Struct, frozen=True, kw_only=True):
    """One step of the device check: an action on one device, and its result.

    Fields
    ------
    reason : a key of `REASONS`; empty if it has passed
    asked : the set point in W, or in °C; None for normal mode
    measured_w : the device's own power, rounded to 100 W like the next
    meter_change_w : the change at the meter since the step before, less that of the sun and the other devices
    after_s : real seconds until it followed, or until the check gave up
    detail : the link's own sentence, which may name addresses and entities
    """

    device: str
    action: CheckAction
    verdict: Literal["passed", "failed", "skipped"]
    reason: str = ""
    asked: float | None = None
    measured_w: float | None = None
    meter_change_w: float | None = None
    after_s: int = 0
    detail: Text = ""

    def __str__(self) -> str:
        figures = {
            "asked": self.asked if self.device != HEAT_PUMP else None,
            "measured": self.measured_w,
            "change at the meter": self.meter_change_w,
        }
        seen = [f"{name} {watts / 1_000:.1f} kW" for name, watts in figures.items() if watts is not None]
        parts = (", ".join(seen), REASONS.get(self.reason), str(self.detail))
        return ": ".join([f"{self.action} {device_label(self.device)}", *filter(None, parts)])


class CheckReport(msgspec.Struct, frozen=True, kw_only=True):
    """The device check's results so far; `doing` is the current device and action, `traits` is by device."""

    is_running: bool = True
    doing: tuple[str, CheckAction] | None = None
    steps: tuple[CheckStep, ...] = ()
    traits: dict[str, DeviceTraits] = {}

    @property
    def passed(self) -> tuple[str, ...]:
        """The devices that have passed every step, up to their release."""
        spoilt = {each.device for each in self.steps if each.verdict != "passed"}
        return tuple(
            each.device for each in self.steps if each.action == "release" and each.device not in spoilt
        )

    @property
    def has_passed(self) -> bool:
        """Whether the check is over, and every device has passed."""
        return (
            not self.is_running and bool(self.steps) and all(each.verdict == "passed" for each in self.steps)
        )

    def shareable(self) -> str:
        """Return JSON for a bug report: without names, addresses, entities, levels or times of day."""
        steps = [msgspec.structs.asdict(each) for each in self.steps]
        report = {
            "wattloom": version("wattloom"),
            "has_passed": self.has_passed,
            "devices": {device: _shareable(each) for device, each in self.traits.items()},
            "steps": [{name: value for name, value in each.items() if name != "detail"} for each in steps],
        }
        return msgspec.json.format(msgspec.json.encode(report)).decode() + "\n"


def _shareable(traits: DeviceTraits) -> dict[str, object]:
    is_own_file = any(mark in traits.profile for mark in "./\\")  # its name is the family's choice
    fields = msgspec.structs.asdict(traits) | ({"profile": "own file"} if is_own_file else {})
    return {name: value for name, value in fields.items() if name != "digest"}
