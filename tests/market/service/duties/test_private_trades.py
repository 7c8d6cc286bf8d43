from datetime import timedelta

import pytest
from msgspec.structs import replace

from market.backup.lost_invoices import hold
from market.holds.declarations import PrivateTrade
from market.holds.errors import HoldNodeUnusable
from market.holds.folder import HoldFolder
from market.households.household import Household
from market.readings.inbox import import_inbox
from market.service.duties.bills import bill_day
from market.service.duties.private_trades import days_to_bill_again, declared_trades
from market.service.duties.registration import gather
from market.simulation.replay.holds import prepare_private_trades
from market.storage.agenda import INCOMPLETE
from market.storage.folder import Town
from tests.market.service.town import (
    FIRST,
    OPENS,
    bill_of,
    make_town,
    morning_after,
    open_days_without_cap,
    opened,
    start_s,
    write_readings,
)
from wattloom import DAY_S

BOB_SELLS_ALL_THAT_ANN_USES = [
    PrivateTrade(
        party_id=party_id,
        commitment_id="ab" * 32,
        purse=f"{party_id}-purse",
        partner="town",
        term=1,
        energy_wh=energy_wh,
        starts_at_s=start_s(FIRST),
        ends_at_s=start_s(FIRST) + DAY_S,
    )
    for party_id, energy_wh in (("town.ann", 12_000), ("town.bob", -12_000))
]


@pytest.mark.parametrize(("last_day", "pays"), [(FIRST, False), (OPENS - timedelta(days=2), True)])
async def test_a_private_purchase_leaves_the_bill_only_while_its_seller_is_billed(tmp_path, last_day, pays):
    trades = BOB_SELLS_ALL_THAT_ANN_USES
    async with opened(make_town(tmp_path / "town")) as market:
        market.records.change_household("bob", until=last_day, feed_in_meter="AT9")
        await gather(market, OPENS)  # closes a home that has left
        write_readings(market.town.inbox / "day.csv", meters=["AT1", "AT9"])
        write_readings(market.town.inbox / "idle.csv", meters=["AT2"], kwh="0")
        await morning_after(market, FIRST)
        result = await bill_day(market, start_s(FIRST), trades)
        assert ((await bill_of(market, "ann")).amount_nano > 0) == pays
        assert (
            "private purchases of town.ann do not count, because town.bob has left" in str(result.note)
        ) == pays
        assert not await days_to_bill_again(market, trades, at_s=int(market.clock.seconds()))


@pytest.mark.long
async def test_a_sale_before_its_sellers_first_day_is_billed_although_it_is_declared_late(tmp_path):
    town = make_town(tmp_path / "town")
    prepare_private_trades([town])
    town, second = Town(town.path), FIRST + timedelta(days=1)
    async with opened(town) as market:
        market.records.change_household("bob", since=second)
        write_readings(town.inbox / "day.csv")
        await morning_after(market, FIRST)
        with declared_trades(town) as declared:
            for each in BOB_SELLS_ALL_THAT_ANN_USES:
                declared.add(each)
        await morning_after(market, second)
        billed = market.records.statements(start_s(FIRST), start_s(second))
    assert [sum(each.private_wh) for each in billed] == [12_000, -12_000]


async def test_a_seller_that_has_moved_out_pays_back_what_it_has_sold_for_the_next_day(tmp_path):
    trades = [replace(each, price_nano_per_wh=100_000) for each in BOB_SELLS_ALL_THAT_ANN_USES]
    async with opened(make_town(tmp_path / "town")) as market:
        market.records.change_household("bob", until=OPENS)
        write_readings(market.town.inbox / "day.csv")
        await morning_after(market, FIRST)
        now_s = int(market.clock.seconds())
        assert await days_to_bill_again(market, trades, at_s=now_s) == [start_s(FIRST)]
        await bill_day(market, start_s(FIRST), trades)
        assert not await days_to_bill_again(market, trades, at_s=now_s)
        ann, bob = [(await bill_of(market, home)).amount_nano for home in ("ann", "bob")]
    purses_nano, tariff_nano = 12_000 * 100_000, 500 * (19 * 200_000 + 5 * 350_000)
    assert ann + purses_nano == tariff_nano
    assert bob >= purses_nano


@pytest.mark.parametrize("price_nano_per_wh", [10_000, 900_000])
@pytest.mark.parametrize("cap_gains", [False, True])
async def test_nobody_gains_by_a_private_trade_that_does_not_flow(
    tmp_path, monkeypatch, price_nano_per_wh, cap_gains
):
    trades = [replace(each, price_nano_per_wh=price_nano_per_wh) for each in BOB_SELLS_ALL_THAT_ANN_USES]
    town = make_town(tmp_path / "town")
    if not cap_gains:
        open_days_without_cap(monkeypatch)
    async with opened(town) as market:
        write_readings(market.town.inbox / "idle.csv", kwh="0")
        await morning_after(market, FIRST)
        await bill_day(market, start_s(FIRST), trades)
        purses_nano = 12_000 * price_nano_per_wh
        ann, bob = [(await bill_of(market, home)).amount_nano for home in ("ann", "bob")]
    refund_nano_per_wh = 0 if cap_gains else min(price_nano_per_wh, 60_000)  # at most the feed-in price
    assert ann == -12_000 * refund_nano_per_wh
    assert bob - purses_nano == 500 * sum(
        max(top - price_nano_per_wh, 0) for top in [200_000] * 19 + [350_000] * 5
    )


