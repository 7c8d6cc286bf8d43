"""A cache for results whose cost grows with the number of homes, such as a check of all customers.

Health checks and the console's first page are asked for every few seconds. They take such a result from this
cache until one of its inputs changes, so their cost hardly depends on the size of the market.
"""

import time
from collections.abc import Callable, Hashable
from typing import Any, Final, NamedTuple, TypeVar

from market.households.household import Household
from market.storage.records import Records

T = TypeVar("T")

HOMES_PER_SECOND_KEPT: Final = 50
"""A result expires after one second for so many homes, in case an input has changed that its key lacks."""

HOMES_PER_SECOND_STALE, MAX_STALE_S = 1_500, 20
"""A result whose inputs have changed stays in use for one second for so many homes, up to a limit.

Otherwise it would be computed without pause during an import or an invoice run.
"""

UNCHANGED_FOR_S: Final = 600
"""Lifetime of a result of `until_changed`, s, so that the names of erased customers do not stay in memory."""


class _Entry(NamedTuple):
    key: object
    value: Any
    made_s: float


class SizeCache:
    """The cache of one process; thread-safe. `get` keeps nothing until `homes` has found a large market."""

    def __init__(self, clock: Callable[[], float] = time.monotonic) -> None:
        self._clock = clock
        self._entries: dict[Hashable, _Entry] = {}
        self._unchanged: dict[Hashable, _Entry] = {}
        self._size = 0
        self._homes_version = 0

    def homes(self, records: Records) -> list[Household]:
        """Return all homes. Call this first in each round: it notices changes of homes and customers."""
        version = records.homes_version()
        self._homes_version, homes = self.get("homes", version, lambda: (version, records.households()))
        self._size = len(homes)
        for name, entry in self._entries.copy().items():
            if self._is_expired(entry):
                self._entries.pop(name, None)
        self._drop_old_unchanged()
        return homes

    def of_homes(self, name: Hashable, key: object, compute: Callable[[], T]) -> T:
        """Like `get`, for a result that also depends on homes or customers."""
        return self.get(name, (self._homes_version, key), compute)

    def get(self, name: Hashable, key: object, compute: Callable[[], T]) -> T:
        """Return the result called `name`, computing it again if `key`, which stands for its inputs, differs.

        An exception is not cached.
        """
        entry = self._entries.get(name)
        if entry is not None and not self._is_expired(entry):
            stale_s = min(self._size // HOMES_PER_SECOND_STALE, MAX_STALE_S)
            if entry.key == key or self._clock() - entry.made_s < stale_s:
                return entry.value  # type: ignore[no-any-return]
        value = compute()
        self._entries[name] = _Entry(key, value, self._clock())
        return value

    def until_changed(self, name: Hashable, key: object, compute: Callable[[], T]) -> T:
        """Like `get`, but never stale, for pages that show money. The `key` must cover all inputs."""
        self._drop_old_unchanged()
        entry = self._unchanged.get(name)
        if entry is None or entry.key != key:
            entry = self._unchanged[name] = _Entry(key, compute(), self._clock())
        return entry.value  # type: ignore[no-any-return]

    def _drop_old_unchanged(self) -> None:
        for name, entry in self._unchanged.copy().items():
            if self._clock() - entry.made_s >= UNCHANGED_FOR_S:
                self._unchanged.pop(name, None)

    def _is_expired(self, entry: _Entry) -> bool:
        return self._clock() - entry.made_s >= self._size // HOMES_PER_SECOND_KEPT
