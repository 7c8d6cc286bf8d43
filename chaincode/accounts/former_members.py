"""The money of an organisation that has left the consortium: its final statement, and payments to it.

Its accounts and debts stay. Only trades that were agreed before its removal can still change the debts.
"""

from chaincode.accounts import issuing, keys
from chaincode.accounts.errors import LessOwed
from chaincode.accounts.records import CONFIRMED, Debt
from chaincode.api import Context, Forbidden, Record
from chaincode.api.records import Name, TimeS

ACCOUNTS = "accounts"


class FinalStatement(Record, frozen=True, kw_only=True):
    """What an organisation owed and was owed when it was removed. Each amount is positive."""

    organisation: Name
    removed_at_s: TimeS
    debts: list[Debt]


def debts_of(ctx: Context, organisation: str) -> list[Debt]:
    """Return an organisation's open debts and claims, each in the direction in which it is owed."""
    found = []
    for _, debt in ctx.within(ACCOUNTS).state.range(Debt, "debt"):
        if organisation not in (debt.debtor, debt.creditor):
            continue
        if debt.amount_nano > 0:
            found.append(debt)
        elif debt.amount_nano < 0:
            found.append(Debt(debtor=debt.creditor, creditor=debt.debtor, amount_nano=-debt.amount_nano))
    return found


def write_final_statement(ctx: Context, organisation: str) -> None:
    """Record the debts and claims of an organisation that is being removed."""
    accounts = ctx.within(ACCOUNTS)
    statement = FinalStatement(
        organisation=organisation, removed_at_s=ctx.block_time_s, debts=debts_of(ctx, organisation)
    )
    accounts.state.put(keys.final_statement(organisation), statement)
    accounts.emit("final_statement_written", statement)


def delete_final_statement(ctx: Context, organisation: str) -> None:
    """Let an organisation that is admitted again go on with its debts."""
    if find_final_statement(ctx, organisation) is not None:
        ctx.within(ACCOUNTS).state.delete(keys.final_statement(organisation))


def find_final_statement(ctx: Context, organisation: str) -> FinalStatement | None:
    """Return the final statement of a former member. Rules 9 and earlier wrote none."""
    return ctx.within(ACCOUNTS).state.find(keys.final_statement(organisation), FinalStatement)


def require_no_new_debt(ctx: Context, payer: str, payee: str) -> None:
    """Raise `Forbidden` if a payment between these organisations would change a former member's debts."""
    if payer == payee:
        return
    for organisation in (payer, payee):
        if find_final_statement(ctx, organisation) is not None:
            raise Forbidden(needed=f"a party of a member, but {organisation} has left the consortium")


def book_payment(ctx: Context, debtor: str, creditor: str, amount_nano: int) -> None:
    """Reduce a debt to a former member by what was paid outside the ledger; raise `LessOwed`."""
    # READ
    accounts = ctx.within(ACCOUNTS)
    claims = [debt for debt in debts_of(ctx, creditor) if debt.creditor == creditor]
    owed_nano = sum(debt.amount_nano for debt in claims if debt.debtor == debtor)
    # CHECK
    if owed_nano < amount_nano:
        raise LessOwed(debtor=debtor, owed_nano=owed_nano)
    # WRITE
    # The creditor now holds the money. Its issuing limit does not apply, because it issues nothing any more.
    issuing.move_liability(accounts.state, to=creditor, away_from=debtor, amount_nano=amount_nano)
    issuing.owe(accounts, creditor, debtor, amount_nano, kind=CONFIRMED)
