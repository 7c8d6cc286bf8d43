"""A document has one amount: in its PDF, on the family's pages, in the console and in the API.

Ann pays by direct debit, and Bob by transfer.
"""

import asyncio
import re
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from datetime import date, timedelta
from decimal import Decimal

import pytest
from hypothesis import Phase, example, given, settings
from hypothesis import strategies as st
from msgspec.structs import replace

from market.billing.bank.account_terms import follow_setting
from market.billing.bank.arrears import find_arrears
from market.billing.bank.files import write_bank_files
from market.billing.bank.invoice_balances import with_balances
from market.billing.bank.items import Receivables
from market.billing.bank.payment_orders import read_orders
from market.billing.invoicing.documents import invoices_of, write_document
from market.billing.invoicing.numbering import INVOICES_FOLDER, last_number
from market.corrections.amounts.differences import standing_of
from market.office.customers.lookup import customers_of
from market.office.documents.dispatch import Dispatch
from market.office.invoice_runs.single_documents import DocumentService
from market.portal.app import create_app
from market.portal.context import Portal
from market.read_model.views import Views
from market.service.views import open_views
from market.tariffs.invoice_lines import NANO_PER_CENT, Invoice, InvoiceLine
from market.users.user_accounts import Accounts, Role
from tests.market.billing.bank.office import CUSTOMERS, TODAY, UTILITY, Office, empty
from tests.market.billing.bank.statements import detail, entry
from tests.market.billing.papers import issued_for, read_pdf
from tests.market.portal.api_client import caller, make_token
from tests.market.portal.support import signed_in
from tests.market.service.town import make_town, start_s

HOMES = {"ann": CUSTOMERS["ann"], "bob": replace(CUSTOMERS["bob"], mandate=None)}


def finish(work):
    with ThreadPoolExecutor(1) as thread:  # Playwright may have this thread's event loop
        return thread.submit(asyncio.run, work).result()


def cents(text):
    """Return the first amount in a text; what the home gets is negative."""
    sign, digits = re.search(r"(you get |You get |-)?€?(\d+\.\d\d)", text).groups()
    return int(Decimal(digits) * (-100 if sign or text.endswith((" credited", " deducted")) else 100))


def words(html):
    return " ".join(re.sub("<[^>]*>", " ", html).split())


class Books:
    """A home's documents, and the places that show them. `amounts` is what each one should show."""

    def __init__(self, portal):
        self.town, self.records, self.folder = portal.town, portal.records, portal.town.invoices
        self.app = create_app(portal)
        self.staff = signed_in(self.app, portal, Role.STAFF)
        self.families = {home: signed_in(self.app, portal, Role.HOME, home, home) for home in HOMES}
        self.api = caller(self, make_token(self.staff, "billing"))

    def begin(self, home):
        empty(self.folder)
        self.records.put_households((), customers=HOMES)
        follow_setting(self.folder, set_off=True)
        self.office = Office(self.town, self.records)
        self.home, self.family = home, self.families[home]
        self.amounts, self.totals, self.booked, self.bank_cents = {}, {}, set(), 0

    def invoice(self, month, total_cents):
        """Invoice a month, or correct it to a new total."""
        first = date(2026, month, 1)
        before = standing_of(invoices_of(self.folder, self.home), first)
        number = last_number(self.folder) + 1
        self.amounts[number] = due_cents = total_cents - self.totals.get(month, 0)
        self.totals[month] = total_cents
        line = InvoiceLine("energy", "Energy", Decimal(0), "", None, total_cents * NANO_PER_CENT, total_cents)
        customers = customers_of(self.town, self.records)
        new = issued_for(
            Invoice("EUR", (line,), (), total_cents, Decimal(0), 0, 0),
            format=INVOICES_FOLDER.version,
            number=number,
            party_id=f"community.{self.home}",
            utility=customers.utility,
            customer=customers.homes[self.home],
            first=first,
            last=first + timedelta(days=27),
            days=(),
            issued_on=TODAY,
            due_on=TODAY + timedelta(days=14),
            corrects=before and before.latest.number,
            before_cents=before.total_cents if before else 0,
        )
        new = replace(new, payment=replace(new.payment, due_cents=due_cents))
        write_document(self.folder, *with_balances(self.folder, [new], customers))
        self.bank()

    def reissue(self):
        """Issue the first invoice again, unless that was done."""
        if self.amounts and not any(each.extras.copy_of for each in invoices_of(self.folder, self.home)):
            self.records.put_households((), customers={self.home: replace(HOMES[self.home], name="New")})
            back, again = DocumentService(self.town, self.records, TODAY).reissue(1, write=True)
            self.amounts |= {back.number: -self.amounts[1], again.number: self.amounts[1]}

    def bank(self):
        customers = customers_of(self.town, self.records)
        finish(write_bank_files(self.folder, self.office.client, today=TODAY, customers=customers))

    def statement(self):
        """Book all debits and payouts that are in bank files, and write those that have waited for them."""
        orders = [each for each in read_orders(self.folder) if each.end_to_end_id not in self.booked]
        if orders:
            self.booked.update(each.end_to_end_id for each in orders)
            entries = [
                entry(
                    each.cents, detail(ref=each.end_to_end_id), day="2026-04-09", bank_ref=each.end_to_end_id
                )
                for each in orders
            ]
            name = f"S-{len(self.booked)}"
            finish(self.office.book(*entries, day="2026-04-09", name=name, opening=self.bank_cents))
            self.bank_cents += sum(each.cents for each in orders)
            self.bank()

    def family_rows(self):
        listed = self.family.get("/money").text.partition('id="invoices"')[2].partition("</ul>")[0]
        return {int(number): row for number, row in re.findall(r'(?s)invoice/(\d+)\.pdf">(.*?)</li>', listed)}

    def console_rows(self, path="/office/invoices"):
        """Return the cells of each document: name, customer, month, amount, by bank, day and payment."""
        rows = re.findall(r"(?s)<tr.*?</tr>", self.staff.get(path).text)
        rows = [row for row in rows if re.search(r"invoices/\d+\.pdf", row)]
        cells = [list(map(words, re.findall(r"(?s)<t[dh]\b.*?</t[dh]>", row))) for row in rows]
        return {int(each[0].split()[1]): each for each in cells}

    def pdf(self, number):
        return read_pdf(self.family.get(f"/money/invoice/{number}.pdf").data)


