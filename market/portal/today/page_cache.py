"""A short-lived cache for a busy portal; a quiet one draws every page anew.

Figures change once a slot, so a page of a minute ago is nearly always the same. `server` notifies open pages
that may have missed an update, and they reload with `no-cache`.
"""

import math
import time
from collections import deque
from collections.abc import Callable, Hashable
from typing import Final

KEPT_S: Final = 60
QUIET_PER_S: Final = 20
"""The portal counts as busy above this many page requests per second."""


class PageCache:
    """Each home's last page in each form, such as a language; one takes about 20 kB."""

    def __init__(self, clock: Callable[[], float] = time.monotonic) -> None:
        self._clock = clock
        self._asked_s = deque([-math.inf], maxlen=QUIET_PER_S + 1)
        self._pages: dict[str, dict[Hashable, tuple[float, bytes]]] = {}

    def page(self, home: str, form: Hashable, draw: Callable[[], bytes], *, fresh: bool) -> bytes:
        """Return a home's cached page; draw it anew if `fresh`, too old, or the portal is not busy."""
        pages = self._pages.setdefault(home, {})
        now_s = self._clock()
        self._asked_s.append(now_s)
        is_quiet = now_s - self._asked_s[0] > 1
        if is_quiet or fresh or form not in pages or now_s - pages[form][0] > KEPT_S:
            pages[form] = now_s, draw()
        return pages[form][1]

    def forget(self, home: str) -> None:
        """Drop a home's pages, also one that is being drawn."""
        self._pages.pop(home, None)
