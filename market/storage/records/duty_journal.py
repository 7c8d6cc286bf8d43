"""The journal: the result of each event of the service's agenda."""

from collections.abc import Collection
from typing import Any, Final, NamedTuple

import msgspec
from sqlalchemy import Executable, Row, select

from market.storage.agenda import DONE, INCOMPLETE, Duty, Event, NoteKind
from market.storage.records.part import RecordsPart
from market.storage.records.tables import journal
from wattloom.messages import Message, Text, with_values

_LAST_ENTRY: Final = select(journal).order_by(journal.c.at_s.desc(), journal.c.duty.desc()).limit(1)

_LONGEST_MESSAGE: Final = 5_000
"""Characters up to which a note keeps its message. The limit ends notes that quote their predecessor."""


class Entry(NamedTuple):
    """The result of one event; `outcome` is a `Status` of the agenda, or "skipped".

    `message` is the `note` with its values apart, for pages. A note that was written as text has none.
    """

    at_s: int
    duty: Duty
    subject_s: int
    outcome: str
    note: str
    message: Message | None = None


class JournalRecords(RecordsPart):
    """The part of `Records` that holds the journal; the service resumes after its last entry."""

    def last_entry(self) -> Entry | None:
        """Return the newest entry of the journal."""
        return self._first(_LAST_ENTRY)

    def journal(self, most: int, *, without: Duty) -> list[Entry]:
        """Return the newest entries, newest first, leaving out those of one duty."""
        return self._entries(_LAST_ENTRY.where(journal.c.duty != int(without)).limit(most))

    def last_of(self, duty: Duty) -> Entry | None:
        """Return the newest entry of one duty."""
        return self._first(_LAST_ENTRY.where(journal.c.duty == int(duty)))

    def last_performed(self, duty: Duty) -> Entry | None:
        """Return the newest entry of one duty that was neither skipped nor left waiting."""
        is_performed = journal.c.outcome.in_((DONE, INCOMPLETE))
        return self._first(_LAST_ENTRY.where(journal.c.duty == int(duty), is_performed))

    def entry_of(self, event: Event) -> Entry | None:
        """Return an event's entry, if it has one."""
        return self._first(_row_of(event))

    def kind_of(self, event: Event | Entry) -> tuple[NoteKind, str]:
        """Return the kind and the detail of an event's note, as its `DutyResult` had them."""
        row = next(iter(self._database.rows(_row_of(event))), None)
        return (NoteKind.OTHER, "") if row is None else (NoteKind(row.kind), row.detail)

    def entries(self, outcome: str, *, from_s: int = 0, without: Collection[NoteKind] = ()) -> list[Entry]:
        """Return the journal's entries of one outcome, the oldest first, leaving out some kinds."""
        found = select(journal).where(journal.c.outcome == outcome, journal.c.at_s >= from_s)
        found = found.where(journal.c.kind.not_in([kind.value for kind in without]))
        return self._entries(found.order_by(*journal.primary_key))

    def note(
        self, event: Event, outcome: str, note: Text = "", kind: NoteKind = NoteKind.OTHER, detail: str = ""
    ) -> None:
        """Write an event's result to the journal, replacing an earlier one.

        A long note is truncated, and characters that a database would refuse become `?`. The write must not
        fail, because the agenda cannot continue until the event has its entry.
        """
        row = {
            "at_s": event.at_s,
            "duty": int(event.duty),
            "subject_s": event.subject_s,
            "outcome": outcome,
            "note": _storable(str(note)),
            "message": _encoded(note),
            "kind": kind.value,
            "detail": _storable(detail),
        }
        self._put(journal, [row])

    def _entries(self, asked: Executable) -> list[Entry]:
        with self._database.reading() as connection:
            return list(map(_entry, connection.execute(asked)))

    def _first(self, asked: Executable) -> Entry | None:
        return next(map(_entry, self._database.rows(asked)), None)


def _entry(row: Row[Any]) -> Entry:
    message = msgspec.json.decode(row.message, type=Message) if row.message else None
    return Entry(row.at_s, Duty(row.duty), row.subject_s, row.outcome, row.note, message)


def _encoded(note: Text) -> bytes | None:
    """Return a message as JSON, with values that can be stored; None for a finished or an endless text."""
    if isinstance(note, Message) and len(str(note)) <= _LONGEST_MESSAGE:
        return msgspec.json.encode(with_values(note, _storable))
    return None


def _row_of(event: Event | Entry) -> Executable:
    return select(journal).where(journal.c.at_s == event.at_s, journal.c.duty == int(event.duty))


def _storable(text: str) -> str:
    return text[:1000].encode(errors="replace").decode().replace("\0", "?")
