"""The console's pages, its navigation, and its guard. A new page is a blueprint here."""

from typing import Final

from flask import Blueprint

from market.portal.console import overview
from market.portal.language import gettext
from market.portal.people.access import require_office

PAGES: Final = (overview.bp,)

bp = Blueprint("console", __name__, template_folder="templates")
bp.before_request(require_office)
for page in PAGES:
    bp.register_blueprint(page)


@bp.app_template_global()
def console_navigation() -> list[tuple[str, str]]:
    """Return endpoint and name of the pages that each page of the console leads to."""
    return [
        ("console.overview.show", gettext("Overview")),
        ("homes.show", gettext("Homes")),
        ("account.show", gettext("Account")),
    ]
