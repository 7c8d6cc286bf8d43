"""The checks that tell when the service's work does not end in time."""

import threading

import pytest

from market.service.pace import Stopwatch, TickWatch, judge_slots, judge_ticks
from market.service.run import DUTIES
from market.storage.agenda import Duty, Event
from tests.market.service.duties.steady_houses import ANN
from tests.market.service.town import FIRST, make_town, opened, start_s
from wattloom.supervision import Supervisor


@pytest.mark.parametrize(
    ("taken_s", "state"),
    [([450], "ok"), ([451], "warning"), ([900], "warning"), ([901], "failing"), ([2_000, 3, 4], "ok")],
)
def test_a_slot_may_take_half_of_its_time_and_one_slow_slot_does_not_count(taken_s, state):
    assert judge_slots(taken_s, 900).state == state


@pytest.mark.parametrize(
    ("taken_s", "state"),
    [([1, 30, 1], "ok"), ([16, 16, 1], "warning"), ([1, 31, 1], "warning"), ([1, 61, 1], "failing")],
)
def test_ticks_must_keep_their_rhythm_and_never_let_set_points_expire(taken_s, state):
    assert judge_ticks(taken_s).state == state


def test_slow_work_is_reported_with_its_remedy_until_the_work_is_quick_again():
    tasks, times_s = Supervisor(), iter([0, 600, 900, 1_500, 1_800, 1_801])
    watch = Stopwatch(tasks, lambda taken_s: judge_slots(taken_s, 900), rounds=2, seconds=times_s.__next__)
    checks = []
    for _ in range(3):
        with watch.timing():
            pass
        checks += tasks.checks()
    assert [each.state for each in checks] == ["warning", "warning", "ok"]
    assert checks[0].sentence == "the work of a slot takes 600 s of its 900 s"
    assert "faster machine" in checks[0].remedy


async def test_each_slot_of_the_service_is_timed(tmp_path):
    async with opened(make_town(tmp_path / "town", [ANN])) as market:
        await DUTIES[Duty.SLOT](market, Event(start_s(FIRST) + 3600, Duty.SLOT, start_s(FIRST), 0))
        assert {each.key: each.state for each in market.tasks.checks()}["market.slot_work"] == "ok"


def test_the_check_fails_while_a_tick_still_hangs(monkeypatch):
    monkeypatch.setattr("market.service.pace.TICK_S", 0)
    monkeypatch.setattr("market.service.pace.LONGEST_TICK_S", 0.01)
    tasks = Supervisor()
    has_failed = threading.Event()
    monkeypatch.setattr(tasks, "report", lambda check: check.state == "failing" and has_failed.set())
    TickWatch(tasks).note_tick()
    assert has_failed.wait(60)
