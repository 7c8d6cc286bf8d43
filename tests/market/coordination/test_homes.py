"""A home's answers."""

import numpy as np
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from market.coordination.homes import Homes, HomeSide, run_in_process
from market.coordination.questions import (
    DEFAULT_SETTINGS,
    BadQuestion,
    QuestionKind,
    answer_fields,
    answer_shape,
    make_question,
)
from market.homes.community_solver import CommunitySolver
from market.homes.devices.loads_and_renewables import MustRun
from market.homes.home import DemandResponse, Home, SlotTariff
from market.homes.solver import HomeSolver
from market.studies.admm import repair
from market.studies.papers.models import MODELS
from tests.market.coordination.in_process import SLOTS, community, optimum, sides, total_of

PRICE = np.linspace(0.1, 0.3, SLOTS)
NOTHING = np.zeros(SLOTS)
START = make_question(QuestionKind.START, SLOTS, price=PRICE, barrier=0.3)
QUESTIONS = [
    START,
    make_question(QuestionKind.MOVE, SLOTS, change=NOTHING + 0.01, target=0.01),
    make_question(QuestionKind.CHECK, SLOTS, price=PRICE, shift=NOTHING, relaxation=1.0, rho=0.1),
    make_question(QuestionKind.ITERATE, SLOTS, price=PRICE, shift=NOTHING, relaxation=1.6, rho=0.1),
]


def part(answer, kind, name):
    fields = answer_fields(kind, SLOTS)
    start = sum(
        size for other, size in fields.items() if list(fields).index(other) < list(fields).index(name)
    )
    return answer.addends[start : start + fields[name]]


@pytest.mark.parametrize("model", MODELS)
def test_every_answer_has_the_stated_shape(model):
    side = HomeSide(community(model)[0])
    for question in QUESTIONS:
        answer = side.answer(question)
        assert (answer.addends.shape, answer.vetoes.shape) == tuple(
            (size,) for size in answer_shape(question.kind, SLOTS)
        )
        assert np.isfinite(answer.addends).all()
        assert not answer.vetoes.any()


@pytest.mark.parametrize("question", QUESTIONS[1:], ids=lambda question: question.kind)
def test_a_home_is_asked_nothing_before_the_start(question):
    with pytest.raises(BadQuestion, match="before any start"):
        HomeSide(community()[0]).answer(question)


def test_a_question_for_other_slots_is_refused_and_changes_nothing():
    side, other = HomeSide(community()[0]), HomeSide(community()[0])
    side.answer(START)
    other.answer(START)
    with pytest.raises(BadQuestion, match="are needed"):
        side.answer(make_question(QuestionKind.MOVE, SLOTS + 1, change=np.zeros(SLOTS + 1), target=0.01))
    np.testing.assert_array_equal(side.answer(QUESTIONS[1]).addends, other.answer(QUESTIONS[1]).addends)


def test_a_home_whose_numbers_break_down_vetoes_and_adds_nothing():
    side = HomeSide(community()[0])
    side.answer(START)
    absurd = NOTHING + 1e200
    answer = side.answer(
        make_question(QuestionKind.CHECK, SLOTS, price=absurd, shift=NOTHING, relaxation=1.0, rho=0.1)
    )
    assert answer.vetoes.all()
    assert not answer.addends.any()


def test_homes_answer_together_as_they_do_alone():
    together, alone = sides(), [HomeSide(home) for home in community()]
    for question in QUESTIONS:
        expected = total_of([side.answer(question) for side in alone])
        found = together.total(question)
        np.testing.assert_allclose(found.sums, expected.sums, rtol=1e-6, atol=1e-6)


def test_sensitivities_say_how_a_check_answers_to_prices():
    side, step = HomeSide(community(MODELS[2])[0]), 1e-7 * np.arange(SLOTS)
    check = {"shift": NOTHING, "relaxation": 0.0, "rho": 0.1}
    side.answer(START)
    here = side.answer(make_question(QuestionKind.CHECK, SLOTS, price=PRICE, **check))
    there = side.answer(make_question(QuestionKind.CHECK, SLOTS, price=PRICE + step, **check))
    matrix = np.zeros((SLOTS, SLOTS))
    matrix[np.triu_indices(SLOTS)] = part(here, QuestionKind.CHECK, "sensitivity")
    matrix = matrix + np.triu(matrix, 1).T
    moved = part(there, QuestionKind.CHECK, "trade") - part(here, QuestionKind.CHECK, "trade")
    np.testing.assert_allclose(moved, -matrix @ step, atol=1e-8)


@pytest.mark.parametrize("model", MODELS)
def test_a_check_is_a_round_of_exchange_admm(model):
    home = community(model)[0]
    side = HomeSide(home)
    side.answer(START)
    side.answer(make_question(QuestionKind.CHECK, SLOTS, price=PRICE, shift=NOTHING, relaxation=0.0, rho=0.1))
    shift, anchor = NOTHING + 0.02, side.trade_kwh - 0.02
    side.answer(
        make_question(QuestionKind.CHECK, SLOTS, price=PRICE + 0.05, shift=shift, relaxation=1.0, rho=0.1)
    )
    expected = HomeSolver(home).solve_exchange(PRICE + 0.05, anchor, 0.1)
    np.testing.assert_allclose(side.trade_kwh, expected, atol=1e-6)


def test_a_home_that_cannot_but_trade_does_so_at_any_price():
    """It has sold what it draws from the grid, and its neighbours cannot give more than its load."""
    event = DemandResponse(np.full(SLOTS, 0.1), np.zeros(SLOTS))
    load = MustRun(np.full(SLOTS, 10.0))
    side = HomeSide(Home("home", SLOTS, 3600, SlotTariff(0.2, 1.0), (load,), demand_response=event))
    side.answer(START)
    answer = side.answer(
        make_question(QuestionKind.CHECK, SLOTS, price=PRICE, shift=NOTHING, relaxation=1.0, rho=0.1)
    )
    np.testing.assert_array_equal(side.trade_kwh, 10.0)
    assert not part(answer, QuestionKind.CHECK, "sensitivity").any()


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
@settings(max_examples=60, deadline=None)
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
