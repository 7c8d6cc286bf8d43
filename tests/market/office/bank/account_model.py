"""What customers owe, are asked and are paid, by the manual's rules; it imports nothing of Wattloom.

Sources: accounts.md, tariffs.md, invoices.md and bank.md in docs/reference.
Money is in cents; positive amounts are the customer's to pay.

It computes each document's amount itself. It is told what the manual leaves to the ledger or to the
service: a document's number, due date and part for the bank, when a run takes place, and which payouts the
ledger does not cover yet.
"""

from dataclasses import dataclass, field
from datetime import date, timedelta
from typing import NamedTuple

DAY, WEEK = timedelta(days=1), timedelta(days=7)
VAT_PERCENT, FEED_IN_CENTS, FALLBACK_CENTS = 20, 6, 10
PERIOD_MONTHS = {"month": 1, "quarter": 3, "year": 12}


def with_vat(net_cents):
    vat_cents = (abs(net_cents) * VAT_PERCENT + 50) // 100
    return net_cents + (vat_cents if net_cents > 0 else -vat_cents)


def days_between(first, last):
    return [first + DAY * each for each in range((last - first).days + 1)]


def month_of(day):
    return day.replace(day=1)


class Tariff(NamedTuple):
    """The price of a kWh; under a spot tariff, the markup."""

    cents: int
    is_spot: bool


