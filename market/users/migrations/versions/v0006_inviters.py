"""The account that has made an invitation, so that its links and guests can end with it."""

import sqlalchemy as sa
from alembic import op

revision = "0006"
down_revision = "0005"


def upgrade() -> None:
    """Add the columns; earlier rows have no known inviter."""
    for table in ("accounts", "invitations"):
        op.add_column(table, sa.Column("invited_by", sa.String(100), nullable=False, server_default=""))
