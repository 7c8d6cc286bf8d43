"""An assessment states what the meters and the tariff give, and says what it has left out."""

import asyncio
import csv
import json
import random
import re
from datetime import UTC, date, datetime, timedelta
from zoneinfo import ZoneInfo

import numpy as np
import pytest

from market.commands.market.assess import assess
from market.meter_files.tables.table import DataError
from market.simulation.replay.run import replay
from market.simulation.replay.town import EXAMPLE_TARIFF, open_town
from market.tariffs.errors import TariffError
from tests.market.tariffs.price_stand_in import price_server
from wattloom.errors import WattloomError

VIENNA = ZoneInfo("Europe/Vienna")
METERS = ("=1+1", "<b>$x$", "AT3")
TARIFF = """
name: Smalltown
source: Made up.
currency: EUR
time_zone: Europe/Vienna
valid_from: 2027-01-01
vat_percent: 20
feed_in: [{cents_per_kwh: 6}]
charges:
  - {name: Energy, part: energy, energy_from: utility, cents_per_kwh: 18}
  - {name: Grid, part: grid, energy_from: utility, cents_per_kwh: 7}
  - {name: Local grid, part: grid, energy_from: neighbours, cents_per_kwh: 3}
  - {name: Duty, part: duty, energy_from: utility, cents_per_kwh: 2, valid_from: 2027-01-01}
"""
SPOT = """  - {name: Spot, part: energy, energy_from: utility, spot_factor: 1, cents_per_kwh: 0}
spot: {prices: prices.csv, fallback_cents_per_kwh: 1}
"""
START = datetime(2026, 3, 21, tzinfo=VIENNA).astimezone(UTC)
"""The first assessed day is 29 March, which has 23 hours."""


def write_meters(folder, *, days=9, meters=METERS, sun_kwh=3, is_missing=lambda meter, day: False):
    """Write hourly readings, and return the import and export after the history, (N, T) kWh each."""
    chance = random.Random(1)
    starts = [(START + timedelta(hours=hour)).astimezone(VIENNA) for hour in range(24 * days - 1)]
    lines = ["meter,start,import_kwh,export_kwh"]
    energy = []
    for meter in meters:
        for start in starts:
            is_sunny = meter == meters[0] and 10 <= start.hour < 16
            import_kwh = round(chance.uniform(0.3, 0.9), 3)
            export_kwh = round(is_sunny * sun_kwh * chance.uniform(0.4, 1), 3)
            energy.append((import_kwh, export_kwh))
            if not is_missing(meter, start.date()):
                lines.append(f"{meter},{start.isoformat()},{import_kwh},{export_kwh}")
    (folder / "meters.csv").write_text("\n".join(lines) + "\n")
    return np.array(energy).T.reshape(2, len(meters), -1)[:, :, 8 * 24 :]


def assessed(folder, tariff=TARIFF, **options):
    (folder / "tariff.yaml").write_text(tariff)
    assess([folder / "meters.csv"], str(folder / "tariff.yaml"), to=folder, **options)
    return json.loads((folder / "assessment.json").read_text("utf-8"))


def first_page(folder):
    return (folder / "assessment.html").read_text("utf-8").partition("<figure")[0]


@pytest.mark.parametrize("both_registers", [False, True])
def test_todays_bills_and_the_saving_by_sharing_follow_from_the_meters(tmp_path, both_registers):
    import_kwh, export_kwh = write_meters(tmp_path, days=12)
    drawn_kwh = (import_kwh - export_kwh).clip(0)
    spare_kwh = (export_kwh - import_kwh).clip(0)
    shared_kwh = np.minimum(drawn_kwh.sum(axis=0), spare_kwh.sum(axis=0)).sum()
    costs = 0.27 * import_kwh - 0.06 * export_kwh if both_registers else 0.27 * drawn_kwh - 0.06 * spare_kwh

    report = assessed(tmp_path, TARIFF if both_registers else f"{TARIFF}bill_both_registers: false\n")

    today, sharing = report["cases"]["today"], report["cases"]["sharing"]
    assert report["days_by_month"] == {"2026-03": 3, "2026-04": 1}
    assert [today["homes"][meter]["bill"] for meter in METERS] == pytest.approx(costs.sum(axis=1), abs=0.005)
    assert today["peak_kw"] == pytest.approx((import_kwh - export_kwh).sum(axis=0).max())
    assert sharing["total"]["saving"] == pytest.approx(0.18 * shared_kwh, abs=0.005)
    losses = [sharing[name] for name in ("utility_loss", "grid_loss", "tax_loss")]
    assert losses == pytest.approx(shared_kwh * np.array([0.12, 0.04, 0.02]), abs=0.01)
    assert sum(losses) == pytest.approx(sharing["total"]["saving"])


