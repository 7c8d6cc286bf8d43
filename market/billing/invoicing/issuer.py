"""Issue invoices, corrections and instalments: give each its number, and compute its payment.

A number is used once, and none is left out. A correction is a new document with the whole figures of an
invoice's changed months: it asks for the difference to the version before. A small difference waits for the
home's next invoice instead.
"""

from collections import defaultdict
from collections.abc import Callable, Container, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import date
from fractions import Fraction
from functools import partial
from itertools import groupby
from typing import NamedTuple

from msgspec import UNSET, UnsetType
from msgspec.structs import replace as change

from chaincode.accounts.records import Account
from market.billing.bank.rules import due_date
from market.billing.bills.billed import BilledPeriod, ItemisedHomes
from market.billing.customers import Customer, Customers
from market.billing.invoicing.balance import MonthBalance, find_imbalances, sum_up
from market.billing.invoicing.earlier_rounding import has_earlier_rounding, with_earlier_rounding
from market.billing.invoicing.fixed_prices import with_fixed_prices
from market.billing.invoicing.home_month import DayFigures, HomeMonth, invoice_alone
from market.billing.invoicing.invoice_terms import InvoiceTerms
from market.billing.invoicing.issued import Difference, DocumentKind, IssuedInvoice
from market.billing.invoicing.joining import join_months
from market.billing.invoicing.meter_section import MetersOf, metered_of
from market.billing.invoicing.meter_shares import MeterShares
from market.billing.invoicing.months import Month, bill_home, days_of, months_later
from market.billing.invoicing.neighbour_energy import NeighbourEnergy
from market.billing.invoicing.new_invoice import MonthFigures
from market.billing.invoicing.new_invoice import NewInvoice as NewInvoice
from market.billing.invoicing.numbering import INVOICES_FOLDER
from market.billing.invoicing.other_documents import (
    Heading,
    make_cancellation,
    make_instalment,
    negated,
    open_instalments,
    with_reissues,
)
from market.billing.invoicing.payment import InvoicePayment, split_payment, whole_payment
from market.billing.invoicing.ranges import NumberRanges
from market.billing.invoicing.self_billing import self_billed, vat_status
from market.billing.invoicing.shared_fees import FeeShares, member_days, with_same_shares
from market.billing.invoicing.split_invoice import metered_by_split
from market.billing.invoicing.unchanged import MonthHashes, PassedChecks, fingerprint, without_balance
from market.billing.invoicing.whole_credits import CreditRule
from market.billing.vat import charged_percent, credited_percent, is_taxed_otherwise
from market.corrections.amounts.causes import with_reasons
from market.corrections.amounts.differences import (
    InvoicedMonth,
    first_invoice_of,
    has_amounts,
    standing_of,
    whole_of,
)
from market.corrections.amounts.late_amounts import (
    LateCorrection,
    LateMonth,
    LateState,
    less_settled,
    review,
    with_late_readings,
)
from market.tariffs.choices import chosen
from market.tariffs.invoice_lines import (
    NANO_PER_CENT,
    rounded_upwards,
    with_producer_vat,
    with_rounded_adjustment,
)
from market.tariffs.invoice_share import VatRates
from market.tariffs.tariff import Tariff
from wattloom.messages import Text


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
    wrong: dict[str, list[Text]]
    imbalances: dict[date, list[Text]]
    balance: MonthBalance


class _Small(NamedTuple):
    """A small difference to be carried forward, with the figures for a correction (None if too small)."""

    difference: Difference
    figures: MonthFigures | None


