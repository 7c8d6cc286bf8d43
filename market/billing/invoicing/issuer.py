"""Issue monthly invoices and corrections: give each its number, and compute its payment.

A number is used once, and none is left out. A correction is a new document with the whole month's figures: it
asks for the difference to the version before. A small difference waits for the home's next invoice instead.
"""

import pickle
import zlib
from collections import defaultdict
from collections.abc import Callable, Container, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import date
from typing import NamedTuple

from chaincode.accounts.records import Account
from market.billing.bank.rules import due_date
from market.billing.bills.billed import BilledPeriod
from market.billing.customers import Customer, Customers
from market.billing.invoicing.balance import MonthBalance, find_imbalances, sum_up
from market.billing.invoicing.corrections import InvoicedMonth, standing_of
from market.billing.invoicing.home_month import DayFigures, HomeMonth
from market.billing.invoicing.issued import Difference, IssuedInvoice
from market.billing.invoicing.meters import MetersOf, metered_of
from market.billing.invoicing.months import Month, bill_home, days_of, months_later
from market.billing.invoicing.numbering import INVOICES_FOLDER
from market.billing.invoicing.payment import InvoicePayment, split_payment
from market.billing.invoicing.self_billing import self_billed, vat_status
from market.tariffs.invoice_lines import Delivered, make_invoice, with_producer_vat
from market.tariffs.tariff import Tariff


class _Packed:
    """A home's month, compressed: a run keeps those of all homes, and each has 150 kB of slots."""

    __slots__ = ("_packed",)

    def __init__(self, figures: HomeMonth) -> None:
        self._packed = zlib.compress(pickle.dumps(figures), level=1)

    def unpack(self) -> HomeMonth:
        figures: HomeMonth = pickle.loads(zlib.decompress(self._packed))  # noqa: S301 - it never left memory
        return figures


class NewInvoice:
    """An invoice to be stored, with the figures of each slot."""

    __slots__ = ("_figures", "issued")

    def __init__(self, issued: IssuedInvoice, figures: HomeMonth) -> None:
        self.issued, self._figures = issued, _Packed(figures)

    @property
    def figures(self) -> HomeMonth:
        """The month's figures, unpacked anew on each access."""
        return self._figures.unpack()


@dataclass(frozen=True, slots=True)
class MonthOfInvoices:
    """A month's new invoices, and the problems that remain.

    Attributes
    ----------
    wrong : by home, why it gets no invoice yet: what is missing, or what does not fit
    imbalances : by day, what does not add up between homes
    balance : the sums over all homes whose month is complete
    """

    new: list[NewInvoice]
    wrong: dict[str, list[str]]
    imbalances: dict[date, list[str]]
    balance: MonthBalance


class _Small(NamedTuple):
    """A small difference to be carried forward, with the figures for a correction (None if too small)."""

    difference: Difference
    tariff: Tariff
    figures: _Packed | None


