"""A demo's visitor takes a simulated home over by trading in it.

The demo's scripts leave such a home alone for good. Its agent trades again only if the visitor allows it. In
a quick demo it goes on ordering, because a battery's day shows a loss without the evening's sales.
"""

from contextlib import suppress
from typing import Final

import msgspec
from flask import g, request

from chaincode.auction.messages import OrderRef
from identity import files
from market.agents.private.surplus import coming_exposures
from market.portal import signing
from market.portal.context import Portal, the_portal
from market.portal.trading.coming import exposures_of
from market.service.private_trading import desk_of
from market.storage.folder import Town
from market.users.user_accounts import Role
from network.client import ClientError, Refused

FOLDER: Final = "visited-homes"
"""The folder in a demo's market that has an empty file for each home that was taken over."""

TRADING_FORMS: Final = frozenset(
    {
        *("orders.place", "requests.publish", "requests.offer", "desk.offer", "desk.publish", "desk.answer"),
        # These let the agent trade. They count too, so that a later trade does not undo the visitor's choice.
        *("home.choose_orders", "requests.choose_answers", "desk.set_limits"),
    }
)


def is_taken_over(town: Town, home: str) -> bool:
    """Tell whether a visitor has traded in a home."""
    return (town.path / FOLDER / home).exists()


def take_over_on_first_trade(*, stops_orders: bool = True) -> None:
    """Before the first trading form of a home is handled, end the trading that the demo does for it."""
    account = g.get("account")
    if request.method != "POST" or request.endpoint not in TRADING_FORMS:
        return
    portal = the_portal()
    if account is None or account.role is not Role.HOME or is_taken_over(portal.town, account.home):
        return
    files.replace(portal.town.path / FOLDER / account.home, b"", mode=files.PUBLIC)
    if stops_orders:
        portal.records.choose_orders(account.home, allowed=False)
    portal.records.change_household(account.home, agent_answers=msgspec.UNSET)
    _end_public_offers(portal, account.home)
    with suppress(ClientError):  # the form itself then reports that the ledger is away
        _cancel_orders(portal, account.home)


def _end_public_offers(portal: Portal, home: str) -> None:
    desk = desk_of(portal.town, home)
    now_s = int(portal.now_s())
    desk.stop_selling(at_s=now_s)
    for offer in desk.public_offers():
        if offer.is_open(now_s):
            desk.withdraw(offer, at_s=now_s)


def _cancel_orders(portal: Portal, home: str) -> None:
    """Cancel the home's open orders, because the ledger would refuse an order on their other side."""
    town, settings = portal.town, portal.town.settings
    slots = coming_exposures(settings.market_id, town.party(home), settings.calendar, int(portal.now_s()))
    with signing.reader_of("auditor") as client:
        exposures = exposures_of(portal, client, town.party(home), slots)
    orders = [
        OrderRef(market_id=slot.market_id, slot_start_s=slot.slot_start_s, order_id=order_id)
        for slot in slots
        for order_id in exposures[slot.slot_start_s].orders
    ]
    for order in orders:
        with suppress(Refused):  # its book has closed
            signing.submit(signing.ContractCall("auction:cancel_order", order), town.member(home))
