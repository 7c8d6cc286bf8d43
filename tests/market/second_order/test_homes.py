"""A home's answers."""

import numpy as np
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from market.homes.community_solver import CommunitySolver
from market.homes.devices.loads_and_renewables import MustRun
from market.homes.home import DemandResponse, Home, SlotTariff
from market.homes.solver import HomeSolver
from market.second_order.homes import Homes, run_in_process
from market.second_order.questions import DEFAULT_SETTINGS, Breakdown, QuestionKind, from_upper_triangle
from market.studies.admm import repair
from market.studies.papers.models import MODELS
from tests.market.second_order.in_process import SLOTS, community, optimum
from tests.support import searches

PRICE = np.linspace(0.1, 0.3, SLOTS)
NOTHING = np.zeros(SLOTS)


def ask(homes, kind, **parts):
    return homes.total(kind, {name: np.atleast_1d(part) for name, part in parts.items()})


def started(*homes):
    together = Homes(homes)
    ask(together, QuestionKind.START, price=PRICE, barrier=0.3)
    return together


def check(homes, price, *, shift=NOTHING, relaxation=1.0):
    return ask(homes, QuestionKind.CHECK, price=price, shift=shift, relaxation=relaxation, rho=0.1)


QUESTIONS = {
    QuestionKind.START: {"price": PRICE, "barrier": 0.3},
    QuestionKind.MOVE: {"change": NOTHING + 0.01, "target": 0.01},
    QuestionKind.CHECK: {"price": PRICE, "shift": NOTHING, "relaxation": 1.0, "rho": 0.1},
    QuestionKind.ITERATE: {"price": PRICE, "shift": NOTHING, "relaxation": 1.6, "rho": 0.1},
}


def test_numbers_that_break_down_give_no_sums():
    with pytest.raises(Breakdown):
        check(started(community()[0]), NOTHING + 1e200)


@pytest.mark.parametrize("model", MODELS)
def test_homes_answer_together_as_they_do_alone(model):
    together, alone = Homes(community(model)), [Homes([home]) for home in community(model)]
    for kind, parts in QUESTIONS.items():
        answers = [ask(each, kind, **parts) for each in alone]
        for name, found in ask(together, kind, **parts).items():
            np.testing.assert_allclose(found, sum(each[name] for each in answers), rtol=1e-6, atol=1e-6)


def test_sensitivities_say_how_a_check_answers_to_prices():
    home, step = started(community(MODELS[2])[0]), 1e-7 * np.arange(SLOTS)
    here = check(home, PRICE, relaxation=0.0)
    there = check(home, PRICE + step, relaxation=0.0)
    matrix = from_upper_triangle(here["sensitivity"], SLOTS)
    np.testing.assert_allclose(there["trade"] - here["trade"], -matrix @ step, atol=1e-8)


@pytest.mark.parametrize("model", MODELS)
def test_a_check_is_a_round_of_exchange_admm(model):
    home = community(model)[0]
    side = started(home)
    anchor = check(side, PRICE, relaxation=0.0)["trade"] - 0.02
    found = check(side, PRICE + 0.05, shift=NOTHING + 0.02)["trade"]
    expected = HomeSolver(home).solve_exchange(PRICE + 0.05, anchor, 0.1)
    np.testing.assert_allclose(found, expected, atol=1e-6)


def test_a_home_that_cannot_but_trade_does_so_at_any_price():
    """It has sold what it draws from the grid, and its neighbours cannot give more than its load."""
    event = DemandResponse(np.full(SLOTS, 0.1), np.zeros(SLOTS))
    load = MustRun(np.full(SLOTS, 10.0))
    side = started(Home("home", SLOTS, 3600, SlotTariff(0.2, 1.0), (load,), demand_response=event))
    answer = check(side, PRICE)
    np.testing.assert_array_equal(answer["trade"], 10.0)
    assert not answer["sensitivity"].any()


def check_optimal(homes):
    """The trades balance and cost what the optimum costs; agents that repeat the last round agree."""
    sides = Homes(homes)
    found = run_in_process(sides)
    np.testing.assert_allclose(found.trade_kwh.sum(axis=0), 0.0, atol=1e-12)
    solver = CommunitySolver.of(homes)
    cost, best = repair(solver, found.trade_kwh).objective, optimum(homes).objective
    assert cost == pytest.approx(best, rel=1e-6, abs=1e-6)
    outcome = found.outcome
    again = solver.solve_exchange(outcome.price_per_kwh, sides.anchor_kwh, outcome.rho)
    assert np.linalg.norm(again.sum(axis=0)) < 1.1e-6
    assert outcome.rho * np.linalg.norm(again - sides.anchor_kwh) < 1.1e-6
    return outcome


@pytest.mark.parametrize("model", MODELS)
@settings(max_examples=3, deadline=None, derandomize=True)
@given(seed=st.integers(1, 10**6))
def test_trades_of_random_communities_are_optimal(model, seed):
    outcome = check_optimal(community(model, homes=3, slots=12, seed=seed))
    assert not outcome.fell_back


@pytest.mark.parametrize("model", MODELS)
@settings(max_examples=searches.examples(60), deadline=None)
@given(seed=st.integers(1, 10**6), homes=st.integers(2, 12), slots=st.sampled_from([4, 24, 30, 48]))
def test_trades_of_many_random_communities_are_optimal(model, seed, homes, slots):
    check_optimal(community(model, homes=homes, slots=slots, seed=seed))


def test_observers_see_every_question_and_everybodys_trades():
    seen = []
    homes = community()
    found = run_in_process(homes, observe=lambda kind, trades: seen.append((kind, trades)))
    assert len(seen) == found.outcome.exchanges
    assert seen[0][0] is QuestionKind.START
    assert all(trades.shape == found.trade_kwh.shape for _, trades in seen)
    assert np.abs(seen[-1][1] - found.trade_kwh).max() <= DEFAULT_SETTINGS.tolerance


@pytest.mark.parametrize("model", MODELS)
def test_a_day_of_ten_homes_takes_a_dozen_rounds(model):
    outcome = run_in_process(community(model, homes=10, slots=24, seed=1)).outcome
    assert len(outcome.rounds) <= 14


@pytest.mark.parametrize(
    ("model", "seed"),
    [
        ("hvac-2020", 2112),
        ("hvac-2020", 5098),
        ("hvac-2020", 5218),
        ("hvac-2020", 7280),
        ("vpp-2021", 2242),
        ("vpp-2021", 7286),
    ],
)
def test_the_slowest_communities_that_were_met_take_twenty_rounds_and_do_not_fall_back(model, seed):
    outcome = run_in_process(community(model, homes=10, slots=24, seed=seed)).outcome
    assert not outcome.fell_back
    assert len(outcome.rounds) <= 20
