"""Kills a command or the service just before one of its writes, without the cost of a process.

A write is a change of a file or folder, a database's commit, or a transaction for the ledger. The chosen
write raises `Killed`, and so does each later one. No clean-up can then change anything, as after SIGKILL.
Writes of one place in the code count as two at most, so that a loop over many files does not draw all kills.
"""

import os
import sys
import traceback
from collections import Counter
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass, field
from functools import cache
from unittest.mock import patch

from sqlalchemy import Engine, event

from network.client import AsyncClient

FILE_EVENTS = {"os.rename", "os.remove", "os.mkdir", "os.rmdir", "os.link", "os.truncate"}


class Killed(BaseException):
    """Stands for the end of the process."""


@dataclass
class Kill:
    """Counts the writes within some folder."""

    folder: str
    before_write: int | None
    writes: int = 0
    places: Counter = field(default_factory=Counter)

    @property
    def has_happened(self):
        return self.before_write is not None and self.writes >= self.before_write


_planned = ContextVar("kill", default=None)  # the threads of the ledger and of other servers do not see it


@contextmanager
def killing(folder, before_write):
    """Kill the enclosed work before its write of this number, from 1 on, or never. Yield the `Kill`."""
    _watch_files_and_databases()
    kill, submit = Kill(str(folder), before_write), AsyncClient.submit

    async def watched_submit(*given, **named):
        _note_write()
        return await submit(*given, **named)

    token = _planned.set(kill if before_write else None)
    try:
        with patch.object(AsyncClient, "submit", watched_submit):
            yield kill
    except BaseException:
        if not kill.has_happened:  # a dead process raises nothing
            raise
    finally:
        _planned.reset(token)


@cache
def _watch_files_and_databases():
    sys.addaudithook(_audit)
    event.listen(Engine, "commit", _before_commit)


def _before_commit(connection):
    driver = connection.connection.driver_connection
    if _planned.get() is not None and driver.in_transaction:
        try:
            _note_write()
        except Killed:
            driver.rollback()
            raise


def _audit(name, arguments):
    if name != "open" and name not in FILE_EVENTS:
        return
    kill = _planned.get()
    if kill is None or isinstance(arguments[0], int):
        return
    path = os.fsdecode(arguments[0])
    if name == "open" and (not arguments[2] & (os.O_WRONLY | os.O_RDWR) or path.endswith("lock")):
        return
    if name == "os.mkdir" and os.path.isdir(path):  # noqa: PTH112
        return
    if path.startswith(kill.folder) or not path.startswith("/"):  # `rmtree` uses relative names
        _note_write()


def _note_write():
    if (kill := _planned.get()) is not None:
        place = tuple((frame.f_code, line) for frame, line in traceback.walk_stack(sys._getframe()))
        kill.places[place] += 1
        kill.writes += kill.places[place] <= 2
        if kill.has_happened:
            raise Killed
