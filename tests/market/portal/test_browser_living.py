"""What people do on a phone, in a real browser, beside a market that goes on."""

import pytest
from axe_playwright_python.sync_playwright import Axe

from chaincode.api.records import decode
from market.billing.bills.statement import Statement
from market.users.user_accounts import Role
from tests.market.portal.browsers import PHONE, running_chromium, running_portal
from tests.market.portal.conftest import PASSWORD
from tests.market.portal.living import living_town
from tests.market.portal.mail_server import mail_server

pytestmark = pytest.mark.long


@pytest.fixture(scope="module")
def living(tmp_path_factory):
    with living_town(tmp_path_factory.mktemp("living")) as (portal, go_on):
        go_on(46)
        portal.accounts.accept(
            portal.accounts.invite(Role.HOME, "home0001", now_s=0), "ann", PASSWORD, now_s=0
        )
        yield portal, go_on


@pytest.fixture
def page(living):
    """Today, after signing in; the page on which a test ends has no barrier."""
    with running_chromium() as chromium, running_portal(living[0], lambda: 0) as address:
        page = chromium.new_page(**PHONE, base_url=address)
        page.set_default_timeout(60_000)
        page.goto("/today")
        page.get_by_label("Name").fill("ann")
        page.get_by_label("Password").fill(PASSWORD)
        page.get_by_role("button", name="Sign in", exact=True).click()
        page.get_by_text("What comes next, and why").wait_for()
        yield page
        page.wait_for_load_state()
        found = Axe().run(page)
        assert found.violations_count == 0, found.generate_report()
        assert page.evaluate("document.documentElement.scrollWidth") == 390
        page.close()


def test_a_changed_device_changes_what_today_explains(page, living):
    page.get_by_text("What comes next, and why").click()
    page.get_by_role("link", name="Devices and tariff").click()
    page.get_by_label("Leaves on weekdays").fill("06:00")
    page.get_by_label("Is back by").fill("05:00")
    page.locator("#car").get_by_role("button", name="Save").click()
    page.get_by_text("Saved.").wait_for()
    living[1](1)
    page.get_by_role("link", name="Today").click()
    page.get_by_text("will not have enough by 06:00").wait_for(state="attached")


def test_a_line_of_a_bill_leads_to_its_transaction_and_its_proof(page, living):
    for name in ("Money", "June 2024", "9 Jun", "From your utility"):
        page.get_by_role("link", name=name).first.click()
        page.wait_for_load_state()
    [bill] = living[0].views.bills("town.home0001", 0, 2**40)
    page.get_by_text(bill.billed.tx_id).wait_for()
    with page.expect_download() as download:
        page.get_by_role("link", name="Download the statement").click()
    [kept] = living[0].records.statements(0, 2**40, home="home0001")
    assert decode(download.value.path().read_bytes(), Statement) == kept
    page.get_by_role("link", name="Check this bill").click()
    page.get_by_text("The amount is right.").wait_for()


def test_notices_are_chosen_and_the_address_is_confirmed(page, living, tmp_path):
    with mail_server(living[0].town, tmp_path) as inbox:
        page.goto("/account/notices")
        page.get_by_label("E-mail address").fill("ann@example.org")
        page.get_by_label("An unusual day").check()
        page.get_by_label("Your password, to confirm").fill(PASSWORD)
        page.get_by_role("button", name="Save").click()
        page.get_by_text("Open the link").wait_for()
        page.goto(inbox.link())
        page.get_by_role("button", name="Confirm your address").click()
        page.get_by_text("What is ticked goes to ann@example.org").wait_for()
