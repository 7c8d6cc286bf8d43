"""An installation that has only the extra `billing`, and `wattloom market start` running in it."""

import re
import subprocess
import sysconfig
import time
import tomllib
import venv
from contextlib import contextmanager
from importlib.metadata import distribution
from pathlib import Path
from typing import NamedTuple

from packaging.requirements import Requirement
from packaging.utils import canonicalize_name

from tests.support.fixed_dates import STARTUP
from wattloom.ports import free_ports

ROOT = Path(__file__).parents[2]


def billing_packages():
    """Return the names of all packages that pip installs for the extra, with the indirect ones."""
    project = tomllib.loads((ROOT / "pyproject.toml").read_text("utf-8"))["project"]
    todo = list(map(Requirement, project["dependencies"] + project["optional-dependencies"]["billing"]))
    found = set()
    while todo:
        wanted = todo.pop()
        name = canonicalize_name(wanted.name)
        for extra in (extra for extra in ("", *wanted.extras) if (name, extra) not in found):
            found.add((name, extra))
            needs = map(Requirement, distribution(name).requires or ())
            todo += [each for each in needs if not each.marker or each.marker.evaluate({"extra": extra})]
    return {name for name, _ in found}


def install_billing(folder, clock=None):
    """Make a virtual environment with this checkout and the extra; return the words of its `wattloom`.

    Its packages are links to those that run the tests, so this needs no package index and takes no time.
    No other package can be imported there, not even by a child process. With a `FixedDay` as its `clock`,
    the installation runs on that day.
    """
    venv.create(folder, symlinks=True)
    packages = Path(sysconfig.get_path("purelib", "venv", {"base": folder}))
    for each in map(distribution, billing_packages()):
        for name in {file.parts[0] for file in each.files} - {"..", "__pycache__"}:
            if not (packages / name).exists():  # several packages share `google`
                (packages / name).symlink_to(each.locate_file(name))
    (packages / "wattloom.pth").write_text(f"{ROOT}\n")
    for metadata in Path(sysconfig.get_path("purelib")).glob("wattloom-*.dist-info"):
        (packages / metadata.name).symlink_to(metadata)
    words = [folder / "bin" / "python", "-E", "-m", "wattloom"]
    if clock is None:
        return words
    (packages / "wattloom.pth").write_text(f"{ROOT}\n{STARTUP}")
    return clock.command(*words)


class Started(NamedTuple):
    """A running `market start`: the link that it printed first, the portal's URL, and its output's file."""

    link: str
    url: str
    log: Path
    process: subprocess.Popen

    def wait_for_portal(self):
        """Return the link that is printed once the market runs."""
        return _printed(self.process, self.log, r"Ctrl-C; open (\S+)\n")


@contextmanager
def started(wattloom, folder, *, port=None):
    """Run `market start` for a folder, by default on a free port, and stop it when the context ends."""
    port, log = port or free_ports(1)[0], folder.with_name(f"{folder.name}.log")
    command = [*wattloom, "market", "start", folder.name, "--port", str(port)]
    with log.open("w") as output:
        process = subprocess.Popen(command, cwd=folder.parent, stdout=output, stderr=subprocess.STDOUT)
    try:
        yield Started(_printed(process, log, r" open (\S+)\n"), f"http://localhost:{port}", log, process)
    finally:
        process.terminate()
        process.wait()


def _printed(process, log, pattern):
    while not (found := re.search(pattern, said := log.read_text("utf-8"))):
        assert process.poll() is None, said
        time.sleep(0.1)
    return found[1]
