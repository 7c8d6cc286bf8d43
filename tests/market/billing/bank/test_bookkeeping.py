"""February is invoiced in March and corrected in April; Ann's debit comes back."""

import csv
import dataclasses
from datetime import date
from decimal import Decimal

import pytest
from msgspec.structs import replace

from chaincode.accounts.records import Amount
from chaincode.api.records import encode
from identity import files
from market.billing.bank.bookkeeping import make_export
from market.billing.bank.deposits import Deposit, deposits_of_account
from market.billing.bank.files import write_bank_files
from market.billing.bank.items import Receivables
from market.billing.invoicing.documents import read_issued
from market.office.bank.bookkeeping import ask_ledger, tables_of
from market.office.bank.service import BankService
from tests.market.billing.bank.office import empty
from tests.market.billing.bank.statements import detail, document, entry, transfer
from tests.market.billing.hamlet import BANK, CUSTOMERS, HOMES, TODAY, Hamlet

MARCH, APRIL = date(2026, 3, 1), date(2026, 4, 1)
FORMULA = '=HYPERLINK("x");+1,@a'


class Months:
    def __init__(self, hamlet, desk):
        self.hamlet, self.desk, self.folder = hamlet, desk, desk.folder

    async def invoice(self, today):
        homes = CUSTOMERS.homes | {"ann": replace(CUSTOMERS.homes["ann"], name=FORMULA)}
        customers = replace(CUSTOMERS, homes=homes)
        made = await self.hamlet.month(read_issued(self.folder), customers=customers, today=today)
        for each in (new.issued for new in made.new):
            files.replace(self.folder / "issued" / f"{each.number}.json", encode(each), mode=files.PRIVATE)
        await write_bank_files(self.folder, self.hamlet.bank)

    async def book(self, *entries, **more):
        await self.desk.statement([("file", document(*entries, **more))], book=True)

    async def export(self, first):
        issued, books = read_issued(self.folder), Receivables(self.folder)
        ledger, problems = await ask_ledger(issued, books, self.hamlet.bank)
        export = make_export(first, issued, books, ledger)
        return replace(export, problems=[*export.problems, *map(str, problems)])


@pytest.fixture
async def months(tmp_path, town_and_records):
    hamlet = Hamlet(tmp_path)
    hamlet.metered_wh[2] = -300
    await hamlet.settle()
    it = Months(hamlet, BankService(*town_and_records, hamlet.bank, TODAY))
    empty(it.folder)
    await it.invoice(TODAY)
    return it


def rows_of(export, table):
    return list(csv.DictReader(tables_of(export)[table].decode("utf-8-sig").splitlines()))


def total(rows, *columns):
    return int(100 * sum(Decimal(row[column]) for row in rows for column in columns))


def sums_of(export, check):
    return {each.item: each.cents for each in export.sums if each.check == check}


async def test_invoices_bank_ledger_and_open_amounts_agree_month_by_month(months):
    ann, bob, sun = (each.invoice.total_cents for each in read_issued(months.folder))
    await months.book(
        entry(ann + bob, detail(ann, ref="invoice-1"), detail(bob, ref="invoice-2")),
        entry(sun, detail(ref="invoice-3"), family="ICDT"),
        transfer(777, "=1+1"),
    )
    months.hamlet.metered_wh[0, 3] += 2_000
    await months.hamlet.settle([3])
    await months.invoice(date(2026, 4, 2))
    back = entry(-ann - 300, detail(ref="invoice-1", reason="AM04"), day="2026-04-09")
    await months.book(back, name="S-2", opening=ann + bob + sun + 777, day="2026-04-09")
    march, april = await months.export(MARCH), await months.export(APRIL)
    assert march.problems == april.problems == []

    rows, corrected = rows_of(march, "invoices"), read_issued(months.folder)[3]
    assert total(rows, "net", "vat", "income", "self_billed_vat") == total(rows, "gross") == ann + bob + sun
    assert sums_of(march, "invoices")["VAT"] == sum(
        each.invoice.vat_cents for each in read_issued(months.folder)[:3]
    )
    assert total(rows_of(march, "bank"), "amount") == sums_of(march, "bank")["moved"] == ann + bob + sun + 777
    assert sums_of(march, "open")["open at the end"] == sums_of(april, "open")["open at the start"] == 0

    rows = rows_of(april, "invoices")
    assert (rows[0]["kind"], rows[0]["corrects"], rows[0]["month"]) == ("correction", "1", "2026-02")
    assert total(rows[:1], "gross") == corrected.invoice.total_cents - ann > 0
    [row] = rows_of(april, "bank")
    assert row["kind"] == "return"
    assert row["home"] == "ann"
    assert row["fee"] == "3.00"
    assert total([row], "paid") == -ann
    assert sums_of(april, "open")["open today"] == ann + total(rows, "due")


async def test_cash_and_a_return_without_its_debit_keep_the_sums_in_agreement(months):
    ann, bob, _ = (each.invoice.total_cents for each in read_issued(months.folder))
    await months.book(entry(-ann, detail(ref="invoice-1", reason="AM04")))
    await months.desk.settle([2], "cash", book=True)
    export = await months.export(MARCH)
    found = sums_of(export, "open")
    assert export.problems == []
    assert found["settled by hand"] == -bob
    assert found["paid without a statement"] == -ann
    assert sums_of(export, "bank")["moved"] == -ann
    await months.book(name="S-3", opening=5, day="2026-03-31")
    [gap] = (await months.export(MARCH)).problems
    assert "a statement is missing between those of 2026-03-18 and 2026-03-31" in gap
    assert (await months.export(APRIL)).problems == []


