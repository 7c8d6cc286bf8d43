"""Running a ledger's timers to their end, and finding those that are lost."""

from chaincode.api.execution import Status, earliest_timer_s
from chaincode.api.state import Overlay
from chaincode.api.versions import NEWEST_RULES
from chaincode.lost_timers import find_lost_timers


def run_until(ledger, time_s):
    """Make a block each second from a time on, until no timer is due."""
    ledger.advance_to(time_s)
    while (due_s := earliest_timer_s(Overlay(ledger.committed))) is not None and due_s <= ledger.time_s:
        ledger.advance_to(ledger.time_s + 1)


def failures(ledger):
    return [outcome.log for outcome in ledger.timer_outcomes if outcome.status is not Status.OK]


def lost(ledger):
    return {due.function for due in find_lost_timers(Overlay(ledger.committed), plugins=())}


def upgrade(ledger):
    """Take up the newest rules, and see that the restored timers succeed."""
    ledger.timer_outcomes.clear()
    ledger.upgrade(rules_version=NEWEST_RULES)
    run_until(ledger, ledger.time_s + 1)
    assert failures(ledger) == []
    assert lost(ledger) == set()


def kinds_of_records(ledger, contract):
    return {key.partition("/")[0] for key in ledger.committed.values[contract]}
