"""A live market orders beside its other duties, and keeps its agents' delegations up to date."""

import asyncio
from contextlib import closing
from datetime import timedelta

import pytest
from msgspec.structs import replace

from chaincode.api import Mandate
from chaincode.auction.messages import OrderRef, PlaceOffer, PlaceOrder, RequestEnergy, SlotRef
from chaincode.auction.records import OrderTerms, Request, Side, Slot
from chaincode.registry.records import AgentKey, ClientId
from market.households.readings import Reading, Source
from market.meter_files.curves.quality import Quality
from market.read_model.views import Views
from market.service import market as market_module
from market.service import run as service
from market.service.duties.gate_orders import order_before
from market.service.duties.order_amounts import read_exposures
from market.service.duties.order_batches import delegated_mandates, send_batches
from market.service.known_trades import KnownTrades
from market.service.views import keeping_views, open_views
from market.storage.agenda import INCOMPLETE, Duty
from market.storage.folder import SETTINGS, Town
from network.client import NotSubmitted
from tests.market.service.town import FIRST, HOMES, FollowingClock, make_town, opened, start_s
from tests.market.storage.editing import with_kind
from wattloom.supervision import running

NOON_S = start_s(FIRST) + 12 * 3_600
WILLING = [replace(home, agent_orders=True) for home in HOMES]


def peer_to_peer_town(path):
    settings = make_town(path, WILLING).path / SETTINGS
    settings.write_text(with_kind(settings.read_text(), "peer-to-peer"))
    return Town(path)


@pytest.fixture
def town(tmp_path):
    return peer_to_peer_town(tmp_path / "town")


async def book_of(market, slot_start_s):
    ref = SlotRef(market_id="town", slot_start_s=slot_start_s)
    return await market.utility.evaluate("auction:read_slot", ref, Slot)


async def test_homes_order_in_every_slot_while_a_session_never_ends(town, monkeypatch):
    has_begun = asyncio.Event()

    async def endless_session(*_):
        has_begun.set()
        await asyncio.Future()

    monkeypatch.setitem(service.DUTIES, Duty.SESSION, endless_session)
    quality = [int(Quality.MEASURED)] * 24
    day = {
        "ann": Reading(net_wh=[500] * 24, quality=quality),
        "bob": Reading(net_wh=[-800] * 24, quality=quality),
    }
    with closing(town.records()) as records:
        for back in range(1, 8):
            records.put_readings(start_s(FIRST - timedelta(days=back)), day, source=Source.METER)
    async with opened(town) as market, asyncio.timeout(300):
        moved = market.clock
        await moved.wait_until(NOON_S)
        market.clock = FollowingClock(moved)
        async with running(service.run(market, from_s=NOON_S - 1)):
            await has_begun.wait()
            for slot_start_s in (NOON_S + 3_600, NOON_S + 7_200):
                await moved.wait_until(slot_start_s - 450)
                while not (await book_of(market, slot_start_s)).orders:
                    await asyncio.sleep(0.05)
                await moved.wait_until(slot_start_s - 299)
                assert (await book_of(market, slot_start_s)).volume_wh > 0


@pytest.mark.parametrize("sells_late", [False, True])
async def test_bids_stand_by_while_nobody_sells_and_meet_a_late_ask_without_the_service(town, sells_late):
    day = {"ann": Reading(net_wh=[500] * 24, quality=[int(Quality.MEASURED)] * 24)}
    with closing(town.records()) as records:
        for back in range(1, 8):
            records.put_readings(start_s(FIRST - timedelta(days=back)), day, source=Source.METER)
    async with opened(town) as market:
        await market.clock.wait_until(NOON_S - 450)
        await order_before(market, NOON_S)
        assert market.gate_orders.note == ""
        assert (await book_of(market, NOON_S)).orders == 0
        if sells_late:
            terms = OrderTerms(side=Side.SELL, energy_wh=300, price_nano_per_wh=100_000)
            ask = PlaceOrder(market_id="town", slot_start_s=NOON_S, terms=terms)
            await market.member("bob").submit("auction:place_order", ask)
        await market.clock.wait_until(NOON_S - 299)
        assert (await market.trades(FIRST))[:, 12].tolist() == [300 * sells_late, -300 * sells_late]
        assert bool(await read_exposures(market, NOON_S)) is sells_late
        async with keeping_views(market) as keeper:
            await keeper.caught_up()
    with closing(open_views(town)) as database:
        sides = {level.side for level in Views(database).order_levels("town", NOON_S)}
    assert sides == ({Side.BUY, Side.SELL} if sells_late else set())


async def test_bids_that_are_found_before_the_first_ask_go_into_the_book_with_it(town, monkeypatch):
    async def orders():
        yield "ann", [OrderTerms(side=Side.BUY, energy_wh=50, price_nano_per_wh=150_000)]
        yield "bob", [OrderTerms(side=Side.SELL, energy_wh=70, price_nano_per_wh=100_000)]

    monkeypatch.setattr("market.service.duties.order_batches.MAX_ROWS", 1)
    async with opened(town) as market:
        await delegated_mandates(market, ["ann", "bob"])
        assert (await send_batches(market, NOON_S, orders(), on_standby=True)).note == ""
        book = await book_of(market, NOON_S)
    assert (book.demand_wh, book.supply_wh) == (50, 70)


