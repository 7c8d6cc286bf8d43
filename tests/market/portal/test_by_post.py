"""Documents that go by post are printed from one PDF; the clerk's lists have pages, and searches."""

import io
import json
import os
import re
from contextlib import ExitStack
from datetime import date

import pytest
from fpdf import FPDF
from msgspec.structs import replace
from pypdf import PdfReader

from chaincode.api.records import encode
from market.billing.bank.next_files import read_invoices
from market.billing.bank.swiss import reference_of
from market.billing.invoicing.documents import pdf_of
from market.billing.letters import outbox
from market.billing.letters.outbox import Mailing, MailState
from market.office.documents import by_post
from market.office.invoice_runs.report import Document, RunReport, keep_run
from market.users.user_accounts import Role
from tests.market.billing.bank.office import CUSTOMERS
from tests.market.billing.bank.statements import transfer
from tests.market.portal.bank_office import (
    COLLECTED,
    NOW_S,
    RETURNED,
    confirmed,
    open_office,
    run,
    signed_in,
    upload,
)
from tests.market.portal.walks import text_of

pytestmark = pytest.mark.long

JUNE = date(2024, 6, 3)


@pytest.fixture
def office(tmp_path, monkeypatch):
    """Ann has got invoice 1 by e-mail. Bob has no address, and the invoices 2 of May, and 3 to 5 of June."""
    with ExitStack() as stack:
        office = open_office(stack, tmp_path, monkeypatch)
        ann = replace(CUSTOMERS["ann"], email="ann@example.org")
        office.portal.records.put_households((), customers={"ann": ann})
        office.staff = signed_in(office, Role.STAFF)
        (office.town.invoices / "mail").mkdir()
        outbox.record(office.town.invoices, Mailing(document="invoice-1", state=MailState.SENT))
        for number in (1, 2):
            write_pdf(office, number, pages=1)
        for number in (3, 4, 5):
            add_invoice(office, number, JUNE)
        yield office


def write_pdf(office, number, *, pages):
    [issued] = read_invoices(office.town.invoices, [number])
    pdf = FPDF()
    pdf.set_font("helvetica")
    for page in range(1, pages + 1):
        pdf.add_page()
        pdf.cell(text=f"{number}/{page}")
    file = pdf_of(office.town.invoices, issued)
    file.parent.mkdir(exist_ok=True)
    file.write_bytes(pdf.output())
    return file


def add_invoice(office, number, day):
    [bobs] = read_invoices(office.town.invoices, [2])
    record = encode(replace(bobs, number=number, issued_on=day))
    (office.town.invoices / "issued" / f"{number}.json").write_bytes(record)
    write_pdf(office, number, pages=2 if number == 4 else 1)


def batches(office):
    return {
        each["name"]: each["is_printed"] for each in office.staff.get("/office/mail.json").json["by_post"]
    }


def pages_of(content):
    return [page.extract_text() for page in PdfReader(io.BytesIO(content)).pages]


def test_one_pdf_has_a_runs_invoices_by_post_in_the_order_of_their_numbers(office):
    links = re.findall(r'href="(/office/mail/[^"]+\.pdf)"', office.staff.get("/office/mail").text)
    assert links == ["/office/mail/3-invoices-3-5.pdf", "/office/mail/1-invoices-2-2.pdf"]
    assert pages_of(office.staff.get(links[0]).data) == ["3/1", "4/1", "4/2", "5/1"]
    assert [visit.home for visit in office.portal.accounts.visits.newest()] == ["bob"]


def test_for_two_sided_printing_each_document_begins_a_sheet(office):
    content = office.staff.get("/office/mail/3-invoices-3-5.pdf?sides=2").data
    assert pages_of(content) == ["3/1", "", "4/1", "4/2", "5/1", ""]


def test_the_state_of_an_e_mail_counts_more_than_todays_address(office):
    outbox.record(office.town.invoices, Mailing(document="invoice-1", state=MailState.BY_POST))
    outbox.record(office.town.invoices, Mailing(document="invoice-4", state=MailState.SENT))
    assert list(batches(office)) == ["2-invoices-3-5", "2-invoices-1-2"]


def test_a_large_run_comes_in_parts_that_are_marked_as_printed_one_by_one(office, monkeypatch):
    monkeypatch.setattr(by_post, "PART_DOCUMENTS", 2)
    assert office.staff.post("/office/mail/printed", data={"batch": "2-invoices-3-4"}).status_code == 303
    assert batches(office) == {"1-invoices-5-5": False, "2-invoices-3-4": True, "1-invoices-2-2": False}
    assert office.staff.get("/console.json").json["waiting"]["documents_to_print"] == 2


def test_a_batch_that_has_grown_since_it_was_printed_cannot_be_marked(office):
    add_invoice(office, 6, JUNE)
    assert office.staff.post("/office/mail/printed", data={"batch": "3-invoices-3-5"}).status_code == 422
    assert not any(batches(office).values())


