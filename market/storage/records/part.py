"""The base class of the parts of `Records`."""

from collections.abc import Collection, Iterable, Mapping, Sequence
from itertools import islice
from typing import Any, Final

from sqlalchemy import Executable, Table

from market.storage.records.tables import put_rows
from wattloom import databases

NAMES_AT_ONCE: Final = 500
"""Largest number of homes in one SQL statement; databases limit the number of parameters."""


class RecordsPart:
    """Reads and writes the tables of one subject."""

    def __init__(self, database: databases.Database) -> None:
        self._database = database

    def _rows_of(
        self, homes: Collection[str], asked: Executable, values: Mapping[str, object]
    ) -> Iterable[Sequence[Any]]:
        """Run an SQL query for `homes` in batches of `NAMES_AT_ONCE`, and yield its rows."""
        names = iter(homes)
        while some := list(islice(names, NAMES_AT_ONCE)):
            yield from self._database.rows(asked, homes=some, **values)

    def _put(self, table: Table, rows: Sequence[Mapping[str, object]]) -> None:
        """Insert or replace rows, in one transaction."""
        if rows:
            with self._database.writing() as connection:
                put_rows(connection, table, rows)
