"""Real PostgreSQL servers that fail over, turn read-only, lose a writer, or stand behind PgBouncer."""

import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path

import psycopg
import pytest
from sqlalchemy import text
from sqlalchemy.exc import InternalError, OperationalError

from identity.tls import TlsAuthority
from tests.identity.postgres import running_pgbouncer, running_postgres
from wattloom import DAY_S
from wattloom.databases import Database, DatabaseUnusable, read_once
from wattloom.loaded_certificates import loaded_ends_s

pytestmark = pytest.mark.long


@pytest.fixture(scope="module")
def postgres():
    with running_postgres() as server:
        yield server


@pytest.fixture(params=["direct", "pgbouncer"])
def url(request, postgres):
    made = with_tables(postgres.new_database())
    if request.param == "direct":
        yield made
    else:
        with running_pgbouncer(postgres) as pooled:
            yield pooled(made)


@pytest.fixture
def short_waits(monkeypatch):
    monkeypatch.setattr("wattloom.postgres.LOOK_S", 0.1)
    monkeypatch.setattr("wattloom.postgres.SILENT_S", 0.3)


def with_tables(url):
    with psycopg.connect(url) as connection:
        connection.execute("CREATE TABLE notes (note TEXT); CREATE TABLE alembic_version (version_num TEXT)")
    return url


def opened(url):
    return closing(Database(url, migrations=Path()))


def write(database, note):
    with database.writing() as connection:
        connection.execute(text("INSERT INTO notes VALUES (:note)"), {"note": note})


def notes(database):
    return sorted(row.note for row in database.rows(text("SELECT note FROM notes")))


def fill_pool(database):
    with ExitStack() as stack:
        for _ in range(3):
            stack.enter_context(database.reading()).execute(text("SELECT 1"))


@contextmanager
def disk_full(postgres, url):
    """Do as some hosts do: cut all connections when writes are forbidden, but not when they are allowed."""
    name = url.rpartition("/")[2]
    with psycopg.connect(f"postgresql://postgres@127.0.0.1:{postgres.port}", autocommit=True) as admin:
        admin.execute(f"ALTER DATABASE {name} SET default_transaction_read_only = on")
        admin.execute(
            "SELECT pg_terminate_backend(pid, 60000) FROM pg_stat_activity WHERE datname = %s", [name]
        )
        yield
        admin.execute(f"ALTER DATABASE {name} RESET ALL")


def test_the_first_write_after_a_read_only_phase_succeeds(postgres, url):
    with opened(url) as database:
        write(database, "before")
        with disk_full(postgres, url):
            with pytest.raises(InternalError, match="read-only"):
                write(database, "during")
            with pytest.raises(DatabaseUnusable, match="only reads"):
                database.require_writable()
            fill_pool(database)
        write(database, "after")
        database.require_writable()
        assert notes(database) == ["after", "before"]


def test_writes_follow_a_promoted_standby_and_pass_over_another_standby():
    with running_postgres() as first:
        name = with_tables(first.new_database()).rpartition("/")[2]
        with running_postgres(standby_of=first) as second, running_postgres(standby_of=first) as third:
            hosts = "&".join(f"host=127.0.0.1:{server.port}" for server in (first, third, second))
            with (
                opened(f"postgresql://postgres@/{name}?{hosts}") as database,
                opened(f"postgresql://postgres@127.0.0.1:{second.port}/{name}") as of_standby,
            ):
                fill_pool(database)
                with pytest.raises(DatabaseUnusable, match="only reads"):
                    of_standby.require_writable()
                fill_pool(of_standby)
                with first.away():
                    with pytest.raises(OperationalError):
                        write(database, "without a primary")
                    second.promote()
                    write(database, "by several hosts")
                    write(of_standby, "by one host")
                    assert notes(database) == ["by one host", "by several hosts"]


