import signal
import subprocess
import sys
from contextlib import contextmanager

import psutil

from loadtest.testbed import quota
from tests.network.waiting import wait_for


@contextmanager
def busy():
    with subprocess.Popen([sys.executable, "-c", "while True: pass"]) as process:
        try:
            yield process
        finally:
            process.kill()


def test_a_process_that_has_used_its_time_is_paused_and_goes_on_afterwards(monkeypatch):
    monkeypatch.setattr(quota, "CORES", 0.001)  # a busy machine may never give it a quarter
    with busy() as child:
        limit, process = quota.Quota([child.pid]), psutil.Process(child.pid)
        wait_for(lambda: limit.enforce() or process.status() == psutil.STATUS_STOPPED, "it is paused")
        monkeypatch.setattr(quota, "CORES", 2.0)
        wait_for(lambda: limit.enforce() or process.status() != psutil.STATUS_STOPPED, "it goes on")


def test_a_process_with_too_much_memory_is_killed(monkeypatch):
    monkeypatch.setattr(quota, "MEMORY_BYTES", 1_000)
    with busy() as child:
        limit = quota.Quota([child.pid])
        wait_for(lambda: limit.enforce() or child.poll(), "it is killed")
        assert child.returncode == -signal.SIGKILL


def test_no_process_stays_paused_when_the_guard_ends():
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE) as child:
        with quota.within_quota([[child.pid]]):
            child.send_signal(signal.SIGSTOP)
            wait_for(lambda: psutil.Process(child.pid).status() == psutil.STATUS_STOPPED, "it is paused")
        assert psutil.Process(child.pid).status() != psutil.STATUS_STOPPED
