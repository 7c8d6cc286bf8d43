"""Queries on the read model, for pages and commands.

Times are Unix seconds; `until_s` is exclusive. Records and their units: `market.read_model.records`.
"""

import zlib
from collections import Counter, defaultdict
from collections.abc import Mapping, Sequence
from functools import lru_cache
from operator import add
from typing import Any, Final, TypeVar

from msgspec import convert
from sqlalchemy import (
    BigInteger,
    Column,
    ColumnElement,
    ScalarSelect,
    Select,
    Table,
    bindparam,
    cast,
    func,
    literal,
    or_,
    select,
)

from chaincode.api import Int64Array, Record
from chaincode.metering import records as metering
from chaincode.metering.firm_trades import QUARTER_S, days_of, flows
from chaincode.metering.records import Period, Sums
from market.read_model import database as tables
from market.read_model.database import ViewDatabase, generations
from market.read_model.records import (
    AccountMovement,
    AgentRecord,
    BillBasis,
    BillRecord,
    BookRecord,
    DayTotals,
    HomeRecord,
    MovementKind,
    OrderLevel,
    SessionRecord,
    Trades,
    TradesBySource,
    TradeSource,
    ViewPosition,
)
from market.read_model.search import Search
from network.client import ReleaseTooOld, read_result, whole
from wattloom import DAY_S

R = TypeVar("R", bound=Record)
Values = Mapping[str, Any]

_SERVED: Final = select(generations.c.number).where(generations.c.is_served).scalar_subquery()


def _rows(table: Table, *where: ColumnElement[bool], start: Column[int] | None = None) -> Select[Any]:
    """Return a query of the served rows; with `start`, of those that begin in a time range."""
    within = () if start is None else (start >= bindparam("from_s"), start < bindparam("until_s"))
    return select(table).where(table.c.generation == _SERVED, *where, *within).order_by(*table.primary_key)


def _of_home(table: Table) -> ColumnElement[bool]:
    return table.c.party_id == bindparam("party_id")


def _total(column: Column[int]) -> ColumnElement[int]:
    """Return a column's sum as an integer: PostgreSQL's own is a decimal number."""
    return cast(func.coalesce(func.sum(column), 0), BigInteger)


def _sum_within_period(table: Table, column: Column[int]) -> ScalarSelect[Any]:
    period, start = tables.periods.c, table.c.slot_start_s
    total = select(_total(column)).where(
        table.c.generation == _SERVED, start >= period.slot_start_s, start < period.end_s
    )
    return total.correlate(tables.periods).scalar_subquery()


# Statements are built once: building one takes longer than running it.
_IS_HOME: Final = tables.homes.c.registered_height.is_not(None)
_HOMES: Final = _rows(tables.homes, _IS_HOME)
_HOME: Final = _rows(tables.homes, _IS_HOME, _of_home(tables.homes))
_AGENTS: Final = _rows(tables.agents, _of_home(tables.agents))
_MANDATES_ENDING: Final = (
    select(tables.agents.c.party_id, func.max(tables.agents.c.until_s).label("until_s"))
    .where(tables.agents.c.generation == _SERVED)
    .group_by(tables.agents.c.party_id)
    .having(func.max(tables.agents.c.until_s) < bindparam("before_s"))
)
_SESSIONS: Final = _rows(tables.sessions, start=tables.sessions.c.slot_start_s)
_BOOKS: Final = _rows(tables.books, start=tables.books.c.slot_start_s)
_LEVEL: Final = tables.orders.c.price_nano_per_wh, tables.orders.c.side
_ORDER_LEVELS: Final = (
    select(*_LEVEL, func.count().label("orders"), _total(tables.orders.c.energy_wh).label("energy_wh"))
    .where(
        tables.orders.c.generation == _SERVED,
        tables.orders.c.slot_start_s == bindparam("slot_start_s"),
        tables.orders.c.market_id == bindparam("market_id"),
    )
    .group_by(*_LEVEL)
    .order_by(*_LEVEL)
)
_TRADES: Final = _rows(
    tables.trades,
    tables.trades.c.day.in_(bindparam("days", expanding=True)),
    tables.trades.c.source.in_([literal(source.value) for source in TradeSource]),
    _of_home(tables.trades),
)
_ALL_ORDER_TRADES: Final = _rows(
    tables.trades,
    tables.trades.c.day.in_(bindparam("days", expanding=True)),
    tables.trades.c.source == TradeSource.ORDERS.value,
).with_only_columns(tables.trades.c.party_id, tables.trades.c.day, tables.trades.c.energy_wh)
_BILLS: Final = _rows(tables.bills, _of_home(tables.bills), start=tables.bills.c.slot_start_s)
_LAST_BILL: Final = (
    _BILLS.order_by(None).order_by(*(each.desc() for each in tables.bills.primary_key)).limit(1)
)
_BASIS: Final = _rows(
    tables.bases,
    tables.bases.c.slot_start_s == bindparam("slot_start_s"),
    tables.bases.c.version.in_([0, bindparam("version")]),
)
_BASES: Final = _rows(tables.bases, start=tables.bases.c.slot_start_s)
_SUMS: Final = _rows(tables.bases, tables.bases.c.version > 0, start=tables.bases.c.slot_start_s)
_MOVEMENTS: Final = _rows(tables.movements, _of_home(tables.movements), start=tables.movements.c.at_s)
_MOVEMENTS_OF_KIND: Final = _MOVEMENTS.where(tables.movements.c.kind == bindparam("of_kind"))
_BALANCE: Final = select(_total(tables.movements.c.amount_nano).label("nano")).where(
    tables.movements.c.generation == _SERVED, _of_home(tables.movements)
)
_TOTALS: Final = _rows(tables.periods, start=tables.periods.c.slot_start_s).add_columns(
    _sum_within_period(tables.sessions, tables.sessions.c.traded_wh).label("session_wh"),
    _sum_within_period(tables.books, tables.books.c.volume_wh).label("orders_wh"),
)
_STANDING: Final = select(generations).order_by(generations.c.is_served.desc(), generations.c.height.desc())

