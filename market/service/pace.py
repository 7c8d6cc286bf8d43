"""Checks of the service's pace: a slot's work must end well within the slot, and a tick before the next."""

import threading
import time
from collections import deque
from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager
from statistics import median_low
from typing import Final

from market.agents.agent import HOLD_S
from wattloom.health import Check, CheckDefinition, Part, State
from wattloom.messages import Message
from wattloom.supervision import Supervisor

TICK_S: Final = 15
"""Interval at which hosted agents read and control real devices, s."""

SLOTS_JUDGED: Final = 5
"""Number of slots whose median duration is checked; a single slow one does no harm."""

TICKS_JUDGED: Final = 3_600 // TICK_S
"""Number of ticks that are checked: those of one hour."""

LONGEST_TICK_S: Final = HOLD_S // 2 - 2 * TICK_S
"""A longer tick fails the check, s. The guard renews a set point only after half its life. One tick interval
of the other half is the pause between ticks, and a second one lets the failure be seen in time.
"""

SLOT_WORK: Final = CheckDefinition(
    Part.MARKET,
    "slot_work",
    "All hosted homes: plans come late, and orders may miss their gate.",
    "See whether the ledger or the database answers slowly. "
    "If not, give the service a faster machine, or move homes to a second market.",
)
TICK_WORK: Final = CheckDefinition(
    Part.MARKET,
    "tick_work",
    "Homes whose devices the market steers: they react late, and return to their normal mode meanwhile.",
    "See whether the MQTT broker or the database answers slowly. "
    "If not, give the service a faster machine, or move homes to a second market.",
)


def judge_slots(taken_s: Collection[float], slot_s: int) -> Check:
    """Return the check of the last slots: a warning above half a slot, and failing above a whole one."""
    usual_s = median_low(taken_s)
    state = State.of(is_failing=usual_s > slot_s, is_warning=usual_s > slot_s / 2)
    return SLOT_WORK.found(
        state,
        Message(
            "the work of a slot takes %(taken)s s of its %(allowed)s s",
            taken=f"{usual_s:.0f}",
            allowed=slot_s,
        ),
    )


def judge_ticks(taken_s: Collection[float]) -> Check:
    """Return the check of the last ticks; it fails before the longest one lets set points expire."""
    usual_s = median_low(taken_s)
    longest_s = max(taken_s)
    is_slow = usual_s > TICK_S or longest_s > 2 * TICK_S
    state = State.of(is_failing=longest_s > LONGEST_TICK_S, is_warning=is_slow)
    return TICK_WORK.found(
        state,
        Message(
            "a tick takes %(taken)s s of its %(allowed)s s; the longest took %(longest)s s, and "
            "one of %(limit)s s can let set points expire",
            taken=f"{usual_s:.0f}",
            allowed=TICK_S,
            longest=f"{longest_s:.0f}",
            limit=LONGEST_TICK_S + TICK_S,
        ),
    )


class Stopwatch:
    """Times recurring work, and reports the check that `judge` makes of the last `rounds` durations."""

    def __init__(
        self,
        tasks: Supervisor,
        judge: Callable[[Collection[float]], Check],
        *,
        rounds: int,
        seconds: Callable[[], float] = time.monotonic,
    ) -> None:
        self._tasks = tasks
        self._judge = judge
        self._seconds = seconds
        self._taken_s = deque[float](maxlen=rounds)

    @contextmanager
    def timing(self) -> Iterator[None]:
        """Time one round; a round that raises is not counted, because other checks report it."""
        began_s = self._seconds()
        yield
        self._taken_s.append(self._seconds() - began_s)
        self._tasks.report(self._judge(self._taken_s))


class TickWatch:
    """Checks the time from when each tick is due until it ends, also while the tick or the event loop hangs.

    Attributes
    ----------
    last_s : that time for the last tick
    """

    def __init__(self, tasks: Supervisor) -> None:
        self.last_s = 0.0
        self._tasks = tasks
        self._taken_s = deque[float](maxlen=TICKS_JUDGED)
        self._due_s = 0.0
        self._alarm: threading.Timer | None = None

    def note_tick(self) -> None:
        """Note that a tick has ended, and that the next one is due after `TICK_S`."""
        now_s = time.monotonic()
        self.last_s = 0.0 if self._alarm is None else max(now_s - self._due_s, 0.0)
        self.stop()
        self._taken_s.append(self.last_s)
        self._tasks.report(judge_ticks(self._taken_s))
        self._due_s = now_s + TICK_S
        silence_s = TICK_S + LONGEST_TICK_S
        overdue = TICK_WORK.failing(
            Message(
                "no tick has ended for over %(seconds)s s, so set points begin to expire", seconds=silence_s
            )
        )
        self._alarm = threading.Timer(silence_s, self._tasks.report, [overdue])
        self._alarm.daemon = True
        self._alarm.start()

    def stop(self) -> None:
        """Expect no further tick."""
        if self._alarm is not None:
            self._alarm.cancel()
            self._alarm = None
