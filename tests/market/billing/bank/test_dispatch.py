"""Each document is sent, printed, waiting in one list, or outdated; `office.py` has the invoices."""

import asyncio
import io
from collections import Counter
from contextlib import suppress
from datetime import UTC, date, datetime, timedelta

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st
from msgspec.structs import replace
from pypdf import PdfReader

from market.billing.letters.reminders import read_reminders
from market.billing.pdf.damage import read_whole_pdf
from market.billing.pdf.invoice_pdf import draw_invoice
from market.office.bank.reminders import write_reminders
from market.office.documents import by_post
from market.office.documents.dispatch import DamagedDocuments, Dispatch
from market.office.documents.mailing import PostRoom
from market.storage.size_cache import SizeCache
from tests.market.billing.bank.office import ACCOUNTS, CUSTOMERS, Office, issue
from tests.market.billing.bank.statements import transfer
from tests.market.portal.mail_server import mail_server

APRIL_1 = date(2026, 4, 1)


def set_address(office, home, address):
    office.records.put_households((), customers={home: replace(CUSTOMERS[home], email=address)})


def to_print(office, today=APRIL_1):
    batches = by_post.list_batches(office.folder, Dispatch(office.town, office.records, today).states())
    return [batch for batch in batches if not batch.is_printed]


def names(batches):
    return sorted(name for batch in batches for name in batch.documents)


async def test_without_a_mail_server_all_invoices_and_reminders_are_printed_whatever_the_addresses(office):
    set_address(office, "tom", "tom@example.org")
    await write_reminders(office.desk(APRIL_1), fee_cents=250, anyway=True)
    waiting = [*(f"invoice-{number}" for number in range(1, 7)), "reminder-1"]
    assert names(to_print(office)) == waiting
    set_address(office, "ann", "ann@example.org")
    assert names(to_print(office)) == waiting
    await office.book(transfer(5_200, "Invoice 4", iban=ACCOUNTS["tom"]))
    assert names(to_print(office)) == waiting[:-1]


async def test_invoices_before_the_first_day_of_e_mails_are_printed_and_then_never_sent(office, tmp_path):
    set_address(office, "ann", "ann@example.org")
    with mail_server(office.town, tmp_path, invoices_from=APRIL_1):
        [batch] = to_print(office)
    assert batch.numbers == [1, 2, 3, 4, 5]
    by_post.mark_printed(Dispatch(office.town, office.records, APRIL_1), batch)
    (tmp_path / "later").mkdir()
    with mail_server(office.town, tmp_path / "later", invoices_from=date.min) as inbox:
        assert list(PostRoom(office.town, office.records, 1).send()) == []
    assert inbox == []


async def test_only_unprinted_documents_of_customers_with_an_address_are_announced_as_e_mails(office):
    def count(today=APRIL_1, since=date.min):
        return Dispatch(office.town, office.records, today).count_to_send(since)

    await write_reminders(office.desk(APRIL_1), anyway=True)
    assert count() == 0
    set_address(office, "tom", "tom@example.org")
    assert count() == 2  # his invoice and his reminder
    assert count(since=APRIL_1) == 1
    assert count(today=date(2026, 6, 1)) == 1  # the reminder is outdated
    by_post.mark_printed_until(Dispatch(office.town, office.records, APRIL_1), APRIL_1)
    assert count() == 0


