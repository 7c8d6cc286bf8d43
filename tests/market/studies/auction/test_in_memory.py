"""A whole day in memory: money and energy are conserved, and nobody is worse off than with the grid."""

import asyncio
from dataclasses import replace

import numpy as np
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from chaincode.accounts.records import Account, Amount, Party, Supply
from chaincode.api.execution import Status
from chaincode.auction.matching import Pricing
from chaincode.auction.messages import MarketRef
from chaincode.auction.records import Market
from chaincode.metering.records import HomeBill, HomePeriod, Trades
from chaincode.testing import caller
from market.homes.solver import HomeSolver
from market.studies.auction.in_memory import MemoryMarket, clear_day
from market.studies.auction_day.strategies import StrategyName
from market.studies.auction_day.terms import CannotAuction
from network.client import Refused
from tests.market.studies.auction_day.samples import planned

AUDITOR = caller("community.auditor", "auditor")
UTILITY = "community.grid"


def accounts(day):
    parties = [UTILITY, *(each.agent.party_id for each in day.traders)]
    asked = (Party(party_id=party_id) for party_id in parties)
    return {
        each.party_id: day.market.ledger.evaluate(AUDITOR, "accounts:statement", each, Account)
        for each in asked
    }


def spent_nano(day):
    """Return what each home's account has lost in the day, nano."""
    held = accounts(day)
    return [day.terms.deposit_nano(10_000) - held[each.agent.party_id].total_nano for each in day.traders]


@settings(max_examples=8, deadline=None)
@given(
    seed=st.integers(0, 2**31),
    strategy=st.sampled_from(StrategyName),
    pricing=st.sampled_from(Pricing),
    community=st.integers(1, 4),
)
def test_money_and_energy_are_conserved_over_any_day_and_nobody_loses(seed, strategy, pricing, community):
    homes, plans = planned(seed=community)
    day = clear_day(homes, plans, strategy=strategy, pricing=pricing, seed=seed)
    ledger, trades = day.market.ledger, [each.agent.trades for each in day.traders]
    assert [each.missed for each in trades] == [[]] * 5
    assert all(outcome.status is Status.OK for outcome in ledger.timer_outcomes)
    held = accounts(day)
    assert not any(account.locked_nano for account in held.values())
    supply = ledger.evaluate(AUDITOR, "accounts:total", None, Supply)
    assert sum(account.total_nano for account in held.values()) == supply.total_nano
    assert not np.sum([each.neighbours_wh for each in trades], axis=0).any()
    assert sum(int(each.neighbours_nano.sum()) for each in trades) == 0
    assert [each.paid_nano for each in trades] == spent_nano(day)
    settled = day.settled()
    slack = 1e-3 * homes.slots * 0.2  # a plan in whole watt-hours is up to half of one from its own
    assert (settled.operating + settled.bills <= [plan.payment + slack for plan in plans]).all()


@pytest.fixture(scope="module")
def day():
    return clear_day(*planned())


def test_neighbours_take_what_would_have_been_fed_in_and_both_sides_save(day):
    traded_wh = sum(int(np.maximum(each.agent.trades.neighbours_wh, 0).sum()) for each in day.traders)
    surplus_wh = -sum(int(np.minimum(each.agent.expected_wh, 0).sum()) for each in day.traders)
    assert surplus_wh / 2 < traded_wh <= surplus_wh
    settled = day.settled()
    saved = [each.plan.payment for each in day.traders] - settled.operating - settled.bills
    moved = [int(np.abs(each.agent.trades.neighbours_wh).sum()) for each in day.traders]
    assert all(saving > 0.01 for saving, wh in zip(saved, moved, strict=True) if wh > 1_000)


def test_what_a_home_trades_stands_on_its_side_of_the_balance(day):
    for each in day.traders:
        traded, expected = each.agent.trades.neighbours_wh, each.agent.expected_wh
        assert (np.sign(traded) * np.sign(expected) >= 0).all()
        assert (np.abs(traded) <= np.abs(expected)).all()


def test_a_need_is_met_by_neighbours_and_grid_together(day):
    for each in day.traders:
        trades, need = each.agent.trades, np.maximum(each.agent.expected_wh, 0)
        assert (np.maximum(trades.neighbours_wh, 0) + trades.grid_wh == need).all()


def test_metering_bills_what_lies_between_meter_and_trades(day):
    for each in day.traders:
        asked = HomePeriod(party_id=each.agent.party_id, slot_start_s=day.terms.slot_start_s)
        bill = day.market.ledger.evaluate(AUDITOR, "metering:read_bill", asked, HomeBill)
        trades = each.agent.trades
        traded = day.market.ledger.evaluate(AUDITOR, "metering:read_trades", asked, Trades)
        assert list(traded.energy_wh) == (trades.neighbours_wh + trades.grid_wh).tolist()
        assert trades.missed == []
        assert (bill.amount_nano, bill.due_nano) == (trades.deviation_nano, 0)


