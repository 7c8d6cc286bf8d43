"""A refused query never passes for a missing bill, trade or cap, and an archived day needs its copy."""

import pytest
from msgspec.structs import replace

from chaincode.api import Int64Array
from chaincode.metering.records import HomeBill, Period
from market.billing.bills.archive import WithArchive
from market.billing.bills.billed import read_billed, read_trades_of
from market.billing.bills.peak_energy import peak_energy_wh
from market.billing.bills.statement import check_bill, read_match
from network.client import Refused
from tests.market.billing.bills.billed_pair import HOMES
from tests.market.billing.refusing import Refusing


@pytest.mark.parametrize("function", ["metering:read_period", "metering:list_traded"])
async def test_billed_days_are_not_read_without_their_period_or_their_trades(pair, statements, function):
    with pytest.raises(Refused, match="needs another role"):
        await read_billed(Refusing(pair.grid, function), statements)


@pytest.mark.parametrize("function", ["metering:read_bill", "metering:read_gain_cap"])
async def test_a_bill_is_not_checked_if_it_or_its_cap_cannot_be_read(pair, statements, function):
    with pytest.raises(Refused, match="needs another role"):
        await check_bill(Refusing(pair.grid, function), statements[0])


async def test_a_match_that_cannot_be_read_does_not_count_as_none(pair, statements):
    with pytest.raises(Refused, match="needs another role"):
        await read_match(Refusing(pair.grid, "metering:read_match"), statements[0].period)


async def test_the_trades_of_a_period_with_one_slot_are_read_in_pages_that_the_ledger_accepts(pair):
    ref = pair.open_day(slots=1)[0].period
    period = await pair.grid.evaluate("metering:read_period", ref, Period)
    trades = await read_trades_of(pair.grid, period, HOMES)
    assert list(trades[HOMES[0]].energy_wh) == [0]


async def test_a_dropped_bill_is_read_from_the_utilitys_copy_and_refused_without_one(pair, statements):
    await pair.drop(statements[0].period)
    client = WithArchive(pair.grid, pair)
    bill = await client.evaluate("metering:read_bill", statements[0].home_period, HomeBill)
    assert bill.amount_nano == 24 * 100 * 300_000
    pair.copies.clear()
    with pytest.raises(Refused, match="lack its copy"):
        await client.evaluate("metering:read_bill", statements[0].home_period, HomeBill)


async def test_the_copies_do_not_answer_a_query_that_the_ledger_forbids(pair, statements):
    client = WithArchive(Refusing(pair.grid, "metering:read_bill"), pair)
    with pytest.raises(Refused, match="needs another role"):
        await client.evaluate("metering:read_bill", statements[0].home_period, HomeBill)


def test_a_slot_with_feed_in_has_no_energy_for_a_peak_charge(pair):
    statement = replace(pair.open_day()[0], metered_wh=Int64Array([300, -200]))
    assert peak_energy_wh(statement, 0) == [300, 0]
