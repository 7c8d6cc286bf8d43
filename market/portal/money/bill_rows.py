"""The rows of a day's bill on its page. They include VAT, and add up to what the day adds to the invoice."""

from collections.abc import Sequence
from typing import NamedTuple

from market.portal.formats import adding_up, as_shown, short_price
from market.portal.language import gettext
from market.portal.money.home_bills import ADJUSTING, BillLine, DayBill, TradeKind
from market.tariffs.invoice_lines import NANO_PER_CENT
from market.tariffs.invoice_share import VatRates


class BillRow(NamedTuple):
    """A row with its icon, its title, its price and state in words, and its amount in whole cents."""

    symbol: str
    title: str
    amount_nano: int
    line: BillLine | None = None
    price: str = ""
    state: str = ""
    is_adjustment: bool = False
    is_service: bool = False

    @property
    def is_income(self) -> bool:
        """Whether an invoice has it among its income, and not among its charges."""
        return self.line.energy_wh <= 0 if self.line else self.is_service


def listed_lines(bill: DayBill) -> list[BillLine]:
    """Return the lines other than the trade adjustment: energy before money, and neighbours first."""
    lines = [line for line in bill.lines if line.way not in ADJUSTING]
    return sorted(lines, key=lambda line: (not line.energy_wh, line.way is TradeKind.UTILITY))


def bill_rows(bill: DayBill, rates: VatRates) -> list[BillRow]:
    """Return the rows of a bill. Those below a cent are left out, unless they are trades."""
    rows = [_row(line, rates) for line in listed_lines(bill)]
    if adjustment_nano := sum(line.amount_nano for line in bill.lines if line.way in ADJUSTING):
        rows.append(BillRow("market", gettext("Trade adjustment"), adjustment_nano, is_adjustment=True))
    if bill.services_nano:
        services_nano = bill.services_nano - rates.on_services(-bill.services_nano)
        rows.append(BillRow("grid", gettext("Services to the grid"), services_nano, is_service=True))
    total_nano = sum(row.amount_nano for row in rows)
    if share := bill.on_invoice:
        fixed_nano = round(share.fixed_nano * (1 + rates.bought))
        rows.append(BillRow("receipt", gettext("Part of the fixed charges"), fixed_nano))
        # The invoice may charge for each kWh what the ledger's prices lack, as under rules 1.
        if abs(rest_nano := share.total_nano - total_nano - fixed_nano) >= NANO_PER_CENT // 10:
            title = gettext("Drawn and fed in") if bill.two_way_wh else gettext("Other charges")
            rows.append(BillRow("receipt", title, rest_nano))
        total_nano = share.total_nano
    others = [(row.amount_nano, row.is_income) for row in rows if not row.is_adjustment]
    rounded = iter(rounded_as_on_invoice(others, adjustment_nano, total_nano))
    shown = [as_shown(adjustment_nano) if row.is_adjustment else next(rounded) for row in rows]
    return [
        row._replace(amount_nano=nano)
        for row, nano in zip(rows, shown, strict=True)
        if nano or (row.line and row.line.way in (TradeKind.PRIVATE, TradeKind.AGREED))
    ]


def rounded_as_on_invoice(
    parts: Sequence[tuple[int, bool]], adjustment_nano: int, total_nano: int
) -> list[int]:
    """Round a bill's parts, each with whether it is income, so that they and the adjustment make the total.

    As on an invoice, the trade adjustment is rounded by itself, and so is the sum of all income. A cent that
    is left then goes to the same line in both.
    """
    income = [nano for nano, is_income in parts if is_income]
    charges = [nano for nano, is_income in parts if not is_income]
    income_nano = as_shown(sum(income) + adjustment_nano)
    income_shown = iter(adding_up(income, income_nano - as_shown(adjustment_nano)))
    charges_shown = iter(adding_up(charges, as_shown(total_nano) - income_nano))
    return [next(income_shown if is_income else charges_shown) for _, is_income in parts]


def _row(line: BillLine, rates: VatRates) -> BillRow:
    if not line.energy_wh:  # the returned price of a private trade, which bears no VAT
        is_sale = line.amount_nano > 0
        title = gettext("Private sale, taken back") if is_sale else gettext("Private purchase, refunded")
        return BillRow("lock", title, line.amount_nano, line)
    buys = line.energy_wh > 0
    amount_nano = round(line.amount_nano * (1 + (rates.bought if buys else rates.supplied)))
    nano_per_wh = round(amount_nano / line.energy_wh)
    price = gettext("at %(price)s", price=short_price(nano_per_wh))
    if line.way is TradeKind.UTILITY:
        title = gettext("From your utility") if buys else gettext("To your utility")
        return BillRow("grid", title, amount_nano, line, price)
    title = gettext("From neighbours") if buys else gettext("To neighbours")
    if line.way is TradeKind.SHARED:
        return BillRow("people", title, amount_nano, line, price, gettext("Shared"))
    if line.way is TradeKind.AGREED:
        return BillRow("buy" if buys else "sell", title, amount_nano, line, price, gettext("Traded"))
    # A purse has paid the price of a private trade, so the bill has only a buyer's fee.
    price = gettext("at a price that your utility does not know")
    if line.private_nano_per_wh is not None:
        price = gettext("at %(price)s", price=short_price(line.private_nano_per_wh + nano_per_wh))
    state = gettext("Paid already, except the grid fee") if amount_nano > 0 else gettext("Paid already")
    title = gettext("Bought in private") if buys else gettext("Sold in private")
    return BillRow("lock", title, amount_nano, line, price, state)
