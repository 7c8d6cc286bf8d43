"""Find the manual changes behind a payout in the change log.

An entry counts for all payouts of energy, unless this module knows that it is harmless or whom it concerns.
A new kind of entry therefore makes payouts wait, rather than opening a way around the second person.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from datetime import tzinfo
from typing import Final

from market.billing.bank.items import Receivables
from market.billing.invoicing.issued import DocumentKind, IssuedInvoice
from market.local_time import local_time
from market.town.records.change_log import ERASED, ChangeSubject, LoggedChange

HARMLESS_SUBJECTS: Final = frozenset(
    {
        ChangeSubject.ACCESS,
        ChangeSubject.APPROVAL,
        ChangeSubject.BACKUP,
        ChangeSubject.DECISION,
        ChangeSubject.ERASED,
        ChangeSubject.INVITATION,
        ChangeSubject.KEY,
        ChangeSubject.LETTER,
        ChangeSubject.MAIL,
        ChangeSubject.MAIL_SETTINGS,
        ChangeSubject.PERMISSIONS,
        ChangeSubject.RENEWAL,
        ChangeSubject.REQUEST,
        ChangeSubject.SIGN_IN,
        ChangeSubject.STATEMENT,
        ChangeSubject.TOKEN,
    }
)

CONTACT_COLUMNS: Final = frozenset(
    {"name", "address", "country", "language", "email", "customer_number"}
    | {"iban", "bic", "account_holder", "town_for_bank"}
    | {"mandate_reference", "mandate_signed_on", "mandate_last_used_on"}
)
"""The fields of a customer that change no amount."""

HOME_SUBJECTS: Final = frozenset(
    {
        ChangeSubject.CUSTOMER,
        ChangeSubject.POINTS,
        ChangeSubject.TERMS,
        ChangeSubject.DEPOSIT,
        ChangeSubject.ENROLMENT,
        ChangeSubject.ERASURE,
    }
)
"""Entries that concern one home. Readings are not among them, because they change what neighbours earn."""


class ManualChanges:
    """The change log, indexed by the payouts that each entry can affect.

    Attributes
    ----------
    approved_ibans : each home and IBAN that a second person has approved
    """

    def __init__(self, entries: Sequence[LoggedChange], books: Receivables, zone: tzinfo) -> None:
        self.approved_ibans = set[tuple[str, str]]()
        self._books = books
        self._zone = zone
        self._end = max((entry.number for entry in entries), default=0) + 1
        self._runs: dict[int, int] = {}
        self._of_market: list[LoggedChange] = []
        self._of_home = defaultdict[str, list[LoggedChange]](list)
        self._of_invoice = defaultdict[int, list[LoggedChange]](list)
        self._of_iban = defaultdict[tuple[str, str], list[LoggedChange]](list)
        self._joins = defaultdict[str, list[LoggedChange]](list)
        for entry in sorted(entries, key=lambda entry: entry.number):
            self._index(entry)

    def behind(self, invoice: IssuedInvoice, iban: str, reviewed: Iterable[int]) -> list[LoggedChange]:
        """Return the changes that may have raised or redirected the payout of a document.

        `reviewed` are the home's documents whose changes a second person has seen.
        """
        run = self._runs.get(invoice.number, self._end)
        reviewed_runs = (self._runs.get(number, 0) for number in reviewed)
        seen = max((earlier for earlier in reviewed_runs if earlier < run), default=0)
        if invoice.corrects is not None:
            seen = min(seen, self._runs.get(invoice.corrects, 0))
        if invoice.payment.carried_cents > 0 or invoice.extras.instalments:  # it pays for earlier periods too
            seen = 0
        found = [*self._of_account(invoice, seen), *self.behind_iban(invoice.home, iban)]
        if invoice.kind is DocumentKind.INVOICE:
            found += [entry for entry in self._of_energy(invoice, seen) if entry.number < run]
        return found

    def behind_iban(self, home: str, iban: str) -> list[LoggedChange]:
        """Return the entries that have given a home this IBAN, unless a second person has approved it."""
        if (home, iban) in self.approved_ibans:
            return []
        return self._of_iban[home, iban] + self._of_iban[home, ERASED]

    def is_in_next_run(self, number: int, *, after: int) -> bool:
        """Tell whether a document is from the first invoice run that followed the document `after`."""
        first = min((run for written, run in self._runs.items() if written > after), default=self._end)
        return number > after and self._runs.get(number, self._end) == first

    def _of_account(self, invoice: IssuedInvoice, seen: int) -> Iterator[LoggedChange]:
        """Yield the work on the document's own case, and on debts that the payout would else have paid."""
        yield from (entry for entry in self._joins[invoice.home] if entry.number > seen)
        for case in self._books.cases_of(self._books.accounts[invoice.number]):
            is_own = any(claim.head.number == invoice.number for claim in case)
            for claim in case:
                for entry in self._of_invoice[claim.head.number]:
                    may_pay_debt = entry.subject is ChangeSubject.BANK or claim.set_off_cents < 0
                    if is_own or (may_pay_debt and entry.number > seen):
                        yield entry

    def _of_energy(self, invoice: IssuedInvoice, seen: int) -> Iterator[LoggedChange]:
        for entry in self._of_market:
            # The log does not show a file's values, so an upload counts for each period that had begun.
            is_upload = entry.subject is ChangeSubject.READINGS
            if entry.number > seen or (
                is_upload and local_time(entry.at_s, self._zone).date() >= invoice.first
            ):
                yield entry
        has_shares = any(line.meter for line in (*invoice.invoice.charges, *invoice.invoice.income))
        depends_on_neighbours = has_shares or invoice.corrects is not None
        for home in self._of_home if depends_on_neighbours else [invoice.home]:
            yield from (entry for entry in self._of_home[home] if entry.number > seen)

    def _index(self, entry: LoggedChange) -> None:
        texts = {field.column: field.after for field in entry.fields}
        subject = entry.subject
        if subject is ChangeSubject.APPROVAL:
            self.approved_ibans.add((entry.home, texts["iban"]))
        elif subject is ChangeSubject.CUSTOMER and "iban" in texts:
            self._of_iban[entry.home, texts["iban"]].append(entry)
        if subject in HARMLESS_SUBJECTS or (
            subject is ChangeSubject.CUSTOMER and texts.keys() <= CONTACT_COLUMNS
        ):
            return
        if subject is ChangeSubject.INVOICE_RUN:
            first, _, last = texts["invoices"].partition("-")
            self._runs |= dict.fromkeys(range(int(first), int(last or first) + 1), entry.number)
        elif subject in {ChangeSubject.BANK, ChangeSubject.DOCUMENT}:
            for number in filter(None, texts.get("invoices", "").split(", ")):
                self._of_invoice[int(number)].append(entry)
        elif subject is ChangeSubject.ACCOUNT:
            self._joins[entry.home].append(entry)
        elif subject in HOME_SUBJECTS and entry.home and "meter_weights" not in texts:
            self._of_home[entry.home].append(entry)
        else:
            self._of_market.append(entry)
