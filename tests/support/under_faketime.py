"""Imported first by each program of a `FixedDay`, to do what libfaketime cannot do for Python.

Wattloom compares some files' times with the clock, so `Path.stat` must follow the fake clock. libfaketime
could shift these times too, but Python would then take all its compiled modules for outdated.
"""

import os
import threading
import time
from pathlib import Path

OFFSET_S = int(os.environ["FAKETIME"])
OFFSETS = dict.fromkeys(("st_mtime", "st_ctime"), OFFSET_S)
OFFSETS |= dict.fromkeys(("st_mtime_ns", "st_ctime_ns"), OFFSET_S * 10**9)

usual_stat = Path.stat


class ShiftedStatus:
    """A file's status, with its times by the fake clock."""

    def __init__(self, status):
        self._status = status

    def __getattr__(self, name):
        value = getattr(self._status, name)
        return value + OFFSETS[name] if name in OFFSETS else value


Path.stat = lambda path, **options: ShiftedStatus(usual_stat(path, **options))
time.sleep = threading.Event().wait  # under libfaketime 0.9.10, Python's own function fails with EINVAL
