"""A small difference goes on the next invoice once, with its VAT, whatever corrections follow."""

import dataclasses
from datetime import date

import msgspec
import numpy as np
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from msgspec.structs import replace

from market.billing.invoicing.issued import IssuedInvoice
from market.billing.invoicing.issuer import Issuer
from market.billing.invoicing.months import Month, days_of, months_later
from market.billing.invoicing.off_ledger_days import TariffDay
from market.corrections.amounts.differences import changes_of
from market.local_time import day_start_s
from market.tariffs.tariff import Tariff
from tests.market.billing.hamlet import CUSTOMERS

TARIFF = msgspec.convert(
    {
        "name": "Flat",
        "source": "none",
        "currency": "EUR",
        "time_zone": "+01:00",
        "valid_from": "2026-01-01",
        "vat_percent": 20,
        "charges": [{"name": "Energy", "part": "energy", "energy_from": "utility", "cents_per_kwh": 25}],
        "feed_in": [{"cents_per_kwh": 5}],
    },
    Tariff,
)
MARCH, APRIL, MAY, JUNE = (date(2026, month, 1) for month in (3, 4, 5, 6))


class Books:
    """Ann's invoices. Each month has one day, on which she draws `kwh`: 25 cents each, and 5 of VAT."""

    def __init__(self):
        self.kwh, self.issued, self.until = dict.fromkeys((MARCH, APRIL, MAY, JUNE), 100), [], None

    def run(self, through):
        """Return the new invoices, and the cents that wait."""
        customers = replace(CUSTOMERS, homes={"ann": replace(CUSTOMERS.homes["ann"], until=self.until)})
        today = months_later(through, 1)
        issuer = Issuer(customers, issued=self.issued, accounts={}, today=today, carry_below_cents=100)
        oldest = months_later(through, -2)
        for first in (each for each in self.kwh if oldest <= each <= through):
            start_s = day_start_s(first, TARIFF.zone)
            metered_wh = np.array([round(1_000 * self.kwh[first]), 0])
            day = TariffDay(first, range(start_s, start_s + 7_200, 3_600), metered_wh, 0 * metered_wh)
            month = Month(
                first, TARIFF, [], {"ann": {first: day}}, left_out=days_of(first)[1:], organisation="town"
            )
            assert not issuer.add(month).wrong
        waiting = issuer.finish(last_chance=oldest).get("ann", [])
        new = [each.issued for each in issuer.new]
        self.issued += new
        return new, [each.total_cents for each in waiting]


def invoiced_march():
    books = Books()
    books.run(MARCH)
    return books


def test_two_kwh_wait_for_the_next_invoice_and_are_asked_for_once():
    books = invoiced_march()
    books.kwh[MARCH] += 2
    assert books.run(MARCH) == ([], [60])
    [april], _ = books.run(APRIL)
    [line] = april.differences
    assert (line.month, line.corrects, line.net_cents, line.vat_cents) == (MARCH, 1, 50, 10)
    assert (april.invoice.total_cents, april.payment.due_cents) == (3_000, 3_060)
    assert books.run(APRIL) == ([], [])
    assert [each.asked_cents for each in books.run(MAY)[0]] == [3_000]


def test_a_correction_in_which_every_amount_is_zero_gets_no_document():
    books = invoiced_march()
    books.kwh[MARCH] = 100.004  # a tenth of a cent more
    assert books.run(MARCH) == ([], [])
    books.until = MARCH  # no later invoice can carry a difference
    assert books.run(MARCH) == ([], [])
    books.kwh[MARCH] = 100.04
    assert [each.asked_cents for each in books.run(MARCH)[0]] == [1]


def test_corrections_of_either_month_leave_a_carried_difference_paid():
    books = invoiced_march()
    books.kwh[MARCH] += 2
    books.run(APRIL)
    books.kwh[MARCH] += 10
    books.kwh[APRIL] -= 10
    march, april = books.run(APRIL)[0]
    assert march.before_cents == 3_060
    assert march.payment.due_cents == 300
    assert april.payment.due_cents == -300
    assert [before.metered_wh for before, _ in march.changed_days()] == [102_000]


