"""Locust users of a portal.

In a rehearsal they are all its families and staff. Otherwise they share one account and only read pages,
which changes nothing; the default options match `make serve`.
"""

import os
import random
from argparse import ArgumentParser

import requests
from locust import events, task
from locust.env import Environment

from loadtest.generator.browser import new_browser, read_page
from loadtest.generator.measured_user import MeasuredUser
from loadtest.generator.visits import visits_of
from loadtest.generator.workers import abort
from loadtest.testbed.community import TIMEOUT_S

PAGES = {"/today": 8, "/market": 1, "/money": 1}
"""The pages of a single account, and their weights."""

cookies = requests.cookies.RequestsCookieJar()
"""Without a rehearsal, all visitors share one session, as the portal limits an address's sign-ins."""


class Visitor(MeasuredUser):
    """A person who mostly reads the Today page."""

    def prepare(self) -> None:
        """Read the rehearsal's accounts, if there is one, and create this user's own HTTP session."""
        self.visits = visits_of(self.environment)
        self.browser = _browser()

    @task
    def visit(self) -> None:
        """Make one visit."""
        if self.visits:
            self.visits.visit(self)
        else:
            [path] = random.choices(list(PAGES), list(PAGES.values()))
            read_page(self, self.browser, self.environment.parsed_options.portal, path)


def _browser() -> requests.Session:
    browser = new_browser()
    browser.cookies = cookies
    browser.headers["Cache-Control"] = "no-cache"  # all visit one home, whose page would always be cached
    return browser


def _add_options(parser: ArgumentParser) -> None:
    parser.add_argument(
        "--portal", default="http://localhost:8470", help="URL of the portal. Default: http://localhost:8470."
    )
    parser.add_argument(
        "--account",
        default="anna",
        help="Portal account of a home, without a second factor; WATTLOOM_PORTAL_PASSWORD holds its "
        "password. Default: anna.",
    )


def _sign_in(environment: Environment, **_: object) -> None:
    options = environment.parsed_options
    assert options is not None
    if options.rehearsal:
        return
    form = {
        "name": options.account,
        "password": os.environ.get("WATTLOOM_PORTAL_PASSWORD", "three plain words"),
    }
    try:
        _browser().post(f"{options.portal}/sign-in", form, timeout=TIMEOUT_S).raise_for_status()
    except requests.RequestException as error:
        abort(environment, f"cannot sign in; check --portal, --account and WATTLOOM_PORTAL_PASSWORD: {error}")


events.init_command_line_parser.add_listener(_add_options)
events.test_start.add_listener(_sign_in)
