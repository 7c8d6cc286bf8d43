"""The portal in a real browser."""

import threading
import time

import pytest

from market.portal.people.accounts import Role
from tests.market.portal.browsers import PHONE, running_chromium, running_portal
from tests.market.portal.conftest import PASSWORD


@pytest.fixture(scope="module")
def chromium():
    with running_chromium() as browser:
        yield browser


@pytest.fixture
def news():
    """Once it is set, the portal finds something new whenever it looks."""
    return threading.Event()


@pytest.fixture
def address(chromium, portal, news):
    portal.accounts.accept(portal.accounts.invite(Role.HOME, "home0001", now_s=0), "ann", PASSWORD, now_s=0)
    with running_portal(portal, lambda: time.monotonic_ns() if news.is_set() else 0) as address:
        yield address
        for context in chromium.contexts:
            context.close()


def open_page(chromium, address, **screen):
    """Sign in; whatever the browser complains of fails the test."""
    context = chromium.new_context(**screen)
    context.set_default_timeout(300_000)  # ms; for a machine that is ten times slower
    page = context.new_page()
    page.complaints = []
    page.on("console", lambda message: page.complaints.append(message.text))
    page.on("pageerror", lambda error: page.complaints.append(str(error)))
    page.goto(f"{address}/today")
    page.get_by_label("Name").fill("ann")
    page.get_by_label("Password").fill(PASSWORD)
    page.get_by_role("button", name="Sign in", exact=True).click()
    page.get_by_text("See the bill").wait_for()
    page.wait_for_load_state()  # the text is there before the scripts are
    return page


@pytest.mark.long
def test_on_a_phone_today_follows_the_market_and_a_finger_reads_its_curves(chromium, address, news):
    page = open_page(chromium, address, **PHONE)
    assert page.evaluate("document.documentElement.scrollWidth") == 390
    page.locator(".chart").first.tap()
    assert "Home" in page.locator(".reading").first.text_content()
    with page.expect_response("**/today") as renewed:
        news.set()
    assert renewed.value.request.header_value("Cache-Control") == "no-cache"
    assert page.complaints == []


@pytest.mark.long
def test_an_update_leaves_open_what_the_reader_has_opened(chromium, address, news):
    page = open_page(chromium, address, **PHONE)
    page.get_by_text("The day in numbers").click()
    old = page.locator("#hours").element_handle()
    news.set()
    old.wait_for_element_state("hidden")  # it has left the page
    assert page.evaluate("document.getElementById('hours').closest('details').open")
    assert page.evaluate("document.activeElement.textContent") == "The day in numbers"


@pytest.mark.long
def test_on_a_phone_a_guests_link_is_on_the_screen(chromium, address):
    page = open_page(chromium, address, **PHONE)
    page.goto(f"{address}/account")
    form = page.locator("form", has_text="Invite somebody")
    form.get_by_label("Your password").fill(PASSWORD)
    with page.expect_navigation():
        form.get_by_role("button").click()
    link, menu = page.locator(".copy").bounding_box(), page.locator("nav").bounding_box()
    assert 0 <= link["y"] < link["y"] + link["height"] <= menu["y"]