def test_all_bills_of_a_home_are_what_its_own_model_says_of_energy(day):
    settled = day.settled()
    for each, operating, bill in zip(day.traders, settled.operating, settled.bills, strict=True):
        plan = each.plan
        traded_kwh = each.agent.trades.neighbours_wh / 1_000
        grid_kwh = plan.grid_kwh - np.maximum(traded_kwh, 0)
        peak_cost = each.home.tariff.peak_price_per_kw * grid_kwh.max()
        energy = operating + bill - plan.fixed_cost - peak_cost
        assert each.agent.trades.paid_nano / 1e9 == pytest.approx(energy, abs=1e-3 * 16 * 0.2)


@pytest.mark.parametrize("strategy", StrategyName)
def test_neighbours_trade_only_what_is_cheaper_with_all_charges(strategy):
    community, plans = planned()
    charge = np.where(np.arange(16) < 12, 0.05, 0.15)  # between the grid's prices lie 0.12 $/kWh
    homes = tuple(
        replace(home, tariff=replace(home.tariff, neighbour_charge_per_kwh=charge))
        for home in community.homes
    )
    day = clear_day(replace(community, homes=homes), plans, strategy=strategy)
    bought_wh = np.sum([np.maximum(each.agent.trades.neighbours_wh, 0) for each in day.traders], axis=0)
    assert bought_wh[:12].sum() > 1_000
    assert not bought_wh[12:].any()
    assert sum(int(each.agent.trades.neighbours_nano.sum()) for each in day.traders) == 0
    settled = day.settled()
    alone = [plan.payment for plan in plans]
    assert (settled.operating + settled.bills <= np.array(alone) + 16 * 0.5e-3 * 0.2).all()


def test_the_same_seed_gives_the_same_day_to_the_last_nano():
    first, second = (clear_day(*planned(), strategy=StrategyName.LEARNING, seed=3) for _ in range(2))
    for contract in ("accounts", "auction"):  # hashes of readings have new salts
        states = (each.market.ledger.committed.values[contract] for each in (first, second))
        assert next(states) == next(states)


def test_what_would_be_spilt_is_sold_and_only_then_flows_through_the_meter():
    community, _ = planned()
    homes = tuple(
        replace(home, tariff=replace(home.tariff, feed_in_price_per_kwh=None)) for home in community.homes
    )
    day = clear_day(replace(community, homes=homes), [HomeSolver(home).stand_alone() for home in homes])
    sold = sum(int(np.maximum(-each.agent.trades.neighbours_wh, 0).sum()) for each in day.traders)
    assert sold > 1_000
    for each in day.traders:
        assert (
            each.metered_wh()
            == np.minimum(each.agent.trades.neighbours_wh, 0) + np.maximum(each.agent.expected_wh, 0)
        ).all()
        assert each.agent.trades.deviation_nano == 0


@pytest.mark.parametrize(
    ("tariff", "problem"),
    [
        ({"energy_price_per_kwh": -0.01, "feed_in_price_per_kwh": None}, "a home pays -0.0100"),
        ({"feed_in_price_per_kwh": 0.3}, "one is paid 0.3000"),
    ],
)
def test_tariffs_that_leave_no_price_good_for_all_are_refused(tariff, problem):
    community, plans = planned()
    first, *others = community.homes
    odd = replace(first, devices=(), tariff=replace(first.tariff, **tariff))
    with pytest.raises(CannotAuction, match=problem):
        clear_day(replace(community, homes=(odd, *others)), plans)


MINTED = Amount(party_id="north.bank", amount_nano=5)


@pytest.fixture
def market():
    return MemoryMarket(time_s=1_700_000_000)


async def test_refusals_of_calls_and_queries_carry_their_code(market):
    ann = market.client(caller("north.ann", "home"))
    await ann.submit("accounts:open", Party(party_id="north.ann"), Account)
    with pytest.raises(Refused) as submitted:
        await ann.submit("accounts:open", Party(party_id="north.ann"), Account)
    with pytest.raises(Refused) as asked:
        await ann.evaluate("auction:read_market", MarketRef(market_id="none"), Market)
    assert submitted.value.code == "ALREADY_EXISTS"
    assert asked.value.code == "NOT_FOUND"


async def test_time_never_goes_back(market):
    await market.wait_until(1_700_000_100)
    await market.wait_until(1_700_000_050)
    assert market.ledger.time_s == 1_700_000_100


async def test_who_follows_hears_what_happens_while_it_waits(market):
    heard = []

    async def follow():
        async for event in market.client(caller("north.ann", "home")).events(
            1, contract="accounts", name="minted"
        ):
            heard.append(event.name)
            return

    market.ledger.let_issue("north")
    bank = market.client(caller("north.bank", "settlement-agent"))
    async with asyncio.timeout(5), asyncio.TaskGroup() as tasks:
        tasks.create_task(follow())
        await asyncio.sleep(0)
        await bank.submit("accounts:open", Party(party_id="north.bank"), Account)
        await bank.submit("accounts:mint", MINTED, Account)
    assert heard == ["minted"]
