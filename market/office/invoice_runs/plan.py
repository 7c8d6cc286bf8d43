"""Compute the invoices and corrections that a run would write; it stores no invoice and no price."""

import asyncio
from collections.abc import Callable, Container, Iterator, Sequence
from dataclasses import dataclass, field
from datetime import date
from typing import Final

from msgspec.structs import replace

from chaincode.accounts.records import Account
from market.billing.bank.posting import unpaid_on_ledger
from market.billing.customers import Customers
from market.billing.invoicing.corrections import standing_of
from market.billing.invoicing.issued import IssuedInvoice
from market.billing.invoicing.issuer import Issuer, NewInvoice
from market.billing.invoicing.months import days_of, months_later, name_days
from market.billing.invoicing.numbering import LOST, last_lost, require_resumed
from market.billing.invoicing.ranges import NumberRanges
from market.billing.invoicing.terms import read_terms
from market.billing.pdf.particulars import missing_particulars
from market.office.invoice_runs import after_restore
from market.office.invoice_runs.erased_homes import billed_to_erased
from market.office.invoice_runs.former_homes import report_former_homes
from market.office.invoice_runs.months import (
    MorePrices,
    Office,
    TownMonth,
    first_closed_day,
    read_known_accounts,
    read_month,
)
from market.office.invoice_runs.old_months import find_old_months
from market.office.invoice_runs.report import (
    Document,
    Held,
    Pending,
    RunReport,
    last_run,
)
from market.office.invoice_runs.split_bills import make_split_bills, settle_split
from market.office.invoice_runs.uneven_accounts import VoidBill, void_bills
from market.office.tariff_entry import follow_tariff_file
from market.tariffs.mistakes import no_prices
from market.tariffs.tariff import Tariff
from market.town.agenda import INCOMPLETE, Duty
from market.town.folder import SETTINGS
from market.town.on_demand import read_rounds
from market.town.readings.split_months import split_months

MONTHS: Final = 3
"""Number of past months that may still get corrections; the ledger accepts them for 60 days."""

BY_HAND: Final = "bill by hand the days on which the market was closed"
"""The words with which earlier releases asked the clerk, in the journal, to bill closed days by hand."""

Progress = Callable[[bool, int, int], None]
"""A callback: whether invoices are being written (else months checked), the number done, and the total."""


@dataclass(frozen=True, slots=True)
class RunPlan:
    """The invoices that a run will write, with its report, and the tariffs, prices and accounts it used."""

    run: RunReport
    new: list[NewInvoice]
    tariffs: dict[date, Tariff]
    prices: MorePrices
    accounts: dict[str, Account]
    void: list[VoidBill] = field(default_factory=list)


