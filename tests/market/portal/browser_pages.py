"""Fixtures that serve the portal and open its pages in Chromium."""

import threading
import time

import pytest

from market.users.user_accounts import Role
from tests.market.portal.browsers import running_chromium, running_portal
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