class Issuer:
    """Creates the invoices of one invoice run, without storing them.

    Call `add` for each month, oldest first, and then call `finish`.

    Parameters
    ----------
    issued : every invoice that was sent for these months and later ones, the latest one of each home, and
        the documents of other kinds
    accounts : by party id, as they stand now; what homes have locked or spent is not paid out
    after_number : all numbers up to this one are in use, even if their invoices were lost
    carry_below_cents : a correction below this amount is carried over to the home's next invoice
    unpaid_nano : returns the ledger's part of an invoice's unpaid amount, or with True, the same for all
        invoices of that home; it is asked only for credit notes
    holds_estimates : whether the ledger pays for estimated days only after the deadline for readings has
        passed
    terms, through : the homes' invoice periods, by default months; and the last month that is over
    ranges : gives documents their printed numbers
    credit_rule : which credits are settled as one amount; without it, only the accounts decide
    dated_on : the date that the documents bear in place of `today`
    checks : tells which months of a home need not be priced again, and gets those for the next run

    Attributes
    ----------
    sent : by home, its invoices and corrections
    invoiced_later : the homes with a month whose invoice period is not over
    waiting_months : complete months that wait for a held month of the same invoice
    reviewed : by home and month, the open late corrections as they stand after this run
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
        meters_of: MetersOf | None = None,
        unpaid_nano: Callable[[int, bool], int] | None = None,
        holds_estimates: bool = False,
        terms: InvoiceTerms | None = None,
        through: date = date.max,
        ranges: NumberRanges | None = None,
        credit_rule: CreditRule | None = None,
        dated_on: date | None = None,
        checks: PassedChecks | None = None,
    ) -> None:
        self.new: list[NewInvoice] = []
        self.sent: dict[str, list[IssuedInvoice]] = defaultdict(list)
        self.invoiced_later = set[str]()
        self.waiting_months = set[date]()
        self.reviewed = dict[tuple[str, date], LateCorrection]()
        self._others: dict[str, list[IssuedInvoice]] = defaultdict(list)
        self._number = after_number
        for document in sorted(issued, key=lambda each: each.number):
            (self.sent if document.months else self._others)[document.home].append(document)
            self._number = max(self._number, document.number)
        self._customers = customers
        self._accounts = dict(accounts)
        self._today = today
        self._carry_below_cents = carry_below_cents
        self._meters_of = meters_of
        self._terms = terms or InvoiceTerms()
        self._through = through
        self._unpaid_nano = unpaid_nano
        self._holds_estimates = holds_estimates
        self._ranges = ranges
        self._gathered: dict[tuple[str, tuple[date, date]], list[MonthFigures]] = defaultdict(list)
        self._incomplete: set[tuple[str, tuple[date, date]]] = set()
        self._small: dict[str, list[_Small]] = defaultdict(list)
        self._corrected: dict[str, list[MonthFigures]] = defaultdict(list)
        self._open_nano: dict[str, dict[date, int]] = defaultdict(dict)  # of the months that this run issues
        self._credit_rule = credit_rule
        self._last_stored = self._number
        self._dated_on = dated_on
        self.checks = checks or PassedChecks()
        self._inputs = dict[tuple[str, date], str]()  # the hashes of the months that later runs may skip

    def add(
        self, month: Month, *, without: Container[str] = (), held: Mapping[str, list[Text]] | None = None
    ) -> MonthOfInvoices:
        """Create a month's invoices and corrections.

        A home with a missing or wrong day does not block the other homes. `held` gives, by home, further
        reasons to hold the home's invoice back.

        Raises
        ------
        NoPrice : the tariff does not cover the month
        """
        by_home: dict[str, list[BilledPeriod]] = {
            home: []
            for home in (*self._customers.homes, *month.by_tariff, *(month.by_split or ()), *month.late)
        }
        for billed in sorted(month.billed, key=lambda each: each.bill.slot_start_s):
            by_home.setdefault(billed.statement.home, []).append(billed)
        count = len(self.new)
        wrong = dict[str, list[Text]]()
        held = held or {}
        shares = FeeShares.of(month, self._customers.homes, self.sent)
        meters = self._split_meters(month, by_home, held)
        if self._terms.span("", month.first, None)[1] <= self._through:  # report a meter that nobody pays for
            wrong |= {each: meters.obstacles[each] for each in month.other_meters if each in meters.obstacles}
        homes = sorted(home for home in by_home if home not in without and home not in month.other_meters)
        hashes = MonthHashes(month)
        unheld = {home: by_home[home] for home in homes if home not in held}
        unchanged = self._find_unchanged(month, hashes, unheld, shares, meters)
        days: list[Sequence[DayFigures]] = [each.days for each in unchanged.values()]
        itemised = ItemisedHomes({home: by_home[home] for home in homes if home not in unchanged})

        def price(home: str, before: InvoicedMonth | None, late: LateMonth | None) -> HomeMonth | list[Text]:
            customer = self._customers.homes.get(home)
            found = held.get(home) or bill_home(month, home, customer, itemised.periods_of(home), before)
            if isinstance(found, HomeMonth):
                found = meters.added_to(
                    home, with_late_readings(month.tariff_of(customer), found, late) if late else found
                )
            if isinstance(found, HomeMonth):
                found = self._taxed(home, month.first, shares.added_to(home, found), before)
            return (
                less_settled(found, late.correction.settled)
                if late and isinstance(found, HomeMonth)
                else found
            )

        for home in homes:
            before = standing_of(self.sent[home], month.first)
            span = self._span(home, month.first)
            self._issue_corrections(home, through=months_later(month.first, -1))
            late = month.late.get(home)
            has_turn = True
            if late:
                has_turn, late = self._review(late, before, partial(price, home, before))
            if before is None and span[1] > self._through and home in self._customers.homes:
                self._ask_instalment(home, month)
                continue
            found = price(home, before, late) if has_turn and home not in unchanged else []
            if isinstance(found, HomeMonth):
                days.append(found.days)
                if before is None:
                    self._gathered[home, span].append(
                        MonthFigures.of(month, self._customers.homes[home], found)
                    )
                else:
                    self._correct(home, month, found, before)
            elif found:
                wrong[home] = found
                if before is None:
                    self._incomplete.add((home, span))
            self._issue_corrections(home, through=month.first)
            if month.first == span[1]:
                self._close(home, span)
        # A held home has its own reason, and may lack bills although its readings have arrived.
        expected = {home: each for home, each in self._customers.homes.items() if home not in held}
        imbalances = find_imbalances(month, expected, hashes, self.checks)
        return MonthOfInvoices(self.new[count:], wrong, imbalances, sum_up(days))

    def _find_unchanged(
        self,
        month: Month,
        hashes: MonthHashes,
        by_home: Mapping[str, Sequence[BilledPeriod]],
        shares: FeeShares,
        meters: MeterShares,
    ) -> dict[str, InvoicedMonth]:
        """Hash the homes' inputs, and return the invoices that an earlier run has found to match them."""
        if hashes.common is None or month.by_split is not None:  # a split is priced while it is read
            return {}
        unchanged = {}
        for home, periods in by_home.items():
            customer = self._customers.homes.get(home)
            # Each run reviews a late correction, and looks for earnings in the account of a former home.
            if customer is None or home in month.late or self._has_left(home, month.first):
                continue
            own = customer, hashes.of_periods(periods), shares.lines.get(home), meters.of_home(home)
            inputs = self._inputs[home, month.first] = fingerprint(
                hashes.common, self._customers.utility, own
            )
            before = standing_of(self.sent[home], month.first)
            if before and self.checks.skips(inputs, without_balance(before)):
                unchanged[home] = before
        return unchanged

    def _note_if_matching(self, home: str, first: date, figures: HomeMonth) -> None:
        inputs = self._inputs.get((home, first))
        invoiced = standing_of(self.sent[home], first)
        if inputs and invoiced and invoiced.matches(figures):
            self.checks.add(inputs, without_balance(invoiced))

    def _review(
        self,
        late: LateMonth,
        before: InvoicedMonth | None,
        price: Callable[[LateMonth | None], HomeMonth | list[Text]],
    ) -> tuple[bool, LateMonth | None]:
        """Return whether a month with late changes is invoiced now, and the changes if it may have them."""
        correction = late.correction
        home = correction.home
        if correction.state is not LateState.DONE:
            correction = review(late, before, price, is_due=self.is_due(home, correction.month))
            self.reviewed[home, correction.month] = correction
            late = replace(late, correction=correction)
        if before is not None:
            return (True, late) if correction.state is LateState.DONE else (False, None)
        if not correction.is_move_in:  # a first invoice does not wait for late readings
            return late.is_routine, late if correction.state is LateState.DONE else None
        if correction.state is not LateState.DONE:
            return False, None
        found = price(late)
        is_settled = (
            isinstance(found, HomeMonth)
            and found.reconciliation.settled_nano
            and not found.invoice.total_cents
        )
        return not is_settled, late

    def _taxed(
        self, home: str, first: date, figures: HomeMonth, before: InvoicedMonth | None
    ) -> HomeMonth | list[Text]:
        """Round a month as its first invoice did, and apply the parties' VAT."""
        if has_earlier_rounding(before):
            figures = with_earlier_rounding(figures)
        return self_billed(figures, self._customer(home, first), self._customers.utility, first)

    def _split_meters(
        self, month: Month, billed: Mapping[str, list[BilledPeriod]], held: Mapping[str, list[Text]]
    ) -> MeterShares:
        shares = MeterShares(meters_of=self._meters_of)
        homes = self._customers.homes
        days = member_days(month, homes, self.sent) if month.other_meters else {}
        for meter in sorted(month.other_meters):
            found = held.get(meter) or bill_home(month, meter, homes.get(meter), billed.get(meter, ()), None)
            if isinstance(found, HomeMonth) and meter in month.late:
                found = with_late_readings(month.tariff_of(homes.get(meter)), found, month.late[meter])
            _, weights = month.other_meters[meter]
            invoiced = (standing_of(self.sent.get(home, ()), month.first) for home in weights)
            if isinstance(found, HomeMonth) and any(map(has_earlier_rounding, invoiced)):
                found = with_earlier_rounding(found)
            shares.split(month, meter, found, days, homes.get(meter))
        return shares

    def is_due(self, home: str, month: date) -> bool:
        """Tell whether the home's invoice period that contains `month` is over."""
        return self._span(home, month)[1] <= self._through

    def has_account(self, party_id: str) -> bool:
        """Tell whether a party's account is known."""
        return party_id in self._accounts

    def charge_accounts(self, moved_nano: Mapping[str, int]) -> None:
        """Apply the run's own bills to the accounts. Call this before `add` for their month."""
        for party_id, nano in moved_nano.items():
            account = self._accounts.get(party_id) or Account(party_id=party_id)
            self._accounts[party_id] = account.able_to_pay(nano).credit(-nano)

    def finish_corrections(self) -> None:
        """Issue the corrections that still wait for a later month of their invoice."""
        for home in sorted(self._corrected):
            self._issue_corrections(home)

    def finish(self, *, last_chance: date) -> dict[str, list[Difference]]:
        """Issue corrections for differences that cannot be carried forward; return the others by home.

        A difference cannot be carried if the home has had its last invoice, or if no later run covers its
        month, which holds up to the month that begins on `last_chance`.
        """
        self.finish_corrections()
        for home, span in sorted(self._gathered):  # their last month has an invoice already
            self._close(home, span)
        self._cancel_instalments()
        waiting = {}
        for home, small in sorted(self._small.items()):
            until = self._customers.homes[home].until
            has_had_last = until is not None and until <= max(each.last for each in self.sent[home])
            for correction in list(small):
                if correction.figures and (has_had_last or correction.difference.month <= last_chance):
                    small.remove(correction)
                    self._corrected[home].append(correction.figures)
            self._issue_corrections(home)
            if differences := [each.difference for each in small if each.figures]:
                waiting[home] = differences
        self._small.clear()
        return waiting

    def _correct(self, home: str, month: Month, figures: HomeMonth, before: InvoicedMonth) -> None:
        difference = before.difference_to(figures)
        is_noted = before.is_changed_by(difference) or difference.ledger_nano
        is_change = before.is_changed_by(difference) and has_amounts(difference)
        has_other_days = [each.day for each in before.days] != [each.day for each in figures.days]
        has_other_days = has_other_days and is_change
        is_large = is_change and abs(difference.total_cents) >= self._carry_below_cents
        # A carried difference could not say that the ledger has no proof of it.
        is_large = is_large or (is_change and bool(figures.late_days))
        # A producer's VAT needs a self-billing document of its own.
        has_notes = bool(figures.invoice.income_treatment or self._customers.utility.credit_note_prefix)
        is_credited = bool(difference.income_vat_cents or (has_notes and difference.income_cents))
        is_retaxed = is_taxed_otherwise(before.latest.invoice, figures.invoice)
        needs_document = has_other_days or is_large or is_credited or is_retaxed
        if needs_document or self._has_rest(home, month.first, figures):
            self._corrected[home].append(MonthFigures.of(month, self._customers.homes[home], figures))
        elif is_noted:
            self._small[home].append(
                _Small(
                    difference,
                    MonthFigures.of(month, self._customers.homes[home], figures) if is_change else None,
                )
            )
        else:
            self._note_if_matching(home, month.first, figures)

    def _issue_corrections(self, home: str, *, through: date = date.max) -> None:
        """Issue one correction for each invoice that ends by the month `through`, or several if VAT differs.

        It includes the small differences of the invoice's other months.
        """
        pending = self._corrected[home]
        small = self._small.get(home, [])
        sent = self.sent[home]
        while pending and (invoice := first_invoice_of(sent, pending[0].first)).months[-1] <= through:
            months = [each for each in pending if each.first in invoice.months]
            months += [
                each.figures for each in small if each.figures and each.figures.first in invoice.months
            ]
            pending[:] = [each for each in pending if each.first not in invoice.months]
            small[:] = [each for each in small if not (each.figures and each.figures.first in invoice.months)]
            months.sort(key=lambda each: each.first)
            for _, alike in groupby(months, lambda each: self._vat_of(home, each)):
                self._issue(home, list(alike))

    def _vat_of(self, home: str, month: MonthFigures) -> tuple[object, ...]:
        """Return the VAT terms of a month; only months with equal terms can share a document."""
        utility = self._customers.utility
        customer = self._customer(home, month.first)
        treatments = [chosen(party.vat_treatments, month.first) for party in (utility, customer)]
        return charged_percent(utility, month.tariff, month.first), customer.owes_vat, treatments

    def _customer(self, home: str, first: date) -> Customer:
        """Return a home's customer with the VAT status of a month."""
        before = standing_of(self.sent[home], first)
        return vat_status(self._customers.homes[home], first, before.latest.customer if before else None)

    def _has_left(self, home: str, first: date) -> bool:
        until = self._customers.homes[home].until
        return until is not None and until < months_later(first, 1)

    def _has_rest(self, home: str, first: date, figures: HomeMonth) -> bool:
        """Tell whether a home has left by this month and has earnings that can now leave its account."""
        last = self.sent[home][-1]
        if not self._has_left(home, first) or not last.payment.left_nano:
            return False
        is_whole = self._is_whole(home, last, (), figures.open_nano)
        payment = self._payment(home, figures.party_id, 0, 0, open_nano=figures.open_nano, is_whole=is_whole)
        # Earnings that have paid for VAT and charges give no payout, but must not stay for ever either.
        ends_set_off = last.payment.set_off_cents > 0 and not payment.left_nano
        return payment.due_cents < 0 or ends_set_off

    def _is_whole(
        self, home: str, draft: IssuedInvoice, changes: Sequence[Difference], open_nano: int
    ) -> bool:
        sent = self.sent[home]
        unstored = [each for each in sent if each.number > self._last_stored]
        # The ledger has not yet moved the amounts of this run's earlier documents either.
        open_nano += sum(nano for month, nano in self._open_nano[home].items() if month <= draft.last)
        return self._credit_rule is not None and self._credit_rule.is_whole(
            draft, changes, sent=sent, unstored=unstored, open_nano=open_nano
        )

    def _span(self, home: str, month: date) -> tuple[date, date]:
        customer = self._customers.homes.get(home)
        return self._terms.span(home, month, customer.until if customer else None)

    def _close(self, home: str, span: tuple[date, date]) -> None:
        """Issue a period's invoice if all its months are complete, or several if its VAT changes."""
        months = self._gathered.pop((home, span), [])
        if (home, span) in self._incomplete:
            self.waiting_months.update(each.first for each in months)
            return

        for _, alike in groupby(months, lambda each: (self._vat_of(home, each), each.has_days or each.first)):
            self._issue(home, list(alike), self._small.pop(home, []))

    def _issue(self, home: str, months: Sequence[MonthFigures], small: Sequence[_Small] = ()) -> None:
        """Issue an invoice of some months, or a correction of some months of one invoice."""
        standings = [standing_of(self.sent[home], each.first) for each in months]
        figures = [each.packed.unpack() for each in months]
        differences = [each.difference for each in small]
        drafts = [self._draft(home, *each) for each in zip(months, figures, standings, strict=True)]
        draft = join_months(drafts)
        before = standings[0]
        if len({each.corrects for each in drafts}) > 1:  # earlier corrections had only some of the months
            draft = change(draft, corrects=first_invoice_of(self.sent[home], months[0].first).number)
        billed_by = {old.latest.month: (old.latest.number, *old.carriers) for old in standings if old}
        if any(numbers != (draft.corrects,) for numbers in billed_by.values()):
            draft = change(draft, billed_by=billed_by)
        own = [old.difference_to(new) for old, new in zip(standings, drafts, strict=True) if old]
        changes = [*(own or [whole_of(draft)]), *differences]
        open_nano = sum(e.open_nano for e in figures)
        held_nano = sum(map(_estimated_earnings_nano, figures)) if self._holds_estimates else 0
        payment = self._payment(
            home,
            draft.party_id,
            sum(each.total_cents for each in changes),
            sum(each.ledger_nano for each in changes),
            open_nano=open_nano,
            before=before,
            held_nano=held_nano,
            is_whole=not held_nano and self._is_whole(home, draft, changes, open_nano),
        )
        if deducted := [] if before else self._deducted(home, months[-1].first):
            draft = change(draft, special=change(draft.extras, instalments=tuple(deducted)))
            payment = change(
                payment, due_cents=payment.due_cents + sum(each.total_cents for each in deducted)
            )
        due_on = due_date(draft.utility, draft.customer, self._today, payment.due_cents)
        document = change(draft, payment=payment, due_on=due_on, differences=tuple(differences))
        self._add(document, months, [*changes, *deducted])
        for month, own_figures in zip(months, figures, strict=True):
            self._note_if_matching(home, month.first, own_figures)
        self._open_nano[home][months[0].first] = open_nano
        if payment.ledger_nano < 0 and (account := self._accounts.get(draft.party_id)):
            # So that a later month cannot pay it out again.
            self._accounts[draft.party_id] = account.give(min(-payment.ledger_nano, account.own_nano))

    def _draft(
        self, home: str, month: MonthFigures, figures: HomeMonth, before: InvoicedMonth | None
    ) -> IssuedInvoice:
        """Return a month's invoice under the next number, so far without its payment."""
        days = [each.day for each in figures.days]
        days = days or ([before.latest.first, before.latest.last] if before else days_of(month.first))
        tariff = month.tariff
        customer = self._customer(home, month.first)
        alone = with_same_shares(invoice_alone(tariff, figures.delivered), figures)
        if has_earlier_rounding(before):
            alone = rounded_upwards(alone)
        alone_cents = (with_producer_vat(alone) if customer.owes_vat else alone).total_cents
        draft = IssuedInvoice(
            format=INVOICES_FOLDER.version,
            number=self._number + 1,
            party_id=figures.party_id,
            first=days[0],
            last=days[-1],
            version=1 if before is None else before.latest.version + 1,
            corrects=None if before is None else before.latest.number,
            before_cents=0 if before is None else before.total_cents,
            before_days=() if before is None else before.days,
            issued_on=self._today,
            due_on=self._today,
            utility=self._customers.utility,
            customer=customer,
            tariff=tariff.name,
            invoice=with_rounded_adjustment(with_fixed_prices(figures)),
            alone_cents=alone_cents + figures.reconciliation.settled_nano // NANO_PER_CENT,
            rebate_nano=figures.rebate_nano,
            reconciliation=figures.reconciliation,
            days=figures.days,
            payment=InvoicePayment(due_cents=0, ledger_nano=0, carried_cents=0, left_nano=0),
            metered=metered_of(home, figures.delivered, tariff.zone, self._meters_of),
            other_meters=tuple(figures.other_meters) or UNSET,
            late_days=figures.late_days or UNSET,
        )
        if before is not None:
            draft = with_reasons(draft, before.latest, month.first)
        if figures.split is None:
            return change(draft, neighbours=_neighbour_energy(figures, tariff))
        metered = metered_by_split(figures.split, tariff.zone)
        total_cents = figures.invoice.total_cents
        name = ", ".join(filter(None, (tariff.name, chosen(customer.tariffs, month.first))))
        return change(draft, by_official_split=True, metered=metered, alone_cents=total_cents, tariff=name)

    def _add(
        self, document: IssuedInvoice, months: Sequence[MonthFigures] = (), changes: Sequence[Difference] = ()
    ) -> None:
        document = with_reissues(document, self._others[document.home])
        document = change(document, dated_on=self._dated_on) if self._dated_on else document
        document = self._ranges.numbered(document, changes) if self._ranges else document
        self._number = document.number
        (self.sent if document.months else self._others)[document.home].append(document)
        self.new.append(NewInvoice(document, months))

    def _heading(self, home: str, party_id: str) -> Heading:
        before = self.sent[home][-1].payment if self.sent[home] else None
        utility, customer = self._customers.utility, self._customers.homes[home]
        return Heading(self._number + 1, self._today, party_id, utility, customer, before)

    def _open_instalments(self, home: str) -> list[IssuedInvoice]:
        return open_instalments([*self._others[home], *self.sent[home]]) if self._others[home] else []

    def _deducted(self, home: str, last: date) -> list[Difference]:
        """Return the open instalments to deduct from an invoice whose last month is `last`."""
        first = self._span(home, last)[0]
        customer = self._customers.homes[home]
        own = (each for each in self._open_instalments(home) if first <= each.first.replace(day=1) <= last)
        return [negated(whole_of(each)) for each in own if _is_there(customer, each.first)]

    def _ask_instalment(self, home: str, month: Month) -> None:
        """Request the instalment for a month that is not invoiced yet, unless that was done before."""
        customer = self._customers.homes[home]
        cents = self._terms.instalment_cents(home, month.first)
        if not _is_there(customer, month.first):
            return
        self.invoiced_later.add(home)
        asked = (each.first for each in self._others[home] if each.kind is DocumentKind.INSTALMENT)
        if cents and all(day.replace(day=1) != month.first for day in asked):
            heading = self._heading(home, f"{month.organisation}.{home}")
            tariff = month.tariff
            percent = charged_percent(heading.utility, tariff, month.first)
            self._add(
                make_instalment(heading, month.first, cents, vat_percent=percent, currency=tariff.currency)
            )

    def _cancel_instalments(self) -> None:
        """Cancel open instalments for months that a late-reported move has removed from a home's stay."""
        for home in sorted(self._others.keys() & self._customers.homes.keys()):
            for instalment in self._open_instalments(home):
                if not _is_there(self._customers.homes[home], instalment.first):
                    heading = self._heading(home, instalment.party_id)
                    changes = [whole_of(instalment)]
                    self._add(make_cancellation(heading, instalment, changes, is_reissued=False))

    def _payment(
        self,
        home: str,
        party_id: str,
        asked_cents: int,
        billed_nano: int,
        *,
        open_nano: int,
        before: InvoicedMonth | None = None,
        held_nano: int = 0,
        is_whole: bool = False,
    ) -> InvoicePayment:
        sent, until, unpaid_nano = self.sent[home], self._customers.homes[home].until, 0
        left_nano, set_off_cents = (
            (sent[-1].payment.left_nano, sent[-1].payment.set_off_cents) if sent else (0, 0)
        )
        if is_whole:
            return whole_payment(asked_cents, billed_nano, left_nano=left_nano, set_off_cents=set_off_cents)
        if before is not None and billed_nano < 0 and self._unpaid_nano is not None:
            has_left = until is not None and until < self._today
            unpaid_nano = self._unpaid_nano(before.latest.number, has_left)
            if has_left:  # it gets all in one step, also what the ledger is only about to give back
                unpaid_nano += max(-open_nano, 0)
            # These earnings may rest on the home's own estimate, so they are never paid from its credit.
            if held_nano:
                unpaid_nano = min(unpaid_nano, -billed_nano - held_nano)
        return split_payment(
            asked_cents,
            billed_nano,
            self._accounts.get(party_id),
            open_nano=open_nano,
            left_nano=left_nano,
            set_off_cents=set_off_cents,
            has_bank=bool(self._customers.homes[home].iban),
            unpaid_nano=unpaid_nano,
        )


def _neighbour_energy(figures: HomeMonth, tariff: Tariff) -> NeighbourEnergy | UnsetType:
    delivered, invoice = figures.delivered, figures.invoice
    if not delivered.neighbours_wh.any():
        return UNSET
    rates = VatRates(Fraction(invoice.vat_percent) / 100, Fraction(credited_percent(invoice)) / 100)
    return NeighbourEnergy.of(delivered, tariff.prices(delivered.starts_s), rates)


def _estimated_earnings_nano(month: HomeMonth) -> int:
    """Return the part of a month's net earnings on the ledger that comes from estimated days."""
    estimated_nano = sum(max(-each.ledger_nano, 0) for each in month.days if each.estimated)
    return min(estimated_nano, max(-month.reconciliation.ledger_nano, 0))


def _is_there(customer: Customer, day: date) -> bool:
    """Tell whether a customer takes part on any day of the month that contains `day`."""
    return any(map(customer.is_there, days_of(day.replace(day=1))))
