"""Families trade by requests and offers; their bills and invoices match amounts worked out by hand."""

import re
from datetime import date
from unittest.mock import Mock, patch

import pytest

from chaincode.auction.messages import PageOfSlot
from chaincode.auction.records import Order
from market.agents.ledger import OwnLedger
from market.agents.private.facts import TradingFacts
from market.agents.private.trade import terms_of
from market.households.household import Boldness
from market.service.duties.orders import place_orders
from market.service.private_trading import desk_of
from market.simulation.replay.families import OrderingFamilies
from network.client import list_all_async
from tests.market.portal.conftest import hidden_fields
from tests.market.portal.key_forms import KNOWN, confirm, revoke, take_over
from tests.market.portal.request_street import (
    CENT_NANO,
    CENT_NANO_PER_WH,
    DAY,
    NAMES,
    NOON_S,
    ask,
    board,
    offers_by_request,
    request_street,
)
from tests.market.portal.walks import text_of
from tests.market.service.duties.invoiced_month import invoices_of


@pytest.fixture
def street(tmp_path):
    with request_street(tmp_path / "town") as street:
        yield street


def offer(browser, asked, kwh, cents, **how):
    return confirm(browser, "/market/requests/offer", asked | {"energy_kwh": kwh, "price_ct": cents}, **how)


def problem(answer):
    assert answer.status_code == 422
    return re.search(r'role="alert">(.*?)</p>', answer.text)[1]


def test_a_request_is_met_by_a_person_an_agent_and_the_grid_and_is_billed_by_the_meter(street):
    ann, bob, cid = map(street.browser, NAMES)
    bob.post("/market/requests/agent", data={"agent_answers": "1"})
    confirm(bob, "/home/keys/limits", {"limit_kwh": "2", "highest": "0.30", "lowest": "0.05"}, **KNOWN)
    street.go_on_until(9)
    asked = ask(ann, "4", "18")
    assert offer(cid, asked, "1", "9").status_code == 303
    assert "ann" not in cid.get("/market/requests.json").text
    street.go_on_until(11)
    # Halfway between the 6 ct of sharing and the limit of 18 ct less the fee, and no more than the mandate.
    assert offers_by_request(ann) == [[(1_000, 9, 1_000), (2_000, 10, 2_000)]]
    [own] = board(ann)["own"]
    assert own["request"]["amount_nano"] == (1 * (9 + 4) + 2 * (10 + 4) + 1 * 20) * CENT_NANO
    # The bill credits the kWh from the utility, so Ann's agent steers only for her neighbours' energy.
    market = street.market
    assert street.wait(market.trades(DAY))[:, 12].tolist() == [3_000, -2_000, -1_000]
    at_home = OwnLedger(
        market.settings.calendar,
        market.tariff,
        market.member("ann"),
        market.town.party("ann"),
        lambda _: None,
    )
    assert street.wait(at_home.trades([], DAY))[0, 12] == 3_000

    street.bill(DAY, ann=3.5, bob=-2, cid=-1)  # Ann uses only half of the kWh that she has paid the grid for
    by_hand_cents = {"ann": 1 * (9 + 4) + 2 * (10 + 4) + 0.5 * 20, "bob": -2 * 10, "cid": -1 * 9}
    for name, browser in zip(NAMES, (ann, bob, cid), strict=True):
        assert browser.get(f"/money/day/{DAY}.json").json["total_nano"] == by_hand_cents[name] * CENT_NANO
        assert "The amount is right." in browser.get(f"/money/day/{DAY}/check").text
    page = bob.get(f"/money/day/{DAY}").text
    # Sharing 2 kWh with a need of 2.5 kWh pays (3 * (0.8 * 11 + 0.2 * 16) + 11) / 4 = 11.75 ct, not 10.
    gain_nano = bob.get(f"/money/day/{DAY}.json").json["trading_gain_nano"]
    assert gain_nano == pytest.approx(2 * (10 - 11.75) * CENT_NANO, abs=10)
    for path in ("/today", "/money", f"/money/month/{DAY:%Y-%m}", f"/money/day/{DAY}"):
        shown = bob.get(path).text.partition('id="gain"')[2].partition("<details")[0]
        assert "€0.08 <small>better off" in shown, path  # 2 kWh at 10 ct instead of the tariff's 6 ct
        assert re.search(r'By trading: <b class="bad">€0\.0[34] worse off', shown), path
    cause = '<small class="cause">Mainly a worse price than without trading.</small>'
    savings = bob.get("/money/savings").text
    assert re.search(rf'not trading{cause}</dt><dd><b class="bad">€0\.0[34] worse', savings)
    assert 'id="netted"' not in page
    assert 'id="agreed">This bill includes what was paid in advance for requests' in page
    listed = text_of(bob.get("/market/trades"))
    assert re.search(
        r"\+ 20 ct 12:00 · 2.00 kWh to neighbours at 10.0 ct, instead of 11.[78] ct Traded in", listed
    )

    _, issued = street.wait(invoices_of(street.market, date(2024, 7, 5)))
    totals = {each.home: each.invoice.total_cents for each in issued}
    assert totals == {"ann": round(51 * 1.2), "bob": -20 - 4 * 6, "cid": -9}
    assert "The amount is right." in ann.get(f"/money/month/{DAY:%Y-%m}/check").text
    # Her day adds 61.2 ct. A month shows the total of its invoice, whatever the days add up to.
    [latest] = [each for each in issued if each.home == "ann"]
    standing = Mock(total_cents=63, days=[], latest=latest)
    with patch("market.portal.money.page.standing_of", return_value=standing):
        for path in ("/money", f"/money/month/{DAY:%Y-%m}"):
            page = ann.get(path).text
            assert "Your invoice, with VAT</span> <b>€0.63<" in page
            assert "other items on the invoice</dt><dd><b>€0.02<" in page
    assert ann.get(f"/money/month/{DAY:%Y-%m}.json").json["on_invoice_nano"] == 61 * CENT_NANO


