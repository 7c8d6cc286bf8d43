"""The Money page: a home's payments and debts, its bills down to each slot, and their proofs."""

import csv
import io
import re
from collections import Counter
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from datetime import date, timedelta
from itertools import groupby
from pathlib import Path
from typing import Final

import msgspec
from babel.dates import format_date
from babel.numbers import format_decimal
from flask import Blueprint, Response, abort
from flask.typing import ResponseReturnValue
from msgspec.structs import replace

from chaincode.api.records import encode
from market.billing.bank.account import WORDS, AccountEntry, AccountStatement
from market.billing.bills.key import BillingError
from market.billing.invoicing.documents import invoices_of
from market.billing.invoicing.home_month import MAX_ROUNDING_NANO
from market.billing.invoicing.issued import IssuedInvoice
from market.billing.invoicing.slot_table import price_cell
from market.billing.pdf.invoice_private_trades import total_with_purses_cents
from market.corrections.amounts.differences import standing_of
from market.office.bank.deposits import home_statement, is_deposit, read_deposits
from market.office.documents.yearly_statements import yearly_statements
from market.office.invoice_runs.changed_months import changed_months
from market.portal import signing
from market.portal.chart_periods import Period, asked_period
from market.portal.context import own_household, the_portal
from market.portal.formats import as_shown, exact_price, is_nothing, month_name, short_day
from market.portal.gain import Gain
from market.portal.language import gettext, locale
from market.portal.money.bill_rows import bill_rows
from market.portal.money.cost_chart import Bar, HourCost, hour_bars, hour_costs, recent_bars, recent_costs
from market.portal.money.home_bills import (
    BillLine,
    BillSlot,
    DayBill,
    DayTotal,
    MonthBill,
    MonthWithRebate,
    TradeKind,
    day_bill,
    event_start_s,
    month_bills,
    month_end,
    shown_nano,
    vat_rates,
    with_rebate,
)
from market.portal.money.hourly_energy import hourly_energy
from market.portal.money.invoice_list import ListedInvoice, listed_invoices
from market.portal.money.netting import netted_slots
from market.portal.money.private_notes import private_notes
from market.portal.money.savings import Savings, gain_in, saved_in, savings_of
from market.portal.money.trade_notes import bill_adjustment
from market.portal.people.access import sees_customer
from market.portal.responses import PageResponse, download, show
from market.read_model.records import AccountMovement, Fact, MovementKind
from market.tariffs.invoice_lines import NANO_PER_CENT
from market.units import NANO, WH_PER_KWH

bp = Blueprint("money", __name__)
bp.add_app_template_global(bill_adjustment)
bp.add_app_template_global(hourly_energy)
bp.add_app_template_global(netted_slots)
bp.add_app_template_global(private_notes)
bp.add_app_template_global(shown_nano)
bp.add_app_template_global(hour_bars)
bp.add_app_template_global(recent_bars)
bp.add_app_template_global(bill_rows)
bp.add_app_template_test(is_nothing, "nothing")

SHOWN_DAYS: Final = 400
"""Number of past days that the Money page covers."""

FEWEST_MONTHS: Final = 4

BY_INVOICE: Final = re.compile(r"invoice-\d+|(?:paid-\d+-|(back)-\d+-)?invoices-\d+-\d+")
"""Matches the ledger references of invoice payments and of their reversals."""

NEVER_INVOICED: Final = (MovementKind.PURSES, MovementKind.TRANSFER, MovementKind.AGREEMENT)
"""Movements of the family's own money, besides deposits."""

COLUMNS: Final = ("slot_start", "with", "kind", "kwh", "price_per_kwh", "amount")
"""Columns of the CSV downloads; positive energy is bought, a positive amount paid."""

PRIVATE_COLUMN: Final = "private_price_per_kwh"
"""The extra last column of a download with private trades: the price already paid from purses."""