def test_writes_follow_a_promoted_standby_behind_its_own_pooler():
    with ExitStack() as stack:
        first = stack.enter_context(running_postgres())
        name = with_tables(first.new_database()).rpartition("/")[2]
        second = stack.enter_context(running_postgres(standby_of=first))
        hosts = []
        for server in (first, second):
            pooled = stack.enter_context(running_pgbouncer(server))
            hosts.append(pooled(f"127.0.0.1:{server.port}/").rstrip("/"))
        url = f"postgresql://postgres@/{name}?host={hosts[0]}&host={hosts[1]}"
        database = stack.enter_context(opened(url))
        database.require_writable()
        with first.away():  # its pooler stays, and still accepts logins
            with pytest.raises(DatabaseUnusable, match=f"{hosts[0]}: .+; {hosts[1]}: is a standby"):
                database.require_writable()
            second.promote()
            write(database, "after")
            assert read_once(url, text("SELECT note FROM notes")) == [("after",)]


@pytest.mark.usefixtures("short_waits")
def test_a_silent_writer_loses_its_transaction_only_once_it_blocks_another(url):
    with opened(url) as lost, opened(url) as other:
        with lost.writing() as connection:
            time.sleep(0.5)
            connection.execute(text("INSERT INTO notes VALUES ('slow')"))

        def freeze_within_a_write():
            with lost.writing() as connection:
                connection.execute(text("INSERT INTO notes VALUES ('lost')"))
                write(other, "next")

        with pytest.raises((OperationalError, InternalError)):
            freeze_within_a_write()
        write(lost, "thawed")
        assert notes(other) == ["next", "slow", "thawed"]


@pytest.mark.usefixtures("short_waits")
def test_a_writer_gives_up_if_the_lock_stays_taken(url, monkeypatch):
    monkeypatch.setattr("wattloom.postgres.SILENT_S", 3_600)
    monkeypatch.setattr("wattloom.postgres.GIVE_UP_S", 0.3)
    with opened(url) as busy, opened(url) as other:
        with busy.writing(), pytest.raises(DatabaseUnusable, match="lock timeout"):
            other.require_writable()
        monkeypatch.undo()
        other.require_writable()


@pytest.mark.parametrize("option", ["", "?prepare_threshold=none"])
def test_repeated_statements_work_on_any_server_connection(url, option):
    def work(number):
        with opened(url + option) as database:
            for _ in range(10):
                write(database, str(number))
                notes(database)

    with ThreadPoolExecutor(6) as pool:
        list(pool.map(work, range(6)))
    with opened(url) as database:
        assert len(notes(database)) == 60


def test_several_hosts_in_the_form_of_libpq_are_refused_with_the_right_form():
    with pytest.raises(DatabaseUnusable, match=r"host=A:PORT&host=B:PORT") as refusal:
        Database("postgresql://user:secret@127.0.0.1:1,127.0.0.1:2/name", migrations=Path())
    assert "secret" not in str(refusal.value)


def test_the_root_and_the_client_certificate_are_in_the_expiry_check(tmp_path, monkeypatch):
    now_s = int(time.time())
    authority = TlsAuthority.create("database TLS", not_before_s=now_s - DAY_S)
    server = authority.issue_server(not_before_s=now_s - DAY_S)
    client = authority.issue_client("postgres", not_before_s=now_s - DAY_S, days=3)
    root, certificate, key = (tmp_path / name for name in ("root.pem", "client.pem", "client.key"))
    root.write_bytes(authority.ca_pem)
    certificate.write_bytes(client.certificate_pem)
    key.write_bytes(client.key_pem)
    key.chmod(0o600)
    monkeypatch.setenv("PGSSLROOTCERT", str(root))
    with running_postgres() as postgres:
        postgres.offer_tls(server.certificate_pem, server.key_pem)
        url = f"{with_tables(postgres.new_database())}?sslcert={certificate}&sslkey={key}"
        with opened(f"{url}&sslmode=disable") as database:
            database.require_writable()
        assert str(root) not in loaded_ends_s()
        with opened(f"{url}&sslmode=verify-full") as database:
            database.require_writable()
    ends_s = loaded_ends_s()
    assert ends_s[str(certificate)] == pytest.approx(now_s + 2 * DAY_S, abs=1)
    assert ends_s[str(root)] > now_s + 365 * DAY_S
