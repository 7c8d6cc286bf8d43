import pytest

from market.studies.papers.comparison import CLEARING, PLANNED, PRINTED, compare_with_paper, load_paper
from market.studies.papers.models import MODELS, ConfigurationError
from market.studies.papers.report import PANELS
from tests.market.studies.papers.samples import findings, gains, run


@pytest.mark.parametrize("model", MODELS)
def test_every_figure_that_is_described_is_drawn_and_every_drawn_one_described(model):
    assert set(load_paper(model).words.figures) == set(PANELS[model])


def test_what_a_paper_reports_is_shown_in_percent():
    hvac = load_paper("hvac-2020")
    assert (hvac.iterations, hvac.saving_percent) == (26, 23.0)
    assert sorted(hvac.user_savings_percent)[::9] == [15.0, 50.0]


def test_what_a_paper_does_not_report_is_none():
    vpp = load_paper("vpp-2021")
    assert (vpp.iterations, vpp.saving_percent, vpp.user_savings_percent) == (None, None, [])


def test_another_model_is_refused_by_name():
    with pytest.raises(ConfigurationError, match="hvac-1999"):
        load_paper("hvac-1999")


def lines(found):
    """Return the lines by what they are about, as (paper, printed, ours, second order)."""
    return {
        line.what: (line.paper, *line.ours.values())
        for line in compare_with_paper(load_paper(found.model), found)
    }


def test_iterations_stand_beside_the_papers_at_its_own_threshold_alone():
    told = lines(findings())
    assert told["iterations to a primal residual of 0.1 kWh"] == (None, None, 2, None)
    assert told["iterations to a primal residual of 1e-6 kWh"] == (26, None, 3, None)


def test_a_count_whose_threshold_the_paper_does_not_state_stands_alone():
    told = lines(findings("der-2021"))
    assert told["iterations, to a threshold that the paper does not state"] == (10, None, None, None)
    assert told["iterations to a primal residual of 1e-6 kWh"] == (None, None, 3, None)


def test_the_residual_is_shown_at_the_papers_count_where_the_run_came_that_far():
    told = lines(findings(printed=run(iterations=26, primal_kwh=[1.0] * 25 + [0.625])))
    assert told["primal residual after 26 iterations"] == (1e-6, 0.625, None, None)


def test_a_run_that_was_cut_off_never_met_both_residuals():
    cut = findings(ours=run(converged=False))
    assert lines(cut)["iterations on the ledger, to both residuals within 1e-6"] == (None, None, None, 1)


def test_what_was_planned_off_the_ledger_is_told_apart_from_what_the_ledger_did():
    told = lines(findings())
    assert told["rounds off the ledger"] == (None, None, None, 5)
    assert told["exchanges off the ledger"] == (None, None, None, 8)
    assert told["wall time off the ledger"] == (None, None, None, 0.5)


def test_a_session_that_nothing_was_planned_for_has_no_rounds():
    told = lines(findings(second_order=run()))
    assert told["rounds off the ledger"] == told["exchanges off the ledger"] == (None,) * 4


def test_savings_and_losers_are_those_of_each_way_of_billing():
    told = lines(
        findings(gains=gains(**{PRINTED: [1.0, -1.0], CLEARING: [0.25, -0.25], PLANNED: [0.125, -0.125]}))
    )
    assert told["least gain of a user"] == (15.0, -10.0, 5.0, 7.5)
    assert told["largest gain of a user"] == (50.0, 30.0, 15.0, 12.5)
    assert told["users worse off than alone"] == (0, 1, 0, 0)
    assert told["gain of all"] == (23.0, 9.375, 9.375, 9.375)


def test_savings_are_shown_in_dollars_where_the_paper_reports_none():
    told = lines(findings("vpp-2021", gains=gains(**{CLEARING: [0.25, -0.25]})))
    assert told["least gain of a user"] == (None, 0.5, 0.25, 0.5)
    assert told["users worse off than alone"] == (None, 0, 0, 0)
