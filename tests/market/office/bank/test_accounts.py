"""A late move-out after a returned debit, by the clerk's commands on a real ledger.

Ann draws 1 kWh in each hour of five days, at 25 ct and 20 % VAT: 36.00. Then it turns out that she left after
the first day: 7.20.
"""

import asyncio
import csv
import json
from contextlib import AsyncExitStack, asynccontextmanager, closing
from datetime import date, timedelta
from xml.etree import ElementTree

import pytest
from msgspec.structs import replace
from typer.testing import CliRunner

from market.billing.bank.collection import read_accounts
from market.commands.market.main import app
from market.portal.context import Portal
from market.read_model.views import Views
from market.service.duties.opening import prepare
from market.service.hosting import SilentHouses
from market.service.market import Market
from market.service.schedule import events_of
from market.service.views import open_views
from market.storage.agenda import DONE, Duty
from market.storage.clock import ReplayClock
from market.storage.folder import SETTINGS, Town
from market.storage.ledger import running_ledger
from market.users.user_accounts import Accounts, Role
from tests.market.billing.bank.office import CUSTOMERS, UTILITY
from tests.market.billing.bank.statements import detail, document, entry, transfer
from tests.market.office.invoice_runs.support import signed_in
from tests.market.portal.conftest import hidden_fields
from tests.market.service.town import FIRST, HOMES, OPENS, make_town, morning_after, start_s, write_readings
from tests.releases.shell import attempt

pytestmark = pytest.mark.long

DAYS = [FIRST + timedelta(days=each) for each in range(5)]
TARIFF = """
name: Flat
source: Made up for tests.
time_zone: "+01:00"
currency: EUR
vat_percent: 20
valid_from: 2024-01-01
charges:
  - {name: Energy, part: energy, energy_from: utility, cents_per_kwh: 25}
feed_in:
  - {cents_per_kwh: 6}
"""
DEBIT = entry(3_600, detail(ref="invoice-1"), day="2024-07-19")
RETURN = entry(-3_600, detail(ref="invoice-1", reason="AM04"), day="2024-07-22")


class Clerk:
    def __init__(self, market, portal):
        self.market, self.portal, self.town = market, portal, market.town

    async def run(self, command, *words, exit_code=0):
        words = [command, str(self.town.path), *map(str, words)]
        done = await asyncio.to_thread(CliRunner().invoke, app, words)
        assert done.exit_code == exit_code, done.output
        return done

    async def ask(self, *words, **more):
        return json.loads((await self.run(*words, "--json", **more)).stdout)

    async def morning_of(self, day):
        """Let the service do a morning's bills; the commands take their day from its journal."""
        await morning_after(self.market, day - timedelta(days=1))
        [event] = [each for each in events_of(self.market.settings, day) if each.duty is Duty.BILL]
        self.market.records.note(event, DONE, "")

    async def book(self, *entries, **more):
        (file := self.town.path / "statement.xml").write_bytes(document(*entries, **more))
        await self.run("statement", file, "--write")

    async def moves_out_late(self, day=date(2024, 7, 24)):
        await self.run("move", "ann", "--out", FIRST)
        await self.morning_of(day)
        await self.run("invoices", "--write")

    def in_files(self, *kinds):
        files = (file for kind in kinds for file in sorted(self.town.invoices.glob(f"bank/{kind}-*.xml")))
        return [each.text for file in files for each in ElementTree.parse(file).iterfind(".//{*}InstdAmt")]

    async def paid_out_in_all(self):
        """Return all payouts, after one more morning and run."""
        await self.morning_of(date(2024, 8, 1))
        await self.run("invoices", "--write")
        return self.in_files("payouts", "refund")

    async def on_ledger(self):
        return (await read_accounts(self.market.member("bank"), ["town.ann"]))["town.ann"].balance_nano


