"""Exponential back-off after device faults, because retrying at once would wear a device out."""

from typing import Final

from wattloom.messages import Text

PAUSE_S: Final = 900
"""First pause in steering a device after its fault, s."""

LONGEST_PAUSE_S: Final = 6 * 3_600


class BackOff:
    """A pause that doubles with each fault, and resets after `forgets_s` of steering without a fault.

    The first `spared` faults make no pause.
    """

    def __init__(
        self,
        first_s: int = PAUSE_S,
        longest_s: int = LONGEST_PAUSE_S,
        *,
        spared: int = 0,
        forgets_s: int = 86_400,
    ) -> None:
        self._first_s = first_s
        self._longest_s = longest_s
        self._spared = spared
        self._forgets_s = forgets_s
        self._faults = 0
        self._until_s = 0
        self._reason: Text = ""

    def fail(self, at_s: int, reason: Text) -> None:
        """Begin a pause, unless one is running."""
        if not self.reason(at_s):
            self._faults = 1 if at_s > self._until_s + self._forgets_s else self._faults + 1
            doublings = self._faults - self._spared - 1
            pause_s = min(self._first_s << doublings, self._longest_s) if doublings >= 0 else 0
            self._until_s, self._reason = at_s + pause_s, reason

    def reason(self, at_s: int) -> Text:
        """Return the error message that caused the current pause; empty if there is no pause."""
        if self._faults <= self._spared:
            return ""
        is_running = self._until_s - self._longest_s <= at_s < self._until_s  # the clock may have gone back
        return self._reason if is_running else ""