def test_the_example_lists_its_grid_fee_and_a_tariff_that_hides_it_gets_a_caution(tmp_path):
    write_meters(tmp_path)
    bundled = assessed(tmp_path, EXAMPLE_TARIFF.read_text().replace("+02:00", "Europe/Vienna"), jobs=1)
    assess([tmp_path / "meters.csv"], to=tmp_path, jobs=1, time_zone="Europe/Vienna")
    example = json.loads((tmp_path / "assessment.json").read_text("utf-8"))

    sharing = example["cases"]["sharing"]
    assert sharing["grid_loss"] == pytest.approx((0.08 - 0.045) * sharing["local_kwh"], abs=0.01)
    assert sharing["total"]["bill"] == bundled["cases"]["sharing"]["total"]["bill"]
    assert "the grid gains" in " ".join(bundled["cautions"])
    assert "the grid gains" not in " ".join(example["cautions"])


def test_the_report_names_what_it_left_out_and_keeps_meter_ids_as_text(tmp_path):
    write_meters(tmp_path, is_missing=lambda meter, day: meter == "AT3" and day.day == 29)
    assessed(tmp_path)
    page = (tmp_path / "assessment.html").read_text("utf-8")
    assert "2026-03-21 to 2026-03-28: history" in page
    assert "Meter AT3: left out on 2026-03-29 (readings are missing)" in page
    assert (
        "leave out 33.3\N{NO-BREAK SPACE}% of the homes&#39; days, which belong to 1 of the 3 homes"
        in page.partition("<figure")[0]
    )
    assert "<b>$x$" not in page
    rows = csv.DictReader((tmp_path / "assessment.csv").read_text("utf-8-sig").splitlines())
    assert {row["meter"]: row["days"] for row in rows} == {"'=1+1": "1", "<b>$x$": "1", "AT3": "0"}


def test_the_report_warns_if_it_nets_against_the_tariff(tmp_path):
    write_meters(tmp_path)
    file = tmp_path / "meters.csv"
    file.write_text(file.read_text().replace("import_kwh,export_kwh", "Consumption kWh,Generation kWh"))
    report = assessed(tmp_path, TARIFF)
    assert any("use and generation are netted" in caution for caution in report["cautions"])


def test_a_price_that_seems_to_be_in_euros_is_refused(tmp_path):
    write_meters(tmp_path)
    in_euros = re.sub(r"cents_per_kwh: (\d+)", lambda found: f"cents_per_kwh: {int(found[1]) / 100}", TARIFF)
    with pytest.raises(TariffError, match="less than one cent"):
        assessed(tmp_path, in_euros, jobs=1)


def test_a_tariff_is_simulated_as_it_is_read(tmp_path):
    write_meters(tmp_path)
    usual = assessed(tmp_path, jobs=1)
    typed = TARIFF.replace("cents_per_kwh: 18", "cents_per_kwh: 018").replace("percent: ", "percent:\u00a0")
    (tmp_path / "tariff.yaml").write_text(typed, encoding="utf-16")
    assess([tmp_path / "meters.csv"], str(tmp_path / "tariff.yaml"), to=tmp_path, jobs=1)
    assert json.loads((tmp_path / "assessment.json").read_text("utf-8"))["cases"] == usual["cases"]


def test_the_first_page_has_the_totals_the_percentage_and_a_typical_home(tmp_path):
    import_kwh, export_kwh = write_meters(tmp_path, days=10)
    net_kwh = import_kwh - export_kwh
    drawn_kwh, spare_kwh = net_kwh.clip(0).sum(axis=0), (-net_kwh).clip(0).sum(axis=0)
    saving = 0.18 * np.minimum(drawn_kwh, spare_kwh).sum()
    percent = 100 * saving / (0.27 * import_kwh.sum() - 0.06 * export_kwh.sum())

    report = assessed(tmp_path)

    sharing = report["cases"]["sharing"]
    assert report["solar_homes"] == 1
    assert report["import_kwh"] == pytest.approx(import_kwh.sum())
    assert report["export_kwh"] == pytest.approx(export_kwh.sum())
    assert sharing["saving_percent"] == pytest.approx(percent, abs=0.05)
    assert sharing["median_saving"] == sorted(home["saving"] for home in sharing["homes"].values())[1]
    assert f"{percent:.1f}&nbsp;%" in first_page(tmp_path)


