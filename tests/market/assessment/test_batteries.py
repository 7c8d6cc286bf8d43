"""Batteries are simulated in the slots of the meter files."""

import json
from datetime import UTC

import pytest
from typer.testing import CliRunner

from market.agents.forecast.forecasts import by_clock
from market.assessment.batteries import BatteryMarket
from tests.market.assessment.monthly_files import ZONE, write_town
from wattloom.cli import app


@pytest.mark.long
def test_batteries_are_steered_in_quarter_hours_and_add_to_the_savings(tmp_path, monkeypatch):
    slots = []
    simulate_days = BatteryMarket.days

    def noted_days(market):
        for day in simulate_days(market):
            slots.append(day.metered_wh.shape[1])
            yield day

    monkeypatch.setattr(BatteryMarket, "days", noted_days)
    (tmp_path / "meters").mkdir()
    write_town(tmp_path / "meters", homes=6, days=9)
    options = ["--to", str(tmp_path), "--jobs", "1", "--time-zone", ZONE.key, "--battery-kwh", "5"]
    result = CliRunner().invoke(app, ["market", "assess", str(tmp_path / "meters"), *options])
    assert result.exit_code == 0, result.output
    assert slots == [96, 96]
    report = json.loads((tmp_path / "assessment.json").read_bytes())
    saving = {name: case["total"]["saving"] for name, case in report["cases"].items()}
    assert saving["sharing with batteries"] > saving["sharing"] > 0
    assert saving["peer-to-peer with batteries"] > saving["batteries without a market"] > 0


def test_one_process_can_place_a_slot_both_among_hours_and_among_quarter_hours():
    nine_s = 20_000 * 86_400 + 9 * 3_600
    assert [by_clock(range(nine_s, nine_s + 1, slot_s), UTC)[0] for slot_s in (3_600, 900)] == [9, 36]
