"""The tables of the read model; a change of a table needs a migration in `migrations/versions`.

Every row belongs to a **generation**. Readers see the one that is served; another one can be built from the
ledger's first block beside it.
"""

import struct
import zlib
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from sqlalchemy import (
    BigInteger,
    Boolean,
    Column,
    Dialect,
    Index,
    Integer,
    LargeBinary,
    MetaData,
    String,
    Table,
    TypeDecorator,
)

from wattloom import databases

MIGRATIONS: Final = Path(__file__).parent / "migrations"


class Packed(TypeDecorator[tuple[int, ...]]):
    """Integers as compressed 64-bit little-endian bytes: a day's quarter hours fit into one small value."""

    impl = LargeBinary
    cache_ok = True

    def process_bind_param(self, value: Sequence[int] | None, _: Dialect) -> bytes | None:
        """Pack and compress integers for the database."""
        if value is None:
            return None
        # A day fits a window of 1 kB. Setting up zlib's usual tables takes ten times as long as this does.
        compressor = zlib.compressobj(level=1, wbits=10, memLevel=4)
        return compressor.compress(struct.pack(f"<{len(value)}q", *value)) + compressor.flush()

    def process_result_value(self, value: bytes | None, _: Dialect) -> tuple[int, ...] | None:
        """Decompress and unpack integers from the database."""
        if value is None:
            return None
        packed = zlib.decompress(value)
        return struct.unpack(f"<{len(packed) // 8}q", packed)


metadata = MetaData(naming_convention=databases.NAMING)

Party = String(130)
Hash = String(64)
Name = String(64)


def _fact(name: str, *, nullable: bool = False) -> tuple[Column[int], Column[int], Column[str]]:
    """Return the columns for a ledger position (`records.Fact`): height, time and transaction id.

    The height is negative for a block of the solo ledger from which the market has moved to a network.
    """
    return (
        Column(f"{name}_height", BigInteger, nullable=nullable),
        Column(f"{name}_s", BigInteger, nullable=nullable),
        Column(f"{name}_tx", Hash, nullable=nullable),
    )


def _generation() -> Column[int]:
    return Column("generation", Integer, primary_key=True, autoincrement=False)


generations = Table(
    "generations",
    metadata,
    Column("number", Integer, primary_key=True, autoincrement=False),
    Column("form", Integer, nullable=False),  # `generations.FORM` of the software that has begun it
    Column("ledger", Hash, nullable=False),  # genesis hash of the ledger whose blocks it applies now
    Column("height", BigInteger, nullable=False),  # of the last block that is applied
    Column("time_s", BigInteger, nullable=False),  # of that block
    Column("is_served", Boolean, nullable=False),
)

homes = Table(
    "homes",
    metadata,
    _generation(),
    Column("party_id", Party, primary_key=True),
    Column("limit_wh", BigInteger, nullable=False, default=0),
    Column("credit_limit_nano", BigInteger, nullable=False, default=0),
    *_fact("registered", nullable=True),  # null: no home, but a party with a credit limit
    *_fact("closed", nullable=True),
)

agents = Table(
    "agents",
    metadata,
    _generation(),
    Column("client_id", Hash, primary_key=True),
    Column("party_id", Party, nullable=False),
    Column("until_s", BigInteger, nullable=False),
    Column("limit_wh", BigInteger, nullable=False),
    Column("highest_nano_per_wh", BigInteger, nullable=False),
    Column("lowest_nano_per_wh", BigInteger, nullable=False),
    *_fact("authorised"),
    Index(None, "generation", "party_id"),
)

sessions = Table(
    "sessions",
    metadata,
    _generation(),
    Column("session_id", Name, primary_key=True),
    Column("slot_start_s", BigInteger, nullable=False),
    Column("slot_s", Integer, nullable=False),
    Column("slots", Integer, nullable=False),
    Column("phase", String(16), nullable=False),
    Column("homes", Integer, nullable=False),
    Column("iterations", Integer, nullable=False),
    Column("traded_wh", BigInteger, nullable=False),
    Column("prices_nano_per_wh", Packed, nullable=False),
    Column("reason", String(64), nullable=False),
    *_fact("opened"),
    *_fact("ended", nullable=True),
    Index(None, "generation", "slot_start_s"),
)

markets = Table(
    "markets",
    metadata,
    _generation(),
    Column("market_id", Name, primary_key=True),
    Column("slot_s", Integer, nullable=False),
)

books = Table(
    "books",
    metadata,
    _generation(),
    Column("slot_start_s", BigInteger, primary_key=True, autoincrement=False),
    Column("market_id", Name, primary_key=True),
    Column("slot_s", Integer, nullable=False),
    Column("is_void", Boolean, nullable=False),
    Column("trades", Integer, nullable=False),
    Column("volume_wh", BigInteger, nullable=False),
    Column("price_nano_per_wh", BigInteger, nullable=False),
    *_fact("cleared"),
    *_fact("settled", nullable=True),
)

orders = Table(
    "orders",
    metadata,
    _generation(),
    Column("slot_start_s", BigInteger, primary_key=True, autoincrement=False),
    Column("market_id", Name, primary_key=True),
    Column("order_id", Name, primary_key=True),
    Column("side", String(16)),  # null, with zero energy and price, while the order is sealed
    Column("energy_wh", BigInteger, nullable=False),
    Column("price_nano_per_wh", BigInteger, nullable=False),
    sqlite_with_rowid=False,
)

