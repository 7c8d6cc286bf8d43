"""Add a table for the meter files that were imported."""

import sqlalchemy as sa
from alembic import op

revision = "0024"
down_revision = "0023"


def upgrade() -> None:
    """Create the table `file_imports`."""
    op.create_table(
        "file_imports",
        sa.Column("number", sa.BigInteger, primary_key=True, autoincrement=False),
        sa.Column("imported_s", sa.BigInteger, nullable=False),
        sa.Column("content_sha256", sa.String(64), nullable=False, index=True),
        sa.Column("values_sha256", sa.String(64), nullable=False, index=True),
        sa.Column("start_s", sa.BigInteger, nullable=False),
        sa.Column("end_s", sa.BigInteger, nullable=False),
    )
