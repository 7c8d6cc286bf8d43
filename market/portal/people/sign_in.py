"""Sign in, sign out, and make an account from an invitation."""

import time
from typing import Final

from flask import Blueprint, abort, g, redirect, render_template, request, session, url_for
from flask.typing import ResponseReturnValue

from market.households.household import Household
from market.office.cells import spelled_out
from market.office.changes.change_log import log_console_account, log_first_sign_in
from market.portal.context import the_portal
from market.portal.home.consent import (
    asks_about_balance,
    save_balance_answer,
    ticked_on_joining,
    withdraw_consents,
)
from market.portal.language import gettext, translated
from market.portal.market_kind import asks_for_orders
from market.portal.people.access import current_account, first_page, guests_too, public, start_session
from market.portal.people.challenges import begin, challenge, json_text, site
from market.portal.people.inviting import end_misaddressed
from market.portal.people.passwords import may_try, may_try_code, network_may_try
from market.portal.people.sign_outs import ASKS_AGAIN, save_sign_out
from market.portal.people.unsent import clear_session
from market.users.passkeys import ask
from market.users.user_accounts import Account, AccountError, AccountInvitation, Role, plain_name

bp = Blueprint("sign_in", __name__)

WAITS: Final = "waits"
WAITS_S: Final = 300
"""Time allowed for entering the one-time code after the password, s."""


@bp.get("/sign-in")
@public
def form() -> ResponseReturnValue:
    """Ask for name and password."""
    return redirect(_next()) if g.account else render_template("sign_in.html", problem=None)


@bp.post("/sign-in")
@public
def sign_in() -> ResponseReturnValue:
    """Start a session."""
    name, password = (request.form.get(field, "") for field in ("name", "password"))
    portal = the_portal()
    key = plain_name(name)
    if not may_try(key):
        problem = gettext("Too many attempts. Wait five minutes, then try again.")
        return render_template("sign_in.html", problem=problem), 429
    account = portal.accounts.sign_in(name, password)
    if account is None:
        problem = gettext("Name or password is wrong.")
        return render_template("sign_in.html", problem=problem), 401
    if account.needs_code:
        clear_session()
        session[WAITS] = [account.name, int(time.time()) + WAITS_S]
        session["number"] = account.sessions
        return redirect(url_for("sign_in.code", next=_next()), code=303)
    start_session(account)
    return redirect(_next(), code=303)


@bp.get("/sign-in/code")
@public
def code() -> ResponseReturnValue:
    """Ask for the code that somebody's phone shows."""
    return render_template("code.html", problem=None) if _waiting() else redirect(url_for("sign_in.form"))


@bp.post("/sign-in/code")
@public
def check_code() -> ResponseReturnValue:
    """Start the session of somebody whose password was right, once the code is right too."""
    portal = the_portal()
    name = _waiting()
    if name is None:
        return redirect(url_for("sign_in.form"), code=303)
    if not may_try_code(name):
        abort(429)
    account = portal.accounts.account(name)
    right = portal.accounts.check_code(name, request.form.get("code", ""), now_s=int(time.time()))
    if account is None or not right:
        return render_template(
            "code.html", problem=gettext("This code is wrong or was used. Try the next one.")
        ), 401
    start_session(account)
    return redirect(_next(), code=303)


@bp.post("/sign-in/passkey/begin")
@public
def begin_passkey() -> ResponseReturnValue:
    """Tell the browser what its passkey has to sign."""
    return json_text(ask(site(), begin()))


@bp.post("/sign-in/passkey")
@public
def use_passkey() -> ResponseReturnValue:
    """Start the session of the account whose passkey has signed."""
    portal = the_portal()
    asked = challenge()
    if not network_may_try():
        abort(429)
    answer = request.get_data(as_text=True)
    credential_id = request.args.get("id", "")
    name = None if asked is None else portal.accounts.passkeys.sign_in(site(), asked, credential_id, answer)
    account = None if name is None else portal.accounts.account(name)
    if account is None:
        abort(401)
    start_session(account)
    return {"next": _next()}


@bp.post("/sign-out")
@guests_too
def sign_out() -> ResponseReturnValue:
    """End the session; on all devices, if asked to."""
    session_id = session["id"]
    session.clear()  # first, so that this browser is signed out even if the database fails
    if "everywhere" in request.form:
        the_portal().accounts.end_sessions(g.account.name)
    else:
        the_portal().accounts.sign_out(g.account.name, session_id)
    if not g.account.is_local:
        session[ASKS_AGAIN] = True
        save_sign_out(the_portal().records, g.account.name, int(time.time()))
    return redirect(url_for("sign_in.form"), code=303)


@bp.get("/welcome/<code>")
@public
def welcome(code: str) -> ResponseReturnValue:
    """Ask an invited person for a name and a password."""
    invitation = _invitation(code, now_s=int(time.time()))
    if invitation is None:
        return render_template("welcome.html", invitation=None, problem=None), 404
    return _welcome_page(invitation)


