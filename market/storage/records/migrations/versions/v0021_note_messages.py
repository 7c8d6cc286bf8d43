"""Store a note's sentence and values beside its English text. Earlier notes have only that text."""

import sqlalchemy as sa
from alembic import op

revision = "0021"
down_revision = "0020"


def upgrade() -> None:
    """Add the column `message` to the table `journal`."""
    op.add_column("journal", sa.Column("message", sa.LargeBinary, nullable=True))
