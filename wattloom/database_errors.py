"""The errors of SQLite's and PostgreSQL's drivers as messages, which are chosen by the errors' codes."""

from typing import Final

from wattloom.messages import Message, raised_message, with_detail

DAMAGED: Final = Message("its file is damaged")
LOCKED: Final = Message("another process holds its lock")
_NO_CONNECTION: Final = Message("the server cannot be reached, or refuses the connection")

_REASONS: Final = {
    ("SQLITE_BUSY", "SQLITE_LOCKED", "55P03", "40P01"): LOCKED,
    ("SQLITE_FULL", "53100"): Message("its disk is full"),
    ("SQLITE_READONLY", "25006"): Message("it refuses writes"),
    ("SQLITE_CORRUPT", "SQLITE_NOTADB", "XX001", "XX002"): DAMAGED,
    ("SQLITE_CANTOPEN", "SQLITE_IOERR", "SQLITE_PERM", "58"): Message("its file cannot be read or written"),
    ("42501",): Message("its user lacks a permission"),
    ("08", "28", "53300", "57P"): _NO_CONNECTION,
}
"""The reasons by the beginning of SQLite's name for an error, or of PostgreSQL's SQLSTATE."""


def driver_reason(error: BaseException) -> Message:
    """Return why a database has failed, without the statement and its values, which may name people."""
    first_line = str(error).strip().partition("\n")[0]
    return raised_message(error) or with_detail(_reason_by_code(error), first_line)


def _reason_by_code(error: BaseException) -> Message:
    code = getattr(error, "sqlite_errorname", None) or getattr(error, "sqlstate", None) or ""
    for beginnings, reason in _REASONS.items():
        if code.startswith(beginnings):
            return reason
    if not code and type(error).__module__.startswith("psycopg"):  # only a server's answer has a code
        return _NO_CONNECTION
    return Message("it reports an unexpected error")
