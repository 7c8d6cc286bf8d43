"""A replay on four validators."""

import subprocess
import sys

import pytest

from market.simulation.replay.network import network_of
from network.consortium import processes
from network.consortium.layout import NetworkFolder
from tests.network.waiting import wait_for


@pytest.mark.long
@pytest.mark.usefixtures("engine_program")
def test_its_validators_end_when_it_is_stopped(tmp_path):
    options = ["--days", "1", "--homes", "2", "--engine", "cometbft", "--to", tmp_path / "town"]
    command = [sys.executable, "-m", "wattloom", "market", "replay", *options]
    with subprocess.Popen(command, stderr=subprocess.PIPE) as replay:
        assert any(b"is ready" in line for line in replay.stderr)
        replay.terminate()
    nodes = NetworkFolder.open(network_of(tmp_path / "town")).nodes()
    try:
        wait_for(lambda: not any(map(processes.process_of, nodes)), "the validators end")
    finally:
        processes.stop(nodes)
