"""Migration that adds the list of barred meters."""

import sqlalchemy as sa
from alembic import op

revision = "0004"
down_revision = "0003"


def upgrade() -> None:
    """Create the table."""
    op.create_table(
        "barred_meters",
        sa.Column("lfdi", sa.String(40), nullable=False),
        sa.Column("barred_at_s", sa.BigInteger, nullable=False),
        sa.PrimaryKeyConstraint("lfdi", name="pk_barred_meters"),
    )
