"""A large market's checks are computed again when an input changes, and not each time."""

from contextlib import closing
from types import SimpleNamespace

import pytest
from msgspec.structs import replace

from market.billing.customers import Customer
from market.commands.market.keys import while_stopped
from market.households.household import Household
from market.read_model.views import Views
from market.service.health import checks
from market.service.views import open_views
from market.storage import size_cache
from market.storage.key_faults import NEXT
from market.storage.size_cache import SizeCache
from tests.market.billing.bank.office import UTILITY
from tests.market.service.town import make_town

HOMES = [Household(home=f"home{number}", meter=f"AT{number}") for number in range(30_000)]


@pytest.fixture
def clock():
    return SimpleNamespace(s=0)


def cache_of(homes, clock):
    cache = SizeCache(lambda: clock.s)
    cache.homes(SimpleNamespace(homes_version=lambda: 1, households=lambda: homes))
    return cache


@pytest.mark.parametrize(
    ("after_s", "key", "expected"), [(599, "same", "old"), (600, "same", "new"), (0, "other", "new")]
)
def test_a_result_about_money_is_never_stale_and_is_kept_for_ten_minutes(clock, after_s, key, expected):
    cache = cache_of(HOMES, clock)
    cache.until_changed("balances", "same", lambda: "old")
    clock.s = after_s
    assert cache.until_changed("balances", key, lambda: "new") == expected


@pytest.mark.parametrize(
    ("later_s", "key", "expected"),
    [(599, "same", "old"), (600, "same", "new"), (19, "other", "old"), (20, "other", "new")],
)
def test_30000_homes_keep_a_result_for_ten_minutes_or_twenty_seconds_after_a_change(
    clock, later_s, key, expected
):
    cache = cache_of(HOMES, clock)
    cache.get("result", "same", lambda: "old")
    clock.s = later_s
    assert cache.get("result", key, lambda: "new") == expected


def test_a_small_market_keeps_nothing(clock):
    cache = cache_of(HOMES[:49], clock)
    cache.get("result", "same", lambda: "old")
    assert cache.get("result", "same", lambda: "new") == "new"


@pytest.fixture
def market(tmp_path, monkeypatch):
    """A market of two homes, whose checks keep their results as long as those of a large one."""
    monkeypatch.setattr(size_cache, "HOMES_PER_SECOND_KEPT", 1e-6)
    monkeypatch.setattr(checks, "FRESH_S", -1)
    town = make_town(tmp_path / "town")
    (town.path / "customers.yaml").write_text(UTILITY)
    with closing(town.records()) as records, closing(open_views(town)) as views:
        records.put_households((), customers={home.home: Customer(name="A") for home in records.households()})
        health = checks.Health(town, records, Views(views))
        for _ in range(2):
            health.checks()
        yield SimpleNamespace(town=town, records=records, health=health)


def states(market):
    return {check.name: check.state for check in market.health.checks()}


def test_unchanged_homes_and_customers_are_not_read_again(market, monkeypatch):
    before = states(market)
    for name in ("households", "customers"):
        monkeypatch.setattr(market.records, name, lambda *_: pytest.fail("all rows are read"))
    assert states(market) == before


def test_a_home_without_a_customer_that_another_process_adds_is_seen(market):
    assert states(market)["customers"] == "ok"
    with closing(market.town.records()) as other:
        other.put_households([HOMES[0]])
    assert states(market)["customers"] == "warning"


def test_a_mistake_in_the_file_of_customers_is_seen(market):
    (market.town.path / "customers.yaml").write_text("utility: [")
    assert states(market)["customers"] == "warning"


def test_a_large_file_that_is_damaged_in_place_is_seen(market):
    market.town.invoices.mkdir(exist_ok=True)
    report = market.town.invoices / "last-run.json"
    report.write_text('{"today": "2024-06-05", "through": "2024-05-01"}')
    assert "damaged_files" not in states(market)
    report.write_text('{"today": "2024-06-05"')
    assert states(market)["damaged_files"] == "failing"


def test_a_replacement_of_a_key_that_breaks_off_is_seen(market):
    with while_stopped(market.town):
        (market.town.keys / "bank" / NEXT).mkdir()
    assert states(market)["unfinished_keys"] == "failing"


def test_each_change_of_a_home_or_a_customer_raises_the_version(market):
    records = market.records
    [home, *_] = records.households()
    versions = [records.homes_version()]
    for change in (
        lambda: records.change_household(home.home, connection_kw=7),
        lambda: records.put_households([replace(home, connection_kw=8)]),
        lambda: records.put_households((), customers={home.home: Customer(name="B")}),
        lambda: records.erase(home.home),
    ):
        change()
        versions.append(records.homes_version())
    assert versions == sorted(set(versions))
