"""The benchmarks of peaks give figures in the order that must hold."""

import json
from datetime import datetime

import numpy as np
import pytest

from benchmarks import own_peak
from benchmarks.savings import TownInMemory, street_peaks_kw
from market.simulation.replay.town import EXAMPLE_TARIFF, open_town
from tests.market.simulation.replay.days import JUNE, write_days


def test_agents_that_know_the_charge_pay_less_than_those_that_ignore_it_and_more_than_a_planner(
    tmp_path, capsys
):
    data = write_days(tmp_path, days=12, homes=2, start=datetime(2026, 6, 4, tzinfo=JUNE.tzinfo))
    own_peak.main(data / "homes.csv", days=4, car_kwh=25, min_power_kw=4.14)
    figures = json.loads(capsys.readouterr().out.splitlines()[-1])
    agents, ignoring = figures["agents"], figures["ignoring_the_charge"]
    assert figures["planner"] < agents["bill"] <= ignoring["bill"] < figures["normal_mode_alone"]
    assert 4.14 < agents["mean_peak_kw"] < 5
    assert agents["lacked_kwh"] == 0


def test_a_streets_peak_without_batteries_is_that_of_its_measured_load_less_sun(tmp_path):
    data = write_days(tmp_path / "data", days=13, start=datetime(2026, 6, 1, tzinfo=JUNE.tzinfo))
    replayed = open_town(tmp_path / "town", data, days=5, tariff=str(EXAMPLE_TARIFF), most_homes=3)
    town = TownInMemory(replayed)
    list(town.months())
    need_kw = np.sort(sum(home.load_kwh - home.pv_kwh for home in replayed.measured.homes)[8 * 24 :])
    peaks_kw = street_peaks_kw(town)
    assert peaks_kw["no_batteries"]["highest"] == pytest.approx(need_kw[-1], abs=0.01)
    assert peaks_kw["no_batteries"]["top_percent"] == pytest.approx(need_kw[-2:].mean(), abs=0.01)
    assert peaks_kw["market"]["highest"] == pytest.approx(town.peaks_kw()["market"][0], abs=0.06)
