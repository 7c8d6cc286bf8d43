"""The journal tells of each order of a hosted home that is not in the book."""

import pytest
from msgspec.structs import replace

from chaincode.auction import places
from chaincode.auction.messages import PageOfSlot, SlotRef
from chaincode.auction.records import Order, Slot
from market.agents.private.codes import code_of
from market.agents.store import Plan
from market.households.household import Household
from market.negotiation.sealing import NegotiationKey
from market.negotiation.terms import Side
from market.service import market as markets
from market.service.duties import orders
from market.service.duties.orders import place_orders
from market.service.private_trading import desk_of
from market.service.run import run
from market.storage.agenda import DONE, INCOMPLETE, Duty, DutyResult
from network.client import list_all_async
from tests.market.service.town import FIRST, make_town, opened, start_s

NOON_S = start_s(FIRST) + 12 * 3_600
HOMES = [Household(home=f"h{number}", meter=f"AT{number}", agent_orders=True) for number in range(5)]


@pytest.fixture
async def market(tmp_path, monkeypatch):
    monkeypatch.setattr(markets, "AT_FIRST", 1)
    monkeypatch.setattr(markets, "AT_ONCE", 1)
    async with opened(make_town(tmp_path / "town", HOMES)) as market:
        yield market


async def order(market, slot_start_s, *energies_wh):
    """Return the result, and the demand in the book."""
    wanted_wh = {each.home: energy_wh for each, energy_wh in zip(HOMES, energies_wh, strict=True)}
    result = await place_orders(market, slot_start_s, wanted_wh, due_s=int(market.clock.seconds()))
    slot = SlotRef(market_id=market.settings.market_id, slot_start_s=slot_start_s)
    return result, (await market.utility.evaluate("auction:read_slot", slot, Slot)).demand_wh


async def test_the_note_counts_orders_that_are_refused_displaced_or_late(market, monkeypatch):
    assert await order(market, NOON_S, 100, 200, 300, 10, 0) == (DutyResult(), 600)

    result, demand_wh = await order(market, NOON_S + 3_600, 100, 900_000, 0, 0, 0)
    assert str(result.note) == "1 of 2 orders are in the book: 1 refused with BEYOND_CAPACITY"
    assert demand_wh == 100
    assert result.status == DONE

    for module in (places, orders):
        monkeypatch.setattr(module, "MAX_ORDERS", 3)
    for _ in range(2):  # as after a stop
        result, demand_wh = await order(market, NOON_S + 7_200, 100, 200, 300, 400, 60)
        assert (
            str(result.note) == "3 of 5 orders are in the book: 2 found no place among the 3 of a full book"
        )
        assert demand_wh == 900
        assert result.status == INCOMPLETE

    await market.clock.wait_until(NOON_S + 10_800)
    height = (await market.utility.describe()).height
    result, demand_wh = await order(market, NOON_S + 10_800, 100, 200, 300, 400, 60)
    assert str(result.note) == "0 of 5 orders are in the book: 5 came too late"
    assert demand_wh == 0
    blocks = market.utility.blocks(height + 1, to_height=(await market.utility.describe()).height)
    assert sum([len(block.results) async for block in blocks]) == 1, "the others are not even sent"


async def test_the_slots_entry_in_the_journal_has_the_note(market, monkeypatch):
    async def end_slot(homes, start_s):
        agents = market.hosting.agents_of(homes)
        for agent in agents:
            agent.plan = Plan(from_s=start_s + market.settings.slot_s, net_wh=[], stored_wh=[], order_wh=100)
        return agents

    trading = replace(market.settings.trading, market="town")
    monkeypatch.setattr(market, "settings", replace(market.settings, trading=trading))
    monkeypatch.setattr(market.hosting, "end_slot", end_slot)
    for module in (places, orders):
        monkeypatch.setattr(module, "MAX_ORDERS", 3)

    await run(market, from_s=NOON_S - 1, until_s=NOON_S, only=lambda event: event.duty is Duty.SLOT)

    [entry] = market.records.entries(INCOMPLETE)
    assert entry.note == "3 of 5 orders are in the book: 2 found no place among the 3 of a full book"


async def test_a_home_with_a_damaged_key_is_named_and_the_others_order(market):
    (market.town.keys / "h0" / "agent.key").write_text("")
    result, demand_wh = await order(market, NOON_S, 100, 200, 300, 0, 0)
    assert (str(result.note), result.status) == (
        "no order, because a key file cannot be read: h0",
        INCOMPLETE,
    )
    assert demand_wh == 500


def offer_in_private(market, home, side, energy_wh, delivery):
    code, desk = code_of(NegotiationKey.generate().public_key), desk_of(market.town, home)
    terms = {"energy_wh": energy_wh, "price_nano_per_wh": 150_000, "delivery": delivery}
    return desk, desk.offer(code, side, at_s=NOON_S - 7_200, **terms)


async def ordered_wh(market):
    page = PageOfSlot(market_id=market.settings.market_id, slot_start_s=NOON_S)
    listed = list_all_async(market.utility, "auction:list_orders", page, Order)
    return sorted([(each.party_id, each.terms.energy_wh) async for each in listed])


async def test_an_agent_does_not_order_what_its_home_has_traded_in_private(market):
    two_hours = range(NOON_S, NOON_S + 7_200)
    offer_in_private(market, "h0", Side.BUYER, 600, two_hours)
    offer_in_private(market, "h1", Side.SELLER, 2_000, two_hours)
    offer_in_private(market, "h2", Side.SELLER, 100, range(NOON_S - 900, NOON_S + 900))
    desk, withdrawn = offer_in_private(market, "h3", Side.BUYER, 600, two_hours)
    desk.put(replace(withdrawn, left=Side.BUYER))
    desk, damaged = offer_in_private(market, "h4", Side.BUYER, 600, two_hours)
    (desk.path / "trades" / f"{damaged.trade_id}.json").write_text("{")

    result, _ = await order(market, NOON_S, 500, -500, -500, 500, 500)

    assert await ordered_wh(market) == [("town.h0", 500 - 300), ("town.h2", 500 - 50), ("town.h3", 500)]
    assert (str(result.note), result.status) == (
        "no order, because a file of private trades cannot be read: h4",
        INCOMPLETE,
    )


async def test_a_restarted_service_places_no_second_order_after_the_terms_have_changed(market, monkeypatch):
    market.homes = [replace(HOMES[0], orders_follow_sharing=True), *HOMES[1:]]
    await order(market, NOON_S, 500, 500, 0, 0, 0)
    monkeypatch.setattr(orders, "order_prices", lambda price, _: (price.inside, price.inside - 100))
    offer_in_private(market, "h1", Side.BUYER, 100, range(NOON_S, NOON_S + 3_600))
    assert await order(market, NOON_S, 500, 500, 0, 0, 0) == (DutyResult(), 1_000)
