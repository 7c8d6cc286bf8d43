"""Helpers that several test files share."""

import os
import shutil
from datetime import date, datetime, timedelta, timezone

from identity.tls import TlsAuthority
from tests.support.fixed_dates import faketime_environment
from wattloom.clock_guard import TRUST_CLOCK

ZONE, DAY, LAST = timezone(timedelta(hours=1)), timedelta(days=1), date(2025, 5, 31)

COMMANDS = """
import shlex, sys
from wattloom.cli import app
for line in sys.argv[1:]:
    assert not app(shlex.split(line), standalone_mode=False)
"""
"""Runs commands of `wattloom`."""

SLEEP_UNDER_FAKETIME = "import threading, time; time.sleep = threading.Event().wait"
"""Under libfaketime 0.9.10, Python's own `time.sleep` fails with EINVAL, also in a run of invoices."""


class FakeClock:
    """The clock of the processes that get its `environment`: it runs on from where it is set.

    Servers follow it, unless it `is_leaping`, as a real machine's clock that goes wrong.
    """

    def __init__(self, file, *, is_leaping=False):
        self._file = file
        self.environment = os.environ | faketime_environment()
        self.environment |= {"FAKETIME_TIMESTAMP_FILE": str(file), "FAKETIME_CACHE_DURATION": "1"}
        self.environment[TRUST_CLOCK] = "0" if is_leaping else "1"
        site = file.with_suffix(".site")
        site.mkdir()
        (site / "sitecustomize.py").write_text(SLEEP_UNDER_FAKETIME)
        self.environment["PYTHONPATH"] = str(site)

    def set(self, at):
        self._file.with_suffix(".new").write_text(
            f"{round(at.timestamp() - datetime.now(ZONE).timestamp()):+d}\n"
        )
        self._file.with_suffix(".new").replace(self._file)


def date_back(tls_path, since_s):
    """Give a ledger the TLS certificates of an earlier day: gRPC's timers stall if libfaketime goes ahead."""
    shutil.rmtree(tls_path)
    authority = TlsAuthority.create("valley TLS", not_before_s=since_s)
    authority.save(tls_path)
    authority.issue_server(not_before_s=since_s).save(tls_path)
