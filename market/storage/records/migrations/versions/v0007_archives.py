"""Add tables for copies of archived periods: each period's Merkle leaf hashes, and the leaves by home."""

import sqlalchemy as sa
from alembic import op

revision = "0007"
down_revision = "0006"


def upgrade() -> None:
    """Make the tables."""
    op.create_table(
        "archives",
        sa.Column("slot_start_s", sa.BigInteger, primary_key=True, autoincrement=False),
        sa.Column("root", sa.String(64), nullable=False),
        sa.Column("hashes", sa.LargeBinary, nullable=False),
    )
    op.create_table(
        "archived_leaves",
        sa.Column("home", sa.String(64), primary_key=True),
        sa.Column("slot_start_s", sa.BigInteger, primary_key=True, autoincrement=False),
        sa.Column("leaves", sa.LargeBinary, nullable=False),
    )
    op.create_index("ix_archived_leaves_slot_start_s", "archived_leaves", ["slot_start_s"])