async def test_a_trade_whose_payment_a_restore_has_undone_stays_on_the_bills(tmp_path):
    town = make_town(tmp_path / "town")
    prepare_private_trades([town])
    town = Town(town.path)
    with declared_trades(town) as declared:
        for each in BOB_SELLS_ALL_THAT_ANN_USES:
            declared.add(each)
    hold(town, made_at_s=start_s(OPENS), now_s=start_s(OPENS))
    async with opened(town) as market:
        write_readings(town.inbox / "day.csv")
        await morning_after(market, FIRST)
        assert [any(each.private_wh) for each in market.records.statements(0, 2**40)] == [False, False]


@pytest.mark.long
async def test_a_trade_over_many_past_days_is_billed_over_several_mornings(tmp_path):
    town = make_town(tmp_path / "town")
    prepare_private_trades([town])
    town, days = Town(town.path), [FIRST + timedelta(days=more) for more in range(13)]
    async with opened(town) as market:

        async def corrected_after(day):
            write_readings(town.inbox / f"{day}.csv", day)
            await morning_after(market, day)
            past = [each for each in days[:10] if each <= day]
            return [days.index(each) for each in past if (await bill_of(market, "ann", each)).version > 1]

        for day in days[:10]:
            await corrected_after(day)
        with declared_trades(town) as declared:
            for each in BOB_SELLS_ALL_THAT_ANN_USES:
                declared.add(replace(each, ends_at_s=start_s(days[10])))
        assert await corrected_after(days[10]) == [0, 1, 2, 6, 7, 8, 9]
        assert await corrected_after(days[11]) == list(range(10))


@pytest.mark.long
async def test_a_trade_over_decades_counts_evenly_and_holds_up_no_bills(tmp_path):
    energy_wh = 2**63 // (start_s(FIRST) + DAY_S // 2)  # times the seconds so far, it passes 64 bits at noon
    trades = [
        replace(each, starts_at_s=0, energy_wh=side * energy_wh, price_nano_per_wh=0)
        for each, side in zip(BOB_SELLS_ALL_THAT_ANN_USES, (1, -1), strict=True)
    ]
    async with opened(make_town(tmp_path / "town")) as market:
        write_readings(market.town.inbox / "day.csv")
        await morning_after(market, FIRST)
        await bill_day(market, start_s(FIRST), trades)
        [ann] = market.records.statements(0, 2**40, home="ann")
    assert max(ann.private_wh) - min(ann.private_wh) <= 1


@pytest.mark.long
async def test_a_bill_that_is_too_large_for_the_ledger_holds_up_no_other(tmp_path):
    homes = [Household(home=home, meter=f"AT{place}") for place, home in enumerate(("ann", "bob", "cleo"), 1)]
    trades = [replace(each, price_nano_per_wh=10**12) for each in BOB_SELLS_ALL_THAT_ANN_USES]
    async with opened(make_town(tmp_path / "town", homes)) as market:
        write_readings(market.town.inbox / "day.csv", meters=["AT1", "AT2", "AT3"])
        await morning_after(market, FIRST)
        write_readings(market.town.inbox / "better.csv", meters=["AT3"], kwh="1.0")
        before = await bill_of(market, "cleo")
        import_inbox(market.town, market.records)
        result = await bill_day(market, start_s(FIRST), trades)
        assert (await bill_of(market, "cleo")).amount_nano == 2 * before.amount_nano
    assert result.status == INCOMPLETE
    assert "too large for their connections: bob" in str(result.note)


@pytest.mark.long
async def test_a_correction_keeps_the_billed_trades_that_a_new_hold_node_lacks(tmp_path):
    trades = [replace(each, price_nano_per_wh=150_000) for each in BOB_SELLS_ALL_THAT_ANN_USES]
    async with opened(make_town(tmp_path / "town")) as market:
        write_readings(market.town.inbox / "day.csv")
        await morning_after(market, FIRST)
        await bill_day(market, start_s(FIRST), trades)
        before = market.records.statements(0, 2**40)
        amounts = [(await bill_of(market, home)).amount_nano for home in ("ann", "bob")]
        await bill_day(market, start_s(FIRST), [])
        assert market.records.statements(0, 2**40) == before
        assert [(await bill_of(market, home)).amount_nano for home in ("ann", "bob")] == amounts
        assert not await days_to_bill_again(market, trades[:1], at_s=int(market.clock.seconds()))


def test_a_hold_node_does_not_start_on_an_empty_database_in_place_of_a_lost_one(tmp_path):
    town = make_town(tmp_path / "town")
    prepare_private_trades([town])
    node = HoldFolder(town.path / "node")
    for file in node.path.glob("hold.db*"):
        file.unlink()
    for migrate in (True, False):
        with pytest.raises(HoldNodeUnusable, match="its database is lost"):
            node.database(migrate=migrate)
