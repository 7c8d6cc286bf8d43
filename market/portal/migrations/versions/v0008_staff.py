"""Add the permissions of staff. Existing accounts and invitations get null, which means all permissions."""

import sqlalchemy as sa
from alembic import op

revision = "0008"
down_revision = "0007"


def upgrade() -> None:
    """Add the columns."""
    for table in ("accounts", "invitations"):
        op.add_column(table, sa.Column("permissions", sa.String(200), nullable=True))
