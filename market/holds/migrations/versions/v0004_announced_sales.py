"""Sales that are announced before their payment."""

import sqlalchemy as sa
from alembic import op

revision = "0004"
down_revision = "0003"


def upgrade() -> None:
    """Mark the stored trades as paid: only those could be declared."""
    op.add_column("trades", sa.Column("paid", sa.Boolean, nullable=False, server_default=sa.true()))
