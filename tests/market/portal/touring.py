"""Follows the demo's tour in a browser, and checks what its stops show."""

import re
import time
from contextlib import closing
from datetime import date
from html import unescape

from market.commands.market.example import PASSWORD
from market.storage.agenda import INCOMPLETE
from market.storage.folder import Town
from tests.market.portal.browsers import DESKTOP, STILL, running_chromium
from tests.market.portal.visitor import signed_in
from tests.network.waiting import TIMEOUT_S, wait_for

STEPS = ["home", "devices", "admm", "auction", "escrow", "meter", "invoices", "ledger", "load-test"]


def follow_tour(url, check_stop=lambda *_: None):
    """Press every button of the tour in a browser, and then "Preview"; return the names of the steps."""
    with running_chromium() as browser:
        page = browser.new_context(**DESKTOP, **STILL).new_page()
        page.set_default_timeout(1_000 * TIMEOUT_S)
        page.goto(url)
        assert PASSWORD in page.inner_text("#sign-ins")
        assert "2026" in page.inner_text("#clock")
        assert "wattloom loadtest run" in page.inner_text(".tour > li:last-child")
        figures = page.request.get(f"{url}/demo.json").json()
        assert page.locator("#street .houses li").count() == len(figures["neighbourhood"]["homes"]) > 1
        assert page.locator(".validators li").count() == (4 if figures["other_portal"] else 1)
        assert page.locator(".blocks li").count() == 4
        steps = figures["steps"]
        for link in (link for step in steps for link in step["links"]):
            with page.expect_navigation() as opened:
                page.locator(".tour").get_by_text(link["label"], exact=True).click()
            assert opened.value.status == 200
            assert page.url == url + link["path"]
            if link["is_cooled"]:
                assert re.search(r"\d\d\.\d °C", page.inner_text(".devices .cool"))
            if link["path"] == "/console/escrow#existence":
                page.locator("#existence").get_by_text("leads to the root").wait_for()
            if link["path"] == "/office/invoices":
                page.get_by_role("button", name="Preview").click()
                preview = page.inner_text("#preview")
                assert "up to May 2026" in preview, preview
                assert "No invoice is due." in preview, preview
            check_stop(link["label"], page)
            assert re.search(
                r"Jun, \d\d:\d\d Demo, 60\N{MULTIPLICATION SIGN}", page.inner_text("#demo-banner")
            )
            with page.expect_navigation():
                page.get_by_title("Back to the tour").click()
        page.locator("#admm").get_by_role("button").click()
        move_slider(page)
        [auction] = (step["links"] for step in steps if step["name"] == "auction")
        assert auction[-1]["path"] == "/market", (
            "an order leads on to Your trades, and would skip later stops"
        )
        if not figures["other_portal"]:
            take_slow_next_step(page, auction[0]["path"])
    return [step["name"] for step in steps]


def move_slider(page):
    """Go to a session's first iteration by keyboard."""
    page.wait_for_url(re.compile("/console/session"))  # only then has its script run
    page.get_by_role("slider").press("Home")
    assert page.locator("#prices h2:visible").all_inner_texts() == ["Prices after iteration 1"]
    assert page.url.endswith("&iteration=1")


def take_slow_next_step(page, path):
    """Press "Next step" in the console, which updates itself as the family before the next page arrives."""
    held = []
    page.route(re.compile("/demo/open"), lambda route: held.append(route))
    with page.expect_response(lambda answer: answer.status == 404):
        page.get_by_role("button", name="Next step").click(no_wait_after=True)
        wait_for(lambda: page.context.cookies() and held, "the form is sent")  # a call delivers events
        signed_in_as_family = held[0].fetch(max_redirects=0)
    time.sleep(0.5)  # a reload would have begun by now
    with page.expect_navigation():
        held[0].fulfill(response=signed_in_as_family)
    assert page.url.endswith(path)


def check_past(url, family_name, *, homes, past_days):
    """Check that each stop of one utility's tour has something to show."""
    family, staff = (signed_in(url, name, PASSWORD) for name in (family_name, "staff"))
    for day in (date.fromordinal(date(2026, 6, 1).toordinal() - back) for back in range(past_days)):
        assert family(f"/money/day/{day}.json")["quality"] == "signed"
    [epoch] = (each for each in family("/home/meter.json")["existence"]["epochs"] if each["is_running"])
    assert epoch["state"] == "published"
    assert any(each["bids"] or each["asks"] for each in family("/market/book.json")["books"])
    assert staff("/console/escrow.json")["paid"]["amount_nano"] > 0

    def finished_session():
        found = staff("/console/session.json")
        return None if found["is_running"] else found

    session = wait_for(finished_session, "the session ends")
    assert not session["terms"]["is_off_ledger"]
    assert len({each["height"] for each in session["iterations"]}) > 1

    invoices = {each["number"]: each for each in staff("/office/invoices.json")["listed"]}
    assert len({each["home"] for each in invoices.values()}) == homes
    [payment] = staff("/office/bank/movements.json")["lines"]
    [(number, cents)] = payment["shares"].items()
    assert payment["name"] == invoices[int(number)]["name"]
    assert cents == invoices[int(number)]["due_cents"]
    listed = staff("/office/invoices.json")
    assert (listed["payments"][number]["state"], listed["last_run"]["notes"]) == ("paid", [])
    assert invoices[int(number)]["printed"].startswith("INV-2026-")
    assert not [each for each in listed["last_run"]["warnings"] if "logo" in each]


def skip_to(visit, duty):
    """Press the banner's button if it skips to a session or bill, as `duty` says, and wait for the end."""
    if button := re.search(f'formaction="([^"]+)">Skip to the next {duty}', visit("/demo/banner")):
        visit(unescape(button[1]), pressed="yes")
        wait_for(lambda: time.sleep(0.5) or "Skipping" not in visit("/demo/banner"), "the skip ends")


def skip_to_own_bill(visit):
    """Press the banner's button for the bill of the visitor's trade; return the last billed day."""
    button = re.search('formaction="([^"]+)">Skip to my trade', visit("/demo/banner"))
    assert "Your bill opens then" in visit(unescape(button[1]), pressed="yes")
    wait_for(lambda: time.sleep(0.5) or "Skipping" not in visit("/demo/banner"), "the skip ends")
    return visit("/today.json")["saving"]["day"]


def incomplete_duties(folder):
    with closing(Town(folder).records()) as records:
        return [entry.note for entry in records.entries(INCOMPLETE)]
