"""Private trades: what is on offer, and what the home has declared. The utility learns nothing new by this.

Offers are read under the utility's key, so no gateway sees who looks. Prices of trades are not read, because
to ask for a home's payments together would link them. Negotiations never come here: `static/negotiations.js`.
"""

from typing import Final

import msgspec
from flask import Blueprint

from chaincode.api import Page
from chaincode.escrow.offers import Offered, PageOfOffers
from market.portal.answers import PageResponse, show
from market.portal.context import Portal, own_household, the_portal
from market.portal.signing import client_of
from market.service.duties.private_trades import declared_trades
from network.client import ClientError
from wattloom.errors import WattloomError
from wattloom.logs import log

bp = Blueprint("private_trades", __name__)

SHOWN: Final = 50


class DeclaredTrade(msgspec.Struct, frozen=True, kw_only=True):
    """A paid trade; positive energy was bought. `is_complete`: the other side has declared it, too."""

    from_s: int
    until_s: int
    energy_wh: int
    is_complete: bool


class PrivateTrades(msgspec.Struct, frozen=True, kw_only=True):
    """The next offers and the home's latest trades; None: the ledger, or the hold node, does not answer."""

    offers: list[Offered] | None
    trades: list[DeclaredTrade] | None
    has_hold_node: bool
    currency: str
    time_zone: str


@bp.get("/market/private", endpoint="show")
@bp.get("/market/private.json", endpoint="as_json")
def private_trades() -> PageResponse[PrivateTrades]:
    """Show neighbours' offers, and the home's negotiated trades with their state."""
    portal, household = the_portal(), own_household()
    try:
        trades = declared_by(portal, household.home)[:SHOWN]
    except WattloomError as error:
        log.error("private trades cannot be read", reason=str(error))
        trades = None
    figures = PrivateTrades(
        offers=_offers(portal),
        trades=trades,
        has_hold_node=bool(portal.town.settings.trading.hold_node),
        currency=portal.tariff.currency,
        time_zone=portal.town.settings.time_zone,
    )
    return show("private_trades.html", figures)


def declared_by(portal: Portal, home: str) -> list[DeclaredTrade]:
    """Return the private trades that a home has declared, the latest first; raise `HoldNodeUnusable`."""
    with declared_trades(portal.town) as declared:
        found = declared.list_of(portal.town.party(home)) if declared else []
    return [
        DeclaredTrade(
            from_s=each.starts_at_s, until_s=each.ends_at_s, energy_wh=each.energy_wh, is_complete=is_complete
        )
        for each, is_complete in reversed(found)
    ]


def _offers(portal: Portal) -> list[Offered] | None:
    asked = PageOfOffers(from_s=int(portal.now_s()), limit=1_000)  # those that are sold out count as well
    try:
        with client_of(portal.town.member("utility")) as client:
            return list(client.evaluate("escrow:list_offers", asked, Page[Offered]).items[:SHOWN])
    except ClientError:
        return None
