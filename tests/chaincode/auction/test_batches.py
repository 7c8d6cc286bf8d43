"""A utility's batch has the same effect as its homes' single orders, and needs their agents' delegation."""

import random
from collections import Counter

import pytest

from chaincode.api import ChaincodeError, Forbidden, InvalidArgument, NotFound
from chaincode.api.errors import UnknownFunction
from chaincode.api.records import encode
from chaincode.auction import batch_orders, clearing, keys, late_settlement, places
from chaincode.auction.batch_records import MAX_BATCHED_ORDERS, MAX_ROWS
from chaincode.auction.errors import BookClosed, BookFull, OtherSide, TooManyOrders, WrongForm
from chaincode.auction.matching import Pricing
from chaincode.auction.records import Exposure, Order, Sealing, Side, Zone
from chaincode.metering.errors import BeyondCapacity
from chaincode.registry.delegations import DelegateOrders
from chaincode.registry.records import ClientId, HomeId
from chaincode.testing import caller
from identity.credentials import SigningKey
from tests.chaincode.auction.hosted import EAST, MANDATE, HostedStreet, add_guests, listed, seen
from tests.chaincode.auction.neighbourhood import DAY_S, REGISTRAR, SLOT_S, START_S, UTILITY

BID = [(100, 200)]


@pytest.fixture
def street():
    hosted = HostedStreet(money_nano=1_000_000)
    yield hosted
    hosted.assert_timers_never_fail()


def random_book(seed, pricing, *, in_batches):
    """Return a book with zones, guests and families' own orders, and the codes of its refused orders."""
    chance = random.Random(seed)
    zones = [Zone(name="hill", fee_nano_per_wh=5), Zone(name="vale", fee_nano_per_wh=0)]
    street = HostedStreet(10, money_nano=200_000, pricing=pricing, zones=zones, slot_s=900)
    street.set_tariff(fee=[20])
    add_guests(street, 4)
    codes = Counter()

    def place(who, energy_wh, price):
        try:
            street.place(who, Side.BUY if energy_wh > 0 else Side.SELL, abs(energy_wh), price)
        except ChaincodeError as error:
            codes[error.code] += 1

    def draw(number):
        sign = (1 if number % 2 else -1) * chance.choice([1] * 9 + [-1])
        return sign * chance.choice([101, 333, 700]), chance.choice([-20, 105, 120, 150, 150, 220, 260, 290])

    for number, home in enumerate(street.homes):
        street.connect(home, chance.choice(zones).name, green=number % 3 == 0)
        if chance.random() < 0.3:
            place(home, *draw(number))
    for numbers, utility in ((range(6), UTILITY), (range(10, 14), EAST), (range(6, 10), UTILITY)):
        wanted = [(street.agents[number], [draw(number) for _ in range(3)]) for number in numbers]
        if in_batches:
            codes.update(street.codes({agent.party_id[-3:]: orders for agent, orders in wanted}, who=utility))
        else:
            for agent, orders in wanted:
                for order in orders:
                    place(agent, *order)
    for number in chance.sample(range(14), 5):
        place(street.agents[number], *draw(number))
    return street, codes


@pytest.mark.parametrize("pricing", Pricing)
@pytest.mark.parametrize("seed", range(3))
def test_the_same_orders_give_the_same_money_trades_and_answers(seed, pricing, monkeypatch):
    monkeypatch.setattr(clearing, "HOMES_PER_BLOCK", 5)
    single, single_codes = random_book(seed, pricing, in_batches=False)
    batched, batched_codes = random_book(seed, pricing, in_batches=True)
    assert batched_codes == single_codes
    assert seen(batched) == seen(single)
    for street in (single, batched):
        street.clear()
        street.advance_to(SLOT_S + 901)
        street.assert_timers_never_fail()
    assert seen(batched) == seen(single)
    assert batched.slot().volume_wh > 0
    assert batched.locked_nano() == 0


def test_a_book_that_settles_after_its_bills_treats_batched_and_single_orders_alike(monkeypatch):
    monkeypatch.setattr(clearing, "HOMES_PER_BLOCK", 5)
    monkeypatch.setattr(
        late_settlement, "_billed_homes", lambda _, dues, __: {due.party_id: 600_000 for due in dues}
    )
    single, batched = (random_book(1, Pricing.UNIFORM, in_batches=choice)[0] for choice in (False, True))
    for street in (single, batched):
        street.advance_to(SLOT_S - 1)
        street.clear()
        street.assert_timers_never_fail()
    assert seen(batched) | {"fills": []} == seen(single) | {"fills": []}  # another order may carry a refund
    assert sum(fill.energy_wh for fill in seen(batched)["fills"]) < 2 * batched.slot().volume_wh


