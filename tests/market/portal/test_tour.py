"""The start page of a demo, and the banner on its other pages."""

# ruff: noqa: F811 - fixtures of other files
import re
from datetime import timedelta
from html import unescape
from pathlib import Path
from types import SimpleNamespace

import pytest

from chaincode.auction.records import Side
from market.households.readings import Reading, Source
from market.portal.console.block_list import BlockRow
from market.portal.tour.page import Demo, DemoSignIn, DemoState, Phase
from market.portal.tour.picture import NewestBlocks
from market.portal.tour.result import street_result
from market.portal.tour.steps import Milestone
from market.storage.agenda import Duty
from market.storage.folder import Town
from market.users.user_accounts import Role
from tests.market.portal.conftest import PASSWORD
from tests.market.portal.support import own_portal  # noqa: F401 - a fixture
from tests.market.portal.walks import text_of
from wattloom import DAY_S

SECRET = "words of the demo"
DIRECT = {"base_url": "http://localhost:8470"}


def as_demo(app, address="127.0.0.1:8470"):
    state = DemoState(speed=60, past_days=7, neighbour_code="CODE-OF-NEIGHBOUR")
    Demo(state, address, [DemoSignIn(role=Role.HOME, name="anna", password=SECRET)]).attach(app)
    return state


def test_a_portal_that_is_no_demo_has_neither_tour_nor_banner(browser, sign_in):
    assert browser.get("/").location.startswith("/sign-in")
    family = sign_in("home0001")
    assert [family.get(path).status_code for path in ("/demo", "/demo.json")] == [404, 404]
    assert "demo" not in family.get("/today").text


def test_a_visitor_starts_at_the_tour_until_signed_in(app, browser, sign_in):
    as_demo(app)
    assert browser.get("/").location == "/demo"
    assert sign_in("home0001").get("/").location == "/today"


def test_going_back_to_a_page_of_the_other_account_offers_to_change_the_account(app, sign_in):
    accounts = {Role.HOME: "home0001", Role.STAFF: ""}
    known = [
        DemoSignIn(role=role, name=f"{role}@{home}", password=PASSWORD) for role, home in accounts.items()
    ]
    Demo(DemoState(speed=60, past_days=7, phase=Phase.RUNNING), "127.0.0.1:8470", known).attach(app)
    browser, _ = (sign_in(home, role) for role, home in accounts.items())
    browser.environ_base["HTTP_ACCEPT"] = "text/html"
    for path, role in (("/console/proposals?page=1", "staff"), ("/today", "home")):
        page = browser.get(path, **DIRECT)
        assert "Change the account, and open this page" in page.text
        action = unescape(re.search('class="card narrow stack" method="post" action="(.*?)"', page.text)[1])
        assert browser.post(action, **DIRECT).location == path
        assert browser.get("/account.json").json["account"]["role"] == role


def test_a_bills_block_is_a_link_for_a_visitor_of_the_demo(app, sign_in):
    as_demo(app).phase = Phase.RUNNING
    assert re.search(
        r'<a href="/console/blocks/(\d+)">\1</a>', sign_in("home0001").get("/money/day/2024-06-09").text
    )


@pytest.mark.parametrize(
    ("address", "host"),
    [("127.0.0.1:8470", "localhost"), ("localhost:8470", "127.0.0.1"), ("[::1]:8470", "[::1]")],
)
def test_a_browser_on_the_same_machine_gets_the_sign_ins(app, browser, address, host):
    as_demo(app, address)
    assert SECRET in browser.get("/demo", base_url=f"http://{host}:8470").text
    figures = browser.get("/demo.json", base_url=f"http://{host}:8470").json
    assert figures["sign_ins"] == [{"role": "home", "name": "anna", "password": SECRET}]


