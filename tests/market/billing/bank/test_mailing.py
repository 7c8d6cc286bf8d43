"""Invoices and reminders reach a real SMTP server, each once; `office.py` has the invoices."""

import asyncio
import os
import signal
import subprocess
import sys
from contextlib import asynccontextmanager, closing
from datetime import UTC, date, datetime
from types import SimpleNamespace

import msgspec
import pytest
from msgspec.structs import replace

from identity.tls import TlsAuthority
from market.backup import lost_invoices
from market.billing.bills.key import BillingError
from market.billing.invoicing.invoice_balance import InvoiceBalance
from market.billing.invoicing.neighbour_energy import NeighbourEnergy, NeighbourFlow
from market.billing.invoicing.numbering import Gap, write_gap
from market.billing.letters.outbox import MailBusy
from market.billing.letters.reminders import pdf_of
from market.office.bank.reminders import write_reminders
from market.office.documents.mailing import RETRY_AFTER_S, PostRoom
from market.office.mail import NoMailServer
from market.service.mailing import judge_mailings, keep_mailing
from tests.market.billing.bank.office import ACCOUNTS, CUSTOMERS, issue
from tests.market.billing.bank.statements import transfer
from tests.market.portal.mail_server import mail_server
from wattloom import DAY_S
from wattloom.supervision import Supervisor, running

NOW_S = int(datetime(2026, 4, 1, 12, tzinfo=UTC).timestamp())
WRITTEN = date(2026, 3, 4)


@pytest.fixture
def inbox(office, tmp_path):
    """Ann and Tom have addresses, Bob has one that is none."""
    addresses = {
        "ann": "ann@example.org",
        "tom": "tom@example.org",
        "bob": "bob@example.org\nBcc: x@example.org",
    }
    for home, address in addresses.items():
        move_address(office, home, address)
    with mail_server(office.town, tmp_path, invoices_from=WRITTEN) as inbox:
        yield inbox


def move_address(office, home, address):
    office.records.put_households((), customers={home: replace(CUSTOMERS[home], email=address)})


def send(office, *documents, after_s=0, **more):
    return list(PostRoom(office.town, office.records, NOW_S + after_s).send(documents, **more))


def mailings_of(office):
    return PostRoom(office.town, office.records, NOW_S).dispatch.states()


def states(office):
    return [each.state for each in mailings_of(office) if each.document in {"invoice-1", "invoice-4"}]


def set_mail(office, **changes):
    office.town.settings = replace(office.town.settings, mail=replace(office.town.settings.mail, **changes))


async def test_an_e_mail_states_the_amount_after_set_off_unless_its_invoice_has_no_balance(
    office, inbox, sample
):
    balance = InvoiceBalance(
        previous_cents=0, payments_cents=-1_200, document_cents=5_200, set_off_cents=1_200, pay_cents=4_000
    )
    issue(office.folder, sample, 4, "tom", 5_200, 4_000, balance=balance)
    send(office)
    old, new = (each.get_body().get_content() for each in inbox)
    assert "EUR by" not in old
    assert "Please pay 40.00 EUR by" in new


async def test_an_e_mail_states_the_energy_from_neighbours_and_the_saving(office, inbox, sample):
    bought = NeighbourFlow(energy_wh=10_000, amount_nano=1_870_000_000, tariff_nano=3_180_000_000)
    neighbours = NeighbourEnergy(bought=bought, sold=NeighbourFlow(energy_wh=9))
    alone_cents = sample.invoice.total_cents + 131
    issue(office.folder, sample, 4, "tom", 5_200, 5_200, neighbours=neighbours, alone_cents=alone_cents)
    send(office)
    _, new = (each.get_body().get_content() for each in inbox)
    assert "10.00 kWh from neighbours at 0.187 EUR/kWh, instead of 0.318 EUR/kWh." in new
    assert "You are 1.31 EUR better off than with your tariff alone." in new
    assert "to neighbours" not in new


