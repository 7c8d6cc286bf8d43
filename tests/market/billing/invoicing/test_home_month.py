"""Whatever homes trade, use and deliver, the ledger's amounts lead to the invoice's total."""

from decimal import Decimal

import numpy as np
import pytest

from chaincode.api import Int64Array
from chaincode.metering.billing import costs_of, sums_of
from chaincode.metering.records import HomeBill, Period, PeriodRef, Quality, Trades
from market.billing.bills.billed import BilledPeriod
from market.billing.bills.key import SharingKey, make_period
from market.billing.bills.settlement import make_statements
from market.billing.invoicing.home_month import bill_month
from market.tariffs.invoice_lines import NANO_PER_CENT
from tests.market.billing.hamlet import FIRST, write_terms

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
