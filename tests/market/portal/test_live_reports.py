"""Many agents report to the live balance at once."""

from concurrent.futures import FIRST_COMPLETED, ThreadPoolExecutor, wait
from contextlib import closing

import pytest

from market.agents.control.live_balance import FRESH_S, BalanceReport, Signal
from market.portal.home.live_reports import WRITES_PER_S, LiveReports
from market.portal.people import throttle
from market.storage.records import Records


@pytest.fixture
def records(tmp_path):
    with closing(Records(f"sqlite:///{tmp_path / 'records.db'}")) as made:
        yield made


def test_only_one_report_waits_while_the_service_writes(records):
    reports = LiveReports(records)
    with ThreadPoolExecutor(2) as threads:
        with records.transaction():
            both = [threads.submit(reports.exchange, home, BalanceReport(draw_w=1), at_s=7) for home in "ab"]
            answered, waiting = wait(both, timeout=60, return_when=FIRST_COMPLETED)
        assert len(answered) == 1
        assert len(waiting) == 1
    reports.exchange("c", BalanceReport(draw_w=3), at_s=8)
    assert sorted(records.fresh_reports(0)) == ["a", "b", "c"]


def test_a_busy_portal_writes_each_homes_newest_report_with_the_next_write(records, monkeypatch):
    clock = type("Clock", (), {"monotonic": staticmethod(lambda: now_s)})
    monkeypatch.setattr(throttle, "time", clock)
    now_s, reports, signal = 0, LiveReports(records), Signal(at_s=0, share=0.5)
    records.put_signal(signal)
    for number in range(200):
        assert reports.exchange(f"home{number % 100}", BalanceReport(draw_w=number), at_s=0) == signal
    assert len(records.fresh_reports(0)) == WRITES_PER_S

    now_s = FRESH_S + 1
    assert reports.exchange("late", BalanceReport(draw_w=-1), at_s=now_s) is None
    kept = {f"home{number}": (0, BalanceReport(draw_w=100 + number)) for number in range(100)}
    assert records.fresh_reports(0) == kept | {"late": (now_s, BalanceReport(draw_w=-1))}
