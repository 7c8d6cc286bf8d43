"""A month's invoices agree with the ledger to the cent, and corrections ask for the difference alone."""

from datetime import date
from decimal import Decimal

import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace

from market.billing.invoicing.payment import split_payment
from market.billing.pdf.invoice_pdf import draw_invoice
from market.tariffs.invoice_lines import NANO_PER_CENT
from tests.market.billing.hamlet import CUSTOMERS, DAYS, HOMES, Hamlet
from tests.market.billing.invoicing.support import EURO, account
from tests.market.billing.papers import pages_of

NOON, EVENING = 11, 19


def in_english(problems):
    return {key: list(map(str, texts)) for key, texts in problems.items()}


@pytest.fixture
async def hamlet(tmp_path):
    it = Hamlet(tmp_path)
    await it.settle()
    return it


async def test_the_ledgers_bills_vat_and_fixed_charges_make_the_total(tmp_path):
    """Ann buys 1 kWh a day: at noon sun delivers it, in the evening it does not."""
    trades = [(day, (NOON, EVENING)[day % 2], 1_000, 250_000 * 1_000) for day in range(DAYS)]
    hamlet = Hamlet(tmp_path, trades=trades)
    await hamlet.settle()
    made = await hamlet.month()
    assert (made.wrong, made.imbalances) == ({}, {})
    for each in made.new:
        found = each.issued.reconciliation
        billed_nano = sum(day.ledger_nano for day in each.issued.days)
        assert found.ledger_nano == billed_nano
        told_nano = billed_nano + found.on_trades_nano + found.fixed_nano + found.vat_nano
        assert abs(each.issued.invoice.total_cents * NANO_PER_CENT - told_nano) < 1.5 * NANO_PER_CENT
    assert made.new[0].issued.reconciliation.trades_nano == DAYS * EURO // 4


async def test_what_neighbours_buy_from_each_other_they_also_sell(hamlet):
    balance = (await hamlet.month()).balance
    assert abs(balance.bought_wh - balance.sold_wh) <= DAYS * len(HOMES)
    net_wh = balance.from_utility_wh - balance.to_utility_wh
    assert abs(net_wh - hamlet.metered_wh.sum()) <= DAYS * len(HOMES)


