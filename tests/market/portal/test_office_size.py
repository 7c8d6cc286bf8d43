"""The office's pages and the API read only the homes that they show, and show each change at once."""

from contextlib import ExitStack
from unittest.mock import Mock

import pytest
from msgspec.structs import replace

from market.billing import index
from market.billing.bank import open_books
from market.billing.bank.next_files import read_invoices
from market.billing.bank.waiting_payments import WaitingList, write_waiting
from market.billing.customers import Customer
from market.households.household import Household
from market.office.customers import search
from market.office.documents import invoice_list
from market.office.documents.dispatch import Dispatch
from market.office.invoice_runs.report import RunReport, keep_run
from market.portal.office import invoices
from market.service.health import checks
from market.users.user_accounts import Role
from tests.market.billing.bank.office import issue
from tests.market.portal.api_client import caller, make_token
from tests.market.portal.bank_office import COLLECTED, confirmed, open_office, signed_in, upload
from tests.market.service.town import FIRST

pytestmark = pytest.mark.long

OTHERS = {number: f"home{number}" for number in range(3, 31)}
"""The homes besides ann and bob, by the number of their invoice."""


@pytest.fixture
def office(tmp_path, monkeypatch):
    monkeypatch.setattr(index, "MIN_DOCUMENTS", 0)
    monkeypatch.setattr(invoices, "PAGE", 2)
    with ExitStack() as stack:
        made = open_office(stack, tmp_path, monkeypatch)
        homes = [Household(home=home, meter=f"AT-{home}") for home in OTHERS.values()]
        made.portal.records.put_households(
            homes, customers={each.home: Customer(name="Eva") for each in homes}
        )
        for number, home in OTHERS.items():
            add_invoice(made, number, home)
        keep_run(made.town, RunReport(today=FIRST, through=FIRST, bank_files=["debits-1-2.xml"]))
        yield made


def add_invoice(office, number, home):
    folder = office.town.invoices
    [sample] = read_invoices(folder, [2])
    issue(folder, sample, number, "tom", 500, 0, party_id=f"town.{home}")
    (folder / sample.month / f"tom-{number}.pdf").rename(folder / sample.month / f"{home}-{number}.pdf")


def count_calls(monkeypatch, owner, name):
    spy = Mock(wraps=getattr(owner, name))
    monkeypatch.setattr(owner, name, spy)
    return spy


def found_accounts(staff, sought):
    accounts = staff.get("/office/accounts.json", query_string={"q": sought}).json["accounts"]
    return {each["homes"][0]: each["balance_cents"] for each in accounts}


def test_further_searches_of_accounts_read_no_document_and_no_customer(office, monkeypatch):
    staff = signed_in(office, Role.STAFF)
    assert found_accounts(staff, "nobody") == {}
    documents = count_calls(monkeypatch, open_books, "read_head")
    spellings = count_calls(monkeypatch, search, "_plain")
    assert found_accounts(staff, "Bob") == {"bob": 1_300}
    assert found_accounts(staff, "no one") == {}
    assert documents.call_count == 0
    assert {call.args[0] for call in spellings.call_args_list} == {"Bob", "no one"}


def test_further_pages_of_invoices_read_only_the_documents_of_their_homes(office, monkeypatch):
    staff = signed_in(office, Role.STAFF)
    staff.get("/office/invoices")
    documents = count_calls(monkeypatch, open_books, "read_head")
    listings = count_calls(monkeypatch, invoice_list, "sent_invoices")
    page = staff.get("/office/invoices?page=2").text
    assert "Invoice 28" in page
    assert "debits-1-2.xml" in page
    assert [call.args[1] for call in documents.call_args_list] == [27, 28]
    assert listings.call_count == 0


