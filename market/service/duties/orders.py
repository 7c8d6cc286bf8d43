"""Place the hosted homes' orders for one slot, and report those that did not get into the book."""

import asyncio
from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from hashlib import sha256
from itertools import starmap, takewhile
from typing import Final

from chaincode.api.records import encode
from chaincode.auction.errors import BookClosed, BookFull
from chaincode.auction.messages import OrderRef, PlaceOrder
from chaincode.auction.records import MAX_ORDERS, Order, OrderTerms, Side
from chaincode.metering.billing import prices_of
from chaincode.metering.records import is_peer_to_peer
from identity.errors import KeyFileError
from market.agents.answers import SMALLEST_ORDER_WH
from market.agents.forecast.sharing_prices import SharingEstimate, order_prices
from market.households.household import Household
from market.service.duties.order_amounts import UNREADABLE_TRADE, untraded_wh
from market.service.health.moment import some_of
from market.service.market import Market, in_turns
from market.service.order_books import ask_misfit
from market.storage.agenda import DONE, INCOMPLETE, DutyResult
from market.storage.key_faults import UNREADABLE_KEY
from network.client import Receipt, Refused
from network.transactions import NONCE_BYTES, TransactionExpired, sign
from wattloom.logs import log
from wattloom.messages import Message, figure, joined

ORDER_WITHIN_S: Final = 300
"""Validity of a slot's order transactions, s of machine time from when the slot's duty was due."""

TOO_LATE: Final = frozenset({BookClosed.code, TransactionExpired.code})
"""Refusals that every later order of the slot would get too."""


async def place_orders(
    market: Market, slot_start_s: int, wanted_wh: Mapping[str, int], *, due_s: int
) -> DutyResult:
    """Place an order for each home's shortfall (positive) or surplus; the note is empty if all succeed."""
    if misfit := await ask_misfit(market.utility, market.settings, slot_start_s):
        return DutyResult(Message("no orders: %(reason)s", reason=misfit), INCOMPLETE)
    left_wh, unreadable = await untraded_wh(market, slot_start_s, wanted_wh)
    orders = await _orders_of(market, slot_start_s, left_wh)
    return await send_orders(market, list(orders.items()), due_s=due_s, unreadable=unreadable)


async def send_orders(
    market: Market,
    orders: Sequence[tuple[str, PlaceOrder]],
    *,
    due_s: int,
    unreadable: Sequence[str] = (),
) -> DutyResult:
    """Send homes' orders for one slot. The note also names the homes that were left out before."""
    until_s = market.clock.machine_s(due_s) + ORDER_WITHIN_S
    placed: list[Receipt[Order]] = []
    refused = Counter[str]()
    unsigned = list[str]()

    async def place(home: str, order: PlaceOrder) -> None:
        try:
            placed.append(await _send(market, home, order, until_s))
        except Refused as refusal:
            log.info("order refused", home=home, code=refusal.code)
            refused[refusal.code] += 1
        except KeyFileError:
            unsigned.append(home)

    await in_turns(starmap(place, takewhile(lambda _: TOO_LATE.isdisjoint(refused), orders)))
    displaced = await _count_displaced(market, orders[0][1].slot_start_s, placed) if placed else 0
    result = summarise_orders(
        len(orders) - len(unsigned), len(placed) - displaced, refused, displaced, places=MAX_ORDERS
    )
    return with_left_out(result, without_key=set(unsigned), unreadable=unreadable)


def with_left_out(
    result: DutyResult, *, without_key: Collection[str], unreadable: Collection[str]
) -> DutyResult:
    """Add to a slot's result the homes that could not order because of a damaged file."""
    left_out = [
        DutyResult(
            Message("no order, because %(reason)s: %(homes)s", reason=reason, homes=some_of(sorted(homes))),
            INCOMPLETE,
        )
        for reason, homes in ((UNREADABLE_KEY, without_key), (UNREADABLE_TRADE, unreadable))
        if homes
    ]
    return DutyResult.join([result, *left_out]) if left_out else result


