"""The orders of purses that the node has signed."""

import sqlalchemy as sa
from alembic import op

revision = "0005"
down_revision = "0004"


def upgrade() -> None:
    """Add the table; the node fills it from the ledger."""
    op.create_table(
        "orders",
        sa.Column("order_id", sa.String(64), primary_key=True),
        sa.Column("term", sa.BigInteger, nullable=False),
        sa.Column("made_at_s", sa.BigInteger, nullable=False),
        sa.Column("request", sa.LargeBinary, nullable=False),
    )
