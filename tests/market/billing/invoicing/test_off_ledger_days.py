"""Days off the ledger stand on the month's invoice; money of days that are not the home's goes back."""

import csv
import io
from datetime import date
from decimal import Decimal

import numpy as np
import pytest
from msgspec.structs import replace

from market.billing.invoicing.issuer import Issuer
from market.billing.invoicing.months import MOVE_WAITS, Month
from market.billing.invoicing.off_ledger_days import OUTSIDE, TariffDay
from market.billing.invoicing.slot_table import slots_table
from market.tariffs.files import read_tariff
from market.tariffs.invoice_lines import NANO_PER_CENT, to_cents
from tests.market.billing.hamlet import CUSTOMERS, FIRST, HOMES, TODAY, Hamlet

LAST = date(2026, 2, 4)
EVENING, PAID_NANO = 19, 400_000_000


@pytest.fixture
def hamlet(tmp_path):
    """Four days; on the third ann has bought 1 kWh from sun."""
    return Hamlet(tmp_path, days=4, trades=[(2, EVENING, 1_000, PAID_NANO)])


async def anns_month(hamlet, *, until=LAST, iban=CUSTOMERS.homes["ann"].iban, home="ann", issued=(), **known):
    customer = replace(CUSTOMERS.homes[home], until=until, iban=iban, mandate=None)
    issuer = Issuer(
        replace(CUSTOMERS, homes={home: customer}),
        issued=issued,
        accounts=await hamlet.accounts(),
        today=TODAY,
    )
    return issuer.add(Month(FIRST, hamlet.tariff, await hamlet.billed(), **known))


async def test_a_day_by_the_tariff_is_not_named_as_one_that_lacks_a_bill(hamlet):
    await hamlet.settle({0, 1, 3})
    await hamlet.settle({2}, [HOMES[0], HOMES[2]])
    day, nothing = hamlet.days[2], np.zeros(24, dtype=np.int64)
    closed = {
        "bob": {
            day: TariffDay(day, range(hamlet.start_s(day), hamlet.start_s(LAST), 3_600), nothing, nothing)
        }
    }
    assert list((await anns_month(hamlet, home="bob")).imbalances) == [day]
    assert (await anns_month(hamlet, home="bob", by_tariff=closed)).imbalances == {}


async def test_a_day_by_the_tariff_counts_for_energy_peak_and_fixed_charges_and_returns_its_trade(
    hamlet, tmp_path
):
    [file] = tmp_path.glob("*.yaml")
    file.write_text(file.read_text() + "peak:\n  - {name: Peak, per_kw_month: 2}\n")
    hamlet.tariff = read_tariff(file)
    await hamlet.settle({0, 1, 3})
    day, metered_wh, paid_nano = hamlet.days[2], np.zeros(24, dtype=np.int64), np.zeros(24, dtype=np.int64)
    metered_wh[[12, EVENING]], paid_nano[EVENING] = (-1_000, 5_000), PAID_NANO
    slots = range(hamlet.start_s(day), hamlet.start_s(LAST), 3_600)
    [without] = (await anns_month(hamlet, left_out={day})).new
    [new] = (
        await anns_month(hamlet, by_tariff={"ann": {day: TariffDay(day, slots, metered_wh, paid_nano)}})
    ).new
    issued, prices = new.issued, hamlet.tariff.prices(slots)
    cost_nano = 5_000 * int(prices.utility[EVENING]) - 1_000 * int(prices.feed_in[12])
    lines = {line.part: line for line in issued.invoice.charges}
    assert (lines["peak"].quantity, lines["fixed"].amount_nano) == (5, 2_400_000_000 * 4 // 28)
    assert (issued.tariff_days, issued.left_out, issued.rebate_nano) == (
        [day],
        [],
        without.issued.rebate_nano,
    )
    found = issued.reconciliation
    assert (found.by_tariff_nano, found.returned_nano) == (cost_nano, -PAID_NANO)
    assert abs(found.rounding_nano) < 2 * NANO_PER_CENT
    assert issued.payment.ledger_nano == -(await hamlet.accounts())[HOMES[0]].balance_nano
    rows = list(csv.DictReader(io.StringIO(slots_table(new, hamlet.tariff).decode())))
    assert [row["slot_start"] for row in rows] == sorted({row["slot_start"] for row in rows})
    assert (len(rows), rows[48 + EVENING]["metered_kwh"]) == (96, "5.0")
    assert sum(Decimal(row["billed_by_tariff"]) for row in rows) * 10**9 == cost_nano


async def test_a_shortened_month_is_paid_back_even_if_the_ledger_keeps_its_bills(hamlet):
    await hamlet.settle()
    [first] = (await anns_month(hamlet)).new
    shorter = {"until": date(2026, 1, 31), "issued": [first.issued]}
    waiting = await anns_month(hamlet, due=hamlet.days, **shorter)
    assert list(map(str, waiting.wrong["ann"])) == [f"2026-02-01 to 2026-02-04: {MOVE_WAITS}"]
    [correction] = (await anns_month(hamlet, **shorter)).new
    paid = correction.issued.payment
    assert (paid.due_cents, paid.ledger_nano) == (-first.issued.payment.due_cents, 0)


async def test_what_a_trade_costs_on_a_day_that_the_home_has_lost_stays_on_its_invoice(hamlet):
    hamlet.metered_wh[0] = 0
    await hamlet.settle()
    owed_nano = -(await hamlet.accounts())[HOMES[0]].balance_nano
    [new] = (await anns_month(hamlet, until=date(2026, 1, 31))).new
    invoice = new.issued.invoice
    assert invoice.charges == ()
    assert [line.name for line in invoice.income] == [OUTSIDE]
    assert invoice.total_cents == to_cents(owed_nano)
    assert new.issued.payment.ledger_nano == owed_nano
    assert owed_nano > 0


async def test_a_home_that_has_left_gets_its_earnings_once_it_names_a_bank(tmp_path):
    hamlet = Hamlet(tmp_path, days=4)
    hamlet.metered_wh[2] -= 1_000
    await hamlet.settle()
    [first] = (each.issued for each in (await anns_month(hamlet, home="sun", iban="")).new)
    assert (first.payment.due_cents, first.payment.credit_cents) == (0, -first.invoice.total_cents)
    assert not (await anns_month(hamlet, home="sun", iban="", issued=[first])).new
    [rest] = (each.issued for each in (await anns_month(hamlet, home="sun", issued=[first])).new)
    assert (rest.asked_cents, rest.payment.due_cents) == (0, first.invoice.total_cents)
    assert not (await anns_month(hamlet, home="sun", issued=[first, rest])).new