@asynccontextmanager
async def invoiced(folder, monkeypatch, *, is_new=True):
    town = make_town(folder / "town", [replace(HOMES[0], since=FIRST, until=DAYS[-1])])
    (town.path / "tariff.yaml").write_text(TARIFF)
    (town.path / "customers.yaml").write_text(UTILITY)
    if not is_new:
        (town.path / SETTINGS).write_text(
            (town.path / SETTINGS).read_text().replace("set_off = true", "set_off = false")
        )
    town, clock = Town(town.path), ReplayClock(start_s(OPENS) + 3_600)
    async with AsyncExitStack() as stack:
        databases = (town.records(), open_views(town), Accounts(town.accounts_url))
        records, views, accounts = (stack.enter_context(closing(each)) for each in databases)
        records.put_households((), customers={"ann": CUSTOMERS["ann"]})
        ledger = await stack.enter_async_context(running_ledger(town, clock))
        market = Market(town, records, ledger, clock, SilentHouses())
        stack.push_async_callback(market.close)
        await prepare(market)
        for module in ("market.storage.ledger", "market.commands.market.bank"):
            monkeypatch.setattr(f"{module}.endpoint_of", lambda _: ledger)
        monkeypatch.setattr("market.office.bank.bank_files.TIMEOUT_S", 60.0)
        for day in DAYS:
            write_readings(town.inbox / f"{day}.csv", day, meters=["AT1"], kwh="1")
            await morning_after(market, day)
        clerk = Clerk(market, Portal(town, records, Views(views), accounts, clock.seconds, lambda: ledger))
        await clerk.morning_of(date(2024, 7, 5))
        await clerk.run("invoices", "--write")
        assert clerk.in_files("debits") == ["36.00"]
        await clerk.morning_of(date(2024, 7, 23))
        yield clerk


async def test_the_debtor_of_a_returned_debit_is_paid_nothing(tmp_path, monkeypatch):
    async with invoiced(tmp_path, monkeypatch, is_new=False) as clerk:
        await clerk.book(DEBIT, RETURN)
        await clerk.moves_out_late()
        assert await clerk.paid_out_in_all() == []
        assert await clerk.on_ledger() == -6 * 10**9


async def test_she_is_asked_for_the_corrected_month_and_then_owes_nothing(tmp_path, monkeypatch):
    async with invoiced(tmp_path, monkeypatch) as clerk:
        await clerk.book(DEBIT, RETURN)
        await clerk.moves_out_late()
        arrears = await clerk.ask("arrears")
        assert [each["item"]["open_cents"] for each in arrears["overdue"]] == [720]
        assert arrears["refunds"] == []
        await clerk.run("collect-again", 1, "--write")
        assert clerk.in_files("again") == ["7.20"]
        await asyncio.to_thread(see_the_same, clerk.portal, await clerk.ask("account", "ann"))
        assert "balance: 7.20 (open 7.20," in (await clerk.run("account", "ann")).stdout
        await clerk.book(entry(720, detail(ref="invoice-1-2"), day="2024-08-07"), name="S-2")
        assert (await clerk.paid_out_in_all(), await clerk.on_ledger()) == ([], 0)
        assert [each["balance_cents"] for each in await clerk.ask("account")] == [0]
        assert "has no customer" in (await clerk.run("account", "eve", exit_code=2)).stderr


def see_the_same(portal, by_command):
    staff, ann = signed_in(portal, Role.STAFF), signed_in(portal, Role.HOME, "ann")
    assert staff.get("/office/accounts/ann.json").json == ann.get("/money/account.json").json == by_command
    assert [each["cents"] for each in by_command["entries"]] == [3_600, -3_600, 3_600, -2_880]
    for page in (staff.get("/office/accounts/ann"), ann.get("/money/account")):
        assert "Amount to pay: €7.20" in page.text
    assert "Gutschrift" in ann.get("/money/account", headers={"Accept-Language": "de"}).text
    assert "€28.80 of it is set off" in ann.get("/money").text
    for listed in (
        ann.get("/money.json").json["invoices"],
        staff.get("/office/invoices.json").json["listed"],
    ):
        assert [(each["due_cents"], each["pay_cents"]) for each in listed] == [(-2_880, 0), (3_600, 3_600)]
    assert "€28.80 is set off" in staff.get("/office/invoices").text
    assert "€7.20" in staff.get("/office/accounts?q=müller").text
    assert staff.post("/office/accounts/ann", data={"other": "eve"}).status_code == 422
    assert [
        each.status_code for each in (ann.get("/office/accounts/ann"), staff.get("/office/accounts/*"))
    ] == [404, 404]


def write_off_by_page(portal):
    staff = signed_in(portal, Role.STAFF)
    preview = staff.post("/office/bank/write-off", data={"invoice": "1", "note": "gone"})
    assert "Written off: <b>€7.20" in preview.text
    staff.post("/office/bank/write-off", data=hidden_fields(preview) | {"confirmed": 1})
    assert "Write-offs as CSV" in staff.get("/office/bookkeeping?month=2024-07").text
    assert staff.get("/office/bookkeeping/write-offs.csv?month=2024-07").status_code == 200