async def test_each_invoice_leaves_once_with_its_pdf_and_the_rest_is_listed_for_the_post(
    office, inbox, sample
):
    assert [each.state for each in send(office)] == ["sent", "by-post", "by-post", "sent", "by-post"]
    assert send(office, after_s=DAY_S) == []
    assert [each["To"] for each in inbox] == ["ann@example.org", "tom@example.org"]
    [pdf] = inbox[1].iter_attachments()
    assert (pdf.get_filename(), pdf.get_content_type()) == ("invoice-4.pdf", "application/pdf")
    assert pdf.get_content() == (office.folder / sample.month / "tom-4.pdf").read_bytes()
    assert inbox[1]["Subject"] == "Stadtwerke: Invoice 4"
    assert "Hello Tom Müller," in inbox[1].get_body().get_content()
    with pytest.raises(BillingError, match="may have reached the customer"):
        send(office, "invoice-2", "invoice-4")
    send(office, "invoice-4", again=True)
    assert len(inbox) == 3


@pytest.mark.parametrize("since", [None, date(2026, 3, 5)])
async def test_earlier_invoices_leave_only_if_a_clerk_names_them(office, inbox, sample, since):
    set_mail(office, invoices_from=since)
    issue(office.folder, replace(sample, issued_on=date(2026, 3, 5)), 6, "tom", 100, 0)
    assert [each.document for each in send(office)] == (["invoice-6"] if since else [])
    assert [each.state for each in send(office, "invoice-1")] == ["sent"]
    for name, words in (("invoice-9", "no invoice 9"), ("../17", "names no document")):
        with pytest.raises(BillingError, match=words):
            send(office, name)


@pytest.mark.parametrize(
    ("stage", "answer", "state", "count"),
    [
        ("recipient_answer", "450 4.2.0 Greylisted", "waiting", 2),
        ("recipient_answer", "554 5.7.1 Relay access denied", "waiting", 2),
        ("recipient_answer", None, "waiting", 2),
        ("answer", "451 4.3.0 Try again", "waiting", 2),
        ("answer", "550 5.4.5 Daily user sending limit exceeded", "waiting", 2),
        ("answer", "554 Sending is paused for this account", "waiting", 2),
        ("recipient_answer", "550 5.1.1 No such user", "refused", 0),
        ("answer", "552 5.3.4 Too big", "refused", 0),
        ("answer", "552 5.2.2 The recipient is over quota", "refused", 0),
        ("answer", None, "unsure", 2),
    ],
)
async def test_only_what_surely_has_not_left_is_tried_again(office, inbox, stage, answer, state, count):
    setattr(inbox, stage, answer)
    send(office)
    assert states(office) == [state] * 2
    setattr(inbox, stage, "250 OK")
    assert send(office, after_s=60, pause_s=RETRY_AFTER_S) == []
    send(office, after_s=RETRY_AFTER_S, pause_s=RETRY_AFTER_S)
    assert len(inbox) == count


async def test_after_a_week_of_deferrals_the_clerk_corrects_the_address(office, inbox):
    inbox.recipient_answer = "450 4.1.2 Domain not found"
    send(office)
    send(office, after_s=8 * DAY_S)
    assert states(office) == ["refused"] * 2
    inbox.recipient_answer = "250 OK"
    move_address(office, "tom", "tom@example.net")
    send(office, "invoice-4")
    assert [each["To"] for each in inbox] == ["tom@example.net"]


@pytest.mark.parametrize(
    ("stage", "answer"),
    [
        ("answer", "554 5.2.2 mailbox full; STOREDRV.Submission.Exception:QuotaExceededException"),
        ("answer", "554 5.2.2 mailbox full"),
        ("answer", "550 5.2.251 Sender throttled due to continuous mailbox full errors."),
        ("recipient_answer", "550 5.1.1 <energy@example.org>: Sender address rejected: User unknown"),
    ],
)
async def test_the_senders_fault_lets_documents_wait_until_it_is_mended(office, inbox, stage, answer):
    setattr(inbox, stage, answer)
    send(office)
    first, _ = send(office, after_s=8 * DAY_S)
    assert states(office) == ["waiting"] * 2
    assert f"{answer[4:]}; the fault is the sender's" in str(first.reason)
    setattr(inbox, stage, "250 OK")
    send(office, after_s=9 * DAY_S)
    assert len(inbox) == 2


async def test_the_servers_reason_is_one_short_line_without_the_recipient(office, inbox):
    inbox.recipient_answer = f"550-5.1.1 <ann@example.org>: \x1b[2Junknown\r\n550 {'x' * 400}"
    [refused] = send(office, "invoice-1")
    assert str(refused.reason).startswith("the mail server answers 550: 5.1.1 (address) [2Junknown xxx")
    assert len(str(refused.reason)) < 350


