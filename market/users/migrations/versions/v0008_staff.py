"""Add the permissions of staff, and their identities for single sign-on."""

import sqlalchemy as sa
from alembic import op

revision = "0008"
down_revision = "0007"


def upgrade() -> None:
    """Add the columns. Existing accounts and invitations get null, which means all permissions."""
    for table in ("accounts", "invitations"):
        op.add_column(table, sa.Column("permissions", sa.String(200), nullable=True))
    op.add_column("accounts", sa.Column("subject", sa.String(64), nullable=True))
    op.create_index("ix_accounts_subject", "accounts", ["subject"])
