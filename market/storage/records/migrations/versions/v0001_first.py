"""Create the initial tables of the records database."""

import sqlalchemy as sa
from alembic import op

revision = "0001"
down_revision = None


def upgrade() -> None:
    """Make the tables."""
    op.create_table(
        "households",
        sa.Column("home", sa.String(64), primary_key=True),
        sa.Column("household", sa.LargeBinary, nullable=False),
    )
    op.create_table(
        "readings",
        sa.Column("home", sa.String(64), primary_key=True),
        sa.Column("day_start_s", sa.BigInteger, primary_key=True, autoincrement=False),
        sa.Column("source", sa.String(16), primary_key=True),
        sa.Column("reading", sa.LargeBinary, nullable=False),
    )
    op.create_index("ix_readings_day_start_s", "readings", ["day_start_s"])
    op.create_table(
        "due_days",
        sa.Column("day_start_s", sa.BigInteger, primary_key=True, autoincrement=False),
        sa.Column("changes", sa.BigInteger, nullable=False),
    )
    op.create_table(
        "statements",
        sa.Column("home", sa.String(64), primary_key=True),
        sa.Column("slot_start_s", sa.BigInteger, primary_key=True, autoincrement=False),
        sa.Column("statement", sa.LargeBinary, nullable=False),
    )
    op.create_index("ix_statements_slot_start_s", "statements", ["slot_start_s"])
    op.create_table(
        "plans",
        sa.Column("home", sa.String(64), primary_key=True),
        sa.Column("plan", sa.LargeBinary, nullable=False),
    )
    op.create_table(
        "journal",
        sa.Column("at_s", sa.BigInteger, primary_key=True, autoincrement=False),
        sa.Column("duty", sa.Integer, primary_key=True, autoincrement=False),
        sa.Column("subject_s", sa.BigInteger, nullable=False),
        sa.Column("outcome", sa.String(16), nullable=False),
        sa.Column("note", sa.String(1000), nullable=False),
    )
