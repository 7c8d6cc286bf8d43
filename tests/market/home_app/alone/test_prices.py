"""When a home without a market asks for spot prices, and what it plans with meanwhile."""

import json
from datetime import date, datetime, timedelta
from itertools import pairwise
from zoneinfo import ZoneInfo

import pytest

from market.home_app.alone.prices import HomePrices
from market.home_app.alone.tariff import OwnTariff
from market.home_app.store import HomeStore
from market.households.household import Household
from market.tariffs.errors import NoPrice
from tests.market.home_app.alone.price_source import running_price_source

TODAY = date(2026, 6, 10)
TOMORROW = TODAY + timedelta(days=1)
MIDNIGHT_S = int(datetime(2026, 6, 10, tzinfo=ZoneInfo("Europe/Berlin")).timestamp())
DAY_PRICES = [200_000] * 8 + [20_000] * 48 + [200_000] * 40
"""The stand-in's prices of a summer day in Berlin."""


class Home:
    """A home whose agent is started anew for each look, as if it crashed all the time."""

    def __init__(self, folder, source):
        self.folder, self.source, self.url, self.asked_s = folder, source, source.url, []
        self.store = HomeStore(folder / "home.db", Household(home="home", meter="home"))

    def started(self, now_s=MIDNIGHT_S):
        prices = {"cents_per_kwh": 18, "feed_in_cents_per_kwh": 8, "spot_vat_percent": 19}
        tariff = OwnTariff(time_zone="Europe/Berlin", spot_source=self.url, **prices).as_tariff()
        return HomePrices(tariff, self.store, self.folder, real_s=lambda: now_s)

    def look(self, hour):
        now_s, before = MIDNIGHT_S + round(hour * 3_600), len(self.source.asked)
        try:
            return self.started(now_s).fetch(now_s)
        finally:
            self.asked_s += [now_s] * (len(self.source.asked) - before)


@pytest.fixture
def home(tmp_path):
    with running_price_source() as source:
        yield Home(tmp_path, source)


def test_each_day_is_asked_for_once_and_tomorrow_only_after_the_auction(home):
    assert [home.look(hour) for hour in (9, 10, 12.9, 13, 14, 24, 30)] == [1, 0, 0, 1, 0, 0, 0]
    assert (len(home.source.asked), home.started().of_day(TOMORROW).tolist()) == (2, DAY_PRICES)


def test_a_first_start_in_the_afternoon_leaves_a_minute_between_its_two_requests(home):
    for seconds in range(0, 200, 10):
        home.look(15 + seconds / 3_600)
    assert [each - home.asked_s[0] for each in home.asked_s] == [0, 60]


@pytest.mark.parametrize("status", [404, 429, 503])
def test_a_source_that_refuses_is_asked_four_times_an_hour(home, status):
    home.source.status = status
    for minutes in range(0, 60, 3):
        with pytest.raises(NoPrice, match="plans assume one price all day"):
            home.look(9 + minutes / 60)
    assert [later - earlier for earlier, later in pairwise(home.asked_s)] == [900] * 3
    home.source.status = 200
    assert home.look(10)


def test_late_prices_become_a_fault_in_the_evening_and_only_plans_assume_the_last_ones(home):
    home.look(9)
    home.source.status = 404
    assert not home.look(13)
    with pytest.raises(NoPrice, match="plans assume the last known prices"):
        home.look(18)
    assert home.started().expected(TOMORROW).tolist() == DAY_PRICES
    with pytest.raises(NoPrice, match="have not arrived"):
        home.started().of_day(TOMORROW)


def test_the_prices_of_another_source_are_not_used_and_old_ones_are_dropped(home):
    for day in range(12):
        home.look(24 * day + 9)
    assert home.started().expected(TODAY) is None
    assert home.started().expected(TODAY + timedelta(days=11)) is not None
    home.url += "&zone=other"
    assert home.started().expected(TODAY + timedelta(days=11)) is None


def test_a_change_to_hourly_means_also_applies_to_prices_that_have_arrived(tmp_path):
    quarters = {
        "unix_seconds": [*range(MIDNIGHT_S, MIDNIGHT_S + 86_400, 900)],
        "price": [130, 110, 90, 70] * 24,
    }
    (tmp_path / "spot.json").write_text(json.dumps(quarters | {"unit": "EUR / MWh"}))
    store = HomeStore(tmp_path / "home.db", Household(home="home", meter="home"))
    fields = {
        "cents_per_kwh": 18,
        "feed_in_cents_per_kwh": 8,
        "spot_vat_percent": 0,
        "spot_source": "./spot.json",
    }

    def prices(*, hourly):
        return HomePrices(
            OwnTariff(time_zone="Europe/Berlin", hourly=hourly, **fields).as_tariff(), store, tmp_path
        )

    assert prices(hourly=True).fetch(MIDNIGHT_S)
    assert prices(hourly=True).of_day(TODAY).tolist() == [100_000] * 96
    assert prices(hourly=False).of_day(TODAY)[:2].tolist() == [130_000, 110_000]
