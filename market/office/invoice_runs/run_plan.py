"""Compute the invoices and corrections that a run would write; it stores no invoice and no price."""

import asyncio
import dataclasses
from collections import defaultdict
from collections.abc import Callable, Collection, Container, Iterator, Sequence
from dataclasses import dataclass, field
from datetime import date
from functools import cache
from typing import Final

from msgspec.structs import replace

from chaincode.accounts.records import Account
from chaincode.api.records import split_party
from market.billing.bank.account_terms import AccountTerms, terms_under
from market.billing.bank.invoice_balances import with_balances
from market.billing.bank.open_books import open_books
from market.billing.bank.posting import learn, unpaid_on_ledger, unposted_by_party
from market.billing.bills.billed import read_billed
from market.billing.customers import Customers
from market.billing.invoicing.issued import IssuedInvoice
from market.billing.invoicing.issuer import Issuer, MonthOfInvoices, NewInvoice
from market.billing.invoicing.meter_weights import read_weights, weights_in
from market.billing.invoicing.months import days_of, months_later
from market.billing.invoicing.numbering import LOST, last_lost
from market.billing.invoicing.ranges import NumberRanges
from market.billing.invoicing.unchanged import PassedChecks
from market.billing.invoicing.whole_credits import CreditRule
from market.billing.pdf.logo import logo_warnings
from market.billing.pdf.particulars import missing_particulars
from market.corrections.amounts.differences import standing_of
from market.corrections.amounts.late_amounts import NOT_INVOICED, LateCorrection, LateState
from market.corrections.decisions.late_invoicing import read_late_months, waiting_warnings
from market.corrections.marks.price_corrections import read_corrections, with_corrections
from market.local_time import named_days
from market.office.invoice_runs import after_restore
from market.office.invoice_runs.erased_homes import billed_to_erased
from market.office.invoice_runs.example_questions import undecided_days, undecided_split
from market.office.invoice_runs.former_homes import report_former_homes
from market.office.invoice_runs.high_prices import with_high_prices
from market.office.invoice_runs.missed_days import first_closed_day
from market.office.invoice_runs.months import (
    InvoiceRunContext,
    MorePrices,
    TownMonth,
    awaiting_final,
    awaiting_readings,
    provisional_homes,
    read_known_accounts,
    read_month,
)
from market.office.invoice_runs.old_records import old_records_warning
from market.office.invoice_runs.passed_checks import load_passed_checks
from market.office.invoice_runs.refunds import propose_refunds
from market.office.invoice_runs.report import Document, Held, Pending, RunReport, last_run
from market.office.invoice_runs.scope import RunScope, choose_months
from market.office.invoice_runs.split_bills import make_split_bills, settle_split
from market.office.invoice_runs.tariff_entry import follow_tariff_file
from market.office.invoice_runs.uneven_accounts import VoidBill, void_bills
from market.office.invoice_runs.year_end import DECEMBER_CHANGES, require_year_end
from market.pricing.unmeant_prices import require_no_high_prices
from market.storage.agenda import INCOMPLETE, Duty
from market.storage.folder import SETTINGS
from market.storage.modes import MONTHS
from market.tariffs.tariff import Tariff
from wattloom.messages import Message, Text, joined, prefixed, year_and_month

BY_HAND: Final = "bill by hand the days on which the market was closed"
"""The words with which earlier releases asked the clerk, in the journal, to bill closed days by hand."""

Progress = Callable[[bool, int, int], None]
"""A callback: whether invoices are being written (else months checked), the number done, and the total."""


@dataclass(frozen=True, slots=True)
class RunPlan:
    """The invoices that a run will write, with its report, and the tariffs, prices and accounts it used.

    Attributes
    ----------
    late : each open late correction that it has looked at, as it is stored and as it stands after the run
    late_months : the months that it has looked at only for those
    checks : what the next run need not check again, once these invoices are written
    """

    run: RunReport
    new: list[NewInvoice]
    tariffs: dict[date, Tariff]
    prices: MorePrices
    accounts: dict[str, Account]
    void: list[VoidBill] = field(default_factory=list)
    late: list[tuple[LateCorrection, LateCorrection]] = field(default_factory=list)
    late_months: set[date] = field(default_factory=set)
    checks: PassedChecks = field(default_factory=PassedChecks)