def test_a_buyer_pays_from_locked_money_and_the_seller_s_earnings_are_held(street):
    street.set_tariff(fee=[20])
    street.batch({"h00": [(400, 250), (100, 130)], "h01": [(-1_000, 150)]})
    assert street.account(street.homes[0]).locked_nano == 400 * 250 + 100 * 130
    street.clear()
    assert street.spent_nano(street.homes[0]) == 400 * (150 + 20)
    assert street.account(street.homes[1]).held_nano == 400 * 150
    assert street.account(UTILITY).free_nano == 400 * 20


def test_a_book_that_clears_too_late_returns_all_money(street):
    street.batch({"h00": BID, "h01": [(-100, 150)]})
    street.advance_to(SLOT_S)
    assert street.slot().status == "void"
    assert street.account(street.homes[0]).free_nano == street.money_nano


@pytest.mark.parametrize(
    ("row", "code"),
    [
        (("nobody", BID), "FORBIDDEN"),
        (("a/b", BID), "INVALID_ARGUMENT"),
        (("h" * 500, BID), "INVALID_ARGUMENT"),
        (("h00", BID), "ALREADY_EXISTS"),
        (("h01", []), "INVALID_ARGUMENT"),
        (("h01", BID * 4), "INVALID_ARGUMENT"),
        (("h01", [(0, 200)]), "INVALID_ARGUMENT"),
        (("h01", [(-(2**63), 200)]), "INVALID_ARGUMENT"),
        (("h01", [(1, 2**63 - 1)]), "PRICE_OUT_OF_BOUNDS"),
        (("h01", [(1, 281)]), "BEYOND_MANDATE"),
        (("h01", [(5_001, 110)]), "BEYOND_CAPACITY"),
        (("h01", [(5_000, 201)]), "INSUFFICIENT_FUNDS"),
    ],
)
def test_a_faulty_row_refuses_only_itself(street, row, code):
    result = street.batch([("h00", BID), row, ("h02", BID)])
    assert [(refusal.row, refusal.code) for refusal in result.refusals] == [(1, code)]
    assert result.placed == 2
    assert street.locked_nano() == 2 * 100 * 200
    assert not any("h01" in key for key in street.state()["metering"])


def test_pairing_revocation_expiry_and_moving_out_end_a_delegation_at_once(street):
    street.authorise(street.homes[0], public_key=SigningKey.generate().public_key.spki)
    street.submit(street.homes[1], "registry:revoke_agent", ClientId(client_id=street.agents[1].client_id))
    street.host(street.homes[2], until_s=START_S + 60)
    street.submit(REGISTRAR, "registry:move_out", HomeId(party_id="north.h03"))
    street.advance_to(START_S + 61)
    assert street.batch({f"h0{number}": BID for number in range(4)}).placed == 0
    street.authorise(street.homes[1])
    assert street.codes({"h01": BID}) == ["FORBIDDEN"]


def test_only_an_agent_can_delegate_and_only_the_named_utility_can_order(street, refused):
    delegate = "registry:delegate_orders"
    refused(Forbidden, street.submit, street.homes[0], delegate, DelegateOrders(utility=UTILITY.party_id))
    refused(Forbidden, street.submit, street.agents[0], delegate, DelegateOrders(utility=EAST.party_id))
    refused(Forbidden, street.batch, {"h00": BID}, who=street.homes[1])
    assert street.codes({"h00": BID}, who=caller("north.other", "utility")) == ["FORBIDDEN"]
    assert street.codes({"h00": BID}, who=EAST) == ["FORBIDDEN"]


def test_a_family_cancels_and_amends_batched_orders_and_a_repeated_batch_orders_nothing(street, refused):
    rows = {"h01": [(-900, 150)], "h00": [(100, 250), (200, 240), (300, 230)]}
    street.batch(rows)
    ann = street.homes[0]
    first, second, third = map(street.order_by_id, street.exposure(ann, ann).orders)
    refused(Forbidden, street.cancel, street.homes[1], first)
    refused(Forbidden, street.amend, street.homes[1], first, 1, 200)
    refused(Forbidden, street.order, first, street.homes[1])
    refused(OtherSide, street.ask, ann, 1, 200)
    street.cancel(ann, first)
    refused(NotFound, street.cancel, ann, first)
    assert street.amend(ann, second, 50, 200).order_id == second.order_id
    assert street.codes(rows) == ["ALREADY_EXISTS"] * 2
    assert street.account(ann).locked_nano == 50 * 200 + 300 * 230
    assert (street.slot().orders, street.slot().demand_wh) == (3, 350)
    street.clear()
    refused(BookClosed, street.cancel, ann, third)
    refused(BookClosed, street.batch, {"h02": BID})
    assert [street.fill(order).energy_wh for order in (second, third)] == [50, 300]
    assert street.spent_nano(ann) == 350 * 150
    assert street.locked_nano() == 0


