"""Notices by e-mail: who wants which, and which were sent."""

import sqlalchemy as sa
from alembic import op

revision = "0003"
down_revision = "0002"


def upgrade() -> None:
    """Add the tables."""
    op.create_table(
        "subscriptions",
        sa.Column(
            "account", sa.String(100), sa.ForeignKey("accounts.name", ondelete="CASCADE"), primary_key=True
        ),
        sa.Column("address", sa.String(254), nullable=False),
        sa.Column("language", sa.String(8), nullable=False),
        sa.Column("topics", sa.String(100), nullable=False),
        sa.Column("since_s", sa.BigInteger, nullable=False),
        sa.Column("digest", sa.String(64), nullable=True),
        sa.Column("until_s", sa.BigInteger, nullable=False),
    )
    op.create_table(
        "sent_notices",
        sa.Column(
            "account", sa.String(100), sa.ForeignKey("accounts.name", ondelete="CASCADE"), primary_key=True
        ),
        sa.Column("notice", sa.String(64), primary_key=True),
        sa.Column("at_s", sa.BigInteger, nullable=False),
    )
