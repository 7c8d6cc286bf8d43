"""What a day's bill and the list of trades say about traded energy, in the invoice's words."""

from market.billing.customers import Language
from market.billing.invoicing.trade_figures import TradeTotals
from market.billing.invoicing.trade_words import FormatEnergy, money_notes, trade_table, who_missed
from market.billing.wording import Wording
from market.portal.language import language
from market.portal.money.home_bills import DayBill, TradeKind


def traded_rows(totals: TradeTotals, energy: FormatEnergy) -> list[list[str]]:
    """Return the table of traded energy, beginning with its column names."""
    return trade_table(totals, _words(), energy)


def missed_sentences(totals: TradeTotals, energy: FormatEnergy) -> list[str]:
    """Say who missed the energy that was not delivered."""
    return who_missed(totals, _words(), energy)


def missed_money_notes(bill: DayBill) -> list[str]:
    """Explain a bill's charge and compensation for missed trades."""
    ways = {line.way for line in bill.lines}
    return money_notes(
        bill.trades,
        _words(),
        is_charged=TradeKind.UNKEPT in ways,
        is_compensated=TradeKind.COMPENSATED in ways,
    )


def _words() -> Wording:
    return Wording(Language(language()), currency="")
