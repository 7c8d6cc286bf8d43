"""Add a table of homes' baselines for demand response and reserve, keyed by their hash on the ledger."""

import sqlalchemy as sa
from alembic import op

revision = "0004"
down_revision = "0003"


def upgrade() -> None:
    """Make the table."""
    op.create_table(
        "baselines",
        sa.Column("digest", sa.String(64), primary_key=True),
        sa.Column("home", sa.String(64), primary_key=True),
        sa.Column("made_s", sa.BigInteger, nullable=False),
        sa.Column("baseline", sa.LargeBinary, nullable=False),
    )
