"""A home's private trades in the portal: a hosted home's trades, public offers, and declared trades.

Offers are read under the utility's key, so no gateway sees who looks. Prices of declared trades are not read,
because to ask for a home's payments together would link them.
"""

from collections.abc import Callable
from functools import cache
from typing import Final, TypeVar

import msgspec
from flask import request

from chaincode.api import Page, Record
from chaincode.auction.records import Exposure
from chaincode.escrow.offers import Offered, PageOfOffers, PublicOffer
from market.agents.private.desk import AskedOrder
from market.agents.private.facts import TradingFacts
from market.agents.private.surplus import coming_exposures
from market.households.household import Household
from market.portal import signing
from market.portal.context import Portal, own_household, the_account, the_portal
from market.portal.home import custody
from market.portal.money.home_bills import private_slots_in
from market.portal.signing import reader_of
from market.portal.trading.coming import exposures_of
from market.portal.trading.desk_figures import DeskFigures, DeskSite, delivered_wh_of, desk_figures
from market.portal.trading.listed_offers import fair_choice
from market.portal.trading.sharing import sharing_estimates
from market.readings.meter_enrolment import certified_meter
from market.service.duties.private_trades import declared_trades
from market.service.private_trading import desk_of, trading_facts
from market.storage.own_servers import hold_node_path
from market.tariffs.private_energy import PrivateSlot
from market.users.user_accounts import Role
from network.client import ClientError
from wattloom.errors import WattloomError
from wattloom.logs import log

SHOWN: Final = 50

RecordT = TypeVar("RecordT", bound=Record)


class DeclaredTrade(msgspec.Struct, frozen=True, kw_only=True):
    """A private trade that the home has declared. Positive energy means a purchase.

    Fields
    ------
    is_complete : the other side has declared it, too
    is_announced : the trade is an announced sale whose payment the utility has not seen yet
    delivered_wh : the energy that the bills confirm; None unless they have this trade alone in its time
    has_shortfall : the bills do not count all the energy that the home has traded in this time
    """

    from_s: int
    until_s: int
    energy_wh: int
    is_complete: bool
    is_announced: bool = False
    delivered_wh: int | None = None
    has_shortfall: bool = False


class PrivateTrades(msgspec.Struct, frozen=True, kw_only=True):
    """The next offers and the home's latest trades. A list is None if its source does not answer.

    Fields
    ------
    trades : those that the home has declared
    desk : the trades that the utility makes for the home; None if it makes none
    asked_nano : the price of a purse that the home's agent has ordered, and the family has to confirm
    """

    offers: list[Offered] | None
    trades: list[DeclaredTrade] | None
    has_hold_node: bool
    currency: str
    time_zone: str
    desk: DeskFigures | None = None
    asked_nano: int | None = None


def portal_site() -> DeskSite:
    """Return the signed-in home as the pages of private trades see it."""
    portal = the_portal()
    household = own_household()
    try:
        facts = trading_facts(portal.town)
    except WattloomError as error:
        log.error("private trades cannot be made", reason=str(error))
        facts = TradingFacts()
    meter = certified_meter(portal.records, household)
    return DeskSite(
        desk=desk_of(portal.town, household.home),
        household=household,
        store=portal.records,
        calendar=portal.town.settings.calendar,
        tariff=lambda: portal.own_prices(household.home).tariff,
        now_s=int(portal.now_s()),
        amounts_nano=facts.amounts_nano,
        balance_nano=lambda: signing.available_nano(household.home),
        has_meter=meter is not None,
        meter_readiness=None if meter is None else meter.readiness,
        open_from_s=first_open_s(portal),
        may_trade=bool(facts.servers) and household.is_hosted,
        may_change=the_account().role is Role.HOME,
        portal_url=request.url_root.rstrip("/"),
        has_mandate=lambda: custody.has_mandate(portal, household),
        billed_in=_billed_in(portal, household.home),
        ledger_offers=cache(lambda: _list_offers(portal, "escrow:list_public_offers", Page[PublicOffer])),
        sharing=lambda starts_s: sharing_estimates(portal, starts_s, household),
        exposures=cache(lambda: _coming_exposures(portal, household.home)),
    )