@bp.post("/welcome/<code>")
@public
def accept(code: str) -> ResponseReturnValue:
    """Make the account, and sign it in."""
    accounts = the_portal().accounts
    if not network_may_try():
        abort(429)
    now_s = int(time.time())
    name, password = (request.form.get(field, "") for field in ("name", "password"))
    used = _invitation(code, now_s=now_s)
    if used and not used.account:
        # Otherwise the new account would not be logged, nor the customer notified.
        the_portal().records.require_writable()
    try:
        account = accounts.accept(code, name, password, now_s=now_s)
    except AccountError as error:
        invitation = accounts.invitation(code, now_s=now_s)
        return _welcome_page(invitation, translated(error)), 400
    # A script that sends no answer leaves the home's setting as it is.
    if _asks_for_orders(used) and (answer := request.form.get("orders")) in ("yes", "no"):
        the_portal().records.choose_orders(account.home, allowed=answer == "yes")
    if _joining_home(used):
        unticked = set(request.form.getlist("shown_purpose")).difference(request.form.getlist("purpose"))
        withdraw_consents(the_portal(), account.home, unticked)
    if (asked := _asked_about_balance(used)) and (answer := request.form.get("balance")) in ("yes", "no"):
        save_balance_answer(the_portal(), asked, is_given=answer == "yes")
    # A family knows of the guests whom it has invited itself.
    if used and used.home and not used.account and (used.role is Role.HOME or not used.invited_by):
        log_first_sign_in(the_portal().town, the_portal().records, account.home)
    elif used and not used.home and not used.account:
        _log_console_account(account)
    start_session(account)
    return redirect(first_page(account), code=303)


def _log_console_account(account: Account) -> None:
    """Log a new account, or else remove it, because the log tells what its inviter may approve."""
    user = f"{spelled_out(account.name)} ({account.role})"
    try:
        log_console_account(the_portal().records, user, invited_by=account.unconfirmed_inviter)
    except Exception:
        if account.unconfirmed_inviter:
            the_portal().accounts.remove(account.name, now_s=int(time.time()))
        raise


def _welcome_page(invitation: AccountInvitation | None, problem: str | None = None) -> str:
    portal = the_portal()
    household = _joining_home(invitation)
    asks_balance = _asked_about_balance(invitation) is not None
    return render_template(
        "welcome.html",
        invitation=invitation,
        problem=problem,
        purposes=ticked_on_joining(portal, household) if household else (),
        asks_orders=_asks_for_orders(invitation),
        asks_balance=asks_balance,
        balance_worth=portal.records.balance_worth(int(portal.now_s())) if asks_balance else None,
    )


def _joining_home(invitation: AccountInvitation | None) -> Household | None:
    """Return the home of an invitation that makes a new account for its family."""
    if invitation is None or invitation.role is not Role.HOME or invitation.account:
        return None
    return the_portal().records.household(invitation.home)


def _asked_about_balance(invitation: AccountInvitation | None) -> Household | None:
    """Return the home of a joining family, if that family is asked about the live balance."""
    household = _joining_home(invitation)
    return household if household is not None and asks_about_balance(household) else None


def _asks_for_orders(invitation: AccountInvitation | None) -> bool:
    """Tell whether an invitation is that of a family which joins a peer-to-peer market."""
    is_new_family = invitation is not None and invitation.role is Role.HOME and not invitation.account
    return is_new_family and asks_for_orders(the_portal())


def _invitation(code: str, *, now_s: int) -> AccountInvitation | None:
    """Return a code's invitation, or None if it was sent to an address that is no longer the customer's."""
    portal = the_portal()
    if (found := portal.accounts.invitation(code, now_s=now_s)) is None or found.role is not Role.HOME:
        return found
    end_misaddressed(portal.town, portal.records, portal.accounts, [found.home])
    return portal.accounts.invitation(code, now_s=now_s)


def _waiting() -> str | None:
    """Return the account that has just entered its password and must still enter its one-time code.

    Anything that ends the account's sessions also cancels this unfinished sign-in.
    """
    name, until_s = session.get(WAITS, (None, 0))
    account = the_portal().accounts.account(name) if time.time() < until_s else None
    return account.name if account is not None and account.sessions == session.get("number") else None


def wanted_page() -> str:
    """Return the request's `next` if it is a path of this portal, or else an empty string."""
    wanted = request.args.get("next", "")
    is_plain = wanted.isprintable() and "\\" not in wanted  # browsers drop tabs, and turn \ into /
    return wanted if is_plain and wanted.startswith("/") and not wanted.startswith("//") else ""


def _next() -> str:
    """Return the URL to open after sign-in: `next` if it is a local path, else the start page."""
    if wanted := wanted_page():
        return wanted
    account = current_account()
    return url_for("today.start") if account is None else first_page(account)