@pytest.mark.parametrize(
    ("address", "asked"),
    [
        ("0.0.0.0:8470", DIRECT),
        ("192.0.2.1:8470", DIRECT),
        ("127.0.0.1:8470", {"base_url": "http://energy.example:8470"}),
        ("127.0.0.1:8470", {"base_url": "http://localhost.energy.example:8470"}),
        ("127.0.0.1:8470", {"base_url": "http://localhost:8080"}),
        ("127.0.0.1:8470", DIRECT | {"headers": {"X-Forwarded-For": "127.0.0.1"}}),
        ("127.0.0.1:8470", DIRECT | {"headers": {"Forwarded": "for=192.0.2.7"}}),
        ("127.0.0.1:8470", DIRECT | {"headers": {"Via": "1.1 proxy"}}),
        ("127.0.0.1:8470", DIRECT | {"environ_overrides": {"SERVER_PROTOCOL": "HTTP/1.0"}}),
        ("127.0.0.1:8470", DIRECT | {"environ_overrides": {"REMOTE_ADDR": "192.0.2.7"}}),
    ],
)
def test_other_visitors_get_the_tour_without_sign_ins(app, browser, address, asked):
    as_demo(app, address)
    for path in ("/demo", "/demo.json"):
        text = browser.get(path, **asked).text
        assert "Locust" in text
        assert [each for each in (SECRET, "anna", "CODE-OF-NEIGHBOUR") if each in text] == []


def test_the_picture_shows_what_the_meters_have_counted_and_only_in_a_simulation(
    app, browser, own_portal, monkeypatch
):
    as_demo(app)
    settings = own_portal.town.settings
    midnight_s, place = settings.calendar.place(int(own_portal.now_s()) - settings.slot_s)
    net_wh = {"home0001": -900, "home0002": 200, "home0003": 400}
    readings = {home: Reading(net_wh=[0] * place + [wh]) for home, wh in net_wh.items()}
    own_portal.records.put_readings(midnight_s, readings, source=Source.METER)
    assert settings.slot_s == 3_600
    street = browser.get("/demo.json").json["neighbourhood"]
    # Other tests have added homes without readings to this town.
    assert {home["home"]: home["net_w"] for home in street["homes"] if home["net_w"]} == net_wh
    assert (street["shared_w"], street["grid_w"]) == (600, -300)
    page = browser.get("/demo").text
    assert re.findall('<li class="(feeds|draws)"', page) == ["feeds", "draws", "draws"]
    assert "<b>0.3 kW</b>to grid" in page

    monkeypatch.setattr("market.portal.tour.picture._traded_w", lambda *_: 5_500)  # agents order in excess
    assert "<b>0.6 kW</b>exchanged" in browser.get("/demo").text

    monkeypatch.setattr(Town, "is_simulated", False)
    assert browser.get("/demo.json").json["neighbourhood"]["homes"] == []
    assert 'id="street"' not in browser.get("/demo").text


def test_the_link_to_the_neighbour_carries_a_name(app, browser):
    as_demo(app)
    steps = browser.get("/demo.json", **DIRECT).json["steps"]
    paths = [link["path"] for step in steps for link in step["links"]]
    assert "/market/private/new?side=sell&code=CODE-OF-NEIGHBOUR&neighbour=Robin" in paths


def test_pages_tell_the_progress_and_then_the_speed(app, sign_in):
    state = as_demo(app)
    family, staff = sign_in("home0001"), sign_in("", Role.STAFF)
    pages = [(family, "/money"), (staff, "/homes"), (app.test_client(), "/sign-in")]
    state.phase, state.percent = Phase.REPLAYING, 43
    for browser, path in pages:
        assert "replaying its past: 43% done" in browser.get(path).text
    assert "through the past: 43% done" in family.get("/demo").text
    state.phase = Phase.RUNNING
    for browser, path in [(family, "/demo"), *pages]:
        assert "Time runs 60 times as fast" in browser.get(path).text
        assert "Die Zeit läuft 60-mal so schnell" in browser.get(path, headers={"Accept-Language": "de"}).text


def test_the_picture_plays_the_past_and_the_tour_opens_when_that_ends(app, browser, monkeypatch):
    state = as_demo(app)
    state.phase, state.percent = Phase.REPLAYING, 43
    block = {"time_s": 0, "hash": "ab" * 32, "proposer": "", "refused": 0, "functions": {}, "timer_events": 0}
    answers = [NewestBlocks(validators={}, blocks=[BlockRow(height=4711, transactions=0, **block)])]
    monkeypatch.setattr(
        "market.portal.tour.page.newest_blocks", lambda **_: answers.pop() if answers else None
    )
    for _ in ("the ledger answers", "the ledger does not answer"):
        page = browser.get("/demo", **DIRECT).text
        assert 'value="43"' in page
        assert "#4711" in page
        assert "disabled>Start the tour" in page
        assert "/demo/open" not in page
    assert "im Zeitraffer" in browser.get("/demo", headers={"Accept-Language": "de"}).text
    state.phase = Phase.RUNNING
    page = browser.get("/demo", **DIRECT).text
    assert "<progress" not in page
    assert "No gateway answers" in page
    assert "/demo/open" in page


