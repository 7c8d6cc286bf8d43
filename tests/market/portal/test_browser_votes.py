"""An administrator proposes and votes in a real browser, with a key that the portal never has."""

import time

import pytest
from axe_playwright_python.sync_playwright import Axe

from market.portal.app import create_app
from market.portal.notices.voters import tell_voters
from market.service.health.checks import town_checks
from market.users.permissions import Permission
from market.users.user_accounts import Role
from tests.market.portal.browser_pages import chromium  # noqa: F401 - a fixture
from tests.market.portal.browsers import PHONE, running_portal
from tests.market.portal.conftest import PASSWORD
from tests.market.portal.console_network import town_on_network
from tests.market.portal.mail_server import mail_server
from tests.market.portal.support import signed_in
from tests.network.waiting import wait_for
from tests.releases.shell import attempt, run
from wattloom.health import State

pytestmark = pytest.mark.long


@pytest.fixture(scope="module")
def valley(engine_program, tmp_path_factory):
    with town_on_network(tmp_path_factory.mktemp("valley")) as (network, portal):
        yield network, portal


def press(page, button, *, then):
    with page.expect_navigation():
        page.get_by_role("button", name=button).click()
    page.get_by_text(then).first.wait_for()
    found = Axe().run(page)
    assert found.violations_count == 0, found.generate_report()
    assert page.evaluate("document.documentElement.scrollWidth") == page.viewport_size["width"]


def state_of(portal, key):
    return next((each.state for each in town_checks(portal.town) if each.key == key), None)


def test_a_waiting_vote_is_a_warning_and_one_email(valley, tmp_path):
    network, portal = valley
    wait_for(lambda: state_of(portal, "ledger.proposals") is State.WARNING, "the check names the proposal")
    app = create_app(portal)
    with mail_server(portal.town, tmp_path) as inbox:
        for _ in range(2):
            tell_voters(app, portal, portal.town.settings.mail, "https://north.example")
    [letter] = inbox
    assert "proposal 1 of east waits for your vote until" in letter["Subject"]
    assert "https://north.example/console/proposals" in letter.get_content()
    run(f"network withdraw {network.path} 1 --as east")
    wait_for(lambda: state_of(portal, "ledger.proposals") is State.OK, "nothing waits any more")


def test_a_clerk_without_the_permission_gets_no_form(valley):
    _, portal = valley
    clerk = signed_in(create_app(portal), portal, Role.STAFF, name="clerk", permissions=[Permission.BILLING])
    assert clerk.get("/console/proposals/new/upgrade").status_code == 403
    assert "Make a proposal" not in clerk.get("/console/proposals").text


def test_a_proposal_goes_from_the_form_to_its_effect(chromium, valley):  # noqa: F811
    network, portal = valley
    attempt(f"network withdraw {network.path} 1 --as east")  # it is still open if this test runs alone
    portal.accounts.accept(portal.accounts.invite(Role.STAFF, "", now_s=0), "Ann", PASSWORD, now_s=0)
    with running_portal(portal, time.monotonic_ns) as address, chromium.new_context(**PHONE) as context:
        context.set_default_timeout(300_000)
        page = context.new_page()
        page.goto(f"{address}/console/proposals")
        page.get_by_label("Name").fill("Ann")
        page.get_by_label("Password").fill(PASSWORD)
        with page.expect_navigation():
            page.get_by_role("button", name="Sign in", exact=True).click()
        press(page, "Make a key in this browser", then="never gives it out")
        run(page.inner_text("#command").removeprefix("wattloom ").replace("NETWORK", str(network.path)))

        page.goto(f"{address}/console/proposals/new/remove_validator")
        page.get_by_label("Validator").select_option("west-1")
        press(page, "Show the effect", then="Only 3 validators would remain")

        page.goto(f"{address}/console/proposals/new/set_issuing_limit")
        page.get_by_label("Member").select_option("south")
        page.get_by_label("Issuing limit").fill("3,500,000.25")
        press(page, "Show the effect", then="south may be liable for up to 3,500,000.25")
        assert '"limit_nano":3500000250000000' in page.inner_text("#arguments")
        signed = page.locator("[name=arguments]")
        shown = signed.input_value()
        signed.evaluate(
            "(field, value) => field.value = value", shown.replace(b"south".hex(), b"north".hex())
        )
        press(page, "Sign as ann", then="has not signed this")
        press(page, "Sign as ann", then="has recorded your signature")

        for name in ("east", "west"):
            run(f"network vote {network.path} 2 --as {name}")
        wait_for(lambda: page.reload() and "2 of the 3" in page.inner_text("#proposal-2"), "both votes count")
        press(page, "Vote for it", then="carried out at once")
        press(page, "Sign as ann", then="carried out")
        page.goto(f"{address}/console/members")
        assert "3,500,000.25" in page.locator("#members tr", has_text="south").inner_text()

        page.goto(f"{address}/console/proposals/new/set_parameters")
        page.get_by_label("earnings are held").fill("2 d")
        press(page, "Show the effect", then="3 d → 2 d")
        run(f"network voting-key {network.path} ann --revoke --as north")
        press(page, "Sign as ann", then="revoked, replaced or expired")
