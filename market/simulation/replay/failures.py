"""Stop a demo whose duty keeps failing. A real market retries instead, while its operator fixes the cause."""

import time
from collections.abc import Callable
from dataclasses import dataclass
from typing import Final

from market.service.market import log_duty_failure
from market.storage.agenda import Event
from wattloom.errors import WattloomError
from wattloom.health import is_foreseen

ATTEMPTS: Final = 5

TIMEOUT_S: Final = 120
PATIENCE_SIMULATED_S: Final = 4 * 3_600
"""An expected fault, such as validators that the visitor has stopped, may last until either time is over."""


class DutyKeepsFailing(WattloomError):
    """A duty of a demo has failed too often."""

    exit_code = 1


@dataclass(slots=True)
class _Failures:
    """The real and the simulated time of an event's first failure, and the number of its failures."""

    since_s: float
    since_simulated_s: float
    count: int = 0


class FailureLimit:
    """A handler for `Market.on_duty_failure` that logs the failure, and limits the retries."""

    def __init__(
        self, simulated_seconds: Callable[[], float], *, seconds: Callable[[], float] = time.monotonic
    ) -> None:
        self._simulated_seconds = simulated_seconds
        self._seconds = seconds
        self._failures: dict[Event, _Failures] = {}

    def __call__(self, event: Event, error: Exception, reason: str) -> None:
        """Count a failure, and raise `DutyKeepsFailing` if the demo should stop."""
        log_duty_failure(event, error, reason)
        now_s = self._seconds()
        simulated_s = self._simulated_seconds()
        failures = self._failures.setdefault(event, _Failures(now_s, simulated_s))
        failures.count += 1
        may_recover = (
            is_foreseen(error)
            and now_s - failures.since_s < TIMEOUT_S
            and simulated_s - failures.since_simulated_s < PATIENCE_SIMULATED_S
        )
        if failures.count >= ATTEMPTS and not may_recover:
            duty = event.duty.name.lower()
            raise DutyKeepsFailing(
                f"the demo stops, because its {duty} duty has failed {failures.count} times: {reason}"
            ) from error
