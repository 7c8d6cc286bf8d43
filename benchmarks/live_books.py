"""Reads from a running market's ledger how its order books went, for `benchmarks.live_town`."""

import time
from typing import Any

from chaincode.auction.batch_records import BatchRef
from chaincode.auction.messages import BookSettled, SlotRef
from chaincode.auction.records import Slot
from market.agents.orders.placing import order_time_s
from market.storage.folder import Town
from market.storage.ledger import endpoint_of

START_S = 120
"""Orders that are due so soon after the service's start do not count, because the homes have no plans yet."""

SETTLING_S = 60
"""Nor does a book whose gate has closed so shortly before the end."""


async def books_since(town: Town, began_s: int) -> list[dict[str, Any]]:
    """Return the figures of each book whose orders were due, and whose gate closed, during the run."""
    settings = town.settings
    gate_s = 60 * settings.trading.gate_closure_minutes
    ordered_s = {}
    settled_s = {}
    books = []
    async with endpoint_of(town).client(town.member("utility")) as client:
        async for event in client.events(1, to_height=(await client.describe()).height, contract="auction"):
            if event.name == "batch_placed":
                ordered_s[event.read(BatchRef).slot_start_s] = event.block_time_s
            elif event.name == "book_settled":
                settled_s[event.read(BookSettled).slot_start_s] = event.block_time_s
        last_s = int(time.time()) + gate_s - SETTLING_S
        for start_s in range(settings.calendar.start_of(began_s), last_s, settings.slot_s):
            due_s = order_time_s(start_s, gate_s)
            if due_s < began_s + START_S:
                continue
            ref = SlotRef(market_id=settings.market_id, slot_start_s=start_s)
            slot = await client.evaluate("auction:read_slot", ref, Slot)
            figures = {
                "orders": slot.orders,
                "traded_kwh": slot.volume_wh / 1_000,
                "ordering_s": ordered_s.get(start_s, due_s) - due_s,
                "settled_before_delivery_s": start_s - settled_s.get(start_s, start_s),
            }
            books.append(figures)
    return books
