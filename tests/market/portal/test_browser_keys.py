"""A home's own key in a real browser, beside a real ledger."""

import pytest
from axe_playwright_python.sync_playwright import Axe

from tests.market.portal.browser_pages import address, chromium, news, open_page  # noqa: F401 - fixtures
from tests.market.portal.browsers import DESKTOP, PHONE
from tests.market.portal.conftest import PASSWORD
from tests.market.portal.key_forms import town  # noqa: F401 - fixtures
from tests.market.portal.order_forms import portal  # noqa: F401 - fixtures

pytestmark = pytest.mark.long

STEAL = """async () => {
  const result = (request) => new Promise((resolve, reject) => {
    request.onsuccess = () => resolve(request.result);
    request.onerror = () => reject(request.error);  // `evaluate` has no timeout, so it would wait for ever
  });
  const database = await result(indexedDB.open("wattloom"));
  const [key] = await result(database.transaction("keys").objectStore("keys").getAll());
  return crypto.subtle.exportKey("pkcs8", key).catch((error) => error.message);
}"""


def press(page, button, *, then):
    """Press a button, and check the page that follows for barriers."""
    with page.expect_navigation():
        page.get_by_role("button", name=button).click()
    page.get_by_text(then).wait_for()
    found = Axe().run(page)
    assert found.violations_count == 0, found.generate_report()
    assert page.evaluate("document.documentElement.scrollWidth") == page.viewport_size["width"]


def test_a_phone_keeps_the_key_signs_with_it_and_another_device_can_only_hand_it_back(chromium, address):  # noqa: F811
    phone = open_page(chromium, address, **PHONE)
    phone.goto(f"{address}/home/keys")
    phone.get_by_label("Your password").fill(PASSWORD)
    press(phone, "Keep the key here", then="This browser signs")
    press(phone, "Confirm", then="This browser keeps it")
    assert "not extractable" in phone.evaluate(STEAL)

    other = open_page(chromium, address, **DESKTOP, color_scheme="dark")
    other.goto(f"{address}/home/keys")
    press(other, "Revoke the key", then="Only the browser that keeps")
    press(other, "Confirm", then="has not signed this")

    press(phone, "Revoke the key", then="This browser signs")
    press(phone, "Confirm", then="Your agent has no valid key")
    phone.goto(f"{address}/market?side=buy")  # from here on, no key on the server can order for the home
    phone.get_by_label("Energy, kWh").fill("0.5")
    phone.get_by_label("Price, ct/kWh").fill("15")
    phone.locator("#ways[aria-busy=false]").wait_for()
    press(phone, "Order", then="This browser signs")
    press(phone, "Place the order", then="Withdraw")
    assert phone.complaints == []

    other.get_by_label("Your password").fill(PASSWORD)
    press(other, "Hand it back", then="Your utility keeps it")


def test_a_home_leaves_and_reads_what_stays(chromium, address):  # noqa: F811
    page = open_page(chromium, address, **PHONE)
    page.goto(f"{address}/home")
    page.get_by_role("link", name="Leave and erase").click()
    page.get_by_label("Type home0001").fill("home0001")
    page.get_by_label("Your password").fill(PASSWORD)
    press(page, "Leave and erase", then="Your accounts are erased")
