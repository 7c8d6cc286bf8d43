"""Whatever was traded, an invoice has the energy, fees, VAT and peaks that the meter has counted."""

from decimal import Decimal

import numpy as np
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from market.billing.invoicing.home_month import bill_month
from market.simulation.replay.town import EXAMPLE_TARIFF
from market.tariffs.files import read_tariff
from market.tariffs.invoice_lines import Delivered, make_invoice
from tests.market.billing.metered_day import EVENING, NOON, billed_day

UNDELIVERED = "Agreed but not delivered or used"
PEAK = "peak:\n  - {name: Capacity, per_kw_month: 3.37, energy_from: utility}\n"


@pytest.fixture(scope="module")
def tariff(tmp_path_factory):
    file = tmp_path_factory.mktemp("tariff") / "tariff.yaml"
    file.write_text(EXAMPLE_TARIFF.read_text() + PEAK)
    return read_tariff(file)


def months(tariff, *homes, **changes):
    return [bill_month(tariff, [each]) for each in billed_day(tariff, *homes, **changes)]


def alone(tariff, month):
    return make_invoice(
        tariff, Delivered.alone(month.delivered.slot_start_s, 3_600, month.delivered.metered_wh)
    )


def lines(month):
    return [
        (each.name, each.quantity, each.cents) for each in (*month.invoice.charges, *month.invoice.income)
    ]


def test_meters_that_show_zero_have_no_energy_and_no_vat(tariff):
    seller, buyer = months(tariff, {NOON: (0, -10_000)}, {NOON: (0, 10_000)}, price=130_000)
    assert lines(seller) == [(UNDELIVERED, 0, 65)]  # 24 cents less the fee of 4.5 and the 13 that it earned
    assert lines(buyer) == [(UNDELIVERED, 0, 60)]  # 13 cents less the feed-in price of 7
    assert seller.invoice.total_cents == 65
    assert buyer.invoice.total_cents == 60


def test_a_sale_that_a_neighbour_delivers_earns_nothing(tariff):
    seller, buyer, _ = months(
        tariff, {EVENING: (0, -10_000)}, {EVENING: (10_000, 10_000)}, {EVENING: (-10_000,)}
    )
    assert lines(seller) == []
    assert lines(buyer) == [("Energy from neighbours", 10, 250), ("Grid usage", 10, 45)]


def test_trades_on_paper_lower_no_peak(tariff):
    for month in months(
        tariff, {8: (6_000, 3_000), 15: (0, -3_000)}, {8: (0, -3_000), 15: (6_000, 3_000)}, price=150_000
    ):
        assert month.invoice.charges == alone(tariff, month).charges
        assert month.invoice.total_cents > alone(tariff, month).total_cents


def test_a_day_that_was_opened_under_rules_1_keeps_its_invoice(tariff):
    seller, _ = months(tariff, {NOON: (0, -10_000)}, {NOON: (10_000, 10_000)}, price=130_000, by_meter=False)
    assert [line[1:] for line in lines(seller) if line[0].startswith("Energy")] == [(10, 240), (10, -130)]


def test_the_month_of_the_change_bills_each_day_by_its_own_rules(tariff):
    homes = {NOON: (0, -10_000)}, {NOON: (10_000, 10_000)}
    days = [billed_day(tariff, *homes, price=130_000, day=day, by_meter=day > 2) for day in (2, 3)]
    for both in zip(*days, strict=True):
        month, apart = bill_month(tariff, both), [bill_month(tariff, [each]) for each in both]
        assert month.wrong == ()
        assert month.invoice.total_cents == sum(each.invoice.total_cents for each in apart)


ENERGY = st.sampled_from([0, 0, 1, 7, 900, 4_000]).flatmap(lambda wh: st.sampled_from([wh, -wh]))
HOUR = st.tuples(st.tuples(ENERGY, ENERGY, ENERGY), ENERGY, ENERGY)


@settings(max_examples=60, deadline=None)
@given(
    st.dictionaries(st.sampled_from([2, NOON, EVENING]), HOUR), st.integers(-100_000, 600_000), st.booleans()
)
def test_an_invoice_has_what_the_meter_has_counted(tariff, hours, price, shares):
    """The first two homes trade firmly and in private; the third only shares."""
    homes = [
        {
            hour: (meters[at], sign * traded, sign * private)
            for hour, (meters, traded, private) in hours.items()
        }
        for at, sign in enumerate((1, -1, 0))
    ]
    found = months(tariff, *homes, price=price, **{} if shares else {"sharing": None})
    for month in found:
        invoice, delivered = month.invoice, month.delivered
        drawn_wh, given_wh = np.maximum(delivered.metered_wh, 0), np.maximum(-delivered.metered_wh, 0)
        assert (delivered.from_utility_wh + np.maximum(delivered.neighbours_wh, 0) == drawn_wh).all()
        assert (delivered.fed_in_wh + np.maximum(-delivered.neighbours_wh, 0) == given_wh).all()
        assert sum(line.quantity for line in invoice.charges if line.part == "energy") * 1_000 == int(
            drawn_wh.sum()
        )
        assert sum(line.quantity for line in invoice.income) * 1_000 == int(given_wh.sum())
        assert all(line.quantity <= Decimal(int(drawn_wh.sum())) / 1_000 for line in invoice.charges)
        assert all(line.cents >= 0 for line in invoice.income if line.name == UNDELIVERED)
        assert month.wrong == ()
    assert np.abs(sum(month.delivered.neighbours_wh for month in found)).max() <= len(found)
    exact = [
        sum(line.amount_nano for line in each)
        for one in (found[2].invoice, alone(tariff, found[2]))
        for each in (one.charges, one.income)
    ]
    assert exact[0] <= exact[2]
    assert exact[1] <= exact[3]
