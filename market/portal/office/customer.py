"""A customer's page: name, address, bank and mandate, with the home's meters, invoices and account."""

from collections.abc import Sequence
from contextlib import suppress
from datetime import date

import msgspec
from flask import Blueprint, abort, redirect, render_template, request, url_for
from flask.typing import ResponseReturnValue

from market.billing.bank.items import OpenItem, open_items
from market.billing.customers import Customer, Language, partner_account
from market.billing.vat import REVERSE_CHARGE, TREATMENTS, is_foreign
from market.billing.wording import Wording
from market.households.household import FormerMeter, Household
from market.local_time import local_time
from market.office.customers.customer_cells import cells_of_home, choices_of
from market.office.customers.lookup import customer_of
from market.office.customers.second_person import waiting_for_approval
from market.office.homes.importing import customer_columns, editable_home_columns, one_row
from market.office.homes.order_status import OrderStatus
from market.office.homes.price_periods import PriceOutlook, PricePeriod
from market.office.homes.search import HomeState, state_of
from market.portal.context import the_portal
from market.portal.home.visits import CUSTOMER, note_visit
from market.portal.language import language
from market.portal.office.importing import preview_or_apply, status_of, to_saved_home
from market.portal.order_status import statuses_of
from market.portal.responses import PageResponse, show
from market.tariffs.tariff import TariffError

bp = Blueprint("customer", __name__)


class CustomerPage(msgspec.Struct, frozen=True, kw_only=True):
    """The utility's data about a home. Devices are left out, because they need the home's consent.

    Fields
    ------
    customer : None until somebody has entered one
    last_reading : the last day with meter readings
    read_until : the last such day that has ended
    invited_on : when it was last invited to the portal, unless that invitation has been used
    resident_since : since when the customer has lived there; readings from then on serve forecasts
    prices : the periods of its prices, unless it has always had the main tariff's
    order_status : whether its agent can place orders, or why not; None unless the market is peer-to-peer
    """

    home: str
    customer: Customer | None
    state: HomeState
    since: date | None
    until: date | None
    meter: str
    feed_in_meter: str
    former_meters: tuple[FormerMeter, ...]
    connection_kw: float
    last_reading: date | None
    read_until: date | None
    invoices: list[OpenItem]
    open_cents: int
    has_account: bool
    invited_on: date | None
    resident_since: date | None
    order_status: OrderStatus | None
    stays_outside: bool
    prices: list[PricePeriod]


@bp.get("/office/homes/<name>", endpoint="show")
@bp.get("/office/homes/<name>.json", endpoint="as_json")
def customer(name: str) -> PageResponse[CustomerPage]:
    """Show a home's customer; the home sees this as a visit."""
    household = opened_home(name)
    figures = _figures(household)
    portal = the_portal()
    own = {name: figures.customer} if figures.customer else {}
    is_unapproved = bool(waiting_for_approval(portal.records, own))
    return show(
        "customer.html", figures, cells=_form_of(figures.customer, household), is_unapproved=is_unapproved
    )


@bp.before_request
def _lead_to_new_home() -> ResponseReturnValue | None:
    """Lead from /office/homes/new to the form for a new home, unless a home has the name "new"."""
    is_asked = request.endpoint == "office.customer.show" and request.view_args == {"name": "new"}
    if is_asked and the_portal().records.household("new") is None:
        return redirect(url_for("office.members.new"), code=303)
    return None


@bp.before_request
def _lead_to_partner() -> ResponseReturnValue | None:
    """Lead from a link to another utility, which has no home, to its account."""
    name = (request.view_args or {}).get("name", "")
    is_asked = request.endpoint == "office.customer.show" and name.startswith(partner_account(""))
    if is_asked and the_portal().records.household(name) is None:
        return redirect(url_for("office.accounts.statement", name=name), code=303)
    return None


