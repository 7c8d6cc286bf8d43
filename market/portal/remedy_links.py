"""Show a message on a page, with each remedy as a link to the page that does it."""

import re
from collections.abc import Mapping
from typing import Final

from flask import current_app, g, url_for
from markupsafe import Markup, escape

from market.portal.console.words import plain
from market.portal.customer_names import with_customers
from market.portal.language import gettext, remedy_text, without_remedies
from market.portal.people.access import may_open
from wattloom.messages import Remedy, Text, message_of

CUSTOMER_PAGE: Final = "office.customer.show"


def with_remedy(source: Text | BaseException) -> Markup:
    """Translate a message, and link its customers and remedies to the pages that the user may open."""
    message, homes = with_customers(message_of(source))
    text = "\n".join(map(plain, without_remedies(message).split("\n")))
    said = _with_customer_links(text, {plain(name): home for name, home in homes.items()})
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


def _with_customer_links(text: str, homes: Mapping[str, str]) -> Markup:
    if not homes or not may_open(CUSTOMER_PAGE):
        return escape(text)
    names = "|".join(map(re.escape, sorted(homes, key=len, reverse=True)))
    # The names are at the odd places.
    parts = re.split(rf"(?<!\w)({names})(?!\w)", text)
    for place in range(1, len(parts), 2):
        url = url_for(CUSTOMER_PAGE, name=homes[parts[place]])
        parts[place] = Markup('<a href="{}">{}</a>').format(url, parts[place])
    return Markup("").join(parts)


def _shown_remedy(remedy: Remedy) -> Markup:
    link = link_to(remedy)
    return Markup(" · {}").format(link) if link else Markup("; {}").format(plain(remedy_text(remedy)))
