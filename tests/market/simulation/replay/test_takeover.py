"""Two services of one town: the second waits, takes over when the first is killed, and does nothing twice."""

import signal
import subprocess
import sys

import pytest

from market.simulation.replay.town import open_town
from tests.market.simulation.replay.days import write_days
from tests.market.simulation.replay.support import paid

DAYS = 2


def start(*arguments):
    """Start a command of `wattloom market` as a process of its own."""
    command = [sys.executable, "-m", "wattloom", "market", *map(str, arguments)]
    return subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)


def command(folder, data, *options):
    tariff = data / "tariff.yaml"
    return start("replay", "--data", data, "--days", DAYS, "--to", folder, "--tariff", tariff, *options)


@pytest.mark.long
def test_a_second_service_takes_over_and_homes_pay_the_same(tmp_path):
    data = write_days(tmp_path / "data", days=DAYS + 9)
    whole = command(tmp_path / "whole", data)
    _, log = whole.communicate()
    assert whole.returncode == 0, log
    open_town(tmp_path / "town", data, days=DAYS, tariff=str(data / "tariff.yaml"), most_homes=50)
    first = command(tmp_path / "town", data, "--speed", 3_600)  # slow enough to be killed half way
    said = iter(first.stderr.readline, "")
    assert any("homes plan" in line for line in said)
    second = command(tmp_path / "town", data)
    said = iter(second.stderr.readline, "")
    assert any("another service runs this market" in line for line in said)
    first.send_signal(signal.SIGKILL)
    first.communicate()
    _, log = second.communicate()
    assert second.returncode == 0, log
    assert paid(tmp_path / "town") == paid(tmp_path / "whole")
