"""Add a table for the last run of each appliance."""

import sqlalchemy as sa
from alembic import op

revision = "0017"
down_revision = "0016"


def upgrade() -> None:
    """Create the table `appliance_runs`."""
    op.create_table(
        "appliance_runs",
        sa.Column("home", sa.String(64), primary_key=True),
        sa.Column("runs", sa.LargeBinary, nullable=False),
    )
