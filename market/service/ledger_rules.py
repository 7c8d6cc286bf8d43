"""The oldest rules under which a market opens new days.

Only a ledger that the market does not run itself can have older ones, until its members vote. The market then
still starts, and bills, invoices and proves the days that are open already.
"""

from typing import Final

from wattloom.messages import Message

MIN_RULES: Final = 9


def missing_vote(rules_version: int) -> Message | None:
    """Say which vote the members must hold before new days can be opened; None if the rules suffice."""
    if rules_version >= MIN_RULES:
        return None
    return Message(
        "no new days are opened, because the ledger has rules %(rules)s; its members must vote for an "
        "upgrade to rules %(needed)s or later",
        rules=rules_version,
        needed=MIN_RULES,
    )