def test_no_damage_that_changes_the_text_of_a_pdf_goes_unnoticed(sample, tmp_path):
    def text_of(content):
        return [page.extract_text() for page in PdfReader(io.BytesIO(content)).pages]

    whole = draw_invoice(sample, "table.csv")
    (file := tmp_path / "invoice.pdf").write_bytes(whole)
    assert read_whole_pdf(file) == whole
    for at in range(0, len(whole) - 256, len(whole) // 25):
        for damaged in (whole[:at], whole[:at] + bytes(256) + whole[at + 256 :]):
            file.write_bytes(damaged)
            assert read_whole_pdf(file) is None or text_of(damaged) == text_of(whole)


class Month:
    """A clerk's actions, with a count of what has really reached the customers."""

    def __init__(self, office, sample, inbox, server):
        self.office, self.sample, self.inbox, self.server = office, sample, inbox, server
        self.today, self.invoices = APRIL_1, 5
        self.printed = Counter()
        self.set_mail(None)

    @property
    def dispatch(self):
        return Dispatch(self.office.town, self.office.records, self.today)

    def set_mail(self, mail):
        self.office.town.settings = replace(self.office.town.settings, mail=mail)

    async def do(self, action, choice):
        office, home = self.office, ("ann", "tom")[choice % 2]
        match action:
            case "invoice":
                self.invoices += 1
                issue(office.folder, replace(self.sample, issued_on=self.today), self.invoices, home, 100, 0)
            case "remind":
                await write_reminders(office.desk(self.today), anyway=True)
            case "pay":
                payment = transfer(
                    100, "Invoice 4", iban=ACCOUNTS["tom"], day=self.today, bank_ref=f"B{self.today}"
                )
                await office.book(payment, day=str(self.today), name=f"S{self.today}")
            case "wait":
                self.today += timedelta(days=8 * choice + 1)
            case "address":
                set_address(office, home, f"{home}@example.org" if choice < 4 else "")
            case "server":
                first_day = (None, date.min, date.min, self.today, APRIL_1)[choice - 1]
                self.set_mail(replace(self.server, invoices_from=first_day) if choice else None)
            case "send" if office.town.mail:
                self.send(
                    "550 5.1.1 No such user" if choice == 5 else "450 Later" if choice == 4 else "250 OK"
                )
            case "print":
                self.print(to_print(office, self.today)[choice % 2 :][:1])
            case "damage":
                self.dispatch.pdf_path(f"invoice-{min(choice + 1, self.invoices)}").write_bytes(b"%PDF")

    def send(self, answer):
        self.inbox.recipient_answer = answer
        now_s = int(datetime(*self.today.timetuple()[:3], 12, tzinfo=UTC).timestamp())
        list(PostRoom(self.office.town, self.office.records, now_s).send())

    def print(self, batches):
        for batch in batches:
            with suppress(DamagedDocuments):
                by_post.mark_printed(self.dispatch, batch)
                self.printed.update(batch.documents)

    def outdated(self):
        """Only Tom is ever reminded. His payments change the open amount of invoice 4."""
        open_now = self.office.item(4).open_cents
        for reminder in read_reminders(self.office.folder):
            if self.today > reminder.pay_by or reminder.lines[0].open_cents != open_now:
                yield f"reminder-{reminder.number}"

    def check(self):
        """Return the documents that wait, after finding each document in exactly one place."""
        attached = [part for message in self.inbox for part in message.iter_attachments()]
        assert all(part.get_content().rstrip().endswith(b"%%EOF") for part in attached)
        reached = self.printed + Counter(part.get_filename().removesuffix(".pdf") for part in attached)
        states = self.dispatch.states()
        undelivered = (each.state for each in states if each.state not in ("sent", "printed"))
        assert self.dispatch.count_undelivered(SizeCache()) == Counter(undelivered)
        waiting = [each.document for each in states if each.state in {"waiting", "damaged"}]
        waiting += names(to_print(self.office, self.today))
        documents = [f"invoice-{number}" for number in range(1, self.invoices + 1)]
        documents += [f"reminder-{each.number}" for each in read_reminders(self.office.folder)]
        assert reached + Counter(waiting) + Counter(set(self.outdated()) - reached.keys()) == Counter(
            documents
        )
        assert {each.document for each in states if each.state in {"sent", "printed"}} == reached.keys()
        return waiting

    def finish(self):
        """Do what the lists ask for. Damage shows only at the first attempt, so that takes two rounds."""
        for _ in range(2):
            for each in self.dispatch.states():
                if each.state == "damaged":
                    self.dispatch.redraw(each.document)
            if self.office.town.mail:
                self.send("250 OK")
            self.print(to_print(self.office, self.today))


ACTIONS = (
    "invoice",
    "remind",
    "pay",
    "wait",
    "address",
    "address",
    "server",
    "send",
    "send",
    "print",
    "damage",
)


@pytest.fixture
def inbox(town_and_records, tmp_path):
    town, _ = town_and_records
    with mail_server(town, tmp_path, speaks="none", security="none", user="") as inbox:
        inbox.server = town.mail
        yield inbox


@settings(max_examples=25, deadline=None, suppress_health_check=list(HealthCheck))
@given(steps=st.lists(st.tuples(st.sampled_from(ACTIONS), st.integers(0, 5)), min_size=12, max_size=20))
def test_every_document_is_always_in_exactly_one_state(town_and_records, sample, inbox, steps):
    async def live():
        inbox.clear()
        month = Month(await Office(*town_and_records).open(sample), sample, inbox, inbox.server)
        for step in steps:
            await month.do(*step)
            month.check()
        month.finish()
        assert month.check() == []

    asyncio.run(live())
