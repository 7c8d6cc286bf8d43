"""The page Notices, where people choose which e-mail notices they get, and confirm their address."""

import re
import time

import msgspec
from flask import Blueprint, abort, redirect, render_template, request, url_for
from flask.typing import ResponseReturnValue

from market.office.mail import MailError, connected, send
from market.portal.context import the_account, the_portal
from market.portal.language import gettext, language
from market.portal.people.access import guests_too
from market.portal.people.passwords import require_password
from market.portal.responses import PageResponse, show
from market.storage.settings import MAIL_ADDRESS, MailSettings
from market.users.subscriptions import Subscription, Topic, new_code
from market.users.user_accounts import OFFICE
from wattloom.logs import log

bp = Blueprint("notices", __name__)


class Notices(msgspec.Struct, frozen=True, kw_only=True):
    """Whether the utility sends e-mail, and the signed-in account's subscription."""

    is_offered: bool
    chosen: Subscription | None


@bp.before_request
def _homes_only() -> None:
    if the_account().role in OFFICE:
        abort(404)


@bp.get("/account/notices", endpoint="show")
@bp.get("/account/notices.json", endpoint="as_json")
def notices() -> PageResponse[Notices]:
    """Show the account's e-mail notices and their address."""
    return show("notices.html", _notices())


@bp.post("/account/notices")
@guests_too
def choose() -> ResponseReturnValue:
    """Save the chosen notices. An unconfirmed address gets only a confirmation link, and no notices."""
    portal = the_portal()
    account = the_account()
    known = _notices().chosen
    mail = portal.town.mail or abort(404)
    address = request.form.get("address", "").strip()
    if not re.match(MAIL_ADDRESS, address):
        return _refuse(gettext("Give an e-mail address, such as name@example.org."))
    require_password()  # notices tell when a home is empty, and outlast a copied cookie
    chosen = Subscription(
        account=account.name,
        home=account.home,
        address=address,
        language=language(),
        topics=[each for each in Topic if each in request.form.getlist("topic")],
        since_s=int(portal.now_s()),
        is_confirmed=known is not None and known.is_confirmed and known.address == address,
    )
    code = None if chosen.is_confirmed else new_code()
    if code is not None:
        if not portal.links.allows(f"{account.home} {account.role}"):  # it can invite any number of guests
            return _refuse(gettext("Too many links were asked for. Try again in an hour."), 429)
        text = gettext(
            "Open this link within a day to get notices about your energy. If you did not ask, do nothing."
        )
        try:
            send_link(mail, address, text, url_for("notices.show", code=code, _external=True))
        except MailError as error:
            log.warning("a link is not sent", reason=str(error))
            return _refuse(
                gettext("The e-mail could not be sent. Check the address, or try again later."), 503
            )
    portal.accounts.notices.choose(chosen, code=code, now_s=int(time.time()))
    return redirect(url_for("notices.show"), code=303)


@bp.post("/account/notices/confirm")
@guests_too
def confirm() -> ResponseReturnValue:
    """Confirm the address. This needs the account too, so the recipient of a mistyped link can do nothing."""
    code = request.form.get("code", "")
    if not the_portal().accounts.notices.confirm(the_account().name, code, now_s=int(time.time())):
        return _refuse(gettext("This link is too old, or of another account. Save again to get a new one."))
    return redirect(url_for("notices.show"), code=303)


@bp.post("/account/notices/stop")
@guests_too
def stop() -> ResponseReturnValue:
    """Send no more notices, and forget the address."""
    the_portal().accounts.notices.stop(the_account().name)
    return redirect(url_for("notices.show"), code=303)


def send_link(mail: MailSettings, address: str, text: str, link: str) -> None:
    """Send the link that confirms an e-mail address. May raise `MailError`."""
    subject = gettext("Confirm your address")
    with connected(mail, the_portal().town.path, is_awaited=True) as server:
        send(server, sender=mail.sender, to=address, subject=subject, text=f"{text}\n{link}\n")


def _notices() -> Notices:
    portal = the_portal()
    chosen = portal.accounts.notices.of(the_account().name)
    return Notices(is_offered=portal.town.mail is not None, chosen=chosen)


def _refuse(problem: str, status: int = 422) -> ResponseReturnValue:
    return render_template("notices.html", figures=_notices(), problem=problem), status
