"""When a demo stops because of a failing duty."""

from types import SimpleNamespace

import pytest

from market.simulation.replay.failures import DutyKeepsFailing, FailureLimit
from market.storage.agenda import Duty, Event
from network.client import NotAnswered

BILL = Event(0, Duty.BILL, 0, 86_400)


def test_a_bug_stops_the_demo_at_the_fifth_attempt_at_one_event():
    limit = FailureLimit(lambda: 0)
    for at_s in range(1, 10):
        limit(Event(at_s, Duty.BILL, 0, 86_400), TypeError(), "a bug")
    for _ in range(4):
        limit(BILL, TypeError(), "a bug")
    with pytest.raises(DutyKeepsFailing, match="bill duty has failed 5 times: a bug"):
        limit(BILL, TypeError(), "a bug")


@pytest.mark.parametrize(("clock", "patience_s"), [("real_s", 120), ("simulated_s", 4 * 3_600)])
def test_a_visitor_has_time_to_start_stopped_validators_again(clock, patience_s):
    now = SimpleNamespace(real_s=0, simulated_s=0)
    limit = FailureLimit(lambda: now.simulated_s, seconds=lambda: now.real_s)
    for _ in range(20):
        limit(BILL, NotAnswered(), "no gateway answers")
        setattr(now, clock, patience_s - 1)
    setattr(now, clock, patience_s)
    with pytest.raises(DutyKeepsFailing, match="no gateway answers"):
        limit(BILL, NotAnswered(), "no gateway answers")
