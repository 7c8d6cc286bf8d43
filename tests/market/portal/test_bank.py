"""The page Bank, its commands and the family's page, on a real ledger."""

import gzip
import io
import json
import re
import socket
import zipfile
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from dataclasses import replace
from datetime import date
from functools import partial

import pytest

from market.billing.bank.account_terms import follow_setting
from market.billing.bank.checks import FieldFault
from market.billing.bank.collection import Collection, read_accounts, record_received
from market.billing.bank.next_files import read_invoices
from market.billing.invoicing.months import on_days
from market.corrections.decisions.late_invoicing import NO_READINGS
from market.office.bank.bank_files import as_bank
from market.office.invoice_runs.report import Held, RunReport, keep_run
from market.office.invoice_runs.run import FROM_CUT_RUN
from market.portal.notices.due import FINDERS
from market.users.subscriptions import Topic
from market.users.user_accounts import Role
from network.solo.start import create_ledger
from tests.market.billing.bank.office import issue
from tests.market.billing.bank.statements import document, transfer
from tests.market.earlier_rules import opening_days_under_any_rules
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
from tests.market.portal.conftest import PASSWORD, hidden_fields
from tests.market.service.town import FIRST
from wattloom.messages import Message, prefixed

pytestmark = pytest.mark.long


@pytest.fixture
def office(tmp_path, monkeypatch):
    with ExitStack() as stack:
        yield open_office(stack, tmp_path, monkeypatch)


@pytest.fixture
def rules_1(monkeypatch):
    monkeypatch.setattr("market.storage.folder.create_ledger", partial(create_ledger, rules_version=1))
    monkeypatch.setattr("market.storage.ledger.SoloEngine.take_up_rules", lambda _: "")
    with opening_days_under_any_rules():
        yield


def on_ledger(office, act):
    with ThreadPoolExecutor(1) as thread:
        return thread.submit(as_bank, office.town, office.portal.ledger(), act).result()


def balances(office):
    accounts = on_ledger(office, lambda bank: read_accounts(bank, ["town.ann", "town.bob"]))
    return [each.balance_nano / 10**9 for each in accounts.values()]


def test_a_clerk_books_statements_and_collects_again_and_the_family_sees_it(office):
    staff, ann = signed_in(office, Role.STAFF), signed_in(office, Role.HOME, "ann")
    assert "Direct debit of €26.00 on 21 May 2024" in ann.get("/money").text
    assert (
        "This would be booked" in staff.post("/office/bank/statement", data={"file": upload(COLLECTED)}).text
    )
    assert balances(office) == [0, 0]
    keep_run(office.town, RunReport(today=FIRST, through=date(2024, 4, 1), bank_files=["debits-1-2.xml"]))
    assert "debits-1-2.xml" in staff.get("/office/invoices").text
    assert staff.get("/office/invoices").text.count(">Being collected<") == 2
    confirmed(staff, "statement", file=upload(COLLECTED))
    assert staff.get("/office/invoices").text.count(">Paid<") == 2
    assert "debits-1-2.xml" not in staff.get("/office/invoices").text  # nobody is to hand it in twice
    assert balances(office) == [20, 10]
    assert ann.get("/money.json").json["invoices"][0]["payment"]["state"] == "paid"

    assert "None counts twice" in staff.post("/office/bank/statement", data={"file": upload(COLLECTED)}).text

    stranger = transfer(500, "<b>thanks</b>", name="<i>Eve</i>", day="2024-05-27")
    preview, booked = confirmed(staff, "statement", file=upload(COLLECTED, RETURNED, stranger))
    assert "The account lacks the money. (AM04) The bank&#39;s fee is €3.00." in preview
    assert "the ledger has counted it" in booked
    assert balances(office) == [0, 10]
    assert (
        "Ihre Bank hat die Lastschrift zurückgegeben"
        in ann.get("/money", headers={"Accept-Language": "de"}).text
    )
    page = staff.get("/office/bank")
    assert "&lt;b&gt;thanks" in page.text
    assert "<i>" not in page.text

    confirmed(staff, "assign", movement=hidden_fields(page)["movement"], invoice="1")
    assert "again-1.xml" in confirmed(staff, "collect-again", invoice="1")[1]
    assert b">21.00</InstdAmt>" in staff.get("/office/bank-files/again-1.xml").data
    assert "Direct debit of €21.00 on 17 Jun 2024" in ann.get("/money").text
    with office.app.test_request_context():
        notices = [each.subject for each in FINDERS[Topic.INVOICE](office.portal, "ann", NOW_S)]
    assert "We collect your invoice for April 2024 again" in notices
    refused = staff.post("/office/bank/collect-again", data={"invoice": "1", "confirmed": 1})
    assert refused.status_code == 422
    assert "is in again-1.xml" in refused.text
    assert staff.get("/office/bank/movements.json?q=1").json["found"] == 3
    with zipfile.ZipFile(io.BytesIO(ann.post("/home/data.zip", data={"password": PASSWORD}).data)) as export:
        assert [each["cents"] for each in json.loads(export.read("bank.json"))] == [2_600, -2_900, 500]
        invoices = [name for name in export.namelist() if name.startswith("invoices/")]
        assert invoices == ["invoices/ann-1.pdf"]

    auditor = signed_in(office, Role.AUDITOR)
    for browser, status in ((auditor, 403), (ann, 404)):
        assert browser.get("/office/bank.json").status_code == status
        assert browser.post("/office/bank/mark-paid", data={"invoice": 1, "note": "x"}).status_code == status


