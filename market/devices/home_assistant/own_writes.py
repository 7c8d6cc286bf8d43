"""The agent's record of what it has written to one device, kept until the release is confirmed.

An entity may show a saved or frozen state, so this record decides what a release writes.
"""

import time
from collections.abc import Iterable, Mapping, Sequence

from msgspec.structs import replace

from market.devices.back_off import LONGEST_PAUSE_S
from market.devices.home_assistant.first_values import FirstValues, FoundValues
from market.devices.home_assistant.values import Value, is_same
from market.devices.plausibility import NOISE_W


class OwnWrites:
    """One device's entry in the file of first values. Each method stores its change before it returns."""

    def __init__(self, first: FirstValues, device: str) -> None:
        self._first = first
        self._device = device

    @property
    def entity_ids(self) -> set[str]:
        """The entities that may still have a value that the agent wrote."""
        return set(self._stored.written)

    @property
    def releases(self) -> int:
        """How often the release has been written without a confirmation."""
        return self._stored.releases

    @property
    def needs_release(self) -> bool:
        """Whether the device has been steered, and no agent has written its release since."""
        return self._stored.is_written and not self._stored.releases

    def values_of(self, entity_id: str) -> Sequence[Value]:
        """Return the values written by the agent that an entity may still have."""
        return self._stored.written.get(entity_id, ())

    def has_written(self, entity_id: str, value: Value) -> bool:
        """Return whether the agent has written this value, and the entity may still have it."""
        return any(is_same(value, each) for each in self.values_of(entity_id))

    def is_due(self, settles_s: float) -> bool:
        """Return whether it is time to check the last release. The wait doubles with each attempt."""
        if not self.releases:
            return False
        wait_s = min(settles_s * 2 ** min(self.releases - 1, 20), LONGEST_PAUSE_S)
        return not 0 <= time.time() - self._stored.released_s < wait_s

    def is_still_followed(self, battery_w: float, grid_w: float) -> bool:
        """Return whether a battery still follows the last set point, charging from or feeding the grid."""
        if self._stored.set_point > 0:
            return min(battery_w, grid_w) > NOISE_W
        return self._stored.set_point < 0 and max(battery_w, grid_w) < -NOISE_W

    def note_writes(self, values: Mapping[str, Sequence[Value]], set_point: float) -> None:
        """Record the values that entities may have from now on. Call it before they are written."""
        written = self._stored.written | {k: tuple(dict.fromkeys(each)) for k, each in values.items()}
        self._store(is_written=True, written=written, set_point=set_point, releases=0)

    def note_only(self, entity_id: str, values: Sequence[Value]) -> None:
        """Record that an entity may have one of these values of the agent, and none of its earlier ones."""
        self._store(written=self._stored.written | {entity_id: tuple(values)})

    def note_release(self) -> None:
        """Record that the release has been written."""
        self._store(releases=self.releases + 1, released_s=time.time())

    def note_restored(self, entity_ids: Iterable[str]) -> None:
        """Record that these entities no longer have a value that the agent wrote."""
        restored = set(entity_ids)
        self._store(written={k: v for k, v in self._stored.written.items() if k not in restored})

    def note_read_back(self) -> None:
        """Record that every entity shows its normal value; the measured power has yet to be checked."""
        self._store(is_written=False, written={})

    def clear(self) -> None:
        """Record that the release is over."""
        self._first.put(self._device, FoundValues(values=self._stored.values))

    @property
    def _stored(self) -> FoundValues:
        return self._first.of(self._device)

    def _store(self, **changes: object) -> None:
        self._first.put(self._device, replace(self._stored, **changes))
