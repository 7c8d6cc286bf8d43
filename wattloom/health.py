"""Health checks of servers, in one format for commands, pages, `/healthz` and metrics."""

import shutil
import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime
from enum import StrEnum
from pathlib import Path
from typing import Final

import msgspec
from msgspec.structs import replace

from wattloom import DAY_S
from wattloom.database_errors import driver_reason
from wattloom.errors import WattloomError
from wattloom.messages import Message, Remedy, Text, figure, message_of, raised_message

GB: Final = 10**9

RENEW_DAYS, URGENT_DAYS = 30, 7
"""A certificate or tariff warns within `RENEW_DAYS` of its end, and fails within `URGENT_DAYS`."""

NOTICE_DAYS: Final = 120
"""The warning for what lasts for years, days. Somebody who looks only once a quarter still has a month."""

Expiry = tuple[Text, int]
"""What a certificate is called, and when it expires, Unix seconds."""


class State(StrEnum):
    """The state of a check: a warning can wait for office hours, and a failing check cannot."""

    OK = "ok"
    WARNING = "warning"
    FAILING = "failing"

    @classmethod
    def of(cls, *, is_failing: bool, is_warning: bool) -> "State":
        """Return the worst state whose condition holds."""
        if is_failing:
            return cls.FAILING
        return cls.WARNING if is_warning else cls.OK

    @property
    def level(self) -> int:
        """0, 1 or 2; the value of the metric."""
        return list(State).index(self)


class Part(StrEnum):
    """The server that a check is about."""

    MARKET = "market"
    PORTAL = "portal"
    LEDGER = "ledger"
    IDENTITY = "identity"
    HOLDS = "holds"


class Check(msgspec.Struct, frozen=True, kw_only=True):
    """The current result of one health check.

    Attributes
    ----------
    name : stable, and unique within its part
    sentence : what was found; it may name homes and paths, so it is for staff alone
    since_s : since when it has this state, Unix seconds; 0 until `dated` has seen it
    affects, remedy : who suffers, and what the operator can do; empty while it is ok. Neither names a home
    message : `sentence` with its values apart, which a page translates; it is for staff alone too
    task : the page that does what `remedy` says, if there is one
    """

    part: Part
    name: str
    state: State
    sentence: str
    since_s: int = 0
    affects: str = ""
    remedy: str = ""
    message: Message | None = None
    task: Remedy | None = None

    @property
    def text(self) -> Text:
        """What was found, for a page; a process of an earlier release sends only the English sentence."""
        return self.message or self.sentence

    @property
    def key(self) -> str:
        """Part and name, such as `market.bills`."""
        return f"{self.part}.{self.name}"


@dataclass(frozen=True, slots=True)
class CheckDefinition:
    """The definition of a health check; its methods return a `Check`. Pages look its literals up whole."""

    part: Part
    name: str
    affects: str
    remedy: str
    task: Remedy | None = field(default=None, kw_only=True)

    def ok(self, sentence: Text) -> Check:
        """Return the check when all is well."""
        message = sentence if isinstance(sentence, Message) else None
        return Check(part=self.part, name=self.name, state=State.OK, sentence=str(sentence), message=message)

    def warning(self, sentence: Text, *, since_s: int = 0, remedy: str = "") -> Check:
        """Return the check when somebody should look at it soon."""
        return self.found(State.WARNING, sentence, since_s=since_s, remedy=remedy)

    def failing(self, sentence: Text, *, since_s: int = 0, remedy: str = "") -> Check:
        """Return the check when somebody must act now."""
        return self.found(State.FAILING, sentence, since_s=since_s, remedy=remedy)

    def found(self, state: State, sentence: Text, *, since_s: int = 0, remedy: str = "") -> Check:
        """Return the check in `state`; pass `since_s` if the start of the fault is known."""
        check = self.ok(sentence)
        if state is State.OK:
            return check
        check = replace(check, state=state, since_s=since_s, affects=self.affects)
        return replace(check, remedy=remedy) if remedy else replace(check, remedy=self.remedy, task=self.task)

    def run(self, probe: Callable[[], Check]) -> Check:
        """Run a probe and return its check; if the probe raises, return a failing check."""
        try:
            return probe()
        except Exception as error:  # noqa: BLE001 - a broken probe must not hide the others
            return self.failing(reason_of(error))


