"""A relational database of a server: SQLite or PostgreSQL, with migrations by Alembic."""

import sqlite3
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager, suppress
from functools import cached_property
from pathlib import Path
from threading import Lock
from typing import TYPE_CHECKING, Any, Final

from sqlalchemy import (
    Connection,
    Engine,
    Executable,
    RootTransaction,
    Row,
    create_engine,
    event,
    inspect,
    text,
)
from sqlalchemy.engine import make_url
from sqlalchemy.exc import ArgumentError, DBAPIError, NoSuchModuleError, OperationalError, SQLAlchemyError
from sqlalchemy.schema import CreateSchema

from wattloom import logs, postgres
from wattloom.database_errors import DAMAGED, LOCKED, driver_reason
from wattloom.errors import WattloomError
from wattloom.file_locks import locked
from wattloom.formats import keep_copy, newer_format, tell_migrated
from wattloom.health import Check, CheckDefinition
from wattloom.lock_waits import CHECK_S, WriterAtWork, counted_wait, waiting_at_most
from wattloom.messages import Message, Text, messages_in

if TYPE_CHECKING:
    from alembic.config import Config


class DatabaseUnusable(WattloomError):
    """A database cannot be opened or migrated; the message omits any password."""

    def __init__(self, *, url: str, reason: Text) -> None:
        super().__init__(Message("database %(url)s: %(reason)s", url=_shown(url), reason=reason))
        self.is_damaged = DAMAGED in messages_in(reason)


def _shown(url: str) -> str:
    try:
        plain = make_url(url).difference_update_query(["password", "sslpassword"])  # libpq takes these too
        return plain.render_as_string(hide_password=True)
    except (ArgumentError, ValueError):
        return repr(url.partition("://")[0])


NAMING: Final = {
    "ix": "ix_%(table_name)s_%(column_0_name)s",
    "uq": "uq_%(table_name)s_%(column_0_name)s",
}
"""How indexes and constraints are named, so that migrations can name them too."""

DRIVERS: Final = {"sqlite": "sqlite+pysqlite", "postgresql": "postgresql+psycopg"}
"""URL scheme to the dialect and driver that we test with."""

BUSY: Final = Message("another write has held its lock for several seconds")

_TRIAL_WRITE: Final = text("UPDATE alembic_version SET version_num = version_num")
_NO_WRITE: Final = text("SELECT 1")
_BUSY_S: Final = 30
_PURGE_WAIT_S: Final = 2
_LOCK_AGAIN_S, _BEGIN_AGAIN_S = 0.002, 0.05


