"""The demo that `make serve` starts has something to show at every stop."""

import re
import signal
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager

import pytest

from market.commands.market.example import PASSWORD
from market.simulation.replay.own_agents import FOLDER
from market.storage.agenda import Duty
from market.storage.folder import Town
from market.storage.records import Records
from tests.market.portal.browsers import STILL, running_chromium
from tests.market.portal.demos import running_demo
from tests.market.portal.touring import STEPS, follow_tour, incomplete_duties, skip_to
from tests.market.portal.visitor import place_suggested_order, sell_as_suggested, signed_in
from tests.network.waiting import wait_for
from wattloom import DAY_S

SHOWN_AT_STOP = {
    "Your home": r"€\d\.\d\d better off",
    "Cooled home": r"\d\d\.\d °C Cools (until|from|tomorrow)",
    "Washing machine": "Plan the start",
    "Iterations": r"Prices after iteration \d+.*Anna's home sells \d",
    "Market": r"Last clearing price \d.* kWh at ",
    "Order book": r"Clearing price \d.* ASKS .* BIDS ",
    "Robin's request": r"Price limit: \d\S+ ct/kWh · Answers: 3 \S+ kWh at \S+ ct/kWh Traded in full",
    "Your trades": r"Private sale .*? 1\.00 kWh to neighbours at 18\.0 ct, instead of 7\.0 ct Paid",
    "Sell to Robin": "This code came with the name Robin",
    "Certificates": "the signatures lead to a manufacturer",
    "Merkle tree": "leads to the root",
    "Signed bill": r"Sold in private 1\.00 kWh.*Your meter has signed",
    "Bills": "May 2026 No. INV-2026-",
    "Invoices": "Invoices found: 10 ",
    "Payments": "Matched Invoice INV-2026-",
    "Contracts": "auction CE-SDT",
    "Blocks": r"Newest block \d+",
}


WITH_SKIP_TO_EVENING = """
from market.portal.tour import page, skips
from wattloom.cli import main

def noon_or_evening(portal, now_s):
    hour = 12 if portal.local(now_s).hour < 12 else 22
    return next(event for event in skips._coming(portal, now_s) if portal.local(event.at_s).hour == hour)

page.next_session_or_bill = noon_or_evening
main()
"""


def check_stop_is_filled(label, page):
    text = " ".join(page.inner_text("main").split())
    assert re.search(SHOWN_AT_STOP[label], text), text
    assert "cannot be reached" not in text
    if label == "Sell to Robin":
        assert float(page.input_value("[name=energy_kwh]")) > 0
        assert 0 < float(page.input_value("[name=price_ct]")) <= 18


@contextmanager
def market_left_open(visit):
    """Ask for the banner of Market, as a browser does while that page is on the screen."""
    is_closed = threading.Event()

    def keep_asking():
        while not is_closed.wait(1):
            visit("/demo/banner?next=/market")

    with ThreadPoolExecutor(1) as tab:
        tab.submit(keep_asking)
        try:
            yield
        finally:
            is_closed.set()


@pytest.mark.long
@pytest.mark.timeout(1_800)
def test_the_quick_demo_has_no_empty_stop_at_noon_or_late_in_the_evening(tmp_path_factory):
    program = [sys.executable, "-c", WITH_SKIP_TO_EVENING]
    with running_demo(
        tmp_path_factory.mktemp("t"), [], last_words="first stops", stop=signal.SIGTERM, program=program
    ) as demo:
        anna = signed_in(demo.url, "anna", PASSWORD)

        def wait_for_banner(pattern):
            for _ in range(600):  # most of a day is simulated meanwhile
                if re.search(pattern, anna("/demo/banner"), re.DOTALL):
                    return
                time.sleep(1)
            pytest.fail(f"the banner has never shown {pattern}")

        assert "not ready yet" in anna("/money")
        assert "Clearing price" in anna("/market/book?slot=traded")
        wait_for_banner("Demo, 60")
        check_opening(demo.url)
        order_s = place_suggested_order(anna)["slot_start_s"]
        stage = sell_as_suggested(anna)
        assert incomplete_duties(demo.folder) == []
        private = anna("/money/day/2026-05-31.json")["private"]
        assert (private["sold_wh"], private["undelivered_wh"]) == (1_000, 0)

        staff = signed_in(demo.url, "staff", PASSWORD)  # anna's button leads to her trades' bill
        skip_to(staff, "bill")
        wait_for_banner("1 Jun, 12:")
        wait_for(
            lambda: time.sleep(1) or last_session_s(demo.folder) > anna("/demo.json")["now_s"] - 12 * 3_600,
            "the day's session ends",
        )
        with market_left_open(anna):
            assert follow_tour(demo.url, check_stop_is_filled) == STEPS
            check_agents_at_home(demo.folder, staff("/console/session.json")["session"])
            skip_to(staff, "bill")
            wait_for_banner(r"1 Jun, 2[23]:.*Demo, 60")
            assert follow_tour(demo.url, check_stop_is_filled) == STEPS
            place_suggested_order(anna)
        with closing(Town(demo.folder).records()) as records:
            assert all(home.agent_orders for home in records.households())
        wait_for_banner("Fast-forward to the morning")

        wait_for_banner("2 Jun, (?!00)")
        assert stage() == "paid"
        private = anna("/money/day/2026-06-01.json")["private"]
        assert private["sold_wh"] > 0
        assert private["undelivered_wh"] == 0
        orders = anna("/market/trades.json")["orders"]["orders"]
        [order] = (each for each in orders if each["placed"]["slot_start_s"] == order_s)
        assert order["traded_wh"] == order["placed"]["energy_wh"]


def check_opening(url):
    """Check that the tour opens on a street that trades, with a session that has changed its plans."""
    staff = signed_in(url, "staff", PASSWORD)
    assert staff("/demo.json")["neighbourhood"]["traded_w"] > 0
    session = staff("/console/session.json")
    assert session["converged"]
    alone, together = session["street"]["alone"], session["street"]["together"]
    assert together["drawn_wh"] < alone["drawn_wh"]
    assert together["drawn_wh"] - together["fed_in_wh"] == sum(together["flow_w"])
    assert session["home"]["account"] == "anna"
    assert 0 < session["home"]["sold_wh"] < session["session"]["traded_wh"]
    with running_chromium() as browser:
        page = browser.new_context(viewport={"width": 390, "height": 664}, **STILL).new_page()
        page.goto(url)
        button = page.get_by_role("button", name="Start the tour").bounding_box()
        assert button["y"] + button["height"] < 664


def check_agents_at_home(folder, session):
    """Check that three homes have got their own agents after the past, and these have joined a session."""
    assert (session["phase"], session["homes"]) == ("settled", 10)
    with closing(Town(folder).records()) as records:
        at_home = {home.home for home in records.households() if not home.is_hosted}
        assert len(at_home) == 3
        assert at_home.isdisjoint(records.plans())
        assert at_home.isdisjoint(records.day_plans(session["slot_start_s"]))
    for home in at_home:
        with closing(Records(f"sqlite:///{folder / FOLDER / home}.db")) as own:
            assert home in own.day_plans(session["slot_start_s"] - DAY_S), "the hosted agent's joint plan"
            assert home in own.day_plans(session["slot_start_s"])
            assert own.plans()[home].from_s >= last_session_s(folder)


def last_session_s(folder):
    with closing(Town(folder).records()) as records:
        return records.last_of(Duty.SESSION).at_s