async def test_a_cent_that_only_the_ledger_or_only_an_invoice_has_is_reported(months):
    cent = Amount(party_id=HOMES[0], amount_nano=10**7, reference="invoices-1-3")
    months.hamlet.market.ledger.submit(BANK, "accounts:mint", cent)
    bob = read_issued(months.folder)[1]
    changed = replace(bob, invoice=dataclasses.replace(bob.invoice, vat_cents=bob.invoice.vat_cents + 1))
    (months.folder / "issued" / "2.json").write_bytes(encode(changed))
    problems = (await months.export(MARCH)).problems
    assert problems[:2] == [
        "invoices: the control sum differs by 0.01",
        "ledger: the control sum differs by -0.01",
    ]
    assert "invoice 1 " in problems[2]


async def test_text_is_no_formula_and_amounts_are_numbers(months):
    export = await months.export(MARCH)
    ann, _, sun = rows_of(export, "invoices")
    assert ann["name"] == "'=HYPERLINK(\"x\");'+1,'@a"
    german = tables_of(export, semicolons=True)["invoices"].decode("utf-8-sig").splitlines()[3]
    assert Decimal(sun["gross"]) < 0
    assert german.endswith(f";{sun['gross'].replace('.', ',')}")


def banked(office):
    """Return what March's export says has moved, and the kinds and amounts of its rows."""
    export = make_export(MARCH, [], Receivables(office.folder), None)
    sums = sums_of(export, "bank")
    assert sums["difference"] == 0
    return sums["moved"], [(each.kind, each.amount_cents) for each in export.bank]


async def test_a_repeat_that_is_set_aside_is_no_money_in_the_books(office):
    await office.book(transfer(5_200, "Invoice 4", bank_ref="A"))
    [line] = (await office.book(transfer(5_200, "Invoice 4"), name="second download")).lines
    await office.desk().set_aside([line.movement_id], book=True)
    assert banked(office) == (5_200, [("payment", 5_200), ("repeat", 0)])


async def test_a_debit_that_the_bank_has_collected_twice_stays_in_the_books(office):
    await office.book(entry(2_600, detail(ref="invoice-1")))
    [line] = (await office.book(entry(2_600, detail(ref="invoice-1"), day="2026-03-30"), name="S-2")).lines
    assert line.doubt == "maybe-twice"
    await office.desk().set_aside([line.movement_id], book=True)
    assert banked(office) == (5_200, [("payment", 2_600), ("other", 2_600)])


async def test_a_batch_and_its_details_are_in_the_books_once(office):
    await office.book(entry(3_900))
    await office.book(entry(3_900, detail(2_600, ref="invoice-1"), detail(1_300, ref="invoice-2")), kind=54)
    assert banked(office) == (3_900, [("repeat", 0), ("payment", 2_600), ("payment", 1_300)])


async def test_a_deposit_is_a_liability_of_its_home_and_pays_no_invoice(months):
    await months.book(transfer(2_000, "for purses"), transfer(700, "rent"))
    issued, books = read_issued(months.folder), Receivables(months.folder)
    before = make_export(MARCH, issued, books, None)
    [movement] = [each.movement for each in before.bank if each.amount_cents == 2_000]
    deposits = [
        Deposit(day=date(2026, 2, 9), home="bob", reference="first", amount_cents=1_000),
        Deposit(day=date(2026, 3, 25), home="ann", reference=movement, amount_cents=2_000),
        Deposit(day=date(2026, 3, 26), home="bob", reference="final", amount_cents=-400),
        Deposit(day=APRIL, home="bob", reference="later", amount_cents=50),
    ]
    export = make_export(MARCH, issued, books, None, deposits)
    assert {(row["kind"], row["home"]) for row in rows_of(export, "bank")} >= {("deposit", "ann")}
    assert [row["amount"] for row in rows_of(export, "deposits")] == ["20.00", "-4.00"]
    assert list(sums_of(export, "deposits").values()) == [1_000, 2_000, -400, 2_600]
    assert (sums_of(export, "bank")["deposits"], sums_of(export, "bank")["not assigned"]) == (2_000, 700)
    assert sums_of(export, "open") == sums_of(before, "open")
    assert export.problems == []


async def test_a_later_tenant_of_a_home_does_not_see_the_deposits_of_the_one_before(months):
    [first, *_] = read_issued(months.folder)
    tenant = replace(first.customer, name="Zoe", since=APRIL)
    later = replace(first, number=4, customer=tenant, first=APRIL, last=date(2026, 4, 30))
    files.replace(months.folder / "issued" / "4.json", encode(later), mode=files.PRIVATE)
    books = Receivables(months.folder)
    old, new = (Deposit(day=day, home="ann", reference="a", amount_cents=1) for day in (MARCH, APRIL))
    assert [deposits_of_account(books, books.accounts[each], [old, new]) for each in (1, 2, 4)] == [
        [old],
        [],
        [new],
    ]
