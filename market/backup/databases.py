"""Back up and restore a market's databases. The backup holds SQLite files, even for PostgreSQL.

So a backup needs no `pg_dump` of the server's version, is verified without a server, and fits both kinds.
"""

import secrets
import sqlite3
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, closing, contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

from alembic import command
from alembic.runtime.migration import MigrationContext
from sqlalchemy import Connection, MetaData, Table, delete, func, insert, inspect, make_url, select, text
from sqlalchemy.exc import SQLAlchemyError
from sqlalchemy.schema import SetTableComment

from identity import files
from market.read_model import database as views
from market.storage import records
from market.storage.folder import Town
from market.users import database as accounts
from wattloom.databases import Database, DatabaseUnusable

MIGRATIONS: Final = {
    "views": views.MIGRATIONS,
    "accounts": accounts.MIGRATIONS,
    "records": records.MIGRATIONS,
}
"""Each database's migrations, in snapshot order: accounts name homes, so records must not be older."""

_VERSIONS: Final = "alembic_version"
_ALONE: Final = text("SELECT pg_try_advisory_xact_lock(7471)")

ROWS: Final = 2_000
"""Number of rows copied at a time."""


def urls_of(town: Town) -> dict[str, str]:
    """Return the URL of each of a town's databases, by name."""
    return {"views": town.views_url, "accounts": town.accounts_url, "records": town.records_url}


def file_of(url: str) -> Path | None:
    """Return an SQLite database's file; None for a server's database."""
    return Path(make_url(url).database or "").resolve() if url.startswith("sqlite") else None


@dataclass(frozen=True, slots=True)
class Snapshot:
    """A consistent view of one database at a point in time, unaffected by later writes."""

    name: str
    url: str
    connection: Connection

    def copy_to(self, folder: Path) -> None:
        """Copy the snapshot into `folder` as the SQLite file `NAME.db`. May raise `DatabaseUnusable`."""
        file = folder / f"{self.name}.db"
        with _failures_of(self.url):
            if isinstance(source := self.connection.connection.driver_connection, sqlite3.Connection):
                with closing(sqlite3.connect(file)) as target:
                    source.backup(target)
            else:
                with closing(_open(self.name, f"sqlite:///{file}")) as copy, copy.writing() as writer:
                    _copy(self.connection, copy, writer)


@contextmanager
def snapshots(town: Town) -> Iterator[list[Snapshot]]:
    """Open a snapshot of each existing database without blocking writers. May raise `DatabaseUnusable`."""
    with ExitStack() as stack:
        opened = {}
        for name, url in urls_of(town).items():
            if (file := file_of(url)) is None or file.exists():
                database = stack.enter_context(closing(_open(name, url)))
                try:
                    if database.require_known() is not None:
                        opened[name] = url, database
                except DatabaseUnusable as error:
                    # The service can rebuild a damaged read model.
                    if name != "views" or not error.is_damaged:
                        raise
        held = []
        for name, (url, database) in opened.items():
            with _failures_of(url):
                connection = stack.enter_context(database.reading())
                if file_of(url) is None:
                    connection.exec_driver_sql("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ, READ ONLY")
                _format_of(connection)  # the first read fixes the snapshot
            held.append(Snapshot(name, url, connection))
        yield held


def copy_sqlite(source: Path, target: Path) -> None:
    """Copy an SQLite file that may be in use, including the changes in its write-ahead log."""
    with (
        _failures_of(f"sqlite:///{source}"),
        closing(sqlite3.connect(source)) as found,
        closing(sqlite3.connect(target)) as copy,
    ):
        found.backup(copy)


def ask(file: Path, question: str) -> list[Any]:
    """Run an SQL query on a backup's SQLite file; return no rows if it is missing or damaged."""
    if file.exists():
        with suppress(sqlite3.DatabaseError), closing(sqlite3.connect(file)) as found:
            return found.execute(question).fetchall()
    return []


def require_sound(folder: Path) -> None:
    """Raise `DatabaseUnusable` or `FormatRefused` unless this release can use a backup's databases."""
    for name in MIGRATIONS:
        if (file := folder / f"{name}.db").exists():
            url = f"sqlite:///{file}"
            with _failures_of(url), closing(sqlite3.connect(file)) as found:
                if (verdict := found.execute("PRAGMA integrity_check(1)").fetchone()[0]) != "ok":
                    raise DatabaseUnusable(url=url, reason=" ".join(verdict.split()))
            with closing(_open(name, url)) as database:
                database.require_known()


