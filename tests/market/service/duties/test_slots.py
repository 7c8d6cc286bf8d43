import asyncio
from datetime import timedelta

import pytest
from msgspec.structs import replace

from market.agents.forecast.history import expected_of
from market.agents.ports import DeviceError
from market.households.household import Household
from market.readings.day_readings import readings_of
from tests.market.service.duties.steady_houses import ANN, SteadyHouses, live
from tests.market.service.town import FIRST, make_town, morning_after, opened, start_s, write_readings


@pytest.fixture
async def market(tmp_path):
    async with opened(make_town(tmp_path / "town", [ANN])) as market:
        yield market


async def test_a_slot_that_is_lived_again_comes_out_the_same_also_after_a_gap(market):
    market.hosting.houses = SteadyHouses()
    for hour in (2, 3, 14, 15, 19, 22, 23, 24, 25, 80):
        once = await live(market, [hour])
        assert await live(market, [hour]) == once
        market.hosting.close()
        assert await live(market, [hour]) == once


async def test_slots_that_nobody_lived_through_are_not_billed_as_zero(market):
    market.hosting.houses = SteadyHouses()
    await live(market, [0, 1, 22, 23])
    assert readings_of(market.town, market.records, FIRST).missing == [ANN]
    write_readings(market.town.inbox / "day.csv", meters=["AT1"])
    assert "1 homes billed" in await morning_after(market, FIRST)


async def test_forecasts_hold_neither_gaps_nor_what_the_agent_has_steered(market):
    market.hosting.houses = SteadyHouses()
    await live(market, [*range(26), 70, 71])
    profile, _ = expected_of(market.settings.calendar, market.records, [ANN], FIRST + timedelta(days=3))
    assert profile.load_kwh.tolist() == [pytest.approx([0.5] * 24)]


async def test_nothing_is_bought_for_a_car_that_does_not_answer(market):
    _, plans = await live(market, [20])
    assert not any(plans["ann"].net_wh)


async def test_nothing_is_made_up_and_nothing_is_a_fault_after_the_measurements_end(market):
    market.hosting.houses = SteadyHouses()
    before, _ = await live(market, [95])
    after, plans = await live(market, [96])
    assert after == before
    assert plans["ann"].faults == []


class RealHouses:
    """Devices that nobody lets live a slot after it is over, as real ones; Bob's link has a wrong setting."""

    def devices(self, home, state, at_s):
        if home.home == "bob":
            raise DeviceError("keys/mqtt.password: cannot be read")
        self.ann = SteadyHouses().devices(home, state, at_s)
        return self.ann


async def test_real_devices_are_steered_between_duties_and_released_at_the_end(tmp_path, monkeypatch):
    monkeypatch.setattr("market.service.hosting.TICK_S", 0)
    homes = [replace(ANN, battery=None, heat_pump=None), Household(home="bob", meter="AT2")]
    evening_s = start_s(FIRST) + 18 * 3600  # the car is home, and energy is dear
    async with opened(make_town(tmp_path / "town", homes)) as market:
        houses = market.hosting.houses = RealHouses()
        await market.clock.wait_until(evening_s)
        ticking = asyncio.create_task(market.hosting.keep_ticking(homes))
        [ann] = market.hosting.agents_of(homes[:1])
        for at_s in range(evening_s, evening_s + 3601, 150):
            await market.clock.wait_until(at_s)
            while ann.set_points is None or ann.set_points.until_s != at_s + ann.hold_s:
                await asyncio.sleep(0)
        readings, plans = await live(market, [18])
        ticking.cancel()
    assert readings[start_s(FIRST)]["ann"].net_wh[18] == 500
    assert [each.sentence for each in plans["bob"].faults] == ["keys/mqtt.password: cannot be read"]
    assert houses.ann.read(at_s + 60).car_w == pytest.approx(3_700)
