"""List the portal's users, and log changes of their access; shared by the console and the commands."""

import time
from collections.abc import Sequence

import msgspec

from market.office.cells import spelled_out
from market.office.changes.change_log import log_action
from market.office.customers.search import Searchable, select
from market.office.customers.second_person import staff_label
from market.storage.folder import Town
from market.storage.records import Records
from market.storage.records.change_log import (
    ChangeAuthor,
    ChangeSubject,
    ChangeWay,
    FieldChange,
    LoggedChange,
)
from market.users.permissions import Permission
from market.users.user_accounts import Account, AccountError, Accounts, OpenLink, Removal, Role


class PortalUser(msgspec.Struct, frozen=True, kw_only=True):
    """Somebody who can sign in; the fields are those of `Account`."""

    name: str
    role: Role
    home: str
    permissions: tuple[Permission, ...] = ()
    is_local: bool = True
    is_locked: bool = False
    unconfirmed_inviter: str = ""


class Users(msgspec.Struct, frozen=True, kw_only=True):
    """The portal's accounts, and the open links that can create an account or reset a password."""

    users: list[PortalUser]
    links: list[OpenLink]


def users_of(accounts: Accounts, search: str = "", *, now_s: int) -> Users:
    """Return the users and open links that have `search` in a name, their home or their role."""
    users = select(
        search, accounts.everybody(), lambda it: Searchable(it.name, (it.role, it.home), (it.name,))
    )
    links = select(
        search,
        accounts.open_links(now_s=now_s),
        lambda it: Searchable("", (it.account, it.invited_by, it.role, it.home)),
    )
    return Users(users=[portal_user(each) for each in users], links=links)


def portal_user(account: Account) -> PortalUser:
    """Return what lists show of an account."""
    return msgspec.convert(account, PortalUser, from_attributes=True)


def may_confirm(by: ChangeAuthor, account: Account) -> bool:
    """Tell whether a person is neither the holder nor the inviter of an account that awaits confirmation."""
    involved = (ChangeAuthor(ChangeWay.PORTAL, name) for name in (account.name, account.unconfirmed_inviter))
    # Whoever runs commands can make any account, so a treasurer who works alone may confirm one in this way.
    is_other = by.way is ChangeWay.COMMAND or not any(map(by.is_same_person, involved))
    return bool(account.unconfirmed_inviter) and is_other


def confirm_colleague(accounts: Accounts, records: Records, account: Account, by: ChangeAuthor) -> None:
    """Let an account that a colleague has invited approve requests; raise `AccountError` if refused."""
    records.require_writable()
    if account.unconfirmed_inviter and not may_confirm(by, account):
        raise AccountError("Somebody who has not invited this account must confirm it.")
    if not accounts.confirm(account):
        raise AccountError("This account does not wait for a confirmation.")
    log_action(records, by, ChangeSubject.CONFIRMATION, "", {}, {"user": staff_label(account.name)})


def log_removal(records: Records, by: ChangeAuthor, removal: Removal) -> None:
    """Write a removed account and its guests into the log of changes."""
    account = removal.account
    names = [
        f"{spelled_out(account.name)} ({account.role})",
        *(f"{each} ({Role.GUEST})" for each in removal.guests),
    ]
    _log(records, by, account.home, FieldChange("user", ", ".join(names), ""))


def log_withdrawal(records: Records, by: ChangeAuthor, link: OpenLink) -> None:
    """Write a withdrawn link into the log of changes."""
    _log(records, by, link.home, FieldChange("link", f"{link.account or link.link_id} ({link.role})", ""))


def log_permissions(
    records: Records, by: ChangeAuthor, name: str, before: Sequence[Permission], after: Sequence[Permission]
) -> None:
    """Write a staff account's new permissions into the log of changes, unless they are the same."""
    if after != before:
        old = {"permissions": ", ".join(before)}
        new = {"permissions": ", ".join(after)}
        log_action(records, by, ChangeSubject.PERMISSIONS, "", old, new | {"user": staff_label(name)})


def _log(records: Records, by: ChangeAuthor, home: str, ended: FieldChange) -> None:
    entry = LoggedChange(
        at_s=int(time.time()), by=by, subject=ChangeSubject.ACCESS, home=home, fields=(ended,)
    )
    with records.transaction() as transaction:
        transaction.log.add([entry])


def keeps_keys(town: Town, records: Records, account: Account) -> bool:
    """Tell whether a resident's home has a key on a computer or in a browser, which outlives the account."""
    household = records.household(account.home) if account.role is Role.HOME else None
    return household is not None and (
        not household.is_hosted or any((town.keys / account.home).glob("*.der"))
    )
