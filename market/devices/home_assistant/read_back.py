"""Write one device's entities, and compare what they show with what was written."""

import math
import time
from collections.abc import Sequence
from typing import Final, NamedTuple

from msgspec.structs import replace

from market.devices.home_assistant.api import EntityState, HomeAssistant, SlowAction
from market.devices.home_assistant.controls import EntityWrite
from market.devices.home_assistant.values import (
    Value,
    Values,
    as_text,
    domain_of,
    in_message,
    is_same,
    rounding_step,
    shown,
)
from market.devices.home_assistant.wiring import Wiring
from market.devices.links import READ_BACK_S, Misbehaves, device_label

WAIT_S: Final = 2.0
"""Timeout of the read-back right after a write, s. After that, later reads go on checking."""

ROUNDS_WITHIN_S: Final = 60
"""For this long after a write is due, a rounded target counts as the thermostat's, and not a person's, s."""


class _Unconfirmed(NamedTuple):
    """A write that the entity does not show yet, with the earlier values it may show and the deadline."""

    earlier: tuple[Value | None, ...]
    until: float


class WrittenEntities:
    """Writes one device's entities, and tracks whether they show the written values.

    Attributes
    ----------
    states : their last known states
    expected : the value that each should show, because it was written or found when steering began
    """

    def __init__(self, api: HomeAssistant, wiring: Wiring) -> None:
        self._api = api
        self._wiring = wiring
        self._restored = wiring.restored.keys()
        self._unconfirmed: dict[str, _Unconfirmed] = {}
        self._contradicted: set[str] = set()  # entities that answered their last write with a third value
        self._may_round_until: dict[str, float] = {}
        self._steps: dict[str, float] = {}  # of thermostats that were seen to round
        self._kept_targets: set[tuple[str, Value]] = set()  # which they were seen not to round
        self.states: dict[str, EntityState] = {}
        self.expected: Values = {}

    @property
    def absent(self) -> list[str]:
        """The IDs of the unavailable entities."""
        return [entity_id for entity_id, state in self.states.items() if self._shown(state) is None]

    @property
    def unconfirmed(self) -> set[str]:
        """The IDs of the entities that have yet to show what was written."""
        return self._unconfirmed.keys() | self._contradicted

    @property
    def in_other_mode(self) -> set[str]:
        """The IDs of the thermostats whose present target belongs to another mode, or that have none."""
        return {k for k, v in self.shown().items() if domain_of(k) == "climate" and isinstance(v, str)}

    def shown(self) -> Values:
        """Return the value of each available entity that a release restores."""
        values = {k: self._shown(state) for k, state in self.states.items() if k in self._restored}
        return {entity_id: value for entity_id, value in values.items() if value is not None}

    def refresh(self) -> set[str]:
        """Read the states, confirm the writes that show now, and return the entities with another value."""
        entity_ids = self._wiring.entity_ids.values()
        self.states = {each: self._read(each) for each in entity_ids if domain_of(each) != "button"}
        differing = set()
        for entity_id, now in self.shown().items():
            if is_same(now, self.expected.get(entity_id, now)) or self._accept_rounding(entity_id, now):
                self._unconfirmed.pop(entity_id, None)
                if time.monotonic() > self._may_round_until.get(entity_id, math.inf):
                    self._kept_targets.add((entity_id, now))
            elif not self._may_show(entity_id, now):
                differing.add(entity_id)
        return differing

    def require_in_time(self) -> None:
        """Raise `Misbehaves` if a written value has not shown in time."""
        for entity_id, unconfirmed in self._unconfirmed.items():
            if time.monotonic() > unconfirmed.until:
                raise self._not_taken(entity_id)

    def write(self, write: EntityWrite, may_have: Sequence[Value] = ()) -> bool:
        """Perform an action and wait briefly for its value to show; return False if it is still running.

        `may_have` lists values that the entity may have now, although it does not show them.
        """
        entity_id, profile = write.entity_id, self._wiring.profile
        if entity_id:
            slow_s = profile.delay_s + profile.reading_s if self._wiring.named.profile else 0
            until = time.monotonic() + max(READ_BACK_S, slow_s)
            before = self._unconfirmed.get(entity_id, _Unconfirmed((), until))
            earlier = (
                *before.earlier,
                *may_have,
                self._shown(self.states[entity_id]),
                self.expected.get(entity_id),
            )
            self._unconfirmed[entity_id] = before._replace(earlier=earlier)
            self._contradicted.discard(entity_id)
            self.expected[entity_id] = write.value
            if domain_of(entity_id) == "climate":
                self._may_round_until[entity_id] = until + ROUNDS_WITHIN_S
        try:
            self._api.call(write.action, write.data)
        except SlowAction:
            return not entity_id or self._shows(entity_id, write.value)
        if entity_id:
            self._shows(entity_id, write.value)
        return True

    def forget(self) -> None:
        """Clear the expected values and the unconfirmed writes."""
        self.expected = {}
        self._unconfirmed = {}
        self._contradicted = set()
        self._may_round_until = {}

    def _read(self, entity_id: str) -> EntityState:
        """Return an entity's state. A thermostat that rounds gets its true step, so that targets fit it."""
        state = self._api.state(entity_id)
        if entity_id not in self._steps:
            return state
        return replace(state, attributes=state.attributes | {"target_temp_step": self._steps[entity_id]})

    def _accept_rounding(self, entity_id: str, now: Value) -> bool:
        """Return whether a thermostat has rounded the last write, and if so expect the rounded value."""
        if time.monotonic() > self._may_round_until.get(entity_id, -math.inf):
            return False
        if (entity_id, self.expected[entity_id]) in self._kept_targets:
            return False
        if self._may_show(entity_id, now) and time.monotonic() <= self._unconfirmed[entity_id].until:
            return False  # the written value may still arrive
        step = rounding_step(self.expected[entity_id], now)
        if step is None:
            return False
        self._steps[entity_id] = step
        self.expected[entity_id] = now
        del self._may_round_until[entity_id]
        return True

    def _shown(self, entity: EntityState) -> Value | None:
        return shown(entity, cools=self._wiring.cools, heats_in_auto=self._wiring.profile.heats_in_auto)

    def _shows(self, entity_id: str, value: Value) -> bool:
        until = time.monotonic() + WAIT_S
        pause_s = 0.02
        while True:
            self.states[entity_id] = self._read(entity_id)
            now = self._shown(self.states[entity_id])
            if is_same(now, value) or (now is not None and self._accept_rounding(entity_id, now)):
                del self._unconfirmed[entity_id]
                return True
            if now is not None and not self._may_show(entity_id, now):
                # The agent's write or the release automation caused this value, not a person.
                # After the automation's value, the agent's may still arrive, so a release must write again.
                error = self._not_taken(entity_id)
                self.expected[entity_id] = now
                self._contradicted.add(entity_id)
                raise error
            if time.monotonic() > until:
                return False
            time.sleep(pause_s := min(2 * pause_s, 0.4))

    def _may_show(self, entity_id: str, value: Value) -> bool:
        unconfirmed = self._unconfirmed.get(entity_id)
        return unconfirmed is not None and any(is_same(value, each) for each in unconfirmed.earlier)

    def _not_taken(self, entity_id: str) -> Misbehaves:
        return Misbehaves(
            "%(entity)s was set to %(written)s, and shows %(value)s; check that Home Assistant "
            "may steer %(device)s",
            entity=entity_id,
            written=as_text(self.expected[entity_id]),
            value=in_message(self._shown(self.states[entity_id])),
            device=device_label(self._wiring.device),
        )
