"""Trades end and purses are emptied although the hold nodes of their term are gone.

Bea of north buys 440 Wh at 12 cents from Ann of east. Each term needs the votes of both utilities.
"""

import asyncio
import shutil
from contextlib import asynccontextmanager, closing

import pytest
from msgspec.structs import replace

from market.agents.private.purses import AgentPurses
from market.backup.restoring import RestoreOptions, restore
from market.backup.taking import back_up
from market.holds.errors import NodeRefused
from market.service.duties.private_trades import declared_trades
from market.service.hosting import SilentHouses
from market.service.market import Market
from market.service.private_trading import TradingFailed, desk_of
from market.simulation.replay.holds import give_money
from market.storage.folder import Town
from market.storage.own_servers import HOLD_NODE
from tests.market.service.private_street import hour, street
from tests.market.service.two_markets import endpoint_at

pytestmark = [pytest.mark.long, pytest.mark.timeout(600)]

EURO, PRICE_NANO, NOON = 10**9, 440 * 120_000, hour(12)


async def hold_trade(town):
    bea, ann = town.family("bea"), town.family("ann")
    await give_money(town.north, "bea", 3 * EURO)
    bea.offer(ann.code(), NOON)
    await town.until(lambda: ann.trade(NOON, stage="your-turn"))
    ann.answer(NOON)
    await town.until(lambda: bea.trade(NOON, stage="held") and ann.trade(NOON, stage="held"))
    return bea, ann


def billed_wh(market):
    with declared_trades(market.town) as declared:
        return [each.energy_wh for each in declared.list_complete()]


async def until_billed(town):
    await town.until(lambda: (billed_wh(town.north), billed_wh(town.east)) == ([440], [-440]))


async def lose_databases(town, *markets):
    await town.stop()
    await town.servers.aclose()
    for market in markets:
        for file in (market.town.path / HOLD_NODE).glob("hold.[dk]*"):
            file.unlink()
    await town.servers.restart(has_seats=False)


@pytest.mark.parametrize("is_paid", [False, True], ids=["held", "declared"])
async def test_a_trade_outlives_the_databases_and_purses_wait_only_for_their_term(tmp_path, is_paid):
    async with street(tmp_path, own_servers=True) as town:
        bea, ann = await hold_trade(town)
        if is_paid:
            await town.live_until(hour(13) + 60)
            await until_billed(town)
            await lose_databases(town, town.east)  # north has agreed, and must still ask the new node
        else:
            await lose_databases(town, town.north, town.east)
            await town.live_until(hour(13) + 60)
        await until_billed(town)
        await town.until(lambda: bea.trade(NOON, is_declared=True) and ann.trade(NOON, is_declared=True))

        bea.offer(ann.code(), hour(15))
        await town.until(lambda: ann.trade(hour(15), stage="your-turn"))
        ann.answer(hour(15))
        await town.until(lambda: ann.trade(hour(15), waits_for="servers"))
        for each in (bea, ann):
            each.post("/take-out")
        await town.until(lambda: all(each.desk()["money"]["waits_until_s"] for each in (bea, ann)))
        assert "at the latest on" in bea.text()
        assert "spätestens am" in bea.text(language="de")
        assert [await town.balance_nano(each) for each in ("bea", "ann")] == [2 * EURO, 0]

        desks = desk_of(town.north.town, "bea"), desk_of(town.east.town, "ann")
        for market, home in ((town.north, "bea"), (town.east, "ann")):
            market.records.change_household(home, until=None)  # or they would be emptied for having left
        await town.clock.wait_until(bea.desk()["money"]["waits_until_s"] + 60)
        await town.until(lambda: all(each.is_settled() and not each.waiting_purses() for each in desks))
        assert [await town.balance_nano(each) for each in ("bea", "ann")] == [
            3 * EURO - PRICE_NANO,
            PRICE_NANO,
        ]


@asynccontextmanager
async def restored_on_an_empty_machine(town, name, file):
    old = getattr(town, name)
    await town.stop()
    await town.servers.aclose()
    options = RestoreOptions(last_invoice=0, keys=[(old.town.keys / "backup.key").read_text().split()[-1]])
    shutil.rmtree(old.town.path / "servers")
    folder = old.town.path.with_name(f"{name}-restored")
    await asyncio.to_thread(restore, file, folder, options, clock=town.clock.seconds)
    restored = Town(folder)
    with closing(restored.records()) as records:
        market = Market(restored, records, endpoint_at(restored, town.clock), town.clock, SilentHouses())
        setattr(town, name, market)
        town.servers.markets = [town.north, town.east]
        await town.stop()
        await town.servers.restart(has_seats=False)
        try:
            yield market
        finally:
            await town.stop()
            await town.servers.aclose()
            await market.close()


@pytest.mark.parametrize(
    ("name", "home", "purses_nano"), [("north", "bea", EURO - PRICE_NANO), ("east", "ann", PRICE_NANO)]
)
async def test_a_backup_from_before_a_homes_first_trade_bills_the_trade(tmp_path, name, home, purses_nano):
    async with street(tmp_path, own_servers=True) as town:
        file = (await asyncio.to_thread(back_up, getattr(town, name).town, tmp_path)).file
        await hold_trade(town)
        await town.live_until(hour(13) + 60)
        await until_billed(town)
        async with restored_on_an_empty_machine(town, name, file) as market:
            assert billed_wh(market) == []
            await until_billed(town)
            assert desk_of(market.town, home).purses().total_nano == purses_nano


async def test_a_buyer_does_not_pay_a_seller_whose_backup_lacks_the_hold(tmp_path):
    async with street(tmp_path, own_servers=True) as town:
        file = (await asyncio.to_thread(back_up, town.east.town, tmp_path)).file
        bea, _ = await hold_trade(town)
        desk = desk_of(town.north.town, "bea")
        async with restored_on_an_empty_machine(town, "east", file):
            [trade] = desk.trades()
            desk.change(trade.trade_id, lambda it: replace(it, is_announced=True))  # by the lost machine
            await town.live_until(hour(13) + 60)
            await town.until(lambda: bea.trade(NOON, waits_for="announcement"))
            await town.clock.wait_until(hour(64))
            await town.until(lambda: bea.trade(NOON, stage="expired"))
            assert desk.purses().total_nano == EURO


async def test_a_purse_that_is_refused_stops_no_other(tmp_path, monkeypatch):
    async with street(tmp_path) as town:
        bea, desk = town.family("bea"), desk_of(town.north.town, "bea")
        await give_money(town.north, "bea", 2 * EURO)
        for at in (15, 16):
            bea.post("/publish", start=hour(at), minutes=60, energy_kwh="1", price_ct="15")
        await town.until(lambda: all(each.listed_wh for each in desk.public_offers()))
        for offer in desk.public_offers():
            desk.note_offer(offer, is_closed=True)
        first, withdraw = desk.public_offers()[0].purse, AgentPurses.withdraw

        async def refuse_the_first(purses, name, amount_nano):
            if name == first:
                raise NodeRefused("ISSUING_LIMIT_REACHED", "the limit is reached")
            return await withdraw(purses, name, amount_nano)

        monkeypatch.setattr(AgentPurses, "withdraw", refuse_the_first)
        monkeypatch.setattr(AgentPurses, "_is_renewable", lambda *_: False)
        desk.take_out()
        with pytest.raises(TradingFailed, match="limit is reached"):
            await town.step()
        assert await town.balance_nano("bea") == EURO
        assert desk.takes_out()
