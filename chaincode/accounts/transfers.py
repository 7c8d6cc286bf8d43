"""Transfers for other contracts: lock money, unlock it, pay, and settle many parties at once.

Each function takes the calling contract's context. `ValueError` marks a bug of that contract: a negative
amount, or more than is locked.
"""

from collections.abc import Iterable
from typing import NamedTuple

from msgspec import UNSET, UnsetType
from msgspec.structs import replace

from chaincode.accounts import keys
from chaincode.accounts.errors import InsufficientFunds
from chaincode.accounts.issuing import owe
from chaincode.accounts.records import Account
from chaincode.api import Context, Record
from chaincode.api.records import is_bearer, organisation_of
from chaincode.api.versions import DUES_RESERVED


def load_account(ctx: Context, party_id: str) -> Account:
    """Return a party's account; raise `NotFound`."""
    return ctx.within("accounts").state.get(keys.account(party_id), Account)


def save_account(ctx: Context, account: Account) -> None:
    """Write an account after locking or unlocking money. Any other change must involve two accounts."""
    ctx.within("accounts").state.put(keys.account(account.party_id), account)


def lock(ctx: Context, party_id: str, amount_nano: int) -> None:
    """Lock free money of a party; raise `NotFound` or `InsufficientFunds`."""
    _require_not_negative(amount_nano)
    state = ctx.within("accounts").state
    key = keys.account(party_id)
    state.put(key, state.get(key, Account).lock(amount_nano))


class Due(Record, frozen=True, kw_only=True):
    """An amount that a party still owes for a bill or a reserved payment. A reservation may expire."""

    amount_nano: int
    until_s: int | UnsetType = UNSET


def set_due(ctx: Context, party_id: str, slot_start_s: int, amount_nano: int, *, may_add: bool) -> None:
    """Set the amount that is reserved for a period's unpaid bill, so that the party cannot give it away.

    An existing reservation is always updated or deleted. A new one is created only with `may_add`.
    """
    state = ctx.within("accounts").state
    key = keys.due(party_id, slot_start_s)
    is_kept = state.exists(key)
    if amount_nano > 0 and (is_kept or may_add):
        state.put(key, Due(amount_nano=amount_nano))
    elif is_kept:
        state.delete(key)


def spare_nano(ctx: Context, account: Account) -> int:
    """Return how much a party may give away: its own money, minus unpaid bills and reserved payments."""
    if ctx.rules_version < DUES_RESERVED or not account.own_nano:
        return account.own_nano
    dues = ctx.within("accounts").state.range(Due, "due", account.party_id)
    kept = (each for _, each in dues if each.until_s is UNSET or ctx.block_time_s < each.until_s)
    return max(account.own_nano - sum(each.amount_nano for each in kept), 0)


def require_spare(ctx: Context, account: Account, amount_nano: int) -> None:
    """Raise `InsufficientFunds` if the amount is more than the party may give away."""
    if (free_nano := spare_nano(ctx, account)) < amount_nano:
        raise InsufficientFunds(needed_nano=amount_nano, free_nano=free_nano)


def lock_own(ctx: Context, party_id: str, amount_nano: int) -> None:
    """Lock a party's own money, without using credit; raise `NotFound` or `InsufficientFunds`."""
    require_spare(ctx, load_account(ctx, party_id), amount_nano)
    lock(ctx, party_id, amount_nano)


def unlock(ctx: Context, party_id: str, amount_nano: int) -> None:
    """Give locked money back to its party; raise `NotFound`."""
    _require_not_negative(amount_nano)
    state = ctx.within("accounts").state
    key = keys.account(party_id)
    state.put(key, state.get(key, Account).release(amount_nano).credit(amount_nano))


def pay_locked(ctx: Context, *, payer: str, payee: str, amount_nano: int) -> None:
    """Move locked money of the payer into the payee's free money; raise `NotFound`.

    A bearer's account is opened by the first payment, and forgotten when it is empty.
    """
    if payer == payee:
        unlock(ctx, payer, amount_nano)
        return
    # READ
    state = ctx.within("accounts").state
    from_key = keys.account(payer)
    to_key = keys.account(payee)
    paying = state.get(from_key, Account)
    receiving = Account(party_id=payee) if is_bearer(payee) else None
    receiving = state.find(to_key, Account) or receiving or state.get(to_key, Account)
    # CHECK
    _require_not_negative(amount_nano)
    paying = paying.release(amount_nano)
    # WRITE
    if is_bearer(payer) and not paying.total_nano:
        state.delete(from_key)
    else:
        state.put(from_key, paying)
    state.put(to_key, receiving.credit(amount_nano))
    owe(ctx, organisation_of(payer), organisation_of(payee), amount_nano)


def free_nano(ctx: Context, party_id: str) -> int:
    """Return a party's free money; raise `NotFound`."""
    return ctx.within("accounts").state.get(keys.account(party_id), Account).free_nano


def locked_nano(ctx: Context, party_id: str) -> int:
    """Return a party's locked money; a party without an account has none."""
    account = ctx.within("accounts").state.find(keys.account(party_id), Account)
    return 0 if account is None else account.locked_nano


def pay_free(ctx: Context, *, payer: str, payee: str, amount_nano: int) -> None:
    """Move free money of the payer into the payee's; raise `NotFound` or `InsufficientFunds`."""
    lock(ctx, payer, amount_nano)
    pay_locked(ctx, payer=payer, payee=payee, amount_nano=amount_nano)


def hold(ctx: Context, party_id: str, amount_nano: int) -> None:
    """Put a party's earnings on hold, or release them if the amount is negative; raise `NotFound`."""
    state = ctx.within("accounts").state
    key = keys.account(party_id)
    state.put(key, state.get(key, Account).hold(amount_nano))


def _require_not_negative(amount_nano: int) -> None:
    if amount_nano < 0:
        raise ValueError(f"an amount is not negative: {amount_nano}")


class Obligation(NamedTuple):
    """An amount to unlock for a party, and how much of it the party must pay (negative: it is paid)."""

    party_id: str
    unlock_nano: int
    owes_nano: int


def settle_obligations(ctx: Context, obligations: Iterable[Obligation], *, clearing_house: str) -> int:
    """Pay the parties' obligations into or out of the clearing house's locked money; return its increase.

    `ValueError` marks a bug of the calling contract: a party owes more than is unlocked, the clearing house
    owes more than it has locked, or it is among the parties.

    Raises
    ------
    NotFound : a party or the clearing house has no account
    """
    state = ctx.within("accounts").state
    grown_nano = 0
    house = organisation_of(clearing_house)
    for party_id, unlock_nano, owes_nano in obligations:
        if party_id == clearing_house or owes_nano > unlock_nano or unlock_nano < 0:
            raise ValueError(f"{party_id} cannot owe {owes_nano} nano of {unlock_nano} to {clearing_house}")
        key = keys.account(party_id)
        account = state.get(key, Account).release(unlock_nano)
        state.put(key, account.credit(unlock_nano - owes_nano))
        owe(ctx, organisation_of(party_id), house, owes_nano)
        grown_nano += owes_nano
    _add_locked(ctx, clearing_house, grown_nano)
    return grown_nano


def _add_locked(ctx: Context, party_id: str, amount_nano: int) -> None:
    state = ctx.within("accounts").state
    key = keys.account(party_id)
    account = state.get(key, Account)
    if amount_nano < 0:
        account = account.release(-amount_nano)
    else:
        account = replace(account, locked_nano=account.locked_nano + amount_nano)
    state.put(key, account)
