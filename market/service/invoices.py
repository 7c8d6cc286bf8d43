"""Each month: invoices for the month before, corrections of earlier ones, and files for the bank."""

import asyncio
import dataclasses
from datetime import date, timedelta
from typing import Final

from market.billing.billed import read_billed
from market.billing.collection import read_accounts
from market.billing.invoices import make_month
from market.billing.numbering import LOST, read_gap, require_resumed
from market.service.agenda import INCOMPLETE, Duty, Event, Incomplete, outcome_of
from market.service.market import Market
from market.service.office.customers import CUSTOMERS, customers_of
from wattloom.errors import WattloomError

MONTHS: Final = 3
"""So many months that are over may still have new invoices: the ledger takes corrections for 60 days."""


async def write_invoices(market: Market, event: Event) -> str:
    """Write the invoices of the month that begins at `subject_s`, and of earlier ones what has changed.

    Returns in words what came of it; raises `InvoicesHeld` after a restore.
    """
    from market.billing.bank.files import book_payouts  # draws: loads slowly

    if not (market.town.path / CUSTOMERS).is_file():
        return f"no invoices: there is no {CUSTOMERS}"
    folder = market.town.path / "invoices"
    require_resumed(folder)
    unbooked = await book_payouts(folder, market.member("bank"))
    months = [market.day(event.subject_s)]
    while len(months) < MONTHS:
        months.append((months[-1] - timedelta(days=1)).replace(day=1))
    notes = [await _write_month(market, first, today=market.day(event.at_s)) for first in reversed(months)]
    if unbooked:
        notes.append(f"accounts lack what these invoices have paid out: {', '.join(map(str, unbooked))}")
    homes, closed = market.records.households(), await _closed_days(market, months[0])
    if lost := [str(day.day) for day in closed if any(each.takes_part(day) for each in homes)]:
        notes.append(
            f"{months[0]:%Y-%m}: bill by hand the days on which the market was closed: {', '.join(lost)}"
        )
    told = "; ".join(filter(None, notes)) or "no invoices: nothing is new"
    return Incomplete(told) if any(isinstance(each, Incomplete) for each in notes) else told


async def write_held_back(market: Market, bills: Event) -> None:
    """After a morning's bills, write the invoices that were held back; their entry in the journal follows."""
    entry, today = market.records.last_of(Duty.INVOICES), market.day(bills.at_s)
    if entry is None or entry.outcome != INCOMPLETE or entry.at_s >= bills.at_s:
        return
    if today.day == market.settings.day.invoices_on:  # the next duty writes them
        return
    try:
        note = await write_invoices(market, dataclasses.replace(bills, subject_s=entry.subject_s))
    except WattloomError as error:  # the bills are done all the same
        note = Incomplete(error)
    market.records.note(
        Event(entry.at_s, entry.duty, entry.subject_s, bills.latest_s), outcome_of(note), note
    )


async def _write_month(market: Market, first: date, *, today: date) -> str:
    """Write what is new for a month; return in words what came of it, empty if nothing did."""
    from market.billing.bank.files import write_bank_files
    from market.billing.documents import read_issued, write_invoice  # draws: loads slowly

    end = (first + timedelta(days=31)).replace(day=1)
    statements = market.records.statements(*(market.slots_of(day).start for day in (first, end)))
    if not statements:
        return ""
    folder, bank = market.town.path / "invoices", market.member("bank")
    gap, tariff = read_gap(folder), market.town.tariff(before=end)
    if f"{first:%Y-%m}" in gap.lost_months:
        return f"{first:%Y-%m}: {LOST}"
    made = make_month(
        first,
        tariff=tariff,
        customers=customers_of(market.town, market.records),
        billed=await read_billed(market.utility, statements),
        accounts=await read_accounts(bank, sorted({each.party_id for each in statements})),
        issued=read_issued(folder),
        today=today,
        closed=await _closed_days(market, first),
        after_number=gap.last_number,
    )
    for new in made.new:
        await asyncio.to_thread(write_invoice, folder, new, tariff)
    await write_bank_files(folder, bank)  # before the next month: payouts leave the accounts
    corrections = sum(new.issued.version > 1 for new in made.new)
    notes = (
        [f"{first:%Y-%m}: {len(made.new)} invoices, {corrections} of them corrections"] if made.new else []
    )
    notes += [f"{first:%Y-%m}, {home}: {sentences[0]}" for home, sentences in made.wrong.items()]
    notes += [f"{day}: {sentences[0]}" for day, sentences in made.imbalances.items()]
    return Incomplete("; ".join(notes)) if made.wrong else "; ".join(notes)


async def _closed_days(market: Market, first: date) -> list[date]:
    """Return the days of a month that were never opened: they have neither a period nor statements."""
    days = (first + timedelta(days=more) for more in range(31))
    unknown = [day for day in days if day.month == first.month and await market.period(day) is None]
    spans = ((day, market.slots_of(day)) for day in unknown)
    return [day for day, slots in spans if not market.records.statements(slots.start, slots.stop)]
