import pytest

from chaincode.api import Forbidden, NotFound, Page
from chaincode.api.records import LAST_TIME_S
from chaincode.auction.messages import (
    ComingRef,
    ComingSlot,
    MarketRef,
    OfferRef,
    PageOfMarkets,
    PageOfOffers,
    PageOfSlot,
    RequestSummary,
    SlotRef,
)
from chaincode.auction.records import Exposure, Market, Offer, Order, Tariff
from chaincode.testing import caller
from tests.chaincode.auction.neighbourhood import AUDITOR, MARKET, SLOT_S, UTILITY

OTHER_UTILITY = caller("south.grid", "utility")


def slot_page(**more):
    return PageOfSlot(market_id=MARKET, slot_start_s=SLOT_S, **more)


def test_everybody_reads_markets_and_tariffs(street):
    guest = caller("east.guest", "participant")
    [listed] = street.evaluate(guest, "auction:list_markets", PageOfMarkets(), Page[Market]).items
    assert street.evaluate(guest, "auction:read_market", MarketRef(market_id=MARKET), Market) == listed
    day = SlotRef(market_id=MARKET, slot_start_s=SLOT_S)
    assert street.evaluate(guest, "auction:read_tariff", day, Tariff).grid_nano_per_wh.values == (300,)


@pytest.mark.parametrize("who", [UTILITY, AUDITOR])
def test_the_utility_and_auditors_can_list_orders_with_their_owners(street, who):
    for home in street.homes:
        street.bid(home, 10, 200)
    first = street.evaluate(who, "auction:list_orders", slot_page(limit=2), Page[Order])
    rest = street.evaluate(who, "auction:list_orders", slot_page(bookmark=first.bookmark), Page[Order])
    assert [order.party_id for order in (*first.items, *rest.items)] == [
        home.party_id for home in street.homes
    ]


def test_a_home_reads_its_own_orders_and_nobody_elses(street):
    anna, bert, _ = street.homes
    order = street.bid(anna, 10, 200)
    assert street.order(order, anna).order == order
    assert street.exposure(anna, anna).orders == [order.order_id]
    for stranger in (bert, OTHER_UTILITY):
        with pytest.raises(Forbidden):
            street.order(order, stranger)
        with pytest.raises(Forbidden):
            street.exposure(anna, stranger)
    with pytest.raises(Forbidden):
        street.evaluate(bert, "auction:list_orders", slot_page(), Page[Order])


def test_the_markets_utility_reads_all_fills_of_a_slot_page_by_page(street):
    anna, bert, _ = street.homes
    street.bid(anna, 10, 200)
    street.ask(bert, 10, 200)
    street.clear()
    found, bookmark = [], None
    while bookmark != "":
        request = slot_page(limit=1, bookmark=bookmark or "")
        page = street.evaluate(UTILITY, "auction:list_exposures", request, Page[Exposure])
        found, bookmark = [*found, *page.items], page.bookmark
    assert [(each.party_id, each.fills[0].amount_nano) for each in found] == [
        (anna.party_id, 2_000),
        (bert.party_id, -2_000),
    ]
    for stranger in (anna, OTHER_UTILITY):
        with pytest.raises(Forbidden):
            street.evaluate(stranger, "auction:list_exposures", slot_page(), Page[Exposure])


def test_requests_are_listed_without_their_homes(street):
    anna, bert, _ = street.homes
    asked = street.ask_for(anna, 10)
    [line] = street.evaluate(bert, "auction:list_requests", slot_page(), Page[RequestSummary]).items
    assert (line.request_id, line.need_wh) == (asked.request_id, 10)
    assert street.request(asked, anna) == asked
    with pytest.raises(Forbidden):
        street.request(asked, bert)


def test_an_offer_is_read_by_its_home_and_not_by_the_buyer(street):
    anna, bert, _ = street.homes
    asked = street.ask_for(anna, 10)
    offer = street.offer(bert, asked, 10, 200)
    meant = OfferRef(
        market_id=MARKET, slot_start_s=SLOT_S, request_id=asked.request_id, offer_id=offer.offer_id
    )
    assert street.evaluate(bert, "auction:read_offer", meant, Offer) == offer
    with pytest.raises(Forbidden):
        street.evaluate(anna, "auction:read_offer", meant, Offer)
    page = PageOfOffers(market_id=MARKET, request_id=asked.request_id)
    with pytest.raises(Forbidden):
        street.evaluate(bert, "auction:list_offers", page, Page[Offer])


def test_reading_an_unknown_market_or_tariff_raises_not_found(street):
    with pytest.raises(NotFound):
        street.evaluate(AUDITOR, "auction:read_market", MarketRef(market_id="nowhere"), Market)
    day = SlotRef(market_id=MARKET, slot_start_s=SLOT_S + 86_400)
    with pytest.raises(NotFound):
        street.evaluate(AUDITOR, "auction:read_tariff", day, Tariff)


@pytest.mark.parametrize(("start_s", "slots"), [(SLOT_S, 3), (LAST_TIME_S // 3_600 * 3_600, 1)])
def test_a_home_is_shown_the_coming_slots_that_it_asks_for_until_the_last_possible_time(
    street, start_s, slots
):
    home = street.homes[0]
    request = ComingRef(market_id=MARKET, slot_start_s=start_s, slots=3, party_id=home.party_id)
    page = street.evaluate(home, "auction:list_coming", request, Page[ComingSlot])
    assert len(page.items) == slots
