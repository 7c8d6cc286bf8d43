"""The orders that people have placed in the portal."""

import sqlalchemy as sa
from alembic import op

revision = "0004"
down_revision = "0003"


def upgrade() -> None:
    """Add the table."""
    op.create_table(
        "placed_orders",
        sa.Column("home", sa.String(64), primary_key=True),
        sa.Column("order_id", sa.String(32), primary_key=True),
        sa.Column("slot_start_s", sa.BigInteger, nullable=False),
        sa.Column("side", sa.String(4), nullable=False),
        sa.Column("energy_wh", sa.BigInteger, nullable=False),
        sa.Column("price_nano_per_wh", sa.BigInteger, nullable=False),
        sa.Column("is_withdrawn", sa.Boolean, nullable=False),
    )
