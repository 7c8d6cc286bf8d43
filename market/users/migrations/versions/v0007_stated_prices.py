"""Add the table of prices from which the savings of members under the official split are computed."""

import sqlalchemy as sa
from alembic import op

revision = "0007"
down_revision = "0006"


def upgrade() -> None:
    """Add the table."""
    op.create_table(
        "stated_prices",
        sa.Column("home", sa.String(64), primary_key=True),
        sa.Column("since", sa.Date, primary_key=True),
        *(sa.Column(f"{name}_nano_per_wh", sa.BigInteger) for name in ("supplier", "buyer", "grid")),
    )
