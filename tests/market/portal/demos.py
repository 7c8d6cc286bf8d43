"""Run `wattloom market demo` as a user does. A failed duty or a Python warning fails the test."""

import os
import re
import subprocess
import sys
from contextlib import closing, contextmanager
from pathlib import Path
from typing import NamedTuple

import psutil

from market.commands.market.example import PASSWORD
from market.storage.folder import SETTINGS, Town
from tests.market.portal.visitor import signed_in
from wattloom.ports import free_ports

FROM_CHECKOUT = (sys.executable, "-m", "wattloom")

SLOW_SHARING = ("--kind", "sharing", "--no-quick")
"""The options of a sharing community whose past has whole days."""

FAULT = re.compile(r"duty fails|Connection refused|Traceback|\w*Warning: |^error|^\{", re.MULTILINE)
BUG = re.compile(r"Traceback|\w*Warning: ")
"""What must not appear even after a test has stopped a validator, when a duty may need a second attempt."""


class RunningDemo(NamedTuple):
    url: str
    said: str
    process: psutil.Process
    folder: Path


@contextmanager
def started_demo(scratch, options, *, program=FROM_CHECKOUT, port=None, **variables):
    """Yield the process of a demo that shows all Python warnings, and its URL."""
    port = port or free_ports(1)[0]
    command = [*program, "market", "demo", "--address", f"127.0.0.1:{port}", *options]
    environment = os.environ | {"TMPDIR": str(scratch), "PYTHONWARNINGS": "default"} | variables
    with subprocess.Popen(command, stderr=subprocess.PIPE, text=True, env=environment) as demo:
        try:
            yield demo, f"http://localhost:{port}"
        finally:
            demo.kill()


def read_until(demo, words):
    """Return the demo's output up to the line with `words`, which must come before any fault."""
    said = ""
    for line in demo.stderr:
        said += line
        if FAULT.search(line):
            demo.terminate()
        elif words in line:
            break
    assert not FAULT.search(said), said
    assert words in said
    return said


def check_clean_stop(demo, scratch, stop, *, fault=FAULT):
    """Send the signal `stop`, which must leave neither files nor processes."""
    children = psutil.Process(demo.pid).children(recursive=True)
    demo.send_signal(stop)
    said = demo.stderr.read()
    assert not fault.search(said), said
    assert demo.wait() == 0
    assert list(scratch.iterdir()) == []
    assert [child for child in children if child.is_running() and child.status() != "zombie"] == []


@contextmanager
def running_demo(scratch, options, *, last_words, stop, later_fault=FAULT, **settings):
    """Yield a demo that has replayed its past, and stop it afterwards; see `started_demo` for `settings`."""
    with started_demo(scratch, options, **settings) as (demo, url):
        said = read_until(demo, f"watch them at {url}/demo")
        assert f"anna and staff, with the password {PASSWORD}" in said
        assert "replayed" not in said, "the sign-ins come before the past"
        assert "Back to the tour" in signed_in(url, "anna", PASSWORD)("/today")
        said += read_until(demo, last_words)
        lines = said.splitlines()
        assert len(set(lines)) == len(lines), said
        folder = next(scratch.glob("wattloom-*/demo/town"))
        for file in [*folder.glob(SETTINGS), *folder.glob(f"*/{SETTINGS}")]:
            with closing(Town(file.parent).records()) as records:
                assert list(records.entries("skipped")) == []
        yield RunningDemo(url, said, psutil.Process(demo.pid), folder)
        check_clean_stop(demo, scratch, stop, fault=later_fault)
