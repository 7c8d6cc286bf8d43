"""Add a table for the homes that have caused a session of firm trades to fail."""

import sqlalchemy as sa
from alembic import op

revision = "0013"
down_revision = "0012"


def upgrade() -> None:
    """Create the table `session_faults`."""
    op.create_table(
        "session_faults",
        sa.Column("home", sa.String(64), primary_key=True),
        sa.Column("day_start_s", sa.BigInteger, primary_key=True, autoincrement=False),
        sa.Column("attempt", sa.Integer, nullable=False),
    )
