"""A family's own tariff: its prices, its place in home.toml, and its mistakes."""

from datetime import date, datetime
from zoneinfo import ZoneInfo

import numpy as np
import pytest

from market.home_app.alone.tariff import SOURCES, tariff_of
from market.home_app.settings import HomeError, HomeSettings, read_settings, settings_text
from market.tariffs.bidding_zones import bidding_zone_in
from market.tariffs.stored_prices import DayPrices, Origin
from wattloom.form import WrongField

FIXED = {"time_zone": "Europe/Berlin", "cents_per_kwh": "32.1", "feed_in_cents_per_kwh": "7.94"}
NIGHT = {"hours": "22:00-06:00", "cents_per_kwh": "21"}
WEEKEND = {"hours": "06:00-22:00", "days": "weekend", "cents_per_kwh": "25"}
SPOT = FIXED | {"spot_source": "awattar", "bidding_zone": "AT", "spot_vat_percent": "20"}


def cents(tariff, day, hour):
    """Return the prices to buy and to feed in at an hour of June 2026, whose 6th is a Saturday."""
    prices = tariff.prices([int(datetime(2026, 6, day, hour, tzinfo=ZoneInfo("Europe/Berlin")).timestamp())])
    return prices.utility[0] / 10_000, prices.feed_in[0] / 10_000


def test_a_period_takes_the_place_of_the_usual_price_by_the_local_clock():
    tariff = tariff_of(FIXED | {"periods": [NIGHT, WEEKEND]}).as_tariff()
    times = [(5, 5), (5, 6), (5, 21), (5, 22), (6, 12)]
    assert [cents(tariff, *each) for each in times] == [(each, 7.94) for each in (21, 32.1, 32.1, 21, 25)]


@pytest.mark.parametrize(("follows", "feed_in"), [("no", 7.94), ("yes", 2.94)])
def test_vat_is_added_to_the_spot_price_of_purchases_only(follows, feed_in):
    minus_five_cents = DayPrices(np.full(96, -50_000), Origin.EXCHANGE)
    tariff = tariff_of(SPOT | {"feed_in_follows_spot": follows}).as_tariff().with_spot(minus_five_cents)
    assert cents(tariff, 5, 12) == (26.1, feed_in)


def test_each_named_source_asks_for_the_chosen_zone():
    for source, zones in SOURCES.items():
        for zone in zones:
            own = tariff_of(SPOT | {"spot_source": source, "bidding_zone": zone})
            assert bidding_zone_in(own.spot_place) == zone
            assert own.needs_token == (source == "entsoe")


@pytest.mark.parametrize("answers", [FIXED, FIXED | {"periods": [NIGHT, WEEKEND]}, SPOT])
def test_settings_with_a_tariff_read_back_and_need_no_portal(tmp_path, answers):
    file, settings = tmp_path / "home.toml", HomeSettings(tariff=tariff_of(answers))
    file.write_text(settings_text(settings))
    assert read_settings(file) == settings
    assert settings.is_alone is True


def test_settings_without_portal_and_tariff_name_both(tmp_path):
    (tmp_path / "home.toml").write_text("tick_s = 20\n")
    with pytest.raises(HomeError, match=r"name your utility's portal, or add the table \[tariff\]"):
        read_settings(tmp_path / "home.toml")


