"""The hashes of blocks, for the explorer's search; it gets those that are indexed after the upgrade."""

import sqlalchemy as sa
from alembic import op

revision = "0005"
down_revision = "0004"


def upgrade() -> None:
    """Make the table."""
    op.create_table(
        "explorer_blocks",
        sa.Column("hash_head", sa.BigInteger, primary_key=True, autoincrement=False),
        sa.Column("height", sa.BigInteger, primary_key=True, autoincrement=False),
        sqlite_with_rowid=False,
    )
