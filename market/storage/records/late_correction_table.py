"""Database records of late corrections: one row for each home and month."""

from collections.abc import Iterable
from datetime import date

import msgspec
from msgspec.structs import replace
from sqlalchemy import ColumnElement, Connection, select

from market.corrections.amounts.late_amounts import LateCorrection, LateState
from market.storage.records.part import RecordsPart
from market.storage.records.tables import late_corrections, put_rows


class LateRecords(RecordsPart):
    """The part of `Records` with the changes of days that the ledger has closed."""

    def open_corrections(self) -> list[LateCorrection]:
        """Return the late corrections that wait for a clerk or for an invoice run, the oldest first."""
        with self._database.reading() as connection:
            return _select(connection, late_corrections.c.state != LateState.DONE.value)

    def late_corrections(self, month: date) -> dict[str, LateCorrection]:
        """Return all late corrections of the month that begins on `month`, by home."""
        with self._database.reading() as connection:
            return read_month(connection, month)

    def replace_corrections(
        self, pairs: Iterable[tuple[LateCorrection, LateCorrection]]
    ) -> list[LateCorrection]:
        """Replace each pair's first item with its second, unless it has changed; return those stored."""
        with self._database.writing() as connection:
            stored = [
                new
                for old, new in pairs
                if [old] == _select(connection, _of_month(old.month), late_corrections.c.home == old.home)
            ]
            put_corrections(connection, stored)
        return stored


def read_month(connection: Connection, month: date) -> dict[str, LateCorrection]:
    """Return a month's late corrections, by home."""
    return {each.home: each for each in _select(connection, _of_month(month))}


def put_corrections(connection: Connection, corrections: Iterable[LateCorrection]) -> None:
    """Add late corrections, or replace them."""
    rows = [
        {
            "month": str(each.month),
            "home": each.home,
            "state": each.state.value,
            "correction": msgspec.json.encode(each),
        }
        for each in corrections
    ]
    put_rows(connection, late_corrections, rows)


def _of_month(month: date) -> ColumnElement[bool]:
    return late_corrections.c.month == str(month)


def _select(connection: Connection, *conditions: ColumnElement[bool]) -> list[LateCorrection]:
    asked = select(late_corrections.c.correction).where(*conditions).order_by(*late_corrections.primary_key)
    return list(map(_decode, connection.scalars(asked)))


def _decode(row: bytes) -> LateCorrection:
    fields = msgspec.json.decode(row)
    # Release 0.9.0 stored only this sentence.
    fields.setdefault("is_never_invoiced", fields["problem"].startswith("the market does not invoice this"))
    correction = msgspec.convert(fields, LateCorrection)
    if "keeps_gain" in fields:
        return correction
    # Release 0.9.0 has written this row. An amount that still waits for a clerk is computed again.
    amounts = None if correction.state is LateState.WAITING else correction.amounts
    keeps_gain = correction.state is LateState.DONE or correction.needs_clerk
    return replace(correction, amounts=amounts, keeps_gain=keeps_gain)
