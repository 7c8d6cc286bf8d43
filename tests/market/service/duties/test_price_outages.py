"""After a pause, days stay open while their source gives no answer."""

import pytest

from market.service.duties.spot_prices import fetch_late_prices, set_prices
from market.service.run import run
from market.storage.agenda import WAITS, Duty
from market.tariffs.stored_prices import Origin, Stage
from tests.market.service.duties.spot_market import TARIFF, at
from tests.market.service.duties.support import june, town_of
from tests.market.service.town import FIRST, ZONE, morning_after, opened, write_readings
from tests.market.tariffs.price_stand_in import price_server


@pytest.fixture
def server():
    with price_server(ZONE) as made:
        yield made


@pytest.fixture
def town(tmp_path, server):
    return town_of(tmp_path, tariff=TARIFF.replace("prices.csv", f'"{server.url}"'))


async def origins_at(market, at_s, days=range(2, 7)):
    await market.clock.wait_until(at_s)
    await set_prices(market)
    return [getattr(market.town.spot_prices.read(june(day)), "origin", None) for day in days]


async def test_the_days_of_a_pause_and_late_prices_are_asked_for_as_ranges(town, server):
    server.lacks, server.requests_left = {june(3), june(4), june(5)}, 2
    async with opened(town) as market:
        own, substitute = Origin.EXCHANGE, Origin.PREVIOUS_DAY
        assert await origins_at(market, at(june(6), 9)) == [own, substitute, None, None, own]
        assert server.asked == [(2, 6), (3, 3), (4, 4)]
        assert await origins_at(market, at(june(6), 9) + 20) == [own, substitute, None, None, own]
        assert len(server.asked) == 3
        server.requests_left = 3
        assert await origins_at(market, at(june(6), 10)) == [own, *[substitute] * 3, own]
        server.lacks, server.requests_left = set(), 1
        assert len(await fetch_late_prices(market)) == 3
        assert set(town.spot_prices.read(june(5), Stage.LATE).nano_per_wh) == {5_000}


async def test_an_open_day_is_billed_by_its_own_prices_once_the_source_is_back(town, server):
    server.requests_left, server.refusal = 0, (503, {})
    write_readings(town.inbox / "day.csv")
    async with opened(town) as market:
        assert "no bills: its spot prices are not set" in await morning_after(market, FIRST)
        heard, now_s = [], int(market.clock.seconds())
        await run(market, until_s=now_s + 3_600, told=lambda event, note: heard.append((event.duty, note)))
        assert heard[-1][0] is Duty.SLOT
        assert heard[-1][1].endswith("maintenance; try again later; the day stays open until 2024-07-05")
        assert not market.records.entries(WAITS)
        server.requests_left = 1
        assert "2024-06-02: 2 homes billed" in await morning_after(market, june(3))
        assert set((await market.period(FIRST)).shortfall_nano_per_wh.values) == {2_060 + 85_000}


@pytest.mark.parametrize(
    ("first_asked_s", "last_s"),
    [
        (at(june(3), 9), at(june(30), 5 * 24 + 12)),
        (at(june(30), 10 * 24), at(june(30), 11 * 24)),
        (at(june(3), 57 * 24 + 12), at(june(3), 58 * 24)),
    ],
    ids=["invoices are due", "a day after a longer pause", "the ledger closes the day"],
)
async def test_an_open_day_gets_its_substitute_when_billing_can_wait_no_longer(
    town, server, first_asked_s, last_s
):
    server.requests_left, server.refusal = 0, (500, {})
    async with opened(town) as market:
        assert await origins_at(market, first_asked_s, [2]) == [None]
        assert await origins_at(market, last_s - 11 * 3_600, [2]) == [None]
        assert await origins_at(market, last_s, [2]) == [Origin.FALLBACK]


async def test_tomorrow_gets_its_substitute_on_time_because_its_session_needs_prices(town, server):
    server.requests_left = 0
    async with opened(town) as market:
        assert await origins_at(market, at(june(1), 17), [2]) == [None]
        assert await origins_at(market, at(june(1), 18), [2]) == [Origin.FALLBACK]
