"""The log of visits: when staff or an auditor opened a home's pages."""

from typing import Final

import msgspec
from sqlalchemy import bindparam, delete, insert, select

from market.users.database import visits
from wattloom import DAY_S, databases

KEPT_S: Final = 366 * DAY_S
TOGETHER_S: Final = 900
"""Requests within this time count as one visit, because an open page reloads itself, s."""


class Visit(msgspec.Struct, frozen=True, kw_only=True):
    """A visit to a part of a home's pages: today, market, money, home, data, ledger, or customer."""

    home: str
    at_s: int
    visitor: str
    role: str
    part: str


_KEY: Final = ("home", "quarter_s", "visitor", "part")
_KNOWN: Final = select(visits.c.at_s).where(*(visits.c[name] == bindparam(name) for name in _KEY))


class Visits:
    """The table of visits."""

    def __init__(self, database: databases.Database) -> None:
        self._database = database

    def note(self, *made: Visit) -> None:
        """Store visits, and delete those older than a year."""
        rows = [
            msgspec.structs.asdict(each) | {"quarter_s": each.at_s - each.at_s % TOGETHER_S} for each in made
        ]
        if all(self._database.rows(_KNOWN, **row) for row in rows):
            return
        with self._database.writing() as connection:
            connection.execute(delete(visits).where(visits.c.at_s < made[0].at_s - KEPT_S))
            if new := [row for row in rows if connection.execute(_KNOWN, row).first() is None]:
                connection.execute(insert(visits), new)

    def newest(self, *, home: str | None = None, most: int | None = None) -> list[Visit]:
        """Return the visits to a home, or to all homes, the last first."""
        found = select(*(visits.c[name] for name in Visit.__struct_fields__))
        found = found if home is None else found.where(visits.c.home == home)
        rows = self._database.rows(found.order_by(visits.c.at_s.desc(), *visits.primary_key).limit(most))
        return [Visit(**row._asdict()) for row in rows]
