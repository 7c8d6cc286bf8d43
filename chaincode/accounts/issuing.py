"""Issuing money: how much each organisation is liable for, and what organisations owe each other.

Money is a claim on the organisation of the party that holds it. So when it moves from a party of one
organisation to a party of another, the first organisation owes the second one as much. What an organisation
is **liable** for is the money of its own parties, plus what it owes others, less what they owe it. Payments
on the ledger do not change that; minting raises it, up to the limit that the members have voted for.
"""

from chaincode.accounts import keys
from chaincode.accounts.errors import IssuingLimitReached, LessOwed
from chaincode.accounts.records import (
    CONFIRMED,
    ENERGY,
    PAYMENTS,
    Account,
    CreditLimit,
    Debt,
    DebtDay,
    DebtLine,
    DebtPaid,
    Issuer,
    Supply,
    sum_lines,
)
from chaincode.api import Context, State
from chaincode.api.records import organisation_of
from chaincode.api.versions import DEBTS_ITEMISED
from wattloom import DAY_S


def load_issuer(state: State, organisation: str) -> Issuer:
    """Return an organisation's issuing limit and liability. The limit is zero until members vote on it."""
    return state.find(keys.issuer(organisation), Issuer) or Issuer(organisation=organisation)


def set_issuing_limit(ctx: Context, organisation: str, limit_nano: int) -> None:
    """Set the most that an organisation may be liable for. `governance` calls this with its own context."""
    accounts = ctx.within("accounts")
    issuer: Issuer = load_issuer(accounts.state, organisation).limited(limit_nano)
    accounts.state.put(keys.issuer(organisation), issuer)
    accounts.emit("issuing_limit_set", issuer)


def add_liability(state: State, organisation: str, amount_nano: int) -> None:
    """Increase an organisation's liability by an amount, or reduce it if the amount is negative.

    Raises
    ------
    IssuingLimitReached : it would be liable for more than the members allow
    """
    issuer = load_issuer(state, organisation).liable_for(amount_nano)
    if amount_nano > 0 and issuer.liable_nano > issuer.limit_nano:
        raise IssuingLimitReached(
            organisation=organisation, liable_nano=issuer.liable_nano, limit_nano=issuer.limit_nano
        )
    state.put(keys.issuer(organisation), issuer)


def move_liability(state: State, *, to: str, away_from: str, amount_nano: int) -> None:
    """Make one organisation liable for an amount in place of another, whatever its limit is."""
    for organisation, change_nano in ((to, amount_nano), (away_from, -amount_nano)):
        issuer = load_issuer(state, organisation).liable_for(change_nano)
        state.put(keys.issuer(organisation), issuer)


def issue(ctx: Context, party_id: str, amount_nano: int) -> Account:
    """Add new money to an account, and make its organisation liable for it. Any contract may call this.

    Raises
    ------
    IssuingLimitReached : the organisation would be liable for more than the members allow
    SupplyTooLarge : the money supply would exceed 2^62 nano
    """
    state = ctx.within("accounts").state
    key = keys.account(party_id)
    account = state.find(key, Account) or Account(party_id=party_id)
    supply = (state.find(keys.SUPPLY, Supply) or Supply()).grown(amount_nano)
    add_liability(state, organisation_of(party_id), amount_nano)
    state.put(keys.SUPPLY, supply)
    account = account.credit(amount_nano)
    state.put(key, account)
    return account


def lend_for(ctx: Context, party_id: str, amount_nano: int) -> None:
    """Raise a party's credit limit just enough to pay an amount. Any contract may call this.

    Raises
    ------
    IssuingLimitReached, SupplyTooLarge : as in `issue`
    """
    accounts = ctx.within("accounts")
    key = keys.account(party_id)
    before = accounts.state.get(key, Account)
    account = before.able_to_pay(amount_nano)
    if lent_nano := account.credit_limit_nano - before.credit_limit_nano:
        supply = (accounts.state.find(keys.SUPPLY, Supply) or Supply()).grown(lent_nano)
        add_liability(accounts.state, organisation_of(party_id), lent_nano)
        accounts.state.put(keys.SUPPLY, supply)
        accounts.state.put(key, account)
        limit = CreditLimit(party_id=party_id, limit_nano=account.credit_limit_nano)
        accounts.emit("credit_limit_set", limit)


def owe(
    ctx: Context, debtor: str, creditor: str, amount_nano: int, *, kind: str = PAYMENTS, energy_wh: int = 0
) -> None:
    """Increase one organisation's debt to another; a negative amount reduces it.

    The line in the debt statement names the calling contract.
    """
    if debtor == creditor or not amount_nano:
        return
    first, second = sorted((debtor, creditor))
    state = ctx.within("accounts").state
    key = keys.debt(first, second)
    line = DebtLine(contract=ctx.contract, kind=kind, energy_wh=energy_wh, amount_nano=amount_nano)
    line = line.times(1 if debtor == first else -1)
    before = state.find(key, Debt) or Debt(debtor=first, creditor=second)
    state.put(key, before.grown(line.amount_nano))
    if ctx.rules_version >= DEBTS_ITEMISED:
        key = keys.of_pair("debt_day", first, second, ctx.block_time_s // DAY_S)
        day = state.find(key, DebtDay) or DebtDay(lines=[])
        state.put(key, DebtDay(lines=sum_lines([*day.lines, line])))


def owe_for_energy(
    ctx: Context, seller: str, buyer: str, amount_nano: int, *, energy_wh: int, kind: str = ENERGY
) -> None:
    """Record that the seller's organisation owes the buyer's organisation for traded energy.

    The buyer pays the seller, but its own utility supplies it, and the seller's utility receives the energy.
    """
    if seller != buyer:
        move_liability(ctx.within("accounts").state, to=seller, away_from=buyer, amount_nano=amount_nano)
        owe(ctx, seller, buyer, amount_nano, kind=kind, energy_wh=energy_wh)


def owe_within_limit(
    ctx: Context, debtor: str, creditor: str, amount_nano: int, *, kind: str, energy_wh: int = 0
) -> None:
    """Increase one organisation's debt to another, and move that much liability to the debtor.

    For any contract's context. Raises `IssuingLimitReached` if the debtor would be liable for more than the
    members allow.
    """
    state = ctx.within("accounts").state
    add_liability(state, debtor, amount_nano)
    add_liability(state, creditor, -amount_nano)
    owe(ctx, debtor, creditor, amount_nano, kind=kind, energy_wh=energy_wh)


def confirm_debt_paid(ctx: Context, request: DebtPaid) -> None:
    """Confirm that another organisation has paid its debt to the caller's, outside the ledger.

    Raises
    ------
    LessOwed : the other organisation owes less
    IssuingLimitReached : the caller's organisation, which holds that money now, would exceed its limit
    """
    # READ
    creditor = ctx.caller.organisation
    first, second = sorted((request.debtor, creditor))
    debt = ctx.state.find(keys.debt(first, second), Debt) or Debt(debtor=first, creditor=second)
    # CHECK
    owed_nano = debt.amount_nano if request.debtor == first else -debt.amount_nano
    if request.debtor == creditor or owed_nano < request.amount_nano:
        raise LessOwed(debtor=request.debtor, owed_nano=max(owed_nano, 0))
    # WRITE
    owe_within_limit(ctx, creditor, request.debtor, request.amount_nano, kind=CONFIRMED)
    ctx.emit("debt_paid", request)
