"""Iterations in process: they end at the central optimum, and what the papers print does not."""

from functools import partial
from itertools import islice

import numpy as np
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from msgspec.structs import replace

from chaincode.api import Int64Array
from chaincode.transactive.terms import Form, RhoSchedule
from market.homes.community_solver import CommunitySolver, solve_central
from market.homes.devices.loads_and_renewables import MustRun
from market.homes.home import SlotTariff
from market.studies import admm
from market.studies.admm import NobodyCanBalance, repair, surplus_lost
from market.studies.papers.models import MODELS, random_community
from market.transactive.terms import offered_terms
from market.units import to_pico
from tests.market.homes.samples import home, prosumer
from tests.market.second_order import samples
from tests.support import searches

TOLERANCE = 1e-6
NO_TRADE_RHO = 10**13


def check_ends_at_the_optimum(community, form):
    """Converged, its plan is optimal; one that is not done after all iterations is within 0.1 % of it."""
    solver = CommunitySolver.of(community.homes)
    found = admm.run(solver, offered_terms(community, slot_start_s=0, form=form))
    best = solve_central(community.homes)
    near = 1e-6 if found.converged else 1e-3
    assert repair(solver, found.last.trade_kwh).objective == pytest.approx(best.objective, rel=near)
    assert found.converged == (max(found.last.primal_kwh, found.last.dual) <= TOLERANCE)
    return found


@pytest.mark.parametrize("form", Form)
@settings(max_examples=3, deadline=None, derandomize=True)
@given(model=st.sampled_from(MODELS), seed=st.integers(0, 10**6), homes=st.integers(2, 5))
def test_both_forms_end_at_the_central_optimum(form, model, seed, homes):
    assert check_ends_at_the_optimum(random_community(model, homes=homes, slots=8, seed=seed), form).converged


@pytest.mark.parametrize("form", Form)
@pytest.mark.parametrize("model", MODELS)
@settings(max_examples=searches.examples(60), deadline=None)
@given(seed=st.integers(0, 10**6), homes=st.integers(2, 10), slots=st.sampled_from([1, 12, 24, 48]))
def test_both_forms_end_at_the_central_optimum_of_many_communities(form, model, seed, homes, slots):
    check_ends_at_the_optimum(random_community(model, homes=homes, slots=slots, seed=seed), form)


def test_the_price_that_it_ends_at_is_the_dual_price_of_clearing():
    found = admm.run(samples.solver(), samples.terms())
    assert found.last.price_per_kwh == pytest.approx(samples.optimum().price_per_kwh, abs=1e-4)


def test_the_papers_stop_ends_at_once_under_a_large_rho_with_nothing_traded():
    terms = replace(samples.terms(), rho_nano=NO_TRADE_RHO, relaxation_fifths=5)
    found = admm.run(samples.solver(), terms, primal_only=True)
    assert len(found.iterates) == 2
    assert np.abs(found.last.trade_kwh).max() < 1e-3 < np.abs(samples.optimum().trade_kwh).max()
    assert found.last.dual > 1e3 * TOLERANCE


def test_the_dual_residual_keeps_a_large_rho_from_ending_early():
    terms = replace(samples.terms(max_iterations=20), rho_nano=NO_TRADE_RHO, relaxation_fifths=5)
    assert not admm.run(samples.solver(), terms).converged


def test_the_papers_step_sizes_do_not_converge_in_twice_the_iterations_of_a_constant_rho():
    community = samples.community(homes=6, slots=12)
    offered = partial(offered_terms, community, slot_start_s=0, form=Form.PAIRWISE)
    constant = admm.run(CommunitySolver.of(community.homes), offered())
    terms = offered(rho_schedule=RhoSchedule.PAPER, max_iterations=2 * len(constant.iterates))
    paper = admm.run(CommunitySolver.of(community.homes), replace(terms, rho_nano=10**9))
    assert constant.converged
    assert not paper.converged
    assert paper.last.primal_kwh > 1e3 * TOLERANCE


def test_rho_follows_the_terms_schedule():
    terms = replace(samples.terms(rho_schedule=RhoSchedule.PAPER), rho_nano=10**9)
    assert [each.rho for each in islice(admm.iterations(samples.solver(), terms), 4)] == [
        pytest.approx(1 / k, abs=1e-9) for k in (1, 2, 3, 4)
    ]


def test_a_session_that_starts_from_what_another_agreed_on_agrees_at_once():
    terms, found = samples.terms(), admm.run(samples.solver(), samples.terms())
    known = Int64Array(map(to_pico, found.last.price_per_kwh))
    start = replace(terms, start_price_pico_per_kwh=known, relaxation_fifths=5)
    warm = admm.run(samples.solver(), start, start_kwh=found.last.trade_kwh)
    assert warm.converged
    assert len(warm.iterates) <= 3 < len(found.iterates)


def test_iterations_that_are_used_up_end_a_run_without_agreement():
    found = admm.run(samples.solver(), samples.terms(max_iterations=3))
    assert (len(found.iterates), found.converged) == (3, False)


def without_flexibility(home_id, *, grid_limit_kw=14.0):
    """A home that can buy up to its load of 1 kWh and no more."""
    tariff = SlotTariff(0.2, 1.0, grid_limit_kw=grid_limit_kw)
    return home(MustRun(np.full(24, 1.0)), home_id=home_id, tariff=tariff)


@pytest.mark.parametrize("iteration", [1, 3, 10])
def test_repaired_trades_balance_and_cost_no_less_than_the_optimum(iteration):
    solver = samples.solver()
    iterate = next(islice(admm.iterations(solver, samples.terms()), iteration - 1, None))
    repaired = repair(solver, iterate.trade_kwh)
    assert repaired.trade_kwh.sum(axis=0) == pytest.approx(0.0, abs=1e-9)
    assert repaired.fixed == ()
    assert repaired.objective >= samples.optimum().objective - 1e-6


def test_later_iterations_lose_less_of_the_surplus():
    solver = samples.solver()
    alone, best = sum(plan.objective for plan in solver.stand_alone()), samples.optimum().objective
    iterates = list(islice(admm.iterations(solver, samples.terms()), 40))
    lost = [
        surplus_lost(repair(solver, iterates[k].trade_kwh).objective, alone=alone, optimum=best)
        for k in (1, 9, 39)
    ]
    assert 1.0 > lost[0] > lost[1] > lost[2] >= -1e-9


def test_a_home_that_cannot_keep_its_share_stays_at_its_decision_and_the_others_balance():
    solver = CommunitySolver.of([without_flexibility("ann"), prosumer("bob"), prosumer("cleo")])
    decided = np.zeros((3, 24))
    decided[0], decided[1] = 1.0, -1.6  # 0.2 more would be bought by each, and ann has no use for it
    repaired = repair(solver, decided)
    assert repaired.fixed == (0,)
    assert repaired.trade_kwh[0] == pytest.approx(1.0)
    assert repaired.trade_kwh[:, 0] == pytest.approx([1.0, -1.3, 0.3])


def test_homes_none_of_which_can_move_are_told_apart():
    solver = CommunitySolver.of([without_flexibility(name, grid_limit_kw=0.9) for name in ("ann", "bob")])
    with pytest.raises(NobodyCanBalance):
        repair(solver, np.full((2, 24), 0.5))


def test_the_surplus_is_lost_entirely_by_everybody_alone():
    assert surplus_lost(10.0, alone=10.0, optimum=8.0) == 1.0
    assert surplus_lost(8.5, alone=10.0, optimum=8.0) == pytest.approx(0.25)
