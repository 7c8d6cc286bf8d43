"""Show a message on a page, with each remedy as a link to the page that does it."""

from flask import current_app, g, url_for
from markupsafe import Markup, escape

from market.portal.console.words import plain
from market.portal.language import gettext, remedy_text, without_remedies
from market.portal.people.access import may_open
from wattloom.messages import Remedy, Text, message_of


def with_remedy(source: Text | BaseException) -> Markup:
    """Translate a message, and show its remedies as links to the pages that the user may open."""
    message = message_of(source)
    said = escape("\n".join(map(plain, without_remedies(message).split("\n"))))
    return Markup("").join([said, *map(_shown_remedy, message.remedies())])


def link_to(remedy: Remedy | None) -> Markup:
    """Return a link to a remedy's page; empty if there is none that the user may open."""
    # A stored note may name a page that this market, or this release, does not have.
    if remedy is None or remedy.page not in current_app.view_functions:
        return Markup()
    if g.get("account") is None or not may_open(remedy.page):
        return Markup()
    text = gettext(remedy.sentence)
    url = url_for(remedy.page, **remedy.arguments)  # type: ignore[arg-type]
    return Markup('<a href="{}">{}</a>').format(url, text[:1].upper() + text[1:])


def _shown_remedy(remedy: Remedy) -> Markup:
    link = link_to(remedy)
    return Markup(" · {}").format(link) if link else Markup("; {}").format(plain(remedy_text(remedy)))