def worst(checks: Iterable[Check]) -> State:
    """Return the worst state among the checks; OK if there are none."""
    return max((each.state for each in checks), key=lambda state: state.level, default=State.OK)


def dated(checks: Iterable[Check], before: Mapping[str, Check], *, now_s: int) -> list[Check]:
    """Give each check that has no `since_s` the time at which its state was first seen."""

    def since_s(check: Check) -> int:
        known = before.get(check.key)
        return known.since_s if known is not None and known.state is check.state else now_s

    return [each if each.since_s else replace(each, since_s=since_s(each)) for each in checks]


def remembering(look: Callable[[], Sequence[Check]]) -> Callable[[], list[Check]]:
    """Wrap `look` so that each check records since when this process has seen its current state."""
    before: dict[str, Check] = {}

    def checks() -> list[Check]:
        found = dated(look(), before, now_s=int(time.time()))
        before.update((each.key, each) for each in found)
        return found

    return checks


def is_foreseen(error: BaseException) -> bool:
    """Tell whether an error is an expected one, from a file, database or server, rather than a bug."""
    return isinstance(error, WattloomError | OSError) or hasattr(error, "orig")


def reason_of(error: BaseException) -> Message:
    """Return an error's message without SQL values or a bug's details, which may name people."""
    if cause := getattr(error, "orig", None):  # SQLAlchemy wraps the driver's error
        return Message("the database fails: %(reason)s", reason=driver_reason(cause))
    if is_foreseen(error) or raised_message(error):
        return message_of(error)
    return Message("%(kind)s; the log has the traceback", kind=type(error).__name__)


def check_disks(part: Part, folders: Iterable[Path]) -> Check:
    """Return a check of the free space on the disks that hold `folders`; the worst one counts."""
    disk = CheckDefinition(
        part,
        "disk",
        "Everybody: once the disk is full, nothing new can be stored.",
        "Free space or enlarge the disk. Never delete files of a ledger or a database.",
    )

    def judge(folder: Path) -> Check:
        total, _, free = shutil.disk_usage(folder)
        state = state_of_disk(free, total)
        share = free / total if total else 1
        finding = Message(
            "the disk of %(folder)s has %(free)s GB free (%(share)s)",
            folder=folder,
            free=figure(free / GB, ".1f"),
            share=f"{share:.0%}",
        )
        return disk.found(state, finding)

    return disk.run(lambda: max(map(judge, folders), key=lambda each: each.state.level))


def state_of_disk(free_bytes: int, total_bytes: int) -> State:
    """Warn if free space is below both 10 % and 10 GB; fail if it is below both 3 % and 1 GB."""
    if free_bytes < min(0.03 * total_bytes, GB):
        return State.FAILING
    return State.WARNING if free_bytes < min(0.10 * total_bytes, 10 * GB) else State.OK


def check_certificates(
    concern: CheckDefinition, expiries: Iterable[Expiry], *, now_s: float, warn_days: int = RENEW_DAYS
) -> Check:
    """Return a check of the certificate that expires first."""
    name, end_s = min(expiries, key=lambda each: each[1])
    left_days = (end_s - now_s) / DAY_S
    day = datetime.fromtimestamp(end_s, UTC).date()
    if left_days < 0:
        return concern.failing(Message("%(name)s has expired on %(day)s", name=name, day=day), since_s=end_s)
    return concern.found(
        state_by_days_left(left_days, warn_days), Message("%(name)s ends on %(day)s", name=name, day=day)
    )


def state_by_days_left(days: float, warn_days: int = RENEW_DAYS) -> State:
    """Return the check state for something that expires in `days` days."""
    return State.of(is_failing=days < URGENT_DAYS, is_warning=days < warn_days)