class Database:
    """One database, which several processes of a service may share.

    Parameters
    ----------
    migrations : folder of Alembic's scripts that make the tables
    url : `sqlite:///path` or `postgresql://user@host/name`; PostgreSQL's password comes from its usual
        places (PGPASSFILE, PGPASSWORD) and need not stand in it
    """

    def __init__(self, url: str, *, migrations: Path) -> None:
        self.url: Final = _normal(url)
        self._migrations = migrations
        self._turn = Lock()  # threads queue here, because waiting for the other locks means polling
        self._engine = self._open("BEGIN")
        self._reader = self._open(None)
        self._writer = self._open("BEGIN IMMEDIATE") if self._is_sqlite else self._engine
        if self._is_sqlite:  # `_begin_writing` does the waiting
            event.listen(
                self._writer, "connect", lambda opened, _: opened.execute("PRAGMA busy_timeout=0").close()
            )

    @property
    def _is_sqlite(self) -> bool:
        return self.url.startswith("sqlite")

    def migrate(self) -> None:
        """Bring the tables to this release's format in one transaction, after keeping a copy of them.

        Raises
        ------
        FormatRefused : a later release has written it
        DatabaseUnusable : it cannot be reached or migrated; it is as it was
        """
        try:
            self._migrate()
        except BaseException:
            self.close()  # callers migrate as they open a database, and then have no object to close
            raise

    def _migrate(self) -> None:
        if self.require_known() == self._formats[0]:
            return
        from alembic import command  # slow to import, and only a migration needs it

        try:
            with self.writing() as connection:
                found = self._format_of(connection)  # another process may have been faster
                copy = None if found in (None, self._formats[0]) else self._keep_copy(connection, found)
                command.upgrade(self.alembic_config(connection), "head")
        except (SQLAlchemyError, sqlite3.Error) as error:
            raise DatabaseUnusable(url=self.url, reason=_reason_for(error)) from error
        if copy is not None:
            tell_migrated(f"database {_shown(self.url)}", found, self._formats[0], copy)

    def require_known(self) -> str | None:
        """Return the database's format, None if it is new; raise as `migrate` does, and change nothing."""
        try:
            with self.reading() as connection:
                return self._format_of(connection)
        except (SQLAlchemyError, sqlite3.Error) as error:
            raise DatabaseUnusable(url=self.url, reason=_reason_for(error)) from error

    def is_empty(self) -> bool:
        """Tell whether the database has no tables; raise `DatabaseUnusable`. No SQLite file is created."""
        if self._is_sqlite and not Path(make_url(self.url).database or "").exists():
            return True
        try:
            with self.reading() as connection:
                return not inspect(connection).get_table_names()
        except (SQLAlchemyError, sqlite3.Error) as error:
            raise DatabaseUnusable(url=self.url, reason=_reason_for(error)) from error

    def require_writable(self, trial: Executable = _TRIAL_WRITE) -> None:
        """Commit a write that changes nothing, in the same way as real writes; raise `DatabaseUnusable`."""
        try:
            with self.writing() as connection:
                connection.execute(trial)
        except (SQLAlchemyError, sqlite3.Error) as error:
            reason = _reason_for(error)
            if postgres.is_read_only(getattr(error, "orig", None)):
                reason = Message("only reads; name the primary server, or let it write again")
            raise DatabaseUnusable(url=self.url, reason=reason) from error

    def require_unlocked(self) -> None:
        """Like `require_writable`, but accept an empty database, and write nothing to SQLite's log."""
        if not self.is_empty():
            self.require_writable(_NO_WRITE if self._is_sqlite else _TRIAL_WRITE)

    def check(self, concern: CheckDefinition) -> Check:
        """Return whether the database can be read and written now."""

        def ask() -> Check:
            self.require_known()
            return check_write(concern, self.require_writable)

        with waiting_at_most(CHECK_S):
            return concern.run(ask)

    @cached_property
    def _formats(self) -> list[str]:
        """Alembic's revisions, newest first. The script of revision 0007 is called `v0007_SUBJECT.py`."""
        scripts = (self._migrations / "versions").glob("v*_*.py")
        return sorted((each.name[1:].partition("_")[0] for each in scripts), reverse=True)

    def _format_of(self, connection: Connection) -> str | None:
        found: str | None = None
        if inspect(connection).has_table("alembic_version"):
            found = connection.scalar(text("SELECT version_num FROM alembic_version"))
        if found is not None and found not in self._formats:
            raise newer_format(Message("database %(url)s", url=_shown(self.url)), found, self._formats[0])
        return found

    def _keep_copy(self, connection: Connection, found: str | None) -> str:
        """Copy SQLite's file, or PostgreSQL's tables into a schema beside them; return where the copy is."""
        if self._is_sqlite:
            return str(keep_copy(Path(make_url(self.url).database or ""), found))
        quote = connection.dialect.identifier_preparer.quote
        schema = f"{connection.dialect.default_schema_name}_format_{found}"
        connection.execute(CreateSchema(schema))
        for table in map(quote, inspect(connection).get_table_names()):
            connection.exec_driver_sql(f"CREATE TABLE {quote(schema)}.{table} AS TABLE {table}")
        return f"its schema {schema}"

    def alembic_config(self, connection: Connection) -> "Config":
        """Return Alembic's configuration for this connection."""
        from alembic.config import Config

        config = Config()
        config.set_main_option("script_location", str(self._migrations))
        config.attributes["connection"] = connection
        return config

    def rows(self, question: Executable, **values: object) -> Sequence[Row[Any]]:
        """Return the rows of one statement, in one round trip where `reading` takes four.

        Build the statement once, with `bindparam`: building it takes longer than running it.
        """
        try:
            return self._rows(question, values)
        except DBAPIError as error:
            if not error.connection_invalidated:
                raise
            return self._rows(question, values)  # the server has restarted, and the pool connects anew

    def _rows(self, question: Executable, values: dict[str, object]) -> Sequence[Row[Any]]:
        with self._reader.connect() as connection:
            return connection.execute(question, values).all()

    @contextmanager
    def reading(self) -> Iterator[Connection]:
        """Yield a connection inside a transaction for reading."""
        with self._engine.begin() as connection:
            yield connection

    @contextmanager
    def writing(self) -> Iterator[Connection]:
        """Open a writing transaction, the only one among all processes; it is durable at its end.

        All waits for its locks share one deadline, which `waiting_at_most` may shorten.
        """
        with ExitStack() as locks:
            with counted_wait() as wait_s:
                connection, transaction = self._begin_writing(locks, wait_s)
            with transaction:
                yield connection
            if self._is_sqlite and connection.info["purge_marker"].exists():
                with suppress(sqlite3.Error, OSError):  # the write is committed, and the next one tries again
                    _purge_log(connection, wait_s=0)

    def _begin_writing(self, locks: ExitStack, wait_s: float | None) -> tuple[Connection, RootTransaction]:
        """Take the locks, and begin a transaction; raise `OperationalError` on a timeout.

        While another program has SQLite's lock, a writer gives up its own locks between its attempts. So
        nobody queues behind it, and a health check can tell that program from a writer that is at work.
        """
        until_s = None if wait_s is None else time.monotonic() + wait_s
        while True:
            with ExitStack() as attempt:
                connection = attempt.enter_context(self._only_writer(until_s))
                try:
                    if self._is_sqlite:
                        transaction = connection.begin()
                    else:
                        transaction = postgres.begin_writing(connection, until_s)
                except OperationalError as error:
                    until_s = until_s or time.monotonic() + _BUSY_S
                    is_locked = self._is_sqlite and LOCKED in messages_in(_reason_for(error))
                    if not is_locked or time.monotonic() + _BEGIN_AGAIN_S > until_s:
                        raise
                else:
                    locks.push(attempt.pop_all())
                    return connection, transaction
            time.sleep(_BEGIN_AGAIN_S)

    @contextmanager
    def erasing(self) -> Iterator[Connection]:
        """Like `writing`, but also purge deleted rows from SQLite's log; PostgreSQL vacuums later.

        If a reader still needs these rows, the first write after it has left purges them, in any process.
        """
        with self.writing() as connection:
            yield connection
        if not self._is_sqlite:
            return
        with self._only_writer() as idle:
            if not _purge_log(idle, wait_s=_PURGE_WAIT_S):
                idle.info["purge_marker"].touch(0o600)
                logs.log.warning(
                    "erased rows stay in the database's files until another program stops reading it",
                    database=_shown(self.url),
                )

    @contextmanager
    def _only_writer(self, until_s: float | None = None) -> Iterator[Connection]:
        """Yield a connection. In SQLite, no other connection writes or runs a checkpoint meanwhile.

        Without a deadline, a thread waits for the other threads of its process as long as they work.
        """
        if not self._turn.acquire(timeout=-1 if until_s is None else max(until_s - time.monotonic(), 0)):
            raise _other_writer()
        try:
            until_s = until_s or time.monotonic() + _BUSY_S
            with self._writer.connect() as connection, _locked_log(connection.info.get("log"), until_s):
                yield connection
        finally:
            self._turn.release()

    def close(self) -> None:
        """Close all pooled connections."""
        self._engine.dispose()
        self._reader.dispose()
        self._writer.dispose()

    def _open(self, begin: str | None) -> Engine:
        """Create an engine whose SQLite transactions start with `begin`; None gives autocommit."""
        options = {"pool_pre_ping": not self._is_sqlite} if begin else {"isolation_level": "AUTOCOMMIT"}
        try:
            engine = create_engine(self.url, connect_args=_connect_args(self.url), **options)
        except (ArgumentError, NoSuchModuleError) as error:
            raise DatabaseUnusable(url=self.url, reason=_reason_for(error)) from error
        if self._is_sqlite:
            event.listen(engine, "connect", _prepare_sqlite)
        else:
            event.listen(engine, "do_connect", postgres.connect_to_primary)
            event.listen(engine, "connect", postgres.note_certificates)
            event.listen(engine, "handle_error", postgres.discard_if_read_only)
        if self._is_sqlite and begin:
            event.listen(engine, "begin", lambda connection: connection.exec_driver_sql(begin))
        return engine


