"""The `accounts` contract: account balances, deposits, payouts, credit limits and transfers."""

from msgspec import UNSET

from chaincode.accounts import currencies, debts, deposits, former_members, issuing, keys, transfers
from chaincode.accounts.records import (
    Account,
    AccountOwners,
    Accounts,
    Amount,
    CreditLimit,
    Debt,
    Issuer,
    PageOfOrganisations,
    Party,
    PaymentRefs,
    Payments,
    Reservation,
    Supply,
    Transfer,
    Transferred,
)
from chaincode.api import AlreadyExists, Context, Contract, Forbidden, InvalidArgument, Page
from chaincode.api.records import organisation_of
from chaincode.api.versions import (
    ACCOUNTS_READ_TOGETHER,
    CURRENCIES_STATED,
    DEBT_INVOICES_BOOKED,
    DUES_RESERVED,
    PLUGINS_GUARDED,
)

accounts = Contract("accounts", summary="Balances of the members in whole nano-units of the currency.")


@accounts.transaction()
def open(ctx: Context, request: Party) -> Account:  # noqa: A001 - the function's name on the ledger
    """Open an empty account for the caller; a registrar may open one for a party of its organisation.

    Raises
    ------
    AlreadyExists : the party has an account
    """
    # READ
    key = keys.account(request.party_id)
    # CHECK
    if request.party_id != ctx.caller.party_id:
        ctx.require_role("registrar")
        _require_same_organisation(ctx, request.party_id)
    if ctx.state.exists(key):
        raise AlreadyExists(key=f"accounts:{key}")
    # WRITE
    account = Account(party_id=request.party_id)
    ctx.state.put(key, account)
    return account


@accounts.transaction(roles=["settlement-agent"])
def mint(ctx: Context, request: Amount) -> Account:
    """Credit a deposit made outside the ledger to an account of the caller's organisation.

    Raises
    ------
    Forbidden : the party is another organisation's
    NotFound : the party has no account
    AlreadyExists : a payment with this reference has already been booked
    IssuingLimitReached : the organisation would be liable for more than the members allow
    SupplyTooLarge : the money supply would exceed 2^62 nano
    """
    # CHECK
    _require_same_organisation(ctx, request.party_id)
    ctx.state.get(keys.account(request.party_id), Account)
    # WRITE
    _count_once(ctx, request)
    account = issuing.issue(ctx, request.party_id, request.amount_nano)
    ctx.emit("minted", request)
    return account


@accounts.transaction(roles=["settlement-agent"])
def burn(ctx: Context, request: Amount) -> Account:
    """Debit a payout made outside the ledger from an account of the caller's organisation.

    Credit is not paid out.

    Raises
    ------
    Forbidden : the party is another organisation's
    NotFound : the party has no account
    AlreadyExists : a payment with this reference has already been booked
    InsufficientFunds : the account does not have enough free money of its own
    """
    # READ
    account = ctx.state.get(keys.account(request.party_id), Account)
    # CHECK
    _require_same_organisation(ctx, request.party_id)
    account = account.give(request.amount_nano)
    # WRITE
    return _withdraw(ctx, request, account)


@accounts.transaction(roles=["settlement-agent"], since=2)
def take_back(ctx: Context, request: Amount) -> Account:
    """Debit a deposit that a bank has taken back, such as a returned direct debit.

    The party owes the amount again, so this may use its credit. Locked and held money stays. Nobody on the
    ledger gets the amount.

    Raises
    ------
    Forbidden : the party is another organisation's
    InvalidArgument : the reference is empty
    NotFound : the party has no account
    AlreadyExists : a payment with this reference has already been booked
    InsufficientFunds : the account does not have enough free money, including its credit
    """
    # READ
    account = ctx.state.get(keys.account(request.party_id), Account)
    # CHECK
    _require_same_organisation(ctx, request.party_id)
    if not request.reference:
        raise InvalidArgument(reason="reference is empty, name the payment that came back")
    account = account.debit(request.amount_nano)
    # WRITE
    return _withdraw(ctx, request, account)


