"""The coordinator: what it makes of totals, and what becomes of a coordination that is disturbed."""

from dataclasses import replace
from unittest.mock import Mock

import pytest

from market.second_order.coordinator import coordinate
from market.second_order.homes import Homes
from market.second_order.questions import DEFAULT_SETTINGS, Breakdown, NotConverged, QuestionKind
from tests.market.second_order.in_process import SLOTS, check_clearing_prices, community, sides


def conclude(ask, homes, *, settings=DEFAULT_SETTINGS):
    return coordinate(ask, SLOTS, homes, settings)


def test_homes_move_until_the_barrier_is_small_and_then_check():
    found = conclude(sides().total, len(community()))
    kinds = [entry.kind for entry in found.rounds]
    checks = kinds.count(QuestionKind.CHECK)
    assert (
        kinds
        == [QuestionKind.START]
        + [QuestionKind.MOVE] * (len(kinds) - checks - 1)
        + [QuestionKind.CHECK] * checks
    )
    assert found.exchanges == len(kinds)
    assert found.rounds[-1].meets(DEFAULT_SETTINGS.tolerance)


@pytest.mark.parametrize("at", [1, 2, 5, 10])
def test_after_a_breakdown_exchange_admm_finds_the_prices(at):
    homes, asked = sides(), []

    def answer(kind, parts):
        asked.append(kind)
        sums = homes.total(kind, parts)
        if len(asked) == at:
            raise Breakdown
        return sums

    found = conclude(answer, homes.count)
    assert found.fell_back
    assert found.rounds[-1].kind is QuestionKind.ITERATE
    check_clearing_prices(found, community())


def test_when_rounds_run_out_exchange_admm_finds_the_prices():
    found = conclude(sides().total, len(community()), settings=replace(DEFAULT_SETTINGS, most_rounds=3))
    assert found.fell_back
    check_clearing_prices(found, community())


def test_a_check_that_fails_leads_to_smaller_barriers():
    homes = Homes(community())
    found = conclude(
        homes.total, homes.count, settings=replace(DEFAULT_SETTINGS, switch_barrier=1e-4, check_rounds=1)
    )
    kinds = [entry.kind for entry in found.rounds]
    assert QuestionKind.MOVE in kinds[kinds.index(QuestionKind.CHECK) :]
    assert not found.fell_back
    check_clearing_prices(found, community())


def test_there_is_no_result_where_a_homes_numbers_always_break_down():
    with pytest.raises(NotConverged, match="cannot solve its own problem"):
        conclude(Mock(side_effect=Breakdown), 4)