async def make_plan(
    office: InvoiceRunContext,
    customers: Customers,
    through: date,
    progress: Progress,
    *,
    settles: bool = False,
) -> RunPlan:
    """Make the new invoices up to the month of `through`; raise `InvoicesHeld` after a restore.

    A run that will store the invoices sets `settles`, and holds the folder's lock. Bills by the official
    split then go to the ledger, each month's before its invoices are made.
    """
    last = last_run(office.town)
    await asyncio.to_thread(follow_tariff_file, office.town, office.today)  # the service may not be running
    scope = await choose_months(office, customers, through, last)
    accounts = await read_known_accounts(office, scope.homes)
    issuer = await _make_issuer(office, customers, scope, accounts)
    months = scope.months
    by_hand = _months_by_hand(office, months, scope.issued, last)
    report = RunReport(today=office.today, through=scope.through, by_hand=by_hand)
    late_months = scope.late_months
    plan = RunPlan(report, [], {}, MorePrices(office.town.spot_prices), accounts, late_months=late_months)
    planner = _Planner(office, customers, scope, issuer, plan, settles=settles)
    for done, first in enumerate(months):
        progress(False, done, len(months))
        if first in late_months:
            await planner.add_late_month(first)
        else:
            await planner.add_month(first)
    return await planner.finish()


async def price_late_corrections(office: InvoiceRunContext, customers: Customers, through: date) -> None:
    """Compute and store the unknown amounts of late corrections as a run does, but only for their homes."""
    last = last_run(office.town)
    scope = await choose_months(office, customers, through, last)
    issuer = await _make_issuer(office, customers, scope, {})
    by_hand = _months_by_hand(office, scope.months, scope.issued, last)
    report = RunReport(today=office.today, through=scope.through, by_hand=by_hand)
    plan = RunPlan(report, [], {}, MorePrices(office.town.spot_prices), {})
    planner = _Planner(office, customers, scope, issuer, plan, settles=False)
    for first in sorted(
        {each.month for each in scope.late if each.amounts is None}.intersection(scope.months)
    ):
        await planner.add_late_month(first)
    # A confirmed correction is done only when a run has written its document.
    office.records.replace_corrections((old, new) for old, new in plan.late if old.state is LateState.WAITING)


async def _make_issuer(
    office: InvoiceRunContext, customers: Customers, scope: RunScope, accounts: dict[str, Account]
) -> Issuer:
    folder, homes = office.town.invoices, scope.homes
    return Issuer(
        customers,
        issued=after_restore.without_lost_earnings(scope.issued, last_lost(folder)),
        accounts=accounts,
        today=office.today,
        after_number=scope.gap.last_number,
        carry_below_cents=customers.utility.carry_below_cents,
        meters_of=lambda home, start_s, end_s: (
            homes[home].meters_between(start_s, end_s) if home in homes else ()
        ),
        unpaid_nano=unpaid_on_ledger(folder),
        holds_estimates=office.town.mode.has_agents,
        terms=scope.terms,
        through=scope.through,
        ranges=await asyncio.to_thread(NumberRanges, folder, customers.utility),
        credit_rule=_credit_rule(office, accounts),
        dated_on=require_year_end(folder, office.today) if office.at_year_end else None,
        checks=await asyncio.to_thread(load_passed_checks, office.town, scope.gap),
    )


def _credit_rule(office: InvoiceRunContext, accounts: dict[str, Account]) -> CreditRule:
    """Return the market's rule. It asks the ledger only when it is needed, and only from another thread."""
    town = office.town
    loop = asyncio.get_running_loop()
    unposted = cache(lambda: unposted_by_party(open_books(town.invoices)))

    def awaited_nano(party_id: str, after: date) -> int | None:
        if (invoiced_nano := unposted().get(party_id, 0)) is None:
            return None
        start_s = town.settings.slots_of(after).stop
        home = split_party(party_id)[1]
        reading = read_billed(office.archive, office.records.statements(start_s, office.now_s, home=home))
        billed = asyncio.run_coroutine_threadsafe(reading, loop).result()
        return invoiced_nano + sum(each.bill.paid_nano + sum(each.trades.paid_nano.values) for each in billed)

    return CreditRule(town.mode.has_agents, town.settings.accounts.set_off, accounts, awaited_nano)