def test_small_differences_that_add_up_to_the_limit_become_a_correction():
    books = invoiced_march()
    books.kwh[MARCH] += 3
    assert books.run(MARCH) == ([], [90])
    books.kwh[MARCH] += 1
    assert [(each.corrects, each.asked_cents) for each in books.run(MARCH)[0]] == [(1, 120)]


def test_a_home_that_has_had_its_last_invoice_gets_its_cents_by_a_correction():
    books = invoiced_march()
    books.until, books.kwh[MARCH] = date(2026, 3, 1), 99
    [correction], waiting = books.run(MARCH)
    assert correction.corrects == 1
    assert correction.payment.due_cents == -30
    assert waiting == []


def test_a_move_that_takes_the_whole_month_gives_all_back():
    books = invoiced_march()
    books.until = date(2026, 2, 28)
    [correction], _ = books.run(APRIL)
    assert (correction.month, correction.days, correction.payment.due_cents) == ("2026-03", (), -3_000)
    assert books.run(APRIL) == ([], [])


@pytest.mark.parametrize(("kwh", "cents"), [(12.3, (308, 0)), (-12.3, (0, -62))])
def test_half_a_cent_is_rounded_away_from_zero(kwh, cents):
    books = Books()
    books.kwh[MARCH] = kwh
    [march], _ = books.run(MARCH)
    assert (march.invoice.net_cents, march.invoice.income_cents) == cents


def as_in_release_0_8(issued, income_cents):
    """Return an invoice with one line of income as that release stored it."""
    line = dataclasses.replace(issued.invoice.income[0], cents=income_cents)
    invoice = dataclasses.replace(issued.invoice, income=(line,), income_cents=income_cents)
    stored = msgspec.to_builtins(replace(issued, format=8, invoice=invoice))
    del stored["invoice"]["symmetric_rounding"]
    return msgspec.convert(stored, IssuedInvoice)


def test_a_month_that_an_earlier_release_invoiced_keeps_its_rounding_in_every_correction():
    books = Books()
    books.kwh[MARCH] = books.kwh[APRIL] = -12.3  # 61.5 cents
    [march], _ = books.run(MARCH)
    books.issued = [as_in_release_0_8(march, -61)]
    [april], waiting = books.run(APRIL)
    assert (april.asked_cents, april.differences, waiting) == (-62, (), [])
    for _ in range(2):
        books.kwh[MARCH] -= 40
        [correction], _ = books.run(APRIL)
        assert correction.asked_cents == -200
        assert correction.alone_cents == correction.invoice.total_cents
        assert correction.reconciliation.rounding_nano == 5_000_000


CHANGES = st.lists(st.tuples(st.integers(0, 2), st.integers(-5, 5)), max_size=3)


@settings(max_examples=12, deadline=None)
@given(st.tuples(CHANGES, CHANGES, CHANGES, CHANGES))
def test_in_the_end_invoices_have_asked_for_each_kwh_and_its_vat_once(changes):
    books = Books()
    for through, of_month in zip(books.kwh, changes, strict=True):
        books.run(through)
        for back, kwh in of_month:
            books.kwh[max(months_later(through, -back), MARCH)] += kwh
            books.run(through)
    books.until = JUNE
    books.run(JUNE)
    assert sum(each.payment.due_cents for each in books.issued) == 30 * sum(books.kwh.values())
    booked = [each for changed in changes_of(books.issued).values() for each in changed]
    for month, kwh in books.kwh.items():
        own = [each for each in booked if each.month == month]
        assert (sum(each.net_cents for each in own), sum(each.vat_cents for each in own)) == (
            25 * kwh,
            5 * kwh,
        )
