"""Write one device's set points to Home Assistant, read them back, and give way to manual overrides."""

from __future__ import annotations

import time
from typing import TYPE_CHECKING, Final, NamedTuple

from market.agents.ports import DeviceError
from market.devices.home_assistant.api import EntityState, HomeAssistant
from market.devices.home_assistant.controls import Control, Value, Values, action_for, is_same, shown
from market.devices.home_assistant.release import automation_id, timer_id, timer_name
from market.devices.links import MANUAL_OVERRIDE_S, READ_BACK_S, Misbehaves, device_label

if TYPE_CHECKING:
    from market.agents.household import Household

WAIT_S: Final = 2.0
"""Timeout of the read-back right after a write, s. After that, later reads go on checking."""

_HAND_DURATION: Final = f"{MANUAL_OVERRIDE_S // 3_600}:{MANUAL_OVERRIDE_S // 60 % 60:02}:00"
"""Timer duration that marks a manual override. No set point lasts as long, so a restarted agent knows it."""


class _Unconfirmed(NamedTuple):
    """A write that has not shown yet: the earlier values that the entity may still show, and the deadline."""

    earlier: tuple[Value | None, ...]
    until: float


class Steering:
    """Writes one device's set points to Home Assistant, reads them back, and detects manual overrides.

    Attributes
    ----------
    states : the last known states of its entities
    is_by_hand : a person or another controller has overridden the device
    """

    def __init__(self, api: HomeAssistant, device: str, control: Control) -> None:
        self._api, self._device, self._control = api, device, control
        self._written: Values = {}
        self._unconfirmed: dict[str, _Unconfirmed] = {}
        self._timer: EntityState | None = None
        self._was_overridden = False
        self.states: dict[str, EntityState] = {}
        self.is_by_hand = False

    @property
    def absent(self) -> list[str]:
        """The IDs of the device's unavailable entities."""
        return [entity_id for entity_id, state in self.states.items() if shown(state) is None]

    @property
    def notes(self) -> list[str]:
        """Sentences on why the device counts as overridden.

        A wrong `normal` in the settings looks the same.
        """
        now, normal = self._shown(), self._control.normal if self.is_by_hand else {}
        return [
            f"{entity_id} shows {_text(now[entity_id])}, and {_text(value)} is normal"
            for entity_id, value in normal.items()
            if not is_same(now.get(entity_id, value), value)
        ]

    def read(self) -> None:
        """Refresh the entities' states; raise `Misbehaves` if a written value has not shown in time."""
        self._refresh()
        self.is_by_hand, self._was_overridden = self.is_by_hand or self._was_overridden, False
        for entity_id, unconfirmed in self._unconfirmed.items():
            if time.monotonic() > unconfirmed.until:
                raise self._not_taken(entity_id)

    def apply(self, set_point: float, lasts_s: int, household: Household, degrees: str) -> None:
        """Start the device's release timer, and write the set point's changed entity values.

        Does nothing while the device is overridden by hand or unavailable.
        """
        self._refresh()
        if self.is_by_hand or self._was_overridden or self.absent:
            return
        self._require_package()
        values = self._control.values(set_point, self.states, household, degrees)
        self._call_timer("start", duration=lasts_s)
        self._written = self._shown() | self._written
        self._write(
            {each: value for each, value in values.items() if not is_same(value, self._written[each])}
        )

    def release(self) -> None:
        """Restore normal mode if this or an earlier agent has left it; the automation finishes the rest."""
        self._refresh()
        if not self._written and not self._is_timed:
            return
        is_certain = not self._unconfirmed and not self.absent
        now = self._shown()
        changes = {
            entity_id: value
            for entity_id, value in self._control.normal.items()
            if entity_id in self._unconfirmed or not is_same(now.get(entity_id, value), value)
        }
        try:
            self._write(changes)
            if not self._is_normal or self.absent:
                self._call_timer("finish")
            elif is_certain:  # else an earlier value may still arrive, and the timer covers that
                self._call_timer("cancel")
        finally:
            self._forget()

    def _refresh(self) -> None:
        self._timer = self._api.find(timer_id(self._device))
        self.states = {entity_id: self._api.state(entity_id) for entity_id in self._control.entity_ids}
        differing = self._differing()
        if differing and self._is_timed:
            self._give_way(differing)
        elif differing:  # the automation has released it
            self._forget()
        is_ours = bool(self._written) or self._is_timed
        self.is_by_hand = self._is_on_hold or self._was_overridden or not (is_ours or self._is_normal)

    def _differing(self) -> set[str]:
        """Confirm the writes that show now, and return the entities with a value that we did not write."""
        differing = set()
        for entity_id, now in self._shown().items():
            if is_same(now, self._written.get(entity_id, now)):
                self._unconfirmed.pop(entity_id, None)
            elif not self._may_show(entity_id, now):
                differing.add(entity_id)
        return differing

    def _may_show(self, entity_id: str, value: Value) -> bool:
        unconfirmed = self._unconfirmed.get(entity_id)
        return unconfirmed is not None and any(is_same(value, each) for each in unconfirmed.earlier)

    def _give_way(self, changed: set[str]) -> None:
        """Give way to a manual override. What remains of our set point expires with the timer."""
        normal = self._control.normal
        remains = any(not is_same(self._written.get(each), normal[each]) for each in normal.keys() - changed)
        if remains:
            self._call_timer("start", duration=MANUAL_OVERRIDE_S)
        else:
            self._call_timer("cancel")
        self._timer = self._api.find(timer_id(self._device))
        self._was_overridden = True
        self._forget()

    def _write(self, changes: Values) -> None:
        """Write one value after the other, and wait a moment for each to show."""
        for entity_id, value in changes.items():
            before = self._unconfirmed.get(entity_id, _Unconfirmed((), time.monotonic() + READ_BACK_S))
            earlier = (*before.earlier, shown(self.states[entity_id]), self._written.get(entity_id))
            self._unconfirmed[entity_id] = before._replace(earlier=earlier)
            self._written[entity_id] = value
            self._api.call(*action_for(entity_id, value))
            until, pause_s = time.monotonic() + WAIT_S, 0.02
            while True:
                self.states[entity_id] = self._api.state(entity_id)
                now = shown(self.states[entity_id])
                if is_same(now, value):
                    del self._unconfirmed[entity_id]
                elif now is not None and not self._may_show(entity_id, now):
                    error, self._written[entity_id] = self._not_taken(entity_id), now  # ours, not a person's
                    raise error
                if entity_id not in self._unconfirmed or time.monotonic() > until:
                    break
                time.sleep(pause_s := min(2 * pause_s, 0.4))

    def _require_package(self) -> None:
        automation = self._api.find(automation_id(self._device))
        name = (
            self._timer.attributes.get("friendly_name") if self._timer and self._timer.is_available else None
        )
        remedy = "install Wattloom's package in Home Assistant as packages/wattloom.yaml, and restart it"
        if name is None or automation is None or not automation.is_available:
            problem = f"nothing would release it if the agent stopped; {remedy}"
        elif name != timer_name(self._device, self._control):
            problem = f"the automation that releases it was made for other settings; {remedy}"
        elif automation.state != "on":
            problem = f"{automation.entity_id} is switched off; switch it on"
        else:
            return
        raise DeviceError(f"{device_label(self._device)} is not steered: {problem}")

    def _not_taken(self, entity_id: str) -> Misbehaves:
        return Misbehaves(
            f"{entity_id} was set to {_text(self._written[entity_id])}, and shows"
            f" {_text(shown(self.states[entity_id]))};"
            f" check that Home Assistant may steer {device_label(self._device)}"
        )

    def _call_timer(self, action: str, **data: int) -> None:
        self._api.call(f"timer.{action}", {"entity_id": timer_id(self._device), **data})

    def _forget(self) -> None:
        self._written, self._unconfirmed = {}, {}

    def _shown(self) -> Values:
        values = {entity_id: shown(state) for entity_id, state in self.states.items()}
        return {entity_id: value for entity_id, value in values.items() if value is not None}

    @property
    def _is_normal(self) -> bool:
        now = self._shown()
        return all(is_same(now.get(each, value), value) for each, value in self._control.normal.items())

    @property
    def _is_on_hold(self) -> bool:
        timer = self._timer
        return bool(timer and timer.state == "active" and timer.attributes.get("duration") == _HAND_DURATION)

    @property
    def _is_timed(self) -> bool:
        return self._timer is not None and self._timer.state == "active" and not self._is_on_hold


def _text(value: Value | None) -> str:
    return f"{value:g}" if isinstance(value, float) else str(value or "nothing")[:60]