def test_a_home_that_buys_and_sells_in_one_slot_is_warned_and_its_bill_explains_the_net_line(street):
    ann, bob, cid = map(street.browser, NAMES)
    later_s, terms = NOON_S + 3_600, {"slot": NOON_S, "energy_kwh": "1", "price_ct": "12.625"}
    assert 'id="opposite"' not in ann.post("/market/requests", data=terms).text
    assert confirm(ann, "/market/orders", terms | {"side": "sell"}).status_code == 303
    assert confirm(cid, "/market/orders", terms | {"side": "buy", "price_ct": "16.625"}).status_code == 303
    assert "already sold or put up for sale 1.00 kWh" in ann.post("/market/requests", data=terms).text
    assert offer(bob, ask(ann, "0.5", "18"), "0.4", "9").status_code == 303
    sale = ann.post("/market/orders", data=terms | {"side": "sell"})
    assert "already bought or asked for 0.50 kWh" in sale.text
    # An hour later, Ann's own request and her offer for Cid's cancel each other out.
    assert offer(bob, ask(ann, "0.3", "18", slot=later_s), "0.3", "9").status_code == 303
    assert offer(ann, ask(cid, "0.3", "18", slot=later_s), "0.3", "9").status_code == 303
    street.go_on_until(13)
    assert ">12.62<" in cid.get(f"/market/book?slot={NOON_S}").text
    assert "1.00 kWh · 20.0 ct/kWh" in cid.get("/market/trades").text

    street.bill(DAY, ann=-0.6, bob=-0.4, cid=1)
    [line] = [each for each in ann.get(f"/money/day/{DAY}.json").json["lines"] if each["way"] == "agreed"]
    assert (line["energy_wh"], line["amount_nano"]) == (-600, round((0.4 * 9 - 12.625) * CENT_NANO))
    note = ann.get(f"/money/day/{DAY}").text.partition('id="netted"')[2].partition("</div>")[0]
    assert re.findall(r"<span>(.*?)</span>", note) == [
        "12:00: 0.40 kWh bought, 1.00 kWh sold",
        "13:00: 0.30 kWh bought, 0.30 kWh sold",
    ]
    assert re.findall(r'href="(.*?)"', note) == ["/market/trades"]
    listed = ann.get("/market/trades").text
    assert listed.count(">Bill</a>") == 4
    assert [
        listed.count(title) for title in (">Your request<", ">Your answer<", ">Sale<", "automatically")
    ] == [
        2,
        1,
        1,
        0,
    ]
    assert 'gained"' not in listed, "a net bill cannot tell what each trade of a slot has gained"

    # Her trades brought 9.025 ct. Shared, her 0.6 kWh would have met the only need, at 11 ct.
    assert ann.get(f"/money/day/{DAY}.json").json["trading_gain_nano"] == (9_025 - 6_600) * CENT_NANO // 1_000
    assert 'By trading: <b class="good">€0.02 better off' in ann.get(f"/money/day/{DAY}").text


