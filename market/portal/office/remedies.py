"""Links from a problem to the form that solves it. On a page, they replace shell commands and file edits."""

import re
from typing import Final

from flask import Blueprint, current_app, g, url_for
from markupsafe import Markup, escape

from market.office.administration.community import is_set_up_closed
from market.office.homes.importing import Remark
from market.portal.console.words import plain
from market.portal.context import the_portal
from market.portal.language import gettext
from market.portal.people.access import link_or_text, may_open
from market.portal.refusals import remedy_text, translated, without_remedies
from market.town.readings.file_import import UNKNOWN
from market.town.readings.inbox import (
    DONE,
    REFUSED,
    asks_operator_for_file,
    waits_for_change,
)
from wattloom.messages import Message, Remedy, Text, raised_message

bp = Blueprint("remedies", __name__)
bp.add_app_template_global(waits_for_change)

UNKNOWN_METERS: Final = re.compile(rf"{UNKNOWN} ([^,;]*)")
MAIL_SECTION: Final = re.compile(r"; [^;]*\[mail\] in market\.toml")


@bp.app_template_global()
def can_set_up_mail() -> bool:
    """Tell whether the user may change the mail server, with which one could intercept invoices and links."""
    is_allowed = g.get("account") is not None and may_open("office.mail_settings.show")
    return is_allowed and not is_set_up_closed(the_portal().town)


@bp.app_template_global()
def asks_for_file(sentence: str) -> bool:
    """Tell whether a note's sentence asks the operator to deliver a meter file again."""
    return asks_operator_for_file(the_portal().town, sentence)


@bp.app_template_filter()
def with_remedy(source: Text | BaseException) -> Markup:
    """Translate a message, and show its remedies as links to the pages that the user may open."""
    message = raised_message(source) if isinstance(source, BaseException) else source
    if not isinstance(message, Message):
        return _text_with_remedy(str(source))
    said = escape(plain(without_remedies(message)))
    return Markup("").join([said, *map(_shown_remedy, message.remedies())])


def _shown_remedy(remedy: Remedy) -> Markup:
    # A stored note may name a page that this market, or this release, does not have.
    has_page = remedy.page in current_app.view_functions
    if has_page and g.get("account") is not None and may_open(remedy.page):
        text = gettext(remedy.sentence)
        url = url_for(remedy.page, **remedy.arguments)  # type: ignore[arg-type]
        return Markup(" ") + _link(url, text[:1].upper() + text[1:])
    return Markup("; {}").format(plain(remedy_text(remedy)))


def _text_with_remedy(message: str) -> Markup:
    """Translate a finished English text, and put links to forms in the place of its remedy."""
    links = {}
    inbox = the_portal().town.inbox
    for folder in (REFUSED, DONE):  # a file's name is enough for a person who has uploaded it
        message = message.replace(f"{inbox / folder}/", "")
    if unknown := UNKNOWN_METERS.search(message):
        message = message.partition("; add its home (wattloom market")[0]
        links[url_for("office.members.new", meter=unknown[1])] = gettext("Add a home")
        links[url_for("homes.show")] = gettext("Choose the home whose meter was changed")
    elif MAIL_SECTION.search(message) and can_set_up_mail():
        message = MAIL_SECTION.sub("", message)
        links[url_for("office.mail_settings.show")] = gettext("Set up e-mail")
    if UNKNOWN in message and not may_open("office.customer.change"):
        links.clear()
    said = escape("\n".join(map(plain, translated(message).split("\n"))))
    return Markup(" ").join([said, *map(_link, links, links.values())])


@bp.app_template_global()
def remedy_link(remark: Remark) -> Markup:
    """Return a link to the form that solves a problem of an import; empty if there is none."""
    if remark.remedy == "community":
        return Markup("· {}").format(link_or_text(gettext("Community"), "office.community.show"))
    forms = {
        "move": ("office.moves.move", gettext("Enter a move")),
        "change-meter": ("office.moves.meter", gettext("Change a meter")),
        "points": ("office.members.points", gettext("Change metering points")),
        "customer": ("office.customer.show", gettext("Change the customer")),
    }
    # The home may be a new one from another row of the same file.
    if remark.remedy not in forms or the_portal().records.household(remark.home) is None:
        return Markup()
    endpoint, text = forms[remark.remedy]
    return _link(url_for(endpoint, name=remark.home), text)


def _link(url: str, text: str) -> Markup:
    return Markup('· <a href="{}">{}</a>').format(url, text)
