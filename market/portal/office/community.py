"""The community's own details, which a treasurer enters in a form."""

from contextlib import suppress

import msgspec
from flask import Blueprint, Response, abort, redirect, render_template, request, url_for
from flask.typing import ResponseReturnValue

from market.billing.bank.swiss import FRANCS
from market.billing.customers import Utility
from market.billing.pdf.logo import MAX_LOGO_BYTES, logo_of, logo_warnings
from market.office.administration.community import community_cells, is_account_locked, save_community
from market.office.cells import BadCells, CellProblem
from market.office.customers.lookup import CUSTOMERS, customers_in_file
from market.portal.context import the_author, the_portal
from market.portal.language import gettext
from market.portal.office.price_words import faults_of
from market.portal.responses import PageResponse, show
from market.pricing.unmeant_prices import is_example
from market.tariffs.errors import TariffError
from wattloom.messages import Text, join_messages

bp = Blueprint("community", __name__)


class CommunityPage(msgspec.Struct, frozen=True, kw_only=True):
    """The community as it stands on invoices, None until it is entered, and why its logo cannot be used."""

    community: Utility | None
    in_francs: bool
    logo_problem: str = ""
    is_account_locked: bool = False


@bp.get("/office/community", endpoint="show")
@bp.get("/office/community.json", endpoint="as_json")
def community() -> PageResponse[CommunityPage]:
    """Show the community's name, address and bank account."""
    page = _community()
    return show("community.html", page, cells=_community_cells(page), faults={})


@bp.post("/office/community")
def save() -> ResponseReturnValue:
    """Store the community's name, address and bank account, and the logo and texts of its invoices."""
    portal = the_portal()
    page = _community()
    cells = {name: request.form.get(name, text) for name, text in _community_cells(page).items()}
    chosen_file = request.files.get("logo_file")
    content = chosen_file.read(MAX_LOGO_BYTES + 1) if chosen_file and chosen_file.filename else None
    try:
        save_community(portal.town, portal.records, cells, the_author(), logo=content)
    except (BadCells, CellProblem) as bad:
        return render_template("community.html", figures=page, cells=cells, faults=faults_of(bad)), 422
    return redirect(url_for(".show", saved=1), 303)


@bp.get("/office/community/logo.jpg")
def logo() -> Response:
    """Return the logo as invoices print it."""
    town = the_portal().town
    found = logo_of(written.utility, town.path) if (written := customers_in_file(town)) else None
    return abort(404) if found is None else Response(found.jpeg, mimetype="image/jpeg")


@bp.app_template_global()
def first_steps() -> list[tuple[str, str]]:
    """Return endpoint and sentence of each step that a new community still has to take."""
    portal = the_portal()
    steps = []
    if not portal.town.mode.has_treasurer:
        return []
    if not (portal.town.path / CUSTOMERS).is_file():
        steps.append(("office.community.show", gettext("Enter the community's name and bank account")))
    with suppress(TariffError):  # a check names it
        if is_example(portal.town, portal.town.stated_tariff()):
            steps.append(("office.prices.show", gettext("Enter your prices in place of the example")))
    if not portal.records.households():
        steps.append(("office.importing.show", gettext("Import your members")))
    return steps


@bp.app_template_global()
def logo_problem(utility: Utility | None) -> Text:
    """Return why the community's logo cannot be used; empty if it can, or if there is none."""
    return join_messages(logo_warnings(utility, the_portal().town.path)) if utility else ""


def _community_cells(page: CommunityPage) -> dict[str, str]:
    cells = community_cells(page.community, has_ranges=the_portal().town.mode.has_treasurer)
    if page.community is None and request.is_secure:  # without TLS, this is no address for customers
        cells["portal_url"] = request.host_url.rstrip("/")
    return cells


def _community() -> CommunityPage:
    town = the_portal().town
    in_francs = False
    with suppress(TariffError):
        in_francs = town.stated_tariff().currency == FRANCS
    utility = written.utility if (written := customers_in_file(town)) else None

    return CommunityPage(
        community=utility,
        in_francs=in_francs,
        logo_problem=str(logo_problem(utility)),
        is_account_locked=is_account_locked(town, utility),
    )