def test_homes_that_earn_more_than_they_pay_get_no_percentage(tmp_path):
    write_meters(tmp_path, sun_kwh=10)
    report = assessed(tmp_path, TARIFF.replace("kwh: 6", "kwh: 22").replace("kwh: 18", "kwh: 9"))
    assert report["cases"]["sharing"]["saving_percent"] is None
    assert "3 homes earn" in first_page(tmp_path)


def test_the_prices_on_the_first_page_explain_the_saving(tmp_path):
    import_kwh, export_kwh = write_meters(tmp_path)
    net_kwh = import_kwh - export_kwh
    shared_kwh = np.minimum(net_kwh.clip(0).sum(axis=0), (-net_kwh).clip(0).sum(axis=0))
    afternoon_share = shared_kwh[12:].sum() / shared_kwh.sum()  # the day lacks the hour from 02:00
    line = '  - {name: Energy, part: energy, energy_from: utility, cents_per_kwh: 30, hours: "13:00-20:00"}\n'

    report = assessed(tmp_path, TARIFF + line)

    prices = report["prices"]
    assert [list(charge.values()) for charge in prices["charges"]] == [
        ["Energy", pytest.approx(18 + 12 * afternoon_share, abs=0.001), None],
        ["Grid", 7, None],
        ["Local grid", None, 3],
        ["Duty", 2, None],
    ]
    assert prices["feed_in"] == 6
    savings = {meter: home["saving"] for meter, home in report["cases"]["sharing"]["homes"].items()}
    assert prices["saving"] * shared_kwh.sum() == pytest.approx(100 * sum(savings.values()), abs=2)
    producers_cents = (prices["neighbours_price"] - 6) * shared_kwh.sum()
    assert producers_cents == pytest.approx(100 * savings[METERS[0]], abs=1)
    assert "<td>Local grid</td><td>\N{EN DASH}</td><td>3.00</td>" in first_page(tmp_path)


def test_the_first_page_has_the_cautions_without_their_options_and_lines(tmp_path):
    write_meters(tmp_path)
    report = assessed(tmp_path, re.sub(r"(?m)^(feed_in|.*Local grid).*\n", "", TARIFF))
    assert "energy_from: any on 'Grid'" in report["cautions"][0]
    assert "feed_in: [{cents_per_kwh: PRICE}]" in report["cautions"][1]
    assert "Feed-in earns nothing" in first_page(tmp_path)
    assert "cents_per_kwh" not in first_page(tmp_path)


def test_a_published_tariff_is_assessed_with_the_feed_in_price_after_its_name(tmp_path):
    write_meters(tmp_path)
    assess([tmp_path / "meters.csv"], "de-leipzig-2026+feed-in=7.8", to=tmp_path)
    report = json.loads((tmp_path / "assessment.json").read_text("utf-8"))
    sharing = report["cases"]["sharing"]
    margin = 0.14254 + 0.0205 - 0.078
    assert sharing["total"]["saving"] == pytest.approx(margin * sharing["local_kwh"], abs=0.005)
    assert report["cautions"] == []


def test_the_report_warns_if_spot_prices_leave_sharing_nothing_to_save(tmp_path):
    write_meters(tmp_path)
    rows = [f"{(START + timedelta(days=8, hours=hour)).isoformat()},-200\n" for hour in range(23)]
    (tmp_path / "prices.csv").write_text("start,eur_per_mwh\n" + "".join(rows))
    report = assessed(tmp_path, TARIFF + SPOT)
    assert report["cases"]["sharing"]["total"]["saving"] == 0
    assert "Sharing cannot pay for 100\N{NO-BREAK SPACE}% of the energy" in first_page(tmp_path)