class _Planner:
    """Fills a plan month by month: read the bills, exclude homes, issue the invoices, and report."""

    def __init__(
        self,
        office: InvoiceRunContext,
        customers: Customers,
        scope: RunScope,
        issuer: Issuer,
        plan: RunPlan,
        *,
        settles: bool,
    ) -> None:
        self._office = office
        self._customers = customers
        self._scope = scope
        self._issuer = issuer
        self._plan = plan
        self._settles = settles
        self._invoiced_days = {day for each in scope.issued for day in each.tariff_days}
        self._of_lost_homes = after_restore.of_lost_homes(office.town, scope.issued, scope.homes)
        self._unsettled = {
            each.meter for each in read_weights(office.town.invoices)
        }  # the run evens them out
        self._provisional = defaultdict[str, list[date]](list)
        self._doubtful = dict[date, dict[str, list[Text]]]()  # the homes whose prices await a person

    async def add_month(self, first: date) -> None:
        """Create one month's invoices.

        The month's readings are freed when this method returns, which halves the memory that a run needs.
        """
        scope, plan, issuer = self._scope, self._plan, self._issuer
        is_lost = scope.gap.may_cover(first)
        in_doubt = after_restore.in_lost_period(self._customers, scope.terms, first, scope.gap)
        found = await self._read_month(first, is_lost=is_lost, in_doubt=in_doubt)
        if is_lost:
            if found.month.billed or found.month.by_tariff or found.month.by_split:
                plan.run.add_note(prefixed(year_and_month(first), LOST))
            self._note_late_corrections(found)
            return
        lost = after_restore.lost_on_ledger(issuer, found)
        self._note_uneven_accounts(found, lost)
        without = self._exclude_homes(first, in_doubt)
        held = await asyncio.to_thread(awaiting_readings, self._office, found.month)
        held |= self._held_homes(first)
        provisional = provisional_homes(self._office.town, found.month)
        if self._office.town.settings.readings.wait_for_final:
            held = {home: awaiting_final(found.month, days) for home, days in provisional.items()} | held
        made = await asyncio.to_thread(issuer.add, found.month, without=lost | without, held=held)
        plan.tariffs[first] = found.month.tariff
        self._note_late_corrections(found)
        self._report_month(first, found, made, lost)
        for home in provisional.keys() - made.wrong.keys():
            self._provisional[home] += provisional[home]

    async def add_late_month(self, first: date) -> None:
        """Look at a month only for the homes that have an open late correction in it."""
        scope, issuer = self._scope, self._issuer
        homes = {each.home for each in scope.late if each.month == first}
        meters = weights_in(read_weights(self._office.town.invoices), first)
        in_doubt = after_restore.in_lost_period(self._customers, scope.terms, first, scope.gap)
        found = await self._read_month(first, is_lost=False, in_doubt=in_doubt, only={*homes, *meters})
        if not scope.gap.may_cover(first):
            without = {*scope.homes, *self._customers.homes} - homes
            without |= after_restore.lost_on_ledger(issuer, found) | self._exclude_homes(first, in_doubt)
            await asyncio.to_thread(issuer.add, found.month, without=without, held=self._held_homes(first))
            self._plan.tariffs[first] = found.month.tariff
        self._note_late_corrections(found)

    def _note_late_corrections(self, found: TownMonth) -> None:
        for home, late in found.month.late.items():
            old = late.correction
            if old.state is LateState.DONE:
                continue
            if (
                home in found.month.other_meters and not late.problem
            ):  # its payers have corrections of their own
                new = replace(old, state=LateState.DONE)
            else:
                left = replace(old, is_never_invoiced=not late.problem).with_problem(
                    late.problem or NOT_INVOICED
                )
                new = self._issuer.reviewed.get((home, old.month), left)
            self._plan.late.append((old, new))

    async def _read_month(
        self, first: date, *, is_lost: bool, in_doubt: Container[str], only: Collection[str] = ()
    ) -> TownMonth:
        office, plan, scope = self._office, self._plan, self._scope
        town, customers, sent = office.town, self._customers, self._issuer.sent
        if town.settings.is_official:
            asked = await asyncio.to_thread(undecided_split, town, office.records, customers, sent, first)
            self._ask(first, asked)
            return await _split_month(
                office,
                self._customers,
                first,
                self._issuer,
                plan.run,
                settles=self._settles,
                is_lost=is_lost,
                in_doubt=in_doubt,
            )
        is_by_hand = first in plan.run.by_hand
        found = await read_month(
            office, first, plan.prices, is_by_hand=is_by_hand, invoiced=self._invoiced_days, only=only
        )
        routine = scope.homes if first in scope.own_months else scope.old.due.get(first, ())
        late = await asyncio.to_thread(read_late_months, office.town, office.records, first, routine=routine)
        corrections = read_corrections(town.path)
        month = await asyncio.to_thread(with_corrections, town, found.month, corrections)
        if month.billed or month.by_tariff:
            require_no_high_prices(
                town, month.tariff, days_of(first), {it.price.amount for it in corrections}
            )
        self._ask(first, await asyncio.to_thread(undecided_days, town, customers, sent, found.month, month))
        self._doubtful[first] |= with_high_prices(town, customers, month.tariff, first)
        return found._replace(month=dataclasses.replace(month, late=late))

    def _ask(self, first: date, questions: dict[str, list[Text]]) -> None:
        self._doubtful[first] = questions
        if questions:
            self._plan.run.example_months.append(first)

    def _note_uneven_accounts(self, found: TownMonth, lost: set[str]) -> None:
        """Remember the homes whose bills are not fully paid on the ledger, and the bills that are void."""
        unpaid = (each for each in found.month.billed if each.bill.amount_nano != each.bill.paid_nano)
        self._unsettled.update(lost, (each.statement.home for each in unpaid))
        self._plan.void.extend(void_bills(self._office.town, self._issuer, found, lost))

    def _exclude_homes(self, first: date, in_doubt: set[str]) -> set[str]:
        """Return the homes that get no invoice for a month, and report those excluded by a restore."""
        scope, everybody = self._scope, {*self._scope.homes, *self._customers.homes}
        is_early = first < (self._office.town.settings.day.first_invoiced_month or first).replace(day=1)
        no_first = {
            home
            for home in (everybody if is_early else in_doubt)
            if not standing_of(self._issuer.sent[home], first)
        }
        others = set() if first in scope.own_months else everybody - scope.homes_of(first)
        for home in sorted(in_doubt & no_first - others):
            self._plan.run.add_note(prefixed(joined([year_and_month(first), home]), LOST))
        return no_first | others

    def _held_homes(self, first: date) -> dict[str, list[Text]]:
        """Return the homes that are held for a lost move, an erased home or a price, with the reasons."""
        held = after_restore.before_lost_moves(self._of_lost_homes, self._office.records, first)
        return self._doubtful[first] | held | billed_to_erased(self._office, self._issuer.sent, first)

    def _report_month(self, first: date, found: TownMonth, made: MonthOfInvoices, lost: set[str]) -> None:
        office, run = self._office, self._plan.run
        for home, reasons in made.wrong.items():
            run.held.append(Held(home=home, month=first, reasons=list(map(run.keep, reasons))))
        recent = max(self._scope.oldest_correctable, months_later(office.today, -MONTHS))
        if first >= recent:  # older statements may be erased
            run.add_note(*(prefixed(day, reasons[0]) for day, reasons in made.imbalances.items()))
        if lost:
            run.add_note(
                Message(
                    "%(month)s: the ledger lacks days of %(count)s invoices, which stay as they are",
                    month=year_and_month(first),
                    count=len(lost),
                )
            )
        run.add_note(
            *_left_out(office, self._customers, self._issuer, found, is_by_hand=first in run.by_hand)
        )
        run.add_warning(*found.warnings)
        if due := [day for day in days_of(first) if day in found.month.due]:
            run.add_warning(
                Message(
                    "%(days)s: the next morning's bills may change these days", days=joined(named_days(due))
                )
            )

    async def finish(self) -> RunPlan:
        """Issue the remaining invoices, complete the report, and return the plan."""
        plan, run, issuer = self._plan, self._plan.run, self._issuer
        small = await asyncio.to_thread(issuer.finish, last_chance=self._scope.oldest_correctable)
        for home, waiting in small.items():
            run.small.extend(Pending(home=home, month=each.month, cents=each.total_cents) for each in waiting)
        plan.new.extend(issuer.new)
        folder = self._office.town.invoices
        terms = terms_under(folder, set_off=self._office.town.settings.accounts.set_off)
        await self._state_balances(terms)
        new = [each.issued for each in plan.new]
        run.refunds.extend(await asyncio.to_thread(propose_refunds, folder, new, self._customers, terms, run))
        run.invoices.extend(Document.of(each.issued) for each in plan.new)
        await self._report_warnings()
        uninvoiced = (each for each in run.held if standing_of(issuer.sent[each.home], each.month) is None)
        unfinished = {each.month for each in uninvoiced} | {each.month for each in run.small}
        run.open_months.extend(sorted(unfinished | issuer.waiting_months))
        run = replace(run, invoiced_later=len(issuer.invoiced_later))
        return dataclasses.replace(plan, run=run, checks=issuer.checks)

    async def _state_balances(self, terms: AccountTerms) -> None:
        """Give each new document the balance of its account."""
        office, new, folder = self._office, self._plan.new, self._office.town.invoices
        if new and self._settles:  # `wattloom bill received` may have told only the ledger of a payment
            await learn(await asyncio.to_thread(open_books, folder), office.bank, office.today)
        stated = await asyncio.to_thread(
            with_balances,
            folder,
            [each.issued for each in new],
            self._customers,
            terms=terms,
            banks_earlier_first=not self._settles,
        )
        for each, issued in zip(new, stated, strict=True):
            each.issued = issued

    async def _report_warnings(self) -> None:
        office, plan, run = self._office, self._plan, self._plan.run
        if warning := old_records_warning(office.town, office.records):
            run.warnings.insert(0, run.keep(warning))
        await report_former_homes(
            office, self._customers, self._issuer.sent, plan.accounts, run, unsettled=self._unsettled
        )
        run.add_warning(*self._scope.old.warnings)
        late = {(each.home, each.month): each for each in (*self._scope.late, *(new for _, new in plan.late))}
        run.add_warning(*waiting_warnings(late.values()))
        for home in sorted(self._provisional.keys() & {each.issued.home for each in plan.new}):
            days = joined(named_days(self._provisional[home]))
            run.add_warning(
                Message(
                    "%(home)s, %(days)s: provisional readings are invoiced, and corrected later",
                    home=home,
                    days=days,
                )
            )
        if plan.new and office.at_year_end:
            run.add_warning(DECEMBER_CHANGES)
        if plan.new:
            by_tariff = map(office.town.mode.tariff_warnings, plan.tariffs.values())
            run.add_warning(*{str(one): one for each in by_tariff for one in each}.values())
            run.add_warning(
                *await asyncio.to_thread(logo_warnings, self._customers.utility, office.town.path)
            )
        run.add_warning(*await asyncio.to_thread(missing_particulars, [each.issued for each in plan.new]))


