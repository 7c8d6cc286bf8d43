"""An amount has one value on every page, and rounded figures add up to their total."""

from decimal import Decimal
from types import SimpleNamespace

import pytest
from flask import render_template_string
from hypothesis import example, given
from hypothesis import strategies as st

from market.billing.pdf.invoice_trades import printed_income
from market.portal.formats import as_shown
from market.portal.gain import Gain
from market.portal.money.bill_rows import bill_rows, rounded_as_on_invoice
from market.portal.money.home_bills import BillLine, TradeKind
from market.portal.tour.picture import Neighbourhood, SimulatedHome
from market.portal.trading.trade_lines import Outcome, TradeLine
from market.tariffs.invoice_lines import (
    COMPENSATION,
    MISSED_TRADES,
    TO_NEIGHBOURS,
    InvoiceLine,
    invoice_of,
    with_producer_vat,
    with_rounded_adjustment,
)
from tests.market.billing.papers import issued_for
from tests.market.portal.walks import text_of

CENT_NANO = 10**7


@pytest.mark.parametrize(
    ("tenths", "cents"), [((103, 203, 14), [11, 20, 1]), ((107, 208, 16), [10, 21, 2])], ids=["down", "up"]
)
def test_the_trade_adjustment_keeps_its_own_rounding_and_the_other_lines_make_up_the_total(
    app, tenths, cents
):
    ways = ((TradeKind.AGREED, 1_000), (TradeKind.UTILITY, 1_000), (TradeKind.CHARGED, 0))
    lines = [
        BillLine(way=way, energy_wh=energy_wh, amount_nano=amount * CENT_NANO // 10)
        for (way, energy_wh), amount in zip(ways, tenths, strict=True)
    ]
    bill = SimpleNamespace(lines=lines, services_nano=0, on_invoice=None)
    with app.test_request_context():
        rows = bill_rows(bill, SimpleNamespace(bought=0, supplied=0))
    assert [row.amount_nano for row in rows] == [each * CENT_NANO for each in cents]


@given(st.tuples(*[st.integers(1, 300 * CENT_NANO)] * 5))
@example((11_000_000, 1_145_000_000, 24_900_000, 1, 1))
def test_a_day_and_the_invoice_of_only_that_day_give_each_line_of_income_one_value(amounts_nano):
    sold, fed_in, charge, compensation, bought = amounts_nano
    income = {TO_NEIGHBOURS: -sold, "Fed in": -fed_in, MISSED_TRADES: charge, COMPENSATION: -compensation}
    lines = [InvoiceLine("income", name, Decimal(1), "kWh", None, nano) for name, nano in income.items()]
    tariff = SimpleNamespace(currency="EUR", vat_percent=Decimal(20))
    invoice = with_rounded_adjustment(invoice_of(tariff, [], lines))
    invoiced = [line.cents * CENT_NANO for line in invoice.income]
    assert sum(invoiced) == invoice.income_cents * CENT_NANO

    total_nano = bought + sum(income.values())
    parts = [(-sold, True), (bought, False), (-fed_in, True)]
    shown = rounded_as_on_invoice(parts, charge - compensation, total_nano)
    assert [shown[0], shown[2], as_shown(charge - compensation)] == [*invoiced[:2], sum(invoiced[2:])]
    assert sum(shown) + as_shown(charge - compensation) == as_shown(total_nano)


def test_a_producer_who_owes_vat_gets_the_days_adjustment_and_keeps_the_vat_and_the_total():
    # The lines are -114.55 and 2.49 cents, and their sum is billed as -112.
    income = [
        InvoiceLine("income", "Fed in", Decimal(1), "kWh", None, -1_145_500_000),
        InvoiceLine("trades", MISSED_TRADES, Decimal(0), "", None, 24_900_000),
    ]
    before = with_producer_vat(
        invoice_of(SimpleNamespace(currency="EUR", vat_percent=Decimal(20)), [], income)
    )
    assert [line.cents for line in before.income] == [-115, 3]
    invoice = with_rounded_adjustment(before)
    printed = [(line.name, line.cents) for line in printed_income(issued_for(invoice, format=11))]
    assert printed == [("Fed in", -115), ("Trade adjustment", 2), ("Rounding", 1)]
    assert as_shown(24_900_000) == 2 * CENT_NANO
    assert (invoice.income_vat_cents, invoice.total_cents) == (-23, -135)


def test_a_gain_with_steered_devices_also_has_the_saving_that_the_invoice_states(app):
    gain = Gain(total_nano=47 * CENT_NANO, devices_nano=-2 * CENT_NANO, devices_vat_nano=-4 * CENT_NANO)
    figures = SimpleNamespace(on_invoice=None, rebate_nano=0, services_nano=0)
    template = '{% from "amounts.html" import cost %}{{ cost(figures, 0, gain) }}'
    with app.test_request_context():
        html = render_template_string(template, figures=figures, gain=gain)
    text = " ".join(text_of(SimpleNamespace(text=html)).split())
    assert "€0.47 better off than without the community" in text
    assert "counts €0.06 that your devices cost you" in text
    assert "with your tariff alone: €0.53 better off" in text


def test_the_gain_by_everything_else_is_explained_in_full(app):
    cents = {"total_nano": 100, "trading_nano": 54, "devices_nano": 28, "earned_nano": 12}
    gain = Gain(**{name: each * CENT_NANO for name, each in cents.items()})
    template = '{% from "amounts.html" import other_gains %}{{ other_gains(gain, none) }}'
    with app.test_request_context():
        text = " ".join(text_of(SimpleNamespace(text=render_template_string(template, gain=gain))).split())
    assert text == (
        "By everything else: €0.46 better off Your devices €0.28 better off "
        "Services to the grid, before VAT €0.12 better off Sharing with neighbours, and VAT €0.06 better off"
    )


def test_the_homes_of_the_demos_picture_add_up_to_the_shared_power_and_the_grids():
    fields = {"utility": "town", "home": "a", "account": "", "has_panels": False, "battery_percent": None}
    homes = [SimulatedHome(net_w=net_w, **fields) for net_w in (1_760, 1_760, 1_760, 1_760, 1_760, -430)]
    shown = Neighbourhood(homes=homes, shared_w=430, grid_w=8_370).rounded()
    assert [home.net_w for home in shown.homes] == [1_800, 1_800, 1_800, 1_700, 1_700, -400]
    assert (shown.shared_w, shown.grid_w) == (400, 8_400)


def test_a_request_that_is_billed_with_more_energy_names_that_energy_and_its_price():
    line = TradeLine(0, "request", (), energy_wh=880, agreed_nano=880 * 225_000)
    # 0.88 kWh at 22.5 ct and 0.22 kWh at 15 ct are 1.10 kWh at 21 ct.
    assert line._replace(outcome=Outcome(1_100, 1_100 * 210_000, 0)).stood_in == (220, 150_000)
    assert line._replace(outcome=Outcome(440, 440 * 225_000, 0)).stood_in is None