def read_once(url: str, question: Executable) -> Sequence[Row[Any]]:
    """Run one query on another program's database without migrating it; a missing one has no rows.

    Raises
    ------
    DatabaseUnusable : it does not answer
    """
    url = _normal(url)
    if url.startswith("sqlite") and not Path(make_url(url).database or "").exists():
        return []
    engine = create_engine(url, connect_args=_connect_args(url))
    if not url.startswith("sqlite"):
        event.listen(engine, "do_connect", postgres.connect_to_primary)
    try:
        with engine.connect() as connection:
            is_made = inspect(connection).has_table("alembic_version")
            return connection.execute(question).all() if is_made else []
    except SQLAlchemyError as error:
        raise DatabaseUnusable(url=url, reason=_reason_for(error)) from error
    finally:
        engine.dispose()


def require_unlocked(url: str) -> None:
    """Raise `DatabaseUnusable` if another program's database has tables, but is locked or a standby."""
    with closing(Database(url, migrations=Path())) as database:
        database.require_unlocked()


def check_write(concern: CheckDefinition, write: Callable[[], None]) -> Check:
    """Return the check of a trial write, or raise its `DatabaseUnusable`.

    Our own writers may keep the lock for some seconds, as for a large meter file, which is only a warning.
    """
    try:
        write()
    except (DatabaseUnusable, WriterAtWork) as error:
        if isinstance(error, WriterAtWork) or isinstance(error.__cause__, WriterAtWork):
            return concern.warning(BUSY)
        raise
    return concern.ok(Message("the database answers"))


