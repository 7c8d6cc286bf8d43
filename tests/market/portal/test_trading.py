from dataclasses import replace

import pytest

from market.agents.household import Household
from market.portal.app import create_app
from wattloom import DAY_S


@pytest.fixture
def days_later():
    """How long after the day that was traded it is."""
    return 0


@pytest.fixture
def portal(portal, days_later):
    """The portal at noon."""
    [bill] = portal.views.bills(portal.town.party("home0001"), 0, 2**40)
    return replace(portal, now_s=lambda: bill.slot_start_s + 12 * 3600 + days_later * DAY_S)


@pytest.fixture
def app(portal):
    return create_app(portal)


def test_a_home_sees_what_it_trades_today(sign_in, portal):
    browser = sign_in("home0001")
    today = browser.get("/market.json").json["today"]
    party, slots = portal.town.party("home0001"), portal.slots_of(portal.local(portal.now_s()).date())
    trades = portal.views.trades(party, slots)
    for name in ("energy_wh", "paid_nano"):
        paid = getattr(trades.session, name) + getattr(trades.orders, name)
        assert sum(each[name] for each in today["trades"]) == sum(paid) != 0
    assert len(today["session"]["prices_nano_per_wh"]) == today["slots"] == 24
    assert "you sell" in browser.get("/market").text


@pytest.mark.parametrize("days_later", [1])
def test_before_the_session_the_page_says_when_it_is(sign_in):
    browser = sign_in("home0002")
    assert browser.get("/market.json").json["tomorrow"]["session"] is None
    assert "Each noon, homes agree" in browser.get("/market").text


def test_a_home_that_trades_nothing_is_told_so(sign_in, portal):
    portal.records.put_households([Household(home="new", meter="new")])
    assert "You trade nothing with neighbours before delivery" in sign_in("new").get("/market").text


def test_without_a_ledger_the_page_says_what_goes_on(sign_in):
    assert "The market cannot be reached" in sign_in("home0002").get("/market/orders").text
