"""`make serve ENGINE=cometbft`, as a visitor uses it."""

import os
import re
import shlex
import signal
import subprocess
import sys
from contextlib import closing

import psutil
import pytest

from market.town.agenda import WAITS
from market.town.folder import Town
from tests.market.portal.visitor import sell_in_private, signed_in
from tests.market.replay.days import write_days
from tests.network.waiting import wait_for
from tests.releases.shell import attempt
from wattloom.ports import free_ports


@pytest.mark.timeout(1_200)
@pytest.mark.usefixtures("engine_program")
def test_two_utilities_go_on_without_a_validator_and_ctrl_c_ends_every_process(tmp_path, tmp_path_factory):
    [port], data = free_ports(1), write_days(tmp_path / "data", days=12, homes=4)
    scratch = tmp_path_factory.mktemp("t")
    program = [sys.executable, "-m", "wattloom", "market", "demo", "--engine", "cometbft", "--data", data]
    program += ["--address", f"127.0.0.1:{port}", "--homes", "4", "--speed", "150"]
    environment = os.environ | {"TMPDIR": str(scratch)}
    with subprocess.Popen(program, stderr=subprocess.PIPE, text=True, env=environment) as demo:
        try:
            lines = []
            assert any(lines.append(line) or "network start" in line for line in demo.stderr), lines
            said, started = "".join(lines), psutil.Process(demo.pid).children(recursive=True)
            password = re.search("with the password: (.+)", said)[1]
            north, east = (
                re.search(r"open (\S+)", said)[1],
                re.search(r"east has its portal at (\S+),", said)[1],
            )
            anna = signed_in(north, "anna", password)
            assert (
                anna(re.search(r"signed its readings: .*?(/money\S+)", said)[1] + ".json")["quality"]
                == "signed"
            )
            assert re.search(r"have traded, so (north owes east|east owes north) \d+\.\d\d EUR", said)
            stage = sell_in_private(anna, said)
            wait_for(
                lambda: stage() in ("held", "delivered", "paid"), "east's neighbour has put the money aside"
            )
            assert signed_in(east, "ben", password)("/money.json")["months"]
            assert [each.name() for each in started].count("cometbft") == 4

            console = signed_in(north, "staff", password)
            subprocess.run(shlex.split(re.search(".* network stop .*", said)[0]), check=True)
            stopped_s = console("/console/network.json")["chain"]["block_time_s"]

            def is_missed():
                chain = console("/console/network.json")["chain"]
                return [each["node"] for each in chain["validators"] if each["is_down"]] == ["north-1"]

            wait_for(is_missed, "the console shows the validator as down")
            for name in ("north", "east"):
                with closing(Town(next(scratch.glob(f"wattloom-*/town/{name}"))).records()) as records:
                    wait_for(
                        lambda: (last := records.last_entry()).at_s > stopped_s and last.outcome != WAITS,
                        f"{name} does its next duty",
                    )
            demo.send_signal(signal.SIGINT)
            assert "Traceback" not in said + demo.stderr.read()
            assert (demo.wait(), list(scratch.iterdir())) == (0, [])
            assert [each for each in started if each.is_running() and each.status() != "zombie"] == []
        finally:
            demo.kill()


@pytest.mark.long
@pytest.mark.parametrize(
    ("options", "told"),
    [
        ("--homes 3", "two utilities need 4 homes"),
        ("--speed 600", "150 at most"),
        ("--to .", "name a new folder"),
    ],
)
def test_a_network_that_cannot_be_shown_is_refused_before_anything_is_made(
    tmp_path, monkeypatch, options, told
):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "notes.txt").touch()
    refused = attempt(f"market demo --engine cometbft {options}")
    assert (refused.exit_code, told in refused.stderr) == (2, True)
    assert [each.name for each in tmp_path.iterdir()] == ["notes.txt"]
