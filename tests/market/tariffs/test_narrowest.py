"""Named tariffs narrow a market's prices, keep their history, and are sealed without loss."""

import json
from datetime import date
from decimal import Decimal

import numpy as np
import pytest
from typer.testing import CliRunner

from market.billing.home_tariffs import own_tariff, stays_outside
from market.tariffs.admission import Admission
from market.tariffs.errors import NoPrice, TariffError
from market.tariffs.files import read_tariff
from market.tariffs.history import TariffHistory, followed_by, with_added_tariffs
from market.tariffs.home_choices import TariffChoice
from market.tariffs.marketable import require_marketable, require_shared_only
from market.tariffs.narrowest import ends_sharing, narrowest_prices
from market.tariffs.narrowing import Narrower, find_narrowing
from market.tariffs.sealed import seal, unseal
from market.tariffs.spot import quarters_of
from tests.market.billing.several_tariffs import DYNAMIC_INSIDE, SPOT_CENTS, TARIFFS
from tests.market.tariffs.spot_samples import table
from wattloom import cli

MAY, JUNE, JULY = (date(2024, month, 1) for month in (5, 6, 7))
ONE_TARIFF = TARIFFS.partition("tariffs:")[0].replace("spot: ", "# ")
PUMP, DYNAMIC = (TariffChoice(name="Heat pump"),), (TariffChoice(name="Dynamic"),)


@pytest.fixture
def read(tmp_path):
    def read(text):
        (file := tmp_path / "tariff.yaml").write_text(text)
        return read_tariff(file).with_spot(None)

    return read


def cents_at_noon(prices):
    return [row[48] / 10_000 for row in (prices.utility, prices.neighbours, prices.feed_in)]


def narrowest_at_noon(tariff, day, own=None):
    return cents_at_noon(narrowest_prices(tariff, quarters_of(day, tariff.zone), own))


def own_at_noon(tariff, choices, day):
    return cents_at_noon(own_tariff(tariff, choices, day).prices(quarters_of(day, tariff.zone)))


def test_supply_prices_are_compared_without_their_fees(read):
    """The main tariff has the higher price, but with its high fee a neighbour's kWh is worth less to it."""
    tariff = read(TARIFFS.replace("neighbours, cents_per_kwh: 3}", "neighbours, cents_per_kwh: 10}", 1))
    assert narrowest_at_noon(tariff, JUNE) == [19 + 1.5, 1.5, 8.03]
    assert narrowest_at_noon(tariff, JUNE, 123_100)[2] == 12.31
    assert narrowest_at_noon(tariff, JUNE, 50_000)[2] == 8.03


@pytest.mark.parametrize(
    ("cents", "ends"), [(0, False), (12.31, False), (17, False), (20.5, True), (28.74, True)]
)
def test_a_feed_in_price_ends_sharing_if_it_reaches_the_supply_price_in_half_of_the_day(read, cents, ends):
    assert ends_sharing(read(TARIFFS), JUNE, round(cents * 10_000)) == ends


@pytest.mark.parametrize(
    ("day", "ends"), [(date(2023, 1, 1), False), (MAY, False), (JULY, True), (date(2025, 1, 1), True)]
)
def test_a_feed_in_price_is_compared_with_the_prices_of_the_tariffs_nearest_day(read, day, ends):
    old_price = "cents_per_kwh: 20, valid_until: 2024-06-30}"
    new_line = "{name: Energy, part: energy, energy_from: utility, cents_per_kwh: 10, valid_from: 2024-07-01}"
    text = ONE_TARIFF.replace("cents_per_kwh: 20}", f"{old_price}\n  - {new_line}")
    assert ends_sharing(read(f"{text}valid_until: 2024-12-31\n"), day, 200_000) == ends


def test_the_history_keeps_each_days_prices_of_a_named_tariff_and_whether_it_shared(read):
    later = DYNAMIC_INSIDE.replace("cents_per_kwh: 17", "cents_per_kwh: 18")
    joined = followed_by(followed_by(read(ONE_TARIFF), read(TARIFFS), JUNE), read(later), JULY)
    assert [narrowest_at_noon(joined, day)[0] for day in (MAY, JUNE, JULY)] == [29, 22, 18 + 1.5]
    assert [own_at_noon(joined, PUMP, day)[0] for day in (MAY, JUNE, JULY)] == [22, 22, 23]
    assert [stays_outside(joined, DYNAMIC, day) for day in (MAY, JUNE, JULY)] == [True, True, False]
    assert [joined.follows_spot(day) for day in (MAY, JUNE)] == [False, True]


