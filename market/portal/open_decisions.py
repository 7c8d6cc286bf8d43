"""What waits for a family's decision. Today lists it first, and the navigation marks it with a badge."""

from contextlib import suppress

from flask import g, url_for
from sqlalchemy.exc import SQLAlchemyError

from market.portal.context import the_portal
from market.portal.language import gettext
from market.portal.official_split import is_offered
from market.portal.trading.private_trades import asked_order
from market.portal.trading.replies import Waiting, waiting_replies
from market.service.private_trading import desk_of
from market.users.user_accounts import Role
from wattloom.errors import WattloomError


def waiting() -> list[Waiting]:
    """Return what waits for the signed-in resident; all of it belongs to the page Market."""
    if "waiting" not in g:
        g.waiting = []
        account = g.get("account")
        if account is not None and account.role is Role.HOME and is_offered("trades.show"):
            # Every page asks, even an error page. The pages of trades report these faults themselves.
            with suppress(WattloomError, SQLAlchemyError, OSError):
                g.waiting = _waiting_for(account.home)
    found: list[Waiting] = g.waiting
    return found


def _waiting_for(home: str) -> list[Waiting]:
    portal = the_portal()
    desk = desk_of(portal.town, home)
    if not desk.is_used:
        return []
    found = waiting_replies(desk, int(portal.now_s()))
    household = portal.records.household(home)
    if household is not None and asked_order(portal, household) is not None:
        title = gettext("A private trade needs your confirmation")
        found.append(Waiting(title, gettext("Confirm the purse"), url_for("trades.show")))
    return found