async def test_an_international_domain_is_sent_in_its_ascii_form(office, inbox):
    set_mail(office, sender="strom@grün.example")
    move_address(office, "ann", "a&b@Straße.example")
    send(office, "invoice-1")
    assert (inbox[0]["From"], inbox[0]["To"]) == ("strom@xn--grn-ioa.example", "a&b@xn--strae-oqa.example")


async def test_only_the_answer_to_the_whole_message_is_awaited_for_ten_minutes(office, inbox, monkeypatch):
    timeouts_s = []  # of the socket, at each reply
    monkeypatch.setattr("wattloom.timely.longest_s", lambda timeout_s: timeouts_s.append(timeout_s) or 600)
    send(office, "invoice-1")
    assert (set(timeouts_s[:-3]), timeouts_s[-3:]) == ({20}, [120, 600, 20])


async def test_a_wrong_password_and_a_lost_pdf_lose_nothing(office, inbox, sample):
    user = office.town.settings.mail.user
    set_mail(office, user="")
    with pytest.raises(NoMailServer):
        send(office)
    assert states(office) == ["waiting"] * 2
    set_mail(office, user=user)
    (office.folder / sample.month / "ann-1.pdf").unlink()
    send(office)
    assert states(office) == ["damaged", "sent"]
    assert "invoice-1: Its PDF is lost" in judge_mailings(mailings_of(office), now_s=NOW_S).sentence


async def test_a_damaged_record_of_one_email_holds_up_no_other(office, inbox):
    send(office, "invoice-1")
    (office.folder / "mail" / "invoice-1.json").write_text("{")
    send(office)
    assert states(office) == ["unsure", "sent"]
    assert len(inbox) == 2


async def test_a_server_that_keeps_hanging_up_does_not_cost_the_whole_batch(office, inbox, sample):
    for number in (6, 7):
        issue(office.folder, sample, number, "tom", 100, 0)
    inbox.answer = None
    with pytest.raises(NoMailServer):
        send(office)
    inbox.answer = "250 OK"
    assert [(each.document, each.state) for each in send(office)] == [("invoice-7", "sent")]


async def test_a_damaged_document_is_named_and_holds_up_no_other(office, inbox):
    whole = (file := office.folder / "issued" / "1.json").read_bytes()
    file.write_bytes(whole[:100])
    assert "1.json" in str(send(office)[0].reason)
    assert states(office) == ["waiting", "sent"]
    assert "invoice-1: " in judge_mailings(mailings_of(office), now_s=NOW_S).sentence
    file.write_bytes(whole)
    send(office)
    assert states(office) == ["sent"] * 2
    assert len(inbox) == 2


async def test_two_senders_do_not_send_at_once(office, inbox):
    with closing(PostRoom(office.town, office.records, NOW_S).send()) as first:
        next(first)
        with pytest.raises(MailBusy):
            send(office)
    send(office)
    assert len(inbox) == 2


SENDER = """
import sys, msgspec, pathlib
from market.office.documents.mailing import PostRoom
from market.storage.folder import Town
from market.storage.settings import MailSettings
town = Town(pathlib.Path(sys.argv[1]))
mail = msgspec.json.decode(sys.argv[2], type=MailSettings)
town.settings = msgspec.structs.replace(town.settings, mail=mail)
sys.stdin.read()
list(PostRoom(town, town.records(), 1).send())
"""


@pytest.mark.long
async def test_a_sender_that_is_killed_during_the_handover_sends_nothing_twice(office, inbox):
    words = [sys.executable, "-c", SENDER, office.town.path, msgspec.json.encode(office.town.settings.mail)]
    with subprocess.Popen(words, stdin=subprocess.PIPE) as sender:

        def keep_and_kill(message):
            list.append(inbox, message)
            os.kill(sender.pid, signal.SIGKILL)

        inbox.append = keep_and_kill
        sender.communicate()
    del inbox.append
    send(office)
    assert sender.returncode == -signal.SIGKILL
    assert states(office) == ["unsure", "sent"]
    assert len(inbox) == 2


async def test_after_a_restore_what_waited_may_have_left(office, inbox):
    write_gap(office.folder, Gap(held_since_s=NOW_S))
    with pytest.raises(BillingError, match="held since the restore"):
        send(office)
    lost_invoices.resume(office.town, 5)
    assert send(office) == []
    assert states(office) == ["unsure"] * 2
    assert inbox == []


