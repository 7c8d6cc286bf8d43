"""The tables of a hold node's database. Each change of a table needs a migration in `migrations/versions`."""

from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager
from functools import cached_property
from pathlib import Path
from typing import Final

from msgspec import to_builtins
from sqlalchemy import (
    BigInteger,
    Boolean,
    Column,
    ColumnElement,
    Connection,
    Index,
    Integer,
    LargeBinary,
    MetaData,
    String,
    Table,
    Text,
    bindparam,
    delete,
    func,
    insert,
    inspect,
    not_,
    or_,
    select,
    true,
    update,
)

from chaincode.api.records import decode, encode
from chaincode.escrow.records import Held, Paid, PurseRef
from market.holds.declarations import PrivateTrade, TradeSide
from market.holds.errors import DeclarationRefused
from market.holds.rule import BookEntry
from wattloom import databases

MIGRATIONS: Final = Path(__file__).parent / "migrations"

BEFORE_ANNOUNCEMENTS: Final = "0003"
"""The schema revision of release 0.2.0. A market must be able to read it too, because only the hold node
migrates its database.
"""

metadata = MetaData(naming_convention=databases.NAMING)

holds = Table(
    "holds",
    metadata,
    Column("purse", String(130), primary_key=True),
    Column("number", Integer, primary_key=True, autoincrement=False),
    Column("term", BigInteger, nullable=False),
    Column("held", LargeBinary, nullable=False),  # canonical JSON of escrow.Held
    Column("amount_nano", BigInteger, nullable=False),
    Column("expires_at_s", BigInteger, nullable=False),
    Column("commitment_id", String(64), nullable=False),
    Column("certified", Boolean, nullable=False),  # it has votes
    Column("leaf", BigInteger),  # place in the tree whose root is on the ledger, see `roots`
    Index(None, "leaf", "certified"),
)
"""The commitments that the node has signed or knows to be certified. Certified ones include their votes."""

trades = Table(
    "trades",
    metadata,
    Column("commitment_id", String(64), primary_key=True),
    Column("purse", String(130), primary_key=True),  # of the home that has declared it
    Column("party_id", String(130), nullable=False),
    Column("partner", String(64), nullable=False),  # organisation of the other side
    Column("term", BigInteger, nullable=False),
    Column("energy_wh", BigInteger, nullable=False),
    Column("starts_at_s", BigInteger, nullable=False),
    Column("ends_at_s", BigInteger, nullable=False),
    Column("agreed", Boolean, nullable=False),  # with the partner, if that is another organisation
    Column("price_nano_per_wh", BigInteger),
    # False while the sale is only announced; `energy_wh` is then the full energy of the deal.
    Column("paid", Boolean, nullable=False, server_default=true()),
)
"""The private trades that the organisation's homes have declared: `declarations.PrivateTrade`."""

orders = Table(
    "orders",
    metadata,
    Column("order_id", String(64), primary_key=True),
    Column("term", BigInteger, nullable=False),
    Column("made_at_s", BigInteger, nullable=False),
    Column("request", LargeBinary, nullable=False),  # canonical JSON of escrow.RestoreOrder
)
"""The orders of purses that the organisation has signed, see `lost_orders`."""

withdrawals = Table(
    "withdrawals",
    metadata,
    Column("purse", String(130), primary_key=True),
    Column("number", Integer, primary_key=True, autoincrement=False),  # 0 for a reclaim
    Column("made_at_s", BigInteger, nullable=False),
    Column("request", LargeBinary, nullable=False),  # canonical JSON of escrow.RestoreWithdrawal
)
"""The withdrawals from purses into accounts that the node has relayed; see `lost_withdrawals`."""

wallets = Table(
    "wallets",
    metadata,
    Column("party_id", String(130), primary_key=True),
    Column("agent_id", String(64), primary_key=True),
    Column("sealed", LargeBinary, nullable=False),
)
"""The secrets of hosted wallets, encrypted so that only their market can read them; see
`market.service.wallet_copies`.
"""

homes = Table(
    "homes",
    metadata,
    Column("party_id", String(130), primary_key=True),
    Column("meter", Text, nullable=False),
)
"""The homes' names and meters, if a market runs its own ledger; see `market.office.homes.home_copies`."""

