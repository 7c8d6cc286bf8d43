"""The details behind the line "Trade adjustment" on a day's bill and in the list of trades."""

from typing import NamedTuple

from market.billing.customers import Language
from market.billing.invoicing.trade_figures import TradeTotals
from market.billing.invoicing.trade_words import TradeStep, adjustment_note, adjustment_parts, trade_steps
from market.billing.wording import ADJUSTMENT, Wording
from market.portal.language import language
from market.portal.money.home_bills import DayBill, TradeKind


class Adjustment(NamedTuple):
    """A day's steps from agreed to billed energy, and the named amounts that the home pays, in nano."""

    name: str
    steps: list[TradeStep]
    parts: list[tuple[str, int]]
    note: str

    @property
    def amount_nano(self) -> int:
        """The charge less the compensation."""
        return sum(nano for _, nano in self.parts)


def adjustment_of(totals: TradeTotals | None, charge_nano: int, compensation_nano: int) -> Adjustment | None:
    """Return the details in the invoice's words; None if all trades were billed as agreed."""
    words = Wording(Language(language()), currency="")
    steps = trade_steps(totals, words) if totals else []
    parts = adjustment_parts(charge_nano, -compensation_nano, words)
    if not (steps or parts):
        return None
    return Adjustment(words.name(ADJUSTMENT), steps, parts, adjustment_note(words))


def bill_adjustment(bill: DayBill) -> Adjustment | None:
    """Return the details of a day's bill."""
    paid_nano = {line.way: line.amount_nano for line in bill.lines}
    charge_nano = paid_nano.get(TradeKind.CHARGED, 0)
    return adjustment_of(bill.trades, charge_nano, -paid_nano.get(TradeKind.COMPENSATED, 0))
