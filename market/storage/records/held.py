"""Database records of the readings that wait for a clerk."""

from collections.abc import Iterable
from typing import Final, NamedTuple

import msgspec
from sqlalchemy import delete, select

from market.households.readings import Reading, Source
from market.storage.records.part import RecordsPart
from market.storage.records.tables import seen_in_files, set_aside, unread_files

_NOTES_CHECKED: Final = {"subject": "notes-checked", "home": ""}
"""The key of the row which says that the files noted by releases up to 0.10.0 were read again."""


class HeldDay(NamedTuple):
    """A meter's day that its home's connection cannot have carried, or that has too long intervals."""

    home: str
    start_s: int
    meter: str
    reading: Reading


class UnreadFile(NamedTuple):
    """A file with readings that could not be read, and the time span that they may cover.

    Without a `home`, the whole file was refused, and `file` is its name in the inbox's folder `refused`.
    """

    home: str
    file: str
    start_s: int
    end_s: int


class HeldRecords(RecordsPart):
    """The part of `Records` with the readings that wait for a clerk."""

    def held_days(self, start_s: int = 0, end_s: int = 2**40, source: Source = Source.HELD) -> list[HeldDay]:
        """Return the held days that begin in a time span, by home and day."""
        day_s = set_aside.c.day_start_s
        asked = select(set_aside).filter_by(source=source.value).where(day_s >= start_s, day_s < end_s)
        rows = self._database.rows(asked.order_by(set_aside.c.home, day_s, set_aside.c.meter))
        return [
            HeldDay(row.home, row.day_start_s, row.meter, msgspec.json.decode(row.reading, type=Reading))
            for row in rows
        ]

    def unread_files(self) -> list[UnreadFile]:
        """Return the files with readings that could not be read, by home."""
        asked = select(unread_files).order_by(*unread_files.primary_key)
        return [UnreadFile._make(row) for row in self._database.rows(asked)]

    def put_unread_files(self, files: Iterable[UnreadFile]) -> None:
        """Store that some files have readings which could not be read."""
        self._put(unread_files, [each._asdict() for each in files])

    def delete_unread_file(self, unread: UnreadFile) -> None:
        """Stop waiting for the readings of a file."""
        with self._database.writing() as connection:
            connection.execute(delete(unread_files).filter_by(**unread._asdict()))

    def has_checked_notes(self) -> bool:
        """Tell whether the files that earlier releases have left out were read again."""
        return bool(self._database.rows(select(seen_in_files).filter_by(**_NOTES_CHECKED)))

    def mark_notes_checked(self) -> None:
        """Store that the files which earlier releases have left out were read again."""
        self._put(seen_in_files, [{**_NOTES_CHECKED, "cells": b"true"}])
