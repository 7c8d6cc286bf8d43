"""Many batteries are simulated in hours, unless the tariff needs the shorter slots."""

import json
from dataclasses import replace
from datetime import UTC, date, timedelta
from zoneinfo import ZoneInfo

import numpy as np
import pytest
from typer.testing import CliRunner

from market.agents.forecast.forecasts import by_clock
from market.assessment import hours
from market.assessment.areas import ONE_POOL, Areas
from market.assessment.hours import MIN_BATTERIES, in_hours, suits_hours
from market.assessment.months import Month
from market.local_time import SlotCalendar
from market.replay.town import DAYS_BEFORE
from market.tariffs.files import read_tariff
from tests.market.assessment.monthly_files import ZONE, write_town
from wattloom.cli import app

TARIFF = """
name: Smalltown
source: Made up.
currency: EUR
time_zone: Europe/Vienna
valid_from: 2026-01-01
vat_percent: 20
feed_in: [{cents_per_kwh: 6}]
charges:
  - {name: Energy, part: energy, energy_from: utility, cents_per_kwh: 18}
"""
EVENING = '  - {name: Energy, part: energy, energy_from: utility, cents_per_kwh: 27, hours: "17:%s-21:00"}\n'
PEAK = "peak: [{name: Peak, per_kw_month: 2.5, energy_from: utility}]\n"


def month_of(homes=MIN_BATTERIES, *, slot_s=900, zone="Europe/Vienna", day=date(2026, 3, 29)):
    """Return a month of one day, on which the clocks change. All its homes export at times."""
    calendar = SlotCalendar(ZoneInfo(zone), slot_s)
    history_s = calendar.slots_of(day).start - calendar.slots_of(day - timedelta(days=DAYS_BEFORE)).start
    chance = np.random.default_rng(1)
    history_wh = chance.integers(-300, 300, (homes, history_s // slot_s))
    net_wh = chance.integers(-300, 300, (homes, len(calendar.slots_of(day))))
    masks = np.ones((homes, DAYS_BEFORE), dtype=bool), np.ones((homes, 1), dtype=bool)
    meters = [f"m{row}" for row in range(homes)]
    return Month(calendar, [day], meters, history_wh, net_wh, None, *masks, Areas({ONE_POOL: homes}))


@pytest.mark.parametrize(
    ("month", "more", "is_suited"),
    [
        (month_of(), EVENING % "00", True),
        (month_of(slot_s=1_800), "", True),
        (month_of(), EVENING % "30", False),
        (month_of(), PEAK, False),
        (month_of(), f"tariffs:\n- name: Strong\n  {PEAK}", False),
        (month_of(MIN_BATTERIES - 1), "", False),
        (month_of(slot_s=3_600), "", False),
        (month_of(zone="Australia/Lord_Howe", day=date(2026, 4, 7)), "", False),
    ],
)
def test_hours_need_many_batteries_whole_hours_and_hourly_prices(tmp_path, month, more, is_suited):
    (tmp_path / "tariff.yaml").write_text(TARIFF + more)
    assert suits_hours(month, read_tariff(tmp_path / "tariff.yaml")) is is_suited


def test_a_month_in_hours_keeps_each_homes_energy_on_a_short_day():
    month = month_of()
    hourly = in_hours(replace(month, two_way_wh=month.net_wh))
    assert hourly.day(month.days[0]).net_wh.shape == (MIN_BATTERIES, 23)
    assert hourly.net_wh[:, 5].tolist() == month.net_wh[:, 20:24].sum(axis=1).tolist()
    assert hourly.history_wh.sum() == month.history_wh.sum()


@pytest.mark.parametrize(
    ("measured_wh", "hour_wh", "slots_wh"),
    [
        ([100, -30, 7, 0], 77, [100, -30, 7, 0]),  # without a battery
        ([100, -100, 5, -5], 0, [100, -100, 5, -5]),
        ([100, 300, 0, 400], 0, [0, 0, 0, 0]),  # the battery covers all
        ([100, 300, 0, 400], 400, [50, 150, 0, 200]),
        ([100, 300, 0, 400], -400, [-100, -100, -100, -100]),  # it sells
        ([100, 300, 0, 400], 1_200, [200, 400, 100, 500]),  # it charges from the grid
        ([0, 0, 0, 3_000], 0, [-250, -250, -250, 750]),  # its power does not cover the spike
    ],
)
def test_a_battery_evens_out_its_share_of_an_hours_ups_and_downs(measured_wh, hour_wh, slots_wh):
    divided_wh = hours._divided_meters_wh(np.array([[hour_wh]]), np.array([[measured_wh]]), power_w=9_000)
    assert divided_wh.tolist() == [slots_wh]


def test_divided_trades_balance_in_each_slot_and_keep_each_homes_hour():
    hour_wh = np.random.default_rng(1).integers(-999, 999, (30, 5))
    hour_wh[3] = 0
    hour_wh[-1] -= hour_wh.sum(axis=0)
    slots_wh = hours._divided_trades_wh(hour_wh, 4)
    assert not slots_wh.sum(axis=0).any()
    assert not slots_wh[3].any()
    assert slots_wh.reshape(30, 5, 4).sum(axis=2).tolist() == hour_wh.tolist()


@pytest.mark.long
def test_the_report_says_that_it_has_simulated_hours_and_bills_the_files_slots(tmp_path, monkeypatch):
    monkeypatch.setattr(hours, "MIN_BATTERIES", 2)
    (tmp_path / "meters").mkdir()
    write_town(tmp_path / "meters", homes=6, days=9)
    options = ["--to", str(tmp_path), "--jobs", "1", "--time-zone", ZONE.key, "--battery-kwh", "5"]
    result = CliRunner().invoke(app, ["market", "assess", str(tmp_path / "meters"), *options])
    assert result.exit_code == 0, result.output
    report = json.loads((tmp_path / "assessment.json").read_bytes())
    assert (report["batteries_in_hours"], report["slot_minutes"]) == (True, 15)
    saving = {name: case["total"]["saving"] for name, case in report["cases"].items()}
    assert saving["sharing with batteries"] > saving["sharing"] > 0
    assert saving["peer-to-peer with batteries"] > saving["batteries without a market"] > 0
    assert "were simulated in hours" in (tmp_path / "assessment.html").read_text()


def test_one_process_can_place_a_slot_both_among_hours_and_among_quarter_hours():
    nine_s = 20_000 * 86_400 + 9 * 3_600
    assert [by_clock(range(nine_s, nine_s + 1, slot_s), UTC)[0] for slot_s in (3_600, 900)] == [9, 36]
