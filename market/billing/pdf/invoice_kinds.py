"""The words and tables of documents other than a month's invoice, and of instalments that one deducts."""

from collections import Counter
from collections.abc import Iterator
from decimal import Decimal
from typing import Final

from market.billing.invoicing.corrections import whole_of
from market.billing.invoicing.issued import DocumentKind, IssuedInvoice
from market.billing.pdf.paper import PALE, PdfDocument
from market.billing.vat import note_of
from market.billing.wording import Wording, later

TITLES: Final = {
    DocumentKind.INVOICE: later("Invoice %(number)s"),
    DocumentKind.CHARGE: later("Invoice %(number)s"),
    DocumentKind.INSTALMENT: later("Instalment invoice %(number)s"),
    DocumentKind.CREDIT: later("Credit note %(number)s"),
    DocumentKind.CANCELLATION: later("Cancellation %(number)s"),
}

SUMS: Final = (74, 24, 24, 20, 28), "LRRRR"
AMOUNTS: Final = (140, 30), "LR"
"""Widths in mm, and alignments, of the columns of two tables."""


def headline(issued: IssuedInvoice, words: Wording) -> str:
    """Return the largest line of the first page."""
    month = words.month(issued.first)
    match issued.extras.kind:
        case DocumentKind.INSTALMENT:
            return words.say("Your instalment for %(month)s", month=month)
        case DocumentKind.CHARGE:
            return words.say("Your invoice")
        case DocumentKind.CREDIT:
            return words.say("Your credit")
        case DocumentKind.CANCELLATION:
            return words.say("We cancel invoice %(number)s", number=issued.printed(issued.extras.cancels))
    if issued.extras.months:
        last = words.month(issued.last)
        return words.say("Your energy from %(first)s to %(last)s", first=month, last=last)
    return words.say("Your energy in %(month)s", month=month)


def special_payment(issued: IssuedInvoice, words: Wording) -> list[str]:
    """Return how a reissue and its cancellation are paid, or a credit that is set off first; else nothing."""
    if issued.extras.is_reissued:
        return [
            words.say(
                "Invoice %(number)s takes its place, with the same amounts. This changes no payment.",
                number=issued.printed(issued.number + 1),
            )
        ]
    if (first := issued.extras.copy_of) is None:
        is_linked = issued.extras.instalments or issued.corrects
        if not is_linked or issued.payment.due_cents >= 0:
            return []
        return [
            words.say("We pay out what is not set off against amounts that you still owe.")
            if issued.customer.iban
            else words.say("Please tell us your bank account, so that we can pay you what is not set off.")
        ]
    return [
        words.say(
            "This amount counts only once. Payments for invoice %(number)s count for this invoice, and its "
            "due date stays: %(day)s.",
            number=issued.printed(first),
            day=words.day(issued.due_on),
        ),
        words.say("Payment reference: %(reference)s", reference=f"invoice-{first}"),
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
    if extras.kind is DocumentKind.INSTALMENT:
        yield words.say("This is a payment on account. Your next invoice deducts it, with its VAT.")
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
    for each in extras.reissued:
        yield words.say(
            "Invoice %(number)s has been issued again as invoice %(later)s.",
            number=issued.printed(each.number),
            later=issued.printed(each.reissued_as),
        )


def draw_amounts(paper: PdfDocument, issued: IssuedInvoice, words: Wording) -> None:
    """Write the amounts of a document that bills no readings, with its VAT by rate."""
    changes = [whole_of(issued), *issued.differences]
    lines = issued.invoice.charges
    for line in lines:
        is_ours = issued.extras.kind is DocumentKind.INSTALMENT
        paper.row((words.name(line.name) if is_ours else line.name, words.cents(line.cents)), *AMOUNTS)
    net, vat = Counter[Decimal](), Counter[Decimal]()
    for each in changes:
        net[each.vat_percent] += each.net_cents
        vat[each.vat_percent] += each.vat_cents
    for percent in net:
        paper.row((words.say("Charges without VAT"), words.cents(net[percent])), *AMOUNTS, ruled=True)
        paper.row(
            (words.say("VAT %(rate)s", rate=_rate(percent, words)), words.cents(vat[percent])), *AMOUNTS
        )
    for name, cents in (
        (words.say("Income without VAT"), sum(each.income_cents for each in changes)),
        (words.say("VAT on your supplies"), sum(each.income_vat_cents for each in changes)),
    ):
        if cents:
            paper.row((name, words.cents(cents)), *AMOUNTS)
    paper.row((words.say("Total"), words.money(issued.asked_cents)), *AMOUNTS, bold=True, ruled=True)
    notes = [note_of(each.vat_treatment) for each in changes if each.net_cents]
    notes += [note_of(each.income_treatment) for each in changes if each.income_cents]
    for note in dict.fromkeys(filter(None, notes)):
        paper.paragraph(words.say(note))
    if issued.utility.contact:
        paper.ln(6)
        paper.paragraph(words.say("Please ask us first: %(contact)s", contact=issued.utility.contact))


def draw_months(paper: PdfDocument, issued: IssuedInvoice, words: Wording) -> None:
    """Write the totals of each month, if an invoice has several."""
    if not issued.extras.months:
        return
    paper.heading(words.say("Month by month"), room=14 + 5.4 * len(issued.extras.months))
    heads = ("", words.say("Charges"), words.say("VAT"), words.say("Income"), words.say("Total"))
    paper.row(heads, *SUMS, colour=PALE)
    for each in issued.extras.months:
        it = each.invoice
        cents = (it.net_cents, it.vat_cents, it.income_cents + it.income_vat_cents, it.total_cents)
        paper.row((words.month(each.first), *map(words.cents, cents)), *SUMS)
    paper.paragraph(words.say("Each month and its VAT are rounded to cents by themselves."), colour=PALE)


def draw_instalments(paper: PdfDocument, issued: IssuedInvoice, words: Wording) -> None:
    """Write each instalment that an invoice deducts, with its VAT, and the VAT that is left."""
    if not (deducted := issued.extras.instalments):
        return
    paper.heading(words.say("Instalments that we deduct"), room=20 + 5.4 * len(deducted))
    heads = ("", words.say("Without VAT"), words.say("Rate"), words.say("VAT"), words.say("Total"))
    paper.row(heads, *SUMS, colour=PALE)
    for each in deducted:
        title = words.say("Invoice %(number)s", number=issued.printed(each.corrects))
        name = f"{words.month(each.month)} ({title})"
        net, vat, total = map(words.cents, (-each.net_cents, -each.vat_cents, -each.total_cents))
        paper.row((name, net, _rate(each.vat_percent, words), vat, total), *SUMS)
    net_cents, vat_cents = sum(each.net_cents for each in deducted), sum(each.vat_cents for each in deducted)
    for name, net_sum, vat_sum in (
        (words.say("All instalments"), -net_cents, -vat_cents),
        (
            words.say("Charges less instalments"),
            issued.invoice.net_cents + net_cents,
            issued.invoice.vat_cents + vat_cents,
        ),
    ):
        net, vat, total = map(words.cents, (net_sum, vat_sum, net_sum + vat_sum))
        paper.row((name, net, "", vat, total), *SUMS, bold=True, ruled=True)


def _rate(percent: Decimal, words: Wording) -> str:
    return f"{words.exact(percent)} %"
