"""The Users page, where administrators invite colleagues, assign permissions, and end access."""

import time
from collections.abc import Sequence
from typing import Final

from flask import Blueprint, abort, redirect, render_template, request, session, url_for
from flask.typing import ResponseReturnValue

from market.office.cells import spelled_out
from market.office.changes.change_log import log_invitations
from market.portal.console.words import ConsoleError
from market.portal.context import the_account, the_author, the_portal
from market.portal.language import gettext, translated
from market.portal.office.approvals import require_confirmed
from market.portal.people.inviting import end_misaddressed
from market.portal.people.passwords import require_password
from market.portal.responses import PageResponse, show
from market.users.permissions import Need, Permission, in_order
from market.users.user_accounts import Account, AccountError, Role
from market.users.user_list import Users, keeps_keys, log_permissions, log_removal, log_withdrawal, users_of

bp = Blueprint("users", __name__)
bp.add_app_template_global(spelled_out)


FEWEST_STAFF: Final = 2
"""The minimum number of staff accounts that the console keeps, so that no clerk can remove all others."""

COLLEAGUE_CODE: Final = "colleague_code"
"""The session's key for a new invitation's code, until the page has shown it."""


@bp.get("/office/users", endpoint="show")
@bp.get("/office/users.json", endpoint="as_json")
def users() -> PageResponse[Users]:
    """Show all users and open links, or those with `q` in their name, home or role."""
    portal = the_portal()
    end_misaddressed(portal.town, portal.records, portal.accounts)
    found = users_of(portal.accounts, request.args.get("q", "")[:140], now_s=int(time.time()))
    staff = [each for each in portal.accounts.of_home("") if each.role is Role.STAFF]
    lacks_fallback = not any(e.is_local and Permission.ADMINISTRATION in e.permissions for e in staff)
    code = session.pop(COLLEAGUE_CODE, None)
    return show(
        "users.html",
        found,
        has_colleagues=len(staff) > 1,
        lacks_fallback=lacks_fallback,
        invitation=code and url_for("sign_in.welcome", code=code, _external=True),
    )


@bp.post("/office/users/invite")
def invite() -> ResponseReturnValue:
    """Make a link for a colleague's account with each `permission`; this needs the clerk's password."""
    require_confirmed()
    if not the_account().is_local:  # a password account would outlast the person's place in the company
        raise ConsoleError(gettext("Colleagues get their accounts from the company's sign-on."), 403)
    require_password()
    chosen = chosen_permissions()
    if not chosen:
        raise ConsoleError(gettext("Tick at least one permission."))
    portal = the_portal()
    log_invitations(
        portal.records, the_author(), [""], "link", role=Role.STAFF, permissions=", ".join(chosen)
    )
    session[COLLEAGUE_CODE] = portal.accounts.invite(
        Role.STAFF, "", now_s=int(time.time()), by=the_account().name, permissions=chosen
    )
    return redirect(url_for(".show"), 303)


@bp.post("/office/users/remove")
def remove() -> ResponseReturnValue:
    """Preview the removal of the account `user`; with `confirmed` and the clerk's password, remove it."""
    portal = the_portal()
    is_confirmed = "confirmed" in request.form
    if is_confirmed:
        require_password()
    try:
        removal = portal.accounts.remove(
            request.form.get("user", ""), now_s=int(time.time()), fewest_staff=FEWEST_STAFF, save=is_confirmed
        )
    except AccountError as error:
        raise ConsoleError(translated(error), 409) from None
    if not is_confirmed:
        has_keys = keeps_keys(portal.town, portal.records, removal.account)
        return render_template("user_removal.html", removal=removal, has_keys=has_keys)
    log_removal(portal.records, the_author(), removal)
    return redirect(url_for(".show", q=removal.account.home or None, done="removed"), 303)


@bp.post("/office/users/withdraw")
def withdraw() -> ResponseReturnValue:
    """Withdraw the open invitation link with the ID `link`."""
    link = the_portal().accounts.withdraw_link(request.form.get("link", ""))
    if link is None:
        raise ConsoleError(gettext("This link is used or withdrawn already. Look who has an account."), 409)
    log_withdrawal(the_portal().records, the_author(), link)
    return redirect(url_for(".show", q=link.home or None, done="withdrawn"), 303)


@bp.get("/office/users/permissions")
def permissions() -> ResponseReturnValue:
    """Show the form with the permissions of the staff account `user`."""
    account = the_portal().accounts.account(request.args.get("user", ""))
    if account is None or account.role is not Role.STAFF:
        abort(404)
    return _permissions_form(account)


@bp.post("/office/users/permissions")
def set_permissions() -> ResponseReturnValue:
    """Give the staff account `user` each `permission` and no other; this needs the clerk's password."""
    require_password()
    portal = the_portal()
    name = request.form.get("user", "")
    chosen = chosen_permissions()
    try:
        before = portal.accounts.set_permissions(name, chosen)
    except AccountError as error:
        if (account := portal.accounts.account(name)) is None or account.role is not Role.STAFF:
            abort(404)
        return _permissions_form(account, translated(error)), 409
    log_permissions(portal.records, the_author(), name, before.permissions, chosen)
    if name == the_account().name and Permission.ADMINISTRATION not in chosen:
        return redirect(url_for("account.show"), 303)
    return redirect(url_for(".show", q=Role.STAFF, done="permissions"), 303)


def chosen_permissions() -> tuple[Permission, ...]:
    """Return the permissions that the form has ticked; an unknown one gets a 400."""
    ticked = request.form.getlist("permission")
    return in_order(ticked) if set(ticked) <= set(Permission) else abort(400)


def _permissions_form(account: Account, problem: str = "") -> str:
    return render_template("user_permissions.html", account=account, problem=problem)


@bp.app_template_global()
def permission_words() -> dict[Permission, tuple[str, str]]:
    """Return the display name of each permission, and what it allows."""
    return {
        Permission.CUSTOMERS: (gettext("Customers"), gettext("Add, change, move and invite customers.")),
        Permission.READINGS: (gettext("Readings"), gettext("Import meter files, and enrol meters.")),
        Permission.BILLING: (gettext("Billing"), gettext("Write and send invoices, charges and credits.")),
        Permission.PAYMENTS: (
            gettext("Payments"),
            gettext("Book bank statements, fetch bank files, refund and write off."),
        ),
        Permission.PRICES: (gettext("Prices"), gettext("Change and correct prices.")),
        Permission.GRID: (gettext("Grid"), gettext("Announce events and limits for the grid operator.")),
        Permission.ADMINISTRATION: (
            gettext("Administration"),
            gettext("Manage users and their permissions, the utility's details and e-mail."),
        ),
    }


@bp.app_template_global()
def permission_names(permissions: Sequence[Permission]) -> str:
    """Return the display names of some permissions."""
    if len(permissions) == len(Permission):
        return gettext("all permissions")
    return ", ".join(permission_words()[each][0] for each in permissions) or gettext("no permissions")


@bp.app_template_global()
def missing_permission(need: Need) -> str:
    """Tell a clerk which permission a page needs."""
    if need.needs_all:
        return gettext("This needs all permissions. Ask an administrator.")
    names = " / ".join(permission_words()[each][0] for each in need.permissions)
    return gettext("This needs the permission %(names)s. Ask an administrator.", names=names)


@bp.app_template_global()
def role_name(role: Role) -> str:
    """Return the display name of a role."""
    return {
        Role.HOME: gettext("resident"),
        Role.GUEST: gettext("guest"),
        Role.STAFF: gettext("staff"),
        Role.AUDITOR: gettext("auditor"),
    }[role]
