"""`wattloom compare` as it is called: one table, one picture, JSON, and sentences for mistakes."""

import json

import numpy as np
import pytest
from typer.testing import CliRunner

from market.simulation.sample_homes.synthetic import synthetic_community
from market.studies import comparison
from market.studies.comparison import ADMM, AUCTION, GRID_ONLY, compare_scenarios


def compared(*arguments):
    return CliRunner().invoke(comparison.app, [*map(str, arguments)])


def test_a_comparison_is_a_table_a_page_a_picture_and_numbers(tmp_path):
    result = compared("--homes", 3, "--seed", 2, "--out", tmp_path)
    assert result.exit_code == 0, result.output
    numbers = json.loads((tmp_path / "comparison.json").read_text())
    page = (tmp_path / "comparison.html").read_text()
    for name in ("comparison-costs.png", "comparison-grid.png"):
        assert (tmp_path / name).read_bytes().startswith(b"\x89PNG")
    assert "synthetic 2" in result.stdout
    assert "seed 2" in result.stderr
    for scenario in numbers["scenarios"]:
        for text in (f"{scenario['gains']['total']:.2f}", f"{scenario['peak_kw']:.2f}"):
            assert text in result.stdout
            assert text in page
    assert page.count("data:image/png;base64,") == 2


@pytest.mark.parametrize(
    ("arguments", "sentence"),
    [(["--homes", 1], "homes"), (["--data", "/nowhere"], "is not a folder"), (["--seed", -1], "seed")],
)
def test_mistakes_are_sentences(arguments, sentence, tmp_path):
    result = compared(*arguments, "--out", tmp_path / "out")
    assert result.exit_code == 2
    assert sentence in " ".join(result.stderr.split())
    assert "Traceback" not in result.output


@pytest.fixture(scope="module")
def found():
    return compare_scenarios(
        synthetic_community(homes=4, slots=24, seed=1), seed=1, report_step=lambda _: None
    )


def test_the_scenarios_stand_beside_each_other_for_the_same_homes(found):
    assert [each.name for each in found.scenarios] == [GRID_ONLY, AUCTION, ADMM]
    homes = [[gain.home for gain in each.gains.homes] for each in found.scenarios]
    assert homes[0] == homes[1] == homes[2]
    assert all(gain.total == gain.alone for gain in found.scenarios[0].gains.homes)


def test_trading_saves_all_and_planning_together_saves_more(found):
    alone, auction, admm = (each.gains.total for each in found.scenarios)
    assert alone > auction > admm


def test_nobody_pays_more_than_alone(found):
    assert [each.gains.losers for each in found.scenarios] == [0, 0, 0]


def test_bills_between_neighbours_leave_nothing_over(found):
    for each in found.scenarios:
        assert abs(each.gains.imbalance) < 1e-6


def test_neighbours_energy_takes_the_place_of_the_grids(found):
    alone, auction, admm = found.scenarios
    assert alone.traded_kwh == 0
    assert sum(alone.grid_kwh) - sum(auction.grid_kwh) == pytest.approx(auction.traded_kwh, abs=0.05)
    assert alone.self_sufficiency < auction.self_sufficiency < admm.self_sufficiency < 1


def test_a_peak_is_power_and_no_scenario_has_more_than_alone(found):
    alone, auction, _ = found.scenarios
    assert alone.peak_kw(1800) == pytest.approx(2 * max(alone.grid_kwh))
    assert np.all(np.array(auction.grid_kwh) <= np.array(alone.grid_kwh) + 1e-9)
