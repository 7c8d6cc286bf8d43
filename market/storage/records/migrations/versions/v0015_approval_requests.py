"""Add the table of actions that wait for a second person's approval."""

import sqlalchemy as sa
from alembic import op

revision = "0015"
down_revision = "0014"


def upgrade() -> None:
    """Make the table."""
    op.create_table(
        "approval_requests",
        sa.Column("number", sa.BigInteger, primary_key=True, autoincrement=False),
        sa.Column("home", sa.String(64), nullable=False),
        sa.Column("request", sa.LargeBinary, nullable=False),
    )
