"""Hosts of a test's own: network namespaces on one switch, which has no way to anywhere else.

Every device is made inside these namespaces, so removing them leaves nothing, and the machine's own network
is never touched. Addresses are of 192.0.2.0/24, which RFC 5737 keeps for examples.
"""

import secrets
import shutil
import subprocess
import sys
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

import pytest

from tests.network.waiting import TIMEOUT_S
from tests.support.needs import missing

MISTAKE = 2
NAMESPACE_FILES = Path("/etc/netns")
"""`ip netns exec` shows a namespace the files of its folder here in place of those in /etc."""


def ip(*words: str) -> None:
    subprocess.run(["ip", *words], check=True, capture_output=True)


@dataclass(frozen=True)
class Host:
    """One organisation's machine; its commands run in its own folder."""

    name: str
    address: str
    namespace: str
    switch: str
    home: Path

    def command(self, *words: object) -> list[str]:
        return ["ip", "netns", "exec", self.namespace, sys.executable, "-m", "wattloom", *map(str, words)]

    def run(self, *words: object, stdin: str = "", exit_codes: Sequence[int] = (0,)) -> str:
        """Run `wattloom`, and return what it prints; after a mistake, its error too."""
        done = subprocess.run(
            self.command(*words),
            cwd=self.home,
            input=stdin,
            capture_output=True,
            text=True,
            check=False,
            timeout=TIMEOUT_S,
        )
        assert done.returncode in exit_codes, done.stdout + done.stderr
        return done.stdout + done.stderr if done.returncode == MISTAKE else done.stdout

    def plug_into(self, side: str) -> None:
        """Move its cable to `left` or `right`; packets between the two are lost without a word."""
        ip("-n", self.switch, "link", "set", self.name, "master", side)

    def change_address(self, address: str) -> None:
        """Take another address; connections of the old one are left open, and nothing answers on them."""
        ip("-n", self.namespace, "address", "flush", "dev", "eth0")
        ip("-n", self.namespace, "address", "add", f"{address}/24", "dev", "eth0")

    def set_names(self, addresses: Mapping[str, str]) -> None:
        """Replace the names that this host can resolve. The file is bound into it, so it is kept in place."""
        lines = [f"{address} {name}\n" for name, address in {"localhost": "127.0.0.1", **addresses}.items()]
        (NAMESPACE_FILES / self.namespace / "hosts").write_text("".join(lines))


@contextmanager
def hosts(names: Sequence[str], path: Path) -> Iterator[list[Host]]:
    """Give hosts that are all plugged into `left`; skip the test where namespaces cannot be made."""
    if shutil.which("ip") is None:
        missing("iproute2 is missing: `make services` installs it")
    switch = f"wattloom-test-{secrets.token_hex(6)}"
    try:
        ip("netns", "add", switch)
    except subprocess.CalledProcessError as error:
        pytest.skip(f"only root can make network namespaces here: {error.stderr.decode()}")
    with ExitStack() as stack:
        stack.callback(ip, "netns", "delete", switch)
        for side in ("left", "right"):
            ip("-n", switch, "link", "add", side, "up", "type", "bridge")
        found = [
            Host(name, f"192.0.2.{number}", f"{switch}-{name}", switch, path / name)
            for number, name in enumerate(names, start=1)
        ]
        for host in found:
            host.home.mkdir()
            ip("netns", "add", host.namespace)
            stack.callback(ip, "netns", "delete", host.namespace)
            _wire(host)
            _give_resolver(host, stack)
        yield found


def _give_resolver(host: Host, stack: ExitStack) -> None:
    """Let a host resolve only the names that the test sets, and ask no name server but its own loopback."""
    folder = NAMESPACE_FILES / host.namespace
    folder.mkdir(parents=True)
    stack.callback(_remove_files, folder)
    (folder / "nsswitch.conf").write_text("hosts: files\n")
    (folder / "resolv.conf").write_text("nameserver 127.0.0.1\n")
    host.set_names({})


def _remove_files(folder: Path) -> None:
    shutil.rmtree(folder)
    with suppress(OSError):  # other namespaces may have files there
        NAMESPACE_FILES.rmdir()


def _wire(host: Host) -> None:
    ip(
        "-n",
        host.switch,
        "link",
        "add",
        host.name,
        "up",
        "type",
        "veth",
        "peer",
        "eth0",
        "netns",
        host.namespace,
    )
    host.plug_into("left")
    ip("-n", host.namespace, "address", "add", f"{host.address}/24", "dev", "eth0")
    for device in ("lo", "eth0"):
        ip("-n", host.namespace, "link", "set", device, "up")