class Money(msgspec.Struct, frozen=True, kw_only=True):
    """The data of the Money page.

    Fields
    ------
    balance_nano : of the home's account on the ledger; negative: what it owes
    due_nano : what bills will still take from it; negative: bring to it
    credit_nano : how much it may owe
    latest : the latest month that has a bill
    saved_nano : estimate of what the community has saved the home in that month; negative: a loss
    months : what billed days came to, the latest month first
    payments : what came into the account, or left it, beside bills and trades; the latest first
    tariff_days : days that invoices bill by the tariff, without sharing; `months` lacks them
    deposit_nano : what the family has deposited, less what was paid back
    unsettled_nano : bills, trades and services that no invoice has settled yet; negative: earnings
    services : what services to the grid have cost, by the day of their events; the latest first
    period : that of the first chart, which ends with the latest bill; `latest` has the days of a month
    hours, days : the hours of that day, or the billed days of that week, the oldest first
    gain : what the community has brought the home in the month of `latest`
    """

    balance_nano: int
    due_nano: int
    credit_nano: int
    latest: MonthWithRebate | None
    months: list[MonthBill]
    invoices: list[ListedInvoice]
    payments: list[AccountMovement]
    saved_nano: int | None = None
    tariff_days: list[DayTotal] = []
    deposit_nano: int = 0
    unsettled_nano: int = 0
    services: list[DayTotal] = []
    period: Period = "month"
    hours: list[HourCost] = []
    days: list[DayTotal] = []
    gain: Gain | None = None


@bp.get("/money", endpoint="show")
@bp.get("/money.json", endpoint="as_json")
def money() -> PageResponse[Money]:
    """Show what energy has cost by day and month, invoices, and the account.

    The first chart covers a `period`: `day`, `week`, or by default the latest `month`.
    """
    portal = the_portal()
    household = own_household()
    period = asked_period("month")
    party = portal.town.party(household.home)
    now_s = int(portal.now_s())
    today = portal.local(now_s).date()
    first = (today - timedelta(days=SHOWN_DAYS)).replace(day=1)
    home = portal.views.home(party)
    moved = portal.views.movements(party, portal.slots_of(first).start, now_s + 1)
    bills = portal.views.bills(party, portal.slots_of(first).start, now_s)
    months = month_bills(portal, household, first, month_end(today))[::-1]
    saved = saved_in(portal, household, months[0].month, month_end(months[0].month)) if months else None
    latest = _as_invoiced(with_rebate(portal, household, months[0])) if months else None
    if latest is not None:
        sent = invoices_of(_folder(), household.home)
        months = [
            replace(months[0], on_invoice_nano=latest.on_invoice_nano, is_invoiced=latest.is_invoiced),
            *(_with_total(each, sent) for each in months[1:]),
        ]
    balance_nano = portal.views.balance_nano(party)
    due_nano = sum(each.amount_nano - each.paid_nano for each in bills)
    deposits = read_deposits(portal.town, portal.views, [household.home])
    deposit_nano = sum(each.amount_cents for each in deposits) * NANO_PER_CENT
    own_nano = deposit_nano + portal.views.balance_nano(party, NEVER_INVOICED)
    recent = (
        recent_costs(portal, household, months, "week" if period == "week" else "month") if months else []
    )
    figures = Money(
        balance_nano=balance_nano,
        due_nano=due_nano,
        credit_nano=0 if home is None else home.credit_limit_nano,
        latest=latest,
        saved_nano=None if saved is None else saved.saved_nano,
        months=months,
        invoices=listed_invoices(_folder(), household.home),
        payments=[
            each
            for each in moved
            if each.kind not in {MovementKind.SESSION, MovementKind.ORDERS, MovementKind.BILL}
        ][::-1],
        tariff_days=[each for each in _tariff_days(household.home) if each.day >= first],
        deposit_nano=deposit_nano,
        unsettled_nano=due_nano - (balance_nano - own_nano),
        services=_services_by_day(moved),
        period=period,
        hours=hour_costs(portal, household, latest.days[-1].day) if latest and period == "day" else [],
        days=recent if period == "week" else [],
        gain=_gain_in(latest) if latest else None,
    )
    return show("money.html", figures, recent=recent)