@accounts.transaction(roles=["settlement-agent"], since=3)
def reserve(ctx: Context, request: Reservation) -> None:
    """Reserve an amount in a party's account until `burn` or `take_back` takes it under this reference.

    The party cannot give the reserved amount away. A new reservation replaces an earlier one with the same
    reference, and may exceed the account's balance. If the payment has already been booked, the call does
    nothing.

    Raises
    ------
    Forbidden : the party is another organisation's
    """
    # CHECK
    _require_same_organisation(ctx, request.party_id)
    # WRITE
    if not ctx.state.exists(keys.payment(request.party_id, request.reference)):
        until_s = ctx.block_time_s + request.for_s if request.for_s else UNSET
        due = transfers.Due(amount_nano=request.amount_nano, until_s=until_s)
        ctx.state.put(keys.reserved(request.party_id, request.reference), due)


@accounts.transaction(roles=["utility"])
def set_credit_limit(ctx: Context, request: CreditLimit) -> Account:
    """Set the credit limit of a party of the caller's organisation.

    The organisation is liable for credit just as for deposited money. The limit cannot be lowered below the
    credit in use, so set it again after the party has paid.

    Raises
    ------
    Forbidden : the party is another organisation's
    NotFound : the party has no account
    IssuingLimitReached : the organisation would be liable for more than the members allow
    SupplyTooLarge : the money supply would exceed 2^62 nano
    """
    # READ
    key = keys.account(request.party_id)
    before = ctx.state.get(key, Account)
    supply = ctx.state.find(keys.SUPPLY, Supply) or Supply()
    # CHECK
    _require_same_organisation(ctx, request.party_id)
    account = before.allow(request.limit_nano)
    change_nano = account.credit_limit_nano - before.credit_limit_nano
    supply = supply.grown(change_nano)
    # WRITE
    issuing.add_liability(ctx.state, ctx.caller.organisation, change_nano)
    ctx.state.put(keys.SUPPLY, supply)
    ctx.state.put(key, account)
    limit = CreditLimit(party_id=request.party_id, limit_nano=account.credit_limit_nano)
    ctx.emit("credit_limit_set", limit)
    return account


@accounts.transaction()
def transfer(ctx: Context, request: Transfer) -> None:
    """Transfer the caller's free money to another party; credit can only buy energy.

    Raises
    ------
    InvalidArgument : the payee is the caller
    Forbidden : the payee's organisation has left the consortium, or has another currency
    NotFound : one of them has no account
    InsufficientFunds : the caller does not have enough free money of its own
    """
    # READ
    state, caller = ctx.state, ctx.caller.party_id
    from_key = keys.account(caller)
    to_key = keys.account(request.payee)
    payer = state.get(from_key, Account)
    payee = state.get(to_key, Account)
    # CHECK
    if request.payee == caller:
        raise InvalidArgument(reason="payee is the caller, name another party")
    former_members.require_no_new_debt(ctx, ctx.caller.organisation, organisation_of(request.payee))
    currencies.require_one_currency(ctx, {ctx.caller.organisation, organisation_of(request.payee)})
    transfers.require_spare(ctx, payer, request.amount_nano)
    payer = payer.give(request.amount_nano)
    # WRITE
    state.put(from_key, payer)
    state.put(to_key, payee.credit(request.amount_nano))
    issuing.owe(ctx, ctx.caller.organisation, organisation_of(request.payee), request.amount_nano)
    ctx.emit("transferred", Transferred(payer=caller, payee=request.payee, amount_nano=request.amount_nano))


@accounts.query()
def statement(ctx: Context, request: Party) -> Account:
    """Show an account to its party, to an auditor or to its organisation's settlement agent.

    Raises
    ------
    NotFound : the party has no account
    """
    if request.party_id != ctx.caller.party_id:
        ctx.require_role("auditor", "settlement-agent")
        if ctx.caller.role == "settlement-agent":
            _require_same_organisation(ctx, request.party_id)
    return ctx.state.get(keys.account(request.party_id), Account)


