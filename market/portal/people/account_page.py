"""The account page: sign-in methods, and the home's guests."""

import time
from typing import Final

import msgspec
import segno
from flask import Blueprint, abort, redirect, render_template, request, session, url_for
from flask.typing import ResponseReturnValue
from markupsafe import Markup

from market.portal.context import the_account, the_portal
from market.portal.language import gettext, translated
from market.portal.people.access import guests_too, needs_second_factor, start_session
from market.portal.people.challenges import begin, challenge, json_text, site
from market.portal.people.passwords import count_guess, require_password
from market.portal.responses import PageResponse, show
from market.users import totp
from market.users.passkeys import Passkey
from market.users.user_accounts import Account, AccountError, OpenLink, Role

bp = Blueprint("account", __name__)

CODE_KEY: Final = "code_key"
GUEST_CODE: Final = "guest_code"
"""The session's key for a new invitation, until the account page has shown it."""


class AccountPage(msgspec.Struct, frozen=True, kw_only=True):
    """The data of the account page.

    Fields
    ------
    people : all accounts of the home
    invitations : the home's open invitations for guests
    link : the invitation that was just made
    """

    account: Account
    passkeys: list[Passkey]
    people: list[Account]
    invitations: list[OpenLink]
    link: str = ""
    problem: str = ""
    done: str = ""


@bp.before_request
def _require_local_account() -> None:
    """Refuse passwords and passkeys to an account of the provider, because they would outlive its groups."""
    if not the_account().is_local and request.endpoint not in ("account.show", "account.as_json"):
        abort(403)


@bp.get("/account", endpoint="show")
@bp.get("/account.json", endpoint="as_json")
def account() -> PageResponse[AccountPage]:
    """Show how the account signs in."""
    code = session.pop(GUEST_CODE, None)
    return _page(link=url_for("sign_in.welcome", code=code, _external=True) if code else "")


@bp.post("/account/password")
@guests_too
def change_password() -> ResponseReturnValue:
    """Change the password, which signs all other devices out."""
    old, new = (request.form.get(field, "") for field in ("old", "new"))
    count_guess()
    try:
        changed = the_portal().accounts.change_password(the_account().name, old, new)
    except AccountError as error:
        return _page(problem=translated(error))
    start_session(changed)
    return _page(done=gettext("Your password is changed. All other devices are signed out."))


@bp.get("/account/codes")
def offer_codes() -> ResponseReturnValue:
    """Show the QR code for an authenticator app."""
    key = totp.new_key()
    session[CODE_KEY] = key
    return _codes_page(key)


@bp.post("/account/codes")
@guests_too
def ask_for_codes() -> ResponseReturnValue:
    """Turn on one-time codes after the user has entered a correct code, and sign all other devices out."""
    require_password()
    key = session.get(CODE_KEY, b"")
    if (step := totp.step_of(key, request.form.get("code", ""), now_s=int(time.time()))) is None:
        return _codes_page(
            key, problem=gettext("This is not the code that the app shows now. Try the next one.")
        ), 400
    the_portal().accounts.ask_for_codes(the_account().name, key, used_step=step)
    _stay_signed_in()
    return redirect(url_for("account.show"), code=303)


@bp.post("/account/codes/stop")
@guests_too
def stop_codes() -> ResponseReturnValue:
    """Turn one-time codes off, unless they are compulsory."""
    if needs_second_factor(the_account()):
        abort(403)
    require_password()
    the_portal().accounts.ask_for_codes(the_account().name, None)
    _stay_signed_in()
    return redirect(url_for("account.show"), code=303)


@bp.post("/account/passkeys/begin")
@guests_too
def begin_passkey() -> ResponseReturnValue:
    """Return the options for creating a passkey."""
    require_password()
    return json_text(the_portal().accounts.passkeys.offer(site(), the_account().name, begin()))


@bp.post("/account/passkeys")
@guests_too
def add_passkey() -> ResponseReturnValue:
    """Store the passkey that the browser has created."""
    require_password()
    asked = challenge()
    answer = request.form.get("answer", "")
    device = request.args.get("device", "")
    passkeys = the_portal().accounts.passkeys
    if asked is None or not passkeys.add(
        site(), the_account().name, asked, answer, device=device, now_s=int(time.time())
    ):
        abort(400)
    return {"next": url_for("account.show")}


@bp.post("/account/passkeys/remove")
@guests_too
def remove_passkey() -> ResponseReturnValue:
    """Remove a passkey, and sign all other devices out, because the one that holds it may have been lost."""
    require_password()
    accounts = the_portal().accounts
    name = the_account().name
    if accounts.passkeys.remove(name, request.form.get("credential_id", "")):
        accounts.end_sessions(name)
        _stay_signed_in()
    return redirect(url_for("account.show"), code=303)


@bp.post("/account/guests")
def invite_guest() -> ResponseReturnValue:
    """Make a link with which somebody else may look at the home. The account page then shows it once."""
    require_password()
    if the_account().role is not Role.HOME:
        abort(403)
    account = the_account()
    code = the_portal().accounts.invite(Role.GUEST, account.home, now_s=int(time.time()), by=account.name)
    session[GUEST_CODE] = code
    # The redirect keeps a reload from making another link.
    return redirect(url_for("account.show", _anchor="invitation"), code=303)


@bp.post("/account/guests/withdraw")
def withdraw_guest_link() -> ResponseReturnValue:
    """Withdraw the home's open invitation for a guest that has the ID `link`."""
    accounts = the_portal().accounts
    link_id = request.form.get("link", "")
    own = accounts.guest_links(the_account().home, now_s=int(time.time()))
    if any(each.link_id == link_id for each in own):
        accounts.withdraw_link(link_id)
    return redirect(url_for("account.show"), code=303)


@bp.post("/account/guests/remove")
def remove_guest() -> ResponseReturnValue:
    """Remove a guest's access to the home, and withdraw the home's open invitations for guests."""
    the_portal().accounts.remove_guest(the_account().home, request.form.get("name", ""))
    return redirect(url_for("account.show"), code=303)


def _stay_signed_in() -> None:
    """Renew this browser's session and device cookie, after a change that the password has confirmed."""
    if (account := the_portal().accounts.account(the_account().name)) is not None:
        start_session(account)


def _page(*, link: str = "", problem: str = "", done: str = "") -> PageResponse[AccountPage]:
    account = the_account()
    accounts = the_portal().accounts
    is_resident = account.role is Role.HOME
    figures = AccountPage(
        account=account,
        passkeys=accounts.passkeys.of(account.name),
        people=accounts.of_home(account.home) if is_resident else [],
        invitations=accounts.guest_links(account.home, now_s=int(time.time())) if is_resident else [],
        link=link,
        problem=problem,
        done=done,
    )
    answer = show("account.html", figures)
    answer.status_code = 400 if problem else 200
    return answer


def _codes_page(key: bytes, *, problem: str = "") -> str:
    link = totp.link(key, the_account().name)
    picture = segno.make(link).svg_inline(scale=5, border=2)
    return render_template("codes.html", picture=Markup(picture), link=link, problem=problem)  # noqa: S704 - drawn by us
