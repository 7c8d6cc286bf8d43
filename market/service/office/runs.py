"""A run of invoices: months that are over, their corrections, and the bank's files.

The service, the page and the command share it. A preview makes the same invoices and stores nothing. A run
that is interrupted has lost nothing: the next one writes what is missing, under the next numbers.
"""

import asyncio
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from datetime import date
from typing import Final

from msgspec.structs import replace

from market.billing.bank import planning
from market.billing.corrections import standing_of
from market.billing.customers import Customers
from market.billing.invoices import Issuer, NewInvoice
from market.billing.issued import IssuedInvoice
from market.billing.months import days_of, months_later, name_days
from market.billing.numbering import LOST, require_resumed, writing
from market.billing.particulars import missing_particulars
from market.endpoint import Endpoint
from market.service.agenda import INCOMPLETE, Duty, Event, outcome_of
from market.service.office.customers import customers_of
from market.service.office.run_months import (
    MorePrices,
    Office,
    TownMonth,
    first_closed_day,
    read_known_accounts,
    read_month,
)
from market.service.office.run_report import (
    CHANGED,
    Document,
    Held,
    Pending,
    Run,
    folder_of,
    keep_run,
    last_change,
    last_run,
)
from market.service.records import Records
from market.service.town import SETTINGS, Town
from market.tariffs.kept import Stage
from market.tariffs.tariff import Tariff

MONTHS: Final = 3
"""So many months that are over may still have corrections: the ledger takes them for 60 days."""

BY_HAND: Final = "bill by hand the days on which the market was closed"
"""What the journal of earlier releases has told the clerk."""

Progress = Callable[[bool, int, int], None]
"""Is told whether invoices are being written, else months checked; how many are done, and of how many."""


@dataclass(frozen=True, slots=True)
class _Plan:
    run: Run
    new: list[NewInvoice]
    tariffs: dict[date, Tariff]
    prices: MorePrices


async def clerks_run(
    town: Town, records: Records, ledger: Endpoint, *, is_preview: bool, progress: Progress = lambda *_: None
) -> Run:
    """Preview or write a run beside the service, whose journal hears of it; raises as `write_run` does."""
    last = records.last_entry()
    now_s = max(int(ledger.clock()), 0 if last is None else last.at_s)  # a test ledger's time runs ahead
    async with ledger.client(town.member("utility")) as utility:
        office = Office(town, records, utility, utility.acting_as(town.member("bank")), now_s)
        run = await (preview_run if is_preview else write_run)(office, progress=progress)
    if not is_preview:
        note_run(records, run.in_words())
    return run


async def preview_run(office: Office, *, progress: Progress = lambda *_: None) -> Run:
    """Return what `write_run` would do now, and change nothing; raises as that does, but takes no lock."""
    customers = await asyncio.to_thread(customers_of, office.town, office.records)
    plan = await _make_plan(office, customers, _last_month(office), progress)
    waiting = await _payments_waiting(office, customers, [each.issued for each in plan.new])
    return replace(plan.run, is_preview=True, payments_waiting=waiting)


async def write_run(
    office: Office, *, through: date | None = None, progress: Progress = lambda *_: None
) -> Run:
    """Write all that is new up to the month that begins on `through`; by default, the last that is over.

    Raises
    ------
    InvoicesBusy, InvoicesHeld : another writer is at work, or a restore is not finished; nothing has changed
    BillingError, TariffError : a file has a mistake
    ClientError : the ledger does not answer
    """
    # Drawing takes a second to load, which nothing else should wait for.
    from market.billing.bank.files import book_payouts, write_bank_files
    from market.billing.documents import remove_unsent, write_invoice

    town, folder = office.town, folder_of(office.town)
    customers = await asyncio.to_thread(customers_of, town, office.records)
    with writing(folder):
        require_resumed(folder)
        change = last_change(town)
        # (1) Finish what a restore or a crash has left, so that accounts have no money that is paid out.
        remove_unsent(folder)
        unbooked = await book_payouts(folder, office.bank)
        earlier = await write_bank_files(folder, office.bank, today=office.today, customers=customers)
        # (2) Make all invoices, and say that the run has begun.
        plan = await _make_plan(office, customers, through or _last_month(office), progress)
        for day, prices in plan.prices.fetched.items():
            town.spot_prices.write(day, Stage.FINAL, prices)
        months = sorted({*plan.run.open_months, *(each.month for each in plan.run.invoices)})
        keep_run(town, replace(plan.run, is_finished=False, open_months=months))
        # (3) Write them in the order of their numbers, then the bank's files.
        for done, new in enumerate(plan.new):
            progress(True, done, len(plan.new))
            await asyncio.to_thread(write_invoice, folder, new, plan.tariffs[new.issued.first.replace(day=1)])
        later = await write_bank_files(folder, office.bank, today=office.today, customers=customers)
        lacking = f"accounts lack what these invoices have paid out: {', '.join(map(str, unbooked))}"
        run = replace(
            plan.run,
            notes=[*plan.run.notes, *([lacking] if unbooked else [])],
            payments_waiting=await _payments_waiting(office, customers, ()),
            bank_files=[file.name for file in (*earlier.written, *later.written) if file.suffix == ".xml"],
        )
        keep_run(town, run)
        if last_change(town) == change:
            (folder / CHANGED).unlink(missing_ok=True)
    return run