@pytest.fixture(scope="module")
def books(tmp_path_factory):
    town = make_town(tmp_path_factory.mktemp("amounts") / "town")
    (town.path / "customers.yaml").write_text(UTILITY)
    with (
        closing(town.records()) as records,
        closing(open_views(town)) as views,
        closing(Accounts(town.accounts_url)) as accounts,
    ):
        yield Books(Portal(town, records, Views(views), accounts, lambda: start_s(TODAY), None))


def test_a_producer_whose_price_is_lowered_reads_what_she_pays_and_no_reproach(books):
    books.begin("bob")
    books.invoice(1, -12_048)
    books.invoice(1, -10_320)
    first, correction = (words(books.family_rows()[number]) for number in (1, 2))
    assert first.endswith("you get €120.48")
    assert "Corrected by no. 2" in first
    assert correction.endswith("New total in your favour: €103.20 Open: €17.28, due on 8 Apr 2026 €17.28")
    assert "Corrected by no. 2" in books.console_rows()[1][0]
    account = books.family.get("/money/account.json").json
    assert (account["open_cents"], account["unbacked_cents"]) == (1_728, 0)


def test_an_open_amount_stands_in_the_row_of_the_document_that_can_be_paid(books):
    books.begin("bob")
    books.invoice(1, 5_000)
    books.invoice(1, 3_000)
    rows = books.family_rows()
    assert "Open:" not in rows[1]
    assert "No. 2 states what is left to pay" in rows[1]
    assert words(rows[2]).endswith("Still to pay: €30.00 , due on 8 Apr 2026 €20.00 deducted")
    assert "Still to pay 30.00 EUR" in books.pdf(2)
    assert books.console_rows()[2][6] == "Still to pay: €30.00"
    of_customer = books.console_rows("/office/homes/bob")
    assert (of_customer[1][4], of_customer[2][4]) == ("No. 2 states what is left to pay", "€30.00")
    listed = books.family.get("/money.json").json["invoices"]
    assert [(each["rest_cents"], each["payment"]["rest_cents"]) for each in listed] == [
        (3_000, 3_000),
        (0, 0),
    ]

    books.invoice(1, 0)
    assert [row[6] for row in books.console_rows().values()] == ["Set off"] * 3


@pytest.mark.parametrize(
    ("home", "steps", "outdated"),
    [
        ("bob", [(1, 3_000), (1, 1_000)], {1: "3", 2: "3"}),
        ("bob", [(1, 3_000), (1, 3_500)], {1: "2"}),
        ("bob", [(1, 3_000), (1, -100)], {1: "", 2: ""}),
        ("bob", [(2, -900), (1, 4_000)], {1: "3", 2: "3"}),
        ("bob", [None], {1: "3"}),
        ("ann", [(1, 3_000)], {}),
    ],
)
def test_a_request_for_a_transfer_is_outdated_once_later_documents_have_replaced_it(
    books, home, steps, outdated
):
    books.begin(home)
    for step in [(1, 5_000), *steps]:
        books.invoice(*step) if step else books.reissue()
    dispatch = Dispatch(books.town, books.records, TODAY)
    found = {number: dispatch.outdated_request_of(f"invoice-{number}") for number in books.amounts}
    assert {number: each.pay_with for number, each in found.items() if each is not None} == outdated


