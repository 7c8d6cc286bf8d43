"""A portal with issued invoices, for tests of the bank's pages."""

import asyncio
import io
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from datetime import date
from types import SimpleNamespace

import msgspec
from typer.testing import CliRunner

from market.billing.bank.files import write_bank_files
from market.commands.market.main import app as commands
from market.portal.app import create_app
from market.portal.context import Portal
from market.read_model.views import Views
from market.service.views import open_views
from market.storage.folder import Town
from market.users.user_accounts import Accounts
from tests.market.billing.bank.office import CUSTOMERS, UTILITY, issue, returned, sample_invoice
from tests.market.billing.bank.statements import detail, document, entry, transfer
from tests.market.portal.conftest import PASSWORD, hidden_fields, with_ledger
from tests.market.service.town import FIRST, make_town, opened, start_s

NOW_S = start_s(FIRST) + 3_600
COLLECTED = entry(3_900, detail(2_600, ref="invoice-1"), detail(1_300, ref="invoice-2"), day="2024-05-21")
RETURNED = returned(day="2024-05-24")


async def invoiced(town, folder):
    """Give ann and bob invoices of 26 and 13 euros, of which 20 and 10 are for the ledger."""
    days = {"issued_on": date(2024, 5, 6), "due_on": date(2024, 5, 21), "first": date(2024, 4, 1)}
    sample = msgspec.structs.replace(await sample_invoice(folder), **days)
    for number, (home, *amounts) in enumerate((("ann", 2_600, 2_000), ("bob", 1_300, 1_000)), start=1):
        issue(town.path / "invoices", sample, number, home, *amounts, organisation="town")
    async with opened(town) as market:
        await write_bank_files(town.path / "invoices", market.member("bank"))


def open_office(stack, folder, monkeypatch):
    town = make_town(folder / "town")
    (town.path / "customers.yaml").write_text(UTILITY)
    with ThreadPoolExecutor(1) as thread:  # Playwright may have this thread's event loop
        thread.submit(asyncio.run, invoiced(town, folder)).result()
    databases = (town.records(), open_views(town), Accounts(town.accounts_url))
    records, views, accounts = (stack.enter_context(closing(each)) for each in databases)
    records.put_households((), customers={home: CUSTOMERS[home] for home in ("ann", "bob")})
    portal = stack.enter_context(
        with_ledger(Portal(town, records, Views(views), accounts, lambda: NOW_S, None))
    )
    monkeypatch.setattr("market.commands.market.bank.endpoint_of", lambda _: portal.ledger())
    monkeypatch.setattr(
        "market.commands.market.bank.bank_today", lambda *_: FIRST
    )  # no service has set a day
    monkeypatch.setattr("market.commands.market.approvals.endpoint_of", lambda _: portal.ledger())
    monkeypatch.setattr("market.commands.market.approvals.bank_today", lambda *_: FIRST)
    monkeypatch.setattr("market.commands.market.letters.bank_today", lambda *_: FIRST)
    monkeypatch.setattr("market.office.bank.bank_files.TIMEOUT_S", 30.0)
    return SimpleNamespace(town=town, portal=portal, app=create_app(portal))


def signed_in(office, role, home=""):
    accounts, browser = office.portal.accounts, office.app.test_client()
    accounts.accept(accounts.invite(role, home, now_s=0), role.value, PASSWORD, now_s=0)
    browser.post("/sign-in", data={"name": role.value, "password": PASSWORD})
    return browser


def confirmed(browser, path, **form):
    """Send a form, and confirm its preview; return both pages' text."""
    preview = browser.post(f"/office/bank/{path}", data=form)
    assert preview.status_code == 200, preview.text
    return preview.text, browser.post(
        f"/office/bank/{path}", data=hidden_fields(preview) | {"confirmed": 1}
    ).text


def upload(*entries):
    return io.BytesIO(document(*entries, day="2024-05-31")), "may.xml"


def run(office, command, *arguments):
    with ThreadPoolExecutor(1) as thread:
        words = [command, str(office.town.path), *map(str, arguments)]
        return thread.submit(CliRunner().invoke, commands, words).result()


def overpay(browser, cents, colleague=None):
    """Book the debits of both invoices, and a further transfer for ann's, which makes a refund due."""
    confirmed(browser, "statement", file=upload(COLLECTED, transfer(cents, "thanks", day="2024-05-27")))
    movement = hidden_fields(browser.get("/office/bank"))["movement"]
    confirmed(browser, "assign", movement=movement, invoice="1")
    if colleague:
        [request] = colleague.get("/office/approvals.json").json["requests"]
        colleague.post(f"/office/approvals/{request['number']}", data={"decision": "approved"})


def require_approval(town, *, above):
    file = town.path / "market.toml"
    file.write_text(file.read_text().replace("\n[accounts]", f"\n[accounts]\napproval_above = {above}\n#"))
    town.settings = Town(town.path).settings
