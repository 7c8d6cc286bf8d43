"""The events of a market's months, each done to the real service and to the model.

Three homes on a solo ledger draw whole kWh at 06:00, and one feeds in at noon, so nothing is shared. The
service does its mornings, sessions and runs of invoices. Slots are left out, and mostly the mornings that
it would make up for, but the first. Nothing is estimated, and the bank answers an order on any day.
"""

import dataclasses
import json
import re
from collections import Counter
from contextlib import AsyncExitStack
from datetime import date, timedelta
from decimal import Decimal
from itertools import count
from xml.etree import ElementTree

import pytest
from msgspec.structs import replace

from market.billing.bank.account import statement_of
from market.billing.bank.collection import read_accounts
from market.billing.bank.items import Receivables
from market.billing.bank.next_files import read_invoices
from market.billing.bank.sepa import has_qr_bill
from market.billing.bills.key import BillingError
from market.billing.letters.texts import payment_text
from market.billing.wording import Wording
from market.households.household import Household
from market.office.bank import bank_files
from market.office.bank.accounts import join
from market.office.bank.reminders import write_reminders
from market.office.bank.service import BankService
from market.office.homes.moves import Move, move
from market.office.invoice_runs.months import InvoiceRunContext
from market.office.invoice_runs.report import last_run
from market.office.invoice_runs.run import write_run
from market.office.invoice_runs.single_documents import DocumentService
from market.office.invoice_runs.tariff_entry import follow_tariff_file
from market.service.run import run
from market.storage.agenda import WAITS, Duty
from market.storage.clock import ReplayClock
from market.storage.folder import SETTINGS, Town
from tests.market.billing.bank.office import ACCOUNTS, CUSTOMERS, UTILITY
from tests.market.billing.bank.statements import detail, document, entry, transfer
from tests.market.office.bank.account_model import (
    DAY,
    Document,
    Model,
    Tariff,
    days_between,
    month_of,
    with_vat,
)
from tests.market.service.town import ZONE, make_town, opened, start_s
from tests.market.tariffs.spot_samples import table

START = date(2024, 10, 27)
"""Quarter and year end after two instalments."""
USUAL_KWH = {"ann": (3, 0), "sun": (1, 12), "tom": (4, 0)}
"""Drawn and fed in. Tom has no mandate, and at times no IBAN."""
TARIFF = """
name: Of {day}
source: made up for tests
currency: EUR
time_zone: "+01:00"
valid_from: {day}
vat_percent: 20
charges: [{{name: Energy, part: energy, energy_from: utility, cents_per_kwh: {cents}{factor}}}]
feed_in: [{{cents_per_kwh: 6}}]
"""
SPOT = "spot: {prices: prices.csv, fallback_cents_per_kwh: 10, if_missing: fallback}"

EVENTS = {}
"""By name: how often an event is drawn, and what it can happen to."""


def event(weight, subjects=lambda _: [None]):
    def note(function):
        EVENTS[function.__name__] = weight, subjects
        return function

    return note


def documents(fits):
    return lambda it: [each for each in it.model.documents if fits(it.model, each)]


def orders(fits):
    return lambda it: [(each, one) for each in it.model.documents for one in each.orders if fits(one)]


def homes(it):
    return [name for name, home in it.model.homes.items() if home.until == date.max]


def is_for_clerk(model, it):
    """Tell whether only `collect-again` or `refund` moves a document's open amount."""
    home = model.homes[it.home]
    can_move = (it.open < 0 and home.has_iban) or (it.open > 0 and home.has_mandate)
    return can_move and not it.awaited and not model.waits_for_file(it) and it.number <= model.banked


