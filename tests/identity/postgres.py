"""A PostgreSQL server for tests."""

import itertools
import os
import shutil
import socket
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path

import psycopg
import pytest

from tests.support.needs import missing
from wattloom.ports import free_ports

_numbers = itertools.count(1)


class Postgres:
    """A running server on loopback, which makes databases."""

    def __init__(self, port: int, control: Callable[..., None]) -> None:
        self.port = port
        self._address, self._control = f"postgres@127.0.0.1:{port}", control

    @contextmanager
    def away(self) -> Iterator[None]:
        """Let the server crash, and start it again at the end."""
        self._control("-m", "immediate", "stop")
        try:
            yield
        finally:
            self._control("start")

    @contextmanager
    def closed(self, url: str) -> Iterator[None]:
        """End all connections to one database, and take no new one meanwhile."""
        yield from self._altered(url, "ALLOW_CONNECTIONS false", "ALLOW_CONNECTIONS true")

    @contextmanager
    def read_only(self, url: str) -> Iterator[None]:
        """Let one database refuse writes, as a standby does."""
        yield from self._altered(url, "SET default_transaction_read_only = on", "RESET ALL")

    def _altered(self, url: str, change: str, back: str) -> Iterator[None]:
        name = url.rpartition("/")[2]
        end_all = "SELECT pg_terminate_backend(pid, 60000) FROM pg_stat_activity WHERE datname = %s"
        with psycopg.connect(f"postgresql://{self._address}/postgres", autocommit=True) as connection:
            connection.execute(f"ALTER DATABASE {name} {change}")
            connection.execute(end_all, [name])
            try:
                yield
            finally:
                connection.execute(f"ALTER DATABASE {name} {back}")
                connection.execute(end_all, [name])

    def offer_tls(self, certificate_pem: bytes, key_pem: bytes) -> None:
        """Restart the server with TLS."""
        with psycopg.connect(f"postgresql://{self._address}/postgres", autocommit=True) as connection:
            [(data,)] = connection.execute("SHOW data_directory").fetchall()
            for file, content in (
                (Path(data, "server.crt"), certificate_pem),
                (Path(data, "server.key"), key_pem),
            ):
                file.write_bytes(content)
                file.chmod(0o600)
                shutil.chown(file, Path(data).stat().st_uid)
            connection.execute("ALTER SYSTEM SET ssl = on")
        self._control("restart")

    def promote(self) -> None:
        """Make a standby the primary."""
        self._control("promote")

    def new_database(self) -> str:
        """Make an empty database and return its URL."""
        name = f"test_{next(_numbers)}"
        with psycopg.connect(f"postgresql://{self._address}/postgres", autocommit=True) as connection:
            connection.execute(f"CREATE DATABASE {name}")
        return f"postgresql://{self._address}/{name}"


@contextmanager
def running_postgres(standby_of: Postgres | None = None) -> Iterator[Postgres]:
    """Start a server of its own in a folder of its own, as a user that may run one."""
    programs, user = _programs(), _user()
    with tempfile.TemporaryDirectory(prefix="wattloom-postgres-") as folder:
        if user:
            shutil.chown(folder, user)
        data, port = Path(folder) / "data", free_ports(1)[0]
        settings = (
            f"-p {port} -c listen_addresses=127.0.0.1 -c unix_socket_directories={folder} -c fsync=off"
            " -c max_connections=60"
        )
        if standby_of is None:
            program, options = "initdb", ["-A", "trust", "-E", "UTF8"]
        else:
            program, options = "pg_basebackup", ["-R", "-c", "fast", "-h", "127.0.0.1", "-p", standby_of.port]
        _run(user, programs / program, "-D", data, "-U", "postgres", "--no-sync", *options)
        log = Path(folder) / "log"
        control = partial(
            _run, user, programs / "pg_ctl", "-D", data, "-w", "-t", "60", "-l", log, "-o", settings
        )
        control("start")
        try:
            yield Postgres(port, control)
        finally:
            control("-m", "immediate", "stop")


@contextmanager
def running_pgbouncer(server: Postgres) -> Iterator[Callable[[str], str]]:
    """Put PgBouncer in transaction mode before a server; yield a function that redirects a URL to it."""
    program = shutil.which("pgbouncer", path=f"{os.environ['PATH']}{os.pathsep}/usr/sbin")
    if program is None:
        missing("PgBouncer is missing: `make services` installs it")
    [port] = free_ports(1)
    with tempfile.TemporaryDirectory(prefix="wattloom-pgbouncer-") as folder:
        settings = Path(folder, "pgbouncer.ini")
        settings.write_text(
            f"[databases]\n* = host=127.0.0.1 port={server.port} user=postgres\n"
            f"[pgbouncer]\nlisten_addr = 127.0.0.1\nlisten_port = {port}\nunix_socket_dir =\n"
            "auth_type = any\npool_mode = transaction\ndefault_pool_size = 4\nquery_wait_timeout = 10\n"
        )
        if user := _user():
            shutil.chown(folder, user)
        with subprocess.Popen([program, "--quiet", settings], user=user, cwd="/") as pooler:
            try:
                while not _listens(port):
                    assert pooler.poll() is None
                    time.sleep(0.05)
                yield lambda url: url.replace(f":{server.port}/", f":{port}/")
            finally:
                pooler.kill()


def _listens(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


def _programs() -> Path:
    """Return where the server's programs are, which Debian keeps off PATH."""
    on_path = shutil.which("initdb")
    found = [Path(on_path).resolve().parent] if on_path else []
    found += sorted(Path("/usr/lib/postgresql").glob("*/bin"), reverse=True)
    folder = next((each for each in found if (each / "initdb").exists() and (each / "pg_ctl").exists()), None)
    if folder is None:
        missing("PostgreSQL is missing: `make services` installs it")
    return folder


def _user() -> str | None:
    """Return whom to run the server as; PostgreSQL refuses to be root's."""
    return "postgres" if os.geteuid() == 0 else None


def _run(user: str | None, *command: object) -> None:
    words = [str(word) for word in command]
    if user:
        words = ["runuser", "-u", user, "--", *words]
    done = subprocess.run(words, cwd="/", stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    if done.returncode:
        pytest.fail(f"PostgreSQL: {' '.join(words)}: {done.stdout[-2_000:]}")
