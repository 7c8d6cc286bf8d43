import json
from datetime import date
from decimal import Decimal
from pathlib import Path

import numpy as np
import pytest

from market.billing.bills.key import SharingKey, make_period
from market.tariffs.errors import NoPrice, TariffError
from market.tariffs.files import read_tariff
from market.tariffs.invoice_lines import Delivered, make_invoice
from market.tariffs.spot import quarters_of
from market.tariffs.stored_prices import DayPrices, Origin, Stage, StoredPrices
from tests.chaincode.auction.neighbourhood import UTILITY, Neighbourhood
from tests.market.commands.tariff_command import call
from tests.market.service.town import make_town
from tests.market.tariffs.spot_samples import JUNE, SPOT_TARIFF, VIENNA, table

QUARTERS = quarters_of(JUNE, VIENNA)


@pytest.fixture
def write(tmp_path):
    def written(old="", new="", prices=(-500, -100.05, 0.05, 200) * 24):
        (tmp_path / "prices.csv").write_text(table({JUNE: prices}, step=1))
        (tmp_path / "tariff.yaml").write_text(SPOT_TARIFF.replace(old, new, 1))
        return tmp_path / "tariff.yaml"

    return written


def test_a_price_is_factor_times_spot_price_and_the_markup_and_halves_go_up(write):
    prices = read_tariff(write()).prices(QUARTERS[:4])
    assert (prices.utility - 85_000).tolist() == [-515_000, -103_051, 52, 206_000]
    assert (prices.feed_in + 10_000).tolist() == [-500_000, -100_050, 50, 200_000]


def test_a_longer_slot_has_the_mean_of_its_quarter_hours(write):
    tariff = read_tariff(write())
    assert set(tariff.prices(QUARTERS[::4]).feed_in) == {-110_000}
    assert tariff.prices(QUARTERS[2:6:2]).feed_in.tolist() == [90_025, -310_025]


def test_a_day_that_the_source_lacks_is_not_billed_but_planned_at_the_fallback(write):
    tariff, later = read_tariff(write()), [QUARTERS.stop]
    with pytest.raises(NoPrice, match=r"no spot prices for 2026-06-02: .*prices.csv lacks that day"):
        tariff.prices(later)
    assert tariff.prices_at(tariff.nearest(later)).feed_in.tolist() == [90_000]


def test_a_home_is_paid_to_draw_and_pays_to_feed_in(write):
    delivered = Delivered.alone(QUARTERS.start, 900, np.array([3_000, -2_000, 0, 1_000]))
    invoice = make_invoice(read_tariff(write()), delivered)
    lines = [(each.name, str(each.mean_price), each.cents) for each in (invoice.charges[0], *invoice.income)]
    assert lines == [("Energy, spot price", "-0.31975", -128), ("Energy fed in, spot price", "-0.11005", 22)]
    assert (invoice.vat_cents, invoice.total_cents) == (-20, -98)


@pytest.mark.parametrize(
    ("old", "new", "told"),
    [
        ("spot: {", "# {", "line 9, charges[0].spot_factor: has no prices to follow"),
        ("utility, spot_factor", "any, spot_factor", "is for the utility's energy alone"),
        ("1.03", "103", "spot_factor"),
        (", fallback_cents_per_kwh: 10", "", "fallback_cents_per_kwh"),
        ("prices.csv", "prices.csv, wait_until: 23:00", "leaves no time for the session"),
        ("prices.csv", "'http://example.org/prices'", "write https://"),
        ("prices.csv", "'ftp://localhost/prices'", "write https://"),
        ("prices.csv", "'https://example.org/{date}'", "unknown placeholder"),
        ("prices.csv", "'https://example.org/a b'", "is no URL"),
        ("prices.csv", "'https://example.org/{token}'", "give both or neither"),
        ("prices.csv", "'https://example.org/{token}', token_file: token", "token: does not exist"),
        ("prices.csv", "mistyped.csv", "mistyped.csv: does not exist"),
        ("prices.csv", "tariff.yaml", "tariff.yaml, line"),
        ("kwh: 3}", "kwh: -3}", "the charges on neighbours' energy are below zero"),
        ("Europe/Vienna", "'+01:10'", "is off the quarter hours"),
        ("feed_in:", "peak: [{name: A, per_kw_month: -1}]\nfeed_in:", "less than zero"),
        ("feed_in:", "peak: [{name: A, per_kw_month: 300}]\nfeed_in:", "more than 100000 cents"),
        (
            "feed_in:",
            "peak: [{name: A, per_kw_month: 1}, {name: B, per_kw_month: 1, energy_from: utility}]\nfeed_in:",
            "differ in energy_from",
        ),
    ],
)
def test_check_refuses_what_a_market_would(write, old, new, told):
    checked = call("check", write(old, new))
    assert checked.exit_code != 0
    assert checked.stdout == ""
    assert told in " ".join(checked.stderr.split())


