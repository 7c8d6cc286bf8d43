"""The tables of the utility's records. A change needs a migration in `migrations/versions`."""

from collections.abc import Mapping, Sequence
from operator import itemgetter

from sqlalchemy import (
    BigInteger,
    Column,
    Connection,
    Index,
    Integer,
    LargeBinary,
    MetaData,
    String,
    Table,
    Text,
    select,
)

from wattloom import databases

metadata = MetaData(naming_convention=databases.NAMING)

households = Table(
    "households",
    metadata,
    Column("home", String(64), primary_key=True),
    Column("household", LargeBinary, nullable=False),
)
customers = Table(
    "customers",
    metadata,
    Column("home", String(64), primary_key=True),
    Column("customer", LargeBinary, nullable=False),
)
readings = Table(
    "readings",
    metadata,
    Column("home", String(64), primary_key=True),
    Column("day_start_s", BigInteger, primary_key=True, autoincrement=False),
    Column("source", String(16), primary_key=True),
    Column("reading", LargeBinary, nullable=False),
    Index(None, "day_start_s"),
)
reading_changes = Table(
    "reading_changes",
    metadata,
    Column("day_start_s", BigInteger, primary_key=True, autoincrement=False),
    Column("changes", BigInteger, nullable=False),
)
set_aside = Table(
    "set_aside",
    metadata,
    Column("day_start_s", BigInteger, primary_key=True, autoincrement=False),
    Column("source", String(16), primary_key=True),
    Column("home", String(64), primary_key=True),
    Column("meter", Text, primary_key=True),
    Column("reading", LargeBinary, nullable=False),
)
unread_files = Table(
    "unread_files",
    metadata,
    Column("home", String(64), primary_key=True),  # empty if the file may have any home's readings
    Column("file", Text, primary_key=True),
    Column("start_s", BigInteger, primary_key=True, autoincrement=False),
    Column("end_s", BigInteger, nullable=False),
)
file_imports = Table(
    "file_imports",
    metadata,
    Column("number", BigInteger, primary_key=True, autoincrement=False),
    Column("imported_s", BigInteger, nullable=False),
    Column("content_sha256", String(64), nullable=False, index=True),
    Column("values_sha256", String(64), nullable=False, index=True),
    Column("start_s", BigInteger, nullable=False),
    Column("end_s", BigInteger, nullable=False),
)
delivered_days = Table(
    "delivered_days",
    metadata,
    Column("meter", Text, primary_key=True),
    Column("day_start_s", BigInteger, primary_key=True, autoincrement=False),
    Column("direction", String(16), primary_key=True),
    Column(
        "home", String(64), nullable=False
    ),  # for its erasure; empty if no home has had the meter that day
    Column("curve", LargeBinary, nullable=False),
)
due_days = Table(
    "due_days",
    metadata,
    Column("day_start_s", BigInteger, primary_key=True, autoincrement=False),
    Column("changes", BigInteger, nullable=False),
)
late_corrections = Table(
    "late_corrections",
    metadata,
    Column("month", String(10), primary_key=True),  # its first day
    Column("home", String(64), primary_key=True),
    Column("state", String(16), nullable=False),
    Column("correction", LargeBinary, nullable=False),
)
statements = Table(
    "statements",
    metadata,
    Column("home", String(64), primary_key=True),
    Column("slot_start_s", BigInteger, primary_key=True, autoincrement=False),
    Column("statement", LargeBinary, nullable=False),
    Index(None, "slot_start_s"),
)
community_days = Table(
    "community_days",
    metadata,
    Column("day_start_s", BigInteger, primary_key=True, autoincrement=False),
    Column("sums", LargeBinary, nullable=False),
)
plans = Table(
    "plans",
    metadata,
    Column("home", String(64), primary_key=True),
    Column("plan", LargeBinary, nullable=False),
)
appliance_runs = Table(
    "appliance_runs",
    metadata,
    Column("home", String(64), primary_key=True),
    Column("runs", LargeBinary, nullable=False),
)
day_plans = Table(
    "day_plans",
    metadata,
    Column("home", String(64), primary_key=True),
    Column("day_start_s", BigInteger, primary_key=True, autoincrement=False),
    Column("plan", LargeBinary, nullable=False),
)
session_memory = Table(
    "session_memory",
    metadata,
    Column("number", Integer, primary_key=True, autoincrement=False),
    Column("state", LargeBinary, nullable=False),
)
live_reports = Table(
    "live_reports",
    metadata,
    Column("home", String(64), primary_key=True),
    Column("at_s", BigInteger, nullable=False),
    Column("report", LargeBinary, nullable=False),
)
live_signal = Table(
    "live_signal",
    metadata,
    Column("number", Integer, primary_key=True, autoincrement=False),
    Column("signal", LargeBinary, nullable=False),
)
baselines = Table(
    "baselines",
    metadata,
    Column("digest", String(64), primary_key=True),
    Column("home", String(64), primary_key=True),
    Column("made_s", BigInteger, nullable=False),
    Column("baseline", LargeBinary, nullable=False),
)
archives = Table(
    "archives",
    metadata,
    Column("slot_start_s", BigInteger, primary_key=True, autoincrement=False),
    Column("root", String(64), nullable=False),
    Column("hashes", LargeBinary, nullable=False),
)
archived_leaves = Table(
    "archived_leaves",
    metadata,
    Column("home", String(64), primary_key=True),
    Column("slot_start_s", BigInteger, primary_key=True, autoincrement=False),
    Column("leaves", LargeBinary, nullable=False),
    Index(None, "slot_start_s"),
)
journal = Table(
    "journal",
    metadata,
    Column("at_s", BigInteger, primary_key=True, autoincrement=False),
    Column("duty", Integer, primary_key=True, autoincrement=False),
    Column("subject_s", BigInteger, nullable=False),
    Column("outcome", String(16), nullable=False),
    Column("note", String(1000), nullable=False),
    Column("kind", String(16), nullable=False, server_default=""),
    Column("detail", String(1000), nullable=False, server_default=""),
    Column("message", LargeBinary, nullable=True),
)
change_log = Table(
    "change_log",
    metadata,
    Column("number", BigInteger, primary_key=True, autoincrement=False),
    Column("home", String(64), nullable=False),
    Column("entry", LargeBinary, nullable=False),
    Column("unapproved_iban", String(64), nullable=False),  # emptied by an approval
    *(Column(name, LargeBinary) for name in ("erased_entry", "salt", "entry_digest", "digest")),  # a `Seal`
    Index(None, "home"),
)
seen_in_files = Table(
    "seen_in_files",
    metadata,
    Column("subject", String(16), primary_key=True),
    Column("home", String(64), primary_key=True),
    Column("cells", LargeBinary, nullable=False),
)
change_notices = Table(
    "change_notices",
    metadata,
    Column("number", BigInteger, primary_key=True, autoincrement=False),
    Column("home", String(64), nullable=False),
    Column("state", String(16), nullable=False),
    Column("notice", LargeBinary, nullable=False),
)
approval_requests = Table(
    "approval_requests",
    metadata,
    Column("number", BigInteger, primary_key=True, autoincrement=False),  # of its entry in the change log
    Column("home", String(64), nullable=False),  # empty if it concerns several
    Column("request", LargeBinary, nullable=False),
)
certified_meters = Table(
    "certified_meters",
    metadata,
    Column("lfdi", String(40), primary_key=True),
    Column("meter", LargeBinary, nullable=False),
    Column("chain", LargeBinary, nullable=False),
)
signed_days = Table(
    "signed_days",
    metadata,
    Column("lfdi", String(40), primary_key=True),
    Column("day_start_s", BigInteger, primary_key=True, autoincrement=False),
    Column("day", LargeBinary, nullable=False),
    Index(None, "day_start_s"),
)
meter_findings = Table(
    "meter_findings",
    metadata,
    Column("lfdi", String(40), primary_key=True),
    Column("day_start_s", BigInteger, primary_key=True, autoincrement=False),
    Column("kind", String(16), primary_key=True),
    Column("at_s", BigInteger, nullable=False),
    Column("detail", String(200), nullable=False),
    Column("message", LargeBinary, nullable=True),
)
session_faults = Table(
    "session_faults",
    metadata,
    Column("home", String(64), primary_key=True),
    Column("day_start_s", BigInteger, primary_key=True, autoincrement=False),
    Column("attempt", Integer, nullable=False),
)
metering_points = Table(
    "metering_points",
    metadata,
    Column("home", String(64), primary_key=True),
    Column("points", LargeBinary, nullable=False),
)
point_values = Table(
    "point_values",
    metadata,
    Column("month_start_s", BigInteger, primary_key=True, autoincrement=False),
    Column("point", String(64), primary_key=True),
    Column("direction", String(16), primary_key=True),
    Column("curves", LargeBinary, nullable=False),
)
point_communities = Table(
    "point_communities",
    metadata,
    Column("month_start_s", BigInteger, primary_key=True, autoincrement=False),
    Column("point", String(64), primary_key=True),
    Column("direction", String(16), primary_key=True),
    Column("community", Text, nullable=False),
)
surplus_counts = Table(
    "surplus_counts",
    metadata,
    Column("month_start_s", BigInteger, primary_key=True, autoincrement=False),
    Column("counts", LargeBinary, nullable=False),
)
split_statements = Table(
    "split_statements",
    metadata,
    Column("home", String(64), primary_key=True),
    Column("month_start_s", BigInteger, primary_key=True, autoincrement=False),
    Column("digest", String(64), primary_key=True),
    Column("statement", LargeBinary, nullable=False),
)
split_tariffs = Table(
    "split_tariffs",
    metadata,
    Column("month_start_s", BigInteger, primary_key=True, autoincrement=False),
    Column("tariff", LargeBinary, nullable=False),
)