# Statements are built once: building one takes as long as running it.
_ENTRIES: Final = select(
    holds.c.number, holds.c.amount_nano, holds.c.expires_at_s, holds.c.commitment_id, holds.c.certified
).where(holds.c.purse == bindparam("purse"))
_ALL: Final = select(holds.c.held).where(holds.c.purse == bindparam("purse")).order_by(holds.c.number)
_ONE: Final = select(holds.c.held).where(
    holds.c.purse == bindparam("purse"), holds.c.number == bindparam("number")
)
_ADD: Final = insert(holds)
_CERTIFY: Final = (
    update(holds)
    .where(holds.c.purse == bindparam("of_purse"), holds.c.number == bindparam("of_number"))
    .values(
        {
            name: bindparam(name)
            for name in ("held", "amount_nano", "expires_at_s", "commitment_id", "certified")
        }
    )
)


class SqlBook:
    """A hold node's commitments, accessed within one database transaction; see `rule.CommitmentBook`."""

    def __init__(self, connection: Connection) -> None:
        self._connection = connection

    def entries(self, purse: str) -> dict[int, BookEntry]:
        """Return a purse's entries by number."""
        return {row[0]: BookEntry(*row) for row in self._connection.execute(_ENTRIES, {"purse": purse})}

    def find(self, purse: str, number: int) -> Held:
        """Return the stored commitment with this purse and number, which must exist."""
        found = self._connection.execute(_ONE, {"purse": purse, "number": number}).scalar_one()
        return decode(found, Held)

    def add(self, held: Held, commitment_id: str) -> None:
        """Store a commitment whose number the purse has not used yet."""
        commitment = held.commitment
        named = {"purse": commitment.purse, "number": commitment.number, "term": commitment.term}
        self._connection.execute(_ADD, named | _values(held, commitment_id))

    def certify(self, held: Held, commitment_id: str) -> None:
        """Replace the stored commitment of this number with the certified one, including its votes."""
        named = {"of_purse": held.commitment.purse, "of_number": held.commitment.number}
        self._connection.execute(_CERTIFY, named | _values(held, commitment_id))


def _values(held: Held, commitment_id: str) -> dict[str, object]:
    return {
        "held": encode(held),
        "amount_nano": held.commitment.amount_nano,
        "expires_at_s": held.commitment.expires_at_s,
        "commitment_id": commitment_id,
        "certified": bool(held.votes),
    }


class HoldDatabase(databases.Database):
    """A node's database; `url` is as in `wattloom.databases`."""

    def __init__(self, url: str) -> None:
        super().__init__(url, migrations=MIGRATIONS)


class SqlBooks:
    """Stores a node's commitments in a database that its processes may share; see `rule.CommitmentBooks`."""

    def __init__(self, database: HoldDatabase) -> None:
        self._database = database

    @contextmanager
    def writing(self) -> Iterator[SqlBook]:
        """Open the book in a write transaction, which is either committed durably or rolled back."""
        with self._database.writing() as connection:
            yield SqlBook(connection)

    def commitments(self, purse: str) -> list[Held]:
        """Return a purse's commitments by number, with the votes of those that are certified."""
        with self._database.reading() as connection:
            return [decode(held, Held) for held in connection.execute(_ALL, {"purse": purse}).scalars()]

    def entries_since(self, term: int) -> dict[PurseRef, list[BookEntry]]:
        """Return the entries of all purses from a term on; the purses with the latest expiry come first."""
        columns = holds.c.purse, holds.c.term, *(holds.c[name] for name in BookEntry._fields)
        asked = select(*columns).where(holds.c.term >= term).order_by(holds.c.expires_at_s.desc())
        found: dict[PurseRef, list[BookEntry]] = {}
        with self._database.reading() as connection:
            for purse, number, *entry in connection.execute(asked):
                found.setdefault(PurseRef(purse=purse, term=number), []).append(BookEntry(*entry))
        return found


