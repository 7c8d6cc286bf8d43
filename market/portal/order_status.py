"""Tell families and staff why an agent places no orders."""

from collections.abc import Sequence

from flask import Flask

from identity.errors import IdentityError
from market.agents.forecast.meter_only import FEWEST_SCENARIOS
from market.households.household import Household
from market.office.homes.order_status import OrderStatus, order_statuses
from market.portal.context import own_household, the_portal
from market.portal.home.custody import has_mandate
from market.portal.language import gettext
from market.portal.market_kind import asks_for_orders


def explain_orders(app: Flask) -> None:
    """Let the templates show an agent's status."""
    app.jinja_env.globals.update(own_order_status=own_order_status, order_words=order_words)
    app.add_template_global(agent_has_key)


def statuses_of(homes: Sequence[Household], *, for_staff: bool = True) -> dict[str, OrderStatus]:
    """Return each home's status; empty in a market that shares, where homes gain without orders."""
    portal = the_portal()
    if not asks_for_orders(portal):
        return {}
    now_s = int(portal.now_s())
    statuses = order_statuses(portal.town, portal.records, homes, now_s, for_staff=for_staff)
    for name, status in statuses.items():
        if status is OrderStatus.READY:
            keys = portal.views.agents(portal.town.party(name))
            if all(key.until_s <= now_s for key in keys):
                statuses[name] = OrderStatus.NO_KEY
    return statuses


def own_order_status() -> OrderStatus | None:
    """Return the status of the home whose pages are shown."""
    home = own_household()
    status = statuses_of([home], for_staff=False).get(home.home)
    if status in (OrderStatus.READY, OrderStatus.AT_HOME, OrderStatus.NO_PLAN) and not agent_has_key():
        return OrderStatus.NO_KEY
    return status


def agent_has_key() -> bool:
    """Tell whether the ledger takes the key of the shown home's agent, which it needs for any trade."""
    try:
        return has_mandate(the_portal(), own_household())
    except IdentityError:  # the key's file is missing or damaged
        return False


def order_words(status: OrderStatus) -> tuple[str, str]:
    """Return a status as a label for staff, and as a sentence for the family if its agent cannot order."""
    return {
        OrderStatus.LEFT: (gettext("has left"), ""),
        OrderStatus.OUTSIDE: (
            gettext("stays outside the market"),
            gettext("With your tariff, your home neither shares nor trades energy."),
        ),
        OrderStatus.NOT_AGREED: (
            gettext("has not agreed"),
            gettext("Your agent places no orders, because you have not allowed them under Home."),
        ),
        OrderStatus.NO_CONSENT: (
            gettext("has withdrawn consent to trading"),
            gettext("Your agent places no orders, because you have withdrawn your consent to trading."),
        ),
        OrderStatus.PAUSED: (
            gettext("has agreed, but pauses"),
            gettext("Your agent places no orders, because you have paused it."),
        ),
        OrderStatus.AT_HOME: (gettext("has agreed; the agent runs at home"), ""),
        OrderStatus.LEARNING: (
            gettext("has agreed, but the devices are newly connected"),
            gettext("Your agent places no orders until it has watched your devices for a whole day."),
        ),
        OrderStatus.TOO_FEW_READINGS: (
            gettext("has agreed, but has too few readings"),
            gettext(
                "Your agent places no orders until it has readings of %(days)s recent days. "
                "If you are new, your utility can add your earlier meter readings.",
                days=FEWEST_SCENARIOS,
            ),
        ),
        OrderStatus.NOT_BEGUN: (
            gettext("has agreed; orders begin on the first day"),
            gettext("Your agent begins to place orders on your first day in the market."),
        ),
        OrderStatus.NO_KEY: (
            gettext("has agreed, but the agent has no valid key"),
            gettext(
                "Your agent places no orders, because it has no valid key. "
                "Check your keys, or tell your utility."
            ),
        ),
        OrderStatus.NO_PLAN: (
            gettext("has agreed, but the agent has no current plan"),
            gettext(
                "Your agent places no orders, because it has no current plan. "
                "If this stays, tell your utility."
            ),
        ),
        OrderStatus.NO_DEVICES: (
            gettext("has agreed, but the devices have a fault"),
            gettext("Your devices have a fault. Your agent places no orders while it cannot steer them."),
        ),
        OrderStatus.READY: (gettext("has agreed; the agent can order"), ""),
        OrderStatus.AGREED: (gettext("has agreed"), ""),
    }[status]
