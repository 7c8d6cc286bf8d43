"""Add tables for the official split: metering points, their values, and its bills' statements and tariffs."""

import sqlalchemy as sa
from alembic import op

revision = "0010"
down_revision = "0009"


def _month() -> sa.Column[int]:
    return sa.Column("month_start_s", sa.BigInteger, primary_key=True, autoincrement=False)


def upgrade() -> None:
    """Make the tables."""
    op.create_table(
        "metering_points",
        sa.Column("home", sa.String(64), primary_key=True),
        sa.Column("points", sa.LargeBinary, nullable=False),
    )
    op.create_table(
        "point_values",
        _month(),
        sa.Column("point", sa.String(64), primary_key=True),
        sa.Column("direction", sa.String(16), primary_key=True),
        sa.Column("curves", sa.LargeBinary, nullable=False),
    )
    op.create_table(
        "split_statements",
        sa.Column("home", sa.String(64), primary_key=True),
        _month(),
        sa.Column("digest", sa.String(64), primary_key=True),
        sa.Column("statement", sa.LargeBinary, nullable=False),
    )
    op.create_table("surplus_counts", _month(), sa.Column("counts", sa.LargeBinary, nullable=False))
    op.create_table("split_tariffs", _month(), sa.Column("tariff", sa.LargeBinary, nullable=False))
