"""A customer's yearly statement as a PDF."""

from datetime import date
from typing import Final

from market.billing.bank.account import DOCUMENT_ENTRIES, AccountEntry, EntryKind
from market.billing.bank.yearly_statement import YearlyStatement
from market.billing.pdf.invoice_kinds import senders_vat_id
from market.billing.pdf.letter import Letter
from market.billing.pdf.logo import Logo
from market.billing.pdf.particulars import text_of
from market.billing.wording import Wording, later

ENTRIES: Final = (32, 86, 26, 26), "LLRR"
"""Widths in mm, and alignments, of the columns."""

MOVEMENTS: Final = {
    EntryKind.PAYMENT: later("Your payment"),
    EntryKind.PAYOUT: later("Our payout"),
    EntryKind.RETURN: later("Returned by the bank"),
    EntryKind.BY_HAND: later("Settled without the bank"),
    EntryKind.WRITE_OFF: later("Written off"),
    EntryKind.WRITE_BACK: later("Write-off reduced"),
}


def draw_yearly_statement(statement: YearlyStatement, today: date, logo: Logo | None) -> bytes:
    """Return the PDF, addressed to the parties of the statement's `latest` document."""
    latest = statement.latest
    words = Wording.of(latest.utility, latest.customer.language, latest.invoice.currency)
    title = words.say("Yearly statement %(year)s", year=statement.year)
    vat_id = senders_vat_id(latest, words)
    with Letter(
        latest.utility,
        latest.customer,
        words,
        text=text_of(latest),
        day=today,
        title=title,
        short_title=title,
        vat_id=vat_id,
    ) as page:
        page.letterhead(
            logo,
            latest.home,
            {words.say("Date"): words.day(today)},
            is_member=bool(latest.utility.has_members),
        )
        page.put(title, size=15, bold=True)
        page.ln(9)
        page.paragraph(words.say("This overview is not an invoice, and asks for no payment."))
        if statement.months:
            _draw_months(page, statement, words)
        _draw_account(page, statement, words)
        return bytes(page.output())


def _draw_months(page: Letter, statement: YearlyStatement, words: Wording) -> None:
    rows: list[tuple[str, tuple[int, ...]]] = [
        (words.month(each.first), each[1:6]) for each in statement.months
    ]
    rows.append((words.say("Total"), tuple(map(sum, zip(*(each for _, each in rows), strict=True)))))
    heads = [
        words.say("Month by month"),
        words.say("Used, kWh"),
        words.say("Given, kWh"),
        words.say("Charges"),
        words.say("VAT"),
        words.say("Income"),
        words.say("Total"),
    ]
    # A sender without VAT must not refer to the tax.
    columns = [at for at in range(len(heads)) if at != 4 or any(each.vat_cents for each in statement.months)]
    layout = (170 - 22 * (len(columns) - 1), *[22] * (len(columns) - 1)), "L" + "R" * (len(columns) - 1)
    page.band([heads[at] for at in columns], *layout)
    for number, (name, (used_wh, given_wh, *cents)) in enumerate(rows, 1):
        cells = [name, words.kwh(used_wh), words.kwh(given_wh), *map(words.cents, (*cents, sum(cents)))]
        page.row([cells[at] for at in columns], *layout, bold=number == len(rows), ruled=number == len(rows))
    page.note(words.say("The months include all corrections so far, also those of a later year."))
    if any(each.has_other_meters for each in statement.months):
        page.note(words.say("The figures include your other meters and shares."))
    if months := ", ".join(words.month(month.first) for month in statement.months if month.lacks_other_kwh):
        page.note(
            words.say(
                "For these months, the kWh are only those of your own meter: %(months)s.", months=months
            )
        )


def _draw_account(page: Letter, statement: YearlyStatement, words: Wording) -> None:
    first = date(statement.year, 1, 1)
    last = date(statement.year, 12, 31)
    balance_cents = statement.opening_cents
    page.band((words.say("Your account"), "", words.say("Amount"), words.say("Balance")), *ENTRIES)
    page.row(
        (words.short_span(first, first), words.say("Previous balance"), "", words.cents(balance_cents)),
        *ENTRIES,
    )
    for entry in statement.entries:
        balance_cents += entry.cents
        day = words.short_span(entry.day, entry.day)
        name = _name(entry, statement, words)
        page.row((day, name, words.cents(entry.cents), words.cents(balance_cents)), *ENTRIES)
    closing = words.say("Balance in your favour") if balance_cents < 0 else words.say("Balance")
    page.row(
        (words.short_span(last, last), closing, "", words.money(abs(balance_cents))),
        *ENTRIES,
        bold=True,
        ruled=True,
    )


def _name(entry: AccountEntry, statement: YearlyStatement, words: Wording) -> str:
    numbers = ", ".join(statement.printed[each] for each in entry.invoices)
    if entry.kind in DOCUMENT_ENTRIES:
        return words.say("Document %(number)s", number=numbers)
    return f"{words.say(MOVEMENTS[entry.kind])} ({numbers})"