@bp.get("/money/account", endpoint="account")
@bp.get("/money/account.json", endpoint="account_as_json")
def account() -> PageResponse[AccountStatement]:
    """Show the customer's statement of account: invoices, credit notes, payments and the balance."""
    portal = the_portal()
    home = own_household().home
    found = home_statement(portal.town, portal.views, home)
    first_year = min((int(each.month[:4]) for each in found.items), default=portal.today().year)
    years = range(first_year, portal.today().year) if sees_customer() else ()
    return show(
        "money_account.html",
        found if sees_customer() else replace(found, name=""),
        available_nano=signing.available_nano(home) if found.deposits else None,
        years=years,
    )


@bp.get("/money/account/<int:year>.pdf")
def yearly_statement(year: int) -> Response:
    """Return the customer's statement of a year: the billed months, and the entries of the account."""
    portal = the_portal()
    home = own_household().home
    if not sees_customer():
        abort(403)
    if not 2000 <= year <= portal.today().year:
        abort(404)
    found = next(
        yearly_statements(portal.town, portal.records, year, portal.today(), home=home), None
    ) or abort(404)
    return download(found.pdf, f"statement-{year}.pdf", "application/pdf")


@bp.get("/money/savings", endpoint="savings")
@bp.get("/money/savings.json", endpoint="savings_as_json")
def savings() -> PageResponse[Savings]:
    """Show what the community has saved the home, or cost it, by day, by month and since it joined."""
    portal = the_portal()
    return show("savings.html", savings_of(portal, own_household(), 0, int(portal.now_s())) or abort(404))


@bp.get("/money/month/<month>", endpoint="month")
@bp.get("/money/month/<month>.json", endpoint="month_as_json")
def month(month: str) -> PageResponse[MonthWithRebate]:
    """Show what each day of a month cost."""
    figures = _as_invoiced(with_rebate(the_portal(), own_household(), _month(month)))
    by_tariff = [
        each for each in _tariff_days(own_household().home) if each.day.replace(day=1) == figures.month
    ]
    gain = _gain_in(figures)
    return show(
        "month.html",
        figures,
        gain=gain,
        by_tariff=by_tariff,
        late_sums_nano=_late_sums_nano(figures.month),
    )


@bp.get("/money/month/<month>.csv")
def month_as_csv(month: str) -> ResponseReturnValue:
    """Return all slots of a month as a table."""
    portal = the_portal()
    household = own_household()
    days = (day_bill(portal, household, each.day) for each in _month(month).days)
    return _table(month, (each for each in days if each is not None))


@bp.get("/money/day/<day>", endpoint="day")
@bp.get("/money/day/<day>.json", endpoint="day_as_json")
def day(day: str) -> PageResponse[DayBill]:
    """Show a day's bill, slot by slot."""
    bill = _day(day)
    portal = the_portal()
    household = own_household()
    gain = gain_in(portal, household, bill.day, bill.day + timedelta(days=1))
    return show(
        "day.html", bill, agreed_in=_agreed_in, gain=gain, rates=vat_rates(portal, household, bill.day)
    )


@bp.get("/money/day/<day>.csv")
def day_as_csv(day: str) -> ResponseReturnValue:
    """Return all slots of a day as a table."""
    return _table(day, [_day(day)])


@bp.get("/money/day/<day>/statement")
def statement(day: str) -> ResponseReturnValue:
    """Return the home's statement, with which `wattloom bill check` recomputes the bill."""
    portal = the_portal()
    household = own_household()
    start_s = portal.slots_of(date_of_address(day)).start
    found = portal.records.statements(start_s, start_s + 1, home=household.home)
    return (
        download(encode(found[0].portable()), f"statement-{day}.json", "application/json")
        if found
        else abort(404)
    )


@bp.get("/money/invoice/<int:number>.pdf")
def invoice(number: int) -> ResponseReturnValue:
    """Return an invoice as it was sent, with the customer's name, address and bank account."""
    if not sees_customer():
        abort(403)
    home = own_household().home
    file = next(_folder().glob(f"????-??/{home}-{number}.pdf"), None)
    return abort(404) if file is None else Response(file.read_bytes(), mimetype="application/pdf")


@bp.app_template_global()
def two_way_notes(bill: DayBill) -> list[str]:
    """Return the sentence that explains energy which is billed in both directions, if there is any."""
    sentence = gettext(
        "Your meter also counted %(energy)s both in and out within the same time slots. "
        "The invoice charges your tariff for it, and pays the feed-in price.",
        energy=exact_energy(bill.two_way_wh),
    )
    return [sentence] if bill.two_way_wh else []


