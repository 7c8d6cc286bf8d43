"""A market is killed at random instants, and homes pay the same to the nano-unit."""

import json
import multiprocessing
import os
import signal
import subprocess
import sys
from itertools import count
from random import Random

import pytest

from market.homes.community_solver import compile_solvers
from tests.market.replay.days import write_days
from wattloom.cli import app

DAYS = 7
MEAN_LIFE_S = 1.5
KILLS = int(os.environ.get("KILLS", "200"))


PROCESSES = multiprocessing.get_context("forkserver")
PROCESSES.set_forkserver_preload(["market.commands.market.main", "market.replay.run", __name__])
"""Modules are imported once, so that kills meet a market at work."""


def replay(arguments, loaded):
    compile_solvers()
    loaded.send(None)
    app(["market", "replay", *map(str, arguments)])


def live(folder, data, *, lives_s=None):
    """Let a town live on, for so many seconds if they are given; tell whether it came to its end."""
    arguments = ["--data", data, "--days", DAYS, "--to", folder, "--tariff", data / "tariff.yaml"]
    heard, loaded = PROCESSES.Pipe()
    running = PROCESSES.Process(target=replay, args=(arguments, loaded))
    with heard:
        with loaded:
            running.start()
        heard.recv()
    running.join(lives_s)
    running.kill()
    running.join()
    assert running.exitcode in (0, -signal.SIGKILL)
    return running.exitcode == 0


def paid(folder):
    """Return what each home has paid, to the nano-unit."""
    command = [sys.executable, "-m", "wattloom", "market", "bills", folder, "--json"]
    return json.loads(subprocess.run(command, capture_output=True, check=True).stdout)


@pytest.mark.soak
def test_a_market_that_is_killed_at_200_random_instants_bills_the_same(tmp_path):
    data, chance, kills = write_days(tmp_path / "data", days=DAYS + 9), Random(11), 0
    live(tmp_path / "whole", data)
    expected = paid(tmp_path / "whole")
    assert len(expected) == 3
    for number in count():
        town = tmp_path / f"killed-{number}"
        while not live(town, data, lives_s=chance.expovariate(1 / MEAN_LIFE_S) if kills < KILLS else None):
            kills += 1
        assert paid(town) == expected
        if kills >= KILLS:
            return
