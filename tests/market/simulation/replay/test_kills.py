"""A market is killed at random instants, and homes pay the same to the nano-unit."""

import multiprocessing
import os
import signal
import time
from itertools import count
from random import Random

import pytest

from market.homes.community_solver import compile_solvers
from tests.market.simulation.replay.days import write_days
from tests.market.simulation.replay.support import paid
from wattloom.cli import app

LIVES_IN_A_RUN = 5
"""A mean life is this part of an undisturbed run, so kills meet all its stages on a machine of any speed."""

DAYS = 7
KILLS = int(os.environ.get("KILLS", "20"))


PROCESSES = multiprocessing.get_context("forkserver")
PROCESSES.set_forkserver_preload(["market.commands.market.main", "market.simulation.replay.run", __name__])
"""Modules are imported once, so that kills meet a market at work."""


def replay(arguments, loaded):
    compile_solvers()
    loaded.send(None)
    app(["market", "replay", *map(str, arguments)])


def live(folder, data, days, *, lives_s=None):
    """Let a town live on, for `lives_s` at most; return the seconds to its end, or None if it was killed."""
    arguments = ["--data", data, "--days", days, "--to", folder, "--tariff", data / "tariff.yaml"]
    heard, loaded = PROCESSES.Pipe()
    running = PROCESSES.Process(target=replay, args=(arguments, loaded))
    with heard:
        with loaded:
            running.start()
        heard.recv()
    began_s = time.monotonic()
    running.join(lives_s)
    running.kill()
    running.join()
    assert running.exitcode in (0, -signal.SIGKILL)
    return time.monotonic() - began_s if running.exitcode == 0 else None


@pytest.mark.long
def test_a_market_that_is_killed_at_random_instants_bills_the_same(tmp_path):
    data, chance, kills = write_days(tmp_path / "data", days=DAYS + 9), Random(11), 0
    whole_s = live(tmp_path / "whole", data, DAYS)
    expected = paid(tmp_path / "whole")
    assert len(expected) == 3
    for number in count():
        town, began_s = tmp_path / f"killed-{number}", time.monotonic()
        while kills < KILLS:
            if live(town, data, DAYS, lives_s=chance.expovariate(LIVES_IN_A_RUN / whole_s)):
                break
            kills += 1
        else:
            assert live(town, data, DAYS)
        assert paid(town) == expected
        whole_s = min(whole_s, time.monotonic() - began_s)  # the machine may be less busy than it was
        if kills >= KILLS:
            return
