"""The messages for the real errors of both database drivers."""

import socket
import sqlite3
from contextlib import closing

import psycopg
import pytest

from wattloom.database_errors import driver_reason
from wattloom.messages import without_detail


def reason_of_writing(file, **options):
    with pytest.raises(sqlite3.Error) as raised, closing(sqlite3.connect(file, timeout=0, **options)) as db:
        db.execute("CREATE TABLE homes (name)")
    return driver_reason(raised.value)


def test_a_terminal_gets_the_drivers_words_after_ours(tmp_path):
    (tmp_path / "db").write_bytes(b"no database" * 100)
    reason = reason_of_writing(tmp_path / "db")
    assert str(reason) == "its file is damaged (file is not a database)"
    assert str(without_detail(reason)) == "its file is damaged"


def test_a_lock_a_missing_folder_and_a_read_only_file_are_told_apart(tmp_path):
    with closing(sqlite3.connect(tmp_path / "db")) as holder:
        holder.execute("BEGIN EXCLUSIVE")
        locked = reason_of_writing(tmp_path / "db")
    missing = reason_of_writing(tmp_path / "absent" / "db")
    read_only = reason_of_writing(f"file:{tmp_path}/db?mode=ro", uri=True)
    assert [str(without_detail(each)) for each in (locked, missing, read_only)] == [
        "another process holds its lock",
        "its file cannot be read or written",
        "it refuses writes",
    ]


def test_a_postgresql_server_that_does_not_listen_cannot_be_reached():
    with socket.socket() as silent:
        silent.bind(("127.0.0.1", 0))
        with pytest.raises(psycopg.OperationalError) as raised:
            psycopg.connect(host="127.0.0.1", port=silent.getsockname()[1])
    reason = without_detail(driver_reason(raised.value))
    assert str(reason) == "the server cannot be reached, or refuses the connection"


def test_a_postgresql_error_is_named_by_its_state_without_the_rows_values():
    error = psycopg.errors.DiskFull("could not extend file\nDETAIL: Ann Example")
    assert str(driver_reason(error)) == "its disk is full (could not extend file)"
