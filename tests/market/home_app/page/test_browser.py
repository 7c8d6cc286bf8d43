"""The page at home in a real browser."""

from datetime import timedelta

import pytest
from axe_playwright_python.sync_playwright import Axe

from market.home_app.page.server import serving_page
from market.home_app.page.settings import PageSettings
from market.home_app.page.status import SessionDay
from market.households.household import Household
from market.transactive.participant import Standing
from tests.market.home_app.page.family import DAY, Family
from tests.market.portal.browsers import DESKTOP, PHONE, running_chromium

pytestmark = pytest.mark.long


@pytest.fixture(scope="module")
def chromium():
    with running_chromium() as browser:
        yield browser


def troubled():
    family = Family().lived()
    family.report(
        dry_run=True,
        faults=[f"sensor.{'inverter_' * 6}power: Home Assistant has no such entity"],
        sessions=[SessionDay(day=DAY + timedelta(days=1), standing=Standing.TOO_FEW)],
    )
    return family


def opened(chromium, **screen):
    context = chromium.new_context(**screen)
    context.set_default_timeout(300_000)  # ms; for a machine that is ten times slower
    return context.new_page()


@pytest.mark.parametrize(
    ("family", "screen"),
    [
        (troubled, {**PHONE, "locale": "de", "color_scheme": "light"}),
        (troubled, {**DESKTOP, "color_scheme": "dark"}),
        (lambda: Family(Household(home="ours", meter="ours")), PHONE),
    ],
    ids=["phone", "desktop", "new"],
)
def test_no_page_has_a_barrier_or_is_too_wide(chromium, tmp_path, family, screen):
    def check():
        found = Axe().run(page)
        assert found.violations_count == 0, found.generate_report()
        assert page.evaluate("document.documentElement.scrollWidth") == screen["viewport"]["width"]

    settings = PageSettings(listen="127.0.0.1:0")
    with serving_page(family().source, settings, tmp_path) as served, opened(chromium, **screen) as page:
        page.goto(served.url)
        check()
        page.locator("[name=code]").fill((tmp_path / "page-code").read_text().strip())
        page.keyboard.press("Enter")
        page.locator("details.numbers summary").click()
        check()


def test_the_page_renews_itself_keeps_what_is_typed_and_says_when_the_agent_is_gone(chromium, tmp_path):
    family = Family().lived()
    with opened(chromium, **PHONE) as page:
        page.clock.install()
        with serving_page(family.source, PageSettings(listen="127.0.0.1:0"), tmp_path) as served:
            page.goto(served.link)
            page.get_by_label("More kWh").fill("12")
            family.report(dry_run=True)
            page.clock.fast_forward(30_000)
            page.get_by_role("heading", name="Dry run").wait_for()
            with page.expect_navigation():
                page.get_by_role("button", name="Charge now").click()
            assert family.household.car_wish.need_wh == 3_500 + 12_000
        page.clock.fast_forward(30_000)
        page.get_by_text("has lost its connection").wait_for()
