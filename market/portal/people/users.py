"""List the portal's users, and log changes of their access; shared by the console and the commands."""

import time
from collections.abc import Sequence

import msgspec

from market.office.cells import spelled_out
from market.office.changes.change_log import log_action
from market.portal.people.accounts import Account, Accounts, OpenLink, Removal, Role
from market.portal.people.permissions import Permission
from market.town.folder import Town
from market.town.records import Records
from market.town.records.change_log import ChangeAuthor, ChangeSubject, FieldChange, LoggedChange


class PortalUser(msgspec.Struct, frozen=True, kw_only=True):
    """Somebody who can sign in; `home` is empty for staff and auditors."""

    name: str
    role: Role
    home: str
    permissions: tuple[Permission, ...] = ()
    is_local: bool = True
    is_locked: bool = False


class Users(msgspec.Struct, frozen=True, kw_only=True):
    """The portal's accounts, and the open links that can create an account or reset a password."""

    users: list[PortalUser]
    links: list[OpenLink]


def users_of(accounts: Accounts, search: str = "", *, now_s: int) -> Users:
    """Return the users and open links that have `search` in a name, their home or their role."""

    def fits(*texts: str) -> bool:
        return any(search.strip().casefold() in each.casefold() for each in texts)

    everybody = accounts.everybody()
    links = accounts.open_links(now_s=now_s)
    return Users(
        users=[
            msgspec.convert(each, PortalUser, from_attributes=True)
            for each in everybody
            if fits(each.name, each.role, each.home)
        ],
        links=[each for each in links if fits(each.account, each.invited_by, each.role, each.home)],
    )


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
        log_action(
            records, by, ChangeSubject.PERMISSIONS, "", old, new | {"user": f"{spelled_out(name)} (staff)"}
        )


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
