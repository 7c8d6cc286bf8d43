"""Notice a leap of the machine's clock, before any work that cannot be undone uses the new time.

A server notes how its clock stands to the time since the machine's start, which nobody can set and which
includes sleep. The note is a file, so other processes reach the same verdict, and a pause outlasts a restart.
"""

import os
import threading
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from datetime import UTC, datetime
from functools import cache
from pathlib import Path
from typing import Final, Literal

import msgspec
from msgspec.structs import replace

from wattloom.atomic_files import replacing
from wattloom.file_locks import is_locked, locked
from wattloom.health import Check, CheckDefinition, Part
from wattloom.logs import log
from wattloom.messages import Message, TranslatedError, day_and_time, message_of

NS: Final = 1_000_000_000

LEAP_S: Final = 120
"""A larger change of the clock is a leap, s. A ledger gets over a smaller mistake within this time."""

SETTLE_S: Final = 600
"""Small corrections add up for this long, so that a leap cannot come in steps, s."""

REBOOT_S: Final = 600
"""If the machine seems to have been off for longer during a pause, an operator must confirm the time, s."""

REFRESH_S: Final = 60
"""During a pause, the note is saved this often, so that it is recent after a power cut, s."""

LOOK_S: Final = 1.0

TRUST_CLOCK: Final = "WATTLOOM_TRUST_CLOCK"
"""The environment variable that, if it is 1, lets a server accept every time, such as a simulated one."""

_UPTIME: Final = getattr(time, "CLOCK_BOOTTIME", time.CLOCK_MONOTONIC)  # on macOS, the latter counts sleep

LEAPS: Final = {
    Part.MARKET: CheckDefinition(
        Part.MARKET,
        "clock",
        "Everybody: blocks and duties wait, and steered devices are in their normal mode.",
        "Correct the clock (`timedatectl set-ntp true`). "
        "If its new time is right, run `wattloom market confirm-clock FOLDER`.",
    ),
    Part.LEDGER: CheckDefinition(
        Part.LEDGER,
        "clock",
        "Everybody: blocks and duties wait, and steered devices are in their normal mode.",
        "Correct the clock (`timedatectl set-ntp true`). "
        "If its new time is right, run `wattloom ledger confirm-clock FOLDER`.",
    ),
}


class ClockLeapt(TranslatedError):
    """Work is refused until the clock returns, or an operator confirms its new time."""


class _Note(msgspec.Struct, frozen=True, kw_only=True):
    """The last trusted time, the machine's start and uptime at that time, and the size of a leap since."""

    format: Literal[1] = 1
    time_ns: int
    boot: str
    uptime_ns: int
    leap_s: int = 0
    has_rebooted: bool = False

    def knows_time(self, now: "_Note") -> bool:
        """Tell whether the machine has run without a break since its clock was last trusted."""
        return now.boot == self.boot and not self.has_rebooted

    def expected_ns(self, now: "_Note") -> int:
        """Return the time that the clock should show. After a reboot, only its lower bound is known."""
        return self.time_ns + now.uptime_ns - (self.uptime_ns if now.boot == self.boot else 0)

    def leap_to(self, now: "_Note") -> int:
        """Return by how many seconds the clock is ahead; 0 if it can be trusted."""
        ahead_s = round((now.time_ns - self.expected_ns(now)) / NS)
        if abs(ahead_s) <= LEAP_S:
            return 0
        if self.knows_time(now) or ahead_s < 0:
            return ahead_s
        # The lead is the time for which the machine was off, or the clock's error, or both.
        may_be_same_leap = 0 < self.leap_s <= ahead_s + LEAP_S
        is_doubtful = may_be_same_leap or ahead_s > REBOOT_S
        return ahead_s if self.leap_s and is_doubtful else 0

    def is_due(self, now: "_Note", *, within_s: float = 0) -> bool:
        """Tell whether a server that sees a leap has to replace this note."""
        age_s = (now.uptime_ns - self.uptime_ns) / NS
        return not self.leap_s or now.boot != self.boot or age_s + within_s >= REFRESH_S

    def paused_at(self, now: "_Note") -> "_Note":
        """Return the note of a pause that begins or continues now."""
        if self.knows_time(now):
            return replace(now, time_ns=self.expected_ns(now), leap_s=self.leap_to(now))
        return replace(now, time_ns=self.expected_ns(now), leap_s=self.leap_s, has_rebooted=True)