def test_an_agent_offers_only_if_allowed_and_only_expected_surplus_above_the_price_of_sharing(street):
    ann, bob, cid = map(street.browser, NAMES)
    cid.post("/market/requests/agent", data={"agent_answers": "1"})  # has no surplus
    ask(ann, "1", "18")
    street.go_on_until(10)
    assert offers_by_request(ann) == [[]]

    bob.post("/market/requests/agent", data={"agent_answers": "1"})
    street.portal.records.change_household("bob", boldness=Boldness.CAREFUL)  # counts on 2 of his 4 kWh
    confirm(bob, "/home/keys/limits", {"limit_kwh": "9", "highest": "0.30", "lowest": "0.085"}, **KNOWN)
    for kwh, cents in (("1", "10"), ("1", "12"), ("0.5", "14"), ("3", "20"), ("1", "20")):
        ask(ann, kwh, cents)
    ask(ann, "1", "20", slot=NOON_S + 3_600)
    street.go_on_until(12)
    no_better_than_sharing, below_mandate, at_mandate, rest, sold_out, no_surplus = offers_by_request(ann)[1:]
    assert at_mandate == [(500, 8.5, 500)]
    assert rest == [(1_500, 11, 1_500)]
    assert no_better_than_sharing == below_mandate == sold_out == no_surplus == []
    bob.post("/market/requests/agent")
    assert "agent_answers" not in bob.get("/home.json").json["household"]


def test_every_form_for_a_sale_counts_the_orders_answers_and_offers_of_the_home(street):
    ann, bob, _ = map(street.browser, NAMES)
    asked, terms = ask(ann, "3", "18"), {"energy_kwh": "2", "price_ct": "12"}
    order = {"slot": NOON_S, "side": "sell"} | terms
    assert 'id="excess"' not in bob.post("/market/orders", data=order).text
    assert offer(bob, asked, "1", "9").status_code == 303
    assert confirm(bob, "/market/orders", order | {"energy_kwh": "1.5"}).status_code == 303
    public = terms_of(250, 120_000, range(NOON_S, NOON_S + 3_600))
    desk_of(street.market.town, "bob").publish(public, at_s=NOON_S - 3_600)

    # Bob expects 4 kWh, and has offered 1 + 1.5 + 0.25 of them.
    warning = "You expect to have only 1.25 kWh to spare"
    assert warning in bob.post("/market/orders", data=order).text
    assert warning in bob.post("/market/requests/offer", data=asked | terms).text
    facts = TradingFacts(servers={"relay": "unused"})
    with patch("market.portal.trading.private_trades.trading_facts", return_value=facts):
        outlooks = bob.get("/market/private/new.json").json["outlooks"]
    assert [each["surplus_wh"] for each in outlooks if each["from_s"] == NOON_S] == [1_250]

    bob.post("/market/requests/agent", data={"agent_answers": "1"})
    confirm(bob, "/home/keys/limits", {"limit_kwh": "9", "highest": "0.30", "lowest": "0.05"}, **KNOWN)
    ask(ann, "3", "18")
    street.go_on_until(10)
    assert offers_by_request(ann)[1] == [(1_250, 10, 1_250)], "his agent counts the same"


def test_the_cheapest_offers_are_taken_and_mistakes_are_refused_in_words(street):
    ann, bob, cid = map(street.browser, NAMES)
    form = {"slot": NOON_S, "energy_kwh": "2", "price_ct": "18"}
    for wrong, sentence in (
        ({"slot": NOON_S - 3 * 3_600}, "too near"),
        ({"slot": "noon"}, "too near"),
        ({"energy_kwh": "0"}, "Give the energy"),
        ({"energy_kwh": "900"}, "more than your connection carries"),
        ({"price_ct": "21"}, "Choose a price between"),
        ({"price_ct": "9"}, "the lowest is 10 ct/kWh"),
    ):
        assert sentence in problem(ann.post("/market/requests", data=form | wrong))
    shown = ann.post("/market/requests", data=form)
    assert "You buy the rest firmly from your utility at 24.0 ct/kWh." in shown.text
    assert "pseudonym, ann." in shown.text
    assert "your limit, they are 8.1 ct/kWh worse for you" in shown.text, (
        "with so much sun, sharing would cost 11.25 ct, and VAT is 20 %"
    )
    for _ in range(2):
        assert ann.post("/market/requests", data=hidden_fields(shown)).status_code == 303
    [own] = board(ann)["own"]
    asked = {"slot": NOON_S, "request": own["request"]["request_id"]}

    for browser, wrong, sentence in (
        (ann, {}, "your own request"),
        (bob, {"price_ct": "15"}, "pays at most 14 ct/kWh"),
        (bob, {"energy_kwh": "3"}, "needs only 2 kWh"),
        (bob, {"request": "0000000001.000000"}, "not there any more"),
    ):
        terms = asked | {"energy_kwh": "1", "price_ct": "9"} | wrong
        assert sentence in problem(browser.post("/market/requests/offer", data=terms))
    assert bob.post("/market/requests/offer", data={"slot": 10**30, "request": "x"}).status_code == 404
    without_surplus = cid.post("/market/requests/offer", data=asked | {"energy_kwh": "1", "price_ct": "9"})
    assert "You expect to have nothing to spare then." in without_surplus.text

    key = take_over(bob)
    revoke(bob, key=key)  # from here on, only his browser can sign
    for kwh, cents in (("1", "13"), ("1.5", "11"), ("1", "8"), ("2", "7")):
        assert offer(bob, asked, kwh, cents, key=key).status_code == 303
    mistaken = asked | {"offer": board(bob)["neighbours"][0]["offers"][0]["offer_id"]}
    assert cid.post("/market/requests/withdraw", data=mistaken).status_code == 422
    assert confirm(bob, "/market/requests/withdraw", mistaken, key=key).status_code == 303
    street.go_on_until(10)
    assert offers_by_request(ann) == [[(1_000, 8, 1_000), (1_500, 11, 1_000), (1_000, 13, 0)]]
    assert "takes no more answers" in problem(cid.post("/market/requests/offer", data=asked))
    assert board(cid)["neighbours"] == []


