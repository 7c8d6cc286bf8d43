"""Store the sessions that have signed out."""

import sqlalchemy as sa
from alembic import op

revision = "0010"
down_revision = "0009"


def upgrade() -> None:
    """Add the column."""
    op.add_column("accounts", sa.Column("signed_out", sa.Text, nullable=False, server_default=""))
