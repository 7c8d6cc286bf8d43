"""PDF text and tables for special documents, such as cancellations, and for deducted instalments."""

from collections import Counter
from collections.abc import Iterator, Sequence
from decimal import Decimal
from typing import Final

from msgspec import UnsetType

from market.billing.bank.swiss import FRANCS
from market.billing.invoicing.issued import DocumentKind, IssuedInvoice
from market.billing.pdf.paper import ROW, WIDTH, PdfDocument
from market.billing.vat import note_of
from market.billing.wording import Wording, later
from market.corrections.amounts.differences import whole_of
from market.tariffs.invoice_lines import InvoiceLine

TITLES: Final = {
    DocumentKind.INVOICE: later("Invoice %(number)s"),
    DocumentKind.CHARGE: later("Invoice %(number)s"),
    DocumentKind.INSTALMENT: later("Instalment invoice %(number)s"),
    DocumentKind.CREDIT: later("Credit note %(number)s"),
    DocumentKind.CANCELLATION: later("Cancellation %(number)s"),
}

AMOUNTS: Final = (140, 30), "LR"
"""Widths in mm, and alignments, of the columns of a table with one amount in each row."""

SUMS_WIDTH: Final = 24
"""Width in mm of each amount in a table with several."""


def states_vat(issued: IssuedInvoice) -> bool:
    """Tell whether an invoice mentions VAT on its charges."""
    return _is_stated(issued, issued.invoice.vat_percent, issued.invoice.vat_treatment)


def _is_stated(issued: IssuedInvoice, percent: Decimal, treatment: str | UnsetType) -> bool:
    """Tell whether a rate is printed. A sender that is not registered for VAT must not refer to the tax.

    A rate of 0 is printed only if the sender has a VAT ID and no exemption. Every Swiss enterprise has such
    a number, registered or not, so there it proves nothing. Source: MWSTG, article 27.
    """
    is_registered = bool(issued.utility.vat_id) and issued.invoice.currency != FRANCS
    return bool(percent) or (is_registered and not note_of(treatment))


def senders_vat_id(issued: IssuedInvoice, words: Wording) -> str:
    """Return the sender's VAT ID with its label; empty if it has none."""
    return words.vat_id(issued.utility.vat_id, is_registered=states_vat(issued))


def headline(issued: IssuedInvoice, words: Wording) -> str:
    """Return the largest line of the first page."""
    first_day, last_day = issued.period
    month = words.month(first_day)
    if issued.extras.statement:
        return words.say("Our statement for %(month)s", month=month)
    match issued.extras.kind:
        case DocumentKind.INSTALMENT:
            return words.say("Your instalment for %(month)s", month=month)
        case DocumentKind.CHARGE:
            return words.say("Your invoice")
        case DocumentKind.CREDIT:
            return words.say("Your credit")
        case DocumentKind.CANCELLATION:
            return words.say("We cancel invoice %(number)s", number=issued.printed(issued.extras.cancels))
    if issued.extras.months and (last := words.month(last_day)) != month:
        first = month.removesuffix(f" {last_day.year}")
        return words.say("Your energy from %(first)s to %(last)s", first=first, last=last)
    return words.say("Your energy in %(month)s", month=month)


def special_payment(issued: IssuedInvoice, words: Wording) -> list[str]:
    """Return the payment text for a cancellation before a reissue, or a credit with unknown set-off."""
    if issued.extras.is_reissued:
        return [
            words.say(
                "Invoice %(number)s takes its place, with the same amounts. This changes no payment.",
                number=issued.printed(issued.number + 1),
            )
        ]
    is_linked = issued.extras.instalments or issued.corrects
    if issued.balance or issued.extras.copy_of or not is_linked or issued.pay_cents >= 0:
        return []
    return [
        words.say("We pay out what is not set off against amounts that you still owe.")
        if issued.customer.iban
        else words.say("Please tell us your bank account, so that we can pay you what is not set off.")
    ]


