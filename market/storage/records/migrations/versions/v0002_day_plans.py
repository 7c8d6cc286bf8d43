"""Add tables for hosted homes' day plans, which masked sessions keep off the ledger."""

import sqlalchemy as sa
from alembic import op

revision = "0002"
down_revision = "0001"


def upgrade() -> None:
    """Make the tables."""
    op.create_table(
        "day_plans",
        sa.Column("home", sa.String(64), primary_key=True),
        sa.Column("day_start_s", sa.BigInteger, primary_key=True, autoincrement=False),
        sa.Column("plan", sa.LargeBinary, nullable=False),
    )
    op.create_table(
        "session_memory",
        sa.Column("number", sa.Integer, primary_key=True, autoincrement=False),
        sa.Column("state", sa.LargeBinary, nullable=False),
    )
