from bisect import bisect_left

from hypothesis import given, settings
from hypothesis import strategies as st

from market.devices.budget import DAY_S, WriteBudget
from market.devices.links import DeviceTraits
from market.devices.record import RECORD_FILE, DeviceRecord


@settings(max_examples=15, deadline=None)
@given(st.integers(4, 300), st.randoms(use_true_random=True))
def test_no_24_hours_have_more_writes_than_the_budget_and_one_release(per_day, chance):
    budget, in_force, writes_s = WriteBudget(per_day), None, []
    for at_s in range(0, 3 * DAY_S, 120):
        wanted = chance.choice([None, 0, chance.uniform(-5_000, 5_000)])
        chosen = budget.choose(at_s, wanted, in_force, scale=5_000, normal=-400)
        assert wanted is not None or chosen is None
        budget.spend(at_s, in_force, chosen)
        writes_s += [at_s] * (chosen != in_force)
        in_force = chosen
    assert budget.spent == len(writes_s) > per_day
    assert max(bisect_left(writes_s, at_s + DAY_S) - at for at, at_s in enumerate(writes_s)) <= per_day + 1


def test_a_small_change_gets_a_write_only_while_many_are_left():
    assert WriteBudget(100).choose(0, 1_300, 1_000, scale=5_000) == 1_300
    assert WriteBudget(100, left=3).choose(0, 1_300, 1_000, scale=5_000) == 1_000
    assert WriteBudget(100, left=3).choose(0, 3_000, 1_000, scale=5_000) == 3_000


def test_what_normal_mode_does_anyway_needs_no_write():
    assert WriteBudget(100).choose(0, -420, None, scale=5_000, normal=-400) is None


def test_without_writes_a_device_does_the_nearer_of_its_set_point_and_normal_mode():
    empty = WriteBudget(100, left=0)
    assert empty.choose(0, 5_000, 3_000, scale=5_000, normal=-400) == 3_000
    assert empty.choose(0, -3_000, 3_000, scale=5_000, normal=-400) is None


def test_a_damaged_record_grants_neither_writes_nor_a_passed_check(tmp_path):
    DeviceRecord(tmp_path).note_check("battery", DeviceTraits(), has_passed=True)
    assert DeviceRecord(tmp_path).has_passed("battery", DeviceTraits())
    (tmp_path / RECORD_FILE).write_text("{")
    assert not DeviceRecord(tmp_path).has_passed("battery", DeviceTraits())
    assert DeviceRecord(tmp_path).budget("battery", 100, DAY_S).left_at(DAY_S) == 0