@bp.post("/office/homes/<name>")
def change(name: str) -> ResponseReturnValue:
    """Preview the form's changes, or apply them if the request has the digest of that preview."""
    household = opened_home(name)
    cells = typed_cells(editable_home_columns(the_portal().town))
    result = preview_or_apply(one_row(name, cells))
    if result.is_applied or result.unchanged:
        return to_saved_home(name, result)
    figures = _figures(household)
    typed = _form_of(figures.customer, household) | cells
    page = render_template("customer_change.html", figures=figures, result=result, cells=typed)
    return page, status_of(result)


@bp.app_template_global()
def vat_treatments(*, of_community: bool = False) -> dict[str, str]:
    """Return the labels of a member's VAT treatments, or of the community's, by their names."""
    words = Wording(Language(language()), "")
    return {
        name: words.say(each.label) + (f", {words.exact(each.percent)} %" if each.percent else "")
        for name, each in TREATMENTS.items()
        if (each.of_community or not of_community) and name != REVERSE_CHARGE
    }


@bp.app_template_global()
def vat_options(own: str, *, of_community: bool = False) -> dict[str, str]:
    """Return the options of a VAT treatment: those of the market's country, and the one that is chosen."""
    currency = ""
    with suppress(TariffError):
        currency = the_portal().town.stated_tariff().currency
    labels = vat_treatments(of_community=of_community)
    return {name: label for name, label in labels.items() if name == own or not is_foreign(name, currency)}


@bp.app_template_global()
def tariff_names(own: str) -> dict[str, str]:
    """Return the options of a member's tariff: those of the tariff file, and the one that it has."""
    names = [own] if own else []
    with suppress(TariffError):
        names += [each.name for each in the_portal().town.stated_tariff().tariffs or ()]
    return {name: name for name in sorted(names)}


def typed_cells(of_home: Sequence[str]) -> dict[str, str]:
    """Return the form's fields of a customer, and those of the given columns of its home."""
    columns = [*customer_columns(the_portal().town), *of_home]
    cells = {column: request.form[column] for column in columns if column in request.form}
    if "address" in cells:  # the line break keeps a line with a comma whole
        cells["address"] = cells["address"].replace("\r\n", "\n").strip() + "\n"
    return cells


def opened_home(name: str) -> Household:
    """Return the household of a home's name, and log the staff visit; answer 404 if it is unknown."""
    household = the_portal().records.household(name) if name.isprintable() else None
    if household is None:
        abort(404)
    note_visit(household.home, CUSTOMER)
    return household


def _form_of(customer: Customer | None, home: Household) -> dict[str, str]:
    if customer is None:
        return cells_of_home(None, home) | {"language": the_portal().town.settings.language}
    is_member = the_portal().town.mode.has_member_terms
    return cells_of_home(customer, home, is_member=is_member) | {"address": "\n".join(customer.address)}


def _figures(home: Household) -> CustomerPage:
    portal = the_portal()
    name = home.home
    invoices = open_items(portal.town.invoices, name)
    customer = customer_of(portal.town, portal.records, name)
    choices = choices_of(customer, home)
    prices = (
        PriceOutlook(portal.town, portal.records, portal.today()).periods(choices, home) if choices else []
    )
    midnight_s = portal.slots_of(portal.today()).start

    def day_of(at_s: int | None) -> date | None:
        return None if at_s is None else local_time(at_s, portal.zone).date()

    return CustomerPage(
        home=name,
        customer=customer,
        state=state_of(home, portal.today()),
        since=home.since,
        until=home.until,
        meter=home.meter,
        feed_in_meter=home.feed_in_meter,
        former_meters=home.former_meters,
        connection_kw=home.connection_kw,
        last_reading=day_of(portal.records.last_read_days([name]).get(name)),
        read_until=day_of(portal.records.last_read_days([name], before_s=midnight_s).get(name)),
        invoices=invoices,
        open_cents=sum(each.open_cents for each in invoices),
        has_account=name in portal.accounts.homes_with_accounts(),
        invited_on=day_of(portal.accounts.invited_homes().get(name)),
        resident_since=home.resident_since or None,
        order_status=statuses_of([home]).get(name),
        stays_outside=any(each.outside for each in prices if each.covers(portal.today())),
        prices=prices,
    )
