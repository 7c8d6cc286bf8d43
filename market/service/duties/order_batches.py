"""Send the hosted homes' orders in batches, which the utility signs under their agents' delegations."""

import asyncio
from collections import Counter
from collections.abc import AsyncIterable, Sequence
from typing import Final

from chaincode.api import AlreadyExists, Mandate
from chaincode.auction.batch_records import MAX_BATCHED_ORDERS, MAX_ROWS, BatchResult, PlaceBatch, Row
from chaincode.auction.records import OrderTerms, Side
from chaincode.registry.delegations import DelegateOrders, HomeIds
from chaincode.registry.records import Mandates
from market.service.duties.orders import summarise_orders
from market.service.duties.sessions import ASKED_AT_ONCE, client_ids_of, mandates_of
from market.service.market import Market, in_turns
from market.storage.agenda import INCOMPLETE, DutyResult
from network.client import ClientError, Refused
from wattloom.logs import log
from wattloom.messages import Message

UNANSWERED: Final = "unanswered"


async def delegated_mandates(market: Market, homes: Sequence[str]) -> tuple[dict[str, Mandate], list[str]]:
    """Return the mandates within which the utility may order, and the homes whose keys cannot be read.

    A hosted agent that has a mandate but no delegation signs one first.
    """
    mandates: dict[str, Mandate] = {}
    for first in range(0, len(homes), ASKED_AT_ONCE):
        some = homes[first : first + ASKED_AT_ONCE]
        asked = HomeIds(party_ids=[market.town.party(home) for home in some])
        found = await market.utility.evaluate("registry:read_delegations", asked, Mandates)
        mandates |= {home: mandate for home, mandate in zip(some, found.mandates, strict=True) if mandate}
    missing = [home for home in homes if home not in mandates]
    client_ids, without_key = await asyncio.to_thread(client_ids_of, market, missing)
    delegation = DelegateOrders(utility=market.town.party("utility"))

    async def delegate(home: str, mandate: Mandate) -> None:
        agent = market.utility.acting_as(
            market.agent_key(home)
        )  # `market.agent` would keep a client for each
        try:
            await agent.submit("registry:delegate_orders", delegation)
        except Refused as refusal:
            log.warning("an agent cannot delegate its orders", home=home, code=refusal.code)
        else:
            mandates[home] = mandate

    able = await mandates_of(market, client_ids)
    await in_turns(delegate(home, mandate) for home, mandate in able.items())
    return mandates, list(without_key)


async def send_batches(
    market: Market,
    slot_start_s: int,
    found: AsyncIterable[tuple[str, list[OrderTerms]]],
    *,
    on_standby: bool = False,
) -> DutyResult:
    """Send each batch as soon as its orders are found, so that a slow machine loses only the last ones.

    With `on_standby`, the batches wait for the first home that sells. If none does, they are sent to stand
    by, and enter the book only if somebody else sells.
    """
    placed = 0
    refused = Counter[str]()
    rows: list[Row] = []
    async for home, orders in found:
        on_standby = on_standby and all(terms.side is Side.BUY for terms in orders)
        if orders:
            rows.append((home, [(_bought_wh(terms), terms.price_nano_per_wh) for terms in orders]))
        while len(rows) >= MAX_ROWS and not on_standby:
            placed += await _send(market, slot_start_s, rows[:MAX_ROWS], refused, on_standby=False)
            rows = rows[MAX_ROWS:]
    for first in range(0, len(rows), MAX_ROWS):
        batch = rows[first : first + MAX_ROWS]
        placed += await _send(market, slot_start_s, batch, refused, on_standby=on_standby)
    unanswered = refused.pop(UNANSWERED, 0)
    results = [summarise_orders(placed + refused.total(), placed, refused, places=MAX_BATCHED_ORDERS)]
    if unanswered:
        results.append(
            DutyResult(Message("the ledger has not confirmed %(count)s orders", count=unanswered), INCOMPLETE)
        )
    return DutyResult.join(results)


def _bought_wh(terms: OrderTerms) -> int:
    return terms.energy_wh if terms.side is Side.BUY else -terms.energy_wh


async def _send(
    market: Market, slot_start_s: int, rows: list[Row], refused: Counter[str], *, on_standby: bool
) -> int:
    """Return how many of the rows' orders were placed, and count the others in `refused` by their code."""
    batch = PlaceBatch(market_id=market.settings.market_id, slot_start_s=slot_start_s, rows=rows)
    count = sum(len(orders) for _, orders in rows)
    try:
        if on_standby:
            await market.utility.submit("auction:place_standby_batch", batch)
            return count
        result = (await market.utility.submit("auction:place_batch", batch, BatchResult)).result
    except Refused as refusal:
        refused[refusal.code] += count
        return 0
    except ClientError as error:  # the next batch may get through
        log.warning("a batch of orders got no answer", reason=str(error))
        refused[UNANSWERED] += count
        return 0
    for faulty in result.refusals:
        if faulty.code != AlreadyExists.code:  # the service had sent that home's row before a restart
            log.info("order refused", home=rows[faulty.row][0], code=faulty.code)
            refused[faulty.code] += faulty.orders
    return result.placed
