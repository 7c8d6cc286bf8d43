"""Reduce what agents want to order by the energy that their homes have already promised in other ways.

A plan knows only the firm trades on the ledger. Without this step, a home would trade the same energy twice.
"""

import asyncio
from collections.abc import Mapping
from typing import Final

from chaincode.auction.messages import PageOfSlot
from chaincode.auction.records import Exposure
from market.agents.position import position_in
from market.negotiation.errors import Unreadable
from market.service.market import Market
from market.service.private_trading import desk_of
from network.client import list_all_async
from wattloom.messages import Message

UNREADABLE_TRADE: Final = Message("a file of private trades cannot be read")


async def untraded_wh(
    market: Market, slot_start_s: int, wanted_wh: Mapping[str, int]
) -> tuple[dict[str, int], list[str]]:
    """Return each home's shortfall (positive) or surplus that is left, and the homes with damaged files.

    Open orders count too, so a restarted service places no second order if its terms have changed meanwhile.
    An agent that still orders as in release 0.4.0 ignores them, unless its home has a private trade.
    """
    private_wh, unreadable = await asyncio.to_thread(_private_wh, market, slot_start_s, wanted_wh)
    careful = {each.home for each in market.homes if each.orders_follow_sharing or private_wh.get(each.home)}
    exposures = await read_exposures(market, slot_start_s) if careful else {}
    left_wh = {}
    for home, in_private_wh in private_wh.items():
        buys, traded_wh = wanted_wh[home] > 0, in_private_wh
        if home in careful and (own := exposures.get(market.town.party(home))) is not None:
            traded_wh += own.buying_wh if buys else own.selling_wh
        left_wh[home] = max(abs(wanted_wh[home]) - traded_wh, 0) * (1 if buys else -1)
    return left_wh, unreadable


async def read_exposures(market: Market, slot_start_s: int) -> dict[str, Exposure]:
    """Return what homes have promised in the auction in a slot, by party ID."""
    page = PageOfSlot(market_id=market.settings.market_id, slot_start_s=slot_start_s)
    auditor = market.member("auditor")  # a utility may not list these in another utility's market
    listed = list_all_async(auditor, "auction:list_exposures", page, Exposure)
    return {each.party_id: each async for each in listed}


def _private_wh(
    market: Market, start_s: int, wanted_wh: Mapping[str, int]
) -> tuple[dict[str, int], list[str]]:
    """Return the energy of each home's private trades on the side of its order, and the homes that fail."""
    found, unreadable = {}, []
    for home, energy_wh in wanted_wh.items():
        if not energy_wh:
            continue
        try:
            trades = desk_of(market.town, home).trades()
        except Unreadable:
            unreadable.append(home)
        else:
            position = position_in(range(start_s, start_s + market.settings.slot_s), trades=trades)
            found[home] = position.buying_wh if energy_wh > 0 else position.selling_wh
    return found, unreadable
