"""How a service uses PostgreSQL, so that it survives failovers, lost writers and connection poolers.

A pooler such as PgBouncer may run each transaction on another server connection. Nothing here therefore
outlasts a transaction: no prepared statement, no setting and no lock.
"""

import os
import time
from contextlib import ExitStack
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

from sqlalchemy import Connection, RootTransaction, text
from sqlalchemy.engine import ExceptionContext, make_url
from sqlalchemy.exc import OperationalError

from wattloom.database_errors import driver_reason
from wattloom.loaded_certificates import note_loaded
from wattloom.lock_waits import WriterAtWork
from wattloom.messages import Message, join_messages, prefixed

if TYPE_CHECKING:
    import psycopg

LOOK_S, SILENT_S, GIVE_UP_S = 10, 30, 50
"""A writer that waits looks every `LOOK_S` whether the lock's holder has been silent for `SILENT_S`, and then
ends that session. It gives up after `GIVE_UP_S`.
"""

_READ_ONLY, _LOCK_TIMEOUT = "25006", "55P03"

_NOTICE_LOSS: Final = {"connect_timeout": 5, "keepalives_idle": 30, "tcp_user_timeout": 30_000}
"""Timeouts that keep an unreachable server from blocking for hours."""

# The keepalives free the lock of a lost machine even if it has another role than the writers that wait.
_LOCK: Final = text("""
    SELECT current_setting('transaction_read_only') = 'on',
        set_config('tcp_keepalives_idle', '15', true), set_config('tcp_keepalives_interval', '5', true),
        set_config('tcp_keepalives_count', '3', true), set_config('tcp_user_timeout', '30s', true),
        set_config('lock_timeout', :look, true), pg_advisory_xact_lock(7470),
        set_config('lock_timeout', :give_up, true)
""")
_END_SILENT_WRITER: Final = text("""
    SELECT pg_terminate_backend(pid) FROM pg_locks JOIN pg_stat_activity USING (pid)
    WHERE locktype = 'advisory' AND classid = 0 AND objid = 7470 AND granted
        AND datname = current_database() AND usename = session_user AND wait_event_type = 'Client'
        AND state_change < clock_timestamp() - make_interval(secs => :silent_s)
""")
_IS_OLDER: Final = text("""
    SELECT backend_start < clock_timestamp() - make_interval(secs => :age_s)
    FROM pg_stat_activity WHERE pid = pg_backend_pid()
""")


def connect_args(url: str) -> dict[str, object]:
    """Return the driver's arguments for a URL, whose own parameters take precedence."""
    stated = make_url(url).normalized_query
    arguments: dict[str, object] = {name: value for name, value in _NOTICE_LOSS.items() if name not in stated}
    threshold = stated.get("prepare_threshold", ("none",))[-1]
    arguments["prepare_threshold"] = int(threshold) if threshold.isdecimal() else None
    return arguments


def connect_to_primary(
    _dialect: object, _record: object, _arguments: object, parameters: dict[str, Any]
) -> "psycopg.Connection[Any] | None":
    """Connect to the primary among several hosts, or return None to leave the choice to the driver.

    Each host is asked, because libpq's `target_session_attrs` trusts what it is told at login. PgBouncer goes
    on telling it that a promoted server is a standby.
    """
    import psycopg  # slow to import, and SQLite does not need it

    hosts = parameters.get("host", "").split(",")
    if len(hosts) == 1 or parameters.get("target_session_attrs", "primary") != "primary":
        return None
    problems = []
    for number, host in enumerate(hosts):
        of_host = parameters | {"host": host, "target_session_attrs": "any"}
        for name in parameters.keys() & {"port", "hostaddr"}:
            values = str(parameters[name]).split(",")
            if len(values) == len(hosts):
                of_host[name] = values[number]
        try:
            with ExitStack() as unless_primary:
                connection = psycopg.connect(**of_host)
                unless_primary.callback(connection.close)
                if connection.execute("SELECT pg_is_in_recovery()").fetchone() == (False,):
                    connection.rollback()
                    unless_primary.pop_all()
                    return connection
            problem = Message("is a standby")
        except psycopg.OperationalError as error:
            problem = driver_reason(error)
        address = f"{host}:{of_host['port']}" if of_host.get("port") else host
        problems.append(prefixed(address, problem))
    no_primary = Message("no primary server answers (%(problems)s)", problems=join_messages(problems))
    raise psycopg.OperationalError(no_primary)  # type: ignore[arg-type]  # its arguments may be anything


def note_certificates(connection: "psycopg.Connection[object]", _record: object) -> None:
    """Add the root and the client certificate of a new TLS connection to the expiry check."""
    if not connection.pgconn.ssl_in_use:
        return
    # libpq has merged the URL, the service file and variables such as PGSSLCERT, but omits its default files.
    stated = {option.keyword: os.fsdecode(option.val or b"") for option in connection.pgconn.info}
    defaults = os.path.expanduser("~/.postgresql")  # noqa: PTH111 - `Path` raises for a user without a home
    note_loaded(Path(stated[b"sslrootcert"] or f"{defaults}/root.crt"))
    note_loaded(Path(stated[b"sslcert"] or f"{defaults}/postgresql.crt"), is_chain=True)


def is_read_only(error: BaseException | None) -> bool:
    """Tell whether a driver's error says that the session may not write."""
    return _state_of(error) == _READ_ONLY


def discard_if_read_only(context: ExceptionContext) -> None:
    """Discard a pool's connections once a write is refused, because they would stay read-only for ever."""
    if is_read_only(context.original_exception):
        context.is_disconnect = True


def begin_writing(connection: Connection, until_s: float | None = None) -> RootTransaction:
    """Begin a transaction that holds the database's write lock; raise `OperationalError` on a timeout.

    `until_s` is a deadline by `time.monotonic`, in the place of `GIVE_UP_S`.
    """
    began_s = time.monotonic()
    until_s = until_s or began_s + GIVE_UP_S
    while True:
        left_s = max(until_s - time.monotonic(), 0.001)  # a timeout of 0 would mean none
        is_last_attempt = left_s <= LOOK_S
        timeouts = {"look": f"{min(LOOK_S, left_s) * 1000:.0f}ms", "give_up": f"{left_s * 1000:.0f}ms"}
        transaction = connection.begin()
        try:
            only_reads = connection.scalar(_LOCK, timeouts)
        except OperationalError as error:
            transaction.rollback()
            if _state_of(error.orig) != _LOCK_TIMEOUT:
                raise
            with connection.begin():
                connection.execute(_END_SILENT_WRITER, {"silent_s": SILENT_S})
            if is_last_attempt:
                raise WriterAtWork(None, None, error.orig or error) from error
            continue
        if not only_reads or time.monotonic() > until_s:
            return transaction
        if not connection.scalar(_IS_OLDER, {"age_s": time.monotonic() - began_s}):
            return transaction  # the server really is read-only, and will refuse the first write
        # The session dates from a read-only phase. A pooler drops it too if we leave within a transaction.
        connection.invalidate()
        transaction.rollback()


def _state_of(error: BaseException | None) -> str | None:
    return getattr(error, "sqlstate", None)
