"""Customers that were imported or edited: names, addresses and banks, by home."""

import sqlalchemy as sa
from alembic import op

revision = "0005"
down_revision = "0004"


def upgrade() -> None:
    """Make the table."""
    op.create_table(
        "customers",
        sa.Column("home", sa.String(64), primary_key=True),
        sa.Column("customer", sa.LargeBinary, nullable=False),
    )
