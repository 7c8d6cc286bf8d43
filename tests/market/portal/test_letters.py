"""The pages Reminders and E-mail and their commands, on a real ledger and a real SMTP server."""

import io
import json
import zipfile
from contextlib import ExitStack
from datetime import date

import pytest
from msgspec.structs import replace

from market.households.consent import Purpose, chosen
from market.users.user_accounts import Role
from tests.market.billing.bank.office import CUSTOMERS
from tests.market.portal.bank_office import (
    COLLECTED,
    RETURNED,
    confirmed,
    open_office,
    run,
    signed_in,
    upload,
)
from tests.market.portal.conftest import PASSWORD, hidden_fields
from tests.market.portal.mail_server import mail_server

pytestmark = pytest.mark.long


@pytest.fixture
def office(tmp_path, monkeypatch):
    """Ann's debit of 26 euros has come back."""
    with ExitStack() as stack:
        office = open_office(stack, tmp_path, monkeypatch)
        ann = replace(CUSTOMERS["ann"], name="<i>Ann</i>", email="ann@example.org")
        office.portal.records.put_households((), customers={"ann": ann})
        office.staff = signed_in(office, Role.STAFF)
        confirmed(office.staff, "statement", file=upload(COLLECTED, RETURNED))
        office.inbox = stack.enter_context(mail_server(office.town, tmp_path, invoices_from=date(2024, 5, 1)))
        yield office


def exported_reminders(browser):
    packed = browser.post("/home/data.zip", data={"password": PASSWORD}).data
    with zipfile.ZipFile(io.BytesIO(packed)) as export:
        return [each for each in export.namelist() if each.startswith("reminders/")]


def test_a_clerk_reminds_and_sends_and_a_second_click_repeats_nothing(office):
    staff = office.staff
    assert "&lt;i&gt;Ann" in staff.get("/office/reminders").text
    assert staff.post("/office/reminders", data={"home": "ann", "fee": "-1"}).status_code == 422
    for count in (1, 0):
        page = staff.post("/office/reminders", data={"home": "ann", "fee": "2,50"})
        assert f"Reminders written: {count}" in page.text
    [written] = staff.get("/office/reminders.json").json["written"]
    assert (written["cents"], written["invoices"], written["fee_cents"]) == (2_600, [1], 250)
    assert staff.get("/office/reminders/1.pdf").data.startswith(b"%PDF")
    assert staff.get("/office/reminders/2.pdf").status_code == 404
    assert "Es wurde schon gemahnt" in staff.get("/office/reminders", headers={"Accept-Language": "de"}).text

    for count in (3, 0):
        page = staff.post("/office/mail")
        assert f"E-mails sent: {count}" in page.text
    assert "Send it by post." in page.text
    again = hidden_fields(page) | {"kind": "invoice", "number": "1"}
    assert staff.post("/office/mail", data=again).status_code == 422
    assert [staff.post("/office/mail", data=again | {"again": 1}).status_code for _ in "12"] == [200, 409]
    assert [each["Subject"][12:] for each in office.inbox] == [
        "Invoice 1",
        "Invoice 3",
        "Payment reminder",
        "Invoice 1",
    ]

    bob = signed_in(office, Role.HOME, "bob")
    assert exported_reminders(bob) == []
    for browser, status in ((signed_in(office, Role.AUDITOR), 403), (bob, 404)):
        for path in ("reminders.json", "reminders/1.pdf", "mail.json"):
            assert browser.get(f"/office/{path}").status_code == status
        assert browser.post("/office/mail").status_code == status


def test_a_reminded_invoice_is_not_collected_again(office):
    office.staff.post("/office/reminders", data={"home": "ann"})
    form = {"invoice": "1", "confirmed": "1", "anyway": "1"}
    page = office.staff.post("/office/bank/collect-again", data=form, headers={"Accept-Language": "de"})
    assert page.status_code == 422
    assert "Mahnung 1 bittet um eine Überweisung" in page.text
    assert list(office.town.invoices.glob("bank/again-*")) == []


def test_the_log_names_the_clerk_who_sends_a_document(office):
    office.staff.post("/office/mail", data={"kind": "invoice", "number": "1"})
    with office.portal.records.change_log() as log:
        [entry] = log.entries(home="ann", most=1)
    assert (entry.subject, entry.by.way, bool(entry.by.name)) == ("mail", "portal", True)
    assert [each.after for each in entry.fields] == ["invoice-1", "ann@example.org"]
    assert (
        "Dokument per E-Mail" in office.staff.get("/office/changes", headers={"Accept-Language": "de"}).text
    )


def test_commands_preview_write_and_send(office):
    assert "there is no mail server" in run(office, "mail", "--send").output
    mail = office.town.settings.mail
    with (office.town.path / "market.toml").open("a") as file:
        file.write("[mail]\n")
        for name in ("host", "port", "sender", "user", "password_file", "ca"):
            file.write(f"{name} = {json.dumps(getattr(mail, name))}\n")
        file.write("invoices_from = 2024-05-01\n")
    assert "add --write" in run(office, "remind").output
    assert "is too much" in run(office, "remind", "--fee", 250, "--write").output
    assert json.loads(run(office, "remind", "--list", "--json").stdout) == []
    assert json.loads(run(office, "remind", "--write", "--json").stdout)["reminders"][0]["cents"] == 2_600
    assert "has had a reminder" in " ".join(run(office, "remind", "ann", "--write").output.split())
    assert exported_reminders(signed_in(office, Role.HOME, "ann")) == ["reminders/1.pdf"]
    office.portal.records.change_household("ann", consents=chosen((), [Purpose.SUPPORT], at_s=0))
    (auditor := signed_in(office, Role.AUDITOR)).post("/homes", data={"home": "ann"})
    assert exported_reminders(auditor) == []
    assert "1 waiting, 1 by-post, 1 outdated" in run(office, "mail").output  # the deadline was in 2024
    assert office.inbox == []
    office.inbox.answer = "451 4.3.0 Try again"
    assert run(office, "mail", "invoice-1", "--send").exit_code == 1
    office.inbox.answer = "250 OK"
    assert run(office, "mail", "invoice-1", "--send").exit_code == 0
    assert run(office, "mail", "invoice-1", "--send").exit_code == 2
    assert len(office.inbox) == 1


def test_a_home_sees_a_visit_when_staff_fetch_its_documents_in_any_way(office, monkeypatch):
    assert office.staff.post("/office/reminders", data={"home": "ann"}).status_code == 200
    [debits] = (office.town.invoices / "bank").glob("debits-*.xml")
    for path in ("invoices.zip?q=1", "reminders/1.pdf", "accounts/ann", f"bank-files/{debits.name}"):
        noted = []
        monkeypatch.setattr(office.portal.accounts.visits, "note", lambda *made, to=noted: to.extend(made))
        with office.staff.get(f"/office/{path}") as answer:
            assert answer.status_code == 200
        assert ("ann", "customer") in {(each.home, each.part) for each in noted}, path


def test_the_stored_reason_of_a_failed_mail_is_shown_in_german_and_stays_english_in_json(office):
    office.inbox.answer = "451 4.3.0 Try again"
    office.staff.post("/office/mail", data={"kind": "invoice", "number": "1"})
    german = {"Accept-Language": "de"}
    assert "der Mailserver antwortet mit 451" in office.staff.get("/office/mail", headers=german).text
    unsent = office.staff.get("/office/mail.json", headers=german).json["unsent"]
    assert any(each["reason"].startswith("the mail server answers 451") for each in unsent)
