"""Add a table for changes of days that the ledger has closed."""

import sqlalchemy as sa
from alembic import op

revision = "0019"
down_revision = "0018"


def upgrade() -> None:
    """Create the table `late_corrections`."""
    op.create_table(
        "late_corrections",
        sa.Column("month", sa.String(10), primary_key=True),
        sa.Column("home", sa.String(64), primary_key=True),
        sa.Column("state", sa.String(16), nullable=False),
        sa.Column("correction", sa.LargeBinary, nullable=False),
    )