def test_a_demo_counts_as_untouched_until_a_visitor_does_more_than_sign_in_and_look(app, sign_in):
    state = as_demo(app)
    family = sign_in("home0001")
    family.get("/money.json")
    family.post("/demo/open?path=/today")
    assert state.is_untouched
    family.post("/sign-out")
    assert not state.is_untouched


@pytest.mark.parametrize("phase", [Phase.STARTING, Phase.REPLAYING])
def test_pages_say_that_the_demo_is_not_ready_in_place_of_errors(app, browser, sign_in, phase):
    state = as_demo(app)
    state.phase = phase
    family = sign_in("home0001")
    staff = sign_in("", Role.STAFF)
    notice = "The demo is not ready yet"
    for visitor, path in [(family, "/today"), (family, "/market/private"), (staff, "/console/escrow")]:
        page = visitor.get(path).text
        assert notice in page
        assert "data-waits" in page
        assert "card problem" not in page
    assert "noch nicht bereit" in family.get("/today", headers={"Accept-Language": "de"}).text
    assert family.get("/money.json").is_json
    assert notice not in browser.get("/sign-in").text
    assert browser.get("/today").location.startswith("/sign-in")
    state.phase = Phase.RUNNING
    assert notice not in family.get("/today").text
    assert "data-waits" not in family.get("/demo/banner").text


def test_a_stop_opens_during_the_replay_once_it_has_its_data(app, sign_in):
    state = as_demo(app)
    state.phase = Phase.REPLAYING
    state.milestone = Milestone.TRADES
    family = sign_in("home0001")
    assert "not ready yet" not in family.get("/today").text
    assert "not ready yet" in family.get("/market").text
    assert "data-waits" not in family.get("/demo/banner?next=/today").text
    assert "/console/session" not in family.get("/demo.json").json["open_paths"]
    assert button(family.get("/today"), "Next step") == "/demo/open?path=/market/trades"
    state.milestone = Milestone.SESSION
    assert "/console/session" in family.get("/demo.json").json["open_paths"]
    assert state.page_threads == set()


def test_only_a_signed_in_visitor_at_a_trading_form_slows_the_night(app, browser, sign_in):
    state = as_demo(app)
    state.phase = Phase.RUNNING
    family = sign_in("home0001")
    browser.get("/demo/banner?next=/market")
    family.get("/demo/banner?next=/market/trades")
    assert state.trading_until_s == 0
    family.get("/demo/banner?next=/market")
    assert state.trading_until_s > 0


def button(page, label):
    """Return the address to which a button of the banner posts, or None."""
    found = re.search(f'formaction="([^"]+)"[^>]*>{label}', page.text)
    return found and unescape(found[1])


def test_the_next_step_follows_the_last_stop_and_signs_in_only_a_local_visitor(app, sign_in):
    accounts = [DemoSignIn(role=Role.STAFF, name="staff@", password=PASSWORD)]
    Demo(DemoState(speed=60, past_days=7), "127.0.0.1:8470", accounts).attach(app)
    sign_in("", Role.STAFF)
    family = sign_in("home0001")
    assert family.post(button(family.get("/today"), "Next step")).location == "/market/community"
    family.get("/market/community")
    assert family.post(button(family.get("/account"), "Next step")).location == "/home/appliances"
    to_session = button(family.get("/account"), "Next step")
    assert family.post(to_session, base_url="http://localhost:8080").location == "/demo#sign-ins"
    assert family.get("/homes.json").status_code == 404
    assert family.post(to_session, **DIRECT).location == "/console/session"
    assert family.get("/homes.json").status_code == 200
    assert family.post("/demo/open?path=//elsewhere.example", **DIRECT).status_code == 404


def test_the_tour_says_why_a_stop_stays_closed_after_a_change_of_password(app, portal, sign_in):
    accounts = [DemoSignIn(role=Role.STAFF, name="staff@", password=PASSWORD)]
    Demo(DemoState(speed=60, past_days=7), "127.0.0.1:8470", accounts).attach(app)
    sign_in("", Role.STAFF)
    portal.accounts.change_password("staff@", PASSWORD, "four other plain words")
    page = app.test_client().post("/demo/open?path=/console/session", follow_redirects=True, **DIRECT).text
    assert "The sign-in of staff@ has been changed" in page
    assert PASSWORD not in page


