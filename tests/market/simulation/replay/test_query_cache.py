import asyncio
from datetime import timedelta

import pytest

from chaincode.accounts.records import Party
from chaincode.metering.records import Period, PeriodRef
from market.service.duties.opening import AHEAD, open_days
from market.simulation.replay.query_cache import QueryCache
from network.client import Refused
from tests.market.service.town import FIRST, make_town, opened, start_s


class Counter:
    """A ledger's client that answers each query with its number, once `may_answer` is set."""

    def __init__(self):
        self.asked, self.height, self.may_answer = 0, 1, asyncio.Event()
        self.may_answer.set()

    async def evaluate(self, *_):
        self.asked = number = self.asked + 1
        await self.may_answer.wait()
        return number


async def test_each_query_is_sent_once_per_block():
    ledger = Counter()
    kept = QueryCache(ledger, lambda: ledger.height)

    async def ask():
        return [await kept.evaluate("accounts:read", Party(party_id=each), int) for each in ("t.a", "t.b")]

    assert [await ask(), await ask()] == [[1, 2], [1, 2]]
    ledger.height += 1
    assert await ask() == [3, 4]


async def test_an_answer_that_a_block_overtakes_is_not_kept():
    ledger, party = Counter(), Party(party_id="t.a")
    kept = QueryCache(ledger, lambda: ledger.height)
    late = ledger.may_answer = asyncio.Event()
    slow = asyncio.create_task(kept.evaluate("accounts:read", party, int))
    await asyncio.sleep(0)
    ledger.height, ledger.may_answer = 2, asyncio.Event()
    ledger.may_answer.set()
    assert await kept.evaluate("accounts:read", party, int) == 2
    late.set()
    assert await slow == 1
    assert await kept.evaluate("accounts:read", party, int) == 2


async def test_what_was_not_found_is_found_once_its_transaction_is_answered(tmp_path):
    async with opened(make_town(tmp_path / "town")) as market:
        kept = QueryCache(market.utility, market.clock.height)
        ref = PeriodRef(organisation="town", slot_start_s=start_s(FIRST + timedelta(days=AHEAD)))
        await market.clock.wait_until(start_s(FIRST))
        for _ in range(2):
            with pytest.raises(Refused, match="NOT_FOUND"):
                await kept.evaluate("metering:read_period", ref, Period)
        await open_days(market)
        assert (await kept.evaluate("metering:read_period", ref, Period)).slot_start_s == ref.slot_start_s
