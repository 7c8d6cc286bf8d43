"""Work on many homes goes in chunks, which change no result, wherever a stop comes between them."""

import asyncio
from contextlib import closing
from itertools import count

import pytest

from market.households.household import HomeBattery, Household
from market.households.readings import Reading, Source
from market.service.market import AT_FIRST, AT_ONCE, TURN_S, in_turns
from market.storage.records import Records
from market.storage.records.part import NAMES_AT_ONCE
from tests.identity.postgres import running_postgres
from tests.market.service.duties.steady_houses import SteadyHouses, live
from tests.market.service.town import FIRST, make_town, opened

BATTERY = HomeBattery(capacity_kwh=5, power_kw=2)
HOMES = [Household(home=f"home{n}", meter=f"AT{n}", battery=None if n % 2 else BATTERY) for n in range(5)]


class CountingHouses(SteadyHouses):
    async def counted_wh(self, homes, start_s):
        return {each.home: start_s % 997 + row for row, each in enumerate(homes)}


class Stopped(Exception):
    pass


@pytest.fixture(params=["sqlite", pytest.param("postgresql", marks=pytest.mark.long)])
def url(request, tmp_path):
    if request.param == "sqlite":
        yield f"sqlite:///{tmp_path / 'records.db'}"
        return
    with running_postgres() as server:
        yield server.new_database()


def test_readings_of_more_homes_than_a_statement_names_are_all_found_and_no_others(url):
    days = {f"home{n}": Reading(net_wh=[n]) for n in range(2 * NAMES_AT_ONCE + 2)}
    with closing(Records(url)) as records:
        records.put_readings(0, dict.fromkeys(days, Reading(net_wh=[-1])), source=Source.LIVE)
        records.put_readings(0, days, source=Source.LIVE)
        del days["home7"]
        assert records.readings(0, 1, source=Source.LIVE, homes=[*days, "nobody"]) == {0: days}
        assert records.readings(0, 1, source=Source.LIVE, homes=[]) == {}


@pytest.mark.parametrize(("turn_s", "at_once"), [(1, AT_ONCE), (TURN_S, AT_FIRST)])
async def test_calls_for_many_homes_go_together_as_far_as_the_ledger_keeps_up(turn_s, at_once):
    under_way, most, numbers = set(), [], list(range(4 * AT_ONCE))

    async def call(number):
        under_way.add(number)
        await asyncio.sleep(0)
        most.append(len(under_way))
        under_way.remove(number)
        return number

    assert await in_turns(map(call, numbers), seconds=count(step=turn_s).__next__) == numbers
    assert max(most) == at_once


@pytest.mark.long
async def test_a_stop_between_any_two_chunks_changes_no_reading(tmp_path, monkeypatch):
    def readings(market):
        return [market.records.readings(0, 2**40, source=each) for each in (Source.LIVE, Source.METER)]

    hours = range(20, 26)  # over a midnight; each slot has three chunks of each source
    async with opened(make_town(tmp_path / "whole", HOMES)) as market:
        market.hosting.houses = CountingHouses()
        await live(market, hours)
        expected = readings(market)
    monkeypatch.setattr("market.agents.forecast.history.CHUNK_HOMES", 2)
    async with opened(make_town(tmp_path / "stopped", HOMES)) as market:
        market.hosting.houses, put = CountingHouses(), market.records.put_readings
        for writes, hour in enumerate(hours):
            allowed = iter(range(writes))

            def put_until_stopped(*arguments, allowed=allowed, **options):
                if next(allowed, None) is None:
                    raise Stopped
                put(*arguments, **options)

            with monkeypatch.context() as patch:
                patch.setattr(market.records, "put_readings", put_until_stopped)
                with pytest.raises(Stopped):
                    await live(market, [hour])
            market.hosting.close()
            await live(market, [hour])
        assert readings(market) == expected


async def test_the_service_sees_the_plans_of_a_session_that_ends_after_it_has_asked(tmp_path):
    async with opened(make_town(tmp_path / "town", HOMES[:2])) as market:
        assert not (await market.plans(FIRST)).any()
        market.records.put_day_plans(market.slots_of(FIRST).start, {"home1": list(range(24))})
        assert (await market.plans(FIRST)).tolist() == [[0] * 24, list(range(24))]