@dataclass
class Home:
    """`invoiced` has the sum of each month so far, and the invoice that first billed it."""

    name: str
    has_mandate: bool
    since: date
    until: date = date.max
    has_iban: bool = True
    period: str = "month"
    instalment_cents: int = 0
    instalments_from: date = date.max
    readings: dict = field(default_factory=dict)
    invoiced: dict = field(default_factory=dict)
    instalments: dict = field(default_factory=dict)

    def days(self, month):
        near = days_between(max(month, self.since), min(month + 30 * DAY, self.until))
        return [each for each in near if each.month == month.month]

    def period_end(self, month):
        count = PERIOD_MONTHS[self.period]
        return min(month.replace(month=-(-month.month // count) * count), month_of(self.until))


@dataclass(eq=False)
class Order:
    reference: str
    cents: int
    is_shown: bool = False
    is_returned: bool = False


@dataclass(eq=False)
class Document:
    """It joins the cases of `names`; `months` has the new sum of each month that it bills."""

    home: str
    kind: str
    cents: int
    month: date | None = None
    names: list = field(default_factory=list)
    months: dict = field(default_factory=dict)
    number: int = 0
    number_now: int = 0
    due: int = 0
    due_on: date = date.max
    announced: int = 0
    orders: list = field(default_factory=list)
    transferred: int = 0
    marked: int = 0
    waived: int = 0
    is_closed: bool = False
    """Cancelled, or deducted by a settlement."""
    is_released: bool = False
    has_iban: bool = True
    reminded_until: date = date.min
    open: int = 0
    written_off: int = 0
    across: int = 0
    """Its set-off with other cases."""
    fixed: int = 0

    @property
    def paid(self):
        """A payout counts once it is ordered, a debit once a statement shows it."""
        counted = (each for each in self.orders if (each.is_shown or each.cents < 0) and not each.is_returned)
        return self.transferred + self.marked + sum(each.cents for each in counted)

    @property
    def awaited(self):
        return [each for each in self.orders if not each.is_shown]

    @property
    def collecting(self):
        return max(min(sum(max(each.cents, 0) for each in self.awaited), self.due - self.paid), 0)

    @property
    def turn(self):
        """The oldest comes first, but for one whose first order was for less than its due."""
        return not (self.orders and abs(self.orders[0].cents) < abs(self.due)), self.number

    def order(self):
        """Put the open amount into a bank file."""
        attempt = f"-{len(self.orders) + 1}" * bool(self.orders)
        self.orders.append(Order(f"invoice-{self.number}{attempt}", self.open))


def pay(debts, cents, *, also_collected):
    """Let an amount pay debts in turn; return what is left of it."""
    for each in sorted(debts, key=lambda each: each.turn):
        share = max(min(cents, each.open - (0 if also_collected else each.collecting)), 0)
        each.open, cents = each.open - share, cents - share
    return cents


def set_off(owed, debts, *, also_collected):
    for each in sorted(owed, key=lambda each: each.turn):
        if each.open < 0:
            each.open = -pay(debts, -each.open, also_collected=also_collected)


def keep_fixed(documents):
    in_turn = sorted(documents, key=lambda document: document.turn)
    for credit in (document for document in in_turn if document.fixed < 0):
        for debt in (document for document in in_turn if document.fixed > 0):
            free = min(-credit.open, credit.across - credit.fixed)
            cents = max(min(free, debt.open - debt.collecting, debt.fixed - debt.across), 0)
            credit.open += cents
            credit.across -= cents
            debt.open -= cents
            debt.across += cents


class Model:
    def __init__(self, today, tariff, mandates):
        self.today, self.opened = today, set()
        self.homes = {name: Home(name, has, today + DAY) for name, has in mandates.items()}
        self.tariffs, self.spot_cents = {date.min: tariff}, {}
        self.documents, self.cases = [], []
        self.cases_before = {}
        self.accounts = [{name} for name in mandates]
        self.setting, self.across_until = True, 0
        self.through, self.banked = date.min, 0
        self.serve(today)

    # Days and their prices

    def serve(self, day):
        """The service runs on a day, and opens the week after it."""
        self.today = day
        self.opened.update(days_between(day + DAY, day + WEEK))

    def enter_tariff(self, tariff, valid_from):
        last_opened = max(self.opened)
        self.tariffs = {first: each for first, each in self.tariffs.items() if first <= last_opened}
        self.tariffs[max(valid_from, last_opened + DAY)] = tariff

    def price(self, day):
        """Return a day's price, or None while invoices wait for it."""
        tariff = self.tariffs[max(first for first in self.tariffs if first <= day)]
        spot = self.spot_cents.get(day, FALLBACK_CENTS if day in self.opened else None)
        if not tariff.is_spot:
            return tariff.cents
        return None if spot is None else tariff.cents + spot

    def cost(self, home, month):
        """Return a month's total, or None if a day lacks readings or a price."""
        days = [(home.readings.get(day), self.price(day)) for day in home.days(month)]
        if any(None in each for each in days):
            return None
        charges = sum(drawn_kwh * price for (drawn_kwh, _), price in days)
        return with_vat(charges) - FEED_IN_CENTS * sum(fed_kwh for (_, fed_kwh), _ in days)

    # Documents

    def corrections(self, home):
        """Yield one correction for each invoice."""
        for first in dict.fromkeys(first for _, first in home.invoiced.values()):
            now = {month: self.cost(home, month) for month in first.months}
            cents = sum(now[month] - home.invoiced[month][0] for month in now)
            yield Document(home.name, "correction", cents, first.month, [first], now)

    def to_write(self, through):
        """Yield the documents of a run for the months up to `through`; a correction may be for nothing."""
        for home in self.homes.values():
            yield from self.corrections(home)
            periods = {}
            for month in sorted(set(map(month_of, days_between(month_of(home.since), through)))):
                if month not in home.invoiced and home.days(month):
                    periods.setdefault(home.period_end(month), []).append(month)
            for end, months in periods.items():
                yield from self._invoice(home, months) if end <= through else self._instalments(home, months)
            for month, each in home.instalments.items():
                if not each.is_closed and not home.days(month):
                    yield Document(home.name, "cancellation", -each.cents, month, [each])

    def _invoice(self, home, months):
        costs = {month: self.cost(home, month) for month in months}
        asked = [each for month, each in home.instalments.items() if month in costs and not each.is_closed]
        if None not in costs.values():
            cents = sum(costs.values()) - sum(each.cents for each in asked)
            yield Document(home.name, "invoice", cents, months[0], asked, costs)

    def _instalments(self, home, months):
        for month in months:
            if month >= home.instalments_from and month not in home.instalments:
                yield Document(home.name, "instalment", home.instalment_cents, month)

    def set_terms(self, name, period, instalment_cents):
        home = self.homes[name]
        home.period, home.instalment_cents = period, instalment_cents
        begins = min(home.instalments_from, month_of(self.today))
        home.instalments_from = begins if instalment_cents else date.max

    def add(self, new, number, due, due_on):
        """Take a document that was written, with what it states as due."""
        assert due <= max(new.cents, 0), "the bank is asked for more than the document"
        if new.kind == "correction" and new.cents < 0 and new.home != "sun":
            assert due <= new.cents, "a part of a refund stays on the ledger"
        new.number = new.number_now = number
        new.due, new.due_on, home = due, due_on, self.homes[new.home]
        self.documents.append(new)
        self.cases_before[new] = self.cases
        joined = [case for case in self.cases if set(case) & set(new.names)]
        self.cases = [case for case in self.cases if case not in joined]
        self.cases.append([*(each for case in joined for each in case), new])
        for month, cents in new.months.items():
            home.invoiced[month] = cents, home.invoiced.get(month, (0, new))[1]
        new.has_iban = home.has_iban
        if new.kind == "instalment":
            home.instalments[new.month] = new
        for each in new.names if new.kind in {"invoice", "cancellation"} else ():
            each.is_closed = True

    def can_cancel(self, it):
        owed = (each for each in self.documents if each.kind == "credit" and it in each.names)
        is_free = not it.is_closed and all(each.is_closed for each in owed)
        return is_free and it.kind in {"charge", "credit", "instalment"}

    # Accounts

    def join(self, names):
        whole = set().union(*(each for each in self.accounts if each & set(names)))
        self.accounts = [whole, *(each for each in self.accounts if not each & whole)]

    def separate(self, name):
        self.accounts = [{name}, *filter(None, (each - {name} for each in self.accounts))]

    def kept(self, name):
        return sum(each.due - each.cents for each in self.documents if each.home == name)

    def withheld(self, account):
        """Return the credit that pays no debt: a clerk must release it, set-off is off, or it is earnings."""
        own = self.of(account)
        is_on = self.across_until >= len(self.documents)
        waiting = sum(max(-each.open, 0) for each in own if self.rests_on_mark(each) or not is_on)
        return waiting + (self.kept("sun") if "sun" in account else 0)

    def rests_on_mark(self, it):
        return any(each.marked for case in self.cases if it in case for each in case)

    def settle(self):
        """Give each document its open amount, by the manual's steps."""
        for document in self.documents:
            document.open = document.due - document.paid
            document.across = 0
        for account in self.accounts:
            keep_fixed(self.of(account))
        for case in sorted(self.cases, key=lambda case: min(each.number for each in case)):
            set_off(case, case, also_collected=False)
            set_off(case, case, also_collected=True)
            for each in case:
                each.written_off = max(min(each.waived, each.open), 0)
                each.open -= each.written_off
        for account in self.accounts:
            own = [each for each in self.of(account) if each.number <= self.across_until]
            before = {document: document.open for document in own}
            set_off([each for each in own if not self.rests_on_mark(each)], own, also_collected=False)
            for document in own:
                document.across += before[document] - document.open

    def fix_set_offs(self, new):
        """Fix the set-offs that new documents would undo; return the open amounts before these documents."""
        documents = self.documents
        cases = self.cases
        self.documents = documents[: -len(new)]
        self.cases = self.cases_before[new[0]]
        self.settle()
        across = {document: document.across for document in self.documents}
        was_open = {document: document.open for document in self.documents}
        self.documents = documents
        self.cases = cases
        self.settle()
        for account in self.accounts:
            own = [document for document in across if document.home in account]
            if any(document.across * across[document] < across[document] ** 2 for document in own):
                for document in own:
                    document.fixed = across[document]
        self.settle()
        return was_open

    def of(self, account):
        return [each for each in self.documents if each.home in account]

    def balance(self, account):
        return sum(each.cents - each.paid - each.written_off for each in self.of(account))

    # The bank

    def waits_for_file(self, it):
        can_move = it.has_iban if it.open < 0 else self.homes[it.home].has_mandate
        return not it.orders and it.open * it.due > 0 and can_move

    def waits_for_clerk(self, it):
        return self.waits_for_file(it) and it.open < 0 and self.rests_on_mark(it) and not it.is_released

    def take_up_setting(self):
        self.across_until = float("inf") if self.setting else min(self.across_until, len(self.documents))

    def write_files(self, uncovered):
        self.banked = len(self.documents)
        self.settle()
        for each in self.documents:
            cannot_be_paid_out = each.number in uncovered or not self.homes[each.home].has_iban
            is_held = self.waits_for_clerk(each) or (each.open < 0 and cannot_be_paid_out)
            if self.waits_for_file(each) and not is_held:
                each.order()
        self.settle()

    def reminders(self):
        """Yield the overdue debts and the credits of each account that is due a reminder."""
        for account in self.accounts:
            own = self.of(account)
            ours = [each for each in own if each.collecting or self.waits_for_file(each)]
            late = [each for each in own if each.open > 0 and each not in ours]
            late = [each for each in late if each.due_on + WEEK < self.today]
            owed = [each for each in own if each.open < 0]
            is_time = all(each.reminded_until + WEEK < self.today for each in late + owed)
            if is_time and sum(each.open for each in late + owed) > 0:
                yield late, owed
