"""Chain the entries of the change log by hashes."""

import sqlalchemy as sa
from alembic import op

from market.storage.records.change_log import erased_form
from market.storage.records.log_chain import BEFORE_FIRST, Seal, seal

revision = "0016"
down_revision = "0015"


def upgrade() -> None:
    """Add the columns, and seal the existing entries as they are now."""
    for name in Seal._fields:
        op.add_column("change_log", sa.Column(name, sa.LargeBinary, nullable=True))
    blobs = (sa.column(name, sa.LargeBinary) for name in ("entry", *Seal._fields))
    log = sa.table("change_log", sa.column("number"), *blobs)
    connection = op.get_bind()
    previous, rows = BEFORE_FIRST, []
    for number, entry in connection.execute(sa.select(log.c.number, log.c.entry).order_by(log.c.number)):
        sealed = seal(previous, entry, erased_form(entry))
        rows.append({"own": number, **sealed._asdict()})
        previous = sealed.digest
    if rows:
        connection.execute(sa.update(log).where(log.c.number == sa.bindparam("own")), rows)
