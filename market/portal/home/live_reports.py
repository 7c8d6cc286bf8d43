"""Pass agents' reports to the live balance through the records, and its signal back.

A write waits for the disk, and for the service while that writes. With one write for each report, a thousand
agents would soon hold all of the portal's threads. So one request at a time writes all reports that wait.
"""

from threading import Lock
from typing import Final

from market.agents.control.live_balance import BalanceReport, Signal
from market.portal.people.throttle import Throttle
from market.storage.records import Records

WRITES_PER_S: Final = 4
"""Further reports wait for the next write; the service reads them only every 15 seconds."""


class LiveReports:
    """A thread-safe buffer that writes agents' balance reports in batches.

    A report lost in a stop or a fault is replaced by the agent's next one.
    """

    def __init__(self, records: Records) -> None:
        self._records = records
        self._writes = Throttle(most=WRITES_PER_S, within_s=1)
        self._waiting: dict[str, tuple[int, BalanceReport]] = {}
        self._signal: Signal | None = None
        self._changing = Lock()
        self._writing = Lock()

    def exchange(self, home: str, report: BalanceReport, *, at_s: int) -> Signal | None:
        """Take a home's report, and return the community's signal if it is fresh."""
        with self._changing:
            self._waiting[home] = at_s, report
        if self._writing.acquire(blocking=False):
            try:
                if self._writes.allows("all"):
                    self._write()
            finally:
                self._writing.release()
        signal = self._signal
        return signal if signal is not None and signal.is_fresh(at_s) else None

    def _write(self) -> None:
        with self._changing:
            reports, self._waiting = self._waiting, {}
        self._records.put_reports(reports)
        self._signal = self._records.signal()