def test_a_damaged_pdf_is_named_and_not_left_out(office):
    file = write_pdf(office, 4, pages=2)
    file.write_bytes(file.read_bytes()[:300])
    answer = office.staff.get("/office/mail/3-invoices-3-5.pdf")
    assert answer.status_code == 422
    assert "bob-4.pdf: is lost or damaged" in answer.text


def test_a_damaged_pdf_leaves_its_batch_until_it_is_drawn_again(office):
    write_pdf(office, 4, pages=2).write_bytes(b"%PDF")
    assert office.staff.post("/office/mail/printed", data={"batch": "3-invoices-3-5"}).status_code == 422
    assert pages_of(office.staff.get("/office/mail/2-invoices-3-5.pdf").data) == ["3/1", "5/1"]
    assert office.staff.get("/console.json").json["waiting"]["damaged_documents"] == 1
    assert "mail town invoice-4 --redraw" in re.sub(
        r"\S*/", "", " ".join(run(office, "by-post").output.split())
    )
    assert 'value="invoice-4">Draw again' in office.staff.get("/office/mail").text
    office.staff.post("/office/mail/redraw", data={"document": "invoice-4"})
    assert "Invoice 4" in pages_of(office.staff.get("/office/mail/3-invoices-3-5.pdf").data)[1]


def test_a_printed_document_whose_pdf_is_found_damaged_can_be_drawn_again(office):
    office.staff.post("/office/mail/printed", data={"batch": "1-invoices-2-2"})
    write_pdf(office, 2, pages=1).unlink()
    assert office.staff.get("/office/mail/1-invoices-2-2.pdf").status_code == 422
    assert 'value="invoice-2">Draw again' in office.staff.get("/office/mail").text
    office.staff.post("/office/mail/redraw", data={"document": "invoice-2"})
    assert batches(office)["1-invoices-2-2"]


def test_the_command_draws_only_a_damaged_pdf_again(office):
    whole, damaged = (write_pdf(office, number, pages=1) for number in (3, 4))
    damaged.unlink()
    assert run(office, "mail", "invoice-3", "invoice-4", "--redraw").exit_code == 0
    assert pages_of(whole.read_bytes()) == ["3/1"]
    assert "Invoice 4" in pages_of(damaged.read_bytes())[0]


def test_a_lost_pdf_is_named_and_not_left_out(office):
    write_pdf(office, 4, pages=2).unlink()
    answer = office.staff.get("/office/mail/3-invoices-3-5.pdf")
    assert answer.status_code == 422
    assert "bob-4.pdf: is lost or damaged" in answer.text


def test_a_damaged_list_of_printed_documents_is_named_and_closes_no_page(office):
    (office.town.invoices / outbox.PRINTED).write_text("{")
    assert "printed.json: is damaged" in office.staff.get("/office/mail").text
    assert office.staff.get("/console").status_code == 200


def test_a_reminder_by_post_has_a_batch_too(office):
    for file in office.town.invoices.glob("issued/[345].json"):
        file.unlink()
    confirmed(office.staff, "statement", file=upload(COLLECTED, RETURNED))
    office.staff.post("/office/reminders", data={"home": "ann"})
    [page] = pages_of(office.staff.get("/office/mail/1-reminders-1-1.pdf").data)
    assert "Payment reminder" in page


def test_the_command_writes_the_batches_that_are_not_printed(office, tmp_path):
    (folder := tmp_path / "print").mkdir()
    assert run(office, "by-post", "--printed", "1-invoices-2-2.pdf").exit_code == 0
    listed = json.loads(run(office, "by-post", "--to", folder, "--json").stdout)
    assert [each["numbers"] for each in listed] == [[3, 4, 5], [2]]
    [file] = folder.iterdir()
    assert pages_of(file.read_bytes()) == ["3/1", "4/1", "4/2", "5/1"]


def test_old_runs_are_listed_until_they_are_printed_and_then_only_on_request(office):
    add_invoice(office, 6, date(2024, 9, 2))
    assert list(batches(office)) == ["1-invoices-6-6", "3-invoices-3-5", "1-invoices-2-2"]
    office.staff.post("/office/mail/printed", data={"until": "2024-06-03"})
    assert batches(office) == {"1-invoices-6-6": False, "3-invoices-3-5": True, "1-invoices-2-2": True}
    assert run(office, "by-post", "--printed-until", "2024-09-02").exit_code == 0
    assert batches(office) == {"1-invoices-6-6": True, "3-invoices-3-5": True}
    assert "1-invoices-2-2" in run(office, "by-post", "--since", "2024-05-01").stdout