async def _split_month(
    office: InvoiceRunContext,
    customers: Customers,
    first: date,
    issuer: Issuer,
    run: RunReport,
    *,
    settles: bool,
    is_lost: bool,
    in_doubt: Container[str],
) -> TownMonth:
    """Bill a month by the official split, or in a preview only compute what the bills would transfer.

    If the month's invoices were lost in a restore, no money is moved, so the run's balances stay equal to the
    ledger's. The homes `in_doubt` are not billed for later months of the same invoice period either, because
    that period gets no invoice.
    """

    def is_due(home: str) -> bool:
        if not is_lost and home in in_doubt and standing_of(issuer.sent[home], first) is None:
            return False
        return issuer.is_due(home, first)

    held = billed_to_erased(office, issuer.sent, first)
    bills = await make_split_bills(office, customers, first, is_due, held)
    if not is_lost:
        if settles:
            await settle_split(office, bills, issuer.has_account)
        issuer.charge_accounts(bills.moved_nano)
    run.add_warning(*bills.warnings)
    return TownMonth(bills.month, [])


def _months_by_hand(
    office: InvoiceRunContext, months: Sequence[date], issued: Sequence[IssuedInvoice], last: RunReport | None
) -> list[date]:
    """Return the months that an earlier release has invoiced, or has asked the clerk to finish by hand."""
    found = {each.first.replace(day=1) for each in issued if each.format <= 2}
    from_s = office.town.settings.slots_of(months[0]).start
    entries = (
        each for outcome in ("done", INCOMPLETE) for each in office.records.entries(outcome, from_s=from_s)
    )
    notes = "; ".join(each.note for each in entries if each.duty is Duty.INVOICES)
    found.update(first for first in months if f"{first:%Y-%m}: {BY_HAND}" in notes)
    return sorted(found.union(last.by_hand if last else ()).intersection(months))


