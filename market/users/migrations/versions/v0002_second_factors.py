"""Codes, passkeys, and links that give an account a new password."""

import sqlalchemy as sa
from alembic import op

revision = "0002"
down_revision = "0001"


def upgrade() -> None:
    """Add the columns and the table."""
    with op.batch_alter_table("accounts") as accounts:
        accounts.add_column(sa.Column("code_key", sa.LargeBinary, nullable=True))
        accounts.add_column(sa.Column("code_step", sa.BigInteger, nullable=False, server_default="0"))
    with op.batch_alter_table("invitations") as invitations:
        invitations.add_column(sa.Column("account", sa.String(100), nullable=False, server_default=""))
    op.create_table(
        "passkeys",
        sa.Column("credential_id", sa.String(1400), primary_key=True),
        sa.Column("account", sa.String(100), nullable=False),
        sa.Column("public_key", sa.LargeBinary, nullable=False),
        sa.Column("uses", sa.BigInteger, nullable=False),
        sa.Column("device", sa.String(100), nullable=False),
        sa.Column("made_s", sa.BigInteger, nullable=False),
    )
    op.create_index("ix_passkeys_account", "passkeys", ["account"])
