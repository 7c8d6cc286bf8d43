"""What tests of several rooms share."""

import gc
import os
import signal

import hypothesis
import pytest
import structlog

from network.engine_binary import EngineMissing, find_engine
from tests.needs import missing
from wattloom.processes import end_children_with_this_process

pytest_plugins = ["tests.cpu_time"]

end_children_with_this_process()  # a test run that is killed leaves no node running

# A shell's background jobs ignore Ctrl-C, and so would the programs that tests stop by it.
signal.signal(signal.SIGINT, signal.default_int_handler)

# A validator looks for votes to pass on every 2 ms. On two cores that takes time from the other tests.
os.environ.setdefault("CMT_CONSENSUS_PEER_GOSSIP_SLEEP_DURATION", "10ms")

# Hypothesis must not time tests, because a busy machine can stall any of them.
hypothesis.settings.register_profile(
    "untimed", deadline=None, suppress_health_check=[hypothesis.HealthCheck.too_slow]
)
hypothesis.settings.load_profile("untimed")

LONG = (
    "tests/chaincode/lint/test_commands.py",
    "tests/loadtest/test_locust.py",
    "tests/market/agents/plan/test_session.py",
    "tests/market/backup/",
    "tests/market/coordination/test_coordinator.py",
    "tests/market/coordination/test_homes.py",
    "tests/market/data/meter_table/test_layouts_by_chance.py",
    "tests/market/data/standards/test_standards_by_chance.py",
    "tests/market/holds/",
    "tests/market/homes/test_exchange.py",
    "tests/market/homes/test_program.py",
    "tests/market/homes/test_solver.py",
    "tests/market/meter/",
    "tests/market/office/test_damage.py",
    "tests/market/office/test_importing.py",
    "tests/market/office/test_moves.py",
    "tests/market/office/test_official_split.py",
    "tests/market/portal/changes/",
    "tests/market/portal/test_account.py",
    "tests/market/portal/test_commands.py",
    "tests/market/portal/test_community.py",
    "tests/market/portal/test_consent.py",
    "tests/market/portal/test_console.py",
    "tests/market/portal/test_home_data.py",
    "tests/market/portal/test_invitations.py",
    "tests/market/portal/test_keys.py",
    "tests/market/portal/test_living.py",
    "tests/market/portal/test_money.py",
    "tests/market/portal/test_new_tariff.py",
    "tests/market/portal/test_notices.py",
    "tests/market/portal/test_orders.py",
    "tests/market/portal/test_pairing.py",
    "tests/market/portal/test_passwords.py",
    "tests/market/portal/test_proxies.py",
    "tests/market/portal/test_services.py",
    "tests/market/portal/test_trading.py",
    "tests/market/portal/test_unsent.py",
    "tests/market/portal/test_users.py",
    "tests/market/replay/test_replay.py",
    "tests/market/service/duties/test_bills.py",
    "tests/market/service/duties/test_firm_session.py",
    "tests/market/service/duties/test_grid_services.py",
    "tests/market/service/duties/test_masked_session.py",
    "tests/market/service/duties/test_monthly_invoices.py",
    "tests/market/service/duties/test_private_trades.py",
    "tests/market/service/duties/test_slots.py",
    "tests/market/service/health/test_checks.py",
    "tests/market/service/test_contents.py",
    "tests/market/service/test_lost_stores.py",
    "tests/market/service/test_own_keys.py",
    "tests/market/service/test_profiles.py",
    "tests/market/service/test_refused_homes.py",
    "tests/market/service/test_run.py",
    "tests/market/studies/",
    "tests/market/test_meter_files.py",
    "tests/market/transactive/test_agent.py",
    "tests/market/transactive/test_privacy.py",
    "tests/releases/test_rules.py",
    "tests/releases/test_stored.py",
    "tests/replay/",
    "tests/test_wheel.py",
)
"""Studies, solvers on many homes, and tests that each run a ledger or a market of their own."""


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
