"""End the access to the portal that a restore would otherwise bring back."""

import time
from collections import Counter
from collections.abc import Iterable
from contextlib import closing, suppress
from typing import NamedTuple

from sqlalchemy import select

from market.office.cells import spelled_out
from market.office.changes.change_log import command_user
from market.storage.folder import PAIRING, Town
from market.users.database import accounts as account_rows
from market.users.database import passkeys as passkey_rows
from market.users.user_accounts import Account, AccountError, Accounts, Role
from market.users.user_list import log_removal
from wattloom.databases import DatabaseUnusable, read_once


class _Secrets(NamedTuple):
    """Whose an account is, and everything that opens it."""

    role: str
    home: str
    password: str
    code_key: bytes | None
    passkeys: frozenset[str]

    def outlasts(self, earlier: "_Secrets") -> bool:
        """Tell whether all that opened the account `earlier` still does."""
        is_same = (self.password, self.code_key) == (earlier.password, earlier.code_key)
        return is_same and earlier.passkeys <= self.passkeys


def end_access(town: Town, old: Town | None, renamed: Town | None) -> list[str]:
    """End all sessions, pairings, API tokens and links, remove or lock accounts, and return notes.

    Staff, auditors and guests are always locked. A treasurer who works alone keeps the password, because no
    colleague can have removed that account. `old` is the folder in which the market has run last.
    Without it, `renamed` may tell of some removals, but not that there were no others.
    """
    for file in (town.keys / "portal.key", *town.keys.glob(f"*/{PAIRING}")):
        file.unlink(missing_ok=True)
    if not (town.path / "accounts.db").exists():
        return []
    with closing(Accounts(town.accounts_url)) as accounts:
        ended = accounts.withdraw_open_links(now_s=int(time.time()))  # links expire by the machine's clock
        for token in (tokens := accounts.tokens.all()):
            accounts.tokens.revoke(token)
        works_alone = [each.role for each in accounts.of_home("")] == [Role.STAFF]
        sharing = _sharing_a_home(accounts) if renamed else set()
        removed, doubtful = _follow_old_accounts(town, accounts, old or renamed)
        doubtful |= sharing
        locked: dict[Role, list[str]] = {role: [] for role in Role}
        for each in accounts.everybody():
            is_trusted = each.role is Role.HOME or (works_alone and not each.home)
            if each.is_local and (each.name in doubtful or not is_trusted):
                accounts.lock(each.name)
                locked[each.role].append(each.name)
    office, guests, residents = (
        locked[Role.STAFF] + locked[Role.AUDITOR],
        locked[Role.GUEST],
        locked[Role.HOME],
    )
    notes = (
        (ended, f"invitations and recovery links that have ended: {ended}; invite these people again"),
        (removed, f"accounts that were removed since the backup, and are removed again: {_names(removed)}"),
        (
            residents,
            f"residents who are locked, because their access may have ended: {len(residents)}; "
            "`wattloom market invite-homes` with --write sends recovery links to their homes' customers",
        ),
        (guests, f"guests who are locked: {len(guests)}; their families can remove and invite them again"),
        (tokens, f"API tokens that have ended: {len(tokens)}; make those that are still needed again"),
        (
            office,
            f"staff and auditors who are locked: {_names(sorted(office))}; for each who "
            "still works for you, run `wattloom market invite` with `--lost NAME`, and check the "
            "permissions, which are those of the backup; remove the others",
        ),
    )
    return [note for found, note in notes if found]


def _follow_old_accounts(town: Town, accounts: Accounts, old: Town | None) -> tuple[list[str], set[str]]:
    """Repeat the removals since the backup. Return their names, and the accounts that have to be locked.

    New passwords are not copied, because the old machine may have been in a thief's hands.
    """
    everybody = accounts.everybody()
    later: dict[str, _Secrets] = {}
    if old is not None:
        with suppress(DatabaseUnusable):
            later = _read_secrets(old.accounts_url)
    if not later:  # any resident who shares a home may have been removed
        return [], _sharing_a_home(accounts)
    earlier = _read_secrets(town.accounts_url)
    gone = [
        each for each in everybody if each.name not in later or later[each.name][:2] != earlier[each.name][:2]
    ]
    removed = [each.name for each in gone if _remove(town, accounts, each)]
    changed = {name for name in earlier.keys() & later.keys() if not later[name].outlasts(earlier[name])}
    return removed, changed | {each.name for each in gone}


def _sharing_a_home(accounts: Accounts) -> set[str]:
    residents = [each for each in accounts.everybody() if each.role is Role.HOME]
    in_home = Counter(each.home for each in residents)
    return {each.name for each in residents if in_home[each.home] > 1}


def _remove(town: Town, accounts: Accounts, account: Account) -> bool:
    try:
        removal = accounts.remove(account.name, now_s=int(time.time()))
    except AccountError:  # a guest has gone with its resident, or this is the last administrator
        return False
    with town.records() as records:
        log_removal(records, command_user(), removal)
    return True


def _read_secrets(url: str) -> dict[str, _Secrets]:
    """Read a database of accounts without changing it. May raise `DatabaseUnusable`."""
    passkeys: dict[str, set[str]] = {}
    for row in read_once(url, select(passkey_rows.c.account, passkey_rows.c.credential_id)):
        passkeys.setdefault(row.account, set()).add(row.credential_id)
    columns = (account_rows.c[name] for name in ("name", "role", "home", "password", "code_key"))
    return {
        row.name: _Secrets(
            row.role, row.home, row.password, row.code_key, frozenset(passkeys.get(row.name, ()))
        )
        for row in read_once(url, select(*columns))
    }


def _names(names: Iterable[str]) -> str:
    return ", ".join(map(spelled_out, names))
