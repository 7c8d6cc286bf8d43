# ruff: noqa: F811 - fixtures of other files
"""The portal in a real browser."""

import re

import pytest

from market.portal.trading.replies import Waiting
from tests.market.portal.browser_pages import address, chromium, news, open_page  # noqa: F401 - fixtures
from tests.market.portal.browsers import PHONE
from tests.market.portal.conftest import PASSWORD


@pytest.mark.long
def test_on_a_phone_today_follows_the_market_and_a_finger_reads_its_curves(chromium, address, news):
    page = open_page(chromium, address, **PHONE)
    assert page.evaluate("document.documentElement.scrollWidth") == 390
    reading = page.locator(".reading:visible")
    page.locator("#ahead .chart").tap()
    assert "Price" in reading.text_content(), "the reading stays after the finger is lifted"
    page.locator("#energy .chart").tap()
    assert "Home" in reading.text_content()
    with page.expect_response("**/today") as renewed:
        news.set()
    assert renewed.value.request.header_value("Cache-Control") == "no-cache"
    assert page.complaints == []


@pytest.mark.long
@pytest.mark.parametrize("locale", ["en-GB", "de-DE"])
def test_on_a_phone_the_three_answers_are_visible_without_scrolling(chromium, address, locale, monkeypatch):
    """They even stay visible below a waiting neighbour."""
    waits = [Waiting("A neighbour is waiting", "Reply before noon", "/market/trades")]
    monkeypatch.setattr("market.portal.open_decisions._waiting_for", lambda _home: waits)
    state = open_page(chromium, address, **PHONE).context.storage_state()
    page = chromium.new_context(**PHONE | {"locale": locale}, storage_state=state).new_page()
    page.goto(f"{address}/today")
    notice, menu = page.locator(".waits").bounding_box(), page.locator("nav").bounding_box()
    answers = {"#price-now": r"\d\d[.,]\d ct", "#advice": "appliances|Geräte", "#month-gain": r"\d[.,]\d\d"}
    for name, words in answers.items():
        box = page.locator(name).bounding_box()
        assert notice["y"] < box["y"] < box["y"] + box["height"] <= menu["y"], name
        assert re.search(words, page.inner_text(name)), name
        assert page.locator(name).evaluate("card => card.scrollWidth <= card.clientWidth"), name
    assert page.locator("nav .badge").is_visible()
    assert page.evaluate("[scrollY, document.documentElement.scrollWidth]") == [0, 390]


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
