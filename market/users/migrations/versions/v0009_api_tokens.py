"""Add the table of tokens for the HTTP API."""

import sqlalchemy as sa
from alembic import op

revision = "0009"
down_revision = "0008"


def upgrade() -> None:
    """Add the table."""
    op.create_table(
        "api_tokens",
        sa.Column("digest", sa.String(64), primary_key=True),
        sa.Column(
            "account", sa.String(100), sa.ForeignKey("accounts.name", ondelete="CASCADE"), nullable=False
        ),
        sa.Column("label", sa.String(60), nullable=False),
        sa.Column("permissions", sa.String(200), nullable=False),
        sa.Column("until_s", sa.BigInteger, nullable=False),
    )
