"""Whatever homes trade, use and deliver, the ledger's amounts lead to the invoice's total."""

import csv
from datetime import date
from decimal import Decimal

import numpy as np
import pytest
from msgspec import UNSET
from msgspec.structs import replace

from chaincode.api import Int64Array
from chaincode.metering.billing import costs_of, sums_of
from chaincode.metering.records import HomeBill, JointSums, Period, PeriodRef, Quality, Trades
from market.billing.bills.billed import BilledPeriod
from market.billing.bills.key import SharingKey, make_period
from market.billing.bills.settlement import make_statements
from market.billing.invoicing.home_month import bill_month
from market.billing.invoicing.neighbour_energy import NeighbourEnergy, VatRates
from market.billing.invoicing.slot_table import _month_table
from market.corrections.amounts.corrected_prices import CorrectedPrices
from market.storage.countries import ON_DEMAND_TARIFF
from market.tariffs.files import read_tariff
from market.tariffs.invoice_lines import NANO_PER_CENT
from tests.market.billing import metered_day
from tests.market.billing.hamlet import FIRST, write_terms
from tests.market.billing.metered_day import EVENING, NOON, billed_day
from tests.market.billing.samples import write_tariff

HOMES = [f"community.h{number}" for number in range(5)]
SLOTS = 3 * 96


def bill_at_random(tariff, seed):
    """Bill three days of homes that trade at any price, firm and in private, and often do otherwise."""
    generator = np.random.default_rng(seed)
    key = SharingKey(inside_cents_per_kwh=Decimal(int(generator.integers(8, 28))))
    terms = make_period(tariff, key, first=FIRST, days=3, slot_s=900, organisation="community")
    known = {name: getattr(terms, name) for name in terms.__struct_fields__ if name != "gain_cap"}
    period = Period(organisation="community", utility="community.grid", **known)
    metered = generator.integers(-800, 800, size=(len(HOMES), SLOTS))
    firm, private = generator.integers(-400, 400, size=(2, len(HOMES), SLOTS))
    firm[:, generator.random(SLOTS) < 0.5] = 0
    private[:, generator.random(SLOTS) < 0.8] = 0
    for traded in (firm, private):
        traded[0] = -traded[1:].sum(axis=0)
    paid = firm * generator.integers(0, 500_000, size=SLOTS)
    ref = PeriodRef(organisation="community", slot_start_s=period.slot_start_s)
    statements = make_statements(ref, HOMES, metered, private_wh=private)
    trades = [
        Trades(energy_wh=Int64Array(energy.tolist()), paid_nano=Int64Array(money.tolist()))
        for energy, money in zip(firm, paid, strict=True)
    ]
    energy = [each.energy(traded) for each, traded in zip(statements, trades, strict=True)]
    sums = sums_of(period, energy)
    for statement, traded, home in zip(statements, trades, energy, strict=True):
        bill = HomeBill(
            party_id=statement.party_id,
            utility=period.utility,
            slot_start_s=period.slot_start_s,
            end_s=period.end_s,
            version=1,
            sums=1,
            quality=Quality.STATED,
            digest=statement.digest,
            official_digest=None,
            amount_nano=sum(costs_of(period, sums, home)),
        )
        yield BilledPeriod(statement, period, sums, traded, bill)


@pytest.mark.parametrize("seed", range(5))
def test_the_invoice_is_the_ledgers_amount_with_vat_and_charges_to_the_cent(tmp_path, seed):
    tariff = write_terms(tmp_path)
    for billed in bill_at_random(tariff, seed):
        month = bill_month(tariff, [billed])
        assert month.wrong == ()
        assert abs(month.reconciliation.rounding_nano) <= 1.5 * NANO_PER_CENT
        lines = (*month.invoice.charges, *month.invoice.income)
        energy_nano = sum(line.amount_nano for line in lines if line.part != "fixed")
        found = month.reconciliation
        assert energy_nano == found.ledger_nano + found.on_trades_nano
        assert month.delivered.unkept_nano >= 0


@pytest.fixture
def tariff(tmp_path):
    """The utility sells a kWh for 30 cents, and buys it for 8. A neighbour's earns 18, and costs 20."""
    return read_tariff(write_tariff(tmp_path))


