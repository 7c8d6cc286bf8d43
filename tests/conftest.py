"""What tests of several rooms share."""

import gc

import pytest
import structlog

from network.engine_binary import EngineMissing, find_engine
from tests.needs import missing
from wattloom.processes import end_children_with_this_process

end_children_with_this_process()  # a test run that is killed leaves no node running

LONG = (
    "tests/loadtest/test_locust.py",
    "tests/market/day/",
    "tests/market/portal/test_consent.py",
    "tests/market/portal/test_keys.py",
    "tests/market/portal/test_living.py",
    "tests/market/studies/",
)
"""Studies, and tests that each run a market of their own."""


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


def pytest_collection_modifyitems(items):
    """Leave `LONG` and tests that run a validator's engine to the long run, but for those marked `smoke`."""
    for item in items:
        is_long = item.nodeid.startswith(LONG) or "engine_program" in getattr(item, "fixturenames", ())
        if is_long and not item.get_closest_marker("smoke"):
            item.add_marker(pytest.mark.long)


@pytest.fixture(autouse=True)
def _log_to_the_test_that_runs():
    """Forget where an earlier test's command logged to: its stream is closed."""
    yield
    structlog.reset_defaults()


@pytest.fixture(scope="session")
def engine_program():
    """Return the stock `cometbft`."""
    try:
        return find_engine()
    except EngineMissing as error:
        missing(str(error))
