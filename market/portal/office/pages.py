"""The office's pages and its guard. A new page is a blueprint here."""

from typing import Final

from flask import Blueprint

from market.portal.people.access import require_office

PAGES: Final[tuple[Blueprint, ...]] = ()

bp = Blueprint("office", __name__, template_folder="templates")
bp.before_request(require_office)
for page in PAGES:
    bp.register_blueprint(page)