async def _orders_of(
    market: Market, slot_start_s: int, wanted_wh: Mapping[str, int]
) -> dict[str, PlaceOrder]:
    """Build an order for each home that trades, at the price between neighbours.

    If a home's orders follow sharing, their price moves until they gain across the range of its estimate.
    """
    day = market.day(slot_start_s)
    period = await market.period(day)
    if period is None or is_peer_to_peer(period):
        return {}
    price = prices_of(period)[market.place(slot_start_s)[1]]
    homes = [
        each
        for each in market.homes
        if abs(wanted_wh.get(each.home, 0)) >= SMALLEST_ORDER_WH and each.trades_on(day)
    ]
    sharing = await _own_estimates(market, slot_start_s, [it for it in homes if it.orders_follow_sharing])
    orders: dict[str, PlaceOrder] = {}
    for household in homes:
        energy_wh = wanted_wh[household.home]
        sell_nano_per_wh, buy_nano_per_wh = order_prices(price, sharing.get(household.home))
        terms = OrderTerms(
            side=Side.BUY if energy_wh > 0 else Side.SELL,
            energy_wh=abs(energy_wh),
            price_nano_per_wh=buy_nano_per_wh + price.fee if energy_wh > 0 else sell_nano_per_wh,
        )
        orders[household.home] = PlaceOrder(
            market_id=market.settings.market_id, slot_start_s=slot_start_s, terms=terms
        )
    return orders


async def _own_estimates(
    market: Market, slot_start_s: int, homes: Sequence[Household]
) -> dict[str, SharingEstimate]:
    """Return each home's estimate for a slot."""
    if not homes or (basis := await market.sharing_basis(market.day(slot_start_s))) is None:
        return {}
    return await asyncio.to_thread(
        lambda: {each.home: market.own_estimates(basis, each)[slot_start_s] for each in homes}
    )


async def _send(market: Market, home: str, order: PlaceOrder, until_s: int) -> Receipt[Order]:
    """Place an order exactly once: a restarted or second service signs the same transaction."""
    tx = sign(
        market.agent_key(home),
        chain_id=market.settings.chain_id,
        function="auction:place_order",
        arguments=encode(order),
        valid_until_s=until_s,
        introduce=False,
        nonce=sha256(f"{home}/{order.slot_start_s}".encode()).digest()[:NONCE_BYTES],
    )
    return await market.agent(home).send(tx.raw, Order)


async def _count_displaced(market: Market, slot_start_s: int, placed: Sequence[Receipt[Order]]) -> int:
    """Count the orders that were displaced from a full order book by the time the last one was placed."""
    heights = [each.height for each in placed]
    market_id = market.settings.market_id
    own = {
        OrderRef(market_id=market_id, slot_start_s=slot_start_s, order_id=each.result.order_id)
        for each in placed
    }
    events = market.utility.events(
        min(heights), to_height=max(heights), contract="auction", name="order_displaced"
    )
    return sum([event.read(OrderRef) in own async for event in events])


def summarise_orders(
    wanted: int, in_book: int, refused: Counter[str], displaced: int = 0, *, places: int
) -> DutyResult:
    """Summarise a slot's orders; the result is incomplete if any came too late or found the book full."""
    if in_book == wanted:
        return DutyResult()
    no_room = displaced + refused[BookFull.code]
    late = (
        wanted - in_book - displaced - sum(count for code, count in refused.items() if code not in TOO_LATE)
    )
    reasons = (
        [
            Message(
                "%(count)s found no place among the %(places)s of a full book",
                count=no_room,
                places=figure(places, ","),
            )
        ]
        if no_room
        else []
    )
    reasons += [Message("%(count)s came too late", count=late)] if late else []
    reasons += [
        Message("%(count)s refused with %(code)s", count=refused[code], code=code)
        for code in sorted(refused.keys() - TOO_LATE - {BookFull.code})
    ]
    note = Message(
        "%(count)s of %(wanted)s orders are in the book: %(reasons)s",
        count=in_book,
        wanted=wanted,
        reasons=joined(reasons),
    )
    return DutyResult(note, INCOMPLETE if no_room or late else DONE)
