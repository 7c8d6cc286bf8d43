"""The whole system: in a browser, on four validators, a home of east buys from a home of north."""

import re
from collections import Counter
from datetime import timedelta
from fractions import Fraction
from functools import partial

import pytest

from market.simulation.replay.holds import give_money
from market.storage.agenda import Duty
from network.consortium import processes
from network.consortium.layout import NetworkFolder
from tests.calculations import one_market
from tests.calculations.one_market import (
    DAY,
    EAST,
    NORTH,
    ORDER_ASK,
    ORDER_HOUR,
    PRIVATE_HOUR,
    PRIVATE_PRICE,
    Day,
)
from tests.calculations.two_utilities import cents
from tests.market.billing.papers import read_pdf
from tests.market.portal.browsers import DESKTOP, PHONE, STILL, running_chromium
from tests.market.portal.conftest import PASSWORD
from tests.market.portal.consortium_market import HOME, running_consortium
from tests.network.waiting import TIMEOUT_S, wait_for

SHORTFALL = Day(slots_per_hour=4, order_kwh=1, private_kwh=2)
"""On this day the seller has only half of what it sold in private."""

AN_HOUR = pytest.mark.timeout(3_600)
FORMS = [
    pytest.param(Day(slots_per_hour=1, order_kwh=2, private_kwh=1), None, id="hours", marks=AN_HOUR),
    pytest.param(SHORTFALL, "east-1", id="quarter-hours"),
]
"""The day, and a validator to stop."""


def at(hour, days=0):
    return int((DAY + timedelta(days=days, hours=hour)).timestamp())


def signed_in(chromium, url, name, device):
    page = chromium.new_page(**device, **STILL, base_url=url)
    page.set_default_timeout(1_000 * TIMEOUT_S)
    page.goto("/sign-in")
    page.get_by_label("Name").fill(name)
    page.get_by_label("Password").fill(PASSWORD)
    page.get_by_role("button", name="Sign in", exact=True).click()
    page.wait_for_url(lambda address: "sign-in" not in address)
    return page


def text_of(page, path):
    page.goto(path)
    return page.locator("main").inner_text()


def shows(page, path, words):
    wait_for(lambda: words in text_of(page, path) or page.wait_for_timeout(1_000), f"{path} shows {words!r}")


def is_left_out(page):
    page.wait_for_timeout(1_000)
    page.goto("/market/private")
    return "Paid. Your bill leaves this energy out." in page.locator("#trades").text_content()


def order(page, side, kwh, price_cents):
    page.goto(f"/market?side={side}&slot={at(ORDER_HOUR)}")
    page.get_by_label("Energy, kWh").fill(str(kwh))
    page.get_by_label("Price, ct/kWh").fill(str(price_cents))
    page.locator("#ways[aria-busy=false]").wait_for()
    page.get_by_role("button", name="Order").click()
    page.get_by_role("button", name="Place the order").click()
    page.get_by_text("Your order is placed.").wait_for()


def send_despite_warning(page, button):
    with page.expect_navigation():
        page.get_by_role("button", name=button).click()
    if (anyway := page.get_by_role("button", name="Send it anyway")).count():
        anyway.click()


def agree_in_private(buyer, seller, kwh):
    """Let the buyer offer less, and accept the seller's answer; both pages then show the trade."""
    seller.goto("/market/private")
    seller.get_by_role("button", name="Get a code").click()
    buyer.goto(f"/market/private/new?code={seller.locator('#own-code').inner_text()}")
    buyer.get_by_label("Energy, kWh").fill(str(kwh))
    buyer.get_by_label("Price, cents per kWh").fill(str(PRIVATE_PRICE - 5))
    buyer.locator("select[name=start]").select_option(str(at(PRIVATE_HOUR)))
    buyer.locator("select[name=minutes]").select_option("60")
    send_despite_warning(buyer, "Send the proposal")
    shows(seller, "/market", "A neighbour is waiting")
    shows(seller, "/market/private", "Your turn")
    seller.get_by_role("link", name="Private sale").click()
    seller.get_by_label("Price, cents per kWh").fill(str(PRIVATE_PRICE))
    send_despite_warning(seller, "Send a counter-proposal")
    buyer.get_by_role("button", name="Accept").click()


