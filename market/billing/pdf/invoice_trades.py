"""The invoice's details of its line "Trade adjustment"."""

from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from market.billing.invoicing.home_month import trades_of
from market.billing.invoicing.issued import IssuedInvoice
from market.billing.invoicing.trade_words import adjustment_note, adjustment_parts, trade_steps
from market.billing.pdf.earlier_trades import draw_earlier_trades, with_missed_energy
from market.billing.pdf.paper import ROW, WIDTH, PdfDocument
from market.billing.wording import ADJUSTMENT, Wording
from market.tariffs.invoice_lines import COMPENSATION, MISSED_TRADES, ROUNDING, InvoiceLine

COLUMNS: Final = (WIDTH - 35, 35), "LR"
"""Widths in mm, and alignments, of the columns."""

ONE_ADJUSTMENT: Final = 9
"""The first format whose invoices print charge and compensation as one line. Older ones are drawn as sent."""


def printed_income(issued: IssuedInvoice) -> Sequence[InvoiceLine]:
    """Return the lines without VAT as they are printed. The stored invoice keeps both parts apart."""
    income = issued.invoice.income
    if issued.format < ONE_ADJUSTMENT:
        return [with_missed_energy(line, issued) for line in income]
    parts = [line for line in income if line.name in (MISSED_TRADES, COMPENSATION)]
    if not parts:
        return income
    cents = sum(line.cents for line in parts)
    adjustment = replace(parts[0], name=ADJUSTMENT, cents=cents, first=None, last=None)
    lines = [*(line for line in income if line not in parts), adjustment]
    return sorted(lines, key=lambda line: line.name == ROUNDING)


def draw_trades(paper: PdfDocument, issued: IssuedInvoice, words: Wording) -> None:
    """Write how the agreed energy differs from the billed energy, and the parts of the adjustment."""
    if issued.format < ONE_ADJUSTMENT:
        draw_earlier_trades(paper, issued, words)
        return
    steps = trade_steps(trades_of(issued.days), words)
    charge_cents = sum(line.cents for line in issued.invoice.income if line.name == MISSED_TRADES)
    compensation_cents = sum(line.cents for line in issued.invoice.income if line.name == COMPENSATION)
    parts = adjustment_parts(charge_cents, compensation_cents, words)
    if not (steps or parts):
        return
    paper.band((words.name(ADJUSTMENT), ""), *COLUMNS, room=ROW * (len(steps) + len(parts)))
    for step in steps:
        paper.row((step.label, f"{words.kwh(step.energy_wh, 3)} kWh"), *COLUMNS, bold=step.is_total)
    for place, (name, cents) in enumerate(parts):
        paper.row((name, words.money(cents)), *COLUMNS, ruled=bool(steps) and not place)
    paper.note(adjustment_note(words))
