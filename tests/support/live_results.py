"""A pytest plug-in that runs one group of `tools/run_tests.py`, and sends it each result as JSON."""

import json
import os
from pathlib import Path
from time import time as real_time  # tests replace `time.time`, and are reported before they restore it

import pytest

CAPTURED_CHARACTERS = 4_000


def pytest_addoption(parser):
    parser.addoption("--results-fd", type=int, help="file descriptor that receives the results")
    parser.addoption("--plan", type=Path, help="JSON file with the test files, finished tests and deadline")


def pytest_configure(config):
    descriptor = config.getoption("results_fd")
    os.set_inheritable(descriptor, False)
    sender = Sender(descriptor)
    config.pluginmanager.register(sender)
    config.pluginmanager.register(Plan(sender, **json.loads(config.getoption("plan").read_text())))


class Plan:
    """Selects the group's files, beginning with the first one, and stops the run at the deadline."""

    def __init__(self, sender, files, done, until):
        self._sender = sender
        self._files = [Path(file).resolve() for file in files]
        self._paths = {path for file in self._files for path in (file, *file.parents)}
        self._done = set(done)
        self._deadline_s = until

    def pytest_ignore_collect(self, collection_path):
        return None if collection_path in self._paths else True

    @pytest.hookimpl(trylast=True)
    def pytest_collection_modifyitems(self, config, items):
        self._sender.send(collected=[item.nodeid for item in items])
        waiting = [item for item in items if item.nodeid not in self._done]
        if not waiting or real_time() >= self._deadline_s:
            items.clear()
            return
        # A rotation keeps pytest's order, in which tests that share a fixture follow each other.
        positions = self._positions(config)
        start = min(range(len(waiting)), key=lambda index: positions[waiting[index].path])
        items[:] = waiting[start:] + waiting[:start]

    def _positions(self, config):
        """Return each file's position. A folder whose conftest.py orders its tests counts as one file."""
        folders = [file.parent for file in self._files]
        positions = {}
        for position, file in enumerate(self._files):
            conftest = config.pluginmanager.get_plugin(str(file.with_name("conftest.py")))
            has_own_order = hasattr(conftest, "pytest_collection_modifyitems")
            positions[file] = folders.index(file.parent) if has_own_order else position
        return positions

    def pytest_runtest_makereport(self, item):
        if real_time() >= self._deadline_s:
            item.session.shouldstop = "the deadline has passed"
            self._sender.send(out_of_time=True)


class Sender:
    def __init__(self, descriptor):
        self._descriptor = descriptor

    def pytest_deselected(self, items):
        long = [item for item in items if item.get_closest_marker("long")]
        self.send(deselected=[item.nodeid for item in long if not item.get_closest_marker("soak")])

    def pytest_collectreport(self, report):
        if not report.passed:
            self._send_result(report)

    def pytest_runtest_logreport(self, report):
        if report.when == "call" or not report.passed:
            self._send_result(report)
        if report.when == "teardown":
            self.send(test=report.nodeid, cpu_s=dict(report.user_properties).get("cpu_s", 0))

    def _send_result(self, report):
        details = ""
        if report.failed:
            captured = [f"-- {title}\n{text[-CAPTURED_CHARACTERS:]}" for title, text in report.sections]
            details = "\n".join([report.longreprtext, *captured])
        elif hasattr(report, "wasxfail"):
            details = report.wasxfail
        elif report.skipped:
            details = report.longrepr[2].removeprefix("Skipped").lstrip(": ")
        self.send(test=report.nodeid, outcome=report.outcome, details=details)

    def send(self, **message):
        with open(self._descriptor, "w", encoding="utf-8", closefd=False) as pipe:
            pipe.write(json.dumps(message) + "\n")
