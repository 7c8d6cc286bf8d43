"""A move that is entered late refunds the old tenant's private purchase, and lets no friends gain.

Ann buys 500 Wh in each hour of the first day. The tariff asks 20 cents, 35 in five hours, and pays 6.
"""

from datetime import date

import pytest

from market.billing.bills.statement import check_bill
from market.holds.declarations import PrivateTrade
from market.households.household import Household
from market.service.duties.bills import bill_day
from market.service.duties.private_trades import days_to_bill_again
from tests.market.service.duties.invoiced_month import CUSTOMERS, invoices_of
from tests.market.service.town import (
    FIRST,
    OPENS,
    final_amount_nano,
    make_town,
    morning_after,
    opened,
    start_s,
)
from wattloom import DAY_S

CENT = 10_000
"""One cent per kWh, in nano per Wh."""
DAY_WH = 12_000
HOMES = [Household(home=home, meter=home.upper()) for home in ("ann", "bob", "carl", "dora")]


def trade(buyer, seller, cents, energy_wh=DAY_WH):
    """Return the sides of a trade that are declared here; `seller` is None if it is another utility's."""
    sides = [(buyer, energy_wh), *([(seller, -energy_wh)] if seller else [])]
    return [
        PrivateTrade(
            party_id=f"town.{home}",
            commitment_id=f"{buyer}-{seller}",
            purse=home,
            partner="town" if seller else "east",
            term=1,
            energy_wh=wh,
            starts_at_s=start_s(FIRST),
            ends_at_s=start_s(FIRST) + DAY_S,
            price_nano_per_wh=cents * CENT,
        )
        for home, wh in sides
    ]


async def read_meters(market, **net_kwh):
    hours = [f"{FIRST}T{hour:02d}:00+01:00" for hour in range(24)]
    rows = [
        f"{hour},{each.meter},{max(kwh, 0)},{max(-kwh, 0)}"
        for hour in hours
        for each in HOMES
        for kwh in [net_kwh.get(each.home, 0)]
    ]
    (market.town.inbox / "day.csv").write_text("\n".join(["slot_start,home_id,load_kwh,pv_kwh", *rows]))
    await morning_after(market, FIRST)


async def bills_nano(market, trades):
    await bill_day(market, start_s(FIRST), trades)
    for statement in market.records.statements(start_s(FIRST), start_s(FIRST) + 1):
        assert (await check_bill(market.utility, statement)).wrong == []
    return {each.home: await final_amount_nano(market, each.home) for each in HOMES}


@pytest.mark.parametrize("cents", [12, 500])
@pytest.mark.parametrize("bob_kwh", [-0.5, 0], ids=["delivered", "not delivered"])
async def test_the_old_tenant_gets_back_once_what_the_seller_pays_back(tmp_path, cents, bob_kwh):
    trades, paid_nano = trade("ann", "bob", cents), DAY_WH * cents * CENT
    async with opened(make_town(tmp_path / "town", HOMES)) as market:
        await read_meters(market, ann=0.5, bob=bob_kwh)
        before = await bills_nano(market, trades)
        market.records.change_household("ann", until=OPENS)
        for _ in range(2):
            after = await bills_nano(market, trades)
            assert after["ann"] == -paid_nano
            assert after["bob"] >= paid_nano + int(bob_kwh * 24_000) * 6 * CENT
        market.records.change_household("ann", until=None)  # the move was a mistake
        assert await bills_nano(market, trades) == before


async def test_a_seller_who_keeps_half_of_the_price_gives_its_friend_only_the_other_half(tmp_path):
    """Ann's miss falls on Bob and on Dora, who sells as much to Carl."""
    trades = trade("ann", "bob", 500) + trade("carl", "dora", 10)
    async with opened(make_town(tmp_path / "town", HOMES)) as market:
        await read_meters(market, ann=0.5, bob=-0.5, carl=0.5, dora=-0.5)
        market.records.change_household("ann", until=OPENS)
        bills = await bills_nano(market, trades)
    assert bills["ann"] == -DAY_WH * 250 * CENT
    assert bills["ann"] + bills["bob"] == -DAY_WH // 2 * 6 * CENT, "less than Bob's feed-in alone would earn"


async def test_a_purchase_that_was_sold_on_is_not_refunded_to_both_buyers(tmp_path):
    trades = trade("ann", "bob", 500) + trade("carl", "ann", 500)
    async with opened(make_town(tmp_path / "town", HOMES)) as market:
        await read_meters(market, carl=0.5)
        market.records.change_household("ann", until=OPENS)
        bills = await bills_nano(market, trades)
    assert bills["ann"] == 0
    assert sum(bills.values()) >= 500 * (19 * 20 + 5 * 35) * CENT, "Carl's energy at the tariff"


@pytest.mark.parametrize(("cents", "refund_cents"), [(500, 6), (4, 4)])
async def test_across_utilities_the_refund_is_what_the_sellers_utility_owes(tmp_path, cents, refund_cents):
    async with opened(make_town(tmp_path / "town", HOMES)) as market:
        market.records.change_household("ann", until=OPENS)  # before the day is billed at all
        await read_meters(market)
        trades, now_s = trade("ann", None, cents), int(market.clock.seconds())
        assert await days_to_bill_again(market, trades, at_s=now_s) == [start_s(FIRST)]
        assert (await bills_nano(market, trades))["ann"] == -DAY_WH * refund_cents * CENT
        assert await days_to_bill_again(market, trades, at_s=now_s) == []


@pytest.mark.long
async def test_the_invoice_pays_the_refund_out_without_vat(tmp_path):
    trades = trade("ann", "bob", 12)
    homes = [Household(home=each.home, meter=each.meter, since=FIRST, until=FIRST) for each in HOMES[:2]]
    async with opened(make_town(tmp_path / "town", homes)) as market:
        (market.town.path / "customers.yaml").write_text(CUSTOMERS)
        await read_meters(market, ann=0.5, bob=-0.5)
        market.records.change_household("ann", since=OPENS, until=OPENS)
        await bill_day(market, start_s(FIRST), trades)
        _, issued = await invoices_of(market, date(2024, 7, 5))
        _, later = await invoices_of(market, date(2024, 9, 5))  # the ledger holds it until the day closes
    first, last = [each for each in (*issued, *later) if each.home == "ann"][-2:]
    assert (first.invoice.total_cents, first.payment.due_cents) == (-144, 0)
    assert (last.corrects, last.invoice.total_cents, last.payment.due_cents) == (first.number, -144, -144)