def invoice_cents(page):
    """Return the total of the home's only invoice; its PDF must have the same."""
    [invoice] = page.request.get("/money.json").json()["invoices"]
    page.goto("/money")
    pdf = page.request.get(page.locator("a[href^='/money/invoice/']").get_attribute("href")).body()
    text, total_cents = read_pdf(pdf), invoice["total_cents"]
    assert f"{abs(total_cents) / 100:.2f}" in text
    assert ("To pay" if total_cents > 0 else "You get") in text
    return total_cents


def statement_cents(page, partner):
    """Return what the partner owes by the statements of June and July, by contract and kind."""
    owed = Counter()
    for month in ("2024-06", "2024-07"):
        [statement] = page.request.get(f"/console/utilities.json?month={month}").json()["statements"]
        assert statement["partner"] == partner
        for line in statement["lines"]:
            owed[line["contract"], line["kind"]] += cents(line["amount_nano"])
    return dict(owed)


def balance_cents(page, partner):
    """Return the size of the balance that July's page shows."""
    page.goto("/console/utilities?month=2024-07")
    shown = page.locator(f"#statement-{partner} .closing").inner_text()
    return 100 * Fraction(re.search(r"\d+\.\d+", shown)[0])


def require_planned_on_ledger(staff):
    sessions = staff.request.get("/console/session.json").json()["newest"]
    [session] = (each for each in sessions if each["slot_start_s"] == at(0))
    shown = staff.request.get(f"/console/session.json?id={session['session_id']}").json()
    assert (session["phase"], session["homes"], shown["terms"]["is_off_ledger"]) == ("settled", 2, False)


@pytest.mark.usefixtures("engine_program")
@pytest.mark.parametrize(("day", "stopped"), FORMS)
def test_invoices_and_statement_of_an_order_and_a_private_trade_equal_a_calculation(tmp_path, day, stopped):
    (data := tmp_path / "homes.csv").write_text(day.meter_file())
    tariffs = {name: tmp_path / f"{name}.yaml" for name in ("north", "east")}
    for file, prices in zip(tariffs.values(), (NORTH, EAST), strict=True):
        file.write_text(one_market.tariff_text(prices))
    coordination = "second-order" if stopped else "admm"
    with (
        running_consortium(tmp_path / "m", data, tariffs, coordination) as market,
        running_chromium() as chromium,
    ):
        together, wait = market.together, market.wait

        def live_until(until_s, only=None):
            """Let time pass; the clock jumps first and the markets catch up, which needs few blocks."""
            wait(together.clock.wait_until(until_s))
            wait(together.run_until(until_s, only=only))

        wait(give_money(together.markets[1], HOME, 10 * 10**9))
        wait(together.run_until(at(15, days=-1)))  # the meters get their certificates of existence
        live_until(at(ORDER_HOUR - 1))
        if stopped:
            processes.stop([NetworkFolder.open(market.network).node(stopped)])

        seller, buyer = (signed_in(chromium, url, "family", PHONE) for url in market.urls.values())
        order(seller, "sell", day.order_kwh, ORDER_ASK)
        order(buyer, "buy", day.order_kwh, ORDER_ASK + EAST.fee)
        agree_in_private(buyer, seller, day.private_kwh)
        for page in (buyer, seller):
            page.locator("#stage[data-stage=held]").wait_for()

        wait(together.run_until(at(PRIVATE_HOUR + 1)))
        for page in (buyer, seller):
            page.locator("#stage[data-stage=paid]").wait_for()
            wait_for(partial(is_left_out, page), "both sides have declared the trade")
            assert "Traded in full" in text_of(page, "/market/trades")
        north, east = (signed_in(chromium, url, "staff", DESKTOP) for url in market.urls.values())
        if coordination == "admm":
            require_planned_on_ledger(north)

        live_until(at(24))
        for days in (1, 2):  # July has no data, so only its mornings are lived
            live_until(at(8, days), only=lambda event: event.duty in (Duty.BILL, Duty.INVOICES))
        for page in (buyer, seller):
            page.goto("/money/day/2024-06-30")
            assert "your meter, signed" in page.locator("#billed").text_content()
        assert (invoice_cents(buyer), invoice_cents(seller)) == day.invoices()
        wait_for(lambda: ("escrow", "energy") in statement_cents(north, "east"), "the hold nodes agree")
        owed = day.statement()
        assert statement_cents(north, "east") == owed
        assert statement_cents(east, "north") == {line: -each for line, each in owed.items()}
        assert balance_cents(north, "east") == balance_cents(east, "north") == abs(sum(owed.values()))