@accounts.query(roles=["auditor", "settlement-agent"], since=ACCOUNTS_READ_TOGETHER)
def find_accounts(ctx: Context, request: AccountOwners) -> Accounts:
    """Show the listed parties' accounts, to an auditor or to their settlement agent."""
    if ctx.caller.role == "settlement-agent":
        for party_id in request.party_ids:
            _require_same_organisation(ctx, party_id)
    found = [ctx.state.find(keys.account(party_id), Account) for party_id in request.party_ids]
    return Accounts(accounts=[each for each in found if each is not None])


@accounts.query(roles=["auditor", "settlement-agent"], since=2)
def find_payments(ctx: Context, request: PaymentRefs) -> Payments:
    """Show which of the listed payments are booked, to an auditor or the parties' settlement agent."""
    if ctx.caller.role == "settlement-agent":
        for payment in request.payments:
            _require_same_organisation(ctx, payment.party_id)
    found = [ctx.state.find(keys.payment(each.party_id, each.reference), Amount) for each in request.payments]
    return Payments(payments=[each for each in found if each is not None])


@accounts.query(roles=["auditor"])
def total(ctx: Context) -> Supply:
    """Show the money supply: minted minus burned money, which equals the sum of all accounts."""
    return ctx.state.find(keys.SUPPLY, Supply) or Supply()


OVERSEERS = ["auditor", "consortium-admin", "settlement-agent", "utility"]


@accounts.query(roles=OVERSEERS)
def list_issuers(ctx: Context, request: PageOfOrganisations) -> Page[Issuer]:
    """Show each organisation's issuing limit and liability, page by page."""
    return ctx.state.page(Issuer, "issuer", limit=request.limit, bookmark=request.bookmark)


@accounts.query(roles=OVERSEERS)
def list_debts(ctx: Context, request: PageOfOrganisations) -> Page[Debt]:
    """Show what organisations owe each other, page by page."""
    return ctx.state.page(Debt, "debt", limit=request.limit, bookmark=request.bookmark)


accounts.transaction(roles=["settlement-agent"])(issuing.confirm_debt_paid)
accounts.query(roles=OVERSEERS, since=3)(debts.read_debt_statement)
accounts.transaction(roles=["settlement-agent"], since=3)(debts.book_debt_statement)
accounts.transaction(roles=["settlement-agent"], since=DEBT_INVOICES_BOOKED)(debts.book_debt_invoice)
accounts.transaction(roles=["utility"], since=CURRENCIES_STATED)(currencies.state_currency)
accounts.query(since=CURRENCIES_STATED)(currencies.read_currencies)
accounts.timer(deposits.expire_deposit, since=PLUGINS_GUARDED)


def _require_same_organisation(ctx: Context, party_id: str) -> None:
    organisation = organisation_of(party_id)
    if organisation != ctx.caller.organisation:
        raise Forbidden(needed=f"a {ctx.caller.role} of {organisation}")


def _withdraw(ctx: Context, payment: Amount, account: Account) -> Account:
    """Save an account after a payout, and remove the paid amount from the money supply."""
    supply = ctx.state.find(keys.SUPPLY, Supply) or Supply()
    _count_once(ctx, payment)
    issuing.add_liability(ctx.state, ctx.caller.organisation, -payment.amount_nano)
    ctx.state.put(keys.SUPPLY, supply.shrunk(payment.amount_nano))
    ctx.state.put(keys.account(payment.party_id), account)
    ctx.emit("burned", payment)
    return account


def _count_once(ctx: Context, payment: Amount) -> None:
    if payment.reference:
        key = keys.payment(payment.party_id, payment.reference)
        if ctx.state.exists(key):
            raise AlreadyExists(key=f"accounts:{key}")
        ctx.state.put(key, payment)
        reserved = keys.reserved(payment.party_id, payment.reference)
        if ctx.rules_version >= DUES_RESERVED and ctx.state.exists(reserved):
            ctx.state.delete(reserved)
