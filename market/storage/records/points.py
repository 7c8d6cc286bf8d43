"""The records of a market that bills by the official split: metering points, values and statements."""

import zlib
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from datetime import date
from decimal import Decimal
from typing import Final, NamedTuple

import msgspec
import numpy as np
from sqlalchemy import Connection, delete, select

from chaincode.api.records import decode, encode, split_party
from market.billing.bills.split_statement import SplitStatement
from market.local_time import Ints
from market.meter_files.splits.points import PointDirection
from market.storage.records.part import RecordsPart
from market.storage.records.tables import (
    metering_points,
    note_new_readings,
    point_communities,
    point_values,
    put_rows,
    split_statements,
    split_tariffs,
    surplus_counts,
)
from market.tariffs.tariff import Tariff

PointKey = tuple[str, PointDirection]
"""A metering point's ID and direction; Swiss points have one ID for both."""

MonthKey = tuple[int, PointKey]
"""A month's first second, and a metering point."""

UNKNOWN_MILLI_WH: Final = -1

WITH_MEASURED_TIMES: Final = b"\x02"
"""Begins the stored form of `PointValues`. Without it, the form lacks the last row; zlib never begins so."""

ROUNDING_MILLI_WH: Final = 1_000
"""Difference in a slot, for each metering point, that counts as rounding."""


