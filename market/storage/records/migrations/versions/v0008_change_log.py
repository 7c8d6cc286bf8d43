"""Add tables for the change log, the last seen state of hand-edited files, and notices about changes."""

import sqlalchemy as sa
from alembic import op

revision = "0008"
down_revision = "0007"


def upgrade() -> None:
    """Make the tables."""
    op.create_table(
        "change_log",
        sa.Column("number", sa.BigInteger, primary_key=True, autoincrement=False),
        sa.Column("home", sa.String(64), nullable=False),
        sa.Column("entry", sa.LargeBinary, nullable=False),
        sa.Column("unapproved_iban", sa.String(64), nullable=False),
    )
    op.create_index("ix_change_log_home", "change_log", ["home"])
    op.create_table(
        "seen_in_files",
        sa.Column("subject", sa.String(16), primary_key=True),
        sa.Column("home", sa.String(64), primary_key=True),
        sa.Column("cells", sa.LargeBinary, nullable=False),
    )
    op.create_table(
        "change_notices",
        sa.Column("number", sa.BigInteger, primary_key=True, autoincrement=False),
        sa.Column("home", sa.String(64), nullable=False),
        sa.Column("state", sa.String(16), nullable=False),
        sa.Column("notice", sa.LargeBinary, nullable=False),
    )
