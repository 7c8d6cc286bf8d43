"""The form for a private sale: the home's surplus, a suggested price, and the neighbour's name."""

import dataclasses
from dataclasses import replace

import pytest
from msgspec import structs

from market.agents.forecast.sharing_prices import SharingEstimate
from market.agents.private.codes import code_of
from market.agents.private.desk import PrivateTradeStore
from market.agents.private.trade import Obstacle, TradeStage, terms_of
from market.agents.store import MemoryStore, Plan
from market.households.household import HomeBattery, Household
from market.households.readings import Reading, Source
from market.negotiation.sealing import NegotiationKey
from market.portal.trading.desk_figures import SITE, DeskSite, money_figures, trade_figures
from market.portal.trading.desk_wording import obstacle_sentence
from market.portal.trading.private_trades import first_open_s
from market.read_model.views import Views
from market.smart_meter.receipt_messages import Readiness, ReceiptState
from tests.market.portal.conftest import hidden_fields

NEW, HOUR_S = "/market/private/new", 3_600
CODE = code_of(NegotiationKey.generate().public_key)
SHARING = SharingEstimate(sell_nano_per_wh=120_000, buy_nano_per_wh=180_000, fee_nano_per_wh=40_000, days=7)


@pytest.fixture
def site(portal, app, tmp_path):
    """A home with a battery at midnight, whose agent plans to feed in 1 kWh at 12:00 and 0.2 kWh at 13:00."""
    midnight = portal.slots_of(portal.today()).start
    home = Household(home="home0001", meter="m", battery=HomeBattery(capacity_kwh=5, power_kw=2))
    store = MemoryStore([home])
    sunny = Reading(net_wh=[0] * 24, load_wh=[100] * 24, sun_wh=[0] * 9 + [2_100] * 6 + [0] * 9)
    for days in range(1, 8):
        store.put_readings(midnight - days * 24 * HOUR_S, {home.home: sunny}, source=Source.LIVE)
    store.put_plans({home.home: Plan(from_s=midnight, net_wh=[50] * 12 + [-1_000, -200], stored_wh=[])})
    site = DeskSite(
        desk=PrivateTradeStore(tmp_path / "desk"),
        household=home,
        store=store,
        calendar=portal.town.settings.calendar,
        tariff=lambda: portal.tariff,
        now_s=midnight,
        amounts_nano=[10**9],
        balance_nano=lambda: 10**9,
        has_meter=True,
        may_trade=True,
        may_change=True,
        portal_url="http://portal",
        sharing=lambda starts_s: dict.fromkeys(starts_s, SHARING),
    )
    app.extensions[SITE] = lambda: site
    return site


def sale(site, kwh, minutes=60):
    terms = {"side": "sell", "energy_kwh": kwh, "price_ct": "13", "minutes": minutes}
    return terms | {"code": CODE, "start": site.now_s + 12 * HOUR_S}


def purchase(site, kwh, *, hour, minutes=60):
    return sale(site, kwh, minutes) | {"side": "buy", "start": site.now_s + hour * HOUR_S}