def test_a_list_that_a_named_tariff_gives_up_follows_the_main_tariff_from_then_on(read):
    own = TARIFFS.replace("    fixed: []\n", "    feed_in: [{cents_per_kwh: 9}]\n")
    joined = followed_by(read(own), read(TARIFFS), JUNE)
    assert [own_at_noon(joined, PUMP, day)[2] for day in (MAY, JUNE)] == [9, 8.03]


def test_a_tariff_that_is_added_later_prices_earlier_days_unless_it_needs_spot_prices(read):
    tariff = with_added_tariffs(read(ONE_TARIFF), read(TARIFFS), date.max)
    assert narrowest_at_noon(tariff, MAY)[0] == 29
    assert own_at_noon(tariff, PUMP, MAY)[0] == 22
    with pytest.raises(NoPrice, match="Dynamic cannot price these days"):
        own_tariff(tariff, DYNAMIC, MAY)


def test_a_named_tariff_cannot_be_dropped(read, tmp_path):
    history = TariffHistory(tmp_path / "tariffs")
    history.add(read(TARIFFS), MAY)
    assert history.newest() == read(TARIFFS)
    with pytest.raises(TariffError, match="Heat pump is missing under tariffs; keep its name"):
        history.require_fit(read(ONE_TARIFF))


def test_sealing_keeps_an_empty_list_and_a_tariff_that_does_not_share(read):
    tariff = read(TARIFFS)
    quarters = quarters_of(JUNE, tariff.zone)
    unsealed, _ = unseal(seal(tariff, JUNE), quarters.start, quarters.stop)
    assert unsealed.tariffs == tariff.tariffs


def test_each_named_tariff_must_suit_a_market(read):
    with pytest.raises(
        TariffError, match="Town, Heat pump: the charges on neighbours' energy are below zero"
    ):
        require_marketable(read(TARIFFS.replace("cents_per_kwh: 1.5", "cents_per_kwh: -1.5")))
    with pytest.raises(TariffError, match="peak, shares"):
        require_shared_only(read(TARIFFS))


@pytest.mark.parametrize("cents", ["-1", "1001", "8.00001"])
def test_an_own_feed_in_price_is_checked(cents):
    with pytest.raises(ValueError, match="feed_in_cents_per_kwh"):
        TariffChoice(feed_in_cents_per_kwh=Decimal(cents))


def test_the_narrowing_names_each_tariff_and_counts_the_hours_without_sharing(read):
    spot = {JUNE: np.repeat(SPOT_CENTS * 10_000, 4).astype(np.int64)}
    tariff = read(DYNAMIC_INSIDE).with_admissions([Admission(own_feed_in_nano_per_wh=123_100)])
    found = find_narrowing(tariff, JUNE, spot)
    assert found.narrowers == [
        Narrower(tariff="Heat pump", narrowed_hours=24, mean_cents=6.83, closed_hours=0),
        Narrower(tariff="Dynamic", narrowed_hours=24, mean_cents=8.58, closed_hours=2),
        Narrower(tariff="", narrowed_hours=24, mean_cents=4.28, closed_hours=0),
    ]
    assert (found.hours, found.closed_hours, found.at_fallback) == (24, 4, False)
    assert find_narrowing(read(DYNAMIC_INSIDE), JUNE, {}).at_fallback
    assert find_narrowing(read(ONE_TARIFF), JUNE, {}) is None


def test_tariff_show_takes_a_named_tariff_and_needs_no_spot_prices_for_it(read, tmp_path):
    read(TARIFFS)
    command = ["tariff", "show", str(tmp_path / "tariff.yaml"), "--at", str(JUNE), "--named", "heat pump"]
    said = CliRunner().invoke(cli.app, command).output
    assert said.startswith("Town, Heat pump\n")
    assert "22.0000" in said


def test_tariff_check_says_which_tariff_narrows_the_prices(read, tmp_path):
    zone = read(DYNAMIC_INSIDE).zone
    (tmp_path / "prices.csv").write_text(table({JUNE: SPOT_CENTS * 10}, zone))
    command = ["tariff", "check", str(tmp_path / "tariff.yaml")]
    said = CliRunner().invoke(cli.app, command).output
    assert "Dynamic narrows the prices in 24 hours, by 8.58 cents per kWh on average" in said
    assert "nothing can be shared in 2 of 24 hours" in said
    assert "no line follows the spot prices" not in said
    assert (
        json.loads(CliRunner().invoke(cli.app, [*command, "--json"]).stdout)["narrowing"]["closed_hours"] == 2
    )