def document_sentences(issued: IssuedInvoice, words: Wording) -> Iterator[str]:
    """Yield what a document cancels, replaces, deducts or belongs to."""
    extras = issued.extras
    if extras.old_date is not None:
        old = {"number": issued.printed(extras.cancels), "day": words.day(extras.old_date)}
        if extras.copy_of is None:
            yield words.say("Invoice %(number)s of %(day)s is cancelled in full.", **old)
        else:
            yield words.say("This replaces invoice %(number)s of %(day)s, which is cancelled.", **old)
    if extras.statement:
        yield words.say(
            "We both enter the statement %(reference)s in our books. It is paid and taxed only once. It has "
            "no balance of earlier months, and no provision.",
            reference=extras.statement.reference,
        )
    if extras.kind is DocumentKind.INSTALMENT:
        yield (
            words.say("This is a payment on account. Your next invoice deducts it, with its VAT.")
            if states_vat(issued)
            else words.say("This is a payment on account. Your next invoice deducts it.")
        )
    if issued.corrects and extras.kind is not DocumentKind.INVOICE and not extras.is_reissued:
        yield words.say(
            "We first set this off against what is open of invoice %(number)s.",
            number=issued.printed(issued.corrects),
        )
    if extras.instalments:
        yield words.say(
            "This period makes %(total)s. We deduct the instalments of %(amount)s that we have invoiced. Any "
            "that you have not paid stay due, and are set off against a refund.",
            total=words.money(issued.invoice.total_cents),
            amount=words.money(-sum(each.total_cents for each in extras.instalments)),
        )
    for reissue in extras.reissued:
        yield words.say(
            "Invoice %(number)s has been issued again as invoice %(later)s.",
            number=issued.printed(reissue.number),
            later=issued.printed(reissue.reissued_as),
        )


def draw_amounts(paper: PdfDocument, issued: IssuedInvoice, words: Wording) -> None:
    """Write the amounts of a document that bills no readings, with its VAT by rate."""
    changes = [whole_of(issued), *issued.differences]
    paper.band((words.say("Items"), words.say("Amount")), *AMOUNTS)
    for line in issued.invoice.charges:
        paper.row((_item_name(issued, line, words), words.cents(line.cents)), *AMOUNTS)
    net = Counter[Decimal]()
    vat = Counter[Decimal]()
    for change in changes:
        net[change.vat_percent] += change.net_cents
        vat[change.vat_percent] += change.vat_cents
    stated = {
        each.vat_percent for each in changes if _is_stated(issued, each.vat_percent, each.vat_treatment)
    }
    for percent in net if issued.invoice.charges or not issued.extras.statement else ():
        if percent in stated:
            is_ruled = bool(issued.invoice.charges)
            paper.row((words.say("Charges without VAT"), words.cents(net[percent])), *AMOUNTS, ruled=is_ruled)
            rate = words.say("VAT %(rate)s", rate=_rate(percent, words))
            paper.row((rate, words.cents(vat[percent])), *AMOUNTS)
        elif not issued.invoice.charges:
            paper.row((words.say("Charges"), words.cents(net[percent])), *AMOUNTS)
    has_income_vat = any(each.income_vat_cents for each in changes)
    income = words.say("Income without VAT") if has_income_vat else words.say("Income")
    rows = [(income, sum(each.income_cents for each in changes))]
    income_vat = words.say("VAT on your supplies")
    if issued.extras.statement:
        rows = [(_item_name(issued, line, words), line.cents) for line in issued.invoice.income]
        income_vat += f", {_rate(issued.invoice.vat_percent, words)}"
    for name, cents in (*rows, (income_vat, sum(each.income_vat_cents for each in changes))):
        if cents:
            paper.row((name, words.cents(cents)), *AMOUNTS)
    paper.row((words.say("Total"), words.money(issued.asked_cents)), *AMOUNTS, bold=True, ruled=True)
    notes = [note_of(each.vat_treatment) for each in changes if each.net_cents]
    notes += [note_of(each.income_treatment) for each in changes if each.income_cents]
    for note in dict.fromkeys(filter(None, notes)):
        paper.note(words.say(note))