@pytest.mark.parametrize(
    ("paid_cents", "after_days", "state"), [(0, 0, "sent"), (100, 0, "outdated"), (0, 15, "outdated")]
)
async def test_a_reminder_is_sent_while_it_is_true(office, inbox, paid_cents, after_days, state):
    set_mail(office, invoices_from=date(2026, 4, 1))
    await write_reminders(office.desk(date(2026, 4, 1)), anyway=True)
    await office.book(transfer(paid_cents, "Invoice 4", iban=ACCOUNTS["tom"]))
    assert [(each.document, each.state) for each in send(office, after_s=after_days * DAY_S)] == [
        ("reminder-1", state)
    ]
    pdfs = [part.get_content() for each in inbox for part in each.iter_attachments()]
    assert pdfs == [pdf_of(office.folder, 1).read_bytes()] * (state == "sent")


@asynccontextmanager
async def mailing_service(office, key, after_s=0):
    """Run the service's task, and yield the reports of one of its checks."""
    town, reports = office.town, asyncio.Queue()

    class Watched(Supervisor):
        def report(self, check):
            if check.key == key:
                reports.put_nowait(check)
            return super().report(check)

    clock = SimpleNamespace(seconds=lambda: NOW_S + after_s)
    market = SimpleNamespace(town=town, records=office.records, settings=town.settings, clock=clock)
    async with running(keep_mailing(market, Watched())):
        yield reports


async def test_the_service_warns_of_a_refusing_server_and_sends_once_it_is_mended(office, inbox):
    user = office.town.settings.mail.user
    set_mail(office, user="")
    async with mailing_service(office, "market.mailing") as reports:
        assert (await reports.get()).state == "warning"
        set_mail(office, user=user)
        while (await reports.get()).state != "ok":
            pass
    assert states(office) == ["sent"] * 2
    assert len(inbox) == 2


@pytest.mark.parametrize("security", ["starttls", "tls"])
async def test_the_service_sends_by_itself_over_tls_and_only_to_a_server_that_it_trusts(
    office, tmp_path, security
):
    move_address(office, "tom", "tom@example.org")
    login = {"user": ""} if security == "tls" else {}  # the test's server offers a login only after STARTTLS
    with mail_server(
        office.town, tmp_path, speaks=security, security=security, invoices_from=WRITTEN, **login
    ) as inbox:
        authority = office.town.mail.ca
        (stranger := tmp_path / "stranger").write_bytes(
            TlsAuthority.create("other", not_before_s=NOW_S).issue_server(not_before_s=NOW_S).ca_pem
        )
        set_mail(office, ca=str(stranger))
        async with mailing_service(office, "market.mailing") as reports:
            assert "certificate" in (await reports.get()).sentence
            assert (states(office), inbox) == (["by-post", "waiting"], [])
            set_mail(office, ca=authority)
            while (await reports.get()).state != "ok":
                pass
    [pdf] = inbox[0].iter_attachments()
    assert [pdf.get_content()] == [file.read_bytes() for file in office.folder.glob("*/tom-4.pdf")]
    assert states(office) == ["by-post", "sent"]


@pytest.mark.parametrize(
    ("stage", "answer", "then", "sentence"),
    [
        (
            "recipient_answer",
            "554 5.7.1 No relay",
            ["waiting"] * 2,
            "invoice-1, invoice-4: the mail server answers 554: 5.7.1 No relay",
        ),
        (
            "answer",
            "552 5.3.4 Too big",
            ["refused"] * 2,
            "invoice-1, invoice-4: the mail server answers 552: 5.3.4 Too big",
        ),
        (
            "answer",
            None,
            ["unsure", "waiting"],
            "invoice-1: the mail server did not say whether it took the message",
        ),
    ],
)
async def test_a_check_names_documents_that_the_server_has_not_taken(
    office, inbox, stage, answer, then, sentence
):
    setattr(inbox, stage, answer)
    async with mailing_service(office, "market.unsent_mail") as reports:
        check = await reports.get()
    assert check.state == "warning"
    assert check.sentence == sentence
    assert states(office) == then
    setattr(inbox, stage, "250 OK")
    async with mailing_service(office, "market.unsent_mail", after_s=8 * DAY_S) as reports:
        assert (await reports.get()).state == "ok"
