"""Store the sentence and values of a meter's finding beside its English text."""

import sqlalchemy as sa
from alembic import op

revision = "0023"
down_revision = "0022"


def upgrade() -> None:
    """Add the column `message` to the table `meter_findings`."""
    op.add_column("meter_findings", sa.Column("message", sa.LargeBinary, nullable=True))