def test_a_credit_for_an_invoice_that_is_being_collected_goes_by_bank_and_is_no_set_off(books):
    books.begin("ann")
    books.invoice(1, 5_000)
    books.invoice(1, 3_964)
    assert books.console_rows()[2][4] == "-€10.36"
    assert books.console_rows()[2][6].startswith("Waits for the debit")
    assert "€10.36 is paid back once the debit has arrived" in books.family_rows()[2]
    books.statement()
    rows = books.console_rows()
    assert (rows[1][4], rows[2][4]) == ("€50.00", "-€10.36")
    assert rows[2][6].startswith("Being paid out")


def test_a_refund_that_has_waited_for_a_debit_is_due_only_when_that_is_booked(books):
    books.begin("ann")
    books.invoice(1, 5_000)
    books.invoice(1, 3_964)
    [order] = read_orders(books.folder)
    debit = entry(5_000, detail(ref=order.end_to_end_id), day=str(order.day))
    booked_on = date(2026, 4, 20)
    finish(books.office.book(debit, day=str(booked_on)))
    for days in (0, 3):
        [refund] = find_arrears(Receivables(books.folder), booked_on + timedelta(days=days)).refunds
        assert (refund.item.open_cents, refund.due_on, refund.days) == (-1_036, booked_on, days)


STEPS = st.lists(
    st.tuples(st.just("invoice"), st.integers(1, 2), st.integers(-9_000, 9_000))
    | st.sampled_from([("statement",), ("reissue",)]),
    max_size=4,
)


@settings(max_examples=12, deadline=None, phases=[Phase.explicit, Phase.generate])  # shrinking is too slow
@given(home=st.sampled_from(sorted(HOMES)), first_cents=st.integers(-9_000, 9_000), steps=STEPS)
@example("ann", 5_000, [("invoice", 1, 3_000), ("invoice", 1, 3_500), ("invoice", 2, -900), ("statement",)])
@example("ann", 3_846, [("invoice", 1, -5_794)])
@example("bob", 5_000, [("reissue",), ("invoice", 2, -900), ("invoice", 1, 4_000)])
def test_every_place_shows_the_same_amounts_of_the_same_documents(books, home, first_cents, steps):
    books.begin(home)
    for name, *arguments in [("invoice", 1, first_cents), *steps]:
        getattr(books, name)(*arguments)

    family = books.family_rows()
    as_json = {each["number"]: each for each in books.family.get("/money.json").json["invoices"]}
    console = books.console_rows()
    of_home = books.console_rows(f"/office/homes/{home}/invoices")
    of_customer = books.console_rows(f"/office/homes/{home}")
    api = {each["number"]: each for each in books.api("/invoices").json["invoices"]}
    entries = books.family.get("/money/account.json").json["entries"]
    claims = Receivables(books.folder).claims
    for number, amount in books.amounts.items():
        pdf = books.pdf(number)
        billed_before = re.search(r"Billed so far \(.*?\) \S+", pdf)
        shown = {
            "PDF": cents(pdf.partition(" Total ")[2]) + (cents(billed_before[0]) if billed_before else 0),
            "family": cents(words(family[number].rpartition("</span>")[2])),
            "family's JSON": as_json[number]["asked_cents"],
            "account": next(each["cents"] for each in entries if each["invoices"] == [number]),
            "console": cents(console[number][3]),
            "home in the console": cents(of_home[number][3]),
            "customer's page": cents(of_customer[number][3]),
            "API": api[number]["asked_cents"],
        }
        assert shown == dict.fromkeys(shown, amount)
        by_bank = as_json[number]["by_bank_cents"]
        assert cents(console[number][4]) == cents(of_home[number][4]) == by_bank
        # A credit beyond a pending debit is paid out in two parts, and the first is that of its day of issue.
        assert {order.cents for order in claims[number].orders} <= {by_bank, as_json[number]["pay_cents"]}
        for earlier in filter(None, [api[number]["corrects"]]):
            assert re.search("(Corrected|Replaced) by no", family[earlier])
            assert re.search("(Corrected|Replaced) by no", console[earlier][0])
        if shown_open := re.search("(?:Open|Still to pay): (.*)", family[number]):
            asked = re.search(r"(?:Still to pay|To pay) \S+ EUR", pdf)[0]
            assert cents(shown_open[1]) == cents(asked)
            assert not console[number][6].startswith(("Paid", "Set off", "Nothing"))
        assert as_json[number]["rest_cents"] == claims[number].rest_cents
    assert sum(each["by_bank_cents"] for each in as_json.values()) == sum(books.totals.values())