class MeteringPoint(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """A member's metering point from its first to its last day.

    Its `tariff` goes before its member's, and `cents_per_kwh` before the price of either.
    """

    point: str
    direction: PointDirection
    since: date
    until: date | None = None
    cents_per_kwh: Decimal | None = None
    tariff: str = ""

    @property
    def key(self) -> PointKey:
        """The key of its values."""
        return self.point, self.direction

    def overlaps(self, other: "MeteringPoint") -> bool:
        """Tell whether both are the same metering point on some day."""
        last = min(self.until or date.max, other.until or date.max)
        return self.key == other.key and max(self.since, other.since) <= last


class PointValues(NamedTuple):
    """A metering point's month, (T,) each.

    Attributes
    ----------
    shared_milli_wh, quality : what it got from the community or gave to it, and the `Quality` of that
    measured_milli_wh : all that its meter has counted; `UNKNOWN_MILLI_WH` if no file has said so
    participating_milli_wh : that, times the participation factor
    created_s : when the file with the slot's value was made, or else imported
    measured_created_s : the same for the measured energy, which may come in a file of its own
    """

    shared_milli_wh: Ints
    quality: Ints
    measured_milli_wh: Ints
    participating_milli_wh: Ints
    created_s: Ints
    measured_created_s: Ints

    @classmethod
    def blank(cls, slots: int) -> "PointValues":
        """Return a month in which all values are missing."""
        blank = cls(*np.zeros((len(cls._fields), slots), dtype=np.int64))
        blank.measured_milli_wh[:] = blank.participating_milli_wh[:] = UNKNOWN_MILLI_WH
        return blank

    @classmethod
    def unpack(cls, packed: bytes) -> "PointValues":
        """Read the stored form."""
        numbers = np.frombuffer(zlib.decompress(packed.removeprefix(WITH_MEASURED_TIMES)), dtype="<i8")
        if packed.startswith(WITH_MEASURED_TIMES):
            return cls(*numbers.reshape(len(cls._fields), -1))
        rows = list(numbers.reshape(len(cls._fields) - 1, -1))
        return cls(*[*rows, rows[-1]])

    def pack(self) -> bytes:
        """Return the stored form."""
        return WITH_MEASURED_TIMES + zlib.compress(np.array(self, dtype="<i8").tobytes(), level=1)

    def surplus(self) -> Ints:
        """Return two rows of 0 or 1 by slot: the producer's surplus is known, and it is above zero."""
        is_known = (self.quality > 0) & (self.participating_milli_wh != UNKNOWN_MILLI_WH)
        is_left = self.participating_milli_wh - self.shared_milli_wh > ROUNDING_MILLI_WH
        return np.array([is_known, is_known & is_left], dtype=np.int64)


class PointRecords(RecordsPart):
    """The part of `Records` behind bills by the official split; a month is given by its first second."""

    def points(self) -> dict[str, list[MeteringPoint]]:
        """Return the metering points of each member."""
        with self._database.reading() as connection:
            return read_points(connection)

    def points_of(self, home: str) -> list[MeteringPoint]:
        """Return one member's metering points."""
        rows = self._database.rows(select(metering_points).filter_by(home=home))
        return msgspec.json.decode(rows[0].points, type=list[MeteringPoint]) if rows else []

    def value_months(self) -> list[int]:
        """Return the months of which any metering point has values, in order."""
        asked = select(point_values.c.month_start_s).distinct()
        return sorted(row[0] for row in self._database.rows(asked))

    def point_values(
        self, month_start_s: int, points: Collection[str] | None = None
    ) -> Iterator[tuple[PointKey, PointValues]]:
        """Yield a month's values of some metering points, or else of all, even those that no member has."""
        asked = select(point_values).filter_by(month_start_s=month_start_s)
        asked = asked if points is None else asked.where(point_values.c.point.in_(sorted(points)))
        for row in self._database.rows(asked):
            yield (row.point, PointDirection(row.direction)), PointValues.unpack(row.curves)

    def communities(self) -> dict[MonthKey, str]:
        """Return the communities' IDs, one on each line, that the files of a point's month have named."""
        rows = self._database.rows(select(point_communities))
        return {(it.month_start_s, (it.point, PointDirection(it.direction))): it.community for it in rows}

    def surplus_counts(self, month_start_s: int) -> Ints | None:
        """Return the sum of all producers' `PointValues.surplus`; imports keep it, so pages need no scan."""
        with self._database.reading() as connection:
            return _read_surplus(connection, month_start_s)

    def change_values(
        self,
        changes: Iterable[tuple[int, PointKey, Callable[[PointValues | None], PointValues]]],
        communities: Mapping[MonthKey, str] | None = None,
    ) -> None:
        """Replace the values of months and metering points by functions of them, in one transaction.

        `communities` has the IDs to store with some of them; an empty one removes the stored ID.
        """
        added: dict[int, Ints] = {}
        changed_months = set[int]()
        with self._database.writing() as connection:
            for month_start_s, (point, direction), change in changes:
                row = {"month_start_s": month_start_s, "point": point, "direction": direction.value}
                stored = connection.scalar(select(point_values.c.curves).filter_by(**row))
                after = change(before := None if stored is None else PointValues.unpack(stored))
                if after.created_s.any() or after.measured_created_s.any():  # also if all are cancelled
                    packed = after.pack()
                    put_rows(connection, point_values, [row | {"curves": packed}])
                    changed_months.update([month_start_s] if packed != stored else [])
                    community = (communities or {}).get((month_start_s, (point, direction)))
                    if community:
                        put_rows(connection, point_communities, [row | {"community": community}])
                    elif community is not None:
                        connection.execute(delete(point_communities).filter_by(**row))
                    if direction is PointDirection.GENERATION:
                        more = after.surplus() - (0 if before is None else before.surplus())
                        added[month_start_s] = more + added.get(month_start_s, 0)
            for month_start_s in changed_months:
                note_new_readings(connection, month_start_s)
            for month_start_s, more in added.items():
                known = _read_surplus(connection, month_start_s)
                counts = zlib.compress((more if known is None else more + known).astype("<i8").tobytes())
                put_rows(connection, surplus_counts, [{"month_start_s": month_start_s, "counts": counts}])

    def split_tariff(self, month_start_s: int) -> Tariff | None:
        """Return the tariff by which a month was first billed, with the corrections since."""
        rows = self._database.rows(select(split_tariffs).filter_by(month_start_s=month_start_s))
        return msgspec.json.decode(rows[0].tariff, type=Tariff) if rows else None

    def put_split_tariffs(self, tariffs: Mapping[int, Tariff]) -> None:
        """Replace the tariffs of billed months, which are given by their start, in one transaction."""
        rows = [
            {"month_start_s": at_s, "tariff": msgspec.json.encode(each)} for at_s, each in tariffs.items()
        ]
        with self._database.writing() as connection:
            put_rows(connection, split_tariffs, rows)

    def split_statement(self, home: str, month_start_s: int, digest: str) -> SplitStatement | None:
        """Return the statement behind a bill."""
        key = {"home": home, "month_start_s": month_start_s, "digest": digest}
        rows = self._database.rows(select(split_statements).filter_by(**key))
        return decode(zlib.decompress(rows[0].statement), SplitStatement) if rows else None

    def stated_months(self, home: str) -> list[int]:
        """Return the months of which a member has statements, in order."""
        asked = select(split_statements.c.month_start_s).filter_by(home=home).distinct()
        return sorted(row[0] for row in self._database.rows(asked))

    def put_split_statements(
        self, month_start_s: int, tariff: Tariff, statements: Mapping[str, SplitStatement]
    ) -> None:
        """Store a month's tariff, and statements by their hashes; call this before they go to the ledger."""
        month = {"month_start_s": month_start_s}
        rows = [
            {
                "home": split_party(each.party_id)[1],
                "digest": digest,
                "statement": zlib.compress(encode(each), level=1),
                **month,
            }
            for digest, each in statements.items()
        ]
        with self._database.writing() as connection:
            put_rows(connection, split_tariffs, [month | {"tariff": msgspec.json.encode(tariff)}])
            put_rows(connection, split_statements, rows)


def _read_surplus(connection: Connection, month_start_s: int) -> Ints | None:
    packed = connection.scalar(select(surplus_counts.c.counts).filter_by(month_start_s=month_start_s))
    return None if packed is None else np.frombuffer(zlib.decompress(packed), dtype="<i8").reshape(2, -1)


def read_points(connection: Connection) -> dict[str, list[MeteringPoint]]:
    """Return the metering points of each member."""
    rows = connection.execute(select(metering_points).order_by(metering_points.c.home))
    return {row.home: msgspec.json.decode(row.points, type=list[MeteringPoint]) for row in rows}


def put_points(connection: Connection, points: Mapping[str, Sequence[MeteringPoint]]) -> None:
    """Replace all metering points of some members."""
    rows = [{"home": home, "points": msgspec.json.encode(own)} for home, own in points.items()]
    put_rows(connection, metering_points, rows)


def erase_values(connection: Connection, home: str) -> None:
    """Delete the values of a member's metering points, but for those that another member has, or had."""
    points = read_points(connection)
    own = {each.point for each in points.pop(home, ())}
    own -= {each.point for others in points.values() for each in others}
    for table in (point_values, point_communities):
        connection.execute(delete(table).where(table.c.point.in_(sorted(own))))
