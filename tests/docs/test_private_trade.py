"""The tutorial of a private trade, with real processes for the markets, the meters and their broker."""

import json
import os
import re
import sys
import time
from datetime import UTC, datetime
from pathlib import Path

import pytest

from network.consortium import processes
from network.consortium.layout import NetworkFolder
from tests.docs.pages import ROOT, Page
from tests.docs.reader import Reader, open_terminal
from tests.docs.walkthrough import with_free_ports
from tests.market.commands.market.support import FakeClock
from tests.market.devices.rig import mosquitto_program
from tests.market.portal.browsers import DESKTOP, running_chromium
from tests.network.waiting import TIMEOUT_S, wait_for

pytestmark = [pytest.mark.long, pytest.mark.timeout(2_400)]

TUTORIAL = Page(ROOT / "docs" / "tutorials" / "private-trade.md")

EVENING = datetime(2026, 6, 10, 21, 0, tzinfo=UTC)
"""The first half starts at 23:00 in Vienna, on a past day, as `tests/support/fixed_dates.py` requires."""

CLOCK_FILE = "clock"
DELIVERY_S = 900
STEP_S = 600
"""The longest jump of the clock; a meter bridges no more than 16 minutes between its register values."""

STARTUP = """\
import sys, threading, time

time.sleep = threading.Event().wait
if sys.orig_argv[2:4] == ["meter", "run"]:
    from market.home_app import meter_process

    meter_process.ROUND_S = meter_process.REPORTS_EVERY_S = 4
"""
"""Lets meters take their steps sooner. Under libfaketime 0.9.10, Python's own `time.sleep` fails."""

NETWORK_FILE = """\
organisations: [{name: north, validators: 2}, {name: south, validators: 2}]
chain_id: valley
base_port: 7500
"""


def between(text, first, end):
    """Return the part of a page from one phrase up to another."""
    start = text.index(first)
    return text[start : text.index(end, start)]


def prepare_environment(folder, variables):
    """Return the variables of a reader who has installed Wattloom and Mosquitto."""
    tools = folder / "tools"
    tools.mkdir()
    (tools / "sitecustomize.py").write_text(STARTUP)
    # The broker gives up root's rights, and then could not read the file of a fake clock.
    (tools / "mosquitto").write_text(f'#!/bin/sh\nunset LD_PRELOAD\nexec "{mosquitto_program()}" "$@"\n')
    (tools / "mosquitto").chmod(0o700)
    path = os.pathsep.join([str(tools), str(Path(sys.executable).parent), os.environ["PATH"]])
    python_path = os.pathsep.join(filter(None, [str(tools), os.environ.get("PYTHONPATH")]))
    return {**variables, "PATH": path, "PYTHONPATH": python_path}


class Waiting:
    """Skips the reader's waiting times. The clock jumps only once the programs have done their work."""

    def __init__(self, terminal, clock):
        self._terminal, self._clock = terminal, clock

    def for_keys(self):
        _wait_until(lambda: re.search("keys for|3 of 3 meters", self._status()), "an epoch is open")
        epoch = self._read("read_epoch")
        _wait_until(lambda: self._read("read_tally")["requested"] == {"town": 3}, "all meters have asked")
        self._jump_to(epoch["requests_until_s"] + 1)
        _wait_until(lambda: self._read("read_epoch")["witnesses"], "the witnesses are drawn")
        self._jump_to(epoch["answers_until_s"] + 1)
        _wait_until(lambda: self._read("read_tally")["published"] == 3, "all trees are published")
        self._jump_to(epoch["starts_at_s"] + 1)

    def for_delivery(self, end_s):
        while (counted_s := self._counted_until_s()) < end_s:
            step_end_s = min(counted_s + STEP_S, end_s + 1)
            self._jump_to(step_end_s)
            _wait_until(lambda at_s=step_end_s: self._counted_until_s() >= at_s, "the meter has counted")

    def _status(self):
        return self._terminal.run("wattloom market status town || true")

    def _read(self, function):
        query = f"""wattloom query existence:{function} '{{"number": 1}}'"""
        return json.loads(self._terminal.run(f"{query} --town town --as registrar --json"))

    def _counted_until_s(self):
        registers = self._terminal.folder / "meters" / "m-1" / "registers.json"
        return json.loads(registers.read_text())["last"]["at_s"]

    def _jump_to(self, time_s):
        offset_s = int((self._terminal.folder / CLOCK_FILE).read_text())
        if time_s > time.time() + offset_s + 10:  # the clock must never go back
            self._clock.set(datetime.fromtimestamp(time_s, UTC))


