"""The invoice's section on traded energy."""

from typing import Final

from market.billing.invoicing.home_month import trades_of
from market.billing.invoicing.issued import IssuedInvoice
from market.billing.invoicing.trade_words import money_notes, trade_table, who_missed
from market.billing.pdf.paper import ROW, WIDTH, PdfDocument
from market.billing.wording import Wording
from market.tariffs.invoice_lines import COMPENSATION, MISSED_TRADES

COLUMN_MM: Final = 35


def draw_trades(paper: PdfDocument, issued: IssuedInvoice, words: Wording) -> None:
    """Write the agreed, missed, covered and delivered energy, if the invoice stores them."""
    if not any(day.trades for day in issued.days):
        return

    def energy(energy_wh: int) -> str:
        return f"{words.kwh(energy_wh, 3)}\N{NO-BREAK SPACE}kWh"

    totals = trades_of(issued.days)
    heads, *rows, delivered = trade_table(totals, words, energy)
    sides = len(heads) - 1
    columns = [WIDTH - sides * COLUMN_MM, *[COLUMN_MM] * sides], "L" + "R" * sides
    paper.band(heads, *columns, room=ROW * (len(rows) + 1))
    for row in rows:
        paper.row(row, *columns)
    paper.row(delivered, *columns, ruled=True)
    names = {line.name for line in issued.invoice.income}
    notes = who_missed(totals, words, energy)
    notes += money_notes(
        totals, words, is_charged=MISSED_TRADES in names, is_compensated=COMPENSATION in names
    )
    if notes:
        paper.note(" ".join(notes))
