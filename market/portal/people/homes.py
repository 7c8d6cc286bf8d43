"""The list of homes, in which staff and auditors search and select a home to view."""

from datetime import date
from typing import Final

import msgspec
from flask import Blueprint, Response, abort, redirect, request, url_for
from flask.typing import ResponseReturnValue

from market.households.consent import Purpose
from market.office.homes.order_status import OrderStatus
from market.office.homes.search import FoundHome, HomeState, describe_homes, find_homes
from market.portal.console import exports
from market.portal.context import the_portal
from market.portal.office.message_words import answer_text
from market.portal.order_status import statuses_of
from market.portal.paging import page_of
from market.portal.people.access import guests_too, look_at, require_office, sees_customer
from market.portal.responses import PageResponse, show
from market.users.visits import Visit

bp = Blueprint("homes", __name__)
bp.before_request(require_office)

SHOWN_VISITS: Final = 20
PAGE_SIZE: Final = 50


class ListedHome(msgspec.Struct, frozen=True, kw_only=True):
    """A home as its utility has registered it.

    Fields
    ------
    consents : people of the utility may open more than its bills
    name, address : of its customer; empty for auditors
    last_reading : the last day with meter readings
    read_until : the last such day that has ended
    open_cents : what its invoices still ask for, negative if it is owed; None if they cannot be read
    order_status : whether its agent can place orders, or why not; None unless the market is peer-to-peer
    """

    home: str
    meter: str
    since: date | None
    until: date | None
    is_hosted: bool
    consents: bool
    feed_in_meter: str
    name: str
    address: tuple[str, ...]
    state: HomeState
    last_reading: date | None
    read_until: date | None
    open_cents: int | None
    order_status: OrderStatus | None


class HomesPage(msgspec.Struct, frozen=True, kw_only=True):
    """The names of homes and of their meters, more about each, and the last visits to any home.

    Fields
    ------
    found : how many homes fit the search, on all pages
    agreed : how many of those let their agents place orders
    problems : why some columns are empty
    """

    homes: list[tuple[str, str]]
    listed: list[ListedHome]
    visits: list[Visit]
    found: int
    agreed: int
    page: int
    pages: int
    problems: list[str]


@bp.get("/homes", endpoint="show")
@bp.get("/homes.json", endpoint="as_json")
def homes() -> PageResponse[HomesPage]:
    """List the homes that match `q`, optionally by `state` and `page`.

    `q` finds a name, address or meter ID, and a whole e-mail address, IBAN or mandate reference.
    Each home has its state, such as `active`, its last reading and its open amount. A page has 50 homes.
    Without `page`, the JSON has all of them.
    """
    portal = the_portal()
    asked = request.args
    found = find_homes(
        portal.town,
        portal.records,
        today=portal.today(),
        search=asked.get("q", "")[:200],
        state=asked.get("state", type=HomeState),
        with_people=sees_customer(),
        cache=portal.by_size,
    )
    is_paged = "page" in asked or not request.path.endswith(".json")
    page = page_of(found, size=PAGE_SIZE if is_paged else len(found) + 1)
    shown = describe_homes(
        portal.town,
        portal.records,
        page.rows,
        today=portal.today(),
        with_people=sees_customer(),
        say=answer_text,
        cache=portal.by_size,
    )
    statuses = statuses_of(page.rows)
    listed = [_listed(home, statuses.get(home.household.home)) for home in shown.homes]
    figures = HomesPage(
        homes=[(each.home, each.meter) for each in listed],
        listed=listed,
        found=len(found),
        agreed=sum(home.agent_orders for home in found),
        page=page.number,
        pages=page.pages,
        problems=shown.problems,
        visits=portal.accounts.visits.newest(most=SHOWN_VISITS),
    )
    return show("homes.html", figures)


@bp.get("/homes/visits.csv")
def visits_as_csv() -> Response:
    """Return who has opened which home in the past year."""
    found = the_portal().accounts.visits.newest()
    rows = ((exports.iso(each.at_s), each.home, each.visitor, each.role, each.part) for each in found)
    return exports.table("visits", ("time", "home", "visitor", "role", "part"), rows)


@bp.post("/homes")
@guests_too
def choose() -> ResponseReturnValue:
    """Select the home to view."""
    household = the_portal().records.household(request.form.get("home", ""))
    if household is None:
        abort(404)
    look_at(household.home)
    return redirect(url_for("today.show" if household.allows(Purpose.SUPPORT) else "money.show"), code=303)


def _listed(found: FoundHome, order_status: OrderStatus | None) -> ListedHome:
    home = found.household
    return ListedHome(
        home=home.home,
        meter=home.meter,
        since=home.since,
        until=home.until,
        is_hosted=home.is_hosted,
        consents=home.allows(Purpose.SUPPORT),
        feed_in_meter=home.feed_in_meter,
        name=found.name,
        address=found.address,
        state=found.state,
        last_reading=found.last_reading,
        read_until=found.read_until,
        open_cents=found.open_cents,
        order_status=order_status,
    )
