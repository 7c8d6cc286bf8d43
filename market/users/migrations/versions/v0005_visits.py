"""When staff and auditors have opened a home's pages."""

import sqlalchemy as sa
from alembic import op

revision = "0005"
down_revision = "0004"


def upgrade() -> None:
    """Add the table."""
    op.create_table(
        "visits",
        sa.Column("home", sa.String(64), primary_key=True),
        sa.Column("quarter_s", sa.BigInteger, primary_key=True, autoincrement=False),
        sa.Column("visitor", sa.String(100), primary_key=True),
        sa.Column("part", sa.String(32), primary_key=True),
        sa.Column("role", sa.String(16), nullable=False),
        sa.Column("at_s", sa.BigInteger, nullable=False),
    )
    op.create_index("ix_visits_at_s", "visits", ["at_s"])
