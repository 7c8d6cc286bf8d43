"""Add a table of each meter's daily curves by direction, as delivered in grid operators' dated messages."""

import sqlalchemy as sa
from alembic import op

revision = "0011"
down_revision = "0010"


def upgrade() -> None:
    """Make the table."""
    op.create_table(
        "delivered_days",
        sa.Column("meter", sa.Text, primary_key=True),
        sa.Column("day_start_s", sa.BigInteger, primary_key=True, autoincrement=False),
        sa.Column("direction", sa.String(16), primary_key=True),
        sa.Column("home", sa.String(64), nullable=False),
        sa.Column("curve", sa.LargeBinary, nullable=False),
    )