def test_a_confirmation_that_is_sent_again_says_that_its_answer_is_withdrawn(street):
    ann, bob = map(street.browser, NAMES[:2])
    asked = ask(ann, "2", "18")
    shown = bob.post("/market/requests/offer", data=asked | {"energy_kwh": "1", "price_ct": "9"})
    assert bob.post("/market/requests/offer", data=hidden_fields(shown)).location.endswith("=answered")
    offer_id = board(bob)["neighbours"][0]["offers"][0]["offer_id"]
    bob.post("/market/requests/withdraw", data=asked | {"offer": offer_id})
    again = bob.post("/market/requests/offer", data=hidden_fields(shown), follow_redirects=True)
    assert "The answer is withdrawn." in again.text


def test_a_neighbour_can_offer_all_the_energy_that_a_request_shows(street):
    ann, bob = map(street.browser, NAMES[:2])
    asked = ask(ann, "0.196", "18")
    [shown_kwh] = re.findall(r"Request: ([\d.]+) kWh", bob.get("/market").text)
    too_much = bob.post("/market/requests/offer", data=asked | {"energy_kwh": "0.2", "price_ct": "9"})
    assert "needs only 0.196 kWh" in problem(too_much)
    assert offer(bob, asked, shown_kwh, "9").status_code == 303
    assert offers_by_request(ann) == [[(196, 9, 0)]]


def test_the_demos_neighbours_ask_for_energy_and_let_their_agents_answer(street):
    ann, families = street.browser("ann"), OrderingFamilies(street.market, after_s=NOON_S, visitor="ann")
    families.begin_requests()
    street.wait(families.order())
    assert [each["is_open"] for each in board(ann)["neighbours"]] == [True]
    assert [each.home for each in street.portal.records.households() if each.agent_answers] == ["bob", "cid"]


def test_an_agent_orders_no_worse_than_sharing_once_its_family_has_saved_the_choice(street):
    market, records = street.market, street.portal.records
    records.change_household("ann", agent_orders=True)  # as release 0.4.0 has stored it
    for name in ("bob", "cid"):
        street.browser(name).post("/home/orders", data={"agent_orders": "1"})
    street.go_on_until(9)

    async def cents_by_home():
        await place_orders(
            market, NOON_S, {"ann": 100, "bob": -100, "cid": 100}, due_s=int(market.clock.seconds())
        )
        page = PageOfSlot(market_id="town", slot_start_s=NOON_S)
        orders = list_all_async(market.utility, "auction:list_orders", page, Order)
        return {each.party_id: each.terms.price_nano_per_wh / CENT_NANO_PER_WH async for each in orders}

    # With surplus alone, a buyer would share at (3 * 6 + 11) / 4 = 7.25 ct, not 11. The grid fee is 4 ct.
    # Both allow for a quarter that is reversed: Bob asks (3 * 6 + 16) / 4, and Cid bids (3 * 7.25 + 6) / 4.
    assert street.wait(cents_by_home()) == {"town.ann": 11 + 4, "town.bob": 8.5, "town.cid": 10.94}