def surplus_by_hour(browser, site):
    outlooks = browser.get(f"{NEW}.json").json["outlooks"]
    return {(each["from_s"] - site.now_s) // HOUR_S: each["surplus_wh"] for each in outlooks}


def test_the_form_shows_the_planned_surplus_and_a_price_that_beats_sharing(sign_in, site):
    browser = sign_in("home0001")
    surplus = surplus_by_hour(browser, site)
    assert [surplus[hour] for hour in (11, 12, 13, 14)] == [0, 1_000, 200, None]
    page = browser.get(f"{NEW}?minutes=120").text
    assert "12:00 \N{EN DASH} 14:00</dt><dd>1.2 kWh" in page
    assert "Suggested price</dt><dd>13 ct/kWh" in page  # between 12 and 18 less the fee of 4
    assert "SPB" in page
    browser.post(NEW, data=sale(site, "0.3"))
    assert surplus_by_hour(browser, site)[12] == 700


@pytest.mark.parametrize(("open_hours", "first_hour"), [((24,), 24), ((0, 24), 1), ((), 1)])
def test_no_delivery_is_offered_on_a_day_that_the_market_has_skipped(
    sign_in, site, app, portal, monkeypatch, open_hours, first_hour
):
    browser = sign_in("home0001")
    periods = {site.now_s + hour * HOUR_S: object() for hour in open_hours}
    with monkeypatch.context() as patched:
        patched.setattr(Views, "period", lambda _, start_s: periods.get(start_s))
        open_from_s = first_open_s(portal)
    app.extensions[SITE] = lambda: replace(site, open_from_s=open_from_s)
    assert min(surplus_by_hour(browser, site)) == first_hour
    browser.post(NEW, data=sale(site, "0.3"))
    assert len(site.desk.trades()) == (first_hour <= 12)


def test_the_surplus_of_a_home_without_steered_devices_is_its_forecast(sign_in, site, app):
    site.store.put_plans({"home0001": Plan(from_s=site.now_s, net_wh=[], stored_wh=[0])})
    app.extensions[SITE] = lambda: replace(site, household=structs.replace(site.household, battery=None))
    surplus = surplus_by_hour(sign_in("home0001"), site)
    assert (surplus[2], surplus[12]) == (0, pytest.approx(2_000, rel=0.1))


def test_a_sale_beyond_the_surplus_of_one_slot_is_sent_only_after_a_warning(sign_in, site):
    browser = sign_in("home0001")
    form = hidden_fields(browser.get(NEW)) | sale(site, "1", minutes=120)
    warned = browser.post(NEW, data=form)
    assert "1.2 kWh to spare in that time, and would lack 0.3 kWh" in warned.text
    assert "spread evenly over that time" in warned.text  # or else 1.2 kWh would seem enough for 1 kWh
    assert "you pay back the price of the missing part" in warned.text
    assert site.desk.trades() == []
    sent = browser.post(NEW, data=form | {"anyway": "1"}, follow_redirects=True).text
    assert "would lack 0.3 kWh" in sent
    assert "your bill may reverse a part" in sent
    assert len(site.desk.trades()) == 1


def test_the_even_spread_is_explained_only_if_the_totals_do_not_account_for_the_lack(sign_in, site):
    browser = sign_in("home0001")
    for kwh, lacking, is_explained in (("1.4", "0.5", True), ("3", "1.8", False)):
        warned = browser.post(NEW, data=hidden_fields(browser.get(NEW)) | sale(site, kwh, minutes=120)).text
        assert f"would lack {lacking} kWh" in warned
        assert ("does not make up for too little in another" in warned) == is_explained


def test_a_purchase_beyond_the_expected_demand_is_sent_only_after_a_warning(sign_in, site):
    browser = sign_in("home0001")

    def send(terms, **more):
        form = hidden_fields(browser.get(NEW)) | terms | more
        return browser.post(NEW, data=form, follow_redirects=True)

    exporting = send(purchase(site, "0.5", hour=12))
    assert "draw 0 kWh from the grid in that time, and would not use 0.5 kWh" in exporting.text
    assert exporting.status_code == 422
    assert site.desk.trades() == []
    uneven = send(purchase(site, "0.04", hour=11, minutes=120)).text
    assert "draw 0.05 kWh from the grid in that time, and would not use 0.02 kWh" in uneven
    assert "spread evenly over that time" in uneven

    assert "would not use" not in send(purchase(site, "0.03", hour=11)).text
    second = send(purchase(site, "0.03", hour=11), anyway="1")
    assert "draw 0.02 kWh from the grid in that time, and would not use 0.01 kWh" in second.text
    figures = browser.get(f"{second.request.path}.json").json
    assert figures["beyond_demand"] == {"demand_wh": 20, "unused_wh": 10}


def test_a_buyers_price_is_compared_with_sharing_with_the_grid_fee(sign_in, site):
    browser = sign_in("home0001")
    assert "A buyer pays the grid fee of 4.8 ct/kWh on top" in browser.get(NEW).text
    form = hidden_fields(browser.get(NEW)) | purchase(site, "0.05", hour=11) | {"price_ct": "18"}
    for more in ({}, {"anyway": "1"}):
        page = browser.post(NEW, data=form | more, follow_redirects=True).text
        assert "you would probably pay 21.6 ct/kWh." in page
        assert "fee of 4.8 ct/kWh, your price is 22.8 ct/kWh. This trade is 1.2 ct/kWh worse" in page
    # A purse pays no VAT, so 16 ct are better than sharing, although they are worse before VAT.
    cheaper = hidden_fields(browser.get(NEW)) | purchase(site, "0.05", hour=10) | {"price_ct": "16"}
    assert browser.post(NEW, data=cheaper).status_code == 303


def test_a_public_offer_counts_once_against_the_surplus_until_it_is_withdrawn(sign_in, site):
    browser, noon_s = sign_in("home0001"), site.now_s + 12 * HOUR_S
    delivery = range(noon_s, noon_s + HOUR_S)
    offer = site.desk.publish(terms_of(800, 130_000, delivery), at_s=site.now_s)
    assert surplus_by_hour(browser, site)[12] == 200

    browser.post(NEW, data=sale(site, "0.5"))
    [trade] = site.desk.trades()
    assert browser.get(f"/market/private/trades/{trade.trade_id}.json").json["beyond_surplus"] == {
        "surplus_wh": 200,
        "uncovered_wh": 300,
    }
    site.desk.put(structs.replace(trade, key=offer.key))  # now it is a sale from the offer
    assert browser.get(f"/market/private/trades/{trade.trade_id}.json").json["beyond_surplus"] is None
    assert surplus_by_hour(browser, site)[12] == 200
    site.desk.note_offer(offer, is_withdrawn=True)
    assert surplus_by_hour(browser, site)[12] == 500


def test_a_price_that_is_worse_than_sharing_is_sent_only_after_a_warning(sign_in, site, app):
    browser = sign_in("home0001")
    assert "pay you 12.0 ct/kWh. Without a trade, you would probably pay 21.6 ct" in browser.get(NEW).text
    for side, price_ct, loss in (("sell", "11.5", "0.5"), ("buy", "18.8", "2.0")):
        form = hidden_fields(browser.get(NEW)) | sale(site, "0.1") | {"side": side, "price_ct": price_ct}
        warned, warning = browser.post(NEW, data=form), f"This trade is {loss} ct/kWh worse for you."
        assert warned.status_code == 422
        assert warning in warned.text
        assert warning in browser.post(NEW, data=form | {"anyway": "1"}, follow_redirects=True).text
    for sharing in ({}, dict.fromkeys(site.starts(), structs.replace(SHARING, sell_nano_per_wh=150_000))):
        app.extensions[SITE] = lambda sharing=sharing: replace(site, sharing=lambda _: sharing)
        assert "Suggested price</dt>" not in browser.get(NEW).text


def test_no_offer_is_published_while_the_ledger_lists_none(sign_in, site):
    browser = sign_in("home0001")
    refused = browser.post("/market/private/publish", data=sale(site, "0.1"))
    assert refused.status_code == 422
    assert "have not taken up rules 4" in refused.text
    assert site.desk.public_offers() == []


def test_covered_terms_a_purchase_without_a_forecast_and_a_programs_sale_are_sent_at_once(sign_in, site):
    browser = sign_in("home0001")
    for terms in (sale(site, "1"), purchase(site, "0.05", hour=11), purchase(site, "2", hour=14)):
        assert browser.post(NEW, data=hidden_fields(browser.get(NEW)) | terms).status_code == 303
    assert browser.post(NEW, data=sale(site, "2")).status_code == 303


def test_a_neighbour_is_named_only_by_its_own_link_or_an_earlier_trade(sign_in, site):
    browser, link = sign_in("home0001"), f"{NEW}?code={CODE}&neighbour=%3CAnn%3E"
    assert browser.get(f"{NEW}.json?code={CODE}").json["neighbour"] == ""
    assert "came with the name &lt;Ann&gt;" in browser.get(link).text
    other = code_of(NegotiationKey.generate().public_key)
    for address, code, name in (
        (link, other, ""),
        (NEW, f"http://portal{link}", "<Ann>"),
        (NEW, CODE, "<Ann>"),
    ):
        sent = browser.post(address, data=sale(site, "0.1") | {"code": code})
        assert browser.get(f"{sent.location}.json").json["trade"]["neighbour"] == name


def test_waiting_for_the_neighbours_agent_reads_as_a_fault_only_once_the_trade_has_expired(
    sign_in, site, app
):
    sign_in("home0001").post(NEW, data=sale(site, "0.1"))
    waiting = structs.replace(trade_figures(site.desk.trades()[0], site.now_s), waits_for=Obstacle.NEIGHBOUR)
    with app.test_request_context():
        agreed, expired = (
            obstacle_sentence(structs.replace(waiting, stage=stage), money_figures(site))
            for stage in (TradeStage.AGREED, TradeStage.EXPIRED)
        )
    assert "nothing for you to do" in agreed
    assert "is missing" in expired


def test_automatic_sales_take_only_valid_limits_and_stop_at_once(sign_in, site, app):
    browser, path = sign_in("home0001"), "/market/private/automatic"
    page = browser.get(f"{path}.json").json
    limits = {"lowest_ct": "12,5", "daily_kwh": "4", "last_day": page["today"]}
    assert page["automatic"] is None
    assert "have not taken up rules 4" in browser.post(path, data=limits).text
    app.extensions[SITE] = lambda: replace(site, ledger_offers=list)
    wrong = {
        "lowest_ct": ("", "0.9", "501", "nan"),
        "daily_kwh": ("0.09", "1001", "much"),
        "last_day": ("", "2020-01-01", "9999-12-31"),
    }
    for name, values in wrong.items():
        for value in values:
            assert browser.post(path, data=limits | {name: value}).status_code == 422
    assert not site.desk.is_used
    assert browser.post(path, data=limits).status_code == 303
    assert structs.astuple(site.desk.sale_limits()) == (125_000, 4_000, site.now_s + 24 * HOUR_S)
    assert "sells up to 4 kWh a day for at least 12.5 ct/kWh" in browser.get(path).text
    assert "Ihr Agent verkauft bis zu 4 kWh" in browser.get(path, headers={"Accept-Language": "de"}).text
    browser.post(f"{path}/stop")
    assert not browser.get(f"{path}.json").json["automatic"]["is_on"]


@pytest.mark.parametrize(
    ("state", "keys_after_s", "english", "german"),
    [
        ("awaits-keys", 7 * HOUR_S, "You can probably buy from", "Voraussichtlich können Sie ab"),
        ("awaits-witnesses", None, "there are too few", "es gibt zu wenige"),
        ("stopped", None, "Your meter does not answer", "Ihr Zähler antwortet nicht"),
        ("unheard", None, "Your meter is not set up", "Ihr Zähler ist nicht dafür eingerichtet"),
    ],
)
def test_a_purchase_that_the_meter_cannot_sign_is_refused_but_a_sale_is_not(
    site, app, sign_in, state, keys_after_s, english, german
):
    keys_from_s = keys_after_s and site.now_s + keys_after_s
    waiting = dataclasses.replace(site, meter_readiness=Readiness(ReceiptState(state), keys_from_s))
    app.extensions[SITE] = lambda: waiting
    browser = sign_in("home0001")
    assert english in browser.get(NEW).text
    assert browser.get(f"{NEW}.json").json["meter_readiness"] == {"state": state, "keys_from_s": keys_from_s}
    refused = browser.post(NEW, data=purchase(site, "1", hour=20), headers={"Accept-Language": "de"})
    assert refused.status_code == 422
    assert refused.text.count(german) == 1
    assert ("07:00 kaufen" in refused.text) == bool(keys_from_s)
    assert site.desk.trades() == []
    assert browser.post(NEW, data=sale(site, "1")).status_code == 303