async def test_a_write_off_is_never_paid_back_and_stands_apart_in_the_books_with_its_vat(
    tmp_path, monkeypatch
):
    async with invoiced(tmp_path, monkeypatch) as clerk:
        await clerk.book(DEBIT, RETURN)
        assert "add --write" in (await clerk.run("write-off", 1, "--note", "insolvent")).stderr
        await clerk.run("write-off", 1, "--note", "insolvent", "--write")
        await clerk.moves_out_late()
        assert (await clerk.paid_out_in_all(), await clerk.on_ledger()) == ([], 0)
        books = await clerk.ask("bookkeeping", "--month", "2024-07", "--to", tmp_path / "books")
        rows = csv.DictReader((tmp_path / "books/2024-07-write-offs.csv").read_text("utf-8-sig").splitlines())
        assert [(row["day"], row["net"], row["vat"], row["gross"]) for row in rows] == [
            ("2024-07-23", "30.00", "6.00", "36.00"),
            ("2024-07-24", "-24.00", "-4.80", "-28.80"),
        ]
        sums = {each["item"]: each["cents"] for each in books["sums"] if each["check"] == "open"}
        assert (sums["written off"], sums["paid"], sums["settled by hand"], sums["open today"]) == (
            -720,
            0,
            0,
            0,
        )
        await clerk.run("write-off", 1, "--note", "a mistake", "--undo", "--write")
        await asyncio.to_thread(write_off_by_page, clerk.portal)
        assert (await clerk.ask("account", "ann"))["balance_cents"] == 0


async def test_bookkeeping_is_refused_without_the_newest_journal_file(tmp_path, monkeypatch):
    async with invoiced(tmp_path, monkeypatch) as clerk:
        await clerk.book(DEBIT)
        await clerk.run("bookkeeping", "--month", "2024-07")
        (clerk.town.invoices / "bank/booked-1.json").unlink()
        words = clerk.town.path, "--month", "2024-07", "--to", tmp_path / "books"
        refused = await asyncio.to_thread(attempt, "market bookkeeping", *words)
        assert refused.exit_code == 2
        assert not (tmp_path / "books").exists()
        assert "has lost files (booked-1.json)" in refused.stderr


async def test_a_run_proposes_to_refund_the_credit_of_a_customer_who_has_left(tmp_path, monkeypatch):
    async with invoiced(tmp_path, monkeypatch) as clerk:
        await clerk.book(DEBIT)
        assert (await clerk.ask("invoices"))["refunds"] == []
        paid_twice = transfer(20_000, "Invoice 1", iban=CUSTOMERS["ann"].iban, day="2024-07-22")
        await clerk.book(paid_twice, name="S-2")
        proposed = {"home": "ann", "cents": 20_000, "invoices": [1], "owes_cents": 0}
        assert (await clerk.ask("invoices"))["refunds"] == [proposed]
        said = (await clerk.run("invoices", "--write")).stdout
        command = f"wattloom market refund {clerk.town.path} 1"
        assert f"ann: has left with a credit of 200.00; to refund it: {command}" in said
        page = await asyncio.to_thread(lambda: signed_in(clerk.portal, Role.STAFF).get("/office/invoices"))
        assert all(each in page.text for each in ("Credit of customers who have left", "€200.00"))
        await clerk.run("refund", 1, "--write")
        assert (clerk.in_files("refund"), (await clerk.ask("invoices"))["refunds"]) == (["200.00"], [])


async def test_a_write_off_by_mark_paid_pays_nothing_until_the_clerk_says_so(tmp_path, monkeypatch):
    async with invoiced(tmp_path, monkeypatch, is_new=False) as clerk:
        await clerk.book(DEBIT, RETURN)
        await clerk.run("mark-paid", 1, "--note", "written off", "--write")
        await clerk.moves_out_late()
        assert await clerk.paid_out_in_all() == []
        await clerk.run("bank-files", "--release", 2, "--write")
        assert clerk.in_files("payouts") == ["28.80"]
        assert "28.80 was paid out, but" in (await clerk.run("bookkeeping", "--month", "2024-08")).stderr


@pytest.mark.parametrize("is_booked", [True, False])
async def test_she_who_has_paid_gets_all_back_in_one_step_once_a_statement_shows_it(
    tmp_path, monkeypatch, is_booked
):
    async with invoiced(tmp_path, monkeypatch) as clerk:
        if is_booked:
            await clerk.book(DEBIT)
        await clerk.moves_out_late()
        assert clerk.in_files("payouts") == ["28.80"] * is_booked
        await clerk.book(DEBIT)
        assert (await clerk.paid_out_in_all(), await clerk.on_ledger()) == (["28.80"], 0)
        assert len(list(clerk.town.invoices.glob("issued/*.json"))) == 2
