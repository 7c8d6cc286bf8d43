"""The tables of accounts; a change of a table needs a migration in `migrations/versions`."""

from pathlib import Path
from typing import Final

from sqlalchemy import (
    BigInteger,
    Boolean,
    Column,
    Date,
    ForeignKey,
    Index,
    Integer,
    LargeBinary,
    MetaData,
    String,
    Table,
    Text,
)

from wattloom import databases

MIGRATIONS: Final = Path(__file__).parent / "migrations"
LONGEST_NAME: Final = 100

metadata = MetaData(naming_convention=databases.NAMING)

accounts = Table(
    "accounts",
    metadata,
    Column("name", String(LONGEST_NAME), primary_key=True),
    Column("role", String(16), nullable=False),
    Column("home", String(64), nullable=False),  # empty for the utility's own people
    Column("password", String(200), nullable=False),  # empty while the account is locked
    Column("sessions", Integer, nullable=False),  # incremented to end all sessions
    Column("code_key", LargeBinary, nullable=True),  # TOTP secret; null: no code is required
    Column("code_step", BigInteger, nullable=False, server_default="0"),  # of the last code used
    Column("invited_by", String(LONGEST_NAME), nullable=False, server_default=""),  # as in `invitations`
    Column("permissions", String(200), nullable=True),  # of staff, separated by spaces; null: all
    Column("subject", String(64), nullable=True, index=True),  # hash of an OpenID identity; null: it is local
    Column("signed_out", Text, nullable=False, server_default=""),  # IDs of sessions, separated by spaces
)
subscriptions = Table(
    "subscriptions",
    metadata,
    Column(
        "account", String(LONGEST_NAME), ForeignKey(accounts.c.name, ondelete="CASCADE"), primary_key=True
    ),
    Column("address", String(254), nullable=False),
    Column("language", String(8), nullable=False),
    Column("topics", String(100), nullable=False),
    Column("since_s", BigInteger, nullable=False),
    Column("digest", String(64), nullable=True),  # of the confirmation code; null: the address is confirmed
    Column("until_s", BigInteger, nullable=False),  # until when that code works
)
sent_notices = Table(
    "sent_notices",
    metadata,
    Column(
        "account", String(LONGEST_NAME), ForeignKey(accounts.c.name, ondelete="CASCADE"), primary_key=True
    ),
    Column("notice", String(64), primary_key=True),
    Column("at_s", BigInteger, nullable=False),
)
invitations = Table(
    "invitations",
    metadata,
    Column("digest", String(64), primary_key=True),
    Column("role", String(16), nullable=False),
    Column("home", String(64), nullable=False),
    Column("until_s", BigInteger, nullable=False),
    Column("account", String(LONGEST_NAME), nullable=False, server_default=""),  # that gets a new password
    Column("invited_by", String(LONGEST_NAME), nullable=False, server_default=""),  # who has seen the link
    Column("permissions", String(200), nullable=True),  # as in `accounts`
)
api_tokens = Table(
    "api_tokens",
    metadata,
    Column("digest", String(64), primary_key=True),
    Column("account", String(LONGEST_NAME), ForeignKey(accounts.c.name, ondelete="CASCADE"), nullable=False),
    Column("label", String(60), nullable=False),
    Column("permissions", String(200), nullable=False),  # separated by spaces
    Column("until_s", BigInteger, nullable=False),
)
passkeys = Table(
    "passkeys",
    metadata,
    Column("credential_id", String(1400), primary_key=True),  # base64url
    Column("account", String(LONGEST_NAME), nullable=False),
    Column("public_key", LargeBinary, nullable=False),
    Column("uses", BigInteger, nullable=False),
    Column("device", String(100), nullable=False),
    Column("made_s", BigInteger, nullable=False),
    Index(None, "account"),
)
placed_orders = Table(
    "placed_orders",
    metadata,
    Column("home", String(64), primary_key=True),
    Column("order_id", String(32), primary_key=True),
    Column("slot_start_s", BigInteger, nullable=False),
    Column("side", String(4), nullable=False),
    Column("energy_wh", BigInteger, nullable=False),
    Column("price_nano_per_wh", BigInteger, nullable=False),
    Column("is_withdrawn", Boolean, nullable=False),
)
visits = Table(
    "visits",
    metadata,
    Column("home", String(64), primary_key=True),
    Column("quarter_s", BigInteger, primary_key=True, autoincrement=False),
    Column("visitor", String(LONGEST_NAME), primary_key=True),  # stays when the account goes
    Column("part", String(32), primary_key=True),
    Column("role", String(16), nullable=False),
    Column("at_s", BigInteger, nullable=False, index=True),
)
stated_prices = Table(
    "stated_prices",
    metadata,
    Column("home", String(64), primary_key=True),
    Column("since", Date, primary_key=True),
    Column("supplier_nano_per_wh", BigInteger, nullable=True),
    Column("buyer_nano_per_wh", BigInteger, nullable=True),
    Column("grid_nano_per_wh", BigInteger, nullable=True),
)