@bp.app_template_global()
def entry_name(entry: AccountEntry) -> str:
    """Return the label of an entry of a statement of account."""
    return gettext(WORDS[entry.kind])


@bp.app_template_global()
def name_of_month(month: str) -> str:
    """Return the name of a month such as 2026-05."""
    return month_name(date.fromisoformat(f"{month}-01"))


@bp.app_template_global()
def day_bars(month: MonthBill) -> list[Bar]:
    """Return a label, the name and the cost of each day of a month; every fifth day has a label."""
    costs = {each.day.day: shown_nano(each) for each in month.days}
    days = range(1, (month_end(month.month) - month.month).days + 1)
    return [
        (
            str(day) if day == 1 or day % 5 == 0 else "",
            short_day(month.month.replace(day=day)),
            costs.get(day),
        )
        for day in days
    ]


@bp.app_template_global()
def days_as_shown_nano(month: MonthBill) -> int:
    """Return the sum of a month's days after each is rounded to cents."""
    return sum(as_shown(shown_nano(each)) for each in month.days)


@bp.app_template_global()
def month_bars(months: Sequence[MonthBill]) -> list[Bar]:
    """Return a label, the name and the cost of up to twelve months that end with the first of `months`.

    The months before the first bill are left out, but at least `FEWEST_MONTHS` remain.
    """
    costs = {each.month: shown_nano(each) for each in months}
    last = months[0].month
    end = 12 * last.year + last.month
    billed = end - 12 * months[-1].month.year - months[-1].month.month + 1
    counts = range(end - min(max(billed, FEWEST_MONTHS), 12), end)
    firsts = [date(count // 12, count % 12 + 1, 1) for count in counts]
    return [
        (
            format_date(each, "LLLLL" if len(firsts) > 6 else "LLL", locale=locale()),
            month_name(each),
            costs.get(each),
        )
        for each in firsts
    ]


@bp.app_template_global()
def line_name(line: BillLine) -> str:
    """Return the label of a bill's line: the source or destination of its energy."""
    names = {
        (TradeKind.AGREED, True): gettext("from neighbours, traded"),
        (TradeKind.SHARED, True): gettext("from neighbours, shared"),
        (TradeKind.PRIVATE, True): gettext("bought in private, paid already"),
        (TradeKind.PRIVATE, False): gettext("sold in private, paid already"),
        (TradeKind.UTILITY, True): gettext("from your utility"),
        (TradeKind.AGREED, False): gettext("to neighbours, traded"),
        (TradeKind.SHARED, False): gettext("to neighbours, shared"),
        (TradeKind.UTILITY, False): gettext("to your utility"),
        (TradeKind.CHARGED, False): gettext("Trade adjustment: charge"),
        (TradeKind.COMPENSATED, False): gettext("Trade adjustment: compensation"),
        (TradeKind.REVERSED, False): gettext(
            "Price returned for private energy that was not delivered or used"
        ),
    }
    return names[line.way, line.energy_wh > 0]


@bp.app_template_global()
def line_price(line: BillLine, shown: Callable[[int], str] = exact_price) -> str:
    """Format the price of a bill line's energy; for a private trade, the price paid from the purse."""
    if line.way is not TradeKind.PRIVATE:
        # A rounded amount, or a mean of several prices, would show digits that nobody has agreed on.
        is_exact = line.amount_nano == line.nano_per_wh * line.energy_wh
        return gettext("at %(price)s", price=shown(round(line.nano_per_wh, 0 if is_exact else -2)))
    if line.private_nano_per_wh is None:
        agreed = gettext("at a price that your utility does not know")
    else:
        agreed = gettext("at %(price)s", price=shown(line.private_nano_per_wh))
    has_fee = line.energy_wh > 0 and line.nano_per_wh > 0
    return gettext("%(price)s; this bill has only the fee", price=agreed) if has_fee else agreed


@bp.app_template_global()
def by_hour(slots: Sequence[BillSlot]) -> list[tuple[int, int, list[BillSlot]]]:
    """Group a bill's slots by hour; return (start, cost in nano, slots) for each hour that has lines."""
    hours = [list(hour) for _, hour in groupby(slots, key=lambda slot: slot.start_s // 3600)]
    return [
        (hour[0].start_s, sum(line.amount_nano for slot in hour for line in slot.lines), hour)
        for hour in hours
        if any(slot.lines for slot in hour)
    ]


@bp.app_template_global()
def exact_energy(wh: int) -> str:
    """Format an energy as on bills, unsigned, with enough digits that a few Wh do not show as zero."""
    digits = "0.000" if 0 < abs(wh) < 10 else "#,##0.00"
    return f"{format_decimal(abs(wh) / WH_PER_KWH, digits, locale=locale())} kWh"


@bp.app_template_global()
def payment_name(payment: AccountMovement) -> str:
    """Return the label of a payment.

    An invoice clears its part of the account, and adds VAT and charges. So the bank moves another amount, at
    another time, and may even collect where the account had earnings.
    """
    if is_deposit(payment):
        return gettext("Deposit paid in") if payment.amount_nano > 0 else gettext("Deposit paid back")
    if payment.kind in {MovementKind.PAID_IN, MovementKind.PAID_OUT} and (
        named := BY_INVOICE.fullmatch(payment.subject)
    ):
        if named[1]:
            return gettext("Your invoice is open again")
        if payment.kind is MovementKind.PAID_IN:
            return gettext("Costs settled by your invoice")
        return gettext("Earnings moved to your invoice")
    names = {
        MovementKind.PAID_IN: gettext("Paid to your utility"),
        MovementKind.PAID_OUT: gettext("Paid out to you"),
        MovementKind.TRANSFER: gettext("Transfer"),
        MovementKind.AGREEMENT: gettext("Agreement with a neighbour"),
        MovementKind.PURSES: gettext("Purse for private trades"),
        MovementKind.SERVICES: gettext("Services to the grid"),
    }
    return names[payment.kind]


@bp.app_template_global()
def payment_nano(payment: AccountMovement) -> int:
    """Return a payment's amount for display: unsigned for deposits and payouts, else negative if received."""
    is_own_money = payment.kind in {
        MovementKind.PAID_IN,
        MovementKind.PAID_OUT,
    }  # its name tells the direction
    return abs(payment.amount_nano) if is_own_money else -payment.amount_nano


@bp.app_template_global()
def date_of_address(text: str) -> date:
    """Parse a date in a URL; anything else gets a 404."""
    try:
        day = date.fromisoformat(text)
    except ValueError:
        abort(404)
    return day if str(day) == text and 1970 < day.year < 9999 else abort(404)


def _day(day: str) -> DayBill:
    found = day_bill(the_portal(), own_household(), date_of_address(day))
    return abort(404) if found is None else found


def _agreed_in(day: date) -> list[tuple[int | None, Fact]]:
    """Return where the home's trades of a day are on the ledger, as (None, session) or (slot, book)."""
    portal = the_portal()
    slots = portal.slots_of(day)
    trades = portal.views.trades(portal.town.party(own_household().home), slots)
    by_request = portal.views.request_trades(portal.town.party(own_household().home), slots)
    rows = zip(slots, trades.orders.energy_wh, by_request.energy_wh, strict=True)
    ordered = {start_s for start_s, wh, requested_wh in rows if wh != requested_wh}
    sessions = portal.views.sessions(slots.start, slots.stop) if any(trades.session.energy_wh) else []
    books = portal.views.books(slots.start, slots.stop)
    return [
        *((None, each.ended) for each in sessions if each.ended and each.traded_wh),
        *((each.slot_start_s, each.cleared) for each in books if each.slot_start_s in ordered),
    ]


def _month(month: str) -> MonthBill:
    first = date_of_address(f"{month}-01")
    found = month_bills(the_portal(), own_household(), first, month_end(first))
    return found[0] if found else abort(404)


def _as_invoiced(month: MonthWithRebate) -> MonthWithRebate:
    """Return a month with its invoice's total, if it has an invoice."""
    standing = standing_of(invoices_of(_folder(), own_household().home), month.month)
    if standing is None:
        return month
    return replace(
        month,
        on_invoice_nano=standing.total_cents * NANO_PER_CENT,
        is_invoiced=True,
        awaits_correction=_awaits_correction(month.month),
    )


def _awaits_correction(month: date) -> bool:
    portal = the_portal()
    with suppress(BillingError):  # that is the clerk's to mend, and must not close a family's pages
        return month in changed_months(portal.town, portal.records, only=month)
    return False


def _late_sums_nano(month: date) -> int:
    """Return what other meters' late readings add to a month's invoice, beyond its daily bills."""
    standing = standing_of(invoices_of(_folder(), own_household().home), month)
    return sum(day.late_sums_nano or 0 for day in standing.days) if standing else 0


def _with_total(month: MonthBill, sent: Sequence[IssuedInvoice]) -> MonthBill:
    """Add a month's total with VAT, taken from its invoice if there is one, to avoid recomputing it."""
    if standing := standing_of(sent, month.month):
        return replace(month, on_invoice_nano=standing.total_cents * NANO_PER_CENT, is_invoiced=True)
    return replace(month, on_invoice_nano=with_rebate(the_portal(), own_household(), month).on_invoice_nano)


def _services_by_day(moved: Iterable[AccountMovement]) -> list[DayTotal]:
    """Add up payments for services by the day of their events, as bills do; the ledger pays them later."""
    cost_nano = Counter[date]()
    for movement in moved:
        if movement.kind is MovementKind.SERVICES:
            cost_nano[the_portal().local(event_start_s(movement)).date()] -= movement.amount_nano
    return [DayTotal(day=day, total_nano=nano) for day, nano in sorted(cost_nano.items(), reverse=True)]


def _gain_in(month: MonthWithRebate) -> Gain | None:
    """Return a month's gain, with the saving that its invoice states if that still holds."""
    gain = gain_in(the_portal(), own_household(), month.month, month_end(month.month))
    standing = standing_of(invoices_of(_folder(), own_household().home), month.month)
    if gain is None or standing is None or month.awaits_correction:
        return gain
    invoice = standing.latest
    if (total_cents := total_with_purses_cents(invoice.invoice)) is None:
        return gain
    saved_nano = (invoice.alone_cents - total_cents) * NANO_PER_CENT
    # The days lack a member's shares of other meters. Any other difference is more than rounding.
    is_rounded = abs(saved_nano - gain.on_tariff_nano) <= MAX_ROUNDING_NANO
    return gain.as_invoiced(saved_nano) if is_rounded or invoice.other_meters else gain


def _folder() -> Path:
    return the_portal().town.invoices


def _tariff_days(home: str) -> list[DayTotal]:
    """Return the days that the home's invoices bill at the plain tariff, with their latest amounts."""
    sent = invoices_of(_folder(), home)
    standings = (standing_of(sent, month) for month in sorted({one for each in sent for one in each.months}))
    days = (day for standing in standings if standing for day in standing.days)
    return [
        DayTotal(day=each.day, total_nano=each.by_tariff_nano)
        for each in days
        if each.by_tariff_nano is not None
    ]


def _table(name: str, bills: Iterable[DayBill]) -> Response:
    text = io.StringIO()
    table = csv.writer(text, lineterminator="\n")
    slots = [slot for bill in bills for slot in bill.slots]
    has_private = any(line.way is TradeKind.PRIVATE for slot in slots for line in slot.lines)
    table.writerow((*COLUMNS, PRIVATE_COLUMN) if has_private else COLUMNS)
    for slot in slots:
        at = the_portal().local(slot.start_s).isoformat(timespec="minutes")
        for line in slot.lines:
            whom = "utility" if line.way is TradeKind.UTILITY else "neighbours"
            figures = (
                line.energy_wh / WH_PER_KWH,
                price_cell(line.nano_per_wh),
                f"{line.amount_nano / NANO:.6f}",
            )
            private = [price_cell(line.private_nano_per_wh)] if has_private else []
            table.writerow((at, whom, line.way.value, *figures, *private))
    return download(text.getvalue().encode(), f"energy-{name}.csv", "text/csv")
