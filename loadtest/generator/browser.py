"""HTTP helpers with which Locust users read the portal's pages."""

import requests

from loadtest.generator.measured_user import MeasuredUser
from loadtest.testbed.community import TIMEOUT_S


def new_browser() -> requests.Session:
    """Return a browser with a connection of its own."""
    browser = requests.Session()
    browser.trust_env = False  # a proxy would be measured, too
    return browser


def read_page(user: MeasuredUser, browser: requests.Session, portal: str, path: str) -> int:
    """Request a page, time and check the response, and return its size in bytes."""
    get, url = browser.get, portal + path
    with user.measure("GET", path, lambda: get(url, allow_redirects=False, timeout=TIMEOUT_S)) as page:
        assert page.status_code == 200, f"the portal answers {page.status_code}"
        assert b"</main>" in page.content, "the page is cut off"
    return len(page.content)
