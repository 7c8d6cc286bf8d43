"""In a running peer-to-peer market, the agents' orders match, and pay."""

import asyncio
from contextlib import closing

import pytest

from benchmarks.overordering import RecordingTown
from benchmarks.peer_to_peer import TradingTown, figures
from market.simulation.replay.own_agents import move_home
from market.simulation.replay.run import replay, replaying
from market.simulation.replay.town import open_town
from market.storage.agenda import INCOMPLETE
from tests.market.simulation.replay.days import write_days


@pytest.fixture(scope="module")
def data(tmp_path_factory):
    return write_days(tmp_path_factory.mktemp("data"), days=10)


def opened(folder, data, **options):
    return open_town(
        folder, data, days=1, tariff=str(data / "tariff.yaml"), most_homes=3, kind="peer-to-peer", **options
    )


def lived(town):
    return asyncio.run(replay(town, speed=0, on_duty=lambda *_: None))


@pytest.fixture(scope="module")
def result(tmp_path_factory, data):
    town = opened(tmp_path_factory.mktemp("whole") / "town", data)
    found = lived(town)
    with closing(town.town.records()) as records:
        assert records.entries(INCOMPLETE) == []
    return found


def test_each_home_saves_by_its_orders_without_any_rebate(result):
    assert result.rebate.tolist() == [0, 0, 0]
    assert result.saved.min() > 0.05


def test_the_benchmark_in_memory_gives_what_the_service_gives(tmp_path, data, result):
    town = TradingTown(opened(tmp_path / "town", data))
    found = figures(town, list(town.live().values()))
    assert found["saved_by_home"] == pytest.approx(result.saved.tolist(), abs=0.011)
    assert found["traded_kwh"] > 0.8 * found["sharable_kwh"]


def test_books_that_are_cleared_again_give_the_same_cost_unless_a_home_changes_its_orders(tmp_path, data):
    town = RecordingTown(opened(tmp_path / "town", data, battery_kwh=0, meter_only=True))
    [month] = town.live().values()
    assert town.cost_with_factor(0, 0.5) != pytest.approx(month.market[0])
    assert town.cost_with_factor(0, 1) == pytest.approx(month.market[0])


def test_a_restart_just_after_the_orders_changes_no_bill(tmp_path, data, result):
    class Stopped(BaseException):
        pass

    town = opened(tmp_path / "town", data)
    noon_s = town.town.settings.slots_of(town.first).start + 12 * 3_600

    async def stop_after_the_orders():
        async with replaying(town) as simulation:
            clock = simulation.market.clock
            wait_until = clock.wait_until

            async def stop(time_s):
                if simulation.market.ordered_for_s == noon_s:
                    raise Stopped
                await wait_until(time_s)

            clock.wait_until = stop
            with pytest.raises(Stopped):
                await simulation.run_until(town.end_s, lambda *_: None)

    asyncio.run(stop_after_the_orders())
    assert lived(opened(tmp_path / "town", data)).paid.tolist() == result.paid.tolist()


def test_a_home_with_its_own_agent_trades_too(tmp_path, data, result):
    town = opened(tmp_path / "town", data)
    with closing(town.town.records()) as records:
        move_home(town.town, records, "home0003")
    assert lived(town).saved[2] > result.saved[2] / 2
