"""The tutorial of a clerk's month in a real browser; then ledger, invoices and bank must agree."""

import csv
from collections import Counter
from contextlib import closing
from datetime import date

import pytest

from chaincode.accounts.records import Account, Party
from market.office.invoice_runs.report import last_run
from market.storage.folder import Town
from market.storage.ledger import endpoint_of
from network.client import Client
from tests.docs import recount
from tests.docs.clerk import Clerk
from tests.docs.pages import ROOT, Page
from tests.market.portal.browsers import DESKTOP, running_chromium

APRIL = recount.days(date(2026, 4, 1), date(2026, 4, 30))
MAY_PAID = recount.days(date(2026, 5, 1), date(2026, 5, 14))
"""The tutorial ends on 18 May, and the ledger moves a day's money three days after its end."""

OPENED_AFTER_IMPORT = date(2026, 4, 8)
"""The market opens its first week before the clerk imports the customers and their tariffs."""

MOVED_OUT, MOVED_IN, MOVED_ON = "home0003", "home0201", date(2026, 4, 4)
SILENT, RETURNED = "home0006", "home0007"
BY_TRANSFER = {"home0008", MOVED_IN}

NANO_PER_CENT = 10**7


@pytest.mark.long
def test_after_a_clerks_month_ledger_invoices_and_bank_agree_to_the_cent(tmp_path):
    with running_chromium() as browser, closing(Clerk(browser.new_page(**DESKTOP), tmp_path)) as clerk:
        clerk.follow(Page(ROOT / "docs" / "tutorials" / "clerks-month.md").text)
        check_books(tmp_path)
    assert "error" not in clerk.log.read_text("utf-8")


def check_books(folder):
    town, desk = folder / "town", folder / "town-desk"
    customers = list(csv.DictReader((desk / "customers.csv").read_text("utf-8").splitlines()))
    homes = {each["meter"]: each["home"] for each in customers} | {"AT0020004": "home0004"}

    def home_of(meter, day):
        return MOVED_IN if homes[meter] == MOVED_OUT and day >= MOVED_ON else homes[meter]

    names = {each["home"]: each["tariff"] for each in customers}
    prices = recount.Tariffs(town / "tariff.yaml", names, OPENED_AFTER_IMPORT)
    daily = sorted(town.glob("readings/done/grid-*.csv"))
    estimated = recount.with_estimates(recount.read_meters(daily, home_of), SILENT)
    measured = recount.read_meters([*daily, desk / "late-readings.csv"], home_of)

    # Invoices: one for each home by the estimate, and one correction; all other differences are small.
    first, final = (recount.invoice_cents(prices, each, APRIL) for each in (estimated, measured))
    invoices = recount.read_invoices(town / "invoices" / "issued")
    assert list(invoices) == list(range(1, len(customers) + 3))
    assert list(invoices.values()) == [
        *((home, cents, cents) for home, cents in sorted(first.items())),
        (SILENT, final[SILENT], final[SILENT] - first[SILENT]),
    ]
    owed = first | {SILENT: final[SILENT]}
    waiting = {each.home: each.cents for each in last_run(Town(town)).small if each.cents}
    assert waiting == {home: final[home] - cents for home, cents in owed.items() if final[home] != cents}
    assert 0 < max(map(abs, waiting.values())) < 100

    # Bank files: each invoice once, at its customer's account; the returned debit twice.
    ibans = {each["home"]: each["iban"] for each in customers}
    once = [
        (number, ibans[each.home], each.due_cents)
        for number, each in invoices.items()
        if each.home not in BY_TRANSFER and each.due_cents
    ]
    again = [each for each in once if each[1] == ibans[RETURNED]]
    assert sorted(recount.read_orders(desk.glob("to-bank/*/*.xml"))) == sorted(once + again)

    # Statements: each home has paid, or was paid, what it owes.
    (moved, growth_cents), paid = recount.read_statements(desk.glob("statement-*.xml")), Counter()
    for number, cents in moved:
        paid[invoices[number].home] += cents
    assert paid == Counter(owed)
    assert growth_cents == sum(owed.values())

    # Ledger: April's payments have evened its bills out, and May is left. The late meter's neighbours have
    # kept their bills there, so their small differences are only on invoices.
    billed = recount.ledger_cents(prices, measured, MAY_PAID)
    left = {home: -billed[home] for home in owed}
    assert balances_in_cents(Town(town), owed) == pytest.approx(left, abs=0.001)
    assert left[MOVED_OUT] == 0


def balances_in_cents(town, homes):
    ledger, auditor = endpoint_of(town), town.member("auditor")
    with Client(
        ledger.addresses, ca_certificate=ledger.ca_certificate, identity=auditor, clock=ledger.clock
    ) as client:
        accounts = {
            home: client.evaluate("accounts:statement", Party(party_id=town.party(home)), Account)
            for home in homes
        }
    return {home: each.balance_nano / NANO_PER_CENT for home, each in accounts.items()}
