"""The price of a declared trade, at which bills reverse what did not flow."""

import sqlalchemy as sa
from alembic import op

revision = "0003"
down_revision = "0002"


def upgrade() -> None:
    """Add the price; that of earlier trades stays unknown."""
    op.add_column("trades", sa.Column("price_nano_per_wh", sa.BigInteger))
