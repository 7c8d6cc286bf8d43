"""The Private trades page: a hosted home's trades, neighbours' offers, and the home's declared trades.

Offers are read under the utility's key, so no gateway sees who looks. Prices of declared trades are not read,
because to ask for a home's payments together would link them. Negotiations of the command line never come
here: `static/negotiations.js`.
"""

from collections import Counter
from collections.abc import Sequence
from typing import Final

import msgspec
from flask import Blueprint, redirect, render_template, request, url_for
from flask.blueprints import BlueprintSetupState
from flask.typing import ResponseReturnValue

from chaincode.api import AlreadyExists, Page
from chaincode.escrow.offers import Offered, PageOfOffers
from chaincode.escrow.statements import purpose_of
from market.agents.private.desk import AskedOrder
from market.agents.private.facts import TradingFacts
from market.households.household import Household
from market.portal import signing
from market.portal.answers import PageResponse, show
from market.portal.context import Portal, own_household, the_account, the_portal
from market.portal.formats import money
from market.portal.home import custody
from market.portal.language import gettext
from market.portal.money.home_bills import private_slots_in
from market.portal.people.accounts import Role
from market.portal.people.passwords import require_password
from market.portal.signing import ContractCall, FormRefused, client_of
from market.portal.trading.desk_figures import SITE, DeskFigures, DeskSite, desk_figures
from market.service.duties.private_trades import declared_trades
from market.service.private_trading import desk_of, trading_facts
from market.town.meter_enrolment import certified_meter
from network.client import ClientError, Refused
from wattloom.errors import WattloomError
from wattloom.logs import log

bp = Blueprint("private_trades", __name__)

SHOWN: Final = 50


class DeclaredTrade(msgspec.Struct, frozen=True, kw_only=True):
    """A private trade that the home has declared. Positive energy means a purchase.

    Fields
    ------
    is_complete : the other side has declared it, too
    is_announced : the trade is an announced sale whose payment the utility has not seen yet
    """

    from_s: int
    until_s: int
    energy_wh: int
    is_complete: bool
    is_announced: bool = False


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


@bp.get("/market/private", endpoint="show")
@bp.get("/market/private.json", endpoint="as_json")
def private_trades() -> PageResponse[PrivateTrades]:
    """Show neighbours' offers, and the home's negotiated trades with their state."""
    site = _site()
    return show("private_trades.html", _figures(site), site=site)


@bp.post("/market/private/purse")
def confirm_purse() -> ResponseReturnValue:
    """Pay for the purse that the agent has ordered, with the home's key in the portal or the browser."""
    portal, household = the_portal(), own_household()
    home, asked = household.home, _asked_order(portal, household)
    if asked is None or request.form.get("order", order_id := purpose_of(asked.order)) != order_id:
        raise FormRefused(gettext("Your agent does not need this purse any more."))
    call, browser = ContractCall("escrow:order_purses", asked.order), custody.custody_of(portal, home).browser
    if "confirmed" not in request.form:
        sentence = gettext(
            "%(amount)s go from your account into a purse.", amount=money(asked.order.total_nano)
        )
        return signing.ask_to_confirm(call, browser, gettext("Confirm the purse"), [sentence], order=order_id)
    if browser is None:
        require_password()
        transaction = signing.signed_by_portal(call, portal.town.member(home))
    else:
        transaction = signing.signed_by_browser(call, browser)
    try:
        signing.send(transaction)
    except Refused as refusal:
        if refusal.code != AlreadyExists.code:
            raise
    desk_of(portal.town, home).ask_to_order(custody.agent_client_id(portal, household), None)
    return redirect(url_for("private_trades.show"), code=303)


@bp.errorhandler(ClientError)
@bp.errorhandler(FormRefused)
def refuse(error: ClientError | FormRefused) -> ResponseReturnValue:
    """Say why a purse was not paid for."""
    site, problem = _site(), signing.problem_of(error)
    return render_template("private_trades.html", figures=_figures(site), site=site, problem=problem), 422


@bp.record_once
def _attach(state: BlueprintSetupState) -> None:
    state.app.extensions[SITE] = _site


def _site() -> DeskSite:
    portal, household = the_portal(), own_household()
    try:
        facts = trading_facts(portal.town)
    except WattloomError as error:
        log.error("private trades cannot be made", reason=str(error))
        facts = TradingFacts()
    return DeskSite(
        desk=desk_of(portal.town, household.home),
        household=household,
        store=portal.records,
        calendar=portal.town.settings.calendar,
        tariff=lambda: portal.tariff,
        now_s=int(portal.now_s()),
        amounts_nano=facts.amounts_nano,
        balance_nano=lambda: signing.available_nano(household.home),
        has_meter=certified_meter(portal.records, household) is not None,
        may_trade=bool(facts.servers) and household.is_hosted,
        may_change=the_account().role is Role.HOME,
        portal_url=request.url_root.rstrip("/"),
        has_mandate=lambda: custody.has_mandate(portal, household),
        billed_in=lambda delivery: private_slots_in(portal, household.home, delivery),
    )


def _asked_order(portal: Portal, household: Household) -> AskedOrder | None:
    """Return the agent's pending order of a purse, or None if the agent's key has no mandate any more.

    The purse belongs to the key that ordered it, so a lost key must not get the money.
    """
    if not (desk := desk_of(portal.town, household.home)).is_used:
        return None
    asked = desk.asked_order(custody.agent_client_id(portal, household), int(portal.now_s()))
    return asked if asked is not None and custody.has_mandate(portal, household) else None


def _figures(site: DeskSite) -> PrivateTrades:
    portal, household = the_portal(), site.household
    desk = desk_figures(site)
    asked = _asked_order(portal, household)
    try:
        trades = declared_by(portal, household.home)[:SHOWN]
    except WattloomError as error:
        log.error("private trades cannot be read", reason=str(error))
        trades = None
    return PrivateTrades(
        offers=_offers(portal),
        trades=trades,
        has_hold_node=bool(portal.town.settings.trading.hold_node),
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


def fair_choice(offers: Sequence[Offered]) -> list[Offered]:
    """Choose the offers to show, in their original order.

    Offers are taken from each purse in turn, so that one seller cannot crowd out the others.
    """
    counts, turns = Counter[str](), []
    for place, each in enumerate(offers):
        counts[each.offer.purse] += 1
        turns.append((counts[each.offer.purse], place))
    return [offers[place] for place in sorted(place for _, place in sorted(turns)[:SHOWN])]


def _offers(portal: Portal) -> list[Offered] | None:
    asked = PageOfOffers(from_s=int(portal.now_s()), limit=1_000)  # those that are sold out count as well
    try:
        with client_of(portal.town.member("utility")) as client:
            return fair_choice(client.evaluate("escrow:list_offers", asked, Page[Offered]).items)
    except ClientError:
        return None
