"""Where tasks run without a cluster, and what they tell a worker."""

import os
import signal
from functools import partial

import psutil
import pytest
from msgspec.structs import replace

from market.agents.plan.kept_plans import SHOWN, STEERING
from market.households.aliases import OFFSETS_S, renewal_offset_s, with_name
from market.service.computing.executor import SMALL_MARKET, MarketExecutor
from market.service.computing.packing import pack, unpack
from tests.market.service.duties.steady_houses import ANN
from tests.market.service.town import make_town
from wattloom.supervision import Supervisor


async def test_only_a_large_market_starts_processes_and_it_replaces_a_killed_one(tmp_path):
    homes = [ANN] * SMALL_MARKET
    executor = MarketExecutor(make_town(tmp_path / "town"), Supervisor(), lambda: homes)
    try:
        assert await executor.run("plans", os.getpid) == os.getpid()
        homes.append(ANN)
        first = await executor.run("plans", os.getpid)
        assert first != os.getpid()
        os.kill(first, signal.SIGKILL)
        with pytest.raises(ZeroDivisionError):
            await executor.run("plans", divmod, 1, 0)
        second = await executor.run("plans", os.getpid)
        assert second not in (first, os.getpid())
    finally:
        await executor.close()
    assert not psutil.pid_exists(second)


def test_a_worker_gets_the_devices_of_a_home_but_neither_its_name_nor_its_meters():
    home = replace(ANN, home="secret-name", meter="secret-meter", feed_in_meter="secret-feed-in")
    packed = pack(partial(list, [home]), is_anonymous=True)
    assert b"secret" not in packed
    [anonymous] = unpack(packed)()
    assert anonymous.battery == home.battery
    assert with_name(f"home {anonymous.home}: no plan", home.home) == "home secret-name: no plan"
    assert renewal_offset_s(anonymous.home) == renewal_offset_s(home.home)
    assert OFFSETS_S % SHOWN.age_s == OFFSETS_S % STEERING.age_s == 0
