"""The read model sums a book's orders from the auction's events."""

import asyncio
from contextlib import AsyncExitStack

from chaincode.accounts.records import Amount, Party
from chaincode.api import Int64Array
from chaincode.auction.messages import CommitOrder, OpenMarket, OrderRef, RevealOrder, SealedTerms, SetTariff
from chaincode.auction.orders import order_digest
from chaincode.auction.records import OrderTerms, SealedOrder, Sealing, Side
from chaincode.registry.records import Home
from market.read_model.views import Views
from market.studies.day.ledgers import BlockClock
from tests.market.read_model.town import DAY_S, GRID, HOUR_S, INSIDE, MARKET, SURPLUS, Town, keeping, party

SALT = "ab" * 16
TERMS = OrderTerms(side=Side.SELL, energy_wh=70, price_nano_per_wh=INSIDE)


def test_a_sealed_order_is_only_counted_until_it_is_revealed_and_old_orders_are_dropped(
    tmp_path, make_database
):
    town, database = Town(tmp_path / "ledger"), make_database()
    book = {"market_id": MARKET, "slot_start_s": town.day_s + 12 * HOUR_S}

    async def prepare(clients, day_s):
        prices = {"grid_nano_per_wh": Int64Array([GRID]), "feed_in_nano_per_wh": Int64Array([SURPLUS])}
        await clients["grid"].submit(
            "auction:set_tariff", SetTariff(market_id=MARKET, day_start_s=day_s, **prices)
        )

    async def trade():
        async with AsyncExitStack() as stack:
            clients = {
                name: await stack.enter_async_context(town.endpoint.client(town.identities[name]))
                for name in ("desk", "bank", "grid", "sun")
            }
            keeper = await stack.enter_async_context(keeping(town, database))
            time = BlockClock(town.clock, clients["grid"])

            async def levels():
                await keeper.caught_up()
                found = Views(database).order_levels(**book)
                return {(each.side, each.price_nano_per_wh, each.orders, each.energy_wh) for each in found}

            async def commit(**where):
                digest = order_digest(SealedTerms(party_id=party("sun"), terms=TERMS, salt=SALT, **where))
                asked = CommitOrder(digest=digest, **where)
                return (
                    await clients["sun"].submit("auction:commit_order", asked, SealedOrder)
                ).result.order_id

            for name in ("grid", "sun"):
                await clients["desk"].submit("accounts:open", Party(party_id=party(name)))
            paid_in = Amount(party_id=party("sun"), amount_nano=10**9, reference="first")
            await clients["bank"].submit("accounts:mint", paid_in)
            await clients["desk"].submit(
                "registry:register_home", Home(party_id=party("sun"), limit_wh=5_000)
            )
            sealing = Sealing(reveal_s=HOUR_S, forfeit_nano=1)
            opened = OpenMarket(market_id=MARKET, gate_closure_s=600, sealing=sealing)
            await clients["grid"].submit("auction:open_market", opened)
            await prepare(clients, town.day_s)

            revealed, cancelled, _ = [await commit(**book) for _ in range(3)]
            await clients["sun"].submit("auction:cancel_order", OrderRef(order_id=cancelled, **book))
            assert await levels() == {(None, 0, 2, 0)}
            await time.wait_until(book["slot_start_s"] - HOUR_S)
            reveal = RevealOrder(order_id=revealed, terms=TERMS, salt=SALT, **book)
            await clients["sun"].submit("auction:reveal_order", reveal)
            assert await levels() == {(None, 0, 1, 0), (Side.SELL, INSIDE, 1, 70)}

            later_s = book["slot_start_s"] + 9 * DAY_S
            await time.wait_until(later_s - DAY_S)
            await prepare(clients, town.day_s + 9 * DAY_S)
            await commit(market_id=MARKET, slot_start_s=later_s)
            await time.wait_until(later_s - 599)
            assert await levels() == set()

    with town.ledger.running() as town.endpoint:
        asyncio.run(trade())