def test_an_overpayment_that_is_set_off_is_not_called_a_part_of_its_invoice(office):
    staff, bob = signed_in(office, Role.STAFF), signed_in(office, Role.HOME, "bob")
    folder = office.town.invoices
    follow_setting(folder, set_off=True)
    extra = transfer(3_000, "Invoice 2", name="Bob Müller", day="2024-05-22")
    confirmed(staff, "statement", file=upload(COLLECTED, extra))
    issue(folder, *read_invoices(folder, [2]), 3, "bob", 2_000, 0, organisation="town")
    for page in (bob.get("/money"), staff.get("/office/bank")):
        assert "€20.00 of the overpayment is set off against other invoices" in page.text
        assert "of it is set off" not in page.text


def test_commands_preview_book_and_refund_and_change_nothing_without_the_ledger(
    office, tmp_path, monkeypatch
):
    twice = transfer(1_300, "Invoice 2", name="Bob Müller", day="2024-05-22")
    (file := tmp_path / "may.xml").write_bytes(document(COLLECTED, RETURNED, twice))
    with closing(socket.socket()) as deaf, monkeypatch.context() as away:
        deaf.bind(("127.0.0.1", 0))
        nowhere = replace(office.portal.ledger(), addresses=[f"127.0.0.1:{deaf.getsockname()[1]}"])
        away.setattr("market.commands.market.bank.endpoint_of", lambda _: nowhere)
        away.setattr("market.office.bank.bank_files.TIMEOUT_S", 0.1)
        assert "to book: 4 matched, 0 in doubt" in run(office, "statement", file).stdout
        refused = run(office, "statement", file, "--write")
        assert refused.exit_code == 1
        assert "nothing is changed" in refused.stderr
        assert "may be missing" in run(office, "arrears").stderr
    assert "booked: 4 matched" in run(office, "statement", file, "--write").stdout
    assert json.loads(run(office, "statement", file, "--write", "--json").stdout)["known"] == 4
    assert "overdue: 26.00 (up to 30 days 26.00," in run(office, "arrears").stdout
    assert "refund-1.xml" in run(office, "refund", 2, "--write").stdout
    assert run(office, "mark-paid", 1, "--note", "cash", "--write").exit_code == 0
    assert json.loads(run(office, "arrears", "--json").stdout)["overdue"] == []
    assert balances(office) == [20, 10]


@pytest.mark.usefixtures("rules_1")
def test_rules_1_take_back_a_return_from_the_homes_own_money(request, tmp_path):
    office = request.getfixturevalue("office")
    owed = Collection(reference="invoices-1-2", owed_nano={"town.ann": 20 * 10**9, "town.bob": 10 * 10**9})

    async def receive(bank):
        assert (await bank.describe()).rules_version == 1
        await record_received(bank, owed)
        await record_received(bank, Collection(reference="a-later-block", owed_nano={"town.bob": 10**9}))

    on_ledger(office, receive)
    assert json.loads(run(office, "arrears", "--json").stdout)["overdue"] == []
    (file := tmp_path / "may.xml").write_bytes(document(RETURNED))
    assert run(office, "statement", file, "--write").exit_code == 0
    assert balances(office) == [0, 11]


