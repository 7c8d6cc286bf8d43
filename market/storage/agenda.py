"""The entries of the service's agenda and their results, as the journal stores them."""

from collections.abc import Iterable
from dataclasses import dataclass
from datetime import date, datetime
from enum import IntEnum, StrEnum
from typing import Final, Literal

from market.storage.settings import MarketSettings, since_midnight
from wattloom.messages import Message, Text, join_messages, messages_in


class Duty(IntEnum):
    """The kinds of scheduled work; duties that are due in the same second run in this order."""

    SLOT = 1
    """Close the slot that has ended, plan again, and place orders for a later slot."""
    SESSION = 2
    """Let homes agree on the next day's trades."""
    BILL = 3
    """Run the morning's steps, which bill the previous day."""
    INVOICES = 4
    """Write the invoices of a month that is over."""

    @property
    def label(self) -> Message:
        """The duty's name within a message."""
        return (Message("slot"), Message("session"), Message("bill"), Message("invoices"))[self - 1]


@dataclass(frozen=True, slots=True, order=True)
class Event:
    """One occurrence of a duty.

    Attributes
    ----------
    at_s : when it is due, Unix seconds
    subject_s : start of the slot, day or month that it concerns
    latest_s : the deadline; after it the event is skipped
    """

    at_s: int
    duty: Duty
    subject_s: int
    latest_s: int


Status = Literal["done", "incomplete", "waits"]
"""How a duty has ended; the journal stores it as the entry's `outcome`."""

DONE: Final = "done"

INCOMPLETE: Final = "incomplete"
"""The duty has run, but has left homes without their order, bill or invoice."""

WAITS: Final = "waits"
"""The duty has failed, or waits for prices or the ledger. It is tried again after each other duty."""

UNDER_WAY: Final = Message("are being written")
"""The note of invoices that a live service has begun. Their status is `WAITS`, so a restart resumes them."""


class NoteKind(StrEnum):
    """What a duty's note reports. The journal stores it, and code decides by it, never by the note's text."""

    OTHER = ""
    UNDER_WAY = "under way"
    AWAITS_SESSION = "awaits session"
    AWAITS_PRICES = "awaits prices"
    ONLY_LATE = "only late"
    """The duty was skipped at its deadline, but had not failed."""
    PRICE_CAP = "price cap"
    """The ledger has refused a session's price cap. The detail is the highest price that it allows."""
    HOMES_LEFT_OUT = "homes left out"
    MISSED_JOINT_SESSION = "missed joint"
    NO_INVOICES = "no invoices"
    DAY_CLOSED = "day closed"
    """The day's bills can no longer be changed, so invoices must correct it."""


@dataclass(frozen=True, slots=True)
class DutyResult:
    """The result of a duty or of one of its steps: a note for people, and a status.

    `detail` is what a health check needs of the note, such as the part that names the homes left out.
    """

    note: Text = ""
    status: Status = DONE
    kind: NoteKind = NoteKind.OTHER
    detail: str = ""

    @classmethod
    def fault(cls, note: Message, kind: NoteKind = NoteKind.HOMES_LEFT_OUT) -> "DutyResult":
        """Return a note on who was left out of a session, which the health check repeats."""
        return cls(Message("%(fault)s", fault=note), kind=kind, detail=str(note))

    @classmethod
    def join(cls, results: Iterable["DutyResult"]) -> "DutyResult":
        """Return the notes that are not empty, joined by semicolons, with the worst status and first kind."""
        parts = list(results)
        statuses = {each.status for each in parts}
        worst: Status = DONE
        if WAITS in statuses:
            worst = WAITS
        elif INCOMPLETE in statuses:
            worst = INCOMPLETE
        kind = next((each.kind for each in parts if each.kind), NoteKind.OTHER)
        detail = "; ".join(each.detail for each in parts if each.detail)
        return cls(join_messages(each.note for each in parts), worst, kind, detail)


def faults_in(note: Text) -> list[Message]:
    """Return the parts of a note that `DutyResult.fault` has marked."""
    return [each.parts["fault"] for each in messages_in(note) if each.sentence == "%(fault)s"]


AHEAD: Final = 7
"""Number of days opened in advance; homes can plan and trade only on days that are open."""


def moment_s(day: date, at: str, settings: MarketSettings) -> int:
    """Return the Unix time of a local time of day; a time that daylight saving skips moves forward."""
    shown = datetime.combine(day, datetime.min.time()) + since_midnight(at)
    return int(shown.replace(tzinfo=settings.zone).timestamp())
