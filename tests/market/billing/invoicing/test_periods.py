"""Invoices of a quarter or a year, and instalments; the amounts are worked out here in whole numbers."""

import csv
from datetime import date
from decimal import Decimal
from types import SimpleNamespace

import numpy as np
import pytest
from msgspec.structs import replace

from chaincode.api.records import decode, encode
from market.billing.customers import Customer, Customers, Language, Utility
from market.billing.invoicing import months
from market.billing.invoicing.invoice_terms import HomeTerms, InvoiceTerms
from market.billing.invoicing.issued import IssuedInvoice
from market.billing.invoicing.issuer import Issuer
from market.billing.invoicing.months import Month, days_of
from market.billing.invoicing.off_ledger_days import TariffDay
from market.billing.invoicing.slot_table import slots_table
from market.corrections.amounts.differences import changes_of
from market.local_time import day_start_s
from market.tariffs.files import read_tariff
from tests.market.billing.metered_day import example_tariff
from tests.market.billing.papers import printed
from tests.market.service.town import start_s
from tests.market.simulation.replay.days import TARIFF

UTILITY = Utility(name="Stadtwerke", address=("Main Street 1",), iban="AT483200000012345864")
MORE = "fixed: [{name: Meter, per_month: 3}]\npeak: [{name: Peak, per_kw_month: 2}]\n"


def month(number):
    return date(2024, number, 1)


def by_hand(days, percent=20, wh=500):
    """Return net and VAT of a whole month: 5.55 a day for each kW, 3.00 fixed, and 2.00 a kW of peak."""
    thousandths = 555 * days * wh + 300_000 + 200 * wh
    return (thousandths + 500) // 1_000, (thousandths * percent + 50_000) // 100_000


class Books:
    """Ann's documents; her days are billed by the tariff, so that no ledger is needed."""

    def __init__(self, tariff, period, cents=0):
        self.tariff, self.issued, self.ann = tariff, [], Customer(name="Ann", since=month(1))
        self.percent, self.wh, self.lacking = {}, {}, set()
        self.choose(period, cents)

    def choose(self, period, cents=0):
        own = HomeTerms(period=period, instalment_cents=cents, instalments_from=month(1) if cents else None)
        self.terms = InvoiceTerms(homes={"ann": own})

    def run(self, last, first=1):
        customers = Customers(utility=UTILITY, homes={"ann": self.ann})
        self.issuer = Issuer(
            customers,
            issued=self.issued,
            accounts={},
            today=date(2025, 1, 5),
            carry_below_cents=100,
            terms=self.terms,
            through=month(last),
        )
        for number in range(first, last + 1):
            tariff = replace(self.tariff, vat_percent=Decimal(self.percent.get(number, 20)))
            days = {day: self.day(day) for day in days_of(month(number)) if day not in self.lacking}
            self.issuer.add(Month(month(number), tariff, [], {"ann": days}, organisation="town"))
        self.issuer.finish(last_chance=date.min)
        new = [decode(encode(each.issued), IssuedInvoice) for each in self.issuer.new]
        self.issued += new
        return new

    def day(self, day):
        slots = range(start_s(day), start_s(day) + 86_400, 3_600)
        return TariffDay(day, slots, np.full(24, self.wh.get(day.month, 500)), np.zeros(24, dtype=np.int64))

    def booked(self, field):
        return sum(getattr(one, field) for each in changes_of(self.issued).values() for one in each)


@pytest.fixture(scope="module")
def tariff(tmp_path_factory):
    file = tmp_path_factory.mktemp("tariff") / "tariff.yaml"
    file.write_text(TARIFF + MORE)
    return read_tariff(file)


def test_a_quarter_gets_one_invoice_with_the_sum_of_its_months(tariff):
    books = Books(tariff, "quarter")
    assert books.run(2) == []
    [quarter] = books.run(3)
    net, vat = map(sum, zip(*map(by_hand, (31, 29, 31)), strict=True))
    assert (quarter.first, quarter.last) == (month(1), date(2024, 3, 31))
    assert (quarter.invoice.net_cents, quarter.invoice.vat_cents) == (net, vat)
    assert quarter.payment.due_cents == net + vat
    assert sum(each.cents for each in quarter.invoice.charges) == net
    assert [each.part for each in quarter.invoice.charges] == ["energy"] * 2 + ["peak"] * 3 + ["fixed"]
    rows = list(csv.DictReader(slots_table(books.issuer.new[0], tariff).decode().splitlines()))
    assert len({each["slot_start"] for each in rows}) == len(rows) == 91 * 24
    assert books.run(5) == []


