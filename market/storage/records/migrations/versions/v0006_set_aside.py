"""Add a table of unassigned readings, which are kept in case a move or a meter change is entered later."""

import sqlalchemy as sa
from alembic import op

revision = "0006"
down_revision = "0005"


def upgrade() -> None:
    """Make the table."""
    op.create_table(
        "set_aside",
        sa.Column("day_start_s", sa.BigInteger, primary_key=True, autoincrement=False),
        sa.Column("source", sa.String(16), primary_key=True),
        sa.Column("home", sa.String(64), primary_key=True),
        sa.Column("meter", sa.Text, primary_key=True),
        sa.Column("reading", sa.LargeBinary, nullable=False),
    )
