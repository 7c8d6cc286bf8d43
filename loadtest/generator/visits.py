"""What families and staff do in a rehearsal's portal. Each visit checks its outcome."""

import random
import re
from argparse import ArgumentParser
from collections.abc import Callable, Iterator, Mapping
from contextlib import AbstractContextManager
from functools import cache, partial
from itertools import cycle
from pathlib import Path
from typing import Any, Final

import requests
from locust import events
from locust.env import Environment

from loadtest.generator.arrivals import LoadError
from loadtest.generator.browser import get_page, new_browser, read_page
from loadtest.generator.measured_user import MeasuredUser
from loadtest.generator.plugin import tally
from loadtest.generator.workers import options_with
from loadtest.testbed.community import TIMEOUT_S
from loadtest.testbed.rehearsal import Login, Rehearsal

BOOKS: Final = "/market/orders.json"
HIDDEN_FIELD: Final = re.compile(r'<input type="hidden" name="(\w+)" value="([^"]*)">')
MARK: Final = 'id="load-tests"'
"""The banner that a portal shows if its ledger was made for load tests."""


class Visits:
    """Gives each visit to the next account, so that no request hits a cache or a rate limit."""

    def __init__(self, rehearsal: Rehearsal) -> None:
        self.rehearsal = rehearsal
        self.plan = rehearsal.load_plan()
        homes = random.sample(self.plan.homes, len(self.plan.homes))  # each worker has an order of its own
        self._homes = cycle(homes)
        self._hosted = cycle(each for each in homes if each.is_hosted)
        self._invoiced = cycle(each for each in homes if each.invoice)
        today, market, money = (partial(self._read, path) for path in ("/today", "/market", "/money"))
        others = (market, self._sign_in, money, self._order, market, self._download, money, self._search)
        mix = [visit for other in others for visit in (today, other)] + [today] * 4
        self._visits: Iterator[Callable[[MeasuredUser], None]] = cycle(mix)

    def visit(self, user: MeasuredUser) -> None:
        """Make the next of twenty visits, twelve of which read the page Today."""
        next(self._visits)(user)

    def _read(self, path: str, user: MeasuredUser) -> None:
        with _browser_of(next(self._homes)) as browser:
            size = read_page(user, browser, self.plan.portal, path)
        tally.received[path] += size

    def _sign_in(self, user: MeasuredUser) -> None:
        """Sign in from a known browser, because the portal allows an address only a few unknown ones."""
        login = next(self._homes)
        form = {"name": login.name, "password": self.plan.password}
        with new_browser() as browser:
            browser.cookies.set("device", login.device)
            with self._post(user, browser, "/sign-in", form) as answer:
                assert answer.status_code == 303, f"the portal answers {answer.status_code}"

    def _download(self, user: MeasuredUser) -> None:
        login = next(self._invoiced)
        path = f"/money/invoice/{login.invoice}.pdf"
        with _browser_of(login) as browser, self._get(user, browser, path, "/money/invoice/N.pdf") as answer:
            assert answer.content.startswith(b"%PDF"), f"the portal answers {answer.status_code}, and no PDF"

    def _search(self, user: MeasuredUser) -> None:
        home = next(self._homes).name
        with (
            _browser_of(self.plan.clerk) as browser,
            self._get(user, browser, f"/homes?q={home}", "/homes?q=HOME") as answer,
        ):
            assert f"Test customer {home}" in answer.text, "the search has not found the home"

    def _order(self, user: MeasuredUser) -> None:
        """Place an order, find it in its book, withdraw it, and check that it has left the book."""
        energy_wh = random.randint(10, 999)  # tells this order from the home's others
        with _browser_of(next(self._hosted)) as browser:
            with self._get(user, browser, BOOKS) as answer:
                books = answer.json()["books"]
                assert books, "the portal lists no order book"
            book = books[-1]  # the earlier ones are of today, on which a new market is closed
            price_nano_per_wh = (book["utility_nano_per_wh"] + book["feed_in_nano_per_wh"]) // 2
            slot_s = book["slot_start_s"]
            form = {"slot": slot_s, "side": "buy", "energy_kwh": energy_wh / 1e3}
            form["price_ct"] = round(price_nano_per_wh / 1e4, 2)
            with self._post(user, browser, "/market/orders", form) as answer:
                assert answer.status_code == 200, f"the portal answers {answer.status_code} to a new order"
            with self._post(
                user, browser, "/market/orders", dict(HIDDEN_FIELD.findall(answer.text))
            ) as answer:
                assert answer.status_code == 303, f"the portal answers {answer.status_code} to a confirmation"
            with self._get(user, browser, BOOKS) as answer:
                placed = [each for each in _own_orders(answer) if each["terms"]["energy_wh"] == energy_wh]
                assert placed, "an accepted order is not in its book"
            withdrawal = {"slot": slot_s, "order": placed[0]["order_id"]}
            with self._post(user, browser, "/market/orders/withdraw", withdrawal) as answer:
                assert answer.status_code == 303, f"the portal answers {answer.status_code} to a withdrawal"
            with self._get(user, browser, BOOKS) as answer:
                assert placed[0] not in _own_orders(answer), "a withdrawn order is still in its book"

    def _get(
        self, user: MeasuredUser, browser: requests.Session, path: str, name: str = ""
    ) -> AbstractContextManager[requests.Response]:
        return user.measure("GET", name or path, lambda: get_page(browser, self.plan.portal + path))

    def _post(
        self, user: MeasuredUser, browser: requests.Session, path: str, form: Mapping[str, Any]
    ) -> AbstractContextManager[requests.Response]:
        url = self.plan.portal + path
        return user.measure(
            "POST", path, lambda: browser.post(url, form, allow_redirects=False, timeout=TIMEOUT_S)
        )


def visits_of(environment: Environment) -> Visits | None:
    """Return the visits that all users of this process share; None without `--rehearsal`."""
    folder = options_with(environment, "rehearsal").rehearsal
    if not folder:
        return None
    visits = _visits(folder)  # it makes no request, or other users would meanwhile build their own
    with new_browser() as browser:
        if MARK not in get_page(browser, f"{visits.plan.portal}/sign-in").text:
            raise LoadError(f"the portal at {visits.plan.portal} is not that of a ledger for load tests")
    return visits


@cache
def _visits(folder: str) -> Visits:
    return Visits(Rehearsal(Path(folder)))


def _browser_of(login: Login) -> requests.Session:
    browser = new_browser()
    browser.cookies.set("session", login.session)
    browser.headers["Accept-Language"] = "en"  # for the decimal point in forms
    browser.headers["Cache-Control"] = "no-cache"  # under full load, a home's next visit comes within seconds
    return browser


def _own_orders(answer: requests.Response) -> list[dict[str, Any]]:
    return [order for book in answer.json()["books"] for order in book["own"]]


def _add_options(parser: ArgumentParser) -> None:
    ours = parser.add_argument_group("Wattloom's rehearsal")  # Locust's page leaves out a group's options
    ours.add_argument("--rehearsal", help="For a worker: this machine's copy of the rehearsal's folder.")


events.init_command_line_parser.add_listener(_add_options)
