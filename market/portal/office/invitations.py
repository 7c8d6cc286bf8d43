"""Invitations: staff invite all homes that have no account yet, or one of them."""

import time
from typing import Final

import msgspec
from flask import Blueprint, render_template, request
from flask.typing import ResponseReturnValue

from market.portal.context import the_account, the_author, the_portal
from market.portal.language import gettext
from market.portal.office.importing import separator
from market.portal.people.inviting import InvitationMethod, Inviting
from market.portal.responses import PageResponse, download, show

bp = Blueprint("invitations", __name__)

MAX_MAILS: Final = 100
"""Most e-mails sent in one request: a proxy waits about a minute for the response."""


class InvitationsPage(msgspec.Struct, frozen=True, kw_only=True):
    """The homes that have not left, by how each would be invited, and the address in their links."""

    ways: dict[InvitationMethod, list[str]]
    url: str
    has_mail: bool


@bp.get("/office/invitations", endpoint="show")
@bp.get("/office/invitations.json", endpoint="as_json")
def invitations() -> PageResponse[InvitationsPage]:
    """Show who would be invited: all homes or one `home`; `again` adds those invited before that time."""
    return show("invitations.html", _figures(), now_s=int(time.time()), most=MAX_MAILS)


@bp.post("/office/invitations")
def invite() -> ResponseReturnValue:
    """Send the e-mails, or return the file for letters."""
    if request.form.get("way") == InvitationMethod.LETTER:
        homes, letters = _inviting().letters(separator=separator(), by=the_account().name)
        if not homes:
            problem = gettext("These homes have been invited already. To repeat it, invite them again.")
            now_s = int(time.time())
            return show("invitations.html", _figures(), problem=problem, now_s=now_s, most=MAX_MAILS), 409
        return download(letters, "letters.csv", "text/csv")
    mailed = _inviting().send_mails(most=MAX_MAILS, by=the_account().name)
    page = render_template(
        "invitations.html", figures=_figures(), mailed=mailed, now_s=int(time.time()), most=MAX_MAILS
    )
    return page, 503 if mailed.problem else 200


def _figures() -> InvitationsPage:
    has_mail = the_portal().town.mail is not None
    return InvitationsPage(ways=_inviting().ways, url=request.url_root, has_mail=has_mail)


def _inviting() -> Inviting:
    portal = the_portal()
    now_s = int(time.time())
    return Inviting(
        portal.town,
        portal.records,
        portal.accounts,
        url=request.url_root,
        today=portal.today(),
        now_s=now_s,
        again_before_s=min(request.args.get("again", 0, type=int), now_s),
        only=request.args.getlist("home"),
        by=the_author(),
    )