class _PooledSqliteConnection(sqlite3.Connection):
    """A connection that is closed when its pool is discarded.

    `Database.close` cannot close a connection that another thread is still using. SQLAlchemy leaves it to the
    garbage collector, and from Python 3.13 on, a plain connection then issues a `ResourceWarning`.
    """

    def __del__(self) -> None:
        with suppress(sqlite3.ProgrammingError):  # it could not be opened
            self.close()


def _connect_args(url: str) -> dict[str, object]:
    if url.startswith("sqlite"):
        return {"factory": _PooledSqliteConnection}
    try:
        return postgres.connect_args(url)
    except ValueError as error:
        reason = Message(
            "write postgresql://USER@HOST:PORT/NAME, or postgresql://USER@/NAME?host=A:PORT&host=B:PORT"
        )
        raise DatabaseUnusable(url=url, reason=reason) from error


def _normal(url: str) -> str:
    scheme, separator, rest = url.partition("://")
    if not separator or scheme not in DRIVERS or (scheme == "sqlite" and not rest.strip("/")):
        problem = Message("write sqlite:///PATH or postgresql://USER@HOST/NAME")
        raise DatabaseUnusable(url=url, reason=problem)
    return f"{DRIVERS[scheme]}://{rest}"


def _prepare_sqlite(connection: Any, record: Any) -> None:  # noqa: ANN401 - a DBAPI connection and its entry
    """Let SQLAlchemy begin transactions, make a commit durable, and note where the write-ahead log is."""
    connection.isolation_level = None
    for pragma in (
        "journal_mode=WAL",
        "synchronous=FULL",
        f"busy_timeout={_BUSY_S * 1000}",
        "foreign_keys=ON",
        "secure_delete=ON",
        "user_version",  # the first read creates the log, which then stays while this connection is open
    ):
        connection.execute(f"PRAGMA {pragma}").close()
    [(_, _, file)] = connection.execute("PRAGMA database_list").fetchall()
    record.info["log"] = Path(f"{file}-wal")
    record.info["purge_marker"] = Path(f"{file}-purge")


def _purge_log(idle: Connection, *, wait_s: int) -> bool:
    """Empty SQLite's write-ahead log, and return False if a reader prevents that."""
    with closing(idle.connection.cursor()) as cursor:  # the driver's own cursor begins no transaction
        cursor.execute(f"PRAGMA busy_timeout={wait_s * 1000}")
        try:
            cursor.execute("PRAGMA wal_checkpoint(TRUNCATE)")
            [(is_busy, _, _)] = cursor.fetchall()
        finally:
            cursor.execute("PRAGMA busy_timeout=0")
    if not is_busy:
        idle.info["purge_marker"].unlink(missing_ok=True)
    return not is_busy


@contextmanager
def _locked_log(log: Path | None, until_s: float) -> Iterator[None]:
    """Lock SQLite's write-ahead log against the writers of all processes, if there is a log.

    Before 3.51.3, SQLite can corrupt a database if one connection commits while another starts a checkpoint
    (sqlite.org/wal.html, "The WAL-Reset Bug"). COMMIT runs its checkpoint after it has released SQLite's own
    write lock, so this lock must be held until COMMIT returns. It is taken on the log because closing any
    descriptor of the database or of its `-shm` file would release SQLite's POSIX locks.
    """
    if log is None or not log.exists():
        yield
        return
    with ExitStack() as stack:
        while True:
            try:
                stack.enter_context(locked(log, wait=False))
                break
            except BlockingIOError:
                if time.monotonic() > until_s:
                    raise _other_writer() from None
                time.sleep(_LOCK_AGAIN_S)
        yield


def _other_writer() -> WriterAtWork:
    busy = sqlite3.OperationalError("database is locked")
    busy.sqlite_errorname = "SQLITE_BUSY"
    return WriterAtWork(None, None, busy)


def _reason_for(error: Exception) -> Message:
    return driver_reason(getattr(error, "orig", None) or error)
