import subprocess
import time
from contextlib import closing, suppress
from http.client import HTTPConnection
from pathlib import Path

import pytest

from identity.backups.recovery_code import RecoveryCode
from network.consortium import processes
from network.consortium.checks import with_free_ports
from network.consortium.create import create_network
from network.consortium.layout import NetworkFolder
from network.consortium.spec import parse_spec
from network.consortium.status import network_status

FOUR = "{organisations: [a, b, c, d], parameters: {heartbeat_s: 1, snapshot_every_blocks: 5}}"


def until(network, holds):
    """Return the first status for which `holds`; blocks come by themselves."""
    deadline = time.monotonic() + 120
    while not holds(found := network_status(network)):
        assert time.monotonic() < deadline, found.alarms or found
        time.sleep(0.2)
    return found


def metrics_of(node):
    """Return the text that a node serves to Prometheus."""
    with closing(HTTPConnection("127.0.0.1", node.settings().ports.metrics)) as server:
        server.request("GET", "/metrics")
        return server.getresponse().read().decode()


def group_of(mark):
    """Return the processes in a node's process group that still run: its own, and its engine's."""
    found = []
    for path in Path("/proc").glob("[0-9]*/stat"):
        with suppress(OSError):  # it ended meanwhile
            pid = int(path.parent.name)
            state, _, group = path.read_text().rpartition(")")[2].split()[:3]
            if int(group) == mark.pid and state != "Z":
                found.append(pid)
    return found


@pytest.fixture
def small_disk(tmp_path):
    """Return a disk of 32 MiB, at a path that no socket can have."""
    disk = tmp_path / "Büro, alte Platte"
    disk.mkdir()
    mount = ["mount", "-t", "tmpfs", "-o", "size=32m", "tmpfs", disk]
    mounted = subprocess.run(mount, capture_output=True, text=True, check=False)
    if mounted.returncode:
        pytest.skip(f"only root can mount a small disk here: {mounted.stderr}")
    yield disk
    subprocess.run(["umount", "--lazy", disk], check=True)


def fill(path):
    """Take all the room that a disk has left."""
    with path.open("wb", buffering=0) as file, suppress(OSError):
        while file.write(bytes(4_096)):
            pass


@pytest.fixture(scope="module")
def made(tmp_path_factory):
    """Return a network that no test changes."""
    return create_network(parse_spec(FOUR), tmp_path_factory.mktemp("made") / "network")


@pytest.fixture
def make(tmp_path):
    """Return what makes a network of its own for a test, on ports that are free."""

    def build(text=FOUR, name="network") -> NetworkFolder:
        return create_network(with_free_ports(parse_spec(text)), tmp_path / name)

    return build


@pytest.fixture(scope="package")
def running(engine_program, tmp_path_factory):
    """Return a network whose four nodes run; a test leaves all of them running."""
    network = create_network(with_free_ports(parse_spec(FOUR)), tmp_path_factory.mktemp("up") / "network")
    recovery = RecoveryCode(network.path)
    recovery.confirm(recovery.create())  # or else one test's backup would raise an alarm in the later ones
    try:
        processes.start(network.nodes())
        until(network, lambda found: all(node.state == "running" for node in found.nodes))
        yield network
    finally:
        processes.stop(network.nodes())
