"""A replay that slows down for people to look at it."""

import asyncio
from contextlib import closing

import pytest

from market.read_model import keeper
from market.read_model.views import Views
from market.service.views import open_views
from market.simulation.replay.run import replay
from market.simulation.replay.town import open_town
from tests.market.simulation.replay.days import write_days


class Shown(Exception):
    pass


@pytest.mark.long
async def test_the_read_model_has_caught_up_when_a_replay_slows_down(tmp_path, monkeypatch):
    data = write_days(tmp_path / "data", days=10)
    replayed = open_town(tmp_path / "town", data, days=1, tariff=str(data / "tariff.yaml"), most_homes=3)
    from_s, awaited = replayed.start_s + 2 * 3_600, asyncio.Event()
    read, catch_up = keeper.with_records, keeper.Keeper.caught_up

    async def read_only_if_awaited(*arguments):
        await awaited.wait()
        return await read(*arguments)

    async def caught_up(self):
        awaited.set()
        await catch_up(self)

    def on_duty(event, _):
        if event.at_s >= from_s:
            raise Shown

    monkeypatch.setattr(keeper, "with_records", read_only_if_awaited)
    monkeypatch.setattr(keeper.Keeper, "caught_up", caught_up)
    with pytest.raises(Shown):
        await replay(replayed, speed=10**6, slow_from_s=from_s, on_duty=on_duty)
    with closing(open_views(replayed.town)) as database:
        assert len(Views(database).homes()) == 3