def test_the_settlement_deducts_each_instalment_with_the_vat_that_it_stated(tariff):
    books = Books(tariff, "year", 10_000)
    instalments = books.run(11)
    assert [(each.invoice.net_cents, each.invoice.vat_cents) for each in instalments] == [(8_333, 1_667)] * 11
    assert books.run(11) == []
    books.ann = replace(books.ann, language=Language.GERMAN)
    [year] = books.run(12)
    net, vat = map(sum, zip(*(by_hand(len(days_of(month(each)))) for each in range(1, 13)), strict=True))
    assert year.payment.due_cents == year.asked_cents == net + vat - 110_000
    assert (books.booked("net_cents"), books.booked("vat_cents")) == (net, vat)
    text = printed(year)
    assert "Ihre Energie von Jänner bis Dezember 2024" in text
    assert "November 2024 (Rechnung 11) 83,33 20 % 16,67 100,00" in text
    assert (
        f"Entgelte abzüglich Teilbeträge {(net - 91_663) / 100:.2f} {(vat - 18_337) / 100:.2f}".replace(
            ".", ","
        )
        in text
    )
    assert "Charges without VAT 83.33 VAT 20 % 16.67 Total 100.00 EUR" in printed(instalments[0])
    assert books.run(12) == []


def test_each_rate_of_vat_gets_an_invoice_of_its_own(tariff):
    books = Books(tariff, "quarter", 6_000)
    books.percent = {2: 10, 3: 10}
    assert [each.invoice.vat_cents for each in books.run(2)] == [1_000, 545]
    january, rest = books.run(3)
    assert january.payment.due_cents == sum(by_hand(31)) - 6_000
    assert rest.payment.due_cents == sum(by_hand(29, 10)) + sum(by_hand(31, 10)) - 6_000
    assert books.booked("vat_cents") == by_hand(31)[1] + by_hand(29, 10)[1] + by_hand(31, 10)[1]


def test_a_missing_day_holds_the_whole_period_back(tariff):
    books = Books(tariff, "quarter")
    books.lacking = {date(2024, 2, 10)}
    assert books.run(3) == []
    assert books.issuer.waiting_months == {month(1), month(3)}
    books.lacking = set()
    assert [each.months for each in books.run(3)] == [[month(1), month(2), month(3)]]


def test_a_quarter_gets_one_correction_and_a_small_change_alone_is_carried_once(tariff):
    books = Books(tariff, "quarter")
    books.run(3)
    books.wh = {2: 600, 3: 501}
    [correction] = books.run(4, first=2)
    assert (correction.corrects, correction.months) == (1, [month(2), month(3)])
    assert correction.asked_cents == sum(by_hand(29, wh=600) + by_hand(31, wh=501)) - sum(
        by_hand(29) + by_hand(31)
    )
    books.wh = {2: 600, 3: 502}
    [second] = books.run(6, first=2)
    assert [(each.month, each.total_cents) for each in second.differences] == [
        (month(3), sum(by_hand(31, wh=502)) - sum(by_hand(31, wh=501)))
    ]
    assert books.run(6) == []


def test_a_late_move_out_ends_the_year_and_cancels_the_instalments_after_it(tariff):
    books = Books(tariff, "year", 10_000)
    books.run(3)
    books.ann = replace(books.ann, until=date(2024, 1, 31))
    last, *cancellations = books.run(4)
    assert last.payment.due_cents == sum(by_hand(31)) - 10_000
    assert [(each.corrects, each.payment.due_cents) for each in cancellations] == [(2, -10_000), (3, -10_000)]
    assert (
        sum(each.payment.due_cents for each in books.issued)
        == books.booked("total_cents")
        == sum(by_hand(31))
    )
    assert books.run(5) == []


def test_back_on_monthly_invoices_each_month_deducts_its_own_instalment(tariff):
    books = Books(tariff, "year", 5_000)
    books.run(2)
    books.choose("month")
    due = [each.payment.due_cents for each in books.run(3)]
    assert due == [sum(by_hand(31)) - 5_000, sum(by_hand(29)) - 5_000, sum(by_hand(31))]


@pytest.mark.parametrize(
    ("until", "last"), [(date(2026, 2, 10), date(2026, 2, 1)), (date(2026, 9, 10), date(2026, 3, 1))]
)
def test_a_quarters_invoice_ends_with_the_quarter_or_with_the_homes_last_month(until, last):
    assert InvoiceTerms("quarter").span("ann", date(2026, 1, 1), until) == (date(2026, 1, 1), last)


def test_a_day_whose_bills_begin_at_noon_does_not_count_as_billed():
    month = Month(date(2026, 2, 1), example_tariff(), [])
    noon_s = day_start_s(month.first, month.tariff.zone) + 12 * 3_600
    billed = SimpleNamespace(period=SimpleNamespace(slot_start_s=noon_s, end_s=noon_s + 36 * 3_600))
    assert months._whole_days(month, [billed]) == {date(2026, 2, 2)}