@pytest.mark.parametrize(
    ("answers", "sentence"),
    [
        (FIXED | {"cents_per_kwh": "0.32"}, "^cents_per_kwh: .* write 32"),
        (FIXED | {"cents_per_kwh": "0"}, "^cents_per_kwh: must be above 0"),
        (FIXED | {"cents_per_kwh": "nan"}, "^cents_per_kwh: is 'nan'"),
        (FIXED | {"feed_in_cents_per_kwh": "0.08"}, "^feed_in_cents_per_kwh: .* write 8"),
        (FIXED | {"time_zone": "Berlin"}, "^time_zone: unknown"),
        (FIXED | {"periods": [NIGHT | {"hours": "22:10-06:00"}]}, r"^periods\[0\].hours: .* quarter hours"),
        (
            FIXED | {"periods": [NIGHT, WEEKEND | {"hours": "05:00-07:00"}]},
            "^periods: two prices .* at 05:00",
        ),
        (FIXED | {"periods": [NIGHT] * 120}, "^periods: .* at most 12"),
        (
            FIXED | {"periods": [NIGHT | {"cents_per_kwh": "0.21"}]},
            r"^periods\[0\].cents_per_kwh: .* write 21",
        ),
        (FIXED | {"periods": [{"cents_per_kwh": "21"}]}, r"^periods\[0\].hours: is missing"),
        (
            FIXED | {"periods": [{"cents_per_kwh": "21", "valid_from": "2027-01-01"}] * 2},
            "older a valid_until",
        ),
        (FIXED | {"extra_holidays": ["15-08"]}, "^extra_holidays: .* write the month first"),
        (FIXED | {"holidays": "Bavaria"}, "^holidays: .* such as AT or DE-BY"),
        (FIXED | {"hourly": "yes"}, "^hourly: needs spot prices"),
        (FIXED | {"export_limit_kw": "5400"}, "^export_limit_kw: "),
        (FIXED | {"peak_least_kw": "2.5"}, "^peak_per_kw_month: is missing"),
        (FIXED | {"peak_per_kw_month": "450"}, "^peak_per_kw_month: .*100"),
        (
            FIXED | {"peak_per_kw_month": "4.5", "peak_least_kw": "25"},
            "^peak_least_kw: is more than the grid connection",
        ),
        (FIXED | {"feed_in_follows_spot": "yes"}, "add spot_source"),
        (SPOT | {"spot_source": "awatar"}, "^spot_source: is unknown"),
        (SPOT | {"spot_source": "http://example.org/prices"}, "^spot_source: .* write https"),
        (SPOT | {"bidding_zone": "NL"}, "^bidding_zone: .* AT, DE-LU"),
        (SPOT | {"currency": "CHF"}, "^currency: .* euros"),
        (SPOT | {"spot_vat_percent": ""}, "^spot_vat_percent: is needed"),
        (SPOT | {"spot_vat_percent": "0.19"}, "^spot_vat_percent: is needed in per cent"),
    ],
)
def test_a_mistake_names_its_field_and_the_remedy(answers, sentence):
    with pytest.raises(WrongField, match=sentence):
        tariff_of(answers)


def test_prices_change_on_their_dates_and_hours_still_apply(tmp_path):
    periods = [
        {"cents_per_kwh": "35", "valid_from": "2026-06-03", "valid_until": "2026-06-04"},
        NIGHT | {"valid_until": "2026-06-03"},
        NIGHT | {"cents_per_kwh": "19", "valid_from": "2026-06-04"},
    ]
    feed_in = [{"cents_per_kwh": "6", "valid_from": "2026-06-05"}]
    settings = HomeSettings(tariff=tariff_of(FIXED | {"periods": periods, "feed_in_periods": feed_in}))
    (tmp_path / "home.toml").write_text(settings_text(settings))
    tariff = read_settings(tmp_path / "home.toml").tariff.as_tariff()
    assert [cents(tariff, day, 12) for day in (2, 3, 4, 5)] == [
        (32.1, 7.94),
        (35, 7.94),
        (35, 7.94),
        (32.1, 6),
    ]
    assert [cents(tariff, *each)[0] for each in ((3, 23), (4, 0))] == [21, 19]


@pytest.mark.parametrize(("holidays", "at_noon"), [("DE-BY", 25), ("at", 25), ("DE-BE", 32.1), ("", 32.1)])
def test_corpus_christi_has_sundays_prices_where_it_is_a_public_holiday(holidays, at_noon):
    own = tariff_of(SPOT | {"periods": [WEEKEND], "holidays": holidays})
    tariff = own.as_tariff().with_spot(DayPrices(np.zeros(96, dtype=int), Origin.EXCHANGE))
    assert [cents(tariff, day, 12)[0] for day in (3, 4)] == [32.1, at_noon]
    noon_s = int(datetime(2026, 6, 4, 12, tzinfo=tariff.zone).timestamp())
    assert tariff.prices_at(tariff.nearest([noon_s])).utility[0] == round(at_noon * 10_000)


def test_added_holidays_have_sundays_prices_and_are_listed_with_the_public_ones():
    added = ["08-15", "2026-06-03", "easter-2", "easter+1"]
    own = tariff_of(FIXED | {"periods": [WEEKEND], "holidays": "CH", "extra_holidays": added})
    assert [cents(own.as_tariff(), day, 12)[0] for day in (2, 3)] == [32.1, 25]
    listed = {f"{day:%m-%d}" for day in own.holidays_from(date(2026, 1, 1))}
    assert listed >= {"04-03", "04-06", "06-03", "08-01", "08-15"}
    assert date(2027, 6, 3) not in own.holidays_from(date(2027, 1, 1))
