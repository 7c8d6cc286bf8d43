"""After a late reading, a home keeps its gain only for the energy that the reading still shows.

At noon, a kWh from the utility costs 24 ct, and feed-in earns 7 ct. A kWh from a neighbour bears a fee of
4.5 ct, so a trade at 13 ct gains its buyer 6.5 ct and its seller 6 ct. Amounts are without VAT.
"""

import csv
from dataclasses import replace
from decimal import Decimal
from fractions import Fraction

import msgspec
import numpy as np
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from msgspec import UNSET

from market.billing.bills.itemised import itemised_bills
from market.billing.invoicing.home_month import bill_month, trades_of
from market.billing.invoicing.off_ledger_days import OUTSIDE, with_other_days
from market.billing.invoicing.slot_table import _month_table
from market.billing.invoicing.trade_figures import TradedEnergy
from market.corrections.amounts import late_readings
from market.corrections.amounts.late_readings import with_readings
from market.tariffs.invoice_lines import COMPENSATION, MISSED_TRADES, NANO_PER_CENT, InvoiceLine
from tests.market.billing.invoicing.late_days import DAY, PEER_TO_PEER, TARIFF, noon_bills, reading


def month_of(*homes, **terms):
    """Return the first home's month; each home is its metered, traded and privately traded Wh at noon."""
    return bill_month(TARIFF, noon_bills(*homes, **terms)[:1])


def corrected(month, noon_wh, **options):
    return with_readings(TARIFF, month, {DAY: reading(noon_wh)}, **options)


def lines_of(month):
    return (*month.invoice.charges, *month.invoice.income)


def cents(month, name=None):
    """Return the exact amount of an invoice's lines, or of those with one name."""
    return sum(line.amount_nano for line in lines_of(month) if name in (None, line.name)) / NANO_PER_CENT


