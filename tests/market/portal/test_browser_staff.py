# ruff: noqa: F811 - fixtures of other files
"""Staff in a real browser: single sign-on, permissions, a second person, and the console's accessibility."""

from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import pytest
from axe_playwright_python.sync_playwright import Axe

from market.users.permissions import Permission
from market.users.user_accounts import Role
from tests.market.portal.bank_office import open_office, overpay, require_approval
from tests.market.portal.browser_pages import chromium  # noqa: F401 - fixture
from tests.market.portal.browsers import DESKTOP, PHONE, running_portal
from tests.market.portal.conftest import PASSWORD, QUICK_HASH
from tests.market.portal.providers import add_settings, running_keycloak, running_provider, use_provider
from tests.market.portal.support import signed_in
from wattloom.ports import free_address

pytestmark = pytest.mark.long

OF_OFFICE = ("readings", "changes", "invoices", "bank", "tariff", "users", "tokens", "homes/ann")
MORE_OF_OFFICE = ("approvals", "bank-files", "accounts", "import", "new-home", "invitations", "community")
PAGES = [
    "/console",
    "/homes",
    *(f"/office/{each}" for each in OF_OFFICE),
    "/office/users/permissions?user=carl",
]
MORE_PAGES = [f"/office/{each}" for each in (*MORE_OF_OFFICE, "homes/ann/invoices", "reminders", "meters")]
MORE_PAGES += [f"/console/{each}" for each in ("explorer", "blocks", "network", "members", "grid", "savings")]


@pytest.fixture
def stack():
    with ExitStack() as made:
        yield made


@pytest.fixture
def office(stack, tmp_path, monkeypatch):
    """A market in which ann has overpaid 50 euros, and refunds above 20 need a second person."""
    monkeypatch.setattr("market.users.user_accounts.generate_password_hash", QUICK_HASH)
    made = open_office(stack, tmp_path, monkeypatch)
    made.carl = signed_in(made.app, made.portal, Role.STAFF, name="carl")
    in_thread(overpay, made.carl, 5_000)
    require_approval(made.town, above=20)
    return made


def in_thread(work, *arguments, **options):
    with ThreadPoolExecutor(1) as thread:  # Playwright has this thread's event loop
        return thread.submit(work, *arguments, **options).result()


def new_page(stack, chromium, url, **screen):
    context = stack.enter_context(chromium.new_context(**screen))
    context.set_default_timeout(300_000)  # ms; for a machine that is ten times slower
    page = context.new_page()
    page.goto(url)
    return page


def press(page, name, role="button"):
    with page.expect_navigation():
        page.get_by_role(role, name=name, exact=True).click()


def test_a_clerk_without_the_right_to_pay_is_refused_and_a_second_account_approves_a_refund(
    stack, chromium, office, tmp_path
):
    provider = stack.enter_context(running_provider(tmp_path))
    provider.set_users(bea={"groups": ["billing"]}, finn={"groups": ["finance"]}, fay={"groups": ["finance"]})
    use_provider(office.town, provider.issuer)
    address = stack.enter_context(running_portal(office.portal, lambda: 0))

    def sign_on(name, path):
        page = new_page(stack, chromium, address + path, **DESKTOP)
        press(page, "Sign in with your company account", "link")
        page.locator("[name=login]").fill(name)
        page.locator("[name=password]").fill("any")
        press(page, "Sign-in")
        press(page, "Continue")
        return page

    bea = sign_on("bea", "/office/bank")
    assert "This needs the permission Payments." in bea.inner_text("main")
    bea.goto(f"{address}/office/invoices")
    assert (bea.inner_text("h1"), bea.get_by_role("link", name="Bank").count()) == ("Invoices", 0)
    assert (
        bea.request.post(f"{address}/office/bank/refund", form={"invoice": 1, "confirmed": 1}).status == 403
    )

    finn = sign_on("finn", "/office/bank")
    finn.locator("#refunds input[type=checkbox]").check()
    press(finn, "Refund")
    press(finn, "Write the bank file")
    assert "A colleague must approve" in finn.inner_text("main")
    assert finn.get_by_role("button", name="Approve").count() == 0
    assert not (file := office.town.invoices / "bank/refund-1.xml").exists()

    fay = sign_on("fay", "/office/approvals")
    with fay.expect_navigation():
        fay.get_by_role("link", name="Refund").click()
    assert fay.inner_text("h1") == "Refund: €50.00"
    press(fay, "Approve and carry out")
    assert b">50.00</InstdAmt>" in file.read_bytes()


def test_an_administrator_signs_in_through_keycloak_and_makes_a_token(stack, chromium, office, tmp_path):
    port = free_address().rpartition(":")[2]
    use_provider(office.town, f"http://127.0.0.1:{port}/realms/utility")
    address = stack.enter_context(running_portal(office.portal, lambda: 0))
    stack.enter_context(running_keycloak(tmp_path, port, portal_url=address))
    page = new_page(stack, chromium, f"{address}/office/bank", **DESKTOP)
    press(page, "Sign in with your company account", "link")
    page.locator("#username").fill("clerk")
    page.locator("#password").fill("pw")
    press(page, "Sign In")
    assert "This needs the permission Payments." in page.inner_text("main")
    assert office.portal.accounts.account("clerk").permissions == ("customers", "billing", "administration")

    page.goto(f"{address}/sign-in/oidc?again=1&next=/office/tokens")
    page.locator("#password").fill("pw")  # it asks again, although it knows this browser
    press(page, "Sign In")
    page.get_by_label("Name").fill("crm")
    page.get_by_role("checkbox", name="Billing").check()
    press(page, "Make the token")
    assert page.inner_text("#secret").startswith("wattloom_")


@pytest.mark.parametrize(
    ("scheme", "screen", "paths"),
    [
        pytest.param("light", PHONE, PAGES, id="light-phone"),
        pytest.param("dark", DESKTOP, PAGES + MORE_PAGES, id="dark-desktop"),
        pytest.param("light", PHONE, MORE_PAGES, id="more-light-phone"),
    ],
)
def test_no_page_of_the_console_has_a_barrier_or_is_too_wide(stack, chromium, office, scheme, screen, paths):
    add_settings(
        office.town, '[legal]\nimprint = "https://example.org/i"\nprivacy = "https://example.org/p"\n'
    )
    request = in_thread(office.carl.post, "/office/bank/refund", data={"invoice": 1, "confirmed": 1}).location
    office.portal.accounts.tokens.issue("carl", "Meter data", [Permission.READINGS], until_s=2**31)
    signed_in(office.app, office.portal, Role.STAFF, name="dora")
    address = stack.enter_context(running_portal(office.portal, lambda: 0))
    page = new_page(stack, chromium, f"{address}/sign-in", **screen, color_scheme=scheme)
    page.get_by_label("Name").fill("dora")
    page.get_by_label("Password").fill(PASSWORD)
    press(page, "Sign in")
    faults = {}
    for path in (*paths, request):
        assert page.goto(address + path).status == 200, path
        if (found := Axe().run(page)).violations_count:
            faults[path] = found.generate_report()
        elif (width := page.evaluate("document.documentElement.scrollWidth")) != screen["viewport"]["width"]:
            faults[path] = f"is {width} pixels wide"
    assert not faults, "\n".join(f"{path}: {fault}" for path, fault in faults.items())