def first_open_s(portal: Portal) -> int:
    """Return the start of tomorrow if the ledger lacks today, as on a market's first day; otherwise 0.

    A hold node confirms no sale on such a day, so the buyer's money would be held until the trade expires.
    """
    today = portal.slots_of(portal.today())
    is_skipped = portal.views.period(today.start) is None and portal.views.period(today.stop) is not None
    return today.stop if is_skipped else 0


def _coming_exposures(portal: Portal, home: str) -> dict[int, Exposure]:
    town, settings = portal.town, portal.town.settings
    asked = coming_exposures(settings.market_id, town.party(home), settings.calendar, int(portal.now_s()))
    try:
        with reader_of("auditor") as client:  # the market may be another utility's
            return exposures_of(portal, client, town.party(home), asked)
    except ClientError:
        return {}


def asked_order(portal: Portal, household: Household) -> AskedOrder | None:
    """Return the agent's pending order of a purse, or None if the agent's key has no mandate any more.

    The purse belongs to the key that ordered it, so a lost key must not get the money.
    """
    if not (desk := desk_of(portal.town, household.home)).is_used:
        return None
    asked = desk.asked_order(custody.agent_client_id(portal, household), int(portal.now_s()))
    return asked if asked is not None and custody.has_mandate(portal, household) else None


def private_figures(site: DeskSite) -> PrivateTrades:
    """Return the home's private trades, and the public offers on the ledger."""
    portal = the_portal()
    household = site.household
    desk = desk_figures(site)
    asked = asked_order(portal, household)
    try:
        trades = [_with_delivery(site, each) for each in declared_by(portal, household.home)[:SHOWN]]
    except WattloomError as error:
        log.error("private trades cannot be read", reason=str(error))
        trades = None
    return PrivateTrades(
        offers=_offers(portal),
        trades=trades,
        has_hold_node=hold_node_path(portal.town) is not None,
        currency=portal.tariff.currency,
        time_zone=portal.town.settings.time_zone,
        desk=desk if desk.may_trade or desk.trades or desk.money.purses_nano else None,
        asked_nano=None if asked is None else asked.order.total_nano,
    )


def declared_by(portal: Portal, home: str) -> list[DeclaredTrade]:
    """Return the private trades that a home has declared, the latest first. May raise `HoldNodeUnusable`."""
    with declared_trades(portal.town) as declared:
        found = declared.list_of(portal.town.party(home)) if declared else []
        unpaid = declared.unpaid([each.commitment_id for each, _ in found]) if declared else []
    return [
        DeclaredTrade(
            from_s=each.starts_at_s,
            until_s=each.ends_at_s,
            energy_wh=each.energy_wh,
            is_complete=is_complete,
            is_announced=each in unpaid,
        )
        for each, is_complete in reversed(found)
    ]


def _offers(portal: Portal) -> list[Offered] | None:
    found = _list_offers(portal, "escrow:list_offers", Page[Offered])
    return None if found is None else fair_choice(found)


def _list_offers(portal: Portal, function: str, kind: type[Page[RecordT]]) -> list[RecordT] | None:
    asked = PageOfOffers(from_s=int(portal.now_s()), limit=1_000)  # those that are sold out count as well
    try:
        with reader_of("utility") as client:
            return client.evaluate(function, asked, kind).items
    except ClientError:
        return None


def _billed_in(portal: Portal, home: str) -> Callable[[range], list[PrivateSlot]]:
    """Return `DeskSite.billed_in`, which computes each day's bill only once for a whole list of trades."""
    calendar = portal.town.settings.calendar
    of_day = cache(lambda day: private_slots_in(portal, home, calendar.slots_of(day)))

    def billed_in(delivery: range) -> list[PrivateSlot]:
        days = sorted({calendar.day(delivery.start), calendar.day(delivery.stop - 1)})
        slots = (each for day in days for each in of_day(day))
        return [each for each in slots if delivery.start - calendar.slot_s < each.start_s < delivery.stop]

    return billed_in


def _with_delivery(site: DeskSite, trade: DeclaredTrade) -> DeclaredTrade:
    slots = site.billed_in(range(trade.from_s, trade.until_s)) if trade.is_complete else []
    return msgspec.structs.replace(
        trade,
        delivered_wh=delivered_wh_of(slots, trade.energy_wh),
        has_shortfall=any(each.delivered_wh != each.traded_wh for each in slots),
    )