def note_run(records: Records, note: str) -> None:
    """Put what came of a run between two monthly duties into the last one's entry in the journal."""
    entry = records.last_of(Duty.INVOICES)
    if entry is not None and entry.outcome in ("done", INCOMPLETE):  # one that waits is tried again
        records.note(Event(entry.at_s, entry.duty, entry.subject_s, entry.at_s), outcome_of(note), note)


def _last_month(office: Office) -> date:
    return months_later(office.today, -1)


async def _payments_waiting(office: Office, customers: Customers, new: Sequence[IssuedInvoice]) -> list[str]:
    folder, today = folder_of(office.town), office.today
    plan = await asyncio.to_thread(planning.preview, folder, today=today, customers=customers, new=new)
    return [str(each) for each in plan.waiting]


def _months(through: date, last: Run | None, customers: Customers) -> list[date]:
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


async def _make_plan(office: Office, customers: Customers, through: date, progress: Progress) -> _Plan:
    from market.billing.documents import read_issued  # draws: loads slowly

    town, folder, last = office.town, folder_of(office.town), last_run(office.town)
    through = through if last is None else max(through, last.through)
    gap, issued = require_resumed(folder), await asyncio.to_thread(read_issued, folder)
    homes = {each.home: each for each in office.records.households()}
    issuer = Issuer(
        customers,
        issued=issued,
        accounts=await read_known_accounts(office, homes),
        today=office.today,
        after_number=gap.last_number,
        carry_below_cents=customers.utility.carry_below_cents,
        meters_of=lambda home, start_s, end_s: (
            homes[home].meters_between(start_s, end_s) if home in homes else ()
        ),
    )
    months, oldest = _months(through, last, customers), months_later(through, 1 - MONTHS)
    by_hand = _months_by_hand(office, months, issued, last)
    plan = _Plan(
        Run(today=office.today, through=through, by_hand=by_hand), [], {}, MorePrices(town.spot_prices)
    )
    run, invoiced = plan.run, {day for each in issued for day in each.tariff_days}
    for done, first in enumerate(months):
        progress(False, done, len(months))
        found = await read_month(office, first, plan.prices, is_by_hand=first in by_hand, invoiced=invoiced)
        if f"{first:%Y-%m}" in gap.lost_months:
            run.notes.extend(
                [f"{first:%Y-%m}: {LOST}"] if found.month.billed or found.month.by_tariff else []
            )
            continue
        lost = _lost_on_ledger(issuer, found)
        made = await asyncio.to_thread(issuer.add, found.month, without=lost)
        plan.tariffs[first] = found.month.tariff
        run.held.extend(Held(home=home, month=first, reasons=told) for home, told in made.wrong.items())
        if first >= oldest:  # older statements may be erased
            run.notes.extend(f"{day}: {told[0]}" for day, told in made.imbalances.items())
        if lost:
            run.notes.append(
                f"{first:%Y-%m}: the ledger lacks days of {len(lost)} invoices, which stay as they are"
            )
        run.notes.extend(_left_out(office, issuer, found, is_by_hand=first in by_hand))
        if due := [day for day in days_of(first) if day in found.month.due]:
            run.warnings.append(
                f"{', '.join(name_days(due))}: the next morning's bills may change these days"
            )
    for home, waiting in issuer.finish(last_chance=oldest).items():
        run.small.extend(Pending(home=home, month=each.month, cents=each.total_cents) for each in waiting)
    plan.new.extend(issuer.new)
    run.invoices.extend(Document.of(each.issued) for each in plan.new)
    run.unpaid.extend(_unpaid(issuer, customers, through))
    run.warnings.extend(await asyncio.to_thread(missing_particulars, [each.issued for each in plan.new]))
    uninvoiced = (each for each in run.held if standing_of(issuer.sent[each.home], each.month) is None)
    run.open_months.extend(sorted({each.month for each in (*uninvoiced, *run.small)}))
    return plan


def _months_by_hand(
    office: Office, months: Sequence[date], issued: Sequence[IssuedInvoice], last: Run | None
) -> list[date]:
    """Return the months that an earlier release has invoiced, or has told the clerk to finish by hand."""
    found = {each.first.replace(day=1) for each in issued if each.format <= 2}
    from_s = office.town.settings.slots_of(months[0]).start
    entries = (
        each for outcome in ("done", INCOMPLETE) for each in office.records.entries(outcome, from_s=from_s)
    )
    told = "; ".join(each.note for each in entries if each.duty is Duty.INVOICES)
    found.update(first for first in months if f"{first:%Y-%m}: {BY_HAND}" in told)
    return sorted(found.union(last.by_hand if last else ()).intersection(months))


def _lost_on_ledger(issuer: Issuer, found: TownMonth) -> set[str]:
    """Return the homes whose invoice has days that a restored ledger lacks: they would lose their rebate."""
    standings = ((home, standing_of(sent, found.month.first)) for home, sent in issuer.sent.items())
    return {
        home
        for home, before in standings
        if before
        and any(each.by_tariff_nano is None and each.day in found.never_opened for each in before.days)
    }


def _left_out(office: Office, issuer: Issuer, found: TownMonth, *, is_by_hand: bool) -> Iterator[str]:
    """Yield which days of homes no invoice has, and why."""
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


def _unpaid(issuer: Issuer, customers: Customers, through: date) -> Iterator[Pending]:
    """Yield the earnings that homes which have left still have in their accounts."""
    for home, sent in sorted(issuer.sent.items()):
        until = customers.homes[home].until if home in customers.homes else None
        if sent and until and until < months_later(through, 1) and sent[-1].payment.credit_cents > 0:
            yield Pending(home=home, month=until.replace(day=1), cents=-sent[-1].payment.credit_cents)
