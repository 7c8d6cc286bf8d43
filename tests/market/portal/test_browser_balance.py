"""A new family in a real browser, from the question about the live balance to its battery's response."""

import time

import pytest
from axe_playwright_python.sync_playwright import Axe

from market.agents.agent import Agent
from market.households.consent import ON_JOINING
from market.users.user_accounts import Role
from tests.market.portal.browsers import PHONE, running_chromium, running_portal
from tests.market.portal.conftest import PASSWORD
from tests.market.portal.living import living_town

pytestmark = pytest.mark.long

NEW_HOME = "home0002"
QUESTION = "May your battery and car follow the live balance?"


@pytest.fixture
def ticks(monkeypatch):
    """Collect the new home's telemetry, report and signal each time that its agent steers."""
    found, steer = [], Agent.steer

    def watched(agent, at_s, signal=None, **options):
        if agent.household.home == NEW_HOME and agent.telemetry is not None:
            found.append((agent.telemetry, agent.report, signal))
        steer(agent, at_s, signal, **options)

    monkeypatch.setattr(Agent, "steer", watched)
    return found


def test_a_new_family_agrees_and_its_battery_stores_the_neighbours_surplus(tmp_path, ticks):
    with (
        living_town(tmp_path) as (portal, go_on),
        running_chromium() as chromium,
        running_portal(portal, lambda: 0) as address,
    ):
        portal.records.change_household(NEW_HOME, consents=ON_JOINING)  # the example's homes have all agreed
        # Without devices of its own, the neighbour with the solar panels has a surplus at noon.
        portal.records.change_household("home0001", battery=None, car=None, heat_pump=None)
        page = chromium.new_page(**PHONE, base_url=address)
        page.set_default_timeout(60_000)
        page.goto(f"/welcome/{portal.accounts.invite(Role.HOME, NEW_HOME, now_s=int(time.time()))}")
        page.get_by_label("Name").fill("ann")
        page.get_by_label("Password").fill(PASSWORD)
        page.get_by_role("button", name="Go on").click()
        page.wait_for_url("**/today")
        assert QUESTION not in page.content()

        page.goto("/home/devices")
        page.get_by_text("Add a battery").click()
        page.locator("#battery").get_by_role("button", name="Save").click()
        page.get_by_role("heading", name=QUESTION).wait_for()
        found = Axe().run(page)
        assert found.violations_count == 0, found.generate_report()
        assert page.evaluate("document.documentElement.scrollWidth") == 390

        ticks.clear()
        go_on(1)
        assert {report for _, report, _ in ticks} == {None}, "nothing is reported before the family agrees"

        page.goto("/today")
        page.get_by_role("link", name=QUESTION).click()
        page.get_by_role("button", name="I agree").click()
        page.get_by_text("You have agreed").wait_for()
        ticks.clear()
        go_on(2)
        # A report says what the home would draw by its own plan, so the rest is its response.
        responses = [
            (seen, signal) for seen, report, signal in ticks if signal and seen.grid_w > report.draw_w + 100
        ]
        assert responses, ticks
        first, signal = responses[0]
        assert signal.share > 0
        assert first.battery_w > 100

        page.goto("/today")
        assert QUESTION not in page.content()
        assert page.request.get("/today.json").json()["battery"]["stored_wh"] > first.stored_wh
