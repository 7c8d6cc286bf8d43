"""A pytest plug-in that records the CPU time of each test, including that of its child processes.

The time goes into the JUnit report as the property `cpu_s`, where `tools/run_tests.py` reads it. A shared
fixture is charged to the test that sets it up, and a shared server to the test during which it works.
"""

import os
from contextlib import suppress

import psutil
import pytest

PROPERTY = "cpu_s"
_BEGAN_S = pytest.StashKey[float]()


def used_cpu_s():
    """Return the CPU time of this process and of its descendants, both running and ended."""
    total_s = sum(os.times()[:4])
    for child in _descendants():
        with suppress(psutil.Error):  # it has ended since it was listed
            total_s += sum(child.cpu_times()[:4])
    return total_s


def _descendants():
    # Listing them reads the whole process table, which takes longer than most tests do.
    try:
        if hasattr(os, "waitid"):  # macOS has it only from Python 3.13 on
            os.waitid(os.P_ALL, 0, os.WEXITED | os.WNOHANG | os.WNOWAIT)
    except ChildProcessError:
        return []
    return psutil.Process().children(recursive=True)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_setup(item):
    if _BEGAN_S not in item.config.stash:
        item.config.stash[_BEGAN_S] = used_cpu_s()
    return (yield)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_teardown(item):
    try:
        return (yield)
    finally:
        now_s = used_cpu_s()
        # The sum falls if a process is orphaned, because it then takes its time out of our tree.
        used_s = max(0.0, now_s - item.config.stash[_BEGAN_S])
        item.config.stash[_BEGAN_S] = now_s
        item.user_properties.append((PROPERTY, round(used_s, 2)))
