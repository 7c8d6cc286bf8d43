"""Producers offer energy by purses; no more is paid for than was offered."""

import pytest
from msgspec.structs import replace

from chaincode.api import AlreadyExists, InvalidArgument, NotFound, Page
from chaincode.api.records import encode
from chaincode.escrow import keys
from chaincode.escrow.errors import NotAPurse, OtherPurpose, SoldOut, TooManyOffers
from chaincode.escrow.offers import MAX_OFFERS, SETTLE_S, Offer, Offered, OfferRef, PageOfOffers, PublicOffer
from chaincode.escrow.records import Paid, Purse
from chaincode.escrow.statements import publication_statement, purpose_of
from chaincode.existence.errors import ProofRefused
from chaincode.testing import caller
from tests.chaincode.escrow.world import (
    ANN,
    CHAIN,
    agreeing,
    committed,
    deal,
    held,
    key,
    placing,
    publishing,
    purse,
    settlement,
    withdrawing,
)

RELAY = caller("west.relay", "relayer")


@pytest.fixture
def offer(world):
    """A kilowatt-hour for delivery within the tree's epoch."""
    return Offer(
        purse=purse("sun"),
        term=1,
        energy_wh=1_000,
        price_nano_per_wh=200_000,
        starts_at_s=world.time_s + 40,
        ends_at_s=world.time_s + 100,
    )


@pytest.fixture
def offered(world, offer):
    return world.call(RELAY, "escrow:place_offer", placing("sun", offer, opening=world.buy("sun")), Offered)


def unsold(world, from_s=0, **options):
    page = world.evaluate(ANN, "escrow:list_offers", PageOfOffers(from_s=from_s, **options), Page[Offered])
    return [each.offer_id for each in page.items]


def buying(world, offered, *, energy_wh=1_000, number=1, index=0, **changes):
    """Return the settlement of a purchase out of an offer, when its delivery is over."""
    offer = offered.offer
    agreed = deal(offer.purse, at_s=offer.ends_at_s, energy_wh=energy_wh)
    agreed = replace(agreed, offer=offered.offer_id, **changes)
    opening = world.sign_unpaid("buyer")
    commitment = committed("buyer", agreed, agreed.price_nano, number=number, until_s=offer.ends_at_s + 500)
    world.advance_to(max(world.time_s, offer.ends_at_s + 1))
    return agreeing("sun", settlement(held("buyer", commitment, opening=opening), agreed, index=index))


def test_consumers_find_unsold_energy_by_the_time_of_delivery(world, offer, offered):
    later = replace(offer, starts_at_s=offer.starts_at_s + 10)
    second = world.call(RELAY, "escrow:place_offer", placing("sun", later), Offered)
    assert unsold(world) == [offered.offer_id, second.offer_id]
    assert unsold(world, from_s=later.starts_at_s) == [second.offer_id]
    assert unsold(world, limit=1) == [offered.offer_id]
    world.submit(RELAY, "escrow:withdraw_offer", withdrawing("sun", offered))
    assert unsold(world) == [second.offer_id]


def test_an_offer_is_sold_in_parts_until_nothing_is_left(world, offered):
    world.submit(RELAY, "escrow:settle", buying(world, offered, energy_wh=600))
    with pytest.raises(SoldOut) as refusal:
        world.submit(RELAY, "escrow:settle", buying(world, offered, energy_wh=500, number=2, index=1))
    assert refusal.value.details["left_wh"] == 400
    world.submit(RELAY, "escrow:settle", buying(world, offered, energy_wh=400, number=2, index=1))
    assert world.view("sun").balance_nano == 10**9 + 200_000_000


def test_an_agreed_deal_is_still_paid_after_its_offer_is_withdrawn(world, offered):
    lowered = world.call(RELAY, "escrow:withdraw_offer", withdrawing("sun", offered, unsold_wh=400), Offered)
    assert lowered.unsold_wh == 400
    with pytest.raises(InvalidArgument):  # an older withdrawal cannot put energy back on sale
        world.submit(RELAY, "escrow:withdraw_offer", withdrawing("sun", offered, unsold_wh=400))
    world.submit(RELAY, "escrow:withdraw_offer", withdrawing("sun", offered))
    world.submit(RELAY, "escrow:settle", buying(world, offered, energy_wh=600))


@pytest.mark.parametrize(
    "changes", [{"payee": "north.ann"}, {"price_nano_per_wh": 1}, {"ends_at_s": 1_700_000_000}]
)
def test_a_deal_that_differs_from_the_offer_that_it_names_is_refused(world, offered, changes):
    """So nobody uses up another one's offer by paying itself."""
    with pytest.raises(OtherPurpose, match="offer"):
        world.submit(RELAY, "escrow:settle", buying(world, offered, **changes))


