"""The agenda: the service's duties and their times, computed from the settings and the local calendar."""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from datetime import date, datetime, timedelta
from enum import IntEnum, StrEnum
from typing import Final, Literal

from market.local_time import day_start_s, local_time
from market.storage.settings import MarketSettings, since_midnight
from wattloom import DAY_S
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

SLOT_WITHIN_S = DAY_S
"""How long after it was due a missed slot is still caught up, s; so no energy is missing from a day."""

BILL_WITHIN = timedelta(days=30)
"""How long after they were due missed bills and invoices are still caught up."""


def events_of(settings: MarketSettings, day: date) -> list[Event]:
    """Return the events of a local day, in order."""
    midnight, tomorrow, yesterday = (
        day_start_s(day + timedelta(days=number), settings.zone) for number in (0, 1, -1)
    )
    slot_s = settings.slot_s
    slots = [
        Event(start_s + slot_s, Duty.SLOT, start_s, start_s + slot_s + SLOT_WITHIN_S)
        for start_s in range(midnight - slot_s, tomorrow - slot_s, slot_s)
    ]
    session_s, bills_s = (moment_s(day, at, settings) for at in (settings.day.session, settings.day.bills))
    late_s = bills_s + int(BILL_WITHIN.total_seconds())
    others = [
        Event(session_s, Duty.SESSION, tomorrow, tomorrow - slot_s),
        Event(bills_s, Duty.BILL, yesterday, late_s),
    ]
    if day.day == settings.day.invoices_on:
        month = (day.replace(day=1) - timedelta(days=1)).replace(day=1)
        others.append(Event(bills_s, Duty.INVOICES, day_start_s(month, settings.zone), late_s))
    return sorted([*slots, *others])


def agenda(settings: MarketSettings, *, after: tuple[int, Duty]) -> Iterator[Event]:
    """Yield events without end, starting after the one with the given time and duty."""
    day = local_time(after[0], settings.zone).date()
    while True:
        yield from (event for event in events_of(settings, day) if (event.at_s, event.duty) > after)
        day += timedelta(days=1)


def moment_s(day: date, at: str, settings: MarketSettings) -> int:
    """Return the Unix time of a local time of day; a time that daylight saving skips moves forward."""
    shown = datetime.combine(day, datetime.min.time()) + since_midnight(at)
    return int(shown.replace(tzinfo=settings.zone).timestamp())