def test_each_stop_names_the_account_and_says_what_it_shows_and_the_last_leads_to_the_ending(app, sign_in):
    as_demo(app).phase = Phase.RUNNING
    browsers = {"home": sign_in("home0001"), "staff": sign_in("", Role.STAFF)}
    names = {"home": "home@home0001", "staff": "staff@"}
    stops = [link for step in browsers["home"].get("/demo.json").json["steps"] for link in step["links"]]
    for number, stop in enumerate(stops, start=1):
        banner = text_of(browsers[stop["role"]].get("/demo/banner", query_string={"next": stop["path"]}))
        assert f"Signed in as {names[stop['role']]} {number}/{len(stops)} {stop['label']}. " in banner
        assert re.fullmatch(r"[^.]+\.", stop["text"])
        assert stop["text"] in banner
        assert ("What next?" in banner) == (number == len(stops))
    assert 'id="demo-stop"' not in browsers["home"].get("/account").text
    ending = browsers["home"].get("/demo").text.partition('id="what-next"')[2]
    tutorials = re.findall(r"docs/\S+\.md", ending)
    assert [(Path(__file__).parents[3] / each).exists() for each in tutorials] == [True] * 4


def test_the_banner_of_another_tab_does_not_move_the_tour(app, sign_in):
    as_demo(app).phase = Phase.RUNNING
    family = sign_in("home0001")
    family.get("/today")
    family.get("/demo/banner?next=/money")
    assert button(family.get("/account"), "Next step") == "/demo/open?path=/market/community"


def test_a_visitor_skips_to_the_duty_that_the_button_names_and_no_further(app, browser, sign_in):
    state = as_demo(app)
    family, guest = sign_in("home0001"), sign_in("home0001", Role.GUEST)
    state.ends_s = 2**40
    assert button(family.get("/money"), "Skip") is None, "the past is still being replayed"
    state.phase = Phase.RUNNING
    skip = button(family.get("/money"), "Skip to the next session")
    assert [each.post(skip).status_code for each in (guest, browser)] == [403, 403]
    family.post("/demo/skip?to_s=1")
    assert state.skips_to is None
    assert family.post(skip).location == "/money"
    assert state.skips_to.duty == Duty.SESSION
    banner = family.get("/demo/banner")
    assert "Skipping to 12:00" in banner.text
    assert button(banner, "Skip") is None
    state.skips_to, state.ends_s = None, state.skips_to.at_s
    assert button(family.get("/money"), "Skip") is None, "the demo would end"


def test_a_visitor_skips_to_the_bill_of_their_last_order_which_then_opens(app, portal, sign_in):
    state = as_demo(app)
    state.phase = Phase.RUNNING
    state.ends_s = 2**40
    family = sign_in("home0001")
    assert button(family.get("/money"), "Skip to my") is None
    tomorrow = portal.today() + timedelta(days=1)
    evening_s = portal.slots_of(tomorrow)[-2]
    terms = SimpleNamespace(side=Side.BUY, energy_wh=200, price_nano_per_wh=150_000)
    portal.accounts.orders.add("home0001", evening_s, SimpleNamespace(order_id="a", terms=terms))
    portal.accounts.orders.add("home0001", evening_s + DAY_S, SimpleNamespace(order_id="b", terms=terms))
    portal.accounts.orders.mark_withdrawn("home0001", "b")

    waiting = family.post(button(family.get("/money"), "Skip to my trade")).location
    assert state.skips_to.duty == Duty.BILL
    assert state.skips_to.subject_s == portal.slots_of(tomorrow).start
    assert "Your bill opens then" in family.get(waiting).text
    state.skips_to = None
    assert family.get(waiting).location == f"/money/day/{tomorrow}"
    assert family.get("/demo?bill=soon").status_code == 200


def test_a_sharing_street_shows_the_same_energy_before_and_after_its_bills(portal, monkeypatch):
    [totals] = [day for day in portal.views.totals(0, 2**40) if day.billed_homes]
    with monkeypatch.context() as patch:
        patch.setattr(portal.records, "community_days", lambda _first_s: {})
        early = street_result([portal], totals.end_s)
    billed = street_result([portal], totals.end_s)
    assert early.gain is None
    assert billed.buyer.gain.total_nano > 0
    assert [early.energy_wh, billed.energy_wh] == pytest.approx([totals.shared_wh] * 2, abs=10)
