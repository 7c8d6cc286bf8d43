"""Erasure waits for what still needs a home's readings or bank account."""

from contextlib import closing
from datetime import date

import pytest

from market.billing.bank.next_files import Checker, read_invoices
from market.billing.bank.waiting_payments import WaitingList, write_waiting
from market.households.household import Household
from market.office.customers.lookup import customers_of
from market.office.invoice_runs.report import Held, Pending, RunReport, keep_run
from market.service.duties.erasure import erase_due
from tests.market.billing.bank.office import UTILITY, Office
from tests.market.billing.bank.statements import detail, entry
from tests.market.service.town import make_town

MARCH, JULY = date(2026, 3, 1), date(2026, 7, 1)


@pytest.fixture
async def leaving(tmp_path, sample):
    """The office of a town that sun has left in March."""
    town = make_town(tmp_path / "town", [Household(home="sun", meter="AT1")])
    with closing(town.records()) as records:
        records.change_household("sun", until=MARCH, wants_erasure=True)
        yield await Office(town, records).open(sample)


def erase(office, **run):
    keep_run(office.town, RunReport(**{"today": JULY, "through": MARCH} | run))
    [note] = map(str, erase_due(office.town, office.records, JULY))
    assert (office.records.household("sun") is None) == (note == "sun is erased")
    return note


async def test_erasure_waits_for_invoices_and_earnings_of_this_home_alone(leaving):
    def held(home):
        return [Held(home=home, month=MARCH, reasons=["no readings"])]

    assert erase(leaving, held=held("sun")).endswith("its invoice for 2026-03 is held back: no readings")
    assert "earnings are not paid out" in erase(leaving, unpaid=[Pending(home="sun", month=MARCH, cents=-5)])
    assert "last invoices are not written" in erase(leaving, through=date(2026, 2, 1))
    assert "last invoices are not written" in erase(leaving, is_finished=False)
    assert erase(leaving, held=held("ann")) == "sun is erased"


async def test_erasure_waits_for_a_payout_that_has_come_back_or_is_in_no_file(leaving):
    (leaving.town.path / "customers.yaml").write_text(UTILITY)
    await leaving.book(entry(1_700, detail(ref="invoice-3", reason="AC04")))
    assert "it is owed money of invoice 3" in erase(leaving)
    (leaving.folder / "bank" / "payouts-1-5.xml").unlink()
    write_waiting(leaving.folder, WaitingList(numbers=frozenset({3})))
    assert "the payment of invoice 3 waits" in erase(leaving)


async def test_no_clerk_alone_pays_out_to_an_erased_home_whose_approvals_are_gone(leaving, monkeypatch):
    (leaving.town.path / "customers.yaml").write_text(UTILITY)
    assert erase(leaving) == "sun is erased"
    [payout] = read_invoices(leaving.folder, [3])

    def faults():
        checker = Checker(leaving.folder, customers_of(leaving.town, leaving.records), JULY)
        return [each.field for each in checker.faults(checker.instruction(payout, -100, "invoice-3"))]

    assert faults() == []
    monkeypatch.setattr(
        "market.office.customers.second_person.read_once", lambda *_: [(2,)]
    )  # two staff accounts
    assert faults() == ["erased"]


async def test_no_clerk_alone_pays_out_to_an_iban_that_only_an_invoice_has(leaving, monkeypatch):
    (leaving.town.path / "customers.yaml").write_text(UTILITY)
    leaving.records.erase("sun")  # a restore has lost the home, and a clerk adds it again
    leaving.records.put_households([Household(home="sun", meter="AT1")])
    monkeypatch.setattr("market.office.customers.second_person.read_once", lambda *_: [(2,)])
    [payout] = read_invoices(leaving.folder, [3])
    checker = Checker(leaving.folder, customers_of(leaving.town, leaving.records), JULY)
    faults = checker.faults(checker.instruction(payout, -100, "invoice-3"))
    assert [each.field for each in faults] == ["customer"]