def test_a_german_clerk_is_refused_in_german_and_what_she_typed_stays_text(office):
    staff = signed_in(office, Role.STAFF)
    for path, form, words in (
        ("bank/statement", {"file": (io.BytesIO(b"<a/>"), "mai.xml")}, "mai.xml: ist weder camt.053 noch"),
        ("bank/set-aside", {"movement": "<b>x"}, "den Umsatz &#39;&lt;b&gt;x&#39; gibt es nicht; entnehmen"),
        (
            "bank/collect-again",
            {"invoice": "1"},
            "Rechnung 1 von Ann Müller (ann): kein Kontoauszug zeigt ihre",
        ),
        ("bank/refund", {"invoice": "2"}, "Rechnung 2 von Bob Müller (bob): dem Haushalt steht nichts zu"),
        ("bank/write-off", {"invoice": "9", "note": "x"}, "die Rechnung 9 gibt es nicht; vergleichen Sie"),
        (
            "accounts/ann",
            {"other": "<b>x"},
            '&lt;b&gt;x&#39; hat keinen Kunden · <a href="/homes">',
        ),
        ("accounts/ann", {"other": "bob"}, "; bestätigen Sie, dass es derselbe Kunde ist</p>"),
        ("mail", {}, "es gibt keinen Mailserver"),
    ):
        page = staff.post(f"/office/{path}", data=form, headers={"Accept-Language": "de"})
        assert page.status_code == 422
        assert "<b>x" not in page.text
        assert words in page.text, re.findall('role="alert">(.*)', page.text)


def test_a_stored_report_is_shown_in_german_and_an_earlier_releases_note_as_stored(office):
    april = date(2024, 4, 1)
    report = RunReport(today=FIRST, through=april, notes=["2024-03: a note of an earlier release"])
    reasons = on_days([april, date(2024, 4, 2)], NO_READINGS)
    report.held.append(Held(home="ann", month=april, reasons=list(map(report.keep, reasons))))
    report.add_warning(prefixed("debits-1-2.xml", FROM_CUT_RUN))
    report.add_warning(FieldFault("utility.creditor_id", Message("has the wrong form")).message)
    keep_run(office.town, report)
    staff = signed_in(office, Role.STAFF)
    page = staff.get("/office/invoices", headers={"Accept-Language": "de"}).text
    assert "01.04.2024 bis 02.04.2024: Messwerte fehlen. Importieren Sie sie." in page
    assert (
        "debits-1-2.xml: stammt aus einem unterbrochenen Lauf; reichen Sie die Datei nur einmal ein" in page
    )
    assert "Gläubiger-ID: hat die falsche Form" in page
    assert "2024-03: a note of an earlier release" in page
    [held] = staff.get("/office/invoices.json").json["last_run"]["held"]
    assert held["reasons"] == ["2024-04-01 to 2024-04-02: readings are missing; import them"]


def test_a_warning_that_a_clerk_may_override_names_its_option_only_in_the_terminal(office):
    staff = signed_in(office, Role.STAFF)
    page = staff.post("/office/bank/collect-again", data={"invoice": "1"}, headers={"Accept-Language": "de"})
    assert "lesen Sie diesen Auszug ein; oder bestätigen Sie, dass das geklärt ist</p>" in page.text
    assert "or confirm that this is cleared: --anyway" in " ".join(
        run(office, "collect-again", 1).output.split()
    )


@pytest.mark.parametrize(("suffix", "pack"), [(".csv", bytes), (".csv.gz", gzip.compress)])
def test_the_clerk_and_the_family_get_a_table_of_slots_as_plain_csv(office, suffix, pack):
    table = b"slot_start,metered_kwh\n2024-04-01T00:00+02:00,0.25\n"
    [pdf] = office.town.invoices.glob("*/ann-1.pdf")
    pdf.with_suffix(suffix).write_bytes(pack(table))
    download = signed_in(office, Role.STAFF).get("/office/invoices/1.csv")
    assert download.data == table
    assert download.mimetype == "text/csv"
    assert download.headers["Content-Disposition"].rstrip('"').endswith("ann-1.csv")
    export = signed_in(office, Role.HOME, "ann").post("/home/data.zip", data={"password": PASSWORD})
    assert zipfile.ZipFile(io.BytesIO(export.data)).read("invoices/ann-1.csv") == table