def test_the_overview_shows_how_far_an_invoice_run_is(office):
    [issued] = read_invoices(office.town.invoices, [2])
    planned = [Document.of(replace(issued, number=number)) for number in range(3, 13)]
    report = RunReport(today=JUNE, through=date(2024, 5, 1), invoices=planned, is_finished=False)
    keep_run(office.town, report)
    assert "3 of 10 invoices are written." in text_of(office.staff.get("/console"))
    for name in ("last-run.json", "issued"):
        os.utime(office.town.invoices / name, (0, 0))
    assert "An invoice run has stopped" in office.staff.get("/console").text
    keep_run(office.town, replace(report, is_finished=True))
    assert office.staff.get("/console.json").json["invoice_run"] is None


def test_the_overview_counts_movements_in_doubt_and_failed_e_mails(office):
    confirmed(office.staff, "statement", file=upload(transfer(777, "thanks", day="2024-05-27")))
    for number, last_s in ((1, NOW_S), (2, NOW_S - 15 * 86_400)):
        refused = Mailing(document=f"invoice-{number}", state=MailState.REFUSED, last_s=last_s)
        outbox.record(office.town.invoices, refused)
    waiting = office.staff.get("/console.json").json["waiting"]
    assert (waiting["movements_in_doubt"], waiting["failed_mails"], waiting["documents_to_print"]) == (
        1,
        2,
        3,
    )
    office.staff.post("/office/mail/printed", data={"batch": "2-invoices-1-2"})
    assert "failed_mails" not in office.staff.get("/console.json").json["waiting"]


def test_the_overview_lists_returned_debits_and_overdue_invoices(office):
    confirmed(office.staff, "statement", file=upload(COLLECTED, RETURNED))
    waiting = office.staff.get("/console.json").json["waiting"]
    assert waiting == {"returned_debits": 1, "overdue_invoices": 3, "documents_to_print": 4}
    assert "All is well" not in office.staff.get("/console").text


def test_an_auditor_sees_no_work_of_the_office(office):
    assert signed_in(office, Role.AUDITOR).get("/console.json").json["waiting"] == {}


def test_a_long_list_has_pages_that_keep_the_search(office, monkeypatch):
    monkeypatch.setattr("market.portal.paging.ROWS", 1)
    first = office.staff.get("/office/accounts?q=m%C3%BCller")
    [link] = re.findall(r'href="([^"]+)">Next page', first.text)
    assert link == "/office/accounts?q=m%C3%BCller&amp;page=2"
    second = office.staff.get(link.replace("&amp;", "&"))
    names = [re.findall(r"(\w+) Müller", page.text) for page in (first, second)]
    assert sorted(names) == [["Ann"], ["Bob"]]
    assert "Page 2 of 2" in office.staff.get("/office/accounts?page=99").text


def test_the_payments_of_an_interrupted_run_have_pages(office, monkeypatch):
    monkeypatch.setattr("market.portal.paging.ROWS", 2)
    assert "Page 1 of 2" in office.staff.get("/office/bank-files").text


@pytest.mark.parametrize(
    "sought",
    ["<Ann@Example.org>", "m-ann", CUSTOMERS["ann"].iban, CUSTOMERS["ann"].iban.replace(" ", "").lower()],
)
def test_only_staff_who_may_see_customers_find_one_by_e_mail_address_mandate_or_iban(office, sought):
    def found(browser):
        return [
            each["home"] for each in browser.get("/homes.json", query_string={"q": sought}).json["listed"]
        ]

    assert found(office.staff) == ["ann"]
    assert found(signed_in(office, Role.AUDITOR)) == []


def test_homes_invoices_and_accounts_are_found_in_the_same_way(office):
    def page(path, sought):
        return office.staff.get(f"{path}.json", query_string={"q": sought}).json

    for sought, homes in (
        ("Mueller", {"ann", "bob"}),
        ("Muller", {"ann", "bob"}),
        ("Ann <ann@example.org>", {"ann"}),
        (f"IBAN {CUSTOMERS['ann'].iban}", {"ann"}),
    ):
        assert {each["home"] for each in page("/homes", sought)["listed"]} == homes
        assert {each["home"] for each in page("/office/invoices", sought)["listed"]} == homes
        assert {each["homes"][0] for each in page("/office/accounts", sought)["accounts"]} == homes


def test_a_payment_reference_from_a_statement_finds_its_invoice(office):
    [issued] = read_invoices(office.town.invoices, [2])
    swiss = replace(issued.utility, iban="CH5800791123000889012")
    for sought, numbers in (
        ("Invoice 2", [2]),
        ("invoice-2", [2]),
        ("Rechnung Nr. 2 und 4", [4, 2]),
        ("Smalltown Energy, invoice 2, 2024-05", [2]),
        (reference_of(swiss, 2), [2]),
        ("Invoice 99", []),
        ("Invoice 99 ann@example.org", [1]),
    ):
        page = office.staff.get("/office/invoices.json", query_string={"q": sought}).json
        assert [each["number"] for each in page["listed"]] == numbers, sought
