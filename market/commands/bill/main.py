"""`wattloom bill`: check, prove and audit bills, draw an invoice again, and record payments."""

from market.commands.bill.check import check
from market.commands.bill.draw import draw
from market.commands.bill.ledger import audit_period, prove, received
from network.ledger_options import with_ledger
from wattloom.terminal import Commands

app = Commands(
    "bill",
    help="Check, prove and audit bills, draw an invoice again, and record payments.",
    panels={"Check bills": ("prove", "check", "audit"), "Invoices and payments": ("draw", "received")},
)
app.command()(with_ledger(prove))
app.command()(with_ledger(check))
app.command("audit")(with_ledger(audit_period))
app.command()(draw)
app.command()(with_ledger(received))
