"""The change log in the records. Entries are never deleted, but erasing a home removes their texts.

`log_chain` has the hashes that show any other change.
"""

import re
import time
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from datetime import date
from enum import StrEnum
from typing import Any, Final, NamedTuple

import msgspec
from msgspec.structs import replace
from sqlalchemy import Connection, Row, Table, bindparam, delete, func, insert, select, update

from market.storage.records.log_chain import BEFORE_FIRST, Seal, seal
from market.storage.records.tables import (
    approval_requests,
    change_log,
    change_notices,
    journal,
    put_rows,
    seen_in_files,
)
from wattloom.databases import Database

_encode, _decode = msgspec.json.encode, msgspec.json.decode

_OF_HOME: Final = (
    select(change_log.c.entry, change_log.c.unapproved_iban)
    .where(change_log.c.home == bindparam("home"))
    .order_by(change_log.c.number.desc())
)


class ChangeWay(StrEnum):
    """How a change came in."""

    PORTAL = "portal"
    COMMAND = "command"
    FILE = "file"
    LINK = "link"
    """By whoever holds a home's invitation."""
    RESIDENT = "resident"
    """By a resident, with the password of one of the home's accounts."""
    SERVICE = "service"
    """By the market itself, at the time that its settings give."""
    SIGN_ON = "sign-on"
    """By a person's groups at the OpenID Connect provider."""
    TOKEN = "token"  # noqa: S105 - no secret
    """Through the HTTP API."""


class ChangeSubject(StrEnum):
    """What an entry is about; `CUSTOMER` includes the bank account, and the home's days and meters."""

    CUSTOMER = "customer"
    UTILITY = "utility"
    TARIFF = "tariff"
    INVITATION = "invitation"
    SIGN_IN = "sign-in"
    LETTER = "letter"
    APPROVAL = "approval"
    KEY = "key"
    ACCESS = "access"
    READINGS = "readings"
    ENROLMENT = "enrolment"
    REVOCATION = "revocation"
    TERMS = "terms"
    DEPOSIT = "deposit"
    STATEMENT = "statement"
    CHARTER = "charter"
    POINTS = "points"
    MANUFACTURERS = "manufacturers"
    GRID_OPERATOR = "grid-operator"
    RENEWAL = "renewal"
    ACCOUNT = "account"
    ERASURE = "erasure"
    BANK = "bank"
    DOCUMENT = "document"
    MAIL = "mail"
    BACKUP = "backup"
    MAIL_SETTINGS = "mail-settings"
    GRID = "grid"
    PERMISSIONS = "permissions"
    CONFIRMATION = "confirmation"
    REQUEST = "request"
    DECISION = "decision"
    INVOICE_RUN = "invoice-run"
    RESTORE = "restore"
    ERASED = "erased"
    TOKEN = "token"  # noqa: S105 - no secret
    SHARING = "sharing"
    """Used only to store the sharing key's last seen content. Its changes are logged under `TARIFF`."""


class ChangeAuthor(msgspec.Struct, frozen=True):
    """Who made a change; `name` is that of a portal account, of a user of the machine, or of the file.

    Fields
    ------
    token : the label of the API token that was used; `name` is then the account that made the token
    """

    way: ChangeWay
    name: str = ""
    token: str | msgspec.UnsetType = msgspec.UNSET

    @property
    def person(self) -> str:
        """The name by which people are told apart; empty if the author is no person, such as a file.

        A token counts as the account that made it, and a user of the machine as the account of that name.
        Single sign-on names an account "ann (2)" if "ann" exists, so that counts as "ann" too.
        """
        if self.way not in (ChangeWay.PORTAL, ChangeWay.TOKEN, ChangeWay.COMMAND):
            return ""
        return re.sub(r"(?<=.) \(\d+\)$", "", self.name.casefold())

    def is_same_person(self, other: "ChangeAuthor") -> bool:
        """Tell whether two authors are one person."""
        return self == other or (bool(self.person) and self.person == other.person)


class FieldChange(msgspec.Struct, frozen=True):
    """A column's text before and after; empty for none."""

    column: str
    before: str
    after: str


class LoggedChange(msgspec.Struct, frozen=True, kw_only=True):
    """An entry of the log.

    Fields
    ------
    at_s : the machine's time; for a file, when the change was first seen
    home : empty if it concerns none
    unapproved_iban : the new IBAN, as long as it lacks a second person's approval
    """

    number: int = 0
    at_s: int
    by: ChangeAuthor
    subject: ChangeSubject
    home: str = ""
    fields: tuple[FieldChange, ...] = ()
    unapproved_iban: str = ""


