"""A market with two customers and a log of changes, and its clerks."""

import re
import time
from contextlib import closing
from dataclasses import replace

import pytest

from market.office.changes.change_log import follow_files
from market.service.schedule import events_of
from market.storage.folder import Town
from market.users.user_accounts import Accounts, Role
from tests.market.portal.conftest import PASSWORD, QUICK_HASH
from tests.market.portal.customer_forms import confirm
from tests.market.service.town import OPENS, make_town

PAGE = "/office/changes"
OLD, NEW, THIRD = "DE89370400440532013000", "AT611904300234573201", "AT483200000012345864"
CUSTOMERS = f"""utility: {{name: Town Power, address: [Main Square 1], iban: {THIRD}, contact: call 555}}
homes:
  ann: {{name: Ann Huber, address: [Weg 1], email: ann@example.org, iban: {OLD}, language: de}}
  bob: {{name: Bob Maier, address: [Weg 2]}}
"""


@pytest.fixture
def town(tmp_path, monkeypatch):
    monkeypatch.setenv("SUDO_USER", "olga")
    monkeypatch.setattr("market.users.user_accounts.generate_password_hash", QUICK_HASH)
    made = make_town(tmp_path / "town")
    (made.path / "customers.yaml").write_text(CUSTOMERS)
    with closing(made.records()) as records:
        records.note(next(iter(events_of(made.settings, OPENS))), "done")
        follow_files(made, records)
    return made


@pytest.fixture
def portal(portal):
    """With the market's own accounts, whose staff count."""
    with closing(Accounts(portal.town.accounts_url)) as accounts:
        yield replace(portal, accounts=accounts)


@pytest.fixture
def staff(app, portal):
    """Return a function that gives the browser of a new member of staff."""

    def staff(name):
        browser, code = app.test_client(), portal.accounts.invite(Role.STAFF, "", now_s=int(time.time()))
        portal.accounts.accept(code, name, PASSWORD, now_s=int(time.time()))
        assert browser.post("/sign-in", data={"name": name, "password": PASSWORD}).status_code == 303
        return browser

    return staff


def change(browser, home, **cells):
    assert confirm(browser, browser.post(f"/office/homes/{home}", data=cells)).status_code == 303


def edit(town, name, old, new):
    text = (town.path / name).read_text()
    assert old in text
    (town.path / name).write_text(text.replace(old, new))


def with_setting(town, line):
    file = town.path / "market.toml"
    file.write_text(f"{line}\n{re.sub(f'(?m)^{line.split()[0]} =.*$', '', file.read_text())}")
    return Town(town.path)


def logged(found):
    """Return the entries of a page or command, the oldest first."""
    return [
        (*each["by"].values(), each["subject"], each["home"], [tuple(it.values()) for it in each["fields"]])
        for each in reversed(found["changes"])
    ]