class ClockGuard:
    """The clock of the market or solo ledger in `folder`. Any process may read it, while the server watches.

    `part` is `Part.MARKET` or `Part.LEDGER`, and names the check and the command that confirms a leap.
    """

    def __init__(self, folder: Path, part: Part) -> None:
        self._part = part
        self._file = folder / "run" / "clock.json"
        self._watched: _Note | None = None
        self._changing = threading.Lock()

    def now_ns(self) -> int:
        """Return Unix nanoseconds. After a leap, this time runs on as if there had been none."""
        return self._look()[0]

    def seconds(self) -> float:
        """Return `now_ns` in seconds."""
        return self.now_ns() / NS

    def has_leapt(self) -> bool:
        """Tell whether work must pause."""
        return self._look()[1] != 0

    def require(self) -> None:
        """Raise `ClockLeapt` while work must pause."""
        if leap := self.failing_check():
            raise ClockLeapt(
                "%(leap)s; nothing is written until it returns. %(advice)s",
                leap=leap.text,
                advice=message_of(leap.remedy),
            )

    def failing_check(self) -> Check | None:
        """Return the health check of a leap; None if there is none."""
        expected_ns, leap_s = self._look()
        if not leap_s:
            return None
        concern = LEAPS[self._part]
        expected_s = expected_ns // NS
        note = self._watched or self._load()
        if note is not None and not note.knows_time(_now()):
            return concern.failing(
                Message(
                    "this machine has restarted after its clock leapt, so the right time is unknown: it "
                    "shows %(expected_s)s",
                    expected_s=_shown(expected_s + leap_s),
                )
            )
        return concern.failing(
            Message(
                "this machine's clock has leapt: it shows %(shown)s instead of %(expected)s",
                shown=_shown(expected_s + leap_s),
                expected=_shown(expected_s),
            )
        )

    def confirm(self) -> str:
        """Accept the present time after a leap, and return a sentence for the operator; raise `OSError`."""
        if not self.has_leapt():
            return "the clock has not leapt; nothing is changed"
        note = self._load()
        if note is not None and note.is_due(_now(), within_s=LOOK_S):
            threading.Event().wait(3 * LOOK_S)  # else the server's note of the leap could replace ours
        now = _now()
        self._save(now)
        return f"{_shown(now.time_ns // NS)} is accepted as the time, and the pause ends"

    @contextmanager
    def watching(self) -> Iterator[None]:
        """Watch the clock during the context. The present time is trusted, unless a pause was in force."""
        if os.environ.get(TRUST_CLOCK) == "1":
            self._file.unlink(missing_ok=True)
            yield
            return
        stored = self._load()
        self._adopt(stored if stored is not None and stored.leap_s else _now())
        ended = threading.Event()

        def keep_looking() -> None:
            while not ended.wait(LOOK_S):
                self._look()

        thread = threading.Thread(target=keep_looking, name="clock", daemon=True)
        with ExitStack() as stack:
            with suppress(FileNotFoundError):  # on a full disk, only this process knows of a leap
                stack.enter_context(locked(self._file.parent))
            thread.start()
            try:
                yield
            finally:
                ended.set()
                thread.join()
                self._look()  # a leap just before the stop must outlast it too
                self._watched = None

    def _look(self) -> tuple[int, int]:
        """Return the time to use, in nanoseconds, and the size of a leap in seconds or 0."""
        note = self._watched or self._load()
        now = _now()
        if note is None:
            return now.time_ns, 0
        leap_s = note.leap_to(now)
        if self._watched is None:
            if leap_s and not note.leap_s and not self._is_watched():
                leap_s = 0  # the server is stopped, and its next start trusts the clock
        elif leap_s or note.leap_s or now.uptime_ns - note.uptime_ns > SETTLE_S * NS:
            note, now, leap_s = self._follow()
        return note.expected_ns(now) if leap_s else now.time_ns, leap_s

    def _follow(self) -> tuple[_Note, _Note, int]:
        """Begin or end a pause, or take up small corrections; return the note, the time and the leap."""
        with self._changing:
            now = _now()
            note = self._watched or now
            leap_s = note.leap_to(now)
            stored = self._load() if leap_s else None
            is_confirmed = stored is not None and not stored.leap_s and not stored.leap_to(now)
            if not leap_s or is_confirmed:
                if note.leap_s:
                    log.warning("the pause ends", reason="confirmed" if leap_s else "the clock has returned")
                self._adopt(now)
                return now, now, 0
            if not note.leap_s:
                log.error("the clock has leapt, so blocks and duties pause", ahead_s=leap_s)
            if note.is_due(now):
                self._adopt(note.paused_at(now))
            return note, now, leap_s

    def _adopt(self, note: _Note) -> None:
        self._watched = note
        try:
            self._save(note)
        except OSError as error:
            log.warning("other processes cannot check the clock", reason=str(error))

    def _load(self) -> _Note | None:
        try:
            return msgspec.json.decode(self._file.read_bytes(), type=_Note)
        except (OSError, msgspec.DecodeError):
            return None

    def _save(self, note: _Note) -> None:
        self._file.parent.mkdir(exist_ok=True)
        with replacing(self._file, draft_name=f".clock.{os.urandom(4).hex()}") as file:
            file.write(msgspec.json.encode(note))
            os.fchmod(file.fileno(), 0o644)  # root may confirm the time

    def _is_watched(self) -> bool:
        """Tell whether a server has locked the note's folder, which means that the note is in force."""
        return is_locked(self._file.parent)


def _now() -> _Note:
    return _Note(time_ns=round(time.time() * NS), boot=_boot(), uptime_ns=time.clock_gettime_ns(_UPTIME))


@cache
def _boot() -> str:
    """Identify this start of the machine. Without Linux, a pause must be confirmed after a reboot."""
    try:
        return Path("/proc/sys/kernel/random/boot_id").read_text().strip()
    except OSError:
        return ""


def _shown(time_s: int) -> Message:
    return Message("%(time)s UTC", time=day_and_time(datetime.fromtimestamp(time_s, UTC)))
