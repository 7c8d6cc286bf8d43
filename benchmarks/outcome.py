"""Refuses the figures of a ledger that has left work undone, which would make it look faster than it is."""

from network.application.timer_alarms import TimerMonitor
from network.solo.folder import LedgerFolder


def require_no_failed_timers(ledger: LedgerFolder) -> None:
    """Raise `RuntimeError` if a timer has failed on a solo ledger that this process no longer serves."""
    with ledger.read_store() as store:
        failed = TimerMonitor(store).failed_timers()
    if failed.built_in or failed.plugins:
        raise RuntimeError(f"these timers have failed: {failed.built_in | failed.plugins}")