@pytest.mark.parametrize(
    ("currency", "fallback", "per_mwh", "told"),
    [
        ("EUR", 10, [800] * 96, "is 80 hundredths of EUR per kWh, far above usual prices"),
        ("EUR", 10, [0.08] * 96, "is 0.008 hundredths of EUR per kWh, far below usual prices"),
        ("EUR", 10, [80] * 60 + [4_000, -500, 0] * 12, None),
        ("SEK", 90, [800] * 96, None),
        ("SEK", 90, [8_000] * 96, "far above the fallback price of about 90; check the unit"),
        ("SEK", 0, [800] * 96, None),
    ],
)
def test_check_warns_of_spot_prices_in_another_unit(write, currency, fallback, per_mwh, told):
    file = write("fallback_cents_per_kwh: 10", f"fallback_cents_per_kwh: {fallback}", prices=per_mwh)
    for each in (file, file.with_name("prices.csv")):
        each.write_text(each.read_text().replace("EUR", currency).replace("eur_", f"{currency}_"))
    warnings = json.loads(call("check", file, "--json").stdout)["warnings"]
    assert [told in each for each in warnings] == ([True] if told else [])


def test_check_tells_what_the_source_holds(write):
    facts = json.loads(call("check", write(prices=[-5, 80, "", 9] + [50] * 92), "--json").stdout)
    assert facts["spot_prices"].endswith("2026-06-01 to 2026-06-01, from -0.50 to 8.00 cents per kWh")
    assert facts["warnings"] == ["spot prices are not complete on 1 of these days, first on 2026-06-01"]


@pytest.mark.parametrize(
    ("old", "new", "told"),
    [
        ("", "", "is fine"),
        ("'+01:00'", "UTC", "give both the same time_zone"),
        ("vat_percent", "valid_until: 2024-12-31\nvat_percent", "until 2024-12-31, not on"),
        ("2024-01-01", "2099-01-01", "holds from 2099-01-01, not on"),
    ],
)
def test_check_tries_a_tariff_on_a_town(write, tmp_path, old, new, told):
    town, file = make_town(tmp_path / "town", homes=()), write("Europe/Vienna", "'+01:00'")
    file.write_text(file.read_text().replace(old, new).replace("prices.csv", "'https://example.org'"))
    checked = call("check", file, "--town", town.path)
    assert (checked.exit_code == 0) == (not old)
    assert told in " ".join(checked.output.split())


@pytest.mark.parametrize(
    ("known", "day", "hours"),
    [
        (date(2026, 3, 28), date(2026, 3, 29), [0, 1, *range(3, 24)]),
        (date(2026, 3, 29), date(2026, 3, 30), [0, 1, 2, 2, *range(3, 23)]),
        (date(2026, 10, 24), date(2026, 10, 25), [0, 1, 2, *range(2, 24)]),
        (date(2026, 10, 25), date(2026, 11, 1), [0, 1, 2, *range(4, 25)]),
    ],
)
def test_a_previous_days_prices_stand_at_the_same_clock_times(tmp_path, known, day, hours):
    kept, by_hour = StoredPrices(tmp_path, VIENNA), np.arange(len(quarters_of(known, VIENNA))) // 4
    kept.finish(known, DayPrices(by_hour, Origin.EXCHANGE))
    assert kept.previous(day).nano_per_wh.tolist() == np.repeat(hours, 4).tolist()


def test_only_the_exchanges_prices_of_the_last_week_take_a_days_place(tmp_path):
    kept = StoredPrices(tmp_path, VIENNA)
    kept.finish(JUNE, DayPrices(np.full(96, -1), Origin.EXCHANGE))
    kept.finish(date(2026, 6, 8), kept.previous(date(2026, 6, 8)))
    assert kept.previous(date(2026, 6, 9)) is None


@pytest.mark.parametrize("cut", [0, 60, -44])
def test_a_damaged_day_is_named(tmp_path, cut):
    kept, file = StoredPrices(tmp_path, VIENNA), tmp_path / "2026-06-01.csv"
    kept.write(JUNE, Stage.FINAL, DayPrices(np.full(96, 123_456), Origin.EXCHANGE))
    file.write_text(file.read_text()[:cut])
    with pytest.raises(TariffError, match=r"2026-06-01.csv: .*restore it from a backup"):
        kept.of_day(JUNE)


def test_the_example_of_the_tariff_page_opens_every_day(tmp_path):
    page = (Path(__file__).parents[3] / "docs/reference/files/tariffs.md").read_text()
    (tmp_path / "mine.yaml").write_text(page.split("```yaml")[1].split("```")[0])
    assert "is fine" in call("check", tmp_path / "mine.yaml").stdout
    tariff, street, lowest = read_tariff(tmp_path / "mine.yaml"), Neighbourhood(0), 0
    for day in map(date.fromordinal, range(tariff.first, tariff.end)):
        period = make_period(tariff, SharingKey(), first=day, days=1, slot_s=3_600, organisation="north")
        street.advance_to(period.slot_start_s - 3_600)
        prices = period.shortfall_nano_per_wh, period.surplus_nano_per_wh, period.sharing.fee_nano_per_wh
        street.set_tariff(*prices, day_start_s=period.slot_start_s, day_s=3_600 * period.slots)
        street.submit(UTILITY, "metering:open_period", period)
        lowest = min(lowest, *period.surplus_nano_per_wh)
    assert street.event_names().count("tariff_set") == 1 + 365
    assert lowest == -10_000


def test_a_fixed_price_between_neighbours_gives_way_to_the_spot_price(write):
    key = SharingKey(inside_cents_per_kwh=Decimal(10))
    tariff = read_tariff(write("{spot_factor: 1, cents_per_kwh: -1}", "{cents_per_kwh: 5}"))
    period = make_period(tariff, key, first=JUNE, days=1, slot_s=900, organisation="north")
    assert period.sharing.inside_nano_per_wh.values[:4] == (50_000, 50_000, 55_052, 100_000)