def _wait_until(look, what):
    return wait_for(look, what, every_s=3)


def test_a_utility_gets_from_an_empty_folder_to_a_private_trade_that_is_paid_after_a_crash(tmp_path):
    text = with_free_ports(TUTORIAL.text.replace("sleep 30", "sleep 3").replace("sleep(10)", "sleep(2)"))
    clock = FakeClock(tmp_path / CLOCK_FILE)
    environment = prepare_environment(tmp_path, clock.environment)
    clock.set(EVENING)
    with running_chromium() as chromium, open_terminal(tmp_path, environment) as terminal:
        # Without scripts, no page replaces a button while it is being pressed.
        tabs = {name: chromium.new_page(**DESKTOP, java_script_enabled=False) for name in ("Ann", "Bob")}
        for tab in tabs.values():
            tab.set_default_timeout(1_000 * TIMEOUT_S)
        reader, waiting = Reader(terminal, tabs), Waiting(terminal, clock)

        reader.follow(between(text, "## One utility", "### 5."))
        waiting.for_keys()
        reader.follow(between(text, "### 5.", "Wait until the delivery has ended"))
        log = tmp_path / "town.log"
        wait_for(lambda: log.read_text("utf-8").count("duties begin") == 2, "the market runs again")
        waiting.for_delivery(reader.delivery_start_s + DELIVERY_S)
        reader.follow(between(text, "Wait until the delivery has ended", "## Two utilities"))

    in_market = b"".join(file.read_bytes() for file in (tmp_path / "town").rglob("*") if file.is_file())
    assert (tmp_path / "meters" / "m-1" / "meter.key").read_bytes() not in in_market
    assert b"meters/m-1" not in in_market, "the market does not know where a meter's folder is"


@pytest.mark.usefixtures("engine_program")
def test_two_utilities_on_four_validators_find_each_other_and_their_meters_ask_for_keys(tmp_path):
    """CometBFT ignores a fake clock, so this stops where the reader waits; `test_one_market.py` trades."""
    text = TUTORIAL.text.replace("--organisation north --organisation south", "--spec network.yaml")
    text = text.replace("network up valley", f"network up valley --ready-within {TIMEOUT_S:.0f}")
    text = with_free_ports(f"```yaml file=network.yaml\n{NETWORK_FILE}```\n{text}")
    try:
        with open_terminal(tmp_path, prepare_environment(tmp_path, os.environ)) as terminal:
            reader = Reader(terminal)
            reader.follow("\n".join(re.findall(r"(?ms)^```\w+ file=.*?^```$", text)))
            terminal.run(between(text, "wattloom identity create-manufacturer", "\n"))
            reader.follow(between(text, "## Two utilities", "### 9."))
            for utility in ("north", "south"):
                _wait_until(lambda name=utility: lacks_only_keys(terminal, name), f"{utility} awaits keys")
            reader.follow(between(text, "At the end, stop everything", "## Next"))
    finally:
        if (tmp_path / "valley" / "genesis.json").exists():
            processes.stop(NetworkFolder(tmp_path / "valley").nodes())


def lacks_only_keys(terminal, market):
    """Tell whether both members' servers answer, and enough meters have enlisted to vouch for keys."""
    status = json.loads(terminal.run(f"wattloom market status {market} --json 2> /dev/null || true"))
    states = {each["name"]: each["state"] for each in status["checks"] if each["part"] == "market"}
    return all(states.get(name) == "ok" for name in ("hold_nodes", "backbone", "meter_receipts"))
