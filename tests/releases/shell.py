"""Commands of the checkout in which this runs, for those who store data and those who open it."""

import atexit
import json
import lzma
import shlex
import subprocess
import sys
import tarfile
from contextlib import ExitStack, contextmanager
from functools import cache
from pathlib import Path
from tempfile import TemporaryFile

import structlog
from typer.testing import CliRunner

from wattloom.cli import app

HERE = Path(__file__).parent
RELEASES = sorted(each.parent.name for each in HERE.glob("*/stored.tar.xz"))
"""Those whose data opens as it is; that of a6a5cb2 is carried over."""


def attempt(line, *more):
    """Run a command in this process; any exception but an exit is a failure."""
    structlog.configure(logger_factory=lambda *_: structlog.PrintLogger(sys.stderr))  # as `main` does
    try:
        return CliRunner().invoke(app, [*shlex.split(line), *map(str, more)], catch_exceptions=False)
    finally:
        structlog.reset_defaults()


def run(line, *more):
    done = attempt(line, *more)
    assert done.exit_code == 0, f"wattloom {line}: {done.output}"
    return done.stdout


def ask(line, *more):
    return json.loads(run(line, *more, "--json"))


@contextmanager
def serving(line, ready):
    """Run a server as a process, from the line that says `ready` to the end of the context."""
    command = [sys.executable, "-m", "wattloom", *shlex.split(line)]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as server:
        try:
            said = []
            while not said or ready not in said[-1]:
                said.append(server.stdout.readline())
                assert said[-1], f"wattloom {line}: {''.join(said)}"
            yield "".join(said)
        finally:
            server.terminate()
            server.communicate()


@cache
def _decompressed(archive):
    """Open an archive once for all tests, because decompressing it takes longer than most of them do."""
    with ExitStack() as stack:
        plain = stack.enter_context(TemporaryFile())
        plain.write(lzma.decompress(archive.read_bytes()))
        plain.seek(0)
        packed = stack.enter_context(tarfile.open(fileobj=plain))
        atexit.register(stack.pop_all().close)
    return packed


def unpack(archive, folder, *parts):
    """Unpack an archive of a release, or some of its top folders, and return the folder."""
    packed = _decompressed(HERE / archive)
    chosen = [member for member in packed if not parts or member.name.partition("/")[0] in parts]
    extract(packed, folder, chosen)
    return folder


def extract(packed, folder, members=None):
    packed.extraction_filter = getattr(tarfile, "data_filter", None)  # Debian 12's Python has no filters
    packed.extractall(folder, members=members)


def pack(folder, archive):
    def plain(member):
        member.uid, member.gid, member.uname, member.gname = 0, 0, "", ""
        return member

    with tarfile.open(archive, "w:xz", preset=9) as packed:
        for path in sorted(folder.iterdir()):
            packed.add(path, path.name, filter=plain)
