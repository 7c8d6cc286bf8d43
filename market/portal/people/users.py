"""The list of who has access to the portal, which the console and the commands share."""

import msgspec

from market.portal.people.accounts import Account, Accounts, OpenLink, Role
from market.town.folder import Town
from market.town.records import Records


class PortalUser(msgspec.Struct, frozen=True, kw_only=True):
    """Somebody who can sign in; `home` is empty for staff and auditors."""

    name: str
    role: Role
    home: str


class Users(msgspec.Struct, frozen=True, kw_only=True):
    """The accounts, and the links that can still make one or reset its password."""

    users: list[PortalUser]
    links: list[OpenLink]


def users_of(accounts: Accounts, search: str = "", *, now_s: int) -> Users:
    """Return the users and open links that have `search` in a name, their home or their role."""

    def fits(*texts: str) -> bool:
        return any(search.strip().casefold() in each.casefold() for each in texts)

    everybody, links = accounts.everybody(), accounts.open_links(now_s=now_s)
    return Users(
        users=[
            PortalUser(name=e.name, role=e.role, home=e.home)
            for e in everybody
            if fits(e.name, e.role, e.home)
        ],
        links=[each for each in links if fits(each.account, each.invited_by, each.role, each.home)],
    )


def keeps_keys(town: Town, records: Records, account: Account) -> bool:
    """Tell whether a resident's home has a key on a computer or in a browser; it outlasts the account."""
    household = records.household(account.home) if account.role is Role.HOME else None
    return household is not None and (
        not household.is_hosted or any((town.keys / account.home).glob("*.der"))
    )