def test_a_negotiable_offer_can_be_settled_at_another_price(world, offer):
    opening = world.buy("sun")
    request = placing("sun", replace(offer, negotiable=True), opening=opening)
    offered = world.call(RELAY, "escrow:place_offer", request, Offered)
    paid = world.call(RELAY, "escrow:settle", buying(world, offered, price_nano_per_wh=150_000), Paid)
    assert paid.payee == offer.purse
    assert paid.amount_nano == 1_000 * 150_000


def test_a_deal_on_an_offer_is_refused_without_the_producers_signature(world, offer):
    """Else a stranger could buy it all for nothing, and whoever has really bought it could not pay."""
    opening = world.buy("sun")
    request = placing("sun", replace(offer, negotiable=True), opening=opening)
    offered = world.call(RELAY, "escrow:place_offer", request, Offered)
    greedy = buying(world, offered, price_nano_per_wh=0)
    other = buying(world, offered, number=2)
    for stolen in (None, agreeing("buyer", greedy).agreed, other.agreed):
        with pytest.raises(ProofRefused):
            world.submit(RELAY, "escrow:settle", replace(greedy, agreed=stolen))
    world.submit(RELAY, "escrow:settle", other)


def test_only_a_purse_that_its_organisation_has_signed_offers_energy(world, offer):
    with pytest.raises(NotAPurse):
        world.submit(RELAY, "escrow:place_offer", placing("sun", offer))
    opening = world.buy("sun")
    with pytest.raises(ProofRefused):
        world.submit(RELAY, "escrow:place_offer", placing("moon", offer, opening=opening))
    cheaper = replace(placing("sun", offer, opening=opening), offer=replace(offer, price_nano_per_wh=1))
    with pytest.raises(ProofRefused):
        world.submit(RELAY, "escrow:place_offer", cheaper)


def test_nobody_but_the_producer_withdraws_an_offer(world, offered):
    with pytest.raises(ProofRefused):
        world.submit(RELAY, "escrow:withdraw_offer", withdrawing("moon", offered))


def test_an_offer_is_made_once_before_its_delivery_and_within_its_purses_term(world, offer, offered):
    with pytest.raises(AlreadyExists):
        world.submit(RELAY, "escrow:place_offer", placing("sun", offer))
    for wrong in (
        replace(offer, starts_at_s=world.time_s),
        replace(offer, ends_at_s=offer.starts_at_s),
        replace(offer, ends_at_s=world.term.ends_at_s + 1),
        replace(offer, energy_wh=0),
    ):
        with pytest.raises(InvalidArgument):
            world.submit(RELAY, "escrow:place_offer", placing("sun", wrong))


def test_a_purse_makes_a_limited_number_of_offers(world, offer, offered):
    for price in range(1, MAX_OFFERS):
        world.submit(RELAY, "escrow:place_offer", placing("sun", replace(offer, price_nano_per_wh=price)))
    with pytest.raises(TooManyOffers):
        world.submit(RELAY, "escrow:place_offer", placing("sun", replace(offer, price_nano_per_wh=0)))


def test_the_ledger_forgets_an_offer_a_day_after_its_delivery(world, offered):
    named = OfferRef(starts_at_s=offered.offer.starts_at_s, offer_id=offered.offer_id)
    world.advance_to(offered.offer.ends_at_s + SETTLE_S)
    assert world.evaluate(ANN, "escrow:read_offer", named, Offered) == offered
    world.advance_to(world.time_s + 1)
    with pytest.raises(NotFound):
        world.evaluate(ANN, "escrow:read_offer", named, Offered)


def test_a_published_offer_is_listed_with_its_negotiation_key_until_it_is_forgotten(world, offer):
    published = publishing("sun", offer, opening=world.buy("sun"))
    other = publication_statement(CHAIN, offer_id=purpose_of(offer), negotiation_key=key("moon").spki)
    for forged in (
        replace(published, key_signature=published.signature),
        replace(published, negotiation_key=key("moon").spki, key_signature=key("moon").sign(other)),
    ):
        with pytest.raises(ProofRefused):
            world.submit(RELAY, "escrow:publish_offer", forged)
    world.submit(RELAY, "escrow:publish_offer", published)
    later = replace(offer, starts_at_s=offer.starts_at_s + 1)
    world.submit(RELAY, "escrow:place_offer", placing("sun", later))

    def keys_listed():
        page = world.evaluate(ANN, "escrow:list_public_offers", PageOfOffers(from_s=0), Page[PublicOffer])
        return [each.negotiation_key for each in page.items]

    assert keys_listed() == [key("talks").spki, None]
    world.advance_to(offer.ends_at_s + SETTLE_S + 1)
    assert keys_listed() == []


def test_a_key_that_has_only_received_payments_cannot_make_an_offer(world, offer):
    unfilled = Purse(purse=offer.purse, term=1, filled=False)
    world.committed.apply({"escrow": {keys.purse(1, offer.purse): encode(unfilled)}})
    with pytest.raises(NotAPurse):
        world.submit(RELAY, "escrow:place_offer", placing("sun", offer))