trades = Table(
    "trades",
    metadata,
    _generation(),
    Column("day", Integer, primary_key=True, autoincrement=False),  # since 1970 (UTC)
    Column("source", String(16), primary_key=True),  # `records.TradeSource`
    Column("party_id", Party, primary_key=True),
    Column("energy_wh", Packed, nullable=False),  # per quarter hour, positive bought
    Column("paid_nano", Packed, nullable=False),
)

periods = Table(
    "periods",
    metadata,
    _generation(),
    Column("slot_start_s", BigInteger, primary_key=True, autoincrement=False),
    Column("end_s", BigInteger, nullable=False),
    Column("sums", Integer, nullable=False),  # version; 0: not stated yet
    Column("spare_wh", BigInteger, nullable=False),
    Column("shared_wh", BigInteger, nullable=False),
    Column("billed_homes", Integer, nullable=False),
    Column("billed_nano", BigInteger, nullable=False),
    *_fact("opened"),
)

bases = Table(
    "bases",
    metadata,
    _generation(),
    Column("slot_start_s", BigInteger, primary_key=True, autoincrement=False),
    Column("version", Integer, primary_key=True, autoincrement=False),  # of the sums; 0: the period itself
    Column("record", LargeBinary, nullable=False),  # as on the ledger, compressed
)

bills = Table(
    "bills",
    metadata,
    _generation(),
    Column("party_id", Party, primary_key=True),
    Column("slot_start_s", BigInteger, primary_key=True, autoincrement=False),
    Column("version", Integer, primary_key=True, autoincrement=False),
    Column("end_s", BigInteger, nullable=False),
    Column("sums", Integer, nullable=False),
    Column("quality", String(16), nullable=False),
    Column("amount_nano", BigInteger, nullable=False),
    Column("paid_nano", BigInteger, nullable=False),
    *_fact("billed"),
    *_fact("paid", nullable=True),
    Index(None, "generation", "slot_start_s"),
    sqlite_with_rowid=False,  # keeps a home's rows together
)

movements = Table(
    "movements",
    metadata,
    _generation(),
    Column("party_id", Party, primary_key=True),
    Column("at_s", BigInteger, primary_key=True, autoincrement=False),
    Column("place", String(80), primary_key=True),  # of the event on the ledger, or the orders' market
    Column("kind", String(16), nullable=False),  # `records.MovementKind`
    Column("subject", String(130), nullable=False),
    Column("amount_nano", BigInteger, nullable=False),  # negative: a debit
    *_fact("moved"),
    sqlite_with_rowid=False,
)

VIEWS: Final = (homes, agents, sessions, markets, books, orders, trades, periods, bases, bills, movements)
"""The tables whose rows belong to a generation."""

# The explorer's index has no generations: `indexer` fills it from blocks, and empties it where it must.
# A row's `position` is its block's height and its place in there, see `search.position_of`.
explorer_state = Table(
    "explorer_state",
    metadata,
    Column("ledger", Hash, primary_key=True),  # hash of the genesis
    Column("first_height", BigInteger, nullable=False),  # from here on no block is missing
    Column("height", BigInteger, nullable=False),
    Column("block_hash", Hash, nullable=False),  # of that height
    Column("time_s", BigInteger, nullable=False),
)

explorer_names = Table(
    "explorer_names",
    metadata,
    Column("number", Integer, primary_key=True, autoincrement=False),
    Column("name", String(256), nullable=False, unique=True),  # a function, party, code or search term
)

explorer_signers = Table(
    "explorer_signers",
    metadata,
    Column("client_id", Hash, primary_key=True),
    Column("party_id", Party, nullable=False),
)

explorer_entries = Table(
    "explorer_entries",
    metadata,
    Column("position", BigInteger().with_variant(Integer, "sqlite"), primary_key=True, autoincrement=False),
    Column("time_s", BigInteger, nullable=False),
    Column("id_head", Integer, index=True),  # an index of 4 bytes finds an id as fast as one of all 32
    Column("id_tail", LargeBinary),
    Column("function", Integer, nullable=False),  # this and the next two: of `explorer_names`
    Column("caller", Integer),
    Column("refusal", Integer),
)

explorer_terms = Table(
    "explorer_terms",
    metadata,
    Column("term", Integer, primary_key=True, autoincrement=False),  # of `explorer_names`
    Column("position", BigInteger, primary_key=True, autoincrement=False),
    sqlite_with_rowid=False,
)

explorer_times = Table(
    "explorer_times",
    metadata,
    Column("quarter_s", BigInteger, primary_key=True, autoincrement=False),  # days begin at a quarter hour
    Column("position", BigInteger, nullable=False),  # its first entry
)

explorer_blocks = Table(
    "explorer_blocks",
    metadata,
    Column("hash_head", BigInteger, primary_key=True, autoincrement=False),  # see `search.block_head_of`
    Column("height", BigInteger, primary_key=True, autoincrement=False),
    sqlite_with_rowid=False,
)

EXPLORER: Final = (
    explorer_blocks,
    explorer_state,
    explorer_names,
    explorer_signers,
    explorer_entries,
    explorer_terms,
    explorer_times,
)


class ViewDatabase(databases.Database):
    """The read model's database; `url` is as in `wattloom.databases`."""

    def __init__(self, url: str) -> None:
        super().__init__(url, migrations=MIGRATIONS)
