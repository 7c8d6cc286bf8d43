"""Once a demo's visitor has traded in a home, nothing else trades in its name."""

import pytest

from chaincode.auction.messages import PlaceOrder
from chaincode.auction.records import OrderTerms, Side
from market.agents.private.trade import SaleLimits
from market.portal.tour.page import Demo, DemoState, Phase
from market.portal.tour.takeover import TRADING_FORMS
from market.service.private_trading import desk_of
from market.simulation.replay.families import OrderingFamilies, scripted_homes
from tests.market.portal.key_forms import confirm
from tests.market.portal.request_street import CENT_NANO_PER_WH, NOON_S, request_street

BID = {"side": "buy", "slot": NOON_S, "energy_kwh": "0.3", "price_ct": "15"}


@pytest.fixture
def street(tmp_path):
    with request_street(tmp_path / "town") as street:
        Demo(DemoState(speed=60, past_days=2, phase=Phase.RUNNING), "127.0.0.1:8470", []).attach(street.app)
        yield street


def test_a_first_trade_ends_the_scripts_and_the_agents_trading_and_is_not_refused(street):
    market, records = street.market, street.portal.records
    OrderingFamilies(market, after_s=NOON_S, visitor="ann").begin_requests()
    records.choose_orders("bob", allowed=True)
    desk = desk_of(market.town, "bob")
    desk.set_sale_limits(SaleLimits(lowest_nano_per_wh=CENT_NANO_PER_WH, daily_wh=1_000, until_s=NOON_S))
    ask = OrderTerms(side=Side.SELL, energy_wh=500, price_nano_per_wh=9 * CENT_NANO_PER_WH)
    order = PlaceOrder(market_id="town", slot_start_s=NOON_S, terms=ask)
    street.wait(market.agent("bob").submit("auction:place_order", order))
    bob = street.browser("bob")
    bob.get("/market")
    assert [home.home for home in scripted_homes(market, "ann")] == ["bob", "cid"]

    assert confirm(bob, "/market/orders", BID).status_code == 303
    books = bob.get("/market/orders.json").json["books"]
    assert [order["terms"]["side"] for book in books for order in book["own"]] == ["buy"]
    assert not records.household("bob").agent_orders
    assert not records.household("bob").agent_answers
    assert desk.sale_limits().until_s <= market.clock.seconds()
    assert [home.home for home in scripted_homes(market, "ann")] == ["cid"]


def test_a_trade_does_not_undo_what_the_visitor_has_turned_on(street):
    bob = street.browser("bob")
    bob.post("/home/orders", data={"agent_orders": "1"})
    assert confirm(bob, "/market/orders", BID).status_code == 303
    assert street.portal.records.household("bob").agent_orders
    assert street.app.view_functions.keys() >= TRADING_FORMS
