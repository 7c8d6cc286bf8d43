"""My home: the settings of the agent and devices, consent, and data export."""

from datetime import date, timedelta
from typing import Final

import msgspec
from babel.dates import format_date
from flask import Blueprint, redirect, render_template, request, url_for
from flask.typing import ResponseReturnValue

from market.households.household import Household
from market.office.homes.order_status import OrderStatus
from market.portal.context import Portal, own_household, the_portal
from market.portal.language import gettext, locale
from market.portal.market_kind import asks_for_orders
from market.portal.order_status import own_order_status
from market.portal.people.access import sign_in_names
from market.portal.responses import PageResponse, show

bp = Blueprint("home", __name__)

LONGEST_AWAY: Final = timedelta(days=366)


class MyHomePage(msgspec.Struct, frozen=True, kw_only=True):
    """A home's settings, its accounts, and whether the market has order books for agents."""

    today: date
    household: Household
    people: list[str]
    has_order_books: bool
    order_status: OrderStatus | None

    @property
    def is_away(self) -> bool:
        """Whether the home is away, so that its agent does not trade yet."""
        return (self.household.trades_from or self.today) > self.today


@bp.get("/home", endpoint="show")
@bp.get("/home.json", endpoint="as_json")
def home() -> PageResponse[MyHomePage]:
    """Show the home's settings."""
    return show("home.html", _settings(the_portal(), own_household()))


@bp.post("/home/away")
def go_away() -> ResponseReturnValue:
    """Let the agent pause until a day; without one, let it trade again."""
    household = own_household()
    today = the_portal().today()
    if "back" in request.form:
        return _keep(household, trades_from=None)
    try:
        until = date.fromisoformat(request.form.get("until", ""))
    except ValueError:
        until = today
    if not today < until <= today + LONGEST_AWAY:
        return _refuse(household, gettext("Choose the day on which you are back, within a year."))
    return _keep(household, trades_from=until)


@bp.post("/home/orders")
def choose_orders() -> ResponseReturnValue:
    """Let the agent place orders if the box `agent_orders` is ticked or `orders` is "yes", and else none."""
    is_allowed = "agent_orders" in request.form or request.form.get("orders") == "yes"
    the_portal().records.choose_orders(own_household().home, allowed=is_allowed)
    return redirect(url_for("home.show", saved="orders", _anchor="orders"), code=303)


@bp.app_template_global()
def long_day(day: date) -> str:
    """Return a date with its year."""
    return str(format_date(day, "long", locale=locale()))


@bp.app_template_global()
def tariff_name() -> str:
    """Return the name of the home's current tariff."""
    return the_portal().tariff_name(own_household().home)


def _settings(portal: Portal, household: Household) -> MyHomePage:
    return MyHomePage(
        today=portal.today(),
        household=household,
        people=sign_in_names(household.home),
        has_order_books=bool(portal.town.settings.trading.market) or asks_for_orders(portal),
        order_status=own_order_status(),
    )


def _keep(household: Household, **fields: object) -> ResponseReturnValue:
    """Save the changed fields; the service reads them before its next duty."""
    the_portal().records.change_household(household.home, **fields)
    return redirect(url_for("home.show"), code=303)


def _refuse(household: Household, problem: str) -> ResponseReturnValue:
    """Show the page with an error; nothing has changed."""
    return render_template("home.html", figures=_settings(the_portal(), household), problem=problem), 422