def _item_name(issued: IssuedInvoice, line: InvoiceLine, words: Wording) -> str:
    """Return a line's name, translated unless a clerk has typed it."""
    if issued.extras.statement:
        return words.say(line.name) + (f", {words.exact(line.quantity)} {line.unit}" if line.unit else "")
    return words.name(line.name) if issued.extras.kind is DocumentKind.INSTALMENT else line.name


def draw_months(paper: PdfDocument, issued: IssuedInvoice, words: Wording) -> None:
    """Write the totals of each month, if an invoice has several."""
    if not (months := issued.extras.months):
        return
    has_vat = states_vat(issued)
    heads = (words.say("Charges"), words.say("VAT"), words.say("Income"), words.say("Total"))
    rows: list[tuple[str, ...]] = [(words.say("Month by month"), *heads)]
    for month in months:
        it = month.invoice
        cents = (it.net_cents, it.vat_cents, it.income_cents + it.income_vat_cents, it.total_cents)
        rows.append((words.month(month.first), *map(words.cents, cents)))
    _draw_sums(paper, rows, (0, 1, 2, 3, 4) if has_vat else (0, 1, 3, 4))
    paper.note(
        words.say("Each month and its VAT are rounded to cents by themselves.")
        if has_vat
        else words.say("Each month is rounded to cents by itself.")
    )


def draw_instalments(paper: PdfDocument, issued: IssuedInvoice, words: Wording) -> None:
    """Write each instalment that an invoice deducts, with its VAT, and the VAT that is left."""
    if not (deducted := issued.extras.instalments):
        return
    heads = (words.say("Without VAT"), words.say("Rate"), words.say("VAT"), words.say("Total"))
    rows = [(words.say("Instalments that we deduct"), *heads)]
    for instalment in deducted:
        title = words.say("Invoice %(number)s", number=issued.printed(instalment.corrects))
        net, vat, total = map(
            words.cents, (-instalment.net_cents, -instalment.vat_cents, -instalment.total_cents)
        )
        rows.append(
            (
                f"{words.month(instalment.month)} ({title})",
                net,
                _rate(instalment.vat_percent, words),
                vat,
                total,
            )
        )
    net_cents = sum(each.net_cents for each in deducted)
    vat_cents = sum(each.vat_cents for each in deducted)
    for name, net_sum, vat_sum in (
        (words.say("All instalments"), -net_cents, -vat_cents),
        (
            words.say("Charges less instalments"),
            issued.invoice.net_cents + net_cents,
            issued.invoice.vat_cents + vat_cents,
        ),
    ):
        net, vat, total = map(words.cents, (net_sum, vat_sum, net_sum + vat_sum))
        rows.append((name, net, "", vat, total))
    _draw_sums(paper, rows, (0, 1, 2, 3, 4) if states_vat(issued) or vat_cents else (0, 4), totals=2)


def _draw_sums(
    paper: PdfDocument, rows: Sequence[Sequence[str]], columns: Sequence[int], *, totals: int = 0
) -> None:
    """Write some `columns` of a table on one page. Its first row has their names, and its last the totals."""
    widths = [SUMS_WIDTH] * (len(columns) - 1)
    layout = (WIDTH - sum(widths), *widths), "L" + "R" * len(widths)
    heads, *body = ([row[at] for at in columns] for row in rows)
    paper.band(heads, *layout, room=ROW * len(rows))
    for at, cells in enumerate(body):
        is_total = at >= len(body) - totals
        paper.row(cells, *layout, bold=is_total, ruled=is_total)


def _rate(percent: Decimal, words: Wording) -> str:
    return f"{words.exact(percent)} %"
