"""Certified meters, the days that they have signed, and what the checks have found about them."""

import sqlalchemy as sa
from alembic import op

revision = "0009"
down_revision = "0008"


def upgrade() -> None:
    """Make the tables."""
    op.create_table(
        "certified_meters",
        sa.Column("lfdi", sa.String(40), primary_key=True),
        sa.Column("meter", sa.LargeBinary, nullable=False),
        sa.Column("chain", sa.LargeBinary, nullable=False),
    )
    op.create_table(
        "signed_days",
        sa.Column("lfdi", sa.String(40), primary_key=True),
        sa.Column("day_start_s", sa.BigInteger, primary_key=True, autoincrement=False),
        sa.Column("day", sa.LargeBinary, nullable=False),
    )
    op.create_index("ix_signed_days_day_start_s", "signed_days", ["day_start_s"])
    op.create_table(
        "meter_findings",
        sa.Column("lfdi", sa.String(40), primary_key=True),
        sa.Column("day_start_s", sa.BigInteger, primary_key=True, autoincrement=False),
        sa.Column("kind", sa.String(16), primary_key=True),
        sa.Column("at_s", sa.BigInteger, nullable=False),
        sa.Column("detail", sa.String(200), nullable=False),
    )
