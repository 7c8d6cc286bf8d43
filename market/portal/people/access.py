"""Access control: every page needs an account unless it is marked `public`."""

import secrets
import time
from collections.abc import Callable
from typing import Any, Final, TypeVar

from flask import Flask, abort, current_app, g, redirect, render_template, request, session, url_for
from flask.typing import ResponseReturnValue
from markupsafe import Markup, escape
from msgspec.structs import replace
from werkzeug.exceptions import Forbidden

from market.portal.context import the_account, the_portal
from market.portal.cross_site import READING, keep_other_sites_out
from market.portal.language import gettext
from market.portal.people.passwords import is_confirmed_by_provider, remember_device
from market.portal.people.unsent import clear_session, keep_form
from market.users.permissions import ALL_RIGHTS, CUSTOMER_DATA, Need, need_of
from market.users.user_accounts import OFFICE, Account, Role
from wattloom import DAY_S

View = TypeVar("View", bound=Callable[..., ResponseReturnValue])

SIGN_ON_HOURS: Final = 8
"""The default length of a session through the provider, which is asked about the person only at sign-in."""

BEFORE_CODES: Final = frozenset({"account.offer_codes", "account.ask_for_codes", "sign_in.sign_out"})
"""The endpoints that an account may use while it lacks compulsory one-time codes."""


class PermissionMissing(Forbidden):
    """A staff account lacks what a page needs."""

    def __init__(self, need: Need) -> None:
        super().__init__()
        self.need = need


def public(view: View) -> View:
    """Mark a view as accessible without signing in."""
    view.is_public = True  # type: ignore[attr-defined]
    return view


def guests_too(view: View) -> View:
    """Mark a view as open to read-only accounts, for changing their own data such as their password."""
    view.is_for_guests = True  # type: ignore[attr-defined]
    return view


def protect(app: Flask) -> None:
    """Install the cross-site check, the sign-in and role check, and security headers on the application."""
    keep_other_sites_out(app)
    app.before_request(_require_account)
    for helper in (sees_customer, may_open, link_or_text, is_confirmed_by_provider, needs_second_factor):
        app.add_template_global(helper)


def start_session(account: Account) -> None:
    """Sign the browser in to an account: start its session, and set its device cookie."""
    # A browser that is signed in keeps its ID, so that signing out also ends copies of its earlier cookie.
    session_id = session["id"] if g.get("account") and "id" in session else secrets.token_urlsafe(9)
    clear_session()
    session.permanent = True
    session["id"] = session_id
    session["account"], session["number"] = account.name, account.sessions
    if account.role in OFFICE:
        session["since_s"] = int(time.time())
    remember_device(account.name)


def require_office() -> None:
    """Refuse all but staff and auditors with a 404, and those who lack the page's permission with a 403."""
    if the_account().role not in OFFICE:
        abort(404)
    if not may_open(endpoint := request.endpoint or ""):
        raise PermissionMissing(need_of(endpoint) or ALL_RIGHTS)


def may_open(endpoint: str) -> bool:
    """Tell whether the account's permissions allow a page or form of the console."""
    return (need_of(endpoint) or ALL_RIGHTS).is_met_by(the_account().permissions)


def link_or_text(text: str, endpoint: str, **values: Any) -> Markup:  # noqa: ANN401 - as `url_for`
    """Return a link to a page of the console, or only its text if the account may not open the page."""
    if not may_open(endpoint):
        return escape(text)
    return Markup('<a href="{}">{}</a>').format(url_for(endpoint, **values), text)


def sees_customer() -> bool:
    """Tell whether the account may see the name, address and bank account of its home's customer."""
    return the_account().role not in OFFICE or CUSTOMER_DATA.is_met_by(the_account().permissions)


def sign_in_names(home: str) -> list[str]:
    """Return the sign-in names of a home's accounts, if the current user is a resident or may see customers.

    Other users get an empty list, because many of the names are e-mail addresses.
    """
    is_told = the_account().role is not Role.GUEST and sees_customer()
    return [each.name for each in the_portal().accounts.of_home(home)] if is_told else []


def first_page(account: Account) -> str:
    """Return the URL of an account's start page: the console for staff and auditors, else Today."""
    return url_for("console.overview.show" if account.role in OFFICE else "today.show")


def look_at(home: str) -> None:
    """Select the home whose pages a staff member or auditor views."""
    session["home"] = home


def current_account() -> Account | None:
    """Return the session's account; None if nobody is signed in, or the session was ended.

    For people of the utility its `home` is the one that they look at.
    """
    if "id" not in session:
        return None
    account = the_portal().accounts.of_session(session["account"], session["number"], session["id"])
    if account is None or account.role not in OFFICE:
        return account
    return None if _has_expired(account) else replace(account, home=session.get("home", ""))


def needs_second_factor(account: Account) -> bool:
    """Tell whether the market's settings make one-time codes compulsory for an account."""
    return account.role in OFFICE and account.is_local and the_portal().town.settings.staff.second_factor


def _has_expired(account: Account) -> bool:
    """Tell whether the session of a staff member or auditor is older than the market's settings allow."""
    settings = the_portal().town.settings
    if not account.is_local and settings.sign_on is None:
        return True
    hours = settings.staff.session_hours or (None if account.is_local else SIGN_ON_HOURS)
    return hours is not None and time.time() - session.get("since_s", 0) > 3_600 * hours


def _require_account() -> ResponseReturnValue | None:
    if request.endpoint == "static":
        return None
    g.account = current_account()
    if g.account is not None and session.get("day") != (day := int(time.time()) // DAY_S):
        session["day"] = day  # a changed cookie is sent again, with a new lifetime
    view = current_app.view_functions.get(request.endpoint or "")
    if view is None or getattr(view, "is_public", False):
        return None
    if g.account is None:
        if request.method not in READING and keep_form():
            return _ask_to_sign_in()
        if request.method not in READING or request.path.endswith(".json"):
            abort(401)
        return redirect(url_for("sign_in.form", next=request.full_path.rstrip("?")), code=303)
    if needs_second_factor(g.account) and not g.account.needs_code and request.endpoint not in BEFORE_CODES:
        if request.method not in READING or request.path.endswith(".json"):
            abort(403)
        return redirect(url_for("account.offer_codes"), code=303)
    if request.method not in READING and not _may_change(g.account) and not hasattr(view, "is_for_guests"):
        abort(403)
    if request.method not in READING and not {"office", "console"}.isdisjoint(request.blueprints):
        the_portal().records.require_writable()  # otherwise a clerk's work would be done without being logged
    if request.endpoint in {"today.show", "trading.show", "money.show", "home.show"} and not g.account.home:
        return redirect(url_for("homes.show"), code=303)
    return None


def _may_change(account: Account) -> bool:
    """Tell whether the account may make changes on this page: a home on its own, staff in the office."""
    return account.role is Role.HOME or (account.role is Role.STAFF and "office" in request.blueprints)


def _ask_to_sign_in() -> ResponseReturnValue:
    """Respond to a form with the sign-in page; programs still see an error status."""
    problem = gettext(
        "Your sign-in has ended, so nothing was changed. Sign in, and your input is still there."
    )
    return render_template("sign_in.html", problem=problem, next=url_for("unsent.offer")), 401