class Issuer:
    """Makes the invoices of one run: `add` its months, the oldest first, then `finish`. It stores nothing.

    Parameters
    ----------
    issued : every invoice that was sent for these months and later ones, and the latest one of each home
    accounts : by party id, as they stand now; what homes have locked or spent is not paid out
    after_number : numbers up to it are taken, even if their invoices were lost
    carry_below_cents : a correction of less waits for the home's next invoice
    pays_rest : whether a home that has left gets a correction for earnings that have become free since
    unpaid_nano : the ledger's part of what is unpaid of an invoice, or with True of all its home's invoices;
        it is asked only for credit notes
    """

    def __init__(
        self,
        customers: Customers,
        *,
        issued: Iterable[IssuedInvoice],
        accounts: Mapping[str, Account],
        today: date,
        after_number: int = 0,
        carry_below_cents: int = 0,
        pays_rest: bool = True,
        meters_of: MetersOf | None = None,
        unpaid_nano: Callable[[int, bool], int] | None = None,
    ) -> None:
        self.new: list[NewInvoice] = []
        self.sent: dict[str, list[IssuedInvoice]] = defaultdict(list)
        for each in sorted(issued, key=lambda each: each.number):
            self.sent[each.home].append(each)
        self._number = max([after_number, *(sent[-1].number for sent in self.sent.values())])
        self._customers, self._accounts, self._today = customers, dict(accounts), today
        self._carry_below_cents, self._meters_of = carry_below_cents, meters_of
        self._pays_rest, self._unpaid_nano = pays_rest, unpaid_nano
        self._small: dict[str, list[_Small]] = defaultdict(list)

    def add(self, month: Month, *, without: Container[str] = ()) -> MonthOfInvoices:
        """Make a month's invoices and corrections; a home with a missing or wrong day holds up no other.

        Raises
        ------
        NoPrice : the tariff does not cover the month
        """
        by_home: dict[str, list[BilledPeriod]] = {
            home: [] for home in (*self._customers.homes, *month.by_tariff)
        }
        for each in sorted(month.billed, key=lambda each: each.bill.slot_start_s):
            by_home.setdefault(each.statement.home, []).append(each)
        count, wrong, days = len(self.new), dict[str, list[str]](), list[Sequence[DayFigures]]()
        for home in sorted(home for home in by_home if home not in without):
            before = standing_of(self.sent[home], month.first)
            found = bill_home(month, home, self._customers.homes.get(home), by_home[home], before)
            if isinstance(found, HomeMonth):
                found = self_billed(found, self._customer(home, month.first), self._customers.utility)
            if isinstance(found, HomeMonth):
                days.append(found.days)
                self._take(home, month, found, before)
            elif found:
                wrong[home] = found
        imbalances = find_imbalances(month.tariff, month.billed, self._customers.homes)
        return MonthOfInvoices(self.new[count:], wrong, imbalances, sum_up(days))

    def finish(self, *, last_chance: date) -> dict[str, list[Difference]]:
        """Issue corrections for differences that cannot be carried forward; return the others by home.

        A difference cannot be carried if the home has had its last invoice, or if no later run covers its
        month, which holds up to the month that begins on `last_chance`.
        """
        waiting = defaultdict(list)
        for home, small in sorted(self._small.items()):
            until = self._customers.homes[home].until
            has_had_last = until is not None and until <= max(each.last for each in self.sent[home])
            for each in small:
                if each.figures is None:
                    continue
                if has_had_last or each.difference.month <= last_chance:
                    self._issue(home, each.difference.month, each.tariff, each.figures.unpack())
                else:
                    waiting[home].append(each.difference)
        self._small.clear()
        return dict(waiting)

    def _take(self, home: str, month: Month, figures: HomeMonth, before: InvoicedMonth | None) -> None:
        if before is None:
            self._issue(home, month.first, month.tariff, figures, self._small.pop(home, []))
            return
        difference = before.difference_to(figures)
        is_change = before.is_changed_by(difference)
        has_other_days = [each.day for each in before.days] != [each.day for each in figures.days]
        is_large = is_change and abs(difference.total_cents) >= self._carry_below_cents
        # A producer's VAT needs a self-billing document of its own.
        needs_document = has_other_days or is_large or bool(difference.income_vat_cents)
        if needs_document or (self._pays_rest and self._has_rest(home, month.first, figures)):
            self._issue(home, month.first, month.tariff, figures)
        elif is_change or difference.ledger_nano:
            self._small[home].append(
                _Small(difference, month.tariff, _Packed(figures) if is_change else None)
            )

    def _customer(self, home: str, first: date) -> Customer:
        """Return a home's customer with the VAT status of a month."""
        before = standing_of(self.sent[home], first)
        return vat_status(self._customers.homes[home], first, before.latest.customer if before else None)

    def _has_rest(self, home: str, first: date, figures: HomeMonth) -> bool:
        """Tell whether a home has left by this month and has remaining earnings that can be paid out."""
        until = self._customers.homes[home].until
        has_left = until is not None and until < months_later(first, 1)
        return has_left and self._payment(home, figures, 0, 0).due_cents < 0

    def _issue(
        self, home: str, first: date, tariff: Tariff, figures: HomeMonth, small: Sequence[_Small] = ()
    ) -> None:
        before, differences = standing_of(self.sent[home], first), tuple(each.difference for each in small)
        if before is None:
            own_cents, own_nano = figures.invoice.total_cents, figures.reconciliation.ledger_nano
        else:
            own = before.difference_to(figures)
            own_cents, own_nano = own.total_cents, own.ledger_nano
        payment = self._payment(
            home,
            figures,
            own_cents + sum(each.total_cents for each in differences),
            own_nano + sum(each.ledger_nano for each in differences),
            before,
        )
        days = [each.day for each in figures.days]
        days = days or ([before.latest.first, before.latest.last] if before else days_of(first))
        utility, customer = self._customers.utility, self._customer(home, first)
        alone = make_invoice(tariff, _alone(figures.delivered))
        self._number += 1
        document = IssuedInvoice(
            format=INVOICES_FOLDER.version,
            number=self._number,
            party_id=figures.party_id,
            first=days[0],
            last=days[-1],
            version=1 if before is None else before.latest.version + 1,
            corrects=None if before is None else before.latest.number,
            before_cents=0 if before is None else before.total_cents,
            before_days=() if before is None else before.days,
            issued_on=self._today,
            due_on=due_date(utility, customer, self._today, payment.due_cents),
            utility=utility,
            customer=customer,
            tariff=tariff.name,
            invoice=figures.invoice,
            alone_cents=(with_producer_vat(alone) if customer.owes_vat else alone).total_cents,
            rebate_nano=figures.rebate_nano,
            reconciliation=figures.reconciliation,
            days=figures.days,
            payment=payment,
            metered=metered_of(home, figures.delivered, tariff.zone, self._meters_of),
            differences=differences,
        )
        self.sent[home].append(document)
        self.new.append(NewInvoice(document, figures))
        if payment.ledger_nano < 0 and (account := self._accounts.get(figures.party_id)):
            # So that a later month cannot pay it out again.
            self._accounts[figures.party_id] = account.give(min(-payment.ledger_nano, account.own_nano))

    def _payment(
        self,
        home: str,
        figures: HomeMonth,
        asked_cents: int,
        billed_nano: int,
        before: InvoicedMonth | None = None,
    ) -> InvoicePayment:
        sent, until, unpaid_nano = self.sent[home], self._customers.homes[home].until, 0
        if before is not None and billed_nano < 0 and self._unpaid_nano is not None:
            has_left = until is not None and until < self._today
            unpaid_nano = self._unpaid_nano(before.latest.number, has_left)
            if has_left:  # it gets all in one step, also what the ledger is only about to give back
                unpaid_nano += max(-figures.open_nano, 0)
        return split_payment(
            asked_cents,
            billed_nano,
            self._accounts.get(figures.party_id),
            open_nano=figures.open_nano,
            left_nano=sent[-1].payment.left_nano if sent else 0,
            set_off_cents=sent[-1].payment.set_off_cents if sent else 0,
            has_bank=bool(self._customers.homes[home].iban),
            unpaid_nano=unpaid_nano,
        )


def make_month(
    first: date,
    *,
    tariff: Tariff,
    customers: Customers,
    billed: Sequence[BilledPeriod],
    accounts: Mapping[str, Account],
    issued: Sequence[IssuedInvoice],
    today: date,
    closed: Container[date] = (),
    after_number: int = 0,
    meters_of: MetersOf | None = None,
    unpaid_nano: Callable[[int, bool], int] | None = None,
) -> MonthOfInvoices:
    """Return one month's new invoices and corrections, however small; none if nothing has changed.

    Parameters
    ----------
    first, billed, closed : `first`, `billed` and `left_out` of a `Month`; for the others see `Issuer`

    Raises
    ------
    NoPrice : the tariff does not cover the month
    """
    issuer = Issuer(
        customers,
        issued=issued,
        accounts=accounts,
        today=today,
        after_number=after_number,
        pays_rest=False,
        meters_of=meters_of,
        unpaid_nano=unpaid_nano,
    )
    return issuer.add(Month(first, tariff, billed, left_out=closed))


def _alone(delivered: Delivered) -> Delivered:
    alone = Delivered.alone(delivered.slot_start_s, delivered.slot_s, delivered.metered_wh)
    return replace(alone, places=delivered.places)
