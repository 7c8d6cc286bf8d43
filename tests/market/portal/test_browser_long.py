"""More of the portal in a real browser: accessibility, passkeys, and all sizes."""

import pytest
from axe_playwright_python.sync_playwright import Axe

from tests.market.portal.browser_pages import address, chromium, news, open_page  # noqa: F401 - fixtures
from tests.market.portal.browsers import DESKTOP, PHONE
from tests.market.portal.conftest import PASSWORD

pytestmark = pytest.mark.long

PAGES = [
    "/today",
    "/today?period=week",
    "/market",
    "/market?period=month",
    "/market/book",
    "/market/community",
    "/market/private",
    "/market/trades",
    "/money",
    "/money?period=week",
    "/money/savings",
    "/money/account",
    "/money/month/2024-06",
    "/money/day/2024-06-09",
    "/history",
    "/home/devices",
    "/home/appliances",
    "/home/meter",
    "/account/notices",
    "/home",
    "/home/erasure",
    "/account",
    "/account/codes",
    "/nothing",
    "/sign-in",
]


@pytest.mark.parametrize(
    ("scheme", "screen"),
    [
        pytest.param("light", PHONE, id="light-phone"),
        pytest.param("dark", DESKTOP, id="dark-desktop"),
        pytest.param("dark", PHONE, id="dark-phone"),
        pytest.param("light", DESKTOP, id="light-desktop"),
    ],
)
def test_no_page_has_a_barrier_or_is_too_wide(chromium, address, screen, scheme):  # noqa: F811
    page = open_page(chromium, address, **screen, color_scheme=scheme)
    for path in PAGES:
        page.goto(address + path)
        found = Axe().run(page)
        assert found.violations_count == 0, f"{path}: {found.generate_report()}"
        assert page.evaluate("document.documentElement.scrollWidth") == screen["viewport"]["width"]


def test_a_passkey_signs_in_without_a_password(chromium, address):  # noqa: F811
    page = open_page(chromium, address, **PHONE)

    def press(button):
        with page.expect_navigation():  # which waits for the next page's scripts
            page.get_by_role("button", name=button).click()

    device = page.context.new_cdp_session(page)
    device.send("WebAuthn.enable")
    finger = {
        "protocol": "ctap2",
        "transport": "internal",
        "hasResidentKey": True,
        "hasUserVerification": True,
        "isUserVerified": True,
    }
    device.send("WebAuthn.addVirtualAuthenticator", {"options": finger})
    page.goto(f"{address}/account")
    page.get_by_label("Your password").first.fill("a guess")
    page.get_by_role("button", name="Add this device").click()
    page.get_by_text("The password is wrong").wait_for()
    page.get_by_label("Your password").first.fill(PASSWORD)
    page.get_by_role("button", name="Add this device").click()
    page.locator("summary").wait_for()
    page.wait_for_load_state()
    press("On this device")
    page.get_by_role("button", name="Sign in with a passkey").click()
    page.get_by_text("See the bill").wait_for()
    page.goto(f"{address}/account")
    page.locator("summary").click()
    page.get_by_label("Your password").first.fill(PASSWORD)
    press("Remove")
    press("On this device")
    page.get_by_role("button", name="Sign in with a passkey").click()
    page.get_by_text("That did not work").wait_for()


def test_a_finger_reads_a_chart_without_a_table(chromium, address):  # noqa: F811
    page = open_page(chromium, address, **PHONE)
    page.goto(f"{address}/money/day/2024-06-09")
    page.locator(".chart[data-values]").first.tap()
    assert "kWh" in page.locator(".reading:visible").text_content()
    assert page.complaints == []


def test_a_page_says_that_it_has_no_connection_and_catches_up_afterwards(chromium, address):  # noqa: F811
    page = open_page(chromium, address, **PHONE)
    page.add_init_script("Math.random = () => 0")  # the first page to try again
    page.route("**/live", lambda route: route.fulfill(status=502))
    page.reload()
    page.get_by_text("has lost its connection").wait_for()
    with page.expect_response("**/today"):
        page.unroute("**/live")
    page.get_by_text("has lost its connection").wait_for(state="hidden")


def test_an_open_page_whose_session_has_ended_asks_to_sign_in(chromium, address):  # noqa: F811
    page = open_page(chromium, address, **PHONE)
    page.add_init_script("Math.random = () => 0")
    page.route("**/live", lambda route: route.abort())
    page.reload()
    page.context.clear_cookies()
    page.unroute("**/live")
    page.get_by_role("button", name="Sign in with a passkey").wait_for()


def test_pages_can_be_read_without_scripts(chromium, address):  # noqa: F811
    page = open_page(chromium, address, **PHONE, java_script_enabled=False)
    page.get_by_text("The day in numbers").click()
    assert page.locator("#hours tbody tr").count() == 24
    page.get_by_role("link", name="Week").click()
    page.get_by_text("The days in numbers").click()
    assert page.locator("#days tbody tr:visible").count() == 7
