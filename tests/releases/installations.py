"""A release from this repository's history, or this checkout, as programs in processes of their own."""

import json
import os
import sqlite3
import subprocess
import sys
import tarfile
import time
from contextlib import closing
from io import BytesIO
from pathlib import Path
from tempfile import TemporaryDirectory

from tests.market.home_app.harness import ROOT, Program, install_simulated_link
from tests.releases.shell import extract
from tests.support.forks import ForkServer
from tests.support.needs import missing
from tests.support.pythons import python_for_releases

RULES_OF_RELEASE = {
    "4b3a78b": 2,
    "66c7cf1": 3,
    "71083aa": 3,
    "4bca5c6": 4,
    "28ee4b6": 5,
    "8be2667": 6,
    "9667574": 7,
    "7e38522": 8,
    "83d02a5": 8,
    "2cc8c31": 9,
}
"""The releases, the oldest first, and the newest rules that each knows."""

LAST_RELEASE = list(RULES_OF_RELEASE)[-1]
STARTUP = Path(__file__).with_name("startup")

COMMANDS = """
import sys
from tests.releases.shell import attempt
for line in sys.argv[1:]:
    done = attempt(line)
    print(done.stdout, end="\\0")
    assert done.exit_code == 0, f"wattloom {line}: {done.output}"
"""
"""Runs several commands for the price of one start."""

LIBRARIES = (
    "alembic.command",
    "asyncio",
    "cryptography.x509",
    "cvxpy",
    "flask",
    "numba",
    "prometheus_client",
    "sqlalchemy.dialects.sqlite",
    "structlog",
    "typer",
    "uvicorn",
    "yaml",
)
"""Programs are forked with these already imported. Each program imports all of Wattloom's code itself."""

_fork_servers = {}


def _fork_server(interpreter, source):
    key = interpreter, source == ROOT  # so that old and new programs have different hash seeds
    if key not in _fork_servers:
        _fork_servers[key] = ForkServer(LIBRARIES, os.environ | {"PYTHONPATH": ""}, interpreter)
    return _fork_servers[key]


def close_fork_servers():
    while _fork_servers:
        _, server = _fork_servers.popitem()
        server.close()


def export(commit, folder):
    """Write the files of a commit into a folder."""
    try:
        done = subprocess.run(["git", "archive", commit], cwd=ROOT, capture_output=True, check=True)
    except (FileNotFoundError, subprocess.CalledProcessError):
        missing(f"commit {commit}; work in a git clone with all its history (`git fetch --unshallow`)")
    with tarfile.open(fileobj=BytesIO(done.stdout)) as packed:
        extract(packed, folder)
    return folder


class SharedClock:
    """The time of all programs that work in a folder; it runs on from where it is set."""

    def __init__(self, folder):
        self.file = folder / "clock-offset"
        self.file.write_text("0")

    def now_s(self):
        return time.time() + int(self.file.read_text())

    def set(self, time_s):
        self.file.with_suffix(".new").write_text(str(round(time_s - time.time())))
        self.file.with_suffix(".new").replace(self.file)


class Installation:
    """The code in the folder `source`, whose programs work in the folder of their clock."""

    def __init__(self, source, clock, interpreter=None):
        self.interpreter = interpreter or (sys.executable if source == ROOT else python_for_releases())
        self.source, self.folder = source, clock.file.parent
        self._loaded = self.folder / f"loaded-from-{source.name}.txt"
        path = STARTUP, source, install_simulated_link(self.folder / f"plug-ins-of-{source.name}", source)
        self.environment = os.environ | {
            "PYTHONPATH": os.pathsep.join(map(str, path)),
            "TEST_CLOCK_OFFSET": str(clock.file),
            "TEST_LOADED_FILES": str(self._loaded),
        }

    def start(self, arguments, output, errors=None):
        """Start Python with these arguments; it appends what it prints to the files."""
        return _fork_server(self.interpreter, self.source).start(
            arguments, folder=self.folder, environment=self.environment, output=output, errors=errors
        )

    def python(self, *arguments):
        """Run Python to its end, and return what it has printed."""
        with TemporaryDirectory() as folder:
            output, errors = Path(folder, "output"), Path(folder, "errors")
            exit_code = self.start(arguments, output, errors).wait()
            assert exit_code == 0, errors.read_text()[-5_000:]
            return output.read_text()

    def run(self, *lines):
        """Run `wattloom` commands, which must succeed, and return what each has printed."""
        return self.python("-c", COMMANDS, *lines).split("\0")[:-1]

    def ask(self, *lines):
        return [json.loads(each) for each in self.run(*(f"{line} --json" for line in lines))]

    def loaded(self):
        """Return the files of Wattloom that its ended programs had loaded; all must be its own."""
        files = set(map(Path, self._loaded.read_text().splitlines()))
        assert [each for each in files if not each.is_relative_to(self.source)] == []
        return {str(each.relative_to(self.source)) for each in files}


class Server(Program):
    """A running `wattloom` command of an installation; as a context, it is killed at the end."""

    def __init__(self, installation, line):
        super().__init__(installation.folder / f"{'-'.join(line.split()[:3])}.log")
        self._installation, self._line = installation, line

    def start(self):
        self.log.write_text("")
        self.process = self._installation.start(["-m", "wattloom", *self._line.split()], self.log)

    def __enter__(self):
        self.start()
        return self

    def __exit__(self, *_):
        self.kill()

    def until_said(self, words):
        self.until(lambda: words in self.said, f"{words!r} in {self.log}")


class MarketServer(Server):
    """`wattloom market serve`. Its journal is read as a table: today's code would migrate a release's."""

    def __init__(self, installation, name):
        super().__init__(installation, f"market serve {name}")
        self.path = installation.folder / name

    def journal(self, query, *values):
        with closing(sqlite3.connect(f"file:{self.path / 'records.db'}?mode=ro", uri=True, timeout=60)) as db:
            return db.execute(query, values).fetchall()

    def until_duty(self, duty, at_s):
        """Return outcome and note of the duty that is due at a time, once it is no longer under way."""
        query = "SELECT outcome, note FROM journal WHERE duty = ? AND at_s = ? AND outcome != 'waits'"
        return self.until(lambda: self.journal(query, int(duty), at_s), f"{duty.name} in {self.log}")[0]