def put_rows(connection: Connection, table: Table, rows: Sequence[Mapping[str, object]]) -> None:
    """Insert whole rows, replacing those with the same primary key.

    A slot may write three rows for each home. SQLite and PostgreSQL share this statement; as text it
    saves SQLAlchemy's work for each row.
    """
    if not rows:
        return
    quote = connection.dialect.identifier_preparer.quote
    names = table.columns.keys()
    mark = "?" if connection.dialect.paramstyle == "qmark" else "%s"
    key = [quote(each.name) for each in table.primary_key]
    changes = [f"{name} = excluded.{name}" for name in map(quote, names) if name not in key]
    connection.exec_driver_sql(
        f"INSERT INTO {quote(table.name)} ({', '.join(map(quote, names))}) "  # noqa: S608 - our own names
        f"VALUES ({', '.join([mark] * len(names))}) "
        f"ON CONFLICT ({', '.join(key)}) DO UPDATE SET {', '.join(changes)}",
        list(map(itemgetter(*names), rows)),
    )


def note_new_readings(connection: Connection, day_start_s: int) -> None:
    """Count a change of a day's readings, so that whatever rests on them is checked again."""
    changes = connection.scalar(select(reading_changes.c.changes).filter_by(day_start_s=day_start_s)) or 0
    put_rows(connection, reading_changes, [{"day_start_s": day_start_s, "changes": changes + 1}])
