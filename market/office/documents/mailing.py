"""Send invoices and reminders by e-mail, each once. Only a clerk sends one again."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from functools import cached_property
from typing import Final, NamedTuple

from msgspec.structs import replace

from market.billing.bills.key import SAME_FORM, BillingError
from market.billing.customers import Customer, Utility
from market.billing.invoicing.numbering import issued_numbers, require_resumed
from market.billing.invoicing.ranges import find_number, printed_in
from market.billing.letters import outbox, reminders
from market.billing.letters.outbox import Mailing, MailState
from market.billing.letters.texts import invoice_text, mail_text, reminder_title
from market.billing.wording import Wording
from market.office.changes.change_log import author_of, log_action
from market.office.documents.dispatch import DamagedDocuments, Dispatch
from market.office.mail import (
    MAX_UNANSWERED,
    MailError,
    MailRefused,
    NoMailServer,
    NotSent,
    SenderRefused,
    connected,
    send,
)
from market.storage.folder import Town
from market.storage.records import Records
from market.storage.records.change_log import ChangeSubject
from market.storage.settings import MailSettings
from wattloom import DAY_S
from wattloom.messages import Message, Remedy, message_of
from wattloom.processes import check_stop

RETRY_AFTER_S: Final = 1_800
"""Pause before the service offers a deferred message again. Source: RFC 5321, 4.5.4.1."""

GIVE_UP_AFTER_S: Final = 7 * DAY_S


class _Letter(NamedTuple):
    home: str
    customer: Customer
    address: str
    title: str
    words: Wording
    is_outdated: bool = False
    payment: str = ""
    printed: str = ""


def document_name(town: Town, typed: str) -> str:
    """Return a name such as invoice-17 for a printed number; other texts stay. May raise `BillingError`."""
    number = typed.removeprefix("invoice-")
    return (
        f"invoice-{find_number(town.invoices, number)}"
        if printed_in(number) and not typed.startswith("reminder")
        else typed
    )


def _unknown(kind: str, number: int) -> Message:
    if kind == "reminder":
        return Message("there is no reminder %(number)s; compare the number with the list", number=number)
    return Message("there is no invoice %(number)s; compare the number with the list", number=number)


@dataclass
class PostRoom:
    """Sends invoices and other documents; all of its work counts as done at the time `now_s`.

    If a method raises `BillingError`, it has not sent anything. Each document that a clerk sends by name is
    recorded in the change log. For `by`, see `author_of`.
    """

    town: Town
    records: Records
    now_s: int
    by: str = ""

    def chosen(self, documents: Sequence[str] = (), *, again: bool = False) -> list[Mailing]:
        """Return the named documents, or all pending ones. One that may have been sent requires `again`."""
        if not documents:
            return self.dispatch.offered()
        folder = self.town.invoices
        known = outbox.read_mailings(folder, None)
        numbers = {"invoice": issued_numbers(folder), "reminder": reminders.reminder_numbers(folder)}
        found = []
        for name in dict.fromkeys(document_name(self.town, each) for each in documents):
            kind, number = outbox.split_name(name)
            if number not in numbers[kind]:
                raise BillingError(_unknown(kind, number))
            if not again and name in known and known[name].state in {MailState.SENT, MailState.UNSURE}:
                remedy = Remedy("confirm a second e-mail", place="--again", page=SAME_FORM)
                raise BillingError("%(name)s: may have reached the customer", name=name, remedy=remedy)
            found.append(Mailing(document=name))
        return found

    def send(
        self, documents: Sequence[str] = (), *, again: bool = False, pause_s: int = 0
    ) -> Iterator[Mailing]:
        """Send what `chosen` returns, except what was deferred within `pause_s`; yield each result.

        Raises
        ------
        NoMailServer : the rest stays as it was
        """
        if (settings := self.town.mail) is None:
            remedy = Remedy("set up e-mail", place="[mail] in market.toml", page="office.mail_settings.show")
            raise BillingError("there is no mail server", remedy=remedy)
        require_resumed(self.town.invoices)
        if documents:
            self.records.require_writable()
        unanswered = 0
        with outbox.sending(self.town.invoices):
            for mailing in self.chosen(documents, again=again):
                check_stop()
                if mailing.last_s and abs(self.now_s - mailing.last_s) < pause_s:
                    continue
                if unanswered == MAX_UNANSWERED:
                    raise NoMailServer("the mail server has ended the connection")
                utility = self.dispatch.customers.utility
                try:
                    letter = self._letter(mailing.document)
                except BillingError as damage:
                    # Only report this, because the document may be too old to be sent anyway.
                    yield replace(mailing, reason=message_of(damage))
                    continue
                try:
                    done = outbox.record(self.town.invoices, self._send(settings, utility, mailing, letter))
                except DamagedDocuments as damage:  # one file must not hold up the others
                    outbox.record(self.town.invoices, replace(mailing, last_s=self.now_s))
                    yield replace(mailing, state=MailState.DAMAGED, reason=message_of(damage))
                    continue
                if documents:
                    texts = {"document": done.document, "email": done.address}
                    log_action(self.records, author_of(self.by), ChangeSubject.MAIL, letter.home, {}, texts)
                unanswered = (
                    0 if done.state is MailState.SENT else unanswered + (done.state is MailState.UNSURE)
                )
                yield done

    def _send(self, settings: MailSettings, utility: Utility, before: Mailing, letter: _Letter) -> Mailing:
        mailing = replace(before, first_s=before.first_s or self.now_s, last_s=self.now_s, reason="")
        if letter.is_outdated:
            return replace(mailing, state=MailState.OUTDATED)
        if not letter.address:
            return replace(mailing, state=MailState.BY_POST, address="")
        mailing = replace(mailing, address=letter.address)
        [pdf] = self.dispatch.outgoing_pdfs([before.document])
        subject = " ".join(f"{utility.name}: {letter.title}".split())
        own_text = utility.mail_text if before.document.startswith("invoice") else ""
        text = mail_text(
            letter.title, letter.customer, utility, letter.words, letter.payment, own_text=own_text or ""
        )
        # A connection of its own: on one that the server has closed, a failure would look like a lost answer.
        with connected(settings, self.town.path) as server:
            outbox.record(self.town.invoices, replace(mailing, state=MailState.UNSURE))
            try:
                attached = {f"{letter.printed or before.document}.pdf": pdf}
                send(
                    server,
                    sender=settings.sender,
                    sender_name=utility.mail_sender_name or (utility.name if utility.has_members else ""),
                    to=letter.address,
                    subject=subject,
                    text=text,
                    pdfs=attached,
                )
            except NoMailServer:
                outbox.record(self.town.invoices, before)
                raise
            except SenderRefused as error:  # no week ends this, because the address is not at fault
                return replace(mailing, state=MailState.WAITING, reason=message_of(error))
            except NotSent as error:
                is_over = self.now_s - mailing.first_s > GIVE_UP_AFTER_S
                state = MailState.REFUSED if is_over else MailState.WAITING
                return replace(mailing, state=state, reason=message_of(error))
            except MailError as error:
                state = MailState.REFUSED if isinstance(error, MailRefused) else MailState.UNSURE
                return replace(mailing, state=state, reason=message_of(error))
        return replace(mailing, state=MailState.SENT)

    def _letter(self, document: str) -> _Letter:
        dispatch = self.dispatch
        kind, number = outbox.split_name(document)
        reminder = reminders.read_reminder(self.town.invoices, number) if kind == "reminder" else None
        issued = dispatch.invoice_of(document)
        customer = reminders.customer_today(dispatch.customers, issued) or issued.customer
        address = dispatch.address_of(document)
        words = Wording.of(issued.utility, (reminder or issued).customer.language, issued.invoice.currency)
        if reminder is not None:
            title = reminder_title(reminder, words)
            return _Letter(issued.home, customer, address, title, words, dispatch.is_outdated(document))
        from market.billing.pdf.invoice_sentences import title_of  # loads the PDF libraries

        title = title_of(issued, words)
        payment = invoice_text(issued, words, dispatch.outdated_request_of(document))
        printed = "_".join(printed_in(issued.printed_number))
        return _Letter(issued.home, customer, address, title, words, payment=payment, printed=printed)

    @cached_property
    def dispatch(self) -> Dispatch:
        """The states of the documents on the day of `now_s`."""
        return Dispatch(self.town, self.records, self.town.settings.calendar.day(self.now_s))
