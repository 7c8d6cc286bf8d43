"""Add a table for the meter files whose readings could not be read."""

import sqlalchemy as sa
from alembic import op

revision = "0022"
down_revision = "0021"


def upgrade() -> None:
    """Create the table `unread_files`."""
    op.create_table(
        "unread_files",
        sa.Column("home", sa.String(64), primary_key=True),
        sa.Column("file", sa.Text, primary_key=True),
        sa.Column("start_s", sa.BigInteger, primary_key=True, autoincrement=False),
        sa.Column("end_s", sa.BigInteger, nullable=False),
    )