def test_all_months_share_one_download_of_spot_prices(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    import_kwh, _ = write_meters(tmp_path, days=12)
    with price_server(VIENNA) as server:
        report = assessed(tmp_path, TARIFF + SPOT.replace("prices.csv", f"'{server.url}'"))
    spot = np.repeat([29, 30, 31, 1], [23, 24, 24, 24]) / 1_000
    bill = report["cases"]["today"]["homes"]["AT3"]["bill"]
    assert bill == pytest.approx(import_kwh[2] @ (0.27 + spot), abs=0.005)
    assert server.asked == [(29, 2)]


def test_a_file_without_a_time_zone_gets_the_tariffs_and_utc_as_advice(tmp_path):
    write_meters(tmp_path)
    file = tmp_path / "meters.csv"
    file.write_text(re.sub(r"\+0[12]:00", "", file.read_text()))
    with pytest.raises(DataError, match="--time-zone Europe/Vienna, or --time-zone UTC"):
        assessed(tmp_path)


def test_a_bad_cell_in_the_history_is_reported_although_no_day_is_lost(tmp_path):
    write_meters(tmp_path)
    file = tmp_path / "meters.csv"
    file.write_text(re.sub(r"(?m)^(AT3,[^,]*),[^,]*", r"\1,#DIV/0!", file.read_text(), count=1))
    report = assessed(tmp_path)
    assert report["readings_used_percent"] == 100
    assert "line 432, column import_kwh: '#DIV/0!'" in report["file_warnings"][0]


def test_a_day_without_readings_is_in_no_figure(tmp_path):
    import_kwh, export_kwh = write_meters(
        tmp_path, days=11, is_missing=lambda _, day: day == date(2026, 3, 30)
    )
    report = assessed(tmp_path)
    today = report["cases"]["today"]
    midnights_kw = (import_kwh - export_kwh).sum(axis=0)[[0, 23 + 24]]
    assert report["days_by_month"] == {"2026-03": 2}
    assert list(today["daily_peak_kw"]) == ["2026-03-29", "2026-03-31"]
    assert today["mean_flow_kw"][0] == pytest.approx(midnights_kw.mean(), abs=0.001)


@pytest.mark.parametrize(
    ("options", "reason"),
    [
        ({"meters": ["AT1"]}, "only one home"),
        ({"sun_kwh": 0}, "nothing to share"),
        ({"days": 8}, "longer period"),
    ],
)
def test_a_file_that_allows_no_market_is_explained(tmp_path, options, reason):
    write_meters(tmp_path, **options)
    with pytest.raises(DataError, match=reason):
        assessed(tmp_path)


def test_a_spot_tariff_needs_the_prices_of_exactly_the_assessed_days(tmp_path):
    import_kwh, _ = write_meters(tmp_path)
    rows = [f"{(START + timedelta(days=8, hours=hour)).isoformat()},{80 + hour}\n" for hour in range(23)]
    (tmp_path / "prices.csv").write_text("start,eur_per_mwh\n" + "".join(rows))
    bill = assessed(tmp_path, TARIFF + SPOT)["cases"]["today"]["homes"]["AT3"]["bill"]
    assert bill == pytest.approx(import_kwh[2] @ (0.35 + np.arange(23) / 1_000), abs=0.005)
    write_meters(tmp_path, days=10)
    with pytest.raises(WattloomError, match="2026-03-30"):
        assessed(tmp_path, TARIFF + SPOT)


@pytest.mark.long
def test_batteries_and_worker_processes_leave_the_other_cases_unchanged(tmp_path):
    write_meters(tmp_path)
    plain = assessed(tmp_path)["cases"]
    cases = assessed(tmp_path, battery_kwh=5, jobs=2)["cases"]
    assert {name: cases[name] for name in plain} == plain
    alone = cases["batteries without a market"]
    assert [alone["homes"][meter]["saving"] > 0 for meter in METERS] == [True, False, False]
    assert cases["sharing with batteries"]["total"]["saving"] > alone["total"]["saving"]


@pytest.mark.long
def test_the_peer_to_peer_saving_is_that_of_a_replay_on_a_ledger(tmp_path):
    write_meters(tmp_path, days=11, meters=("AT1", "AT2", "AT3", "AT4"))
    saving = assessed(tmp_path)["cases"]["peer-to-peer"]["total"]["saving"]
    town = open_town(
        tmp_path / "town",
        tmp_path / "meters.csv",
        days=3,
        tariff=str(tmp_path / "tariff.yaml"),
        most_homes=4,
        kind="peer-to-peer",
        battery_kwh=0,
        meter_only=True,
    )
    result = asyncio.run(replay(town, speed=0, on_duty=lambda *_: None))
    assert saving > 1
    assert saving == pytest.approx(result.saved.sum(), rel=0.03)