def test_energy_that_is_bought_at_noon_and_sold_in_the_evening_is_not_netted(tariff):
    home, _ = billed_day(tariff, {NOON: (300,), EVENING: (-200,)}, {NOON: (-300,), EVENING: (200,)})
    month = bill_month(tariff, [home])
    [day] = month.days
    assert (day.from_neighbours_wh, day.to_neighbours_wh) == (300, 200)

    energy = NeighbourEnergy.of(month.delivered, tariff.prices(month.delivered.starts_s), VatRates(0, 0))
    assert (energy.bought.energy_wh, energy.sold.energy_wh) == (300, 200)

    rows = list(csv.DictReader(_month_table(month, tariff).splitlines()))
    assert float(rows[NOON]["to_neighbours_kwh"]) == 0
    assert float(rows[EVENING]["from_neighbours_kwh"]) == 0


def test_energy_from_and_to_other_utilities_homes_is_not_netted(tariff):
    [home] = billed_day(tariff, {NOON: (300,), EVENING: (-200,)})
    joint_wh = [{NOON: 300, EVENING: -200}.get(hour, 0) for hour in range(24)]
    joint = JointSums(
        energy_wh=Int64Array(joint_wh), rebate_nano=Int64Array(abs(wh) * 1_000 for wh in joint_wh)
    )
    billed = metered_day.billed(home.period, replace(home.sums, joint=joint), home.statement, home.trades)
    [day] = bill_month(tariff, [billed]).days
    assert (day.from_other_utilities_wh, day.to_other_utilities_wh) == (300, 200)


def test_under_rules_1_a_home_that_shares_its_surplus_pays_no_charges_on_trades(tariff):
    seller, _ = billed_day(tariff, {NOON: (-1_000,)}, {NOON: (1_000,)}, by_meter=UNSET)
    assert bill_month(tariff, [seller]).reconciliation.on_trades_nano == 0


@pytest.mark.parametrize(("metered_wh", "unkept_wh"), [(-300, 700), (500, 1_000)])
def test_under_rules_1_the_unkept_part_of_a_sale_is_at_most_the_whole_sale(tariff, metered_wh, unkept_wh):
    [seller] = billed_day(tariff, {NOON: (metered_wh, -1_000)}, price=900_000, by_meter=UNSET)
    assert bill_month(tariff, [seller]).delivered.unkept_wh == unkept_wh


def test_shared_energy_earns_no_less_than_a_corrected_feed_in_price(tariff, tmp_path):
    seller, _ = billed_day(tariff, {NOON: (-1_000,)}, {NOON: (1_000,)})
    file = write_tariff(tmp_path)
    file.write_text(file.read_text().replace("{cents_per_kwh: 8}", "{cents_per_kwh: 25}"))
    right = read_tariff(file)
    month = CorrectedPrices(tariff, []).apply(right, bill_month(tariff, [seller]), [seller], (tariff, right))
    assert month.invoice.income_cents == -25
    assert month.days[0].rebate_nano == 0


@pytest.mark.parametrize(("key", "cents"), [({}, 21), ({"inside_cents_per_kwh": Decimal(15)}, 15)])
def test_the_example_keys_18_cents_give_way_to_the_real_key(tmp_path, key, cents):
    text = ON_DEMAND_TARIFF.substitute(time_zone="Europe/Zurich", valid_from="2026-01-01")
    (tmp_path / "example.yaml").write_text(text)
    (tmp_path / "real.yaml").write_text(text.replace(": 28}", ": 32}").replace(": 8}", ": 10}"))
    example, real = (read_tariff(tmp_path / name) for name in ("example.yaml", "real.yaml"))
    corrected = CorrectedPrices(example, [], {date(2026, 3, 2): SharingKey(**key)})
    homes = billed_day(example, {NOON: (-1_000,)}, {NOON: (1_000,)})
    months = [corrected.apply(real, bill_month(example, [home]), [home], (example, real)) for home in homes]
    assert [month.invoice.total_cents for month in months] == [-cents, cents]
