"""Counts the timers that have failed, for the status, the metrics and the health checks of any ledger."""

import time
from collections import Counter
from collections.abc import Collection, Iterator
from threading import Lock
from typing import Final

from chaincode.api.context import Scheduled
from chaincode.api.execution import LEDGER, SUSPENDED
from chaincode.api.keys import prefix_range
from chaincode.api.records import Record, decode
from chaincode.api.state import Overlay
from chaincode.api.versions import BUILT_IN_TIMERS_KEPT
from chaincode.governance.consensus import rules_at
from chaincode.lost_timers import find_lost_timers
from network.state.history import StateReader, read_version
from network.state.store import Store

FAILED_TIMERS_QUERY: Final = "ledger:failed_timers"

SEARCH_EVERY_S: Final = 600
"""How long the result of a search for lost timers is reused, because the search reads every bill."""

BUILT_IN_RECOVERY: Final = 'see "A built-in timer has failed" in the manual'


class FailedTimers(Record, frozen=True, kw_only=True):
    """The number of failed timers of each function."""

    built_in: dict[str, int]
    plugins: dict[str, int]

    def alarms(self, plugin_remedy: str) -> Iterator[str]:
        """Yield a sentence for each function."""
        for function, count in sorted(self.built_in.items()):
            yield f"{function} has failed as a timer (timers: {count}); {BUILT_IN_RECOVERY}"
        for function, count in sorted(self.plugins.items()):
            yield f"{function} has failed as a timer, and is suspended (timers: {count}); {plugin_remedy}"


def suspended_timers(store: Store) -> Counter[str]:
    """Return the number of suspended timers of each function."""
    with store.snapshot() as view:
        timers = StateReader(view).scan(LEDGER, *prefix_range(SUSPENDED))
        return Counter(decode(value, Scheduled).function for _, value in timers)


class TimerMonitor:
    """Finds a ledger's failed timers, from any thread.

    Before rules 7, a built-in timer that fails is deleted. It is then found by the work that it has left
    undone, or because this process has seen it fail.
    """

    def __init__(self, store: Store) -> None:
        self._store = store
        self._deleted: frozenset[Scheduled] = frozenset()
        self._lost: Counter[str] = Counter()
        self._next_search_s = 0.0
        self._searching = Lock()

    def note_deleted(self, timers: Collection[Scheduled]) -> None:
        """Remember the built-in timers that a block has deleted after their failure."""
        if timers:
            self._deleted = self._deleted.union(timers)

    def failed_timers(self) -> FailedTimers:
        """Return the suspended timers, and before rules 7 the lost ones too."""
        counts = suspended_timers(self._store)
        with self._searching, self._store.snapshot() as view:
            version = read_version(view)
            state = Overlay(StateReader(view))
            rules = rules_at(state, version.height if version else 0)
            if rules.version < BUILT_IN_TIMERS_KEPT:
                if version and time.monotonic() >= self._next_search_s:
                    self._lost = Counter(due.function for due in find_lost_timers(state, rules.plugins))
                    self._next_search_s = time.monotonic() + SEARCH_EVERY_S
                counts += self._lost | Counter(due.function for due in self._deleted)
        plugins = {name: count for name, count in counts.items() if name.partition(":")[0] in rules.plugins}
        built_in = {name: count for name, count in counts.items() if name not in plugins}
        return FailedTimers(built_in=built_in, plugins=plugins)
