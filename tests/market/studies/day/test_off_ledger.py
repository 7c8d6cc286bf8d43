"""Sessions that start from a plan found off the ledger, and those that go on without one."""

from dataclasses import replace

import pytest

from chaincode.transactive.records import Phase
from market.homes.community_solver import solve_central
from market.second_order import coordinator
from market.studies.day.planning import plan_off_ledger
from market.studies.day.trading import trade
from tests.market.transactive.marketplace import cost_with_trading, marketplace, small_community

SLOTS = 6


@pytest.fixture(scope="module")
def community():
    return small_community(homes=4, slots=SLOTS)


@pytest.fixture(scope="module")
def optimum(community):
    return solve_central(community.homes)


async def traded(path, community, plan):
    async with marketplace(path / "ledger", community) as market:
        found = await trade(
            market.solvers,
            market.members,
            market.endpoint,
            market.terms,
            lambda _: None,
            plan=plan,
        )
        (await market.books()).check_conserved()
        return found


def check_optimal(traded, optimum):
    assert traded.view.progress.phase is Phase.SETTLED
    assert traded.view.progress.converged
    before = sum(outcome.objective_before_rounding for outcome in traded.outcomes)
    assert before == pytest.approx(optimum.objective, rel=1e-6)
    assert sum(map(cost_with_trading, traded.outcomes)) == pytest.approx(optimum.objective, rel=1e-4)


async def test_the_ledger_admits_a_plan_in_one_iteration(tmp_path, community, optimum):
    found = await traded(tmp_path, community, plan_off_ledger(community))
    assert found.view.progress.iteration == 1
    check_optimal(found, optimum)


async def test_a_wrong_plan_is_not_admitted_and_the_session_finds_the_optimum(tmp_path, community, optimum):
    """The plan's prices are a cent off."""
    plan = plan_off_ledger(community)
    wrong = replace(plan.outcome, price_per_kwh=plan.outcome.price_per_kwh + 0.01, rho=0.1)
    found = await traded(tmp_path, community, replace(plan, outcome=wrong))
    assert found.view.progress.iteration > 1
    check_optimal(found, optimum)


async def test_without_a_result_the_plain_session_is_held(tmp_path, monkeypatch, community, optimum):
    monkeypatch.setattr(coordinator, "_follow_the_path", lambda _: None)
    monkeypatch.setattr(coordinator, "ADMM_MOST_ITERATIONS", 1)
    plan = plan_off_ledger(community)
    assert plan is None
    found = await traded(tmp_path, community, plan)
    assert found.view.session.terms.relaxation_fifths == 8
    check_optimal(found, optimum)
