"""Add tables for the live balance that portal and service share: agents' latest reports, and the signal."""

import sqlalchemy as sa
from alembic import op

revision = "0003"
down_revision = "0002"


def upgrade() -> None:
    """Make the tables."""
    op.create_table(
        "live_reports",
        sa.Column("home", sa.String(64), primary_key=True),
        sa.Column("at_s", sa.BigInteger, nullable=False),
        sa.Column("report", sa.LargeBinary, nullable=False),
    )
    op.create_table(
        "live_signal",
        sa.Column("number", sa.Integer, primary_key=True, autoincrement=False),
        sa.Column("signal", sa.LargeBinary, nullable=False),
    )
