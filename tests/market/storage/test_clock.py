import asyncio
from contextlib import asynccontextmanager

from chaincode.accounts.records import Party
from chaincode.auction.messages import SlotRef
from chaincode.auction.records import Slot
from market.service.duties.orders import place_orders
from market.storage.agenda import DutyResult
from market.storage.clock import ReplayClock
from tests.market.service.town import FIRST, OPENS, make_town, opened, start_s

HOUR_S = 3_600


@asynccontextmanager
async def resting(tmp_path):
    """Open a market at a morning; its ledger may rest for two hours, and has nothing to do."""
    clock = ReplayClock(start_s(OPENS) + HOUR_S, rest_s=2 * HOUR_S)
    async with opened(make_town(tmp_path / "town"), clock) as market:
        await clock.wait_until(start_s(FIRST))  # forgets the ids of transactions
        await clock.wait_until(start_s(FIRST) + 6 * HOUR_S)
        yield market


async def test_a_replay_goes_on_from_its_ledgers_time_which_may_be_ahead_of_the_journal(tmp_path):
    town = make_town(tmp_path / "town")
    async with opened(town) as market:
        await market.clock.wait_until(start_s(FIRST))
    async with opened(town) as market:
        assert market.clock.seconds() >= start_s(FIRST)


async def test_after_each_jump_the_ledger_has_the_time_and_no_block_is_older_than_its_rest(tmp_path):
    async with resting(tmp_path) as market:
        began = await market.utility.describe()
        times_s = range(began.block_time_s + 900, began.block_time_s + 12 * HOUR_S, 900)
        for time_s in times_s:
            await market.clock.wait_until(time_s)
            found = await market.utility.describe()
            assert time_s == found.block_time_s <= found.newest_block_s + 2 * HOUR_S
        assert found.height - began.height < len(times_s), "without rest, each jump takes two blocks"


async def test_a_transaction_after_jumps_without_blocks_has_the_present_time(tmp_path):
    async with resting(tmp_path) as market:
        await market.clock.wait_until(now_s := int(market.clock.seconds()) + HOUR_S)
        receipt = await market.member("registrar").submit("accounts:open", Party(party_id="town.carl"))
        assert receipt.block_time_s == now_s


async def test_a_short_jump_runs_the_timers_that_it_passes(tmp_path):
    async with resting(tmp_path) as market:
        now_s = int(market.clock.seconds())
        ref = SlotRef(market_id=market.settings.market_id, slot_start_s=now_s + HOUR_S)
        assert (
            await place_orders(market, ref.slot_start_s, {"ann": 100, "bob": -100}, due_s=now_s)
            == DutyResult()
        )
        before = await market.utility.evaluate("auction:read_slot", ref, Slot)
        await market.clock.wait_until(now_s + 60)
        await market.utility.describe()
        await market.clock.wait_until(ref.slot_start_s - 1)
        assert (await market.utility.describe()).newest_block_s == ref.slot_start_s - 1
        assert (await market.utility.evaluate("auction:read_slot", ref, Slot)).status != before.status


async def test_a_replay_clock_that_is_already_waiting_skips_only_as_far_as_asked():
    clock = ReplayClock(0, speed=1)
    waiting = asyncio.create_task(clock.wait_until(100_000))
    await asyncio.sleep(0)
    clock.skip_to(100_000)
    await waiting
    later = asyncio.create_task(clock.wait_until(200_000))
    await asyncio.sleep(0)
    assert clock.seconds() == 100_000
    assert later.done() is False
    later.cancel()


async def test_a_fast_forward_waits_while_it_is_held_but_not_for_ever(monkeypatch):
    clock = ReplayClock(0, speed=60, slow_from_s=100)
    monkeypatch.setattr("market.storage.clock.LONGEST_HOLD_S", 600)
    asked_at_s = []

    def is_held_twice():
        asked_at_s.append(clock.seconds())
        return len(asked_at_s) <= 2

    clock.is_held = is_held_twice
    await clock.wait_until(50)
    assert asked_at_s == [0, 0, 0]

    monkeypatch.setattr("market.storage.clock.LONGEST_HOLD_S", 0.1)
    clock.is_held = lambda: True
    await clock.wait_until(100)
    assert clock.seconds() == 100
