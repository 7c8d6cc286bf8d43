"""A pytest plug-in that sends each result to `tools/run_tests.py` at once, as a line of JSON."""

import json
import os

CAPTURED_CHARACTERS = 4_000


def pytest_addoption(parser):
    parser.addoption("--results-fd", type=int, help="file descriptor that receives the results")


def pytest_configure(config):
    descriptor = config.getoption("results_fd")
    os.set_inheritable(descriptor, False)
    config.pluginmanager.register(Sender(descriptor))


class Sender:
    def __init__(self, descriptor):
        self._descriptor = descriptor

    def pytest_collectreport(self, report):
        if not report.passed:
            self._send_result(report)

    def pytest_collection_finish(self, session):
        self._send(collected=len(session.items))

    def pytest_runtest_logreport(self, report):
        if report.when == "call" or not report.passed:
            self._send_result(report)
        if report.when == "teardown":
            self._send(test=report.nodeid, cpu_s=dict(report.user_properties).get("cpu_s", 0))

    def _send_result(self, report):
        details = ""
        if report.failed:
            captured = [f"-- {title}\n{text[-CAPTURED_CHARACTERS:]}" for title, text in report.sections]
            details = "\n".join([report.longreprtext, *captured])
        elif hasattr(report, "wasxfail"):
            details = report.wasxfail
        elif report.skipped:
            details = report.longrepr[2].removeprefix("Skipped").lstrip(": ")
        self._send(test=report.nodeid, outcome=report.outcome, details=details)

    def _send(self, **message):
        with open(self._descriptor, "w", encoding="utf-8", closefd=False) as pipe:
            pipe.write(json.dumps(message) + "\n")
