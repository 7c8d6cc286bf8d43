"""No write to an SQLite database overlaps a checkpoint, which old versions of SQLite do not survive."""

import fcntl
import sqlite3
from contextlib import closing
from types import SimpleNamespace

import pytest
from alembic.script import ScriptDirectory
from sqlalchemy import text
from sqlalchemy.exc import OperationalError

from tests.docs.pages import ROOT
from wattloom import databases, lock_waits
from wattloom.cli import ROOMS
from wattloom.databases import Database
from wattloom.health import reason_of


@pytest.fixture
def database(tmp_path):
    (tmp_path / "link.db").symlink_to(tmp_path / "notes.db")  # SQLite keeps its log beside the target
    with closing(Database(f"sqlite:///{tmp_path}/link.db", migrations=tmp_path)) as opened:
        with opened.writing() as connection:
            connection.execute(text("CREATE TABLE notes (note TEXT)"))
        yield opened


def is_locked(folder):
    with (folder / "notes.db-wal").open("rb") as log:
        try:
            fcntl.flock(log, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            return True
    return False


def test_the_lock_is_held_from_the_first_write_of_a_new_database(tmp_path):
    with closing(Database(f"sqlite:///{tmp_path}/notes.db", migrations=tmp_path)) as new, new.writing():
        assert is_locked(tmp_path)


def test_commits_and_checkpoints_run_under_the_lock(database, tmp_path):
    locked = {}
    with database.writing() as connection:
        sqlite = connection.connection.driver_connection
    sqlite.set_trace_callback(lambda statement: locked.update({statement: is_locked(tmp_path)}))
    with database.erasing() as connection:
        connection.execute(text("DELETE FROM notes"))
    assert all(locked.values())
    assert locked.keys() >= {
        "BEGIN IMMEDIATE",
        "DELETE FROM notes",
        "COMMIT",
        "PRAGMA wal_checkpoint(TRUNCATE)",
    }
    assert is_locked(tmp_path) is False
    assert (tmp_path / "notes.db-wal").stat().st_size == 0


def test_a_writer_waits_for_a_checkpoint_and_then_gives_up_as_sqlite_does(database, tmp_path, monkeypatch):
    monkeypatch.setattr(databases, "_BUSY_S", 0.01)
    with (tmp_path / "notes.db-wal").open("rb") as log:
        fcntl.flock(log, fcntl.LOCK_EX)
        with pytest.raises(OperationalError, match="database is locked") as raised, database.writing():
            pass
        assert "another process holds its lock" in str(reason_of(raised.value))
        assert database.rows(text("SELECT * FROM notes")) == []
    with database.writing() as connection:
        connection.execute(text("INSERT INTO notes VALUES ('kept')"))
    with closing(sqlite3.connect(tmp_path / "notes.db")) as other:
        assert other.execute("SELECT * FROM notes").fetchall() == [("kept",)]


def test_all_waits_of_a_request_share_one_limit_and_leave_the_other_locks_free(
    database, tmp_path, monkeypatch
):
    now_s = [0.0]

    def sleep(seconds):
        assert not is_locked(tmp_path)
        now_s[0] += 20 * seconds

    clock = SimpleNamespace(monotonic=lambda: now_s[0], sleep=sleep)
    for module in (databases, lock_waits):
        monkeypatch.setattr(module, "time", clock)
    with closing(sqlite3.connect(tmp_path / "notes.db")) as other, lock_waits.waiting_at_most(30):
        other.execute("BEGIN IMMEDIATE")
        for _ in range(3):
            with pytest.raises(OperationalError, match="database is locked"), database.writing():
                pass
        assert 29 <= now_s[0] <= 33
        other.rollback()
        with database.writing() as connection:
            connection.execute(text("INSERT INTO notes VALUES ('kept')"))


def test_the_names_of_migration_scripts_give_alembics_revisions(tmp_path):
    folders = [file.parent for room in ROOMS for file in (ROOT / room).rglob("migrations/env.py")]
    assert folders
    for folder in folders:
        with closing(Database(f"sqlite:///{tmp_path}/unused.db", migrations=folder)) as database:
            assert database._formats == [each.revision for each in ScriptDirectory(folder).walk_revisions()]


def test_erased_rows_that_a_reader_holds_are_purged_by_a_later_write(database, tmp_path, monkeypatch):
    def files_with_name():
        return [file.name for file in tmp_path.glob("notes.*") if b"Erika" in file.read_bytes()]

    def write_elsewhere():
        with (
            closing(Database(f"sqlite:///{tmp_path}/notes.db", migrations=tmp_path)) as other,
            other.writing() as connection,
        ):
            connection.execute(text("INSERT INTO notes VALUES ('next')"))

    monkeypatch.setattr(databases, "_PURGE_WAIT_S", 0)
    with database.writing() as connection:
        connection.execute(text("INSERT INTO notes VALUES ('Erika')"))
    with closing(sqlite3.connect(tmp_path / "notes.db")) as reader:
        reader.execute("BEGIN")
        reader.execute("SELECT * FROM notes").fetchall()
        with database.erasing() as connection:
            connection.execute(text("DELETE FROM notes"))
        write_elsewhere()
        assert files_with_name() == ["notes.db-wal"]
    write_elsewhere()
    assert files_with_name() == []
    assert not (tmp_path / "notes.db-purge").exists()