def test_further_requests_of_the_api_read_only_the_documents_and_customers_asked_for(office, monkeypatch):
    api = caller(office, make_token(signed_in(office, Role.STAFF), "billing", "customers"))
    api("/invoices?limit=1")
    api("/customers?limit=1")
    documents = count_calls(monkeypatch, open_books, "read_head")
    customers = count_calls(monkeypatch, office.portal.records, "customers")
    [invoice] = api("/invoices?after=6&limit=1").json["invoices"]
    assert invoice["payment"]["due_cents"] == 500
    assert [call.args[1] for call in documents.call_args_list] == [7]
    assert api("/customers/home7").json["fields"]["name"] == "Eva"
    assert customers.call_count == 0


def test_further_pages_that_name_customers_read_none_of_them(office, monkeypatch):
    staff = signed_in(office, Role.STAFF)
    staff.get("/office/homes/home7/move")
    customers = count_calls(monkeypatch, office.portal.records, "customers")
    assert ">Eva<" in staff.get("/office/homes/home7/move").text
    assert all(call.args == ("home7",) for call in customers.call_args_list), "the form has its prices"

    office.portal.records.put_households((), customers={"home7": Customer(name="Eva Neu")})
    assert ">Eva Neu<" in staff.get("/office/homes/home7/move").text


def rename_bob(office, _staff):
    records = office.portal.records
    records.put_households((), customers={"bob": replace(records.customers()["bob"], name="Robert Neu")})
    (office.town.path / "customers.yaml").touch()


def book_debits(_office, staff):
    confirmed(staff, "statement", file=upload(COLLECTED))


def charge_again(office, _staff):
    add_invoice(office, 31, "home3")


def hand_in(_office, staff):
    staff.post("/office/bank-files", data={"confirms": "yes", "handed_in": "debits-1-2.xml"})


@pytest.mark.parametrize("has_waiting_payment", [False, True])
@pytest.mark.parametrize(
    ("change", "changed"),
    [(rename_bob, set()), (book_debits, {1, 2}), (charge_again, {3, 31}), (hand_in, set())],
)
def test_after_a_change_the_pages_and_checks_read_only_the_changed_homes(
    office, monkeypatch, change, changed, has_waiting_payment
):
    def show_pages():
        for path in ("/office/invoices", "/office/accounts"):
            assert staff.get(path).status_code == 200
        return {each["name"] for each in staff.get("/console.json").json["checks"]}

    folder = office.town.invoices
    (folder / "bank/owed-3-30.json").write_text('{"reference": "invoices-3-30", "owed_nano": {}}')
    write_waiting(folder, WaitingList(numbers=frozenset({9} if has_waiting_payment else ())))
    monkeypatch.setattr(checks, "FRESH_S", 0)
    staff = signed_in(office, Role.STAFF)
    show_pages()
    change(office, staff)
    documents = count_calls(monkeypatch, open_books, "read_head")
    stamps = count_calls(monkeypatch, index, "stamp_of")
    mails = count_calls(monkeypatch, Dispatch, "_state_of")

    assert {"bank_deadlines", "bank_statements", "bank_files"} <= show_pages()
    listed = {3, 30, 31} if change is charge_again else {29, 30}
    needed = changed | listed | ({9} if has_waiting_payment else set())
    assert {call.args[1] for call in documents.call_args_list} == needed
    assert not any(str(call.args[0]).endswith("issued/20.json") for call in stamps.call_args_list)
    assert mails.call_count == 0


def test_a_payment_a_new_name_and_a_new_invoice_show_at_once(office):
    staff = signed_in(office, Role.STAFF)
    assert found_accounts(staff, "Bob") == {"bob": 1_300}
    assert "debits-1-2.xml" in staff.get("/office/invoices").text

    confirmed(staff, "statement", file=upload(COLLECTED))
    assert found_accounts(staff, "Bob") == {"bob": 0}
    assert "debits-1-2.xml" not in staff.get("/office/invoices").text

    records = office.portal.records
    records.put_households((), customers={"bob": replace(records.customers()["bob"], name="Robert Neu")})
    assert found_accounts(staff, "Robert") == {"bob": 0}

    add_invoice(office, 31, "home3")
    assert staff.get("/office/invoices.json").json["listed"][0]["number"] == 31
