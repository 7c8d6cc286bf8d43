"""Add a table that records from which community's files each metering point's month was imported."""

import sqlalchemy as sa
from alembic import op

revision = "0014"
down_revision = "0013"


def upgrade() -> None:
    """Make the table."""
    op.create_table(
        "point_communities",
        sa.Column("month_start_s", sa.BigInteger, primary_key=True, autoincrement=False),
        sa.Column("point", sa.String(64), primary_key=True),
        sa.Column("direction", sa.String(16), primary_key=True),
        sa.Column("community", sa.Text, nullable=False),
    )
