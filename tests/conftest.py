"""What tests of several rooms share."""

import gc
import os
import signal
import sys

import hypothesis
import pytest
import structlog

from network.engine_binary import EngineMissing, find_engine
from tests.support import searches
from tests.support.needs import missing
from wattloom.processes import end_children_with_this_process

pytest_plugins = ["tests.support.cpu_time", "tests.support.selection"]

end_children_with_this_process()  # a test run that is killed leaves no node running

# A shell's background jobs ignore Ctrl-C, and so would the programs that tests stop by it.
signal.signal(signal.SIGINT, signal.default_int_handler)

# A validator looks for votes to pass on every 2 ms. On two cores that takes time from the other tests.
os.environ.setdefault("CMT_CONSENSUS_PEER_GOSSIP_SLEEP_DURATION", "10ms")

# With several threads, each of those wake-ups also makes Go's scheduler spin on another core.
os.environ.setdefault("GOMAXPROCS", "1")

# A demo that a test starts must neither fill the user's cache nor start from it.
os.environ["WATTLOOM_DEMO_CACHE"] = "0"

# Tests run servers in their own process, so they collect garbage as rarely as the servers do.
gc.set_threshold(20_000)

# Hypothesis must not time tests, because a busy machine can stall any of them.
hypothesis.settings.register_profile(
    "untimed",
    deadline=None,
    suppress_health_check=[hypothesis.HealthCheck.too_slow],
    derandomize=not searches.IS_FULL,
)
hypothesis.settings.load_profile("untimed")


@pytest.hookimpl(wrapper=True)
def pytest_collection():
    """Keep libraries and collected tests from the garbage collector, which walks them at length."""
    gc.disable()
    try:
        return (yield)
    finally:
        gc.collect()
        gc.freeze()
        gc.enable()


@pytest.fixture(autouse=True)
def _log_to_the_test_that_runs():
    """Forget where an earlier test's command logged to: its stream is closed."""
    yield
    structlog.reset_defaults()


@pytest.fixture(autouse=True)
def _forget_loaded_certificates():
    """Keep an earlier test's certificates out of the checks of servers that run in this process."""
    yield
    if module := sys.modules.get("wattloom.loaded_certificates"):
        module._ends_s.clear()


@pytest.fixture(scope="session")
def engine_program():
    """Return the stock `cometbft`."""
    try:
        return find_engine()
    except EngineMissing as error:
        missing(str(error))
