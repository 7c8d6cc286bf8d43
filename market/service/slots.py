"""Each slot: hosted agents plan again, and, where their homes have chosen that, order for a later one."""

from hashlib import sha256
from typing import Final

from chaincode.api.records import encode
from chaincode.auction.messages import PlaceOrder
from chaincode.auction.records import Order, OrderTerms, Side
from chaincode.metering.billing import prices_of
from market.service.agenda import Event
from market.service.grid_services import keep_baselines
from market.service.market import Market, in_turns
from network.client import Refused
from network.transactions import NONCE_BYTES, sign
from wattloom.logs import log

SMALLEST_ORDER_WH: Final = 50

ORDER_WITHIN_S: Final = 300
"""Orders of a slot that could not be placed for so long, by the machines' time, are not placed any more."""


async def live_slot(market: Market, event: Event) -> None:
    """Close the slot that is over, let hosted agents plan on, and order for the slot after the next."""
    if market.before_planning is not None:
        await market.before_planning(event.at_s)
    await keep_baselines(market)
    agents = await market.hosting.end_slot(market.homes, event.subject_s)
    wanted_wh = {
        each.household.home: each.plan.order_wh
        for each in agents
        if each.plan is not None and each.plan.from_s == event.at_s
    }
    if market.settings.trading.market and any(wanted_wh.values()):
        orders_wh = [wanted_wh.get(each.home, 0) for each in market.homes]
        await _order(market, event.at_s + market.settings.slot_s, orders_wh, due_s=event.at_s)


async def _order(market: Market, slot_start_s: int, orders_wh: list[int], *, due_s: int) -> None:
    """Order what plans lack or have left in a slot, at the price at which neighbours share."""
    day = market.day(slot_start_s)
    period = await market.period(day)
    if period is None:
        return
    price = prices_of(period)[market.place(slot_start_s)[1]]
    orders: list[tuple[str, PlaceOrder]] = []
    for home, energy_wh in zip(market.homes, orders_wh, strict=True):
        if abs(energy_wh) >= SMALLEST_ORDER_WH and home.trades_on(day):
            terms = OrderTerms(
                side=Side.BUY if energy_wh > 0 else Side.SELL,
                energy_wh=abs(energy_wh),
                price_nano_per_wh=price.inside + (price.fee if energy_wh > 0 else 0),
            )
            placed = PlaceOrder(market_id=market.settings.market_id, slot_start_s=slot_start_s, terms=terms)
            orders.append((home.home, placed))
    until_s = market.clock.machine_s(due_s) + ORDER_WITHIN_S
    await in_turns(_send(market, home, order, until_s) for home, order in orders)


async def _send(market: Market, home: str, order: PlaceOrder, until_s: int) -> None:
    """Place an order once: after a stop, and from another service, it is the same transaction."""
    tx = sign(
        market.town.agent(home),
        chain_id=market.settings.chain_id,
        function="auction:place_order",
        arguments=encode(order),
        valid_until_s=until_s,
        introduce=False,
        nonce=sha256(f"{home}/{order.slot_start_s}".encode()).digest()[:NONCE_BYTES],
    )
    try:
        await market.agent(home).send(tx.raw, Order)
    except Refused as refusal:
        log.info("order refused", home=home, code=refusal.code)
