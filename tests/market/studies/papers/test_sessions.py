from datetime import date

import numpy as np
import pytest

from market.homes.solver import HomeSolver
from market.meter_files.tables.table import DataError
from market.studies.papers import sessions
from market.studies.papers.models import load_model, random_community
from market.studies.papers.sessions import WEEKS, experiment_communities, hold_session
from market.transactive.agent import HomeAgent
from tests.market.meter_files.samples import SHARED, needs_shared_data, write_pair


def held(*, max_iterations):
    community = random_community("vpp-2021", homes=3, slots=24, seed=2)
    solvers = [HomeSolver(home) for home in community.homes]
    terms = sessions.terms_as_offered(load_model("vpp-2021"), community, max_iterations=max_iterations)
    alone = [solver.stand_alone().objective for solver in solvers]
    return hold_session(community, solvers, terms, report_step=lambda _: None, progress=lambda _: None), alone


def test_a_session_ends_with_bills_at_its_prices():
    session, _ = held(max_iterations=60)
    assert session.settled
    assert session.converged
    trades = np.array([plan.trade_kwh for plan in session.plans])
    assert session.bills == pytest.approx(trades @ session.prices_per_kwh, abs=1e-6)
    assert session.bills.sum() == pytest.approx(0.0, abs=1e-9)


def test_a_session_without_trades_leaves_everybody_alone_and_without_a_bill(monkeypatch):
    monkeypatch.setattr(HomeAgent, "_accepts", lambda *_: False)
    session, alone = held(max_iterations=2)
    assert not session.settled
    assert not session.bills.any()
    assert session.costs == pytest.approx(alone)
    assert session.seconds > session.iterating_s > 0


def silent(_):
    raise AssertionError("nothing is left out")


HVAC = load_model("hvac-2020")


def test_without_a_folder_the_community_is_generated():
    (community,) = experiment_communities(HVAC, None, homes=2, days=1, report_step=silent)
    assert community.synthetic
    assert (len(community.homes), community.slots) == (2, 24)


def test_a_folder_with_other_days_gives_its_first(tmp_path):
    for file in write_pair(tmp_path).iterdir():
        file.write_text(file.read_text().replace("2012-11-05", "2014-03-03"))
    (community,) = experiment_communities(HVAC, tmp_path, homes=2, days=1, report_step=silent)
    assert not community.synthetic
    assert "2014-03-03" in community.name
    assert [home.home_id for home in community.homes] == ["ann", "bob"]


def test_a_folder_without_a_week_is_refused(tmp_path):
    write_pair(tmp_path)
    with pytest.raises(DataError, match=str(tmp_path)):
        experiment_communities(HVAC, tmp_path, homes=2, days=7, report_step=silent)


@needs_shared_data
def test_both_measured_weeks_are_found():
    weeks = experiment_communities(HVAC, SHARED, homes=10, days=7, report_step=silent)
    assert [*WEEKS] == [date(2012, 11, 5), date(2016, 9, 6)]
    assert [str(day) in community.name for day, community in zip(WEEKS, weeks, strict=True)] == [True, True]
    assert [(len(community.homes), community.slots) for community in weeks] == [(10, 168)] * 2


@needs_shared_data
def test_a_week_of_too_few_homes_is_left_out_with_its_reason():
    told = []
    (nsw,) = experiment_communities(HVAC, SHARED, homes=20, days=1, report_step=told.append)
    assert "2012-11-05" in nsw.name
    (reason,) = told
    assert "hvac-2020: a week is left out" in reason
    assert "fontana" in reason
