"""Visits: a home sees when staff or an auditor opened its pages."""

from collections.abc import Iterable
from typing import Final

import msgspec
from flask import Blueprint, Response, current_app, g, request

from market.portal.context import own_household, the_account, the_portal
from market.portal.language import gettext
from market.portal.responses import PageResponse, show
from market.users.user_accounts import OFFICE
from market.users.visits import Visit

bp = Blueprint("visits", __name__)

SHOW_NO_HOME: Final = frozenset({"homes", "console", "office", "account", "sign_in", "book"})
"""Blueprints that show nothing of the chosen home; all others count as a visit."""

LEDGER: Final = "ledger"
CUSTOMER: Final = "customer"
SHOWN: Final = 500


class SeenVisit(msgspec.Struct, frozen=True, kw_only=True):
    """A visit by the utility to a part of a home's pages, shown without the visitor's name."""

    at_s: int
    role: str
    part: str


class VisitsPage(msgspec.Struct, frozen=True, kw_only=True):
    """The last visits of the past year, the newest first."""

    visits: list[SeenVisit]


@bp.get("/home/visits", endpoint="show")
@bp.get("/home/visits.json", endpoint="as_json")
def visits() -> PageResponse[VisitsPage]:
    """Show when staff or an auditor opened the home's pages."""
    return show("visits.html", VisitsPage(visits=visits_to(own_household().home, SHOWN)))


@bp.app_template_global()
def visits_to(home: str, most: int) -> list[SeenVisit]:
    """Return the latest staff and auditor visits to a home's pages, without the visitors' names."""
    found = the_portal().accounts.visits.newest(home=home, most=most)
    return [SeenVisit(at_s=each.at_s, role=each.role, part=each.part) for each in found]


@bp.app_template_global()
def part_name(part: str) -> str:
    """Return the display name of a part of a home's pages."""
    names = {
        "today": gettext("Today"),
        "market": gettext("Market"),
        "money": gettext("Money"),
        "home": gettext("Home"),
        "data": gettext("Download of all data"),
        LEDGER: gettext("Search of the ledger"),
        CUSTOMER: gettext("Name, address and bank account"),
    }
    return names.get(part, part)


def note_visit(home: str, part: str) -> None:
    """Log that the signed-in account opened a part of a home's pages."""
    note_visits([home], part)


def note_visits(homes: Iterable[str], part: str) -> None:
    """Log a visit to many homes at once."""
    portal = the_portal()
    account = the_account()
    at_s = int(portal.now_s())
    role = account.role.value
    portal.accounts.visits.note(
        *(Visit(home=home, at_s=at_s, visitor=account.name, role=role, part=part) for home in homes)
    )


@bp.after_app_request
def _note(response: Response) -> Response:
    """Log a visit before its page is sent; if that fails, the page is not shown."""
    account = g.get("account")
    view = current_app.view_functions.get(request.endpoint or "")
    if account is None or account.role not in OFFICE or not account.home or response.status_code != 200:
        return response
    if request.blueprints and request.blueprints[-1] not in SHOW_NO_HOME and not hasattr(view, "is_public"):
        part = request.path.split("/")[1].partition(".")[0]
        note_visit(account.home, "data" if request.path == "/home/data.zip" else part)
    return response