@pytest.mark.parametrize(
    ("billed_wh", "new_wh", "tariff_cents", "kept"),
    [
        (-4_000, 0, 0, 0),
        (-4_000, -1_000, -7, 1 / 4),
        (-4_000, -6_000, -42, 1),
        (-4_000, 2_000, 48, 0),
        (4_000, 0, 0, 0),
        (4_000, 3_000, 72, 3 / 4),
        (4_000, 5_000, 120, 1),
        (4_000, -2_000, -14, 0),
    ],
)
def test_the_rebate_follows_the_part_of_the_energy_that_is_still_shown(billed_wh, new_wh, tariff_cents, kept):
    before = month_of((billed_wh,), (-billed_wh // 2,))
    after = corrected(before, new_wh)
    [day] = after.days
    assert before.rebate_nano > 0
    assert after.rebate_nano == pytest.approx(kept * before.rebate_nano, abs=1)
    assert cents(after) == pytest.approx(tariff_cents - kept * before.rebate_nano / NANO_PER_CENT)
    assert day.from_neighbours_wh + day.to_neighbours_wh == kept * 2_000
    assert day.from_neighbours_wh + day.from_utility_wh == max(new_wh, 0)
    assert day.to_neighbours_wh + day.to_utility_wh == max(-new_wh, 0)
    assert [line for line in lines_of(after) if line.quantity <= 0] == []
    assert abs(after.reconciliation.rounding_nano) <= NANO_PER_CENT


@pytest.mark.parametrize(
    ("billed_wh", "new_wh", "expected_cents"),
    [
        (-4_000, 0, 0),
        (-4_000, -1_000, -13),
        (-4_000, -5_000, -4 * 13 - 7),
        (4_000, 1_000, 13 + 4.5),
        (4_000, -1_000, -7),
    ],
)
def test_a_trade_keeps_its_price_for_the_energy_that_is_still_shown(billed_wh, new_wh, expected_cents):
    before = month_of((billed_wh, billed_wh), (-billed_wh, -billed_wh), **PEER_TO_PEER)
    assert cents(corrected(before, new_wh)) == expected_cents


def test_a_home_that_missed_its_trade_keeps_its_charge():
    before = month_of((-1_000, -3_000), (3_000, 3_000), **PEER_TO_PEER)
    after = corrected(before, 0)
    assert cents(before, MISSED_TRADES) > 0
    assert cents(after) == cents(before, MISSED_TRADES)
    assert trades_of(after.days).sold == TradedEnergy(agreed_wh=3_000, missed_wh=3_000)


def test_compensation_is_taken_back_with_the_gain():
    sellers = [(-1_000, -3_000), (-3_000, -3_000), (-3_000, -3_000)]
    before = month_of((9_000, 9_000), *sellers, **PEER_TO_PEER)
    after = corrected(before, 4_500)
    assert cents(before, COMPENSATION) == -2 * 6.5
    assert cents(after, COMPENSATION) == -6.5
    assert trades_of(after.days).bought == TradedEnergy(
        agreed_wh=9_000, missed_wh=4_500, missed_by_partners_wh=1_000, delivered_wh=3_500
    )


def test_energy_with_which_a_home_stood_in_is_taken_back_too():
    others = [(-1_000, -3_000), (-3_000, -3_000), (9_000, 9_000)]
    after = corrected(month_of((-3_500, -3_000), *others, **PEER_TO_PEER), -1_750)
    assert trades_of(after.days).sold == TradedEnergy(
        agreed_wh=3_000, missed_wh=1_500, stood_in_wh=250, delivered_wh=1_750
    )


def test_rounding_does_not_turn_a_sale_into_a_purchase():
    others = [(-2_000, -3_000), (-3_000, -3_000), (7_000, 7_000)]
    before = month_of((-2_000, -1_000), *others, **PEER_TO_PEER)
    for new_wh in range(-10, 0):
        assert trades_of(corrected(before, new_wh).days).bought == TradedEnergy()


def test_a_price_that_is_worse_than_the_tariff_is_not_refunded():
    before = month_of((2_000, 2_000), (-2_000, -2_000), price=250_000, **PEER_TO_PEER)
    after = corrected(before, 0)
    assert cents(after, MISSED_TRADES) == 2 * (25 + 4.5 - 24)
    assert cents(after) == cents(after, MISSED_TRADES)


@pytest.mark.parametrize(("side", "tariff_cents", "gain_cents"), [(1, 24, 6.5), (-1, -7, 6)])
def test_a_private_trade_is_reversed_at_its_price(side, tariff_cents, gain_cents):
    energy_wh = side * 4_000
    before = month_of((energy_wh, 0, energy_wh), (-energy_wh, 0, -energy_wh), private_price=130_000)
    after = corrected(before, side * 1_000)
    purses_cents = side * 4 * 13
    assert cents(after) + purses_cents == tariff_cents - gain_cents
    assert cents(after, "Private trades reversed") == -side * 3 * 13
    assert after.invoice.private.unused_wh + after.invoice.private.undelivered_wh == 3_000


def test_the_missed_part_of_a_private_trade_is_not_reversed_twice():
    before = month_of((-1_000, 0, -4_000), (4_000, 0, 4_000), private_price=130_000)
    assert cents(corrected(before, 0), "Private trades reversed") == 4 * 13


def test_a_private_sale_at_an_unknown_price_is_taken_back_at_the_feed_in_price():
    before = month_of((-4_000, 0, -4_000), (4_000, 0, 4_000))
    assert cents(corrected(before, 0)) == cents(before) + 4 * 7


def test_the_billed_readings_bring_the_billed_month_back():
    before = month_of((-4_000,), (2_000,))
    assert corrected(before, -4_000) is before


def test_other_slots_and_other_days_keep_their_gain():
    bills = [noon_bills((-4_000,), (2_000,), day=day)[0] for day in (2, 3)]
    before = bill_month(TARIFF, bills)
    after = corrected(before, 0)
    assert after.days[1] == before.days[1]
    assert cents(after) == cents(bill_month(TARIFF, bills[1:]))


def test_a_day_that_the_tariff_has_billed_is_left_alone():
    other = reading(1_000, day=3)
    before = with_other_days(TARIFF, month_of((-4_000,), (2_000,)), [other], [])
    assert with_readings(TARIFF, before, {other.day: reading(5_000, day=3)}) is before


def test_trades_outside_the_contract_stay_on_the_invoice():
    before = month_of((-4_000,), (2_000,))
    outside = InvoiceLine("trades", OUTSIDE, Decimal(0), "", None, 5 * NANO_PER_CENT, 5)
    before = replace(before, invoice=replace(before.invoice, income=(*before.invoice.income, outside)))
    assert cents(corrected(before, 0)) == 5


def test_a_change_of_both_registers_keeps_the_gain():
    before = month_of((-4_000,), (2_000,))
    both = replace(reading(-4_000), two_way_wh=reading(1_000).metered_wh)
    after = with_readings(TARIFF, before, {DAY: both})
    assert cents(after) == pytest.approx(cents(before) + 24 - 7)
    assert after.days[0].two_way_wh == 1_000
    assert corrected(before, 0).days[0].two_way_wh is UNSET
    assert after.days[0].trades is UNSET


@pytest.mark.parametrize(("side", "name"), [(1, "from_other_utilities_wh"), (-1, "to_other_utilities_wh")])
def test_the_energy_of_other_utilities_shrinks_with_the_shared_energy(side, name):
    before = month_of((side * 4_000,), (-side * 2_000,))
    before = replace(before, days=(msgspec.structs.replace(before.days[0], **{name: 800}),))
    assert getattr(corrected(before, side * 1_000).days[0], name) == 200
    assert getattr(corrected(before, 0).days[0], name) is UNSET


@pytest.mark.parametrize(("billed_wh", "added_cents"), [(-4_000, 4 * 7), (4_000, -4 * 24)])
def test_the_rule_of_the_earlier_release_prices_the_difference_by_the_tariff(billed_wh, added_cents):
    before = month_of((billed_wh,), (-billed_wh // 2,))
    after = corrected(before, 0, keeps_gain=True)
    assert cents(after) == pytest.approx(cents(before) + added_cents)
    assert after.rebate_nano == before.rebate_nano
    assert after.days[0].from_neighbours_wh == 0
    assert after.days[0].to_neighbours_wh == 0


def test_the_rule_of_the_earlier_release_keeps_lines_without_an_amount_or_without_energy():
    before = month_of((-1_000, 0, -4_000), (4_000, 0, 4_000), private_price=130_000)
    names = {line.name for line in lines_of(corrected(before, 0, keeps_gain=True))}
    assert names == {line.name for line in lines_of(before)} | {"Energy fed in"}


ENERGY_WH = st.integers(-5_000, 5_000)
SOMETIMES_WH = st.just(0) | ENERGY_WH


@settings(max_examples=150, deadline=None)
@given(
    homes=st.lists(st.tuples(ENERGY_WH, SOMETIMES_WH, SOMETIMES_WH), min_size=2, max_size=6),
    new_wh=SOMETIMES_WH,
    price=st.integers(0, 300_000),
    terms=st.sampled_from([{}, PEER_TO_PEER]),
)
def test_any_late_reading_costs_what_the_contracts_items_say(homes, new_wh, price, terms):
    _, traded_wh, private_wh = np.sum(homes, axis=0).tolist()
    partner = (-traded_wh - private_wh, -traded_wh, -private_wh)
    billed = noon_bills(*homes, partner, price=price, private_price=130_000, **terms)[0]
    after = corrected(bill_month(TARIFF, [billed]), new_wh)

    def at_tariff_nano(energy_wh):
        return energy_wh * (240_000 if energy_wh > 0 else 70_000)

    billed_wh, traded_wh, private_wh = homes[0]
    items = itemised_bills(billed.period, billed.sums, billed.statement.energy(billed.trades))
    charge_nano = int(items.charge_nano.sum())
    paid_nano = billed.bill.amount_nano + traded_wh * price + private_wh * 130_000
    earned_nano = at_tariff_nano(billed_wh) + charge_nano - paid_nano
    trades_nano = earned_nano - int(items.rebate_nano.sum() + items.compensation_nano.sum())
    loss_nano = max(-trades_nano, 0)
    shown = min(max(Fraction(new_wh, billed_wh), 0), 1) if billed_wh else 1
    expected_nano = at_tariff_nano(new_wh) + charge_nano + loss_nano - shown * (earned_nano + loss_nano)
    # The invoice counts whole Wh.
    allowed_nano = 10**6 + abs(trades_nano) / max(abs(int(items.neighbours_wh.sum())), 1)
    invoiced_nano = cents(after) * NANO_PER_CENT + private_wh * 130_000
    assert invoiced_nano == pytest.approx(float(expected_nano), abs=allowed_nano)
    assert [line for line in lines_of(after) if line.quantity < 0] == []

    rows = list(csv.DictReader(_month_table(after, TARIFF).splitlines()))
    in_table = sum(float(row["paid_on_ledger"]) + float(row.get("billed_by_tariff", 0)) for row in rows)
    assert 100 * in_table == pytest.approx(cents(after), abs=0.1)


@pytest.mark.parametrize(("side", "name"), [(1, "from_neighbours_wh"), (-1, "to_neighbours_wh")])
@pytest.mark.parametrize(("new_wh", "shared_wh"), [(500, 500), (3_000, 2_000)])
def test_under_the_earlier_rule_a_day_shows_no_more_shared_energy_than_was_billed_and_metered(
    side, name, new_wh, shared_wh
):
    before = month_of((side * 4_000,), (side * -2_000,))
    [day] = corrected(before, side * new_wh, keeps_gain=True).days
    assert getattr(day, name) == shared_wh


def test_rounding_never_makes_the_energy_that_partners_missed_negative():
    """Of 1 Wh that was kept and 1 Wh of standing in, 40 % round to nothing. Of their sum, 1 Wh remains."""
    traded_wh = np.array([[1], [0], [0], [0], [1], [2]])
    *_, by_partners_wh, stood_in_wh, _ = late_readings._traded_part_wh(traded_wh, np.array([0.4]))
    assert by_partners_wh.tolist() == [0]
    assert stood_in_wh.tolist() == [1]
