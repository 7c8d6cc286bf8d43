import asyncio
import gc
import re
import shutil
import socket
from concurrent.futures import ThreadPoolExecutor
from contextlib import AsyncExitStack, contextmanager
from dataclasses import replace
from functools import partial
from unittest.mock import patch

import pytest
from werkzeug.security import generate_password_hash

from market.endpoint import Endpoint
from market.portal.app import create_app
from market.portal.context import Portal
from market.read_model.views import Views
from market.service.views import open_views
from market.simulation.replay.run import replay
from market.simulation.replay.town import open_town
from market.storage.clock import ReplayClock
from market.storage.folder import Town
from market.storage.ledger import running_ledger
from market.users.user_accounts import Accounts, Role
from tests.market.simulation.replay.days import write_days

PASSWORD = "three plain words"
QUICK_HASH = partial(generate_password_hash, method="scrypt:256:8:1")
"""For tests that only need somebody signed in: the real cost is a tenth of a second at each use."""


def patient_portal():
    """Let the portal wait for a ledger on a slow machine."""
    return patch("market.portal.signing.TIMEOUT_S", 30.0)


def hidden_fields(answer):
    """Return what a page's form sends back unseen."""
    return dict(re.findall(r'type="hidden" name="(\w+)" value="([^"]*)"', answer.text))


def copy_of(town, folder):
    """Return a town that a test may change."""
    gc.collect()  # a forgotten connection would delete its database's log in the middle of the copy
    return Town(shutil.copytree(town.path, folder / "town"))


@contextmanager
def with_ledger(portal):
    """Give the portal a running ledger, at the market's time; Playwright needs this thread's event loop."""
    running, stack = running_ledger(portal.town, ReplayClock(int(portal.now_s()))), AsyncExitStack()
    with ThreadPoolExecutor(1) as thread, patient_portal():
        runner = asyncio.Runner()
        endpoint = thread.submit(runner.run, stack.enter_async_context(running)).result()
        try:
            yield replace(portal, ledger=lambda: endpoint)
        finally:
            thread.submit(runner.run, stack.aclose()).result()
            thread.submit(runner.close).result()


def billed_town(folder):
    """Return a town whose first day was planned and billed by the market's own service."""
    data = write_days(folder / "data", days=10)
    replayed = open_town(folder / "town", data, days=1, tariff=str(data / "tariff.yaml"), most_homes=10)
    with ThreadPoolExecutor(1) as thread:  # Playwright may have this thread's event loop
        thread.submit(asyncio.run, replay(replayed, speed=0, on_duty=lambda *_: None)).result()
    return replayed.town


@pytest.fixture(scope="package")
def made_town(tmp_path_factory):
    return billed_town(tmp_path_factory.mktemp("made"))


@pytest.fixture(scope="module")
def town(made_town, tmp_path_factory):
    """Each file gets its own copy, because some tests add homes, and CI may begin with any file."""
    return copy_of(made_town, tmp_path_factory.mktemp("copy"))


@pytest.fixture
def portal(town, tmp_path, monkeypatch):
    """The town's portal, with accounts of its own; its ledger is away."""
    monkeypatch.setattr("market.portal.signing.TIMEOUT_S", 0.2)
    records, views = town.records(), open_views(town)
    accounts = Accounts(f"sqlite:///{tmp_path / 'accounts.db'}")
    away = socket.socket()  # bound, and not listening: no other program can answer there
    away.bind(("127.0.0.1", 0))
    address = f"127.0.0.1:{away.getsockname()[1]}"
    yield Portal(
        town=town,
        records=records,
        views=Views(views),
        accounts=accounts,
        now_s=lambda: records.last_entry().at_s,
        ledger=lambda: Endpoint([address], (town.ledger().tls_path / "tls-ca.pem").read_bytes()),
    )
    for each in (records, views, accounts, away):
        each.close()


@pytest.fixture
def app(portal):
    return create_app(portal)


@pytest.fixture
def browser(app):
    """A browser in which nobody is signed in."""
    return app.test_client()


@pytest.fixture
def sign_in(app, portal):
    """Return a function that gives a browser in which somebody of a home is signed in."""

    def sign_in(home, role=Role.HOME):
        name = f"{role}@{home}"
        with patch("market.users.user_accounts.generate_password_hash", QUICK_HASH):
            portal.accounts.accept(portal.accounts.invite(role, home, now_s=0), name, PASSWORD, now_s=0)
        browser = app.test_client()
        assert browser.post("/sign-in", data={"name": name, "password": PASSWORD}).status_code == 303
        return browser

    return sign_in
