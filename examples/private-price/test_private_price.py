import pytest
from private_price import (
    RETENTION_S,
    Acceptance,
    Delivery,
    DeliveryId,
    NotOpen,
    Offer,
    Price,
    Story,
    deliveries,
)

from chaincode.api import Forbidden, InvalidArgument, Private
from chaincode.api.errors import PrivateDataErased
from chaincode.testing import MemoryLedger, caller

NORTH = caller("north.office", "utility")
SOUTH = caller("south.office", "utility")
WEST = caller("west.office", "utility")
JUNE = {"seller": "north", "name": "june"}


def offer(ledger, price_nano_per_wh, readers=("north", "south")):
    """Let north make an offer, and return the acceptance that south would send for it."""
    price = Private.of(Price(price_nano_per_wh=price_nano_per_wh), readers=readers)
    ledger.submit(NORTH, "deliveries:offer", Offer(**JUNE, buyer="south", energy_wh=5_000_000, price=price))
    delivery = ledger.evaluate(SOUTH, "deliveries:read", DeliveryId(**JUNE), Delivery)
    return Acceptance(**JUNE, price_hash=delivery.offer.price.hash)


def read_price(ledger, who):
    return ledger.evaluate(who, "deliveries:read_price", DeliveryId(**JUNE), Price).price_nano_per_wh


@pytest.fixture
def ledger():
    return MemoryLedger([deliveries], keeps_dropped=True, trial=True)


def test_only_the_two_utilities_read_the_price(ledger):
    offer(ledger, 91_000)
    assert read_price(ledger, NORTH) == 91_000
    assert read_price(ledger, SOUTH) == 91_000
    for outsider in (WEST, caller("south.ben", "home")):
        with pytest.raises(Forbidden):
            read_price(ledger, outsider)
    with pytest.raises(InvalidArgument):
        offer(ledger, 91_000, readers=["north", "south", "west"])


def test_the_buyer_accepts_only_the_price_that_it_has_seen(ledger):
    seen = offer(ledger, 91_000)
    newest = offer(ledger, 95_000)
    with pytest.raises(NotOpen):
        ledger.submit(SOUTH, "deliveries:accept", seen)
    with pytest.raises(Forbidden):
        ledger.submit(WEST, "deliveries:accept", newest)
    ledger.submit(SOUTH, "deliveries:accept", newest)
    with pytest.raises(NotOpen):
        offer(ledger, 99_000)


def test_the_history_settles_a_dispute_and_then_the_prices_are_erased(ledger):
    offer(ledger, 91_000)
    ledger.submit(SOUTH, "deliveries:accept", offer(ledger, 95_000))

    # South remembers 91,000. The history shows that it has accepted the second offer.
    story = ledger.evaluate(SOUTH, "deliveries:read_story", DeliveryId(**JUNE), Story)
    assert [(step.caller, step.function, step.price.price_nano_per_wh) for step in story.steps] == [
        ("north.office", "deliveries:offer", 91_000),
        ("north.office", "deliveries:offer", 95_000),
        ("south.office", "deliveries:accept", 95_000),
    ]

    ledger.submit(NORTH, "deliveries:close", DeliveryId(**JUNE))
    assert read_price(ledger, SOUTH) == 95_000
    ledger.submit(SOUTH, "deliveries:close", DeliveryId(**JUNE))
    assert ledger.payloads == {}
    with pytest.raises(PrivateDataErased):
        ledger.evaluate(SOUTH, "deliveries:read_story", DeliveryId(**JUNE), Story)


def test_a_forgotten_price_is_erased_after_its_time(ledger):
    acceptance = offer(ledger, 91_000)
    ledger.advance_to(ledger.time_s + RETENTION_S)
    assert ledger.payloads == {}
    with pytest.raises(NotOpen):
        ledger.submit(SOUTH, "deliveries:accept", acceptance)


def test_a_garbled_or_withheld_price_does_not_hide_the_other_steps(ledger):
    offer(ledger, 91_000)
    ledger.payloads.clear()
    garbled = Private.of(DeliveryId(**JUNE), readers=["north", "south"])
    ledger.submit(NORTH, "deliveries:offer", Offer(**JUNE, buyer="south", energy_wh=1, price=garbled))
    offer(ledger, 95_000)
    story = ledger.evaluate(SOUTH, "deliveries:read_story", DeliveryId(**JUNE), Story)
    assert [(step.price, step.problem) for step in story.steps] == [
        (None, "PRIVATE_DATA_UNAVAILABLE"),
        (None, "PRIVATE_DATA_MALFORMED"),
        (Price(price_nano_per_wh=95_000), ""),
    ]