class Months:
    """`pick` chooses one of a sequence."""

    def __init__(self, folder, pick):
        self.path, self.pick, self.stack = folder / "town", pick, AsyncExitStack()
        self.ids, self.done, self.statements = count(1), Counter(), []
        self.not_customers_cents, self.last_stated = 0, {}
        self.post, self.delays, self.last_run, self.bank_cents = [], {}, None, 0

    async def begin(self):
        tariff = Tariff(20, self.pick([False, True]))
        self.model = Model(START, tariff, {name: name != "tom" for name in USUAL_KWH})
        make_town(self.path, [Household(home=name, meter=name, since=START + DAY) for name in USUAL_KWH])
        (self.path / "customers.yaml").write_text(UTILITY.replace("homes:", "  carry_below_cents: 0\nhomes:"))
        self.edit("estimate = true", "estimate = false")
        self.edit('"second-order"', '"none"')
        self.write_tariff(tariff, START)
        self.deliver(START - DAY, START)
        await self.start(start_s(START) + 12 * 3_600)
        self.market.records.put_households((), customers={name: CUSTOMERS[name] for name in USUAL_KWH})
        await self.new_terms(self.pick(list(USUAL_KWH)))
        await self.serve(9, away=self.pick([0, 8]))

    async def step(self):
        possible = {name: found for name, (_, subjects) in EVENTS.items() if (found := subjects(self))}
        odds = {name: EVENTS[name][0] * (1 if self.done[name] else 4) for name in possible}  # new ones soon
        name = self.pick([name for name in possible for _ in range(odds[name])])
        subject = self.pick(possible[name])
        print(self.model.today, name, getattr(subject, "number", subject if isinstance(subject, str) else ""))  # noqa: T201
        await getattr(self, name)(subject)
        self.done[name] += 1
        self.compare()

    def compare(self):
        model = self.model
        model.settle()
        in_files = [
            (each.findtext(".//{*}EndToEndId"), sign * int(Decimal(each.findtext(".//{*}InstdAmt")) * 100))
            for file in self.town.invoices.glob("bank/*.xml")
            for tag, sign in (("DrctDbtTxInf", 1), ("CdtTrfTxInf", -1))
            for each in ElementTree.parse(file).iterfind(f".//{{*}}{tag}")
        ]
        ordered = [(each.number, one.cents) for each in model.documents for one in each.orders]
        assert sorted((int(ref.split("-")[1]), cents) for ref, cents in in_files) == sorted(ordered)
        for each in model.documents:
            own = sorted((ref for ref, _ in in_files if ref.split("-")[1] == str(each.number)), key=attempt)
            for order, reference in zip(each.orders, own, strict=True):
                order.reference = reference
        books = Receivables(self.town.invoices)
        open_cents = {each.number: each.open_cents for each in books.items()}
        expected = {each.number: each.open for each in model.documents}
        assert open_cents == expected, open_cents.items() ^ expected.items()
        for account in model.accounts:
            for name in account:
                found = statement_of(books, name)
                assert found.balance_cents == model.balance(account) == sum(e.cents for e in found.entries)
                assert model.kept(name) >= 0

    # The service

    @property
    def town(self):
        return self.market.town

    @property
    def desk(self):
        return BankService(self.town, self.market.records, self.market.member("bank"), self.model.today)

    @property
    def writer(self):
        return DocumentService(self.town, self.market.records, self.model.today)

    def edit(self, old, new):
        (self.path / SETTINGS).write_text((self.path / SETTINGS).read_text().replace(old, new))

    def write_tariff(self, tariff, day):
        text = TARIFF.format(day=day, cents=tariff.cents, factor=", spot_factor: 1" * tariff.is_spot)
        (self.path / "tariff.yaml").write_text(text + SPOT * tariff.is_spot)

    async def start(self, at_s):
        await self.stack.aclose()
        self.market = await self.stack.enter_async_context(opened(Town(self.path), ReplayClock(at_s)))

    def deliver(self, before, today):
        """Hand in the readings and spot prices that have come after the day `before`."""
        model = self.model
        for day in days_between(before + DAY, today):
            self.post.append((day + self.delays.get(("spot", day + DAY), 0 * DAY), "spot", day + DAY, None))
            for name, kwh in USUAL_KWH.items():
                self.post.append((day + self.delays.get((name, day - DAY), 0 * DAY), name, day - DAY, kwh))
        come, self.post = [e for e in self.post if e[0] <= today], [e for e in self.post if e[0] > today]
        rows = {}
        for _, name, day, kwh in come:
            if name == "spot":
                model.spot_cents[day] = 2 + day.toordinal() % 7 * 5
            elif model.homes[name].since <= day <= model.homes[name].until:
                model.homes[name].readings[day] = kwh
                for hour in range(24):
                    rows[f"{day}T{hour:02}:00+01:00,{name}"] = kwh[0] * (hour == 6), kwh[1] * (hour == 12)
        if rows:
            lines = "".join(f"{key},{drawn},{fed}\n" for key, (drawn, fed) in rows.items())
            (self.path / "readings").mkdir(exist_ok=True)
            (self.path / f"readings/{today}.csv").write_text(
                f"slot_start,home_id,import_kwh,export_kwh\n{lines}"
            )
        prices = {day: [10 * cents] * 24 for day, cents in sorted(model.spot_cents.items())}
        (self.path / "prices.csv").write_text(table(prices, ZONE))

    async def serve(self, days, *, away=0, is_stopped=False):
        """Let the service work until noon in some days; it misses the first `away` of them."""
        model, back = self.model, self.model.today + (away + 1) * DAY
        until_s, back_s = start_s(model.today + days * DAY) + 12 * 3_600, start_s(back) + 7 * 3_600
        if is_stopped:
            await self.start(back_s)

        missed = days_between(model.today + DAY, back - DAY)
        left_out = self.pick([missed[1:]] * 4 + [[]])  # the first of these mornings bills all days

        def only(it):
            is_morning = it.duty is Duty.BILL
            if it.duty is Duty.SLOT or (is_morning and self.market.day(it.at_s) in left_out):
                return False
            if it.at_s <= until_s and (day := max(back, self.market.day(it.at_s))) > model.today:
                self.deliver(model.today, day)
                model.serve(day)
                self.market.clock._now_ns = max(self.market.clock.ns(), back_s * 10**9)
            return True

        await run(self.market, until_s=until_s, told=lambda *_: self.follow_run(), only=only)
        assert not [each for each in self.market.records.entries(WAITS) if each.duty is not Duty.SESSION]
        assert model.through >= month_of(month_of(model.today - 4 * DAY) - DAY), "no monthly run"
        assert not [one for each in model.homes.values() for one in model.corrections(each) if one.cents]

    def stored(self, name):
        file = self.town.invoices / name
        return json.loads(file.read_bytes()) if file.exists() else {}

    def add(self, new):
        """Give the model the next document, whose amount must be the model's."""
        found = self.stored(f"issued/{len(self.model.documents) + 1}.json")
        payment = found["payment"]
        amount = (found["party_id"], payment["due_cents"] + payment["carried_cents"])
        assert amount == (f"town.{new.home}", new.cents), new
        self.model.add(new, found["number"], payment["due_cents"], date.fromisoformat(found["due_on"]))

    def compare_stated(self, new):
        """On their day, documents state the model's amounts, and e-mails and QR-bills repeat them.

        Call it before the model orders their payments. `compare` then checks the bank files.
        """
        model = self.model
        was_open = model.fix_set_offs(new) if new else {}
        words = Wording(CUSTOMERS["ann"].language, "EUR")
        for it, issued in zip(new, read_invoices(self.town.invoices, [e.number for e in new]), strict=True):
            [account] = [each for each in model.accounts if it.home in each]
            earlier = [each for each in model.of(account) if each not in new]
            stated, it.announced = issued.balance, it.open
            assert issued.pay_cents == it.open
            assert stated.document_cents == it.cents
            assert stated.closing_cents == model.balance(account)
            assert issued.headline_cents <= max(stated.closing_cents + model.withheld(account), 0)
            homes, closing_cents, paid_cents = self.last_stated.get(it.home, ((), 0, 0))
            if homes == account:
                assert stated.previous_cents == closing_cents
                assert stated.payments_cents == paid_cents - sum(each.paid for each in earlier)
            if it.kind != "copy":
                assert stated.set_off_cents == it.due - it.open
                owed = sum(max(was_open[old], 0) + old.waived for old in earlier)
                owed += sum(max(other.due, 0) for other in new if other.home in account)
                assert -stated.set_off_cents <= owed, "it sets off more than was open before it"
                assert stated.earlier_open_cents == sum(max(e.open - e.collecting, 0) for e in earlier)
                assert stated.credit_cents == sum(max(-each.open, 0) for each in earlier)
                rest, debit = stated.remainder, stated.pending_debit
                rest_cents = rest.cents if rest else 0
                assert not rest or (not it.open and 0 < rest_cents <= stated.earlier_open_cents)
                assert not debit or debit.refund_cents <= debit.cents <= sum(e.collecting for e in earlier)
                amounts = [abs(it.open), rest_cents, *([debit.cents, debit.refund_cents] if debit else [])]
                amounts = [each for each in (*amounts, stated.earlier_open_cents - rest_cents) if each]
                mailed = re.findall(r"(\d+)\.(\d\d) EUR", payment_text(issued, words))
                assert [int(whole + cents) for whole, cents in mailed] == amounts
                assert has_qr_bill(in_francs(issued)) == (it.open > 0 or bool(rest and rest.by_transfer))
        for account in (each for each in model.accounts if each & {one.home for one in new}):
            figures = model.balance(account), sum(each.paid for each in model.of(account))
            self.last_stated |= dict.fromkeys(account, (set(account), *figures))

    def compare_summary(self, new):
        """A run's summary has the amounts that its documents announce, and that its bank files move."""
        report = last_run(self.town)
        assert [each.pay_cents for each in report.invoices] == [each.announced for each in new]
        at_once_cents = report.to_pay_out_cents - report.after_debits_cents
        assert report.to_collect_cents - at_once_cents == sum(each.announced for each in new)
        assert all(each.orders[0].cents == each.announced for each in new if each.orders)
        ordered = [each.orders[0].cents for each in new if each.orders]
        assert report.cents_by("debit") == sum(max(each, 0) for each in ordered)
        assert report.cents_by("payout") == sum(max(-each, 0) for each in ordered)

    def follow_files(self):
        self.model.write_files(self.stored("bank/waiting.json").get("uncovered", ()))

    def follow_run(self):
        """If a run has taken place, let the model do it too."""
        file, model = self.town.invoices / "last-run.json", self.model
        if not file.exists() or self.last_run == (mark := (file.stat().st_mtime_ns, file.read_bytes())):
            return
        self.last_run, model.through = mark, date.fromisoformat(self.stored(file.name)["through"])
        model.take_up_setting()
        self.follow_files()
        due = {(each.home, each.month, each.kind): each for each in model.to_write(model.through)}
        count_before = len(model.documents)
        while found := self.stored(f"issued/{len(model.documents) + 1}.json"):
            kind = found.get("special", {}).get("kind", "correction" if found["corrects"] else "invoice")
            month = month_of(date.fromisoformat(found["first"]))
            name = found["party_id"].removeprefix("town.")
            month = model.homes[name].invoiced[month][1].month if kind == "correction" else month
            self.add(due.pop((name, month, kind)))  # a second correction of one invoice is missing here
        assert not [each for each in due.values() if each.cents or each.kind != "correction"]
        self.compare_stated(new := model.documents[count_before:])
        self.follow_files()
        self.compare()
        self.compare_summary(new)

    @event(4)
    async def days_pass(self, _):
        await self.serve(self.pick([1, 2, 4]))

    @event(3)
    async def pause(self, _):
        await self.serve((away := self.pick([4, 9, 16])) + 1, away=away)

    @event(3)
    async def stop(self, _):
        await self.serve((away := self.pick([3, 10, 21])) + 1, away=away, is_stopped=True)

    @event(1)
    async def set_off_is_switched(self, _):
        self.model.setting = is_on = not self.model.setting
        self.edit(f"set_off = {not is_on}".lower(), f"set_off = {is_on}".lower())
        await self.serve(1, is_stopped=True)

    # Prices, readings and moves

    @event(2)
    async def new_tariff(self, _):
        tariff = Tariff(self.pick([12, 25, 31]), self.pick([False, True]))
        day = self.model.today + self.pick([1, 8, 10, 15]) * DAY
        self.write_tariff(tariff, day)
        follow_tariff_file(self.town, self.model.today)
        self.model.enter_tariff(tariff, day)

    def delay(self, name, first):
        delay = self.pick([3, 14, 30]) * DAY
        self.delays |= {(name, first + each * DAY): delay for each in range(self.pick([1, 4, 9]))}

    @event(2)
    async def late_prices(self, _):
        self.delay("spot", self.model.today + 2 * DAY)

    @event(1, homes)
    async def late_readings(self, name):
        self.delay(name, self.model.today)

    @event(3, homes)
    async def corrected_readings(self, name):
        today, kwh = self.model.today, (self.pick([0, 1, 9]), USUAL_KWH[name][1] * self.pick([0, 1]))
        first = today - self.pick([10, 20, 30]) * DAY
        self.post += [(today, name, first + each * DAY, kwh) for each in range(self.pick([2, 8]))]

    @event(3, lambda it: [name for name, home in it.model.homes.items() if len(home.invoiced) > 1])
    async def lower_readings_in_an_earlier_month(self, name):
        """The correction comes while the invoice of a later month is open, or its days are billed."""
        today = self.model.today
        days = [
            day
            for day in days_between(today - 50 * DAY, today - 36 * DAY)
            if day in self.model.homes[name].readings
        ]
        self.post += [(today, name, day, (0, USUAL_KWH[name][1])) for day in days]
        await self.serve(1)
        await self.clerks_run(None)

    @event(2)
    async def iban_is_removed_or_entered(self, _):
        home = self.model.homes["tom"]
        home.has_iban = not home.has_iban
        customer = self.market.records.customers("tom")["tom"]
        customer = replace(customer, iban=CUSTOMERS["tom"].iban if home.has_iban else "")
        self.market.records.put_households((), customers={"tom": customer})

    @event(1, lambda it: homes(it)[1:] and homes(it))
    async def late_move_out(self, name):
        self.move_out(name, self.model.today - self.pick([3, 20, 45]) * DAY)
        await self.serve(1)

    def move_out(self, name, day):
        home = self.model.homes[name]
        home.until = max(day, home.since)
        move(self.town, self.market.records, Move(home=name, last_day=home.until), today=self.model.today)

    # Documents

    @event(1)
    async def clerks_run(self, _):
        it = self.market
        await write_run(
            InvoiceRunContext(it.town, it.records, it.utility, it.member("bank"), int(it.clock.seconds()))
        )
        self.follow_run()
        assert self.model.through == month_of(month_of(self.model.today) - DAY)

    @event(1, homes)
    async def new_terms(self, name):
        terms = self.pick([("quarter", 2_500), ("year", 4_000), ("quarter", 0), ("month", 0)])
        self.writer.set_terms(name, *terms, write=True)
        self.model.set_terms(name, *terms)

    def write_charge(self, name, net_cents, named=None):
        more = {"vat_percent": Decimal(20), "invoice": named and named.number_now}
        self.writer.charge(name, f"Work {next(self.ids)}", net_cents, write=True, **more)
        kind = "charge" if net_cents > 0 else "credit"
        self.add(Document(name, kind, with_vat(net_cents), names=[named] if named else []))
        self.compare_single(1)

    def compare_single(self, count):
        """A clerk's documents state the amounts that hold once the next bank files take up the setting."""
        before = self.model.across_until
        self.model.take_up_setting()
        self.compare_stated(self.model.documents[-count:])
        self.model.across_until = before

    @event(2, lambda _: list(USUAL_KWH))
    async def charge(self, name):
        self.write_charge(name, self.pick([333, 1_250, 4_000]))

    @event(1, lambda _: list(USUAL_KWH))
    async def credit(self, name):
        self.write_charge(name, -self.pick([208, 1_500]))

    @event(2, documents(lambda _, it: it.kind in {"invoice", "charge"} and not it.is_closed))
    async def credit_for_invoice(self, it):
        self.write_charge(it.home, -self.pick([208, 1_500]), it)

    @event(1, documents(Model.can_cancel))
    async def cancel(self, it):
        self.writer.cancel(it.number_now, write=True)
        self.add(Document(it.home, "cancellation", -it.cents, names=[it]))
        self.compare_single(1)

    @event(1, documents(lambda _, it: it.kind not in {"cancellation", "copy"} and not it.is_closed))
    async def reissue(self, it):
        customer = replace(
            self.market.records.customers(it.home)[it.home], address=(f"Road {next(self.ids)}",)
        )
        self.market.records.put_households((), customers={it.home: customer})
        self.writer.reissue(it.number_now, write=True)
        for sign in (-1, 1):
            self.add(Document(it.home, "copy", sign * it.cents, names=[it]))
            assert self.model.documents[-1].due == 0
        it.number_now = len(self.model.documents)
        self.compare_single(2)

    @event(3, lambda it: [None] * any(it.model.reminders()))
    async def reminder(self, _):
        due = {late[0].number: (late, owed) for late, owed in self.model.reminders()}
        for each in (await write_reminders(self.desk, fee_cents=250, anyway=True)).reminders:
            [first] = due.keys() & each.invoices
            late, owed = due.pop(first)
            assert each.cents == sum(one.open for one in late + owed)
            for one in late:
                one.reminded_until = each.pay_by
            self.add(Document(late[0].home, "charge", 250))
            self.compare_single(1)
        assert not due

    # The bank

    @event(2)
    async def write_bank_files(self, _):
        await bank_files.write_ready(self.town, self.market.records, self.desk.client, self.model.today)
        self.model.take_up_setting()
        self.follow_files()

    async def book(self, *entries):
        """Hand in a new statement; each entry is a function of the bank's reference."""
        made = [each(f"B-{next(self.ids)}") for each in entries]
        more = {"day": self.model.today, "opening": self.bank_cents}
        self.statements.append((entries, made, more))
        self.bank_cents += sum(cents for cents, _ in made)
        await self.hand_in(document(*made, name=f"S-{next(self.ids)}", **more))

    async def hand_in(self, content):
        found = await self.desk.statement([("file", content)], book=True)
        assert not found.waiting
        self.compare()
        if doubts := [each.movement_id for each in found.lines if each.doubt]:
            await self.desk.set_aside(doubts, book=True)

    def shown(self, order, cents, reason=""):
        day, details = self.model.today, detail(ref=order.reference, reason=reason)
        return lambda bank_ref: entry(cents, details, day=day, bank_ref=bank_ref)

    def returned(self, order):
        order.is_returned = True
        fee_cents = self.pick([0, 300]) if order.cents > 0 else 0
        self.not_customers_cents -= fee_cents
        return self.shown(order, -order.cents - fee_cents, "AM04" if order.cents > 0 else "MS03")

    @event(5, lambda it: [None] * any(each.awaited for each in it.model.documents))
    async def statement(self, _, fates=("paid", "paid", "returned", "later")):
        entries = []
        for order in (one for each in self.model.documents for one in each.awaited):
            if (fate := self.pick(fates)) != "later":
                order.is_shown = True
                entries.append(self.shown(order, order.cents))
                entries += [self.returned(order)] if fate == "returned" else []
        if entries:
            await self.book(*entries)

    @event(2, orders(lambda it: it.is_shown and not it.is_returned))
    async def late_return(self, subject):
        await self.book(self.returned(subject[1]))

    @event(3, documents(lambda _, it: it.due > 0))
    async def payment(self, it):
        await self.pay(it, self.pick([it.due // 3 + 1, it.open if it.open > 0 else it.due, it.due + 500]))

    async def pay(self, it, cents):
        day, text = self.model.today, f"Invoice {it.number} thanks x{next(self.ids)}"
        it.transferred += cents
        payer = {"iban": ACCOUNTS[it.home], "name": "" if it.has_iban else CUSTOMERS[it.home].name}
        await self.book(lambda ref: transfer(cents, text, day=day, bank_ref=ref, **payer))

    @event(2, lambda it: [each for each in it.statements if each[2]["day"] < it.model.today])
    async def statement_again(self, subject):
        entries, made, more = subject
        made = self.pick([made, [each("") for each in entries]])
        kind, version = self.pick([(53, 2), (53, 8), (54, 2), (54, 8)])
        await self.hand_in(document(*made, kind=kind, version=version, name=f"S-{next(self.ids)}", **more))

    @event(1, orders(lambda it: it.cents < 0))
    async def strangers_cent(self, subject):
        more = {"ref": subject[1].reference, "iban": ACCOUNTS["una"], "day": self.model.today}
        self.not_customers_cents += 1
        await self.book(lambda ref: transfer(1, "", name="A Stranger", bank_ref=ref, **more))

    async def order(self, it):
        await self.desk.order([it.number], is_debit=it.open > 0, anyway=True, write=True)
        it.order()

    @event(3, documents(lambda model, it: it.open > 0 and is_for_clerk(model, it)))
    async def collect_again(self, it):
        if self.model.today <= it.reminded_until + timedelta(days=7):
            with pytest.raises(BillingError, match="asks for a transfer"):
                await self.order(it)
        else:
            await self.order(it)

    @event(3, documents(lambda model, it: it.open < 0 and is_for_clerk(model, it)))
    async def refund(self, it):
        await self.order(it)

    @event(1, documents(lambda _, it: not it.open))
    async def order_of_nothing(self, it):
        for is_debit in (True, False):
            with pytest.raises(BillingError):
                await self.desk.order([it.number], is_debit=is_debit, anyway=True, write=True)

    @event(2, documents(lambda _, it: it.open > 0))
    async def mark_paid(self, it):
        await self.desk.settle([it.number], "cash", book=True)
        it.marked += it.open

    @event(3, documents(lambda model, it: model.waits_for_clerk(it)))
    async def release(self, it):
        bank_files.release(self.town, [it.number])
        it.is_released = True
        await self.write_bank_files(None)

    @event(2, documents(lambda _, it: it.open > 0 and not it.collecting))
    async def write_off(self, it):
        await self.desk.write_off([it.number], "insolvent", book=True)
        it.waived += it.open

    @event(1, documents(lambda _, it: it.waived))
    async def write_back(self, it):
        await self.desk.write_off([it.number], "solvent", book=True, undo=True)
        it.waived = 0

    @event(1, lambda _: [["ann", "sun"], ["sun", "tom"], ["ann", "tom"]])
    async def join_homes(self, names):
        join(self.town, self.market.records, names, separate=False, anyway=True, save=True)
        self.last_stated.clear()
        self.model.join(names)

    @event(1, lambda it: sorted(name for each in it.model.accounts if len(each) > 1 for name in each))
    async def separate_home(self, name):
        join(self.town, self.market.records, [name], separate=True, anyway=False, save=True)
        self.model.separate(name)
        self.last_stated.clear()

    async def end(self):
        """Let all homes leave and settle up. Then the bank has moved what their days and charges cost."""
        model = self.model
        self.post = [(model.today, *each[1:]) for each in self.post]
        self.delays.clear()
        if not model.homes["tom"].has_iban:
            await self.iban_is_removed_or_entered(None)
        for name in homes(self):
            self.move_out(name, month_of(model.today) - DAY)
        await self.serve(5, away=4)
        for _ in range(6):
            await self.clerks_run(None)
            await self.statement(None, ["paid"])
            if not any(each.open or model.kept(each.home) for each in model.documents):
                break
            for each in model.documents:
                if model.waits_for_clerk(each):
                    await self.release(each)
                elif is_for_clerk(model, each):
                    await self.order(each)
                elif each.open > 0 and not model.homes[each.home].has_mandate:
                    await self.pay(each, each.open)
                model.settle()
        self.compare()
        assert [model.balance(each) for each in model.accounts] == [0] * len(model.accounts)
        days = sum(model.cost(home, month) for home in model.homes.values() for month in home.invoiced)
        singles = (each for each in model.documents if each.kind in {"charge", "credit"})
        otherwise = sum(each.marked + each.written_off for each in model.documents)
        came = self.bank_cents - self.not_customers_cents
        assert came + otherwise == days + sum(each.cents for each in singles if not each.is_closed)
        on_ledger = await read_accounts(self.desk.client, map(self.town.party, USUAL_KWH))
        assert [round(each.balance_nano / 10**7) for each in on_ledger.values()] == [0, 0, 0]


def in_francs(issued):
    """Return a document as if it were to be paid to a Swiss account."""
    utility = replace(issued.utility, iban="CH9300762011623852957", address=("Gasse 1", "8001 Zürich"))
    return replace(issued, utility=utility, invoice=dataclasses.replace(issued.invoice, currency="CHF"))


def attempt(reference):
    return int([*reference.split("-"), 1][2])