def _left_out(
    office: InvoiceRunContext, customers: Customers, issuer: Issuer, found: TownMonth, *, is_by_hand: bool
) -> Iterator[Message]:
    """Yield a note for the days that no invoice covers, with the reason."""
    month = found.month
    homes = office.records.households()
    standings = [before for sent in issuer.sent.values() if (before := standing_of(sent, month.first))]
    invoiced = {each.day for before in standings for each in before.days}
    days = [day for day in found.never_opened if day in month.left_out and day not in invoiced]
    since = {home: each.since or date.min for home, each in customers.homes.items()}
    days = [
        day
        for day in days
        if any(each.takes_part(day) and since.get(each.home, day) <= day for each in homes)
    ]
    from_day = first_closed_day(office.town)
    if is_by_hand and (closed := [day for day in days if day >= from_day]):
        yield Message(
            "%(days)s: left out: an earlier release had them billed by hand",
            days=joined(named_days(closed)),
        )
    # A simulation has readings from before its start only for its forecasts.
    if standings and not office.town.is_simulated and (early := [day for day in days if day < from_day]):
        yield Message(
            "%(days)s: not invoiced, because invoices begin on %(first)s; see bill_closed_days_from in "
            "%(file)s",
            days=joined(named_days(early)),
            first=from_day,
            file=SETTINGS,
        )
