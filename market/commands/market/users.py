"""Commands of `wattloom market` that list who has access to the portal, confirm it, and end it."""

import time
from collections.abc import Sequence
from contextlib import closing
from typing import TYPE_CHECKING, Annotated

import typer

from market.commands.options import Folder
from market.local_time import local_time
from market.office.cells import spelled_out
from market.storage.folder import Town
from wattloom.terminal import AsJson, fail, show_json, show_table, tell, warn

if TYPE_CHECKING:
    from market.users.user_accounts import Accounts, OpenLink
    from market.users.user_list import PortalUser


def users(
    folder: Folder,
    search: Annotated[
        str, typer.Argument(help="Part of a name, a home or a role, such as staff. Default: list all.")
    ] = "",
    as_json: AsJson = False,
) -> None:
    """List who can sign in to the portal, and the invitation links that are still open."""
    from market.portal.people.inviting import end_misaddressed
    from market.users.user_list import users_of

    with _accounts(town := Town(folder)) as accounts, town.records() as records:
        end_misaddressed(town, records, accounts)
        found = users_of(accounts, search, now_s=int(time.time()))
    if as_json:
        show_json(found)
        return
    if found.users:
        show_table(("name", "role", "home"), [(spelled_out(e.name), _role(e), e.home) for e in found.users])
    else:
        typer.echo("no user is found; `wattloom market invite` makes a link for one")
    _show_links(town, found.links, "open links")


def remove_user(
    folder: Folder,
    name: Annotated[
        str, typer.Argument(help="Sign-in name of a resident, guest, clerk or auditor, such as ann.")
    ],
    dry_run: Annotated[bool, typer.Option("--dry-run", help="Only show what would end.")] = False,
) -> None:
    """Remove a portal account at once, with its sessions, passkeys, guests and open links.

    The home, its invoices and the logs stay.
    """
    from market.office.changes.change_log import command_user
    from market.users.user_accounts import AccountError
    from market.users.user_list import keeps_keys, log_removal

    with _accounts(town := Town(folder)) as accounts, town.records() as records:
        if not dry_run:
            records.require_writable()
        try:
            removal = accounts.remove(accounts.listed_name(name), now_s=int(time.time()), save=not dry_run)
        except AccountError as error:
            if accounts.account(accounts.listed_name(name)) is not None:
                fail(f"{name[:100]!r}: {error}")
            fail(f"{name[:100]!r}: there is no such account; see `wattloom market users {folder}`")
        if not dry_run:
            log_removal(records, command_user(), removal)
        has_keys = keeps_keys(town, records, removal.account)
    account = removal.account
    done = "would remove" if dry_run else "removed"
    typer.echo(
        f"{done} {spelled_out(account.name)} ({', '.join(filter(None, (account.role.value, account.home)))})"
    )
    for guest in removal.guests:
        typer.echo(f"{done} {guest} (guest, {account.home})")
    _show_links(town, removal.links, "links that end with it; invite these people again")
    if removal.invited:
        show_table(("name", "home"), [(each.name, each.home) for each in removal.invited])
        warn(
            f"these accounts stay, and were made from invitations by {account.name}; "
            "if you distrust this person, ask each family whether the account is theirs"
        )
    if has_keys:
        warn(
            f"{account.home} has a key on a computer or in a browser, which goes on working; "
            "if this person has it, stop the service and run "
            f"`wattloom market replace-key {folder} {account.home} --take-back`"
        )


def confirm_user(
    folder: Folder,
    name: Annotated[str, typer.Argument(help="Sign-in name of the new staff account, such as dora.")],
) -> None:
    """Confirm a staff account that a colleague has invited, so that it counts as a second person.

    First ask the new colleague directly whether they have made this account.
    """
    from market.office.changes.change_log import command_user
    from market.users.user_accounts import Role
    from market.users.user_list import confirm_colleague

    with _accounts(town := Town(folder)) as accounts, town.records() as records:
        account = accounts.account(accounts.listed_name(name))
        if account is None or account.role is not Role.STAFF:
            fail(f"{name[:100]!r}: there is no such staff account; see `wattloom market users {folder}`")
        confirm_colleague(accounts, records, account, command_user())
    tell(f"{spelled_out(account.name)} can now approve")


def withdraw_link(
    folder: Folder,
    link: Annotated[str, typer.Argument(help="ID from `wattloom market users`, such as 3f9a1c07be52.")],
) -> None:
    """End an invitation or recovery link that nobody has used yet."""
    from market.office.changes.change_log import command_user
    from market.users.user_list import log_withdrawal

    with _accounts(town := Town(folder)) as accounts, town.records() as records:
        records.require_writable()
        if (ended := accounts.withdraw_link(link)) is None:
            fail(f"{link[:40]!r}: no open link has this ID; see `wattloom market users {folder}`")
        log_withdrawal(records, command_user(), ended)
    tell(f"the link {link} is withdrawn")


def _role(user: "PortalUser") -> str:
    """Return a user's role, with the permissions of a staff account that lacks some."""
    from market.users.permissions import ALL_PERMISSIONS

    is_limited = user.role == "staff" and user.permissions != ALL_PERMISSIONS
    role = f"staff ({', '.join(user.permissions) or 'no permissions'})" if is_limited else user.role.value
    if user.unconfirmed_inviter:
        role += f", invited by {spelled_out(user.unconfirmed_inviter)}, waits for `confirm-user`"
    return f"{role}, locked until `invite --lost`" if user.is_locked else role


def _accounts(town: Town) -> "closing[Accounts]":
    from market.users.user_accounts import Accounts  # loads slowly

    return closing(Accounts.of(town))


def _show_links(town: Town, links: Sequence["OpenLink"], title: str) -> None:
    zone = town.settings.zone
    rows = [
        (e.link_id, e.role.value, e.home, e.account, e.invited_by, local_time(e.until_s, zone).date())
        for e in links
    ]
    if rows:
        show_table(("ID", "role", "home", "resets", "made by", "until"), rows, title=title)
