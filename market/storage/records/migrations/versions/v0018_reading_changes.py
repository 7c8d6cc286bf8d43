"""Add a table that counts the changes of each day's readings."""

import sqlalchemy as sa
from alembic import op

revision = "0018"
down_revision = "0017"


def upgrade() -> None:
    """Create the table `reading_changes`."""
    op.create_table(
        "reading_changes",
        sa.Column("day_start_s", sa.BigInteger, primary_key=True, autoincrement=False),
        sa.Column("changes", sa.BigInteger, nullable=False),
    )
