"""A local network of four validators whose contract time follows the replayed days."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from datetime import datetime
from pathlib import Path
from typing import Final

from market.town.folder import SIMULATED
from network.consortium import processes
from network.consortium.checks import with_free_ports
from network.consortium.create import create_network
from network.consortium.layout import NetworkFolder
from network.consortium.spec import ClockSpec, NetworkSpec, Parameters

MEMBERS: Final = ["town", "east", "south", "west"]
"""The town that is replayed, and others that only run a validator."""

SLOT_TAKES_S: Final = 12
"""Time to plan and order in a slot: block after block, while four validators share a machine."""

HOMES_IN_A_SECOND: Final = 25
"""A slot takes one second longer for every this many homes."""


def fitting_speed(slot_s: int, homes: int) -> int:
    """Return the highest multiple of real time at which a network keeps up."""
    return max(1, slot_s // (SLOT_TAKES_S + homes // HOMES_IN_A_SECOND))


def network_of(town: Path) -> Path:
    """Return the folder of a replayed town's network: beside the town's."""
    return town.with_name(f"{town.name}-network")


def make_network(path: Path, *, start: datetime, speed: int) -> NetworkFolder:
    """Make a network whose contracts' time begins now at `start`."""
    spec = NetworkSpec(
        chain_id=SIMULATED,
        organisations=list(MEMBERS),
        parameters=Parameters(heartbeat_s=1),
        market_clock=ClockSpec(start=start, speed=speed),
    )
    return create_network(with_free_ports(spec), path)


@contextmanager
def running_network(path: Path, tell: Callable[[str], None]) -> Iterator[None]:
    """Run the nodes of a town's network, if it has one, and stop them at the end."""
    if not path.exists():
        yield
        return
    nodes = NetworkFolder.open(path).nodes()
    try:
        processes.start(nodes, tell=tell)
        yield
    finally:
        processes.stop(nodes)