async def test_a_changed_mandate_is_delegated_again_and_a_revoked_key_is_not(town):
    async with opened(town) as market:
        mandates, _ = await delegated_mandates(market, ["ann", "bob"])
        assert mandates.keys() == {"ann", "bob"}
        tight = Mandate(limit_wh=100, highest_nano_per_wh=10**6, lowest_nano_per_wh=0)
        key = AgentKey(public_key=town.agent("ann").key.public_key.spki, mandate=tight, until_s=NOON_S)
        await market.member("ann").submit("registry:authorise_agent", key)
        await market.member("bob").submit(
            "registry:revoke_agent", ClientId(client_id=town.agent("bob").client_id)
        )
        assert await delegated_mandates(market, ["ann", "bob"]) == ({"ann": tight}, [])

        async def bids():
            for home in ("ann", "bob"):
                yield home, [OrderTerms(side=Side.BUY, energy_wh=50, price_nano_per_wh=150_000)]

        result = await send_batches(market, NOON_S, bids())
        assert str(result.note) == "1 of 2 orders are in the book: 1 refused with FORBIDDEN"
        await send_batches(market, NOON_S, bids())
        assert (await book_of(market, NOON_S)).orders == 1
        await market.clock.wait_until(NOON_S - 1)
        late = await send_batches(market, NOON_S, bids())
        assert (late.status, str(late.note)) == (INCOMPLETE, "0 of 2 orders are in the book: 2 came too late")


async def test_the_service_follows_books_and_requests_without_reading_all_trades_for_each_book(
    town, monkeypatch
):
    reads = []
    read_traded = market_module.read_traded
    monkeypatch.setattr(market_module, "read_traded", lambda *asked: reads.append(1) or read_traded(*asked))
    async with opened(town) as market:
        assert not (await market.trades(FIRST)).any()
        before_height = (await market.utility.describe()).height
        for home, side, price in (("ann", Side.BUY, 160_000), ("bob", Side.SELL, 100_000)):
            terms = OrderTerms(side=side, energy_wh=300, price_nano_per_wh=price)
            order = PlaceOrder(market_id="town", slot_start_s=NOON_S, terms=terms)
            await market.agent(home).submit("auction:place_order", order)
        await market.clock.wait_until(NOON_S - 299)
        for _ in range(2):
            assert (await market.trades(FIRST))[:, 12].tolist() == [300, -300]
        assert len(reads) == 1

        height = (await market.utility.describe()).height
        read_while_clearing = KnownTrades(market.slots_of(FIRST), {}, (before_height, height))
        assert not await read_while_clearing.catch_up(market.utility, height)

        need = RequestEnergy(market_id="town", start_s=NOON_S + 3_600, duration_s=3_600, need_wh=90)
        asked = (await market.agent("ann").submit("auction:request_energy", need, Request)).result
        where = {"market_id": "town", "slot_start_s": asked.slot_start_s, "request_id": asked.request_id}
        offer = PlaceOffer(**where, energy_wh=70, price_nano_per_wh=100_000)
        await market.agent("bob").submit("auction:place_offer", offer)
        await market.clock.wait_until(NOON_S)
        assert (await market.trades(FIRST))[:, 12:14].tolist() == [[300, 70], [-300, -70]]


async def test_the_portal_s_book_shows_the_batched_orders_that_were_not_cancelled(town):
    async def asks():
        yield (
            "bob",
            [OrderTerms(side=Side.SELL, energy_wh=wh, price_nano_per_wh=100_000) for wh in (1, 20, 300)],
        )

    async with opened(town) as market:
        await delegated_mandates(market, ["bob"])
        await send_batches(market, NOON_S, asks())
        for order_id in (await read_exposures(market, NOON_S))["town.bob"].orders[:2]:
            ref = OrderRef(market_id="town", slot_start_s=NOON_S, order_id=order_id)
            await market.member("bob").submit("auction:cancel_order", ref)
            async with keeping_views(market) as keeper:
                await keeper.caught_up()
    with closing(open_views(town)) as database:
        [level] = Views(database).order_levels("town", NOON_S)
    assert (level.side, level.orders, level.energy_wh) == (Side.SELL, 1, 300)


async def test_a_batch_without_an_answer_does_not_keep_the_next_one_back(town, monkeypatch):
    async def bids():
        for home in ("ann", "bob"):
            yield home, [OrderTerms(side=Side.BUY, energy_wh=50, price_nano_per_wh=150_000)]

    async with opened(town) as market:
        await delegated_mandates(market, ["ann", "bob"])
        submit = market.utility.submit

        async def lose_first(function, batch, kind):
            if batch.rows[0][0] == "ann":
                raise NotSubmitted("no gateway answers")
            return await submit(function, batch, kind)

        monkeypatch.setattr("market.service.duties.order_batches.MAX_ROWS", 1)
        monkeypatch.setattr(market.utility, "submit", lose_first)
        result = await send_batches(market, NOON_S, bids())
        assert (result.status, str(result.note)) == (INCOMPLETE, "the ledger has not confirmed 1 orders")
        assert list(await read_exposures(market, NOON_S)) == ["town.bob"]
