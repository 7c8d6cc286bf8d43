"""Kill the migration of an SQLite file at each statement in turn, and print what is left each time."""

import itertools
import os
import shutil
import signal
import sqlite3
import sys
import tempfile
from contextlib import closing
from pathlib import Path

from identity.service.database import Database
from market.smart_meter.store import METER_FORMAT
from wattloom import logs


def migrate(kind, file):
    if kind == "meter":
        METER_FORMAT.open(file).close()
        return
    with closing(Database(f"sqlite:///{file}")) as database:
        database.migrate()


def contents(file):
    with closing(sqlite3.connect(file)) as db:
        return [*db.execute("PRAGMA user_version"), *sorted(db.iterdump())]


def die_at(statement):
    connect, counted = sqlite3.connect, itertools.count()

    def traced(*arguments, **options):
        db = connect(*arguments, **options)
        db.set_trace_callback(lambda _: next(counted) == statement and os.kill(os.getpid(), signal.SIGKILL))
        return db

    sqlite3.connect = sqlite3.dbapi2.connect = traced


def main(kind, original):
    logs.configure("error")
    old = contents(original)
    with tempfile.TemporaryDirectory() as scratch:
        migrate(kind, whole := Path(shutil.copy(original, scratch)))
        new = contents(whole)
    for statement in itertools.count():
        with tempfile.TemporaryDirectory() as scratch:
            file = Path(shutil.copy(original, scratch))
            if not (child := os.fork()):
                die_at(statement)
                migrate(kind, file)
                os._exit(0)
            _, status = os.waitpid(child, 0)
            left, copies = contents(file), [contents(each) for each in file.parent.glob("*.format-*[0-9]")]
            assert (left, copies) in ((old, []), (old, [old]), (new, [old])), statement
            sys.stdout.write(f"{'new' if left == new else 'old-with-copy' if copies else 'old'}\n")
            sys.stdout.flush()
            migrate(kind, file)
            assert contents(file) == new
        if status == 0:
            return


if __name__ == "__main__":
    main(sys.argv[1], Path(sys.argv[2]))