_BILLED_SOURCES: Final = TradeSource.SESSION, TradeSource.ORDERS, TradeSource.PREPAID
_NO_TRADES: Final[Values] = {"energy_wh": (), "paid_nano": ()}


def _record(kind: type[R], row: Values) -> R:
    """Convert a row to the record with the same field names; a `Fact` is read from three columns."""
    fields = kind.__struct_fields__
    return convert({name: row[name] if name in row else _fact(row, name) for name in fields}, kind)


def _fact(row: Values, name: str) -> Values | None:
    height = row[f"{name}_height"]
    if height is None:
        return None
    return {
        "height": abs(height),
        "at_s": row[f"{name}_s"],
        "tx_id": row[f"{name}_tx"],
        "is_before_move": height < 0,
    }


@lru_cache(64)
def _basis(period: bytes, sums: bytes) -> BillBasis | None:
    """Decompress and decode a period and its sums; None if they have fields of a later release."""
    try:
        return BillBasis(
            read_result(zlib.decompress(period), whole(Period)),
            read_result(zlib.decompress(sums), whole(Sums)),
        )
    except ReleaseTooOld:
        return None


class Views:
    """Queries on the read model; an unknown subject gives an empty list or None."""

    def __init__(self, database: ViewDatabase) -> None:
        self.database: Final = database
        self.search: Final = Search(database)

    def standing(self) -> ViewPosition | None:
        """Return the ledger position that the read model has reached; None before its first start."""
        found = self._ask(_STANDING)
        if not found:
            return None
        served, *others = found
        rebuilt_height = others[0]["height"] if others else None
        return ViewPosition(height=served["height"], time_s=served["time_s"], rebuilt_height=rebuilt_height)

    def homes(self) -> list[HomeRecord]:
        """Return the organisation's homes, including those that have moved out."""
        return self._all(HomeRecord, _HOMES)

    def home(self, party_id: str) -> HomeRecord | None:
        """Return a home; None if the organisation has no such home."""
        return next(iter(self._all(HomeRecord, _HOME, party_id=party_id)), None)

    def agents(self, party_id: str) -> list[AgentRecord]:
        """Return the keys that may trade for a home, including expired ones."""
        return self._all(AgentRecord, _AGENTS, party_id=party_id)

    def mandates_ending(self, before_s: int) -> dict[str, int]:
        """Return when each home's last agent key expires, for the homes where that is before a time."""
        return {row["party_id"]: row["until_s"] for row in self._ask(_MANDATES_ENDING, before_s=before_s)}

    def sessions(self, from_s: int, until_s: int) -> list[SessionRecord]:
        """Return the sessions whose delivery begins in a time range."""
        return self._all(SessionRecord, _SESSIONS, from_s=from_s, until_s=until_s)

    def books(self, from_s: int, until_s: int) -> list[BookRecord]:
        """Return the matched books of the slots that begin in a time range."""
        return self._all(BookRecord, _BOOKS, from_s=from_s, until_s=until_s)

    def order_levels(self, market_id: str, slot_start_s: int) -> list[OrderLevel]:
        """Return a slot's orders summed by side and price, the lowest price first; kept for eight days."""
        return self._all(OrderLevel, _ORDER_LEVELS, market_id=market_id, slot_start_s=slot_start_s)

    def trades(self, party_id: str, slots: range) -> TradesBySource:
        """Return a home's firm trades in slots, whose step is their length in seconds; without any: zeros."""
        found = self._trades(party_id, slots)
        return TradesBySource(session=found[TradeSource.SESSION], orders=found[TradeSource.ORDERS])

    def count_trading_homes(self, slots: range) -> int:
        """Return how many of the organisation's homes have traded by orders or requests in some slots."""
        parties = set()
        for row in self._ask(_ALL_ORDER_TRADES, days=days_of(slots)):
            first = max(slots.start - row["day"] * DAY_S, 0) // QUARTER_S
            end = (slots.stop - row["day"] * DAY_S) // QUARTER_S
            if any(row["energy_wh"][first:end]):
                parties.add(row["party_id"])
        return len(parties)

    def count_sides(self, slots: range) -> Counter[tuple[int, int]]:
        """Count the homes that have traded by orders or requests, by slot index and side; 1 buys."""
        days = days_of(slots)
        by_home = defaultdict[str, dict[int, Int64Array]](dict)
        for row in self._ask(_ALL_ORDER_TRADES, days=days):
            by_home[row["party_id"]][row["day"]] = Int64Array(row["energy_wh"])
        counts = Counter[tuple[int, int]]()
        for by_day in by_home.values():
            energy_wh = flows([by_day.get(day, Int64Array(())) for day in days], days, slots)
            counts.update((place, 1 if wh > 0 else -1) for place, wh in enumerate(energy_wh) if wh)
        return counts

    def request_trades(self, party_id: str, slots: range) -> Trades:
        """Return the part of a home's trades by orders that comes from requests and their offers."""
        return self._trades(party_id, slots, [TradeSource.REQUESTS])[TradeSource.REQUESTS]

    def offer_trades(self, party_id: str, slots: range) -> Trades:
        """Return the part of `request_trades` that the home has sold by its offers."""
        return self._trades(party_id, slots, [TradeSource.OFFERS])[TradeSource.OFFERS]

    def firm_trades(self, party_id: str, slots: range) -> metering.Trades:
        """Return all firm trades of a home in slots, as its bills count them."""
        found = self._trades(party_id, slots)
        session, orders, prepaid = (found[each] for each in _BILLED_SOURCES)
        return metering.Trades(
            energy_wh=Int64Array(map(add, session.energy_wh, orders.energy_wh)),
            paid_nano=Int64Array(map(add, session.paid_nano, orders.paid_nano)),
            grid_wh=Int64Array(prepaid.energy_wh),
            prepaid_nano=Int64Array(prepaid.paid_nano),
        )

    def _trades(
        self, party_id: str, slots: range, sources: Sequence[TradeSource] = _BILLED_SOURCES
    ) -> dict[TradeSource, Trades]:
        days = days_of(slots)
        rows = {(row["source"], row["day"]): row for row in self._ask(_TRADES, party_id=party_id, days=days)}

        def trades(source: TradeSource) -> Trades:
            of_days = [rows.get((source.value, day), _NO_TRADES) for day in days]
            energy, paid = ([Int64Array(row[name]) for row in of_days] for name in _NO_TRADES)
            return Trades(
                energy_wh=tuple(flows(energy, days, slots)), paid_nano=tuple(flows(paid, days, slots))
            )

        return {source: trades(source) for source in sources}

    def bills(self, party_id: str, from_s: int, until_s: int) -> list[BillRecord]:
        """Return a home's bills, each in its latest version, for periods that begin in a time range."""
        versions = self._all(BillRecord, _BILLS, party_id=party_id, from_s=from_s, until_s=until_s)
        return list({bill.slot_start_s: bill for bill in versions}.values())

    def last_bill(self, party_id: str, from_s: int, until_s: int) -> BillRecord | None:
        """Return a home's latest bill among the periods that begin in a time range, or None."""
        return next(
            iter(self._all(BillRecord, _LAST_BILL, party_id=party_id, from_s=from_s, until_s=until_s)), None
        )

    def bill_versions(self, party_id: str, slot_start_s: int) -> list[BillRecord]:
        """Return all versions of a home's bill for the period that begins then."""
        return self._all(BillRecord, _BILLS, party_id=party_id, from_s=slot_start_s, until_s=slot_start_s + 1)

    def basis(self, bill: BillRecord) -> BillBasis | None:
        """Return the period and sums behind a bill; None during a rebuild, or if this release is too old."""
        found = self._ask(_BASIS, slot_start_s=bill.slot_start_s, version=bill.sums)
        return _basis(*(row["record"] for row in found)) if len(found) == 2 else None

    def bases(self, bills: Sequence[BillRecord]) -> list[BillBasis | None]:
        """Return the `basis` of each of some bills, which are in order of time, with one query."""
        rows = self._ask(_BASES, from_s=bills[0].slot_start_s, until_s=bills[-1].slot_start_s + 1)
        records = {(row["slot_start_s"], row["version"]): row["record"] for row in rows}
        pairs = (
            (records.get((bill.slot_start_s, 0)), records.get((bill.slot_start_s, bill.sums)))
            for bill in bills
        )
        return [_basis(period, sums) if period and sums else None for period, sums in pairs]

    def period(self, slot_start_s: int) -> Period | None:
        """Return the metering period that begins then."""
        found = self._ask(_BASIS, slot_start_s=slot_start_s, version=0)
        return read_result(zlib.decompress(found[0]["record"]), Period) if found else None

    def latest_sums(self, from_s: int, until_s: int) -> list[Sums]:
        """Return the community's sums, each in its latest version, for periods that begin in a time range."""
        return list(self.sums_by_start(from_s, until_s).values())

    def sums_by_start(self, from_s: int, until_s: int) -> dict[int, Sums]:
        """Return the same sums as `latest_sums`, keyed by the start of their period."""
        latest = {row["slot_start_s"]: row for row in self._ask(_SUMS, from_s=from_s, until_s=until_s)}
        return {start_s: read_result(zlib.decompress(row["record"]), Sums) for start_s, row in latest.items()}

    def own_versions(self, party_id: str, from_s: int, until_s: int) -> dict[int, int]:
        """Return the version of the sums that each of a home's bills names, by the start of its period."""
        return {bill.slot_start_s: bill.sums for bill in self.bills(party_id, from_s, until_s)}

    def sums_for_home(self, versions: Mapping[int, int], from_s: int, until_s: int) -> dict[int, Sums]:
        """Return the sums that a home may learn, by start: its `own_versions`, or else the first ones."""
        rows = self._ask(_SUMS, from_s=from_s, until_s=until_s)
        own = (row for row in rows if row["version"] == versions.get(row["slot_start_s"], 1))
        return {row["slot_start_s"]: read_result(zlib.decompress(row["record"]), Sums) for row in own}

    def balance_nano(self, party_id: str, kinds: Sequence[MovementKind] = ()) -> int:
        """Return the sum of a home's movements, or of those of some kinds; negative: owed to its utility."""
        asked = _BALANCE.where(tables.movements.c.kind.in_(kinds)) if kinds else _BALANCE
        [balance] = self._ask(asked, party_id=party_id)
        return int(balance["nano"])

    def movements(
        self, party_id: str, from_s: int, until_s: int, kind: MovementKind | None = None
    ) -> list[AccountMovement]:
        """Return the movements of a home's account in a time range, or only those of one kind."""
        asked = {"party_id": party_id, "from_s": from_s, "until_s": until_s}
        if kind is None:
            return self._all(AccountMovement, _MOVEMENTS, **asked)
        return self._all(AccountMovement, _MOVEMENTS_OF_KIND, **asked, of_kind=kind.value)

    def payments(
        self, prefixes: Sequence[str], parties: Sequence[str] | None = None
    ) -> list[tuple[str, AccountMovement]]:
        """Return what was paid in or out under references with some prefixes, by time, with its party."""
        moved = tables.movements.c
        is_payment = moved.kind.in_([MovementKind.PAID_IN.value, MovementKind.PAID_OUT.value])
        asked = _rows(tables.movements, is_payment, or_(*map(moved.subject.startswith, prefixes)))
        if parties is not None:
            asked = asked.where(moved.party_id.in_(parties))
        rows = sorted(self._ask(asked), key=lambda row: (row["at_s"], abs(row["moved_height"])))
        return [(row["party_id"], _record(AccountMovement, row)) for row in rows]

    def totals(self, from_s: int, until_s: int) -> list[DayTotals]:
        """Return the community's totals of the metering periods that begin in a time range."""
        return self._all(DayTotals, _TOTALS, from_s=from_s, until_s=until_s)

    def _all(self, kind: type[R], question: Select[Any], **values: object) -> list[R]:
        return [_record(kind, row) for row in self._ask(question, **values)]

    def _ask(self, question: Select[Any], **values: object) -> list[Values]:
        """Return rows as dictionaries, which are read several times faster than SQLAlchemy's rows."""
        rows = self.database.rows(question, **values)
        names = rows[0]._fields if rows else ()
        return [dict(zip(names, row, strict=True)) for row in rows]
