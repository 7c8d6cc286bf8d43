"""The page on which staff set up e-mail, and send a test message."""

import hashlib
from datetime import date

import msgspec
from flask import Blueprint, g, redirect, render_template, request, url_for
from flask.typing import ResponseReturnValue

from market.office.administration.community import is_set_up_closed
from market.office.administration.mail_settings import (
    FIELDS,
    PASSWORD,
    has_password,
    mail_cells,
    mail_changes,
    mail_from,
    save_mail,
)
from market.office.cells import BadCells, CellProblem
from market.office.documents.dispatch import Dispatch
from market.office.homes.importing import Remark
from market.office.mail import MailError, ascii_address, connected, send
from market.portal.console.words import ConsoleError
from market.portal.context import the_author, the_portal
from market.portal.language import gettext, translated, without_remedies
from market.portal.people.access import may_open
from market.portal.responses import PageResponse, show
from wattloom.messages import message_of

bp = Blueprint("mail_settings", __name__)


class MailSettingsPage(msgspec.Struct, frozen=True, kw_only=True):
    """The mail settings, without the password; `host` is empty if e-mail is not set up.

    Fields
    ------
    can_change : False where only the operator may change them, as for the bank account
    """

    host: str = ""
    port: int = 587
    security: str = "starttls"
    user: str = ""
    sender: str = ""
    invoices_from: date | None = None
    has_password: bool
    can_change: bool


@bp.get("/office/mail/settings", endpoint="show")
@bp.get("/office/mail/settings.json", endpoint="as_json")
def settings() -> PageResponse[MailSettingsPage]:
    """Show the mail settings."""
    return show("mail_settings.html", _figures(), cells=_cells())


@bp.post("/office/mail/settings")
def change() -> ResponseReturnValue:
    """Show what the form changes; with the digest of that preview, and perhaps a password, change it.

    Only the preview asks for the password, so that no page has to send it back.
    """
    portal = the_portal()
    form = request.form
    figures = _changeable()
    town = portal.town
    cells = {name: form.get(name, text) for name, text in _cells().items()}
    try:
        after = mail_from(cells, town.mail)
        changes = mail_changes(town, after)
        digest = hashlib.sha256(msgspec.json.encode(changes)).hexdigest()
        if form.get("digest") == digest:
            save_mail(town, portal.records, cells, form.get(PASSWORD, ""), the_author())
            return redirect(url_for(".show", saved=1), 303)
    except (BadCells, CellProblem) as bad:
        problems = bad.problems if isinstance(bad, BadCells) else [bad]
        faults = [Remark(0, each.column, translated(each.message)) for each in problems]
        return render_template("mail_settings.html", figures=figures, cells=cells, faults=faults), 422
    since = after.invoices_from if after else None
    dispatch = Dispatch(town, portal.records, portal.today())
    page = render_template(
        "mail_settings.html",
        figures=figures,
        digest=digest,
        changes=changes,
        asks_password=bool(after and after.user),
        keeps_password=has_password(town, after),
        waiting=dispatch.count_to_send(since) if since else 0,
    )
    return page, 409 if "digest" in form else 200


@bp.post("/office/mail/test")
def send_test() -> ResponseReturnValue:
    """Send a test message to the address `to`, with the saved settings."""
    town = the_portal().town
    figures = _changeable()
    to = request.form.get("to", "").strip()
    problem = ""
    if (mail := town.mail) is None:
        problem = gettext("Save a mail server first.")
    elif not ascii_address(to):
        problem = gettext("write one e-mail address, such as name@example.org")
    elif mail.user and not figures.has_password:
        problem = gettext("No password is stored. Press Preview to enter it.")
    else:
        subject = gettext("Test message from Wattloom")
        text = gettext("Your e-mail settings work.")
        try:
            with connected(mail, town.path, is_awaited=True) as server:
                send(server, sender=mail.sender, to=to, subject=subject, text=text)
        except MailError as error:
            problem = without_remedies(message_of(error))
    page = render_template("mail_settings.html", figures=figures, cells=_cells(), to=to, problem=problem)
    return page, 422 if problem else 200


@bp.app_template_global()
def security_names() -> dict[str, str]:
    """Return the labels of the ways to encrypt the connection to a mail server."""
    return {"starttls": "STARTTLS", "tls": "SSL/TLS", "none": gettext("not encrypted")}


def _cells() -> dict[str, str]:
    mail = the_portal().town.mail
    return mail_cells(mail) | ({} if mail else {"mail_port": "587", "mail_security": "starttls"})


def _changeable() -> MailSettingsPage:
    if not (figures := _figures()).can_change:
        raise ConsoleError(gettext("Only the operator can change the mail server, in market.toml."), 409)
    return figures


def _figures() -> MailSettingsPage:
    town = the_portal().town
    mail = town.mail
    fields = {name: getattr(mail, name) for name in FIELDS} if mail else {}
    return MailSettingsPage(
        **fields, has_password=has_password(town, mail), can_change=not is_set_up_closed(town)
    )


@bp.app_template_global()
def can_set_up_mail() -> bool:
    """Tell whether the user may change the mail server, with which one could intercept invoices and links."""
    is_allowed = g.get("account") is not None and may_open("office.mail_settings.show")
    return is_allowed and not is_set_up_closed(the_portal().town)