def test_cancelling_a_batched_order_frees_the_home_s_connection(street, refused):
    agent = street.agents[0]
    street.batch({"h00": [(-MANDATE.limit_wh, 150)]})
    refused(BeyondCapacity, street.ask, agent, 1, 150)
    [order] = listed(street, "orders", Order)
    street.cancel(street.homes[0], order)
    street.ask(agent, MANDATE.limit_wh, 150)
    assert street.exposure(agent).selling_wh == MANDATE.limit_wh


def test_batched_and_single_orders_share_a_home_s_limit_of_orders(street, refused):
    for _ in range(19):
        street.bid(street.homes[0], 1, 200)
    assert street.codes({"h00": BID * 2}) == ["TOO_MANY_ORDERS"]
    refused(TooManyOrders, street.bid, street.homes[0], 1, 200)


def test_batches_take_no_place_from_families_or_other_utilities(street, refused, monkeypatch):
    monkeypatch.setattr(batch_orders, "MAX_BATCHED_ORDERS", 4)
    monkeypatch.setattr(batch_orders, "MAX_BATCHES", 1)
    monkeypatch.setattr(places, "MAX_ORDERS", 2)
    add_guests(street, 1)
    street.bid(street.homes[2], 1, 101)
    assert street.codes({"h00": BID * 3, "h01": BID * 2}) == ["BOOK_FULL"]
    refused(BookFull, street.batch, {"h02": BID})
    street.bid(street.homes[3], 1, 101)
    street.batch({"h00": BID * 3}, who=EAST)
    assert street.slot().orders == 2 + 4 + 3


def test_sealed_books_and_earlier_rules_take_no_batches():
    sealed = HostedStreet(1, sealing=Sealing(reveal_s=60, forfeit_nano=1))
    with pytest.raises(WrongForm):
        sealed.batch({"h00": BID})
    earlier = HostedStreet(0, rules=6)
    with pytest.raises(UnknownFunction):
        earlier.batch({"h00": BID})


def test_batches_are_dropped_with_their_day(street):
    street.batch({"h00": BID, "h01": [(-100, 150)]})
    street.clear()
    street.advance_to(DAY_S + 10 * 86_400)
    assert [key for key in street.state()["auction"] if str(SLOT_S) in key] == []


def test_an_archive_node_shows_batched_orders_and_trades_after_their_day_is_dropped(street):
    street.keeps_dropped = True
    street.bid(street.homes[0], 50, 250)
    street.batch({"h00": BID, "h01": [(-120, 150)]})
    street.clear()
    exposures = listed(street, "exposures", Exposure)
    street.advance_to(DAY_S + 10 * 86_400)
    orders = listed(street, "orders", Order, limit=1)
    assert [street.fill(order).energy_wh for order in orders] == [50, 70, 120]
    assert listed(street, "exposures", Exposure, limit=1) == exposures


@pytest.mark.long
def test_a_book_with_the_most_batched_and_single_orders_settles():
    street = HostedStreet(10_000, pricing=Pricing.UNIFORM)
    street.is_audited = False
    for number, home in enumerate(street.homes):
        street.place(home, Side.BUY if number % 2 else Side.SELL, 10, 200)
    street.is_audited = True
    rows = [(f"h{number:02d}", [(100 if number % 2 else -100, 200)] * 3) for number in range(10_000)]
    placed = [street.batch(rows[first : first + MAX_ROWS]).placed for first in range(0, 10_000, MAX_ROWS)]
    assert sum(placed) == MAX_BATCHED_ORDERS
    street.clear()
    street.advance_to(SLOT_S + 3_601)
    street.assert_timers_never_fail()
    assert [street.spent_nano(home) for home in street.homes] == [-310 * 200, 310 * 200] * 5_000
    assert street.locked_nano() == 0
    assert len(listed(street, "orders", Order, 1_000)) == 40_000


def test_a_price_that_a_single_order_cannot_have_is_refused_even_within_the_tariff(street, monkeypatch):
    monkeypatch.setattr(batch_orders, "MAX_PRICE", 199)
    assert street.codes({"h00": BID}) == ["INVALID_ARGUMENT"]


def test_a_block_gives_out_no_more_order_ids_than_it_has(street):
    nearly_all = batch_orders.NextOrderIndex(height=street.height + 1, index=batch_orders.INDEX_LIMIT - 1)
    street.committed.apply({"auction": {keys.NEXT_ORDER_INDEX: encode(nearly_all)}})
    with pytest.raises(InvalidArgument, match="too many batched orders"):
        street.batch({"h00": BID, "h01": BID})


@pytest.mark.parametrize("limit", [-2, 2**63 - 1])
def test_an_impossible_page_size_is_refused_as_an_invalid_argument(street, limit):
    street.batch({"h00": BID})
    with pytest.raises(InvalidArgument):
        listed(street, "orders", Order, limit=limit)
