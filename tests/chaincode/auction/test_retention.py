"""A day's records leave the state eight days after it, and its results stay in events."""

import pytest

from chaincode.api import AlreadyExists, Page
from chaincode.api.records import decode, encode
from chaincode.api.versions import NEWEST_RULES
from chaincode.auction import clearing, keys, results, retention
from chaincode.auction.errors import SlotDropped
from chaincode.auction.messages import BookResults, PageOfSlot, RequestResults, SlotRef
from chaincode.auction.records import (
    Exposure,
    LastDropped,
    Order,
    OrderTerms,
    Sealing,
    Side,
    SlotStatus,
    Tariff,
)
from chaincode.installed import RULES
from tests.chaincode.auction.neighbourhood import AUDITOR, DAY_S, MARKET, SLOT_S, Neighbourhood
from tests.chaincode.auction.retention import DAY, LAST_KEPT_S, LASTING, drain, kinds, timers, trade


def told(street, name, kind):
    return [decode(event.payload, kind) for event in street.events if event.name == name]


def test_the_state_levels_off_while_homes_trade_every_day(street):
    sizes = []
    for day_start_s in range(DAY_S + DAY, DAY_S + 101 * DAY, DAY):
        street.advance_to(day_start_s + 1)
        street.set_tariff(day_start_s=day_start_s)
        trade(street, day_start_s + 12 * 3_600)
        sizes.append((len(street.state()["auction"]), len(timers(street))))
    assert sizes[20][0] - sizes[19][0] == 1, "only tariffs stay longer"
    assert set(sizes[93:]) == {sizes[-1]}
    assert sizes[-1][1] == 9


def test_records_are_dropped_after_eight_days_and_every_query_then_says_so(street):
    order, asked = trade(street)
    street.advance_to(LAST_KEPT_S)
    assert street.fill(order).energy_wh == 50
    street.advance_to(LAST_KEPT_S + 1)
    assert kinds(street) == LASTING
    assert timers(street) == []
    page = PageOfSlot(market_id=MARKET, slot_start_s=SLOT_S)
    for read in (
        street.slot,
        lambda: street.order(order),
        lambda: street.request(asked),
        lambda: street.exposure(street.homes[0]),
        lambda: street.evaluate(AUDITOR, "auction:list_orders", page, Page[Order]),
        lambda: street.evaluate(AUDITOR, "auction:list_exposures", page, Page[Exposure]),
    ):
        with pytest.raises(SlotDropped, match="kept for 8 days"):
            read()


def test_events_tell_what_each_home_has_traded_and_paid(street, monkeypatch):
    monkeypatch.setattr(results, "HOMES_PER_EVENT", 1)
    monkeypatch.setattr(clearing, "HOMES_PER_BLOCK", 1)
    anna, bert, carl = street.homes
    street.set_tariff(fee=(20,))
    street.bid(anna, 70, 250)
    street.ask(bert, 30, 200)
    street.ask(bert, 20, 210)
    street.ask(carl, 10, 290)
    street.clear()
    homes = [home for part in told(street, "book_results", BookResults) for home in part.homes]
    assert [(each.party_id, each.bought_wh, each.paid_nano, each.fee_nano) for each in homes] == [
        (anna.party_id, 50, 30 * 220 + 20 * 230, 50 * 20),
        (bert.party_id, -50, -30 * 200 - 20 * 210, 0),
    ]
    assert [each.paid_nano for each in homes] == [street.spent_nano(anna), street.spent_nano(bert)]
    assert street.event_names()[-3:] == ["book_results", "book_results", "book_settled"]


def test_an_event_tells_a_request_with_its_accepted_offers(street):
    _, asked = trade(street)
    [_, closed] = told(street, "request_results", RequestResults)
    assert (closed.request, closed.accepted) == (street.request(asked), street.offers(asked)[:1])


def test_a_large_day_is_dropped_over_several_blocks_and_is_unreadable_from_the_first(street, monkeypatch):
    monkeypatch.setattr(retention, "DROPPED_PER_BLOCK", 2)
    trade(street)
    before = len(street.state()["auction"])
    street.advance_to(LAST_KEPT_S + 1)
    assert len(street.state()["auction"]) == before - 2 + 1
    with pytest.raises(SlotDropped):
        street.slot()
    drain(street, street.time_s)
    assert kinds(street) == LASTING


def test_sealed_orders_that_were_not_revealed_are_dropped():
    street = Neighbourhood(1, sealing=Sealing(reveal_s=60, forfeit_nano=7))
    street.commit(street.homes[0], OrderTerms(side=Side.BUY, energy_wh=10, price_nano_per_wh=200))
    street.clear()
    assert told(street, "book_results", BookResults)[0].homes[0].paid_nano == 7
    drain(street, LAST_KEPT_S + 1)
    assert kinds(street) == LASTING


def test_after_a_long_standstill_money_is_unlocked_before_anything_is_dropped(street, monkeypatch):
    monkeypatch.setattr(clearing, "HOMES_PER_BLOCK", 1)
    for home in street.homes:
        street.bid(home, 10, 200)
    drain(street, LAST_KEPT_S + 1)
    assert (street.slot().status, street.locked_nano()) == (SlotStatus.VOID, 0)
    drain(street, street.time_s + DAY)
    assert kinds(street) == LASTING


def test_a_day_that_was_begun_under_rules_1_stays_whole():
    street = Neighbourhood(3, rules=1)
    order, _ = trade(street)
    assert not {"book_results", "request_results"} & set(street.event_names())
    assert not {"rates", "day"} & kinds(street)
    street.rules_version = NEWEST_RULES
    street.contracts = {name: RULES[NEWEST_RULES][name] for name in street.contracts}
    trade(street, SLOT_S + 3 * 3_600)
    street.set_tariff(day_start_s=DAY_S + DAY)
    later, _ = trade(street, SLOT_S + DAY)
    drain(street, LAST_KEPT_S + DAY + 1)
    assert street.fill(order).energy_wh == 50
    assert not any(later.order_id in key for key in street.state()["auction"])


def test_a_market_without_orders_sets_no_timers_and_drops_its_old_tariffs(street):
    assert timers(street) == []
    street.advance_to(DAY_S + 92 * DAY)
    street.set_tariff(day_start_s=DAY_S + 93 * DAY)
    assert timers(street) == []
    with pytest.raises(SlotDropped, match="kept for 90 days"):
        street.evaluate(
            AUDITOR, "auction:read_tariff", SlotRef(market_id=MARKET, slot_start_s=SLOT_S), Tariff
        )


def test_the_tariff_of_a_dropped_day_cannot_be_set_again(street, refused):
    trade(street)
    drain(street, LAST_KEPT_S + 1)
    refused(AlreadyExists, street.set_tariff, grid=(301,))


@pytest.mark.parametrize(("days_after", "last_days_after"), [(-1, 0), (1, 1)])
def test_the_latest_dropped_day_is_remembered_in_whichever_order_days_are_dropped(
    street, days_after, last_days_after
):
    day, key = DAY_S // DAY, keys.last_dropped(MARKET)
    trade(street)
    street.committed.apply({"auction": {key: encode(LastDropped(day=day + days_after))}})
    drain(street, LAST_KEPT_S + 1)
    assert street.context().state.get(key, LastDropped).day == day + last_days_after