def sold_within_wh(sale: PrivateTrade, from_s: int, until_s: int) -> int:
    """Return the Wh that a sale delivers between `from_s` and `until_s`, assuming an even flow."""
    overlap_s = max(min(sale.ends_at_s, until_s) - max(sale.starts_at_s, from_s), 0)
    return -sale.energy_wh * overlap_s // (sale.ends_at_s - sale.starts_at_s)


class DeclaredTrades:
    """The private trades that an organisation's homes have declared."""

    def __init__(self, database: HoldDatabase) -> None:
        self._database = database

    @cached_property
    def _is_paid(self) -> ColumnElement[bool]:
        return true() if self._database.require_known() == BEFORE_ANNOUNCEMENTS else trades.c.paid

    @cached_property
    def _is_complete(self) -> ColumnElement[bool]:
        paid = select(trades.c.commitment_id).where(self._is_paid)
        twice = paid.group_by(trades.c.commitment_id).having(func.count() == 2)
        return or_(trades.c.agreed, trades.c.commitment_id.in_(twice))

    def add(
        self, trade: PrivateTrade, check: Callable[[], None] | None = None, *, is_paid: bool = True
    ) -> None:
        """Store a declared trade; raise `DeclarationRefused` if another home has declared it.

        `check` is called first, and may raise an exception to refuse the trade. It runs in the same
        transaction, so no other process can store a trade in between.
        """
        with self._database.writing() as connection:
            if check is not None:
                check()
            mine = trades.c.commitment_id == trade.commitment_id, trades.c.purse == trade.purse
            known = connection.execute(select(trades.c.party_id).where(*mine)).scalar_one_or_none()
            if known is None:
                connection.execute(insert(trades), to_builtins(trade) | {"agreed": False, "paid": is_paid})
            elif known != trade.party_id:
                raise DeclarationRefused("another home has declared this trade")

    def unpaid(self, commitment_ids: Collection[str]) -> list[PrivateTrade]:
        """Return the announced sales among `commitment_ids` whose payment the node has not seen."""
        return self._list(trades.c.commitment_id.in_(commitment_ids), not_(self._is_paid))

    def note_paid(self, paid: Paid) -> None:
        """Mark an announced sale as paid, with the energy that was paid for. Ignore unknown sales."""
        with self._database.writing() as connection:
            announced = trades.c.commitment_id == paid.commitment_id, not_(trades.c.paid)
            connection.execute(update(trades).where(*announced).values(paid=True, energy_wh=-paid.energy_wh))

    def forget_unpaid(self, before_s: int) -> None:
        """Delete the announced sales whose delivery ended before `before_s` and that are still unpaid."""
        with self._database.writing() as connection:
            connection.execute(delete(trades).where(not_(trades.c.paid), trades.c.ends_at_s < before_s))

    def find_sale(self, commitment_id: str, payer: str) -> PrivateTrade | None:
        """Return the sale that the purse `payer` pays, if a home has announced or declared it."""
        return next(iter(self._list(trades.c.commitment_id == commitment_id, trades.c.purse != payer)), None)

    def unagreed_sales(self, commitment_ids: Collection[str]) -> list[PrivateTrade]:
        """Return the listed sales that this hold node has not yet confirmed to another node."""
        named = trades.c.commitment_id.in_(commitment_ids)
        return self._list(named, trades.c.energy_wh < 0, not_(trades.c.agreed))

    def sold_during_wh(self, trade: PrivateTrade) -> int:
        """Return the Wh that the home's other sales deliver during `trade`, assuming an even flow."""
        return sum(
            sold_within_wh(each, trade.starts_at_s, trade.ends_at_s) for each in self.sales_during(trade)
        )

    def sales_during(self, trade: PrivateTrade) -> list[PrivateTrade]:
        """Return the home's other sales that overlap `trade`, including sales that are only announced."""
        others = trades.c.party_id == trade.party_id, trades.c.commitment_id != trade.commitment_id
        overlap = trades.c.starts_at_s < trade.ends_at_s, trades.c.ends_at_s > trade.starts_at_s
        return self._list(*others, *overlap, trades.c.energy_wh < 0)

    def sold_by(self, purse: str) -> set[str]:
        """Return the IDs of the commitments that were announced or declared as sales paid into `purse`."""
        with self._database.reading() as connection:
            found = select(trades.c.commitment_id).where(trades.c.purse == purse, trades.c.energy_wh <= 0)
            return set(connection.execute(found).scalars())

    def holder_of(self, purse: str) -> str | None:
        """Return the home that has announced or declared a trade of `purse`; None if unknown or erased."""
        found = self._list(trades.c.purse == purse, trades.c.party_id != "")
        return found[0].party_id if found else None

    def list_complete(self) -> list[PrivateTrade]:
        """Return the trades that both sides have declared, sorted by home and time.

        Both sides are required, because a home could otherwise buy from a purse of its own and have its whole
        consumption left out of its bill.
        """
        return self._list(self._is_complete)

    def list_of(self, party_id: str) -> list[tuple[PrivateTrade, bool]]:
        """Return a home's trades in order of time, each with whether both sides have declared it."""
        own = trades.c.party_id == party_id
        complete = {each.commitment_id for each in self._list(own, self._is_complete)}
        return [(each, each.commitment_id in complete) for each in self._list(own)]

    def forget_home(self, party_id: str) -> None:
        """Remove a home's name from its trades. They stay, because its partners' bills need both sides."""
        with self._database.erasing() as connection:
            connection.execute(update(trades).where(trades.c.party_id == party_id).values(party_id=""))
            for table in (wallets, homes):
                if inspect(connection).has_table(table.name):
                    connection.execute(delete(table).where(table.c.party_id == party_id))

    def sellers_by_term(self, organisation: str, since_s: int) -> list[tuple[int, str]]:
        """Return each term with each other organisation from which homes have bought since a time.

        `organisation` is the one whose homes declare here.
        """
        bought = trades.c.energy_wh > 0, trades.c.ends_at_s >= since_s
        asked = select(trades.c.term, trades.c.partner).where(
            *bought, trades.c.partner.not_in(["", organisation])
        )
        with self._database.reading() as connection:
            return sorted((term, partner) for term, partner in connection.execute(asked.distinct()))

    def bought_from(self, seller: str, term: int, since_s: int, *, with_agreed: bool = False) -> set[str]:
        """Return the IDs of a term's purchases from an organisation that its node has not confirmed yet."""
        bought = trades.c.energy_wh > 0, trades.c.ends_at_s >= since_s
        asked = select(trades.c.commitment_id).where(
            *bought, trades.c.partner == seller, trades.c.term == term
        )
        with self._database.reading() as connection:
            return set(
                connection.execute(asked if with_agreed else asked.where(not_(trades.c.agreed))).scalars()
            )

    def _list(self, *where: ColumnElement[bool]) -> list[PrivateTrade]:
        order = trades.c.party_id, trades.c.starts_at_s, trades.c.commitment_id
        columns = [trades.c[name] for name in PrivateTrade.__struct_fields__]
        with self._database.reading() as connection:
            rows = connection.execute(select(*columns).where(*where).order_by(*order)).mappings()
            return [PrivateTrade(**row) for row in rows]

    def trades_with(
        self, side: TradeSide, partner: str, term: int, commitment_ids: Collection[str]
    ) -> tuple[set[str], int]:
        """Return those of `commitment_ids` that were declared as trades with `partner`, and a total in Wh.

        The total is their energy, plus that of all agreed trades of the same side, partner and term.
        """
        energy_wh = trades.c.energy_wh if side is TradeSide.BOUGHT else -trades.c.energy_wh
        named = trades.c.commitment_id.in_(commitment_ids)
        alike = trades.c.partner == partner, trades.c.term == term, energy_wh > 0, trades.c.paid
        with self._database.reading() as connection:
            found = connection.execute(select(trades.c.commitment_id).where(named, *alike)).scalars()
            total = select(func.sum(energy_wh)).where(or_(named, trades.c.agreed), *alike)
            return set(found), int(connection.execute(total).scalar_one() or 0)

    def agree(self, commitment_ids: Collection[str]) -> None:
        """Mark trades as confirmed between this organisation and their partner's."""
        with self._database.writing() as connection:
            named = trades.c.commitment_id.in_(commitment_ids)
            connection.execute(update(trades).where(named).values(agreed=True))
