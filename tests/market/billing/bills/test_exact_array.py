"""An `ExactArray` computes what Python's integers do, at any size."""

import operator

import numpy as np
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from chaincode.metering.arithmetic import choose, divide_up, greater, lesser, pick, sign_of, total, within
from market.billing.bills.exact_array import ExactArray

EDGES = [sign * 2**bits + more for sign in (1, -1) for bits in (0, 31, 53, 62, 63, 64) for more in (-1, 0, 1)]
NUMBERS = st.integers(1, 70).flatmap(lambda bits: st.integers(-(2**bits), 2**bits)) | st.sampled_from(EDGES)


def nonzero(value):
    return choose(value == 0, 1, value)


RULES = {
    "product and quotient": lambda a, b, c, d: a * b // nonzero(c) + d,
    "two products": lambda a, b, c, d: (a * b + c * d) // 10**9,
    "difference of products": lambda a, b, c, d: a * b - c * d,
    "rounded up": lambda a, b, c, d: divide_up(a * b - d, nonzero(c)),
    "three factors": lambda a, b, c, d: a * b * c // nonzero(d * d),
    "compared products": lambda a, b, c, d: lesser(a * b, greater(c * d, abs(a))),
    "conditions": lambda a, b, c, d: sign_of(a * b) * within(c, d) + ((a >= b) & (c != d) | (a <= d)),
}


def exact(values):
    return ExactArray(np.array(values, dtype=object))


def elements(value, count):
    return pick(exact([1] * count), value)


@pytest.mark.parametrize("rule", RULES.values(), ids=RULES)
@settings(max_examples=100, deadline=None)
@given(st.lists(st.tuples(NUMBERS, NUMBERS, NUMBERS, NUMBERS), min_size=1, max_size=3), st.integers(0, 4))
def test_arrays_and_integers_give_the_same_results(rule, rows, plain_column):
    columns = [list(column) for column in zip(*rows, strict=True)]
    arguments = [exact(column) for column in columns]
    if plain_column < len(columns):
        arguments[plain_column] = columns[plain_column][0]
        columns[plain_column] = [columns[plain_column][0]] * len(rows)
    assert elements(rule(*arguments), len(rows)) == list(map(rule, *columns))


def test_a_total_beyond_64_bits_is_exact():
    assert total([exact([2**61] * 8), 5]) == 2**64 + 5


def test_a_result_beyond_64_bits_is_refused_and_does_not_wrap_around():
    product = exact([2**40]) * exact([2**40])
    with pytest.raises(OverflowError):
        product.to_numpy()


def test_a_division_by_zero_is_an_error():
    with pytest.raises(ZeroDivisionError):
        operator.floordiv(exact([1, 2]), exact([1, 0]))


def test_a_rule_cannot_branch_on_an_array():
    with pytest.raises(TypeError, match="cannot branch"):
        bool(exact([1]) > 0)


@pytest.mark.parametrize(("bound", "large"), [(lesser, -(2**61)), (greater, 2**61)])
def test_a_bound_by_a_large_number_does_not_let_a_later_product_wrap_around(bound, large):
    assert elements(bound(exact([1]), large) * 16, 1) == [16 * large]
    assert elements(bound(exact([large]), 1) * 16, 1) == [16 * large]


def test_the_total_of_no_homes_is_zero():
    assert total([exact([])]) == 0


@pytest.mark.parametrize(("condition", "choices"), [(1, (2**61, 1)), (0, (1, 2**61))])
def test_a_choice_of_a_large_number_does_not_let_a_later_product_wrap_around(condition, choices):
    assert elements(choose(exact([condition]), *choices) * 16, 1) == [2**65]