def require_empty(urls: Mapping[str, str], *, claim: Path | None = None) -> None:
    """Raise `DatabaseUnusable` unless all the databases are reachable, empty and distinct.

    A database counts as empty if `load` has filled it under the same `claim`.
    """
    with ExitStack() as stack:
        for name, url in urls.items():
            stack.enter_context(_failures_of(url))
            database = stack.enter_context(closing(_open(name, url)))
            with _failures_of(url, remedy=f"; start its server, or {_elsewhere(name)}"):
                connection = stack.enter_context(database.reading())
            _require_empty(connection, name, url, claim)
            if file_of(url) is None and not connection.scalar(_ALONE):  # `load` would wait for its own lock
                raise DatabaseUnusable(url=url, reason=f"is named twice; name another one with --{name}")


def load(folder: Path, urls: Mapping[str, str], *, claim: Path | None = None) -> None:
    """Load a folder's SQLite files into empty databases, and commit only once all are loaded.

    The databases commit one after the other. So each is marked with a secret, which the file `claim` gets
    before the first commit. As long as that file exists, a further call replaces the marked databases.

    Raises
    ------
    DatabaseUnusable : one cannot be reached, or is not empty
    """
    present = {name: url for name, url in urls.items() if (folder / f"{name}.db").exists()}
    mark = _mark_in(claim) or secrets.token_hex(16)
    with ExitStack() as stack:
        for name, url in present.items():
            stack.enter_context(_failures_of(url))
            target = stack.enter_context(closing(_open(name, url)))
            writer = stack.enter_context(target.writing())
            _require_empty(writer, name, url, claim)
            leftovers = MetaData()
            leftovers.reflect(writer)
            leftovers.drop_all(writer)
            with closing(_open(name, f"sqlite:///{folder / name}.db")) as source, source.reading() as reader:
                _copy(reader, target, writer)
            if writer.dialect.supports_comments:
                writer.execute(SetTableComment(Table(_VERSIONS, MetaData(), comment=mark)))
        if present and claim is not None:
            files.replace(claim, mark.encode(), mode=files.PRIVATE)
            files.sync_folder(claim.parent)
    for name in present:
        (folder / f"{name}.db").unlink()


def _mark_in(claim: Path | None) -> str:
    return claim.read_text() if claim is not None and claim.exists() else ""


def _open(name: str, url: str) -> Database:
    return Database(url, migrations=MIGRATIONS[name])


def _format_of(connection: Connection) -> str | None:
    return MigrationContext.configure(connection).get_current_revision()


def _require_empty(connection: Connection, name: str, url: str, claim: Path | None) -> None:
    found = inspect(connection)
    tables = found.get_table_names()
    is_marked = _VERSIONS in tables and connection.dialect.supports_comments
    is_own = is_marked and found.get_table_comment(_VERSIONS)["text"] == _mark_in(claim)
    if tables and not is_own:
        raise DatabaseUnusable(
            url=url, reason=f"is not empty, and nothing is overwritten; {_elsewhere(name)}"
        )


def _elsewhere(name: str) -> str:
    return f"name an empty one with --{name}, or keep all in the market's folder with --sqlite"


def _copy(reader: Connection, target: Database, writer: Connection) -> None:
    """Make the tables of the source's format in an empty database, and copy all rows."""
    command.upgrade(target.alembic_config(writer), _format_of(reader) or "base")
    tables = MetaData()
    tables.reflect(writer)
    for table in tables.sorted_tables:
        writer.execute(delete(table))  # what migrations have put there
        found = reader.execute(select(table).execution_options(yield_per=ROWS))
        for rows in found.mappings().partitions():
            writer.execute(insert(table), [dict(row) for row in rows])
        _count_on(writer, table)


def _count_on(writer: Connection, table: Table) -> None:
    """Advance PostgreSQL's sequences past the copied rows."""
    if writer.dialect.name == "postgresql" and (column := table.autoincrement_column) is not None:
        sequence = func.pg_get_serial_sequence(table.name, column.name)
        writer.execute(select(func.setval(sequence, func.max(column))))


@contextmanager
def _failures_of(url: str, *, remedy: str = "") -> Iterator[None]:
    try:
        yield
    except (SQLAlchemyError, sqlite3.Error) as error:
        reason = str(getattr(error, "orig", None) or error).strip().partition("\n")[0]
        raise DatabaseUnusable(url=url, reason=reason + remedy) from error
