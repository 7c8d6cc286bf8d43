"""An invoice, its table and the bookkeeping agree on what became of the traded energy.

At noon, a kWh from a neighbour is worth 19.5 ct to its buyer, and its seller could feed it in for 7 ct.
"""

import csv
from datetime import date
from decimal import Decimal

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from msgspec import UNSET
from msgspec.structs import replace

from chaincode.api.records import decode, encode
from chaincode.metering.stand_ins import PREMIUM_PERCENT
from market.billing.bank.bookkeeping import make_export
from market.billing.bank.items import Receivables
from market.billing.bills.key import NO_SHARING, make_period
from market.billing.invoicing.home_month import bill_month, invoice_alone, trades_of
from market.billing.invoicing.issued import IssuedInvoice
from market.billing.invoicing.numbering import INVOICES_FOLDER
from market.billing.invoicing.other_documents import Heading, make_cancellation, make_reissue
from market.billing.invoicing.slot_table import _month_table
from market.billing.invoicing.trade_figures import TradedEnergy
from market.corrections.amounts.differences import InvoicedMonth, whole_of
from market.office.bank.bookkeeping import tables_of
from tests.market.billing.metered_day import NOON, billed_day, example_tariff
from tests.market.billing.papers import issued_for, lacking, printed

TARIFF = example_tariff()
PERIOD = make_period(TARIFF, NO_SHARING, first=date(2026, 3, 2), days=1, slot_s=3_600, organisation="t")
CHARGE_EUR = 0.065 * (1.5 + 0.5 * PREMIUM_PERCENT / 100)


def bills_of(*homes, stand_ins=True, price=130_000):
    rule = {"sharing": PERIOD.sharing, "stand_ins": stand_ins or UNSET}
    return billed_day(TARIFF, *({NOON: home} for home in homes), price=price, **rule)


def street(*, first_wh=-1_000, stand_ins=True):
    """Three homes sell 3 kWh each to a fourth. The first lacks 2 kWh, and the second has 0.5 kWh to spare."""
    homes = (first_wh, -3_000), (-3_500, -3_000), (-3_000, -3_000), (9_000, 9_000)
    return [bill_month(TARIFF, [bill]) for bill in bills_of(*homes, stand_ins=stand_ins)]


def issued(month, **changes):
    alone_cents = invoice_alone(TARIFF, month.delivered).total_cents
    figures = {"days": month.days, "first": month.days[0].day, "last": month.days[-1].day}
    figures |= {"alone_cents": alone_cents, "format": INVOICES_FOLDER.version}
    return decode(encode(issued_for(month.invoice, **figures | changes)), IssuedInvoice)


def exported(folder, *documents):
    export = make_export(date(2026, 4, 1), documents, Receivables(folder), None)
    return tables_of(export)["invoices"].decode("utf-8-sig")


def total(table, column):
    return float(sum(Decimal(row[column]) for row in csv.DictReader(table.splitlines())))


@pytest.mark.parametrize(
    ("stand_ins", "home", "expected"),
    [
        (False, 0, {"agreed_kwh": 3, "missed_kwh": 2, "delivered_kwh": 1, "missed_trades": 0.13}),
        (False, 1, {"agreed_kwh": 3, "delivered_kwh": 3}),
        (False, 3, {"agreed_kwh": 9, "missed_by_partners_kwh": 2, "delivered_kwh": 7}),
        (
            True,
            0,
            {
                "agreed_kwh": 3,
                "missed_kwh": 2,
                "covered_kwh": 0.5,
                "delivered_kwh": 1,
                "missed_trades": CHARGE_EUR,
            },
        ),
        (True, 1, {"agreed_kwh": 3, "stood_in_kwh": 0.5, "delivered_kwh": 3.5}),
        (
            True,
            3,
            {"agreed_kwh": 9, "missed_by_partners_kwh": 1.5, "delivered_kwh": 7.5, "compensation": -0.0975},
        ),
    ],
)
def test_the_table_and_the_bookkeeping_have_the_same_energy_and_amounts(tmp_path, stand_ins, home, expected):
    month = street(stand_ins=stand_ins)[home]
    slots = _month_table(month, TARIFF)
    books = exported(tmp_path, issued(month))
    assert month.wrong == ()
    for column in (name.replace("_wh", "_kwh") for name in TradedEnergy.__struct_fields__):
        assert abs(total(slots, column)) == total(books, column) == expected.get(column, 0)
    for column in ("missed_trades", "compensation"):
        assert total(slots, column) == pytest.approx(expected.get(column, 0))
        assert total(books, column) == pytest.approx(expected.get(column, 0), abs=0.01)
    assert total(books, "supplies") == month.invoice.supplied_cents / 100


def test_an_invoice_has_one_adjustment_with_the_details_behind_it():
    short, spare, _, buyer = (printed(issued(month)) for month in street())
    assert not lacking(
        short,
        f"Trade adjustment {CHARGE_EUR:.2f} Total",
        "Sold in advance 3.000 kWh less: not fed in by your home 2.000 kWh To neighbours, traded 1.000 kWh",
        f"Charge for your home's differences {CHARGE_EUR:.2f} EUR",
        "bears no VAT",
    )
    assert "Agreed but not" not in short
    assert "plus: supplied in place of other sellers 0.500 kWh To neighbours, traded 3.500 kWh" in spare
    assert not lacking(
        buyer,
        "Trade adjustment -0.10 Total",
        "less: not fed in by the sellers 1.500 kWh From neighbours, traded 7.500 kWh",
        "Compensation for other homes' differences -0.10 EUR",
    )


