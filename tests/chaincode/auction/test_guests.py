"""A home of another utility trades within its own utility's prices, and under the same cap on gains."""

import pytest

from chaincode.accounts.currencies import StateCurrency
from chaincode.accounts.records import Party, Transfer
from chaincode.api import Forbidden, Int64Array
from chaincode.auction.errors import NoTariff, PriceOutOfBounds
from chaincode.auction.guests import own_rates
from chaincode.metering.records import GainCap, OpenPeriod
from chaincode.testing import caller
from tests.chaincode.auction.neighbourhood import FEED_IN, SLOT_S

EAST = caller("east.grid", "utility")
GUEST = caller("east.h00", "home")


def add_guest(street, *, feed_in=50, **terms):
    """Register a home whose utility asks 240 in the traded hour, and 360 in the next."""
    street.let_issue("east")
    street.submit(EAST, "accounts:open", Party(party_id=EAST.party_id))
    prices = {"shortfall_nano_per_wh": Int64Array([240, 360]), "surplus_nano_per_wh": Int64Array([feed_in])}
    period = OpenPeriod(slot_start_s=SLOT_S, slots=2, wait_s=3_600, correct_s=86_400, **prices, **terms)
    street.submit(EAST, "metering:open_period", period)
    street.register(
        GUEST, registrar=caller("east.office", "registrar"), bank=caller("east.bank", "settlement-agent")
    )


def test_a_guest_whose_utility_caps_gains_cannot_trade_in_a_market_without_a_cap(street, refused):
    add_guest(street, gain_cap=GainCap())
    assert "caps gains" in str(refused(Forbidden, street.bid, GUEST, 100, 200))


@pytest.mark.parametrize(("after_s", "duration_s", "price"), [(0, 900, 240), (2_700, 3_600, 330)])
def test_a_guests_price_is_the_mean_of_its_utilitys_prices_in_the_interval(
    street, after_s, duration_s, price
):
    add_guest(street)
    assert own_rates(street.context(), GUEST.party_id, SLOT_S + after_s, duration_s) == [price, 50, 0]


def test_a_guest_has_no_price_on_the_first_day_of_1970(street):
    with pytest.raises(NoTariff):
        own_rates(street.context(), GUEST.party_id, 0, 900)


@pytest.mark.parametrize(("feed_in", "lowest"), [(50, FEED_IN), (150, 150)])
def test_a_guest_offers_for_no_less_than_the_higher_of_both_feed_in_prices(street, refused, feed_in, lowest):
    add_guest(street, feed_in=feed_in)
    asked = street.ask_for(street.homes[0], 100)
    refusal = refused(PriceOutOfBounds, street.offer, GUEST, asked, 100, lowest - 1)
    assert refusal.details["lowest_nano_per_wh"] == lowest


@pytest.mark.parametrize(("currency", "may_trade"), [("EUR", True), ("CHF", False), (None, True)])
def test_a_guest_trades_and_pays_only_within_one_currency(street, refused, currency, may_trade):
    add_guest(street)
    street.submit(caller("north.grid", "utility"), "accounts:state_currency", StateCurrency(currency="EUR"))
    if currency:
        street.submit(EAST, "accounts:state_currency", StateCurrency(currency=currency))
    gift = GUEST, "accounts:transfer", Transfer(payee="north.grid", amount_nano=1)
    for action, arguments in ((street.bid, (GUEST, 100, 200)), (street.submit, gift)):
        if may_trade:
            action(*arguments)
        else:
            assert "the same currency" in str(refused(Forbidden, action, *arguments))