async def make_plan(
    office: Office, customers: Customers, through: date, progress: Progress, *, settles: bool = False
) -> RunPlan:
    """Make the new invoices up to the month of `through`; raise `InvoicesHeld` after a restore.

    With `settles`, bills by the official split go to the ledger, each month's before its invoices are made.
    """
    from market.billing.invoicing.documents import read_issued  # slow to import: PDF libraries

    town, folder, last = office.town, office.town.invoices, last_run(office.town)
    await asyncio.to_thread(follow_tariff_file, town, office.today)  # the service may be away
    through = through if last is None else max(through, last.through)
    months, oldest = _months(through, last, customers), months_later(through, 1 - MONTHS)
    if town.settings.is_official:
        months = split_months(town, office.records, through) or [through]
    elif town.settings.has_agenda and last is not None:  # a stop may have left out the run after it
        months = sorted({*months, *(months_later(last.through, -back) for back in range(MONTHS - 1))})
    elif town.settings.day.on_demand and last is not None:
        months = sorted({*months, *read_rounds(town.path).corrected_since(last.today)})
    gap, issued = require_resumed(folder), await asyncio.to_thread(read_issued, folder, since=months[0])
    homes = {each.home: each for each in office.records.households()}
    terms = read_terms(folder, town.settings.day.invoice_period)
    old = await asyncio.to_thread(find_old_months, office, customers, terms, months, gap)
    own_months, months = months, sorted({*months, *old.due})
    everybody = {*homes, *customers.homes}
    accounts = await read_known_accounts(office, homes)
    issuer = Issuer(
        customers,
        issued=after_restore.without_lost_earnings(issued, last_lost(folder)),
        accounts=accounts,
        today=office.today,
        after_number=gap.last_number,
        carry_below_cents=customers.utility.carry_below_cents,
        meters_of=lambda home, start_s, end_s: (
            homes[home].meters_between(start_s, end_s) if home in homes else ()
        ),
        unpaid_nano=unpaid_on_ledger(folder),
        holds_estimates=town.settings.trading.cap_gains,
        terms=terms,
        through=through,
        ranges=await asyncio.to_thread(NumberRanges, folder, customers.utility),
    )
    by_hand = _months_by_hand(office, months, issued, last)
    report = RunReport(today=office.today, through=through, by_hand=by_hand)
    plan = RunPlan(report, [], {}, MorePrices(town.spot_prices), accounts)
    run, invoiced = plan.run, {day for each in issued for day in each.tariff_days}
    of_lost_homes = after_restore.of_lost_homes(town, issued, homes)
    unsettled = set[str]()
    for done, first in enumerate(months):
        progress(False, done, len(months))
        is_lost, in_doubt = gap.may_cover(first), after_restore.in_lost_period(customers, terms, first, gap)
        if town.settings.is_official:
            found = await _split_month(
                office, customers, first, issuer, run, settles=settles, is_lost=is_lost, in_doubt=in_doubt
            )
        else:
            by_clerk = first in by_hand
            found = await read_month(office, first, plan.prices, is_by_hand=by_clerk, invoiced=invoiced)
        if is_lost:
            has_bills = found.month.billed or found.month.by_tariff or found.month.by_split
            run.notes.extend([f"{first:%Y-%m}: {LOST}"] if has_bills else [])
            continue
        lost = after_restore.lost_on_ledger(issuer, found)
        unsettled |= lost
        unsettled.update(
            e.statement.home for e in found.month.billed if e.bill.amount_nano != e.bill.paid_nano
        )
        plan.void.extend(void_bills(town, issuer, found, lost))
        is_early = first < (town.settings.day.first_invoiced_month or first).replace(day=1)
        no_first = {
            home
            for home in (everybody if is_early else in_doubt)
            if not standing_of(issuer.sent[home], first)
        }
        others = set() if first in own_months else everybody - old.due[first]
        held = after_restore.before_lost_moves(of_lost_homes, office.records, first)
        held |= billed_to_erased(office, issuer.sent, first)
        made = await asyncio.to_thread(issuer.add, found.month, without=lost | no_first | others, held=held)
        run.notes.extend(f"{first:%Y-%m}, {home}: {LOST}" for home in sorted(in_doubt & no_first - others))
        plan.tariffs[first] = found.month.tariff
        run.held.extend(Held(home=home, month=first, reasons=reasons) for home, reasons in made.wrong.items())
        if first >= max(oldest, months_later(office.today, -MONTHS)):  # older statements may be erased
            run.notes.extend(f"{day}: {reasons[0]}" for day, reasons in made.imbalances.items())
        if lost:
            run.notes.append(
                f"{first:%Y-%m}: the ledger lacks days of {len(lost)} invoices, which stay as they are"
            )
        run.notes.extend(_left_out(office, issuer, found, is_by_hand=first in by_hand))
        if due := [day for day in days_of(first) if day in found.month.due]:
            run.warnings.append(
                f"{', '.join(name_days(due))}: the next morning's bills may change these days"
            )
        del found  # two months of all homes' readings would double the run's memory
    for home, waiting in issuer.finish(last_chance=oldest).items():
        run.small.extend(Pending(home=home, month=each.month, cents=each.total_cents) for each in waiting)
    plan.new.extend(issuer.new)
    run.invoices.extend(Document.of(each.issued) for each in plan.new)
    await report_former_homes(office, customers, issuer.sent, accounts, run, unsettled=unsettled)
    run.warnings.extend(old.warnings)
    if not town.settings.is_official and plan.new:
        run.warnings.extend(dict.fromkeys(one for each in plan.tariffs.values() for one in no_prices(each)))
    run.warnings.extend(await asyncio.to_thread(missing_particulars, [each.issued for each in plan.new]))
    uninvoiced = (each for each in run.held if standing_of(issuer.sent[each.home], each.month) is None)
    unfinished = {each.month for each in uninvoiced} | {each.month for each in run.small}
    run.open_months.extend(sorted(unfinished | issuer.waiting_months))
    run = replace(run, invoiced_later=len(issuer.invoiced_later))
    return RunPlan(run, plan.new, plan.tariffs, plan.prices, accounts, plan.void)


async def _split_month(
    office: Office,
    customers: Customers,
    first: date,
    issuer: Issuer,
    run: RunReport,
    *,
    settles: bool,
    is_lost: bool,
    in_doubt: Container[str],
) -> TownMonth:
    """Bill a month by the official split; a preview only counts what that would move.

    A month whose invoices a restore has lost moves nothing, so the run's accounts stay as the ledger's.
    Nor is a later month billed to the homes `in_doubt`, whose period gets no invoice.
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
    run.warnings.extend(bills.warnings)
    return TownMonth(bills.month, [])


def _months(through: date, last: RunReport | None, customers: Customers) -> list[date]:
    """Return the months that may be corrected, and older ones that no run has finished."""
    months = {months_later(through, -back) for back in range(MONTHS)}
    if last is not None:
        missed = last.through
        while (missed := months_later(missed, 1)) < through:
            months.add(missed)
        months.update(last.open_months)
        banked = {home for home, customer in customers.homes.items() if customer.iban}
        months.update(each.month for each in last.unpaid if each.home in banked)
    return sorted(months)


def _months_by_hand(
    office: Office, months: Sequence[date], issued: Sequence[IssuedInvoice], last: RunReport | None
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


def _left_out(office: Office, issuer: Issuer, found: TownMonth, *, is_by_hand: bool) -> Iterator[str]:
    """Yield a note for the days that no invoice covers, with the reason."""
    month, homes = found.month, office.records.households()
    standings = [before for sent in issuer.sent.values() if (before := standing_of(sent, month.first))]
    invoiced = {each.day for before in standings for each in before.days}
    days = [day for day in found.never_opened if day in month.left_out and day not in invoiced]
    days = [day for day in days if any(each.takes_part(day) for each in homes)]
    from_day = first_closed_day(office.town)
    if is_by_hand and (closed := [day for day in days if day >= from_day]):
        yield f"{', '.join(name_days(closed))}: left out: an earlier release had them billed by hand"
    if standings and (early := [day for day in days if day < from_day]):
        yield (
            f"{', '.join(name_days(early))}: not invoiced, because invoices begin on {from_day}; "
            f"see bill_closed_days_from in {SETTINGS}"
        )