async def test_a_trade_that_is_not_kept_has_its_own_line(tmp_path):
    """Sun sells 4 kWh in the evening for 10 cents each, and delivers nothing: it pays what ann has lost."""
    hamlet = Hamlet(tmp_path, trades=[(3, EVENING, 4_000, 4 * EURO // 10)])
    hamlet.metered_wh[0, 3, EVENING] = 4_000
    await hamlet.settle()
    sun = (await hamlet.month()).new[2].issued
    [line] = [line for line in sun.invoice.income if line.name == "Agreed but not delivered or used"]
    prices = hamlet.tariff.prices([hamlet.start_s(hamlet.days[3]) + EVENING * 3_600])
    lost_nano = 4_000 * int(prices.utility[0] - prices.neighbours[0] - 100_000)
    assert (line.quantity, line.amount_nano) == (0, lost_nano)
    assert sun.reconciliation.trades_nano == -4 * EURO // 10 < 0 < lost_nano


async def test_an_invoice_leads_with_the_energy_from_neighbours_and_the_saving(tmp_path):
    """Ann buys 1 kWh each noon for 10 cents, and shares besides."""
    hamlet = Hamlet(tmp_path, trades=[(day, NOON, 1_000, EURO // 10) for day in range(DAYS)])
    await hamlet.settle()
    ann, _, sun = (each.issued for each in (await hamlet.month()).new)
    for issued, flow in ((ann, ann.neighbours.bought), (sun, sun.neighbours.sold)):
        saved_cents = issued.alone_cents - issued.invoice.total_cents
        by_prices_nano = abs(flow.tariff_nano - flow.amount_nano) - issued.neighbours.adjustment_nano
        assert saved_cents > 100
        assert by_prices_nano / NANO_PER_CENT == pytest.approx(saved_cents, abs=2)
    bought_kwh = sum(day.from_neighbours_wh for day in ann.days) / 1_000
    saved_eur = (ann.alone_cents - ann.invoice.total_cents) / 100
    first_page = pages_of(draw_invoice(ann, "ann-1.csv"))[0]
    assert f"{bought_kwh:.2f} kWh from neighbours at" in first_page
    assert f"You are {saved_eur:.2f} EUR better off than with your tariff alone." in first_page


async def test_a_missing_day_is_named_and_holds_up_no_other_home(tmp_path):
    hamlet = Hamlet(tmp_path)
    await hamlet.settle(set(range(DAYS)) - {4, 5})
    await hamlet.settle({4, 5}, [HOMES[0], HOMES[2]])
    made = await hamlet.month()
    assert [each.issued.home for each in made.new] == ["ann", "sun"]
    assert in_english(made.wrong) == {
        "bob": ["2026-02-05 to 2026-02-06: the ledger has no bill; settle these readings first"]
    }
    assert in_english(made.imbalances) == {
        date(2026, 2, day): ["no bill of bob: bring the readings, and settle again"] for day in (5, 6)
    }


async def test_a_home_that_moves_out_pays_until_its_last_day(hamlet):
    homes = CUSTOMERS.homes | {"ann": replace(CUSTOMERS.homes["ann"], until=date(2026, 2, 14))}
    ann = (await hamlet.month(customers=replace(CUSTOMERS, homes=homes))).new[0].issued
    assert (ann.last, len(ann.days)) == (date(2026, 2, 14), 14)
    assert ann.reconciliation.fixed_nano == 1.20 * EURO


async def test_a_statement_that_the_ledger_has_not_billed_makes_no_invoice(hamlet):
    hamlet.statements[7] = [replace(hamlet.statements[7][0], salt="ab" * 16), *hamlet.statements[7][1:]]
    made = await hamlet.month()
    [sentence] = map(str, made.wrong["ann"])
    assert sentence.startswith("2026-02-08: the ledger's bill is for other readings")
    assert list(made.imbalances) == [date(2026, 2, 8)]


async def test_another_tariff_than_the_ledgers_is_named_with_its_days(hamlet):
    charges = (replace(hamlet.tariff.charges[0], cents_per_kwh=Decimal(31)), *hamlet.tariff.charges[1:])
    made = await hamlet.month(tariff=replace(hamlet.tariff, charges=charges))
    assert (made.new, len(made.wrong["ann"])) == ([], DAYS)
    assert "2026-02-01: the ledger has other prices than the tariff Smalltown" in str(made.wrong["ann"][0])


async def test_a_correction_gets_the_next_number_and_asks_for_the_difference(hamlet):
    first = [each.issued for each in (await hamlet.month()).new]
    assert (await hamlet.month(first)).new == []
    hamlet.metered_wh[0, 3, 20] += 1_000
    await hamlet.settle([3])
    [corrected] = [each.issued for each in (await hamlet.month(first)).new]
    assert (corrected.number, corrected.corrects, corrected.version) == (4, 1, 2)
    assert [after.day for _, after in corrected.changed_days()] == [date(2026, 2, 4)]
    assert corrected.invoice.total_cents - first[0].invoice.total_cents == 36
    assert corrected.payment.due_cents == 36
    assert corrected.payment.ledger_nano == pytest.approx(0.30 * EURO, abs=1_000)
    assert (await hamlet.month([*first, corrected])).new == []


@pytest.mark.parametrize(
    ("billed", "balance", "carried", "ledger"),
    [
        (20, -20, 0, 20),  # the ledger moved credit
        (20, 30, 0, 20),  # it moved the home's deposit, which is made up for
        (20, -50, 0, 20),  # 30 of another invoice are still open, and are not collected again
        (-20, 20, 0, -20),  # the home earned 20, and gets them
        (-20, 50, 0, -20),  # its deposit stays
        (-20, 5, -15, -5),  # it has spent 15 since
        (-20, -10, -16, 0),  # an older debt is still open; a credit note collects nothing
    ],
)
def test_the_ledger_counts_its_part_and_no_money_that_was_spent(billed, balance, carried, ledger):
    """The total has 4 euros of VAT and fixed charges more than the ledger."""
    paid = split_payment(100 * (billed + 4), billed * EURO, account(balance * EURO))
    assert (paid.carried_cents, paid.ledger_nano) == (100 * carried, ledger * EURO)
    assert paid.due_cents == 100 * (billed + 4 - carried)


AMOUNTS = st.integers(-3_000, 3_000).map(lambda cents: cents * NANO_PER_CENT)
LOCKED = st.integers(0, 500).map(lambda cents: cents * NANO_PER_CENT)


@given(
    st.lists(st.tuples(AMOUNTS, AMOUNTS, LOCKED, st.booleans()), min_size=1, max_size=6),
    st.integers(0, 5 * EURO),
)
def test_in_the_end_each_home_has_paid_its_invoices_and_has_its_deposit(months, deposit_nano):
    """Next month's days are billed before an invoice is made, money is locked, and debits arrive late."""
    balance_nano, late_nano, left_nano, paid_cents, early_nano = deposit_nano, 0, 0, 0, 0
    total_cents = sum(billed for billed, *_ in months) // NANO_PER_CENT
    quiet = [(0, 0, 0, True)] * 2
    for billed_nano, next_nano, locked_nano, is_in_time in [*months, *quiet]:
        balance_nano -= billed_nano - early_nano + next_nano
        early_nano = next_nano
        account_now = account(balance_nano, locked_nano=locked_nano)
        paid = split_payment(billed_nano // NANO_PER_CENT, billed_nano, account_now, left_nano=left_nano)
        left_nano, paid_cents = paid.left_nano, paid_cents + paid.due_cents
        balance_nano, late_nano = balance_nano + late_nano, 0
        if is_in_time or paid.ledger_nano < 0:
            balance_nano += paid.ledger_nano
        else:
            late_nano = paid.ledger_nano
    assert balance_nano == deposit_nano
    assert paid_cents == total_cents


def test_a_home_without_a_bank_spends_its_earnings_on_later_invoices():
    before = split_payment(-1_700, -20 * EURO, account(20 * EURO), has_bank=False)
    assert (before.due_cents, before.ledger_nano, before.left_nano) == (0, -3 * EURO, 17 * EURO)
    later = split_payment(3_400, 30 * EURO, account(-13 * EURO), left_nano=before.left_nano, has_bank=False)
    assert (later.due_cents, later.ledger_nano, later.left_nano) == (1_700, 13 * EURO, 0)
