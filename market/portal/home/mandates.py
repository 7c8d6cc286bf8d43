"""Track which agents at home still have a mandate; the portal accepts a key only while the ledger does.

Agents call every few seconds, so the portal asks for all their keys at once, and remembers the answer.
"""

import time
from collections.abc import Callable, Sequence
from threading import Lock
from typing import Final

from network.client import ClientError
from wattloom.logs import log

FRESH_S: Final = 30
"""After this time the ledger is asked again. An answer of twice this age is not used."""

ASKED_AT_ONCE: Final = 1_000
"""Maximum number of keys in one call of `registry:read_mandates`."""

Ask = Callable[[Sequence[str]], list[bool]]


class KnownMandates:
    """A cache of the ledger's last answers about which agent keys have a mandate, by client ID."""

    def __init__(self) -> None:
        self._holds: dict[str, bool] = {}
        self._asked_s = -float("inf")
        self._is_answered = True
        self._lock = Lock()

    @property
    def is_answered(self) -> bool:
        """Whether the ledger answered the most recent query."""
        return self._is_answered

    def note(self, client_id: str, *, holds: bool) -> None:
        """Record a change that the portal itself has just made on the ledger."""
        with self._lock:  # after any question under way, whose answer may be older
            self._holds[client_id] = holds

    def holds(self, client_id: str, ask: Ask, is_in_read_model: Callable[[], bool]) -> bool:
        """Tell whether a key has a mandate.

        Parameters
        ----------
        ask : tells it for some keys from the ledger, or raises `ClientError`
        is_in_read_model : decides while the ledger gives no answer, unless the key is known to have ended
        """
        must_wait = client_id not in self._holds or self._age_s() >= 2 * FRESH_S
        if self._lock.acquire(blocking=must_wait):  # else a ledger that is away would hold up all threads
            try:
                self._renew(client_id, ask)
            finally:
                self._lock.release()
        return self._holds[client_id] and (self._is_answered or is_in_read_model())

    def _age_s(self) -> float:
        return time.monotonic() - self._asked_s

    def _renew(self, client_id: str, ask: Ask) -> None:
        is_due = self._age_s() >= FRESH_S
        if is_due or (self._is_answered and client_id not in self._holds):
            asked = list({client_id, *self._holds}) if is_due else [client_id]
            try:
                for first in range(0, len(asked), ASKED_AT_ONCE):
                    some = asked[first : first + ASKED_AT_ONCE]
                    self._holds.update(zip(some, ask(some), strict=True))
                self._is_answered = True
            except ClientError as error:
                if self._is_answered:
                    log.warning("agents' keys are checked by the read model", reason=str(error))
                self._is_answered = False
            if is_due:
                self._asked_s = time.monotonic()
        self._holds.setdefault(client_id, True)
