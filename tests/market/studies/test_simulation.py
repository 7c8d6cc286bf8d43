"""`wattloom simulate homes` as it is called: tables, files, and sentences for mistakes."""

import json

import pytest
from typer.testing import CliRunner

from market.second_order.homes import Homes, run_in_process
from market.studies import simulation
from market.studies.benchmark import prepare_case

EXIT_USAGE = 2


def simulate(*arguments):
    return CliRunner().invoke(simulation.app, [*map(str, arguments)])


def test_several_sizes_are_measured_ascending_and_written(tmp_path):
    result = simulate("--homes", "3,2", "--slots", 4, "--json", tmp_path / "found.json")
    assert result.exit_code == 0, result.output
    measured = json.loads((tmp_path / "found.json").read_text())
    ways = [(found["homes"], found["method"]) for found in measured]
    assert ways == [(2, "admm"), (2, "second-order"), (3, "admm"), (3, "second-order")]
    for found in measured:
        assert found["converged"]
        assert found["central"]["objective"] < found["central"]["alone"]
        assert f"{found['targets'][0]['rounds']}" in result.stdout
    assert "3 homes" in result.stderr


@pytest.mark.parametrize("method", ["admm", "second-order"])
def test_one_method_alone_can_be_asked_for(method, tmp_path):
    result = simulate("--homes", 3, "--slots", 4, "--method", method, "--json", tmp_path / "found.json")
    assert result.exit_code == 0, result.output
    (found,) = json.loads((tmp_path / "found.json").read_text())
    assert found["method"] == method


@pytest.mark.parametrize(
    ("homes", "sentence"), [("ten", "write whole numbers"), ("1", "choose from 2"), ("9999", "to 1000")]
)
def test_sizes_that_are_none_are_refused(homes, sentence):
    result = simulate("--homes", homes)
    assert result.exit_code == EXIT_USAGE
    assert sentence in result.stderr


def test_an_unknown_model_is_one_sentence():
    result = simulate("--homes", 2, "--model", "flat-1900")
    assert result.exit_code == EXIT_USAGE
    assert "flat-1900" in result.stderr
    assert "Traceback" not in result.output


def test_a_file_that_cannot_be_written_is_one_sentence(tmp_path):
    result = simulate("--homes", 2, "--slots", 2, "--json", tmp_path)
    assert result.exit_code == EXIT_USAGE
    assert str(tmp_path) in result.stderr.replace("\n", "")


HOMES, SLOTS = 3, 8


@pytest.fixture(scope="module")
def case():
    return prepare_case("hvac-2020", homes=HOMES, slots=SLOTS, seed=2, report_step=lambda _: None)


@pytest.fixture(scope="module")
def admm(case):
    """Return the measurement of ADMM to the end, and the steps that were reported."""
    steps = []
    return simulation.measure_admm(case, max_iterations=500, report_step=steps.append), steps


@pytest.fixture(scope="module")
def cut_off(case):
    """Return the measurement of one iteration of ADMM."""
    return simulation.measure_admm(case, max_iterations=1, report_step=lambda _: None)


@pytest.fixture(scope="module")
def second_order(case):
    return simulation.measure_second_order(case, report_step=lambda _: None)


def test_admm_reaches_both_targets_and_loses_nothing(case, admm):
    found, _ = admm
    assert found.converged
    tight, usable = found.targets
    assert usable.rounds < tight.rounds == found.rounds
    assert usable.seconds > 0
    assert tight.ratio == pytest.approx(found.seconds / found.central.seconds)
    assert found.surplus_lost_percent == pytest.approx(0.0, abs=1e-3)
    assert case.central.objective < case.central.alone


def test_every_iteration_is_reported(admm):
    found, steps = admm
    assert sum(step.startswith("iteration ") for step in steps) == found.rounds


def test_admm_sends_eight_bytes_for_each_number_up_and_for_each_price_down(cut_off):
    sizes = (cut_off.bytes_up, cut_off.bytes_down, cut_off.bytes_up_masked)
    assert sizes == (HOMES * SLOTS * 8, SLOTS * 8, None)


def test_admm_that_is_cut_off_reaches_no_target_that_it_misses(cut_off):
    assert not cut_off.converged
    assert cut_off.targets == []
    assert cut_off.surplus_lost_percent > 0.1


def test_second_order_reaches_both_targets_and_loses_nothing(second_order):
    tight, usable = second_order.targets
    assert usable.rounds <= tight.rounds == second_order.rounds
    assert usable.exchanges <= tight.exchanges == second_order.exchanges
    assert second_order.surplus_lost_percent == pytest.approx(0.0, abs=1e-3)


def test_rounds_are_prices_that_went_out_and_exchanges_are_all_questions(case, second_order):
    kinds = []
    outcome = run_in_process(Homes(case.community.homes), observe=lambda kind, _: kinds.append(kind)).outcome
    assert second_order.exchanges == outcome.exchanges == len(kinds)
    assert second_order.rounds == len(outcome.rounds) == len(kinds)


def test_masks_double_every_number_and_add_a_veto_an_exchange(second_order):
    clear = second_order.bytes_up * second_order.rounds / (8 * HOMES)
    masked = second_order.bytes_up_masked * second_order.rounds / HOMES
    assert masked == pytest.approx(16 * clear + 8 * second_order.exchanges, abs=second_order.rounds)
    assert clear > second_order.exchanges * SLOTS
