"""Give the journal's notes a kind. Earlier notes get theirs from the sentences that releases have written."""

import re

import sqlalchemy as sa
from alembic import op

revision = "0020"
down_revision = "0019"

KINDS = {
    "under way": r"are being written$",
    "awaits session": r"the session waits until the (failed one|joint session) ",
    "only late": r"it was too late($|.*the session waits until)",
    "awaits prices": r".*the session waits until",
    "price cap": r"no session: the members allow no price above (?P<detail>\d+)",
    "no invoices": r"no invoices: ",
}
SESSION = 2


def upgrade() -> None:
    """Add the columns `kind` and `detail` to the table `journal`, and fill them."""
    op.add_column("journal", sa.Column("kind", sa.String(16), nullable=False, server_default=""))
    op.add_column("journal", sa.Column("detail", sa.String(1000), nullable=False, server_default=""))
    connection = op.get_bind()
    update = sa.text("UPDATE journal SET kind = :kind, detail = :detail WHERE at_s = :at_s AND duty = :duty")
    for at_s, duty, note in connection.execute(sa.text("SELECT at_s, duty, note FROM journal")).all():
        kind, detail = _kind_of(duty, note)
        if kind:
            connection.execute(update, {"kind": kind, "detail": detail, "at_s": at_s, "duty": duty})


def _kind_of(duty: int, note: str) -> tuple[str, str]:
    faults = [each for each in note.split("; ") if each.startswith(("fell out", "kept out", "did not join"))]
    for kind, pattern in KINDS.items():
        if found := re.match(pattern, note, re.DOTALL):
            return kind, found.groupdict().get("detail", "; ".join(faults))
    if duty != SESSION or not faults:
        return "", ""
    is_joint = all(each.startswith("did not join the joint session") for each in faults)
    return "missed joint" if is_joint else "homes left out", "; ".join(faults)