class NoticeState(StrEnum):
    """Whether a notice waits for the mail server or for a letter, or has left."""

    TO_MAIL = "to-mail"
    TO_POST = "to-post"
    MAILED = "mailed"
    POSTED = "posted"


class ChangeNotice(msgspec.Struct, frozen=True, kw_only=True):
    """A message that tells a customer of a new IBAN, of leaving on `last_day`, or else of a sign-in.

    In a simulation, `at_s` is by the market's clock, unlike the time of the log's entry.
    """

    number: int = 0
    home: str
    state: NoticeState
    change: int
    at_s: int
    iban_end: str
    name: str
    address: str
    email: str
    language: str
    last_day: date | None = None


ERASED: Final = "*"
"""The placeholder for a text that was removed when its home was erased."""

KEPT_COLUMNS: Final = frozenset({"document", "invoices", "amount", "way", "role", "request"})
"""The fields that survive an erasure. They hold no personal data, or no more than the invoices, which are
also kept.
"""

UNSENT: Final = (NoticeState.TO_MAIL, NoticeState.TO_POST)


class SealedRow(NamedTuple):
    """A row of the log as it is stored."""

    number: int
    home: str
    entry: bytes
    unapproved_iban: str
    seal: Seal


class ChangeLog:
    """The log's tables within one transaction."""

    def __init__(self, connection: Connection) -> None:
        self._connection = connection

    def add(self, entries: Sequence[LoggedChange]) -> list[LoggedChange]:
        """Append entries, and return them with their numbers."""
        last = self.last_row()
        rows = []
        numbered = [replace(each, number=n) for n, each in enumerate(entries, last.number + 1 if last else 1)]
        previous = last.seal.digest if last else BEFORE_FIRST
        for it in numbered:
            sealed = seal(previous, entry := _encode(it), erased_form(entry))
            row = {
                "number": it.number,
                "home": it.home,
                "unapproved_iban": it.unapproved_iban,
                "entry": entry,
            }
            rows.append(row | sealed._asdict())
            previous = sealed.digest
        if rows:
            self._connection.execute(insert(change_log), rows)
        return numbered

    def entries(
        self, *, home: str | None = None, before: int | None = None, after: int = 0, most: int | None = None
    ) -> list[LoggedChange]:
        """Return entries, the newest first: those of a home, and those before or after a number."""
        asked = select(change_log).order_by(change_log.c.number.desc()).limit(most)
        if after:
            asked = asked.where(change_log.c.number > after)
        if home is not None:
            asked = asked.where(change_log.c.home == home)
        if before is not None:
            asked = asked.where(change_log.c.number < before)
        rows = self._connection.execute(asked)
        return [_entry(row.entry, row.unapproved_iban) for row in rows]

    def sealed_rows(self) -> Iterator[SealedRow]:
        """Yield all rows, the oldest first."""
        return map(_sealed_row, self._connection.execute(select(change_log).order_by(change_log.c.number)))

    def last_row(self) -> SealedRow | None:
        """Return the newest row; None if the log is empty."""
        row = self._connection.execute(
            select(change_log).order_by(change_log.c.number.desc()).limit(1)
        ).first()
        return None if row is None else _sealed_row(row)

    def unapproved(self) -> list[LoggedChange]:
        """Return the entries whose IBAN lacks an approval, the oldest first."""
        asked = select(change_log).where(change_log.c.unapproved_iban != "").order_by(change_log.c.number)
        return [_entry(row.entry, row.unapproved_iban) for row in self._connection.execute(asked)]

    def mark_approved(self, entry: LoggedChange) -> None:
        """Mark an entry's IBAN as approved, also in the home's earlier entries with the same IBAN."""
        same = change_log.c.home == entry.home, change_log.c.unapproved_iban == entry.unapproved_iban
        earlier = update(change_log).where(*same, change_log.c.number <= entry.number)
        self._connection.execute(earlier.values(unapproved_iban=""))

    def erase_texts(self, home: str) -> None:
        """Erase a home's data from its entries, but keep who did what.

        Otherwise a clerk could hide their own changes by having the home erased.
        """
        own = update(change_log).where(
            change_log.c.home == home, change_log.c.entry != change_log.c.erased_entry
        )
        erasure = own.values(entry=change_log.c.erased_entry, salt=None, unapproved_iban="")
        if self._connection.execute(erasure).rowcount:
            by = ChangeAuthor(ChangeWay.SERVICE)
            self.add([LoggedChange(at_s=int(time.time()), by=by, subject=ChangeSubject.ERASED, home=home)])

    def seen(self, subject: ChangeSubject) -> dict[str, dict[str, str]]:
        """Return a file's content at the last check, by home. Parts for no home have the empty name."""
        rows = self._connection.execute(select(seen_in_files).where(seen_in_files.c.subject == subject.value))
        return {row.home: _decode(row.cells, type=dict[str, str]) for row in rows}

    def put_seen(self, subject: ChangeSubject, cells: Mapping[str, Mapping[str, str]]) -> None:
        """Store what a file says now, by home."""
        rows = [{"subject": subject.value, "home": home, "cells": _encode(it)} for home, it in cells.items()]
        put_rows(self._connection, seen_in_files, rows)

    def notices(self, states: Collection[NoticeState] = UNSENT) -> list[ChangeNotice]:
        """Return the notices in some states, the oldest first."""
        asked = select(change_notices).where(change_notices.c.state.in_([each.value for each in states]))
        rows = self._connection.execute(asked.order_by(change_notices.c.number))
        return [replace(_decode(row.notice, type=ChangeNotice), state=NoticeState(row.state)) for row in rows]

    def last_duty_s(self) -> int | None:
        """Return the time of the service's last duty, which is the present time of a simulation."""
        at_s: int | None = self._connection.scalar(select(func.max(journal.c.at_s)))
        return at_s

    def add_notices(self, notices: Iterable[ChangeNotice]) -> None:
        """Append notices."""
        numbered = (replace(each, number=n) for n, each in enumerate(notices, self._next(change_notices)))
        rows = [
            {"number": it.number, "home": it.home, "state": it.state.value, "notice": _encode(it)}
            for it in numbered
        ]
        put_rows(self._connection, change_notices, rows)

    def set_state(self, notice: ChangeNotice, state: NoticeState) -> None:
        """Change the state of a notice."""
        own = update(change_notices).where(change_notices.c.number == notice.number)
        self._connection.execute(own.values(state=state.value))

    def requests(self) -> list[bytes]:
        """Return the encoded requests that wait for approval, the oldest first."""
        asked = select(approval_requests.c.request).order_by(approval_requests.c.number)
        return list(self._connection.scalars(asked))

    def add_request(self, number: int, home: str, request: bytes) -> None:
        """Store a request under the number of its entry."""
        put_rows(self._connection, approval_requests, [{"number": number, "home": home, "request": request}])

    def remove_request(self, number: int) -> bool:
        """Remove a request, and tell whether it was still there."""
        own = delete(approval_requests).where(approval_requests.c.number == number)
        return self._connection.execute(own).rowcount > 0

    def _next(self, table: Table) -> int:
        return int(self._connection.execute(select(func.max(table.c.number))).scalar() or 0) + 1


def erased_form(entry: bytes) -> bytes:
    """Return an encoded entry as the erasure of its home leaves it."""
    whole = _decode(entry, type=LoggedChange)
    return _encode(replace(whole, fields=tuple(map(_without_texts, whole.fields)), unapproved_iban=""))


def _sealed_row(row: Row[Any]) -> SealedRow:
    """Return a row; a missing hash becomes an empty one, which fits no entry."""
    stored = Seal(row.erased_entry or b"", row.salt, row.entry_digest or b"", row.digest or b"")
    return SealedRow(row.number, row.home, row.entry, row.unapproved_iban, stored)


def _without_texts(field: FieldChange) -> FieldChange:
    if field.column in KEPT_COLUMNS:
        return field
    return FieldChange(field.column, field.before and ERASED, field.after and ERASED)


def entries_of_home(database: Database, home: str) -> list[LoggedChange]:
    """Return a home's entries, the newest first, without the cost of a transaction."""
    return [_entry(row.entry, row.unapproved_iban) for row in database.rows(_OF_HOME, home=home)]


def _entry(stored: bytes, unapproved_iban: str) -> LoggedChange:
    return replace(_decode(stored, type=LoggedChange), unapproved_iban=unapproved_iban)