def test_a_new_invoice_names_the_utility_as_the_portal_does():
    month, *_ = street()
    assert not lacking(printed(issued(month)), "From your utility", "To your utility")
    assert not lacking(printed(issued(month, format=8)), "From the grid", "To the grid")


def test_an_invoice_of_format_8_is_drawn_as_it_was_sent():
    short, spare, _, buyer = (printed(issued(month, format=8)) for month in street())
    assert "Trade adjustment" not in short
    assert not lacking(
        short,
        "Agreed but not delivered or used 2.000 kWh avg.",
        "You sold 3.000 kWh, and 1.000 kWh were delivered: your home did not feed in 2.000 kWh.",
        "(of which neighbours covered) 0.500 kWh",
        "bears no VAT",
    )
    assert "3.500 kWh were delivered: you covered 0.500 kWh for neighbours." in spare
    assert not lacking(
        buyer,
        "7.500 kWh were delivered: the sellers did not feed in 1.500 kWh.",
        "Compensation for trades that others missed -0.10",
        "better for you than that",
    )


def test_corrections_and_reissues_add_up_to_the_last_figures(tmp_path):
    first = issued(street()[0], number=1)
    heading = Heading(2, first.issued_on, first.party_id, first.utility, first.customer, first.payment)
    cancelled = make_cancellation(heading, first, [whole_of(first)], is_reissued=True)
    again = make_reissue(heading._replace(number=3), first)
    carried = InvoicedMonth(first).difference_to(street(first_wh=-1_200)[0])
    no_trades = bill_month(TARIFF, billed_day(TARIFF, {}))
    april = issued(no_trades, number=4, first=date(2026, 4, 1), differences=(carried,))
    last = issued(street(first_wh=-2_000)[0], number=5, corrects=1)
    books = exported(tmp_path, first, cancelled, again, april, last)
    assert [float(row["missed_kwh"]) for row in csv.DictReader(books.splitlines())] == [
        2,
        -2,
        2,
        0,
        -0.2,
        -0.8,
    ]
    for column in ("supplies", "missed_trades", "delivered_kwh"):
        assert total(books, column) == total(exported(tmp_path, last), column)


def test_an_invoice_of_an_earlier_release_is_neither_corrected_nor_printed_anew():
    month = street(stand_ins=False)[0]
    old_days = tuple(replace(day, trades=UNSET, peer_to_peer=UNSET) for day in month.days)
    old = InvoicedMonth(issued(month, days=old_days, format=7))
    assert not old.is_changed_by(old.difference_to(month))
    assert list(issued(month, before_days=old_days).changed_days()) == []
    assert "Agreed but not delivered or used 0.13" in printed(old.latest)


def test_an_invoice_names_a_change_of_the_markets_kind():
    month = bill_month(TARIFF, [*billed_day(TARIFF, {NOON: (500,)}, day=1), *bills_of((500,))])
    assert not lacking(printed(issued(month)), "its rebate: 1 March 2026.", "at your tariff: 2 March 2026.")


def test_a_corrected_reading_has_its_direction():
    correction = issued(street(first_wh=300)[0], corrects=9, before_days=street()[0].days)
    assert "0.300 kWh net consumption in place of 1.000 kWh net feed-in" in printed(correction)


ENERGY_WH = st.sampled_from([0, 1, 7, 333, 900, 4_000, -1, -700])


@settings(max_examples=150, deadline=None)
@given(
    st.lists(st.tuples(ENERGY_WH, ENERGY_WH, ENERGY_WH, st.just(0) | ENERGY_WH), min_size=3, max_size=4),
    st.booleans(),
    st.sampled_from([50_000, 130_000, 250_000]),
)
def test_the_figures_lead_from_the_agreed_energy_to_that_on_the_invoice(pairs, stand_ins, price):
    buyers = [(drawn_wh, firm_wh, private_wh) for drawn_wh, _, firm_wh, private_wh in pairs]
    sellers = [(-fed_wh, -firm_wh, -private_wh) for _, fed_wh, firm_wh, private_wh in pairs]
    homes = [*buyers, *sellers]
    for home, bill in zip(homes, bills_of(*homes, stand_ins=stand_ins, price=price), strict=True):
        month = bill_month(TARIFF, [bill])
        metered_wh, agreed_wh = home[0], home[1] + home[2]
        totals = trades_of(month.days)
        own, other = (totals.bought, totals.sold) if agreed_wh > 0 else (totals.sold, totals.bought)
        kept_wh = min(abs(metered_wh), abs(agreed_wh)) if metered_wh * agreed_wh > 0 else 0
        assert month.wrong == ()
        assert other == TradedEnergy()
        assert (own.agreed_wh, own.missed_wh) == (abs(agreed_wh), abs(agreed_wh) - kept_wh)
        assert kept_wh - own.missed_by_partners_wh + own.stood_in_wh == own.delivered_wh
        assert own.delivered_wh == month.days[0].from_neighbours_wh + month.days[0].to_neighbours_wh
        assert own.covered_wh <= own.missed_wh
        assert stand_ins or not (own.covered_wh or own.stood_in_wh)
