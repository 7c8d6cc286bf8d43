"""The peak before an order book's gate: every hosted home of a rehearsal orders, and the book is cleared."""

import asyncio
import math
import random
import time
from typing import Final

from chaincode.api import Int64Array
from chaincode.auction.matching import Pricing
from chaincode.auction.messages import OpenMarket, PlaceOrder, SetTariff, SlotRef
from chaincode.auction.records import MAX_ORDERS, Order, OrderTerms, Side, Slot, SlotStatus
from loadtest.generator.tally import Tally
from loadtest.report.records import Check
from loadtest.testbed.agents import counting_failures
from loadtest.testbed.stage import LOOK_S, Stage
from market.tariffs.narrowest import narrowest_prices
from network.client import AsyncClient

MARKET_ID: Final = "gate"
"""The market's own books close only every quarter of an hour, so the run opens one that closes at once."""

PLACE: Final = "auction:place_order"
ORDERS_PER_S: Final = 25
SPARE_S: Final = 15
"""The time between the last order's due time and the gate, s."""

CLEARING_S: Final = 300
"""How long the run waits for the book to be cleared, s."""
UNCLEARED: Final = (SlotStatus.OPEN, SlotStatus.SETTLING)

ENERGY_WH: Final = 50


async def trade_at_gate(stage: Stage, utility: AsyncClient, tally: Tally) -> Check:
    """Let every second home sell below the price at which the others buy, and check the cleared book."""
    town = stage.made.town
    homes = [each.name for each in stage.plan.homes if each.is_hosted][:MAX_ORDERS]
    slot = SlotRef(market_id=MARKET_ID, slot_start_s=stage.made.tomorrow.start)
    prices = narrowest_prices(town.tariff(), stage.made.tomorrow[:1], None)
    lowest, highest = sorted((int(prices.feed_in[0]), int(prices.utility[0])))
    middle = (lowest + highest) // 2
    await _open_book(utility, slot, lowest, highest, open_s=len(homes) / ORDERS_PER_S + SPARE_S)
    began_s = time.perf_counter()
    accepted: list[Side] = []

    async def order(number: int, home: str) -> None:
        due_s = began_s + number / ORDERS_PER_S
        await asyncio.sleep(due_s - time.perf_counter())
        side = Side.SELL if number % 2 else Side.BUY
        price = random.randint(lowest, middle) if side is Side.SELL else random.randint(middle, highest)
        terms = OrderTerms(side=side, energy_wh=ENERGY_WH, price_nano_per_wh=price)
        wanted = PlaceOrder(market_id=MARKET_ID, slot_start_s=slot.slot_start_s, terms=terms)
        with counting_failures(tally, PLACE):
            await utility.acting_as(town.agent(home)).submit(PLACE, wanted, Order)
            tally.record(PLACE, time.perf_counter() - due_s)
            accepted.append(side)

    await asyncio.gather(*(order(number, home) for number, home in enumerate(homes)))
    book = await utility.evaluate("auction:read_slot", slot, Slot)
    until_s = time.perf_counter() + CLEARING_S
    while accepted and book.status in UNCLEARED and time.perf_counter() < until_s:
        await asyncio.sleep(LOOK_S)
        book = await utility.evaluate("auction:read_slot", slot, Slot)
    expected_wh = ENERGY_WH * min(accepted.count(Side.BUY), accepted.count(Side.SELL))
    return Check(
        name="the order book",
        holds=book.orders == len(accepted) == len(homes) and book.volume_wh == expected_wh,
        detail=f"{len(accepted)} of {len(homes)} orders were accepted, {book.orders} are in the book, and "
        f"{book.volume_wh:,} of {expected_wh:,} Wh were traded",
    )


async def _open_book(
    utility: AsyncClient, slot: SlotRef, lowest: int, highest: int, *, open_s: float
) -> None:
    gate_s = slot.slot_start_s - math.ceil(time.time() + open_s)
    books = OpenMarket(market_id=MARKET_ID, slot_s=900, gate_closure_s=gate_s, pricing=Pricing.UNIFORM)
    await utility.submit("auction:open_market", books)
    tariff = SetTariff(
        market_id=MARKET_ID,
        day_start_s=slot.slot_start_s,
        grid_nano_per_wh=Int64Array([highest]),
        feed_in_nano_per_wh=Int64Array([lowest]),
    )
    await utility.submit("auction:set_tariff", tariff)
