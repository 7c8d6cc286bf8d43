"""Run the quick tests, or with `--long` the rest, in several pytest processes at once.

Many tests wait for a ledger, so there are more processes than cores. Each process runs one lane from a
queue, keeps what its tests share, such as a running network, and writes its output and a JUnit report into
build/. A failure is printed as soon as it happens. Other arguments go to pytest.
"""

import argparse
import json
import os
import platform
import subprocess
import sys
import time
from collections import Counter
from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor, wait
from pathlib import Path
from threading import Lock
from typing import Any

import pytest

Lanes = Mapping[str, Sequence[str]]
LANES: dict[bool, Lanes] = {
    False: {
        "market": ("tests/market",),
        "contracts": ("tests/chaincode",),
        "others": ("tests", "examples"),
    },
    True: {
        "tutorials": ("tests/docs/test_tutorials.py",),
        "portal": ("tests/market/portal",),
        "service": ("tests/market/service",),
        "faults": ("tests/network/faults",),
        "at-home": ("tests/market/at_home", "tests/market/devices"),
        "billing": ("tests/market/billing", "tests/market/data", "tests/market/office"),
        "releases": ("tests/releases",),
        "market": ("tests/market",),
        "engines": ("tests/conformance",),
        "ledgers": ("tests/network",),
        "loadtest": ("tests/loadtest",),
        "replay": ("tests/market/replay",),
        "pages": ("tests/docs",),
        "consortium": ("tests/network/consortium",),
        "operation": ("tests/deploy", "tests/market/backup"),
        "studies": ("tests/market/studies",),
        "purses": ("tests/market/holds", "tests/market/meter"),
        "wheel": ("tests/test_wheel.py",),
        "others": ("tests", "examples"),
    },
}
"""Folders by lane, for the quick and the long run; a lane leaves out what stands in another lane.

Lanes start in this order. Those that last long or mostly wait come first, so that no core idles at the end.
"""

AT_ONCE = 4
"""Lanes that run at the same time. With more, tests that have deadlines starve on two cores."""

MARKS = {False: "not long and not soak", True: "long and not soak"}
MOST_EXPENSIVE = 30
PROGRESS_INTERVAL_S = 20


class Results:
    """The results that the lanes have reported so far."""

    def __init__(self, lanes: int) -> None:
        self.passed: set[str] = set()
        self.failed: dict[str, str] = {}
        self.skipped: Counter[str] = Counter()
        self.cpu_s_by_test: Counter[str] = Counter()
        self.cpu_s_by_lane: dict[str, float] = {}
        self._collected: list[int] = []
        self._lanes = lanes
        self._began_s = time.monotonic()
        self._lock = Lock()

    def add(self, message: Mapping[str, Any]) -> None:
        """Record a message of `tests/live_results.py`. A skip without a reason is a failure."""
        with self._lock:
            match message:
                case {"collected": count}:
                    self._collected.append(count)
                case {"test": test, "cpu_s": cpu_s}:
                    self.cpu_s_by_test[test] = cpu_s
                case {"test": test, "outcome": "passed"}:
                    self.passed.add(test)
                case {"test": test, "outcome": "skipped", "details": "" | "unconditional skip"}:
                    self._fail(test, "It was skipped without a reason.")
                case {"outcome": "skipped", "details": reason}:
                    self.skipped[reason] += 1
                case {"test": test, "details": details}:
                    self._fail(test, details)

    def _fail(self, test: str, details: str) -> None:
        self.passed.discard(test)  # its teardown has failed
        errors = [line[1:].strip() for line in details.splitlines() if line.startswith("E ")]
        self.failed.setdefault(test, errors[0] if errors else details.partition("\n")[0])
        print(f"\nFAILED {test}\n{details}\n", flush=True)

    def print_progress(self) -> None:
        """Print one line. The number of all tests is known once every lane has started."""
        minutes, seconds = divmod(round(time.monotonic() - self._began_s), 60)
        done = len(self.cpu_s_by_test)
        if len(self._collected) == self._lanes:
            progress = f"{done} of {sum(self._collected)} tests done"
        else:
            progress = f"{done} tests and {len(self.cpu_s_by_lane)} of {self._lanes} groups done"
        failures = f", failures: {len(self.failed)}" if self.failed else ""
        print(f"{minutes:3}:{seconds:02}  {progress}{failures}", flush=True)

    def print_cpu_times(self) -> None:
        """Print the most expensive tests, as `tests/cpu_time.py` has recorded them, and then each lane."""
        print("CPU seconds of the most expensive tests, with their fixtures and child processes:")
        for test, cpu_s in self.cpu_s_by_test.most_common(MOST_EXPENSIVE):
            print(f"{cpu_s:8.1f}  {test}")
        print("CPU minutes by lane:")
        for lane, cpu_s in self.cpu_s_by_lane.items():
            print(f"{cpu_s / 60:8.1f}  {lane}")
        print(f"{sum(self.cpu_s_by_lane.values()) / 60:8.1f}  in all")

    def print_summary(self) -> None:
        """Print the reasons for skips, the failed tests, and `N passed, N failed, N skipped`."""
        for reason, count in self.skipped.items():
            print(f"skipped ({count}): {reason}")
        for test, reason in self.failed.items():
            print(f"failed: {test}: {reason[:500]}")
        print(f"{len(self.passed)} passed, {len(self.failed)} failed, {self.skipped.total()} skipped")


def left_out(lanes: Lanes, lane: str) -> list[str]:
    """Return the paths within a lane's folders that other lanes run."""
    within = tuple(f"{folder}/" for folder in lanes[lane])
    return [path for paths in lanes.values() for path in paths if path.startswith(within)]


def run_lane(lane: str, arguments: Sequence[str], folder: Path, results: Results) -> None:
    """Run one pytest process. If it crashes, or fails outside a test, that counts as a failure."""
    log = folder / f"{lane}.log"
    reader, writer = os.pipe()
    command = [sys.executable, "-m", "pytest", "-p", "tests.live_results", f"--results-fd={writer}"]
    command += [
        f"--junitxml={folder / lane}.xml",
        "--tb=short",
        "--continue-on-collection-errors",
        *arguments,
    ]
    with log.open("w") as output:
        process = subprocess.Popen(command, stdout=output, stderr=output, pass_fds=[writer])
    os.close(writer)
    expected_codes = {pytest.ExitCode.OK, pytest.ExitCode.NO_TESTS_COLLECTED}
    with os.fdopen(reader, encoding="utf-8") as pipe:
        for message in map(json.loads, pipe):
            results.add(message)
            if message.get("outcome") == "failed":
                expected_codes.add(pytest.ExitCode.TESTS_FAILED)
    _, status, usage = os.wait4(process.pid, 0)
    process.returncode = os.waitstatus_to_exitcode(status)
    results.cpu_s_by_lane[lane] = usage.ru_utime + usage.ru_stime
    if process.returncode not in expected_codes:
        details = f"pytest ended with code {process.returncode}; see {log}"
        if process.returncode != pytest.ExitCode.INTERRUPTED:
            details += "\n" + log.read_text(errors="replace")[-8_000:]
        results.add({"test": f"the group {lane}", "outcome": "failed", "details": details})


def run_lanes(arguments_by_lane: Mapping[str, Sequence[str]], folder: Path) -> Results:
    """Run the lanes, and print the progress regularly."""
    results = Results(len(arguments_by_lane))
    pool = ThreadPoolExecutor(AT_ONCE)
    try:
        runs = [pool.submit(run_lane, *lane, folder, results) for lane in arguments_by_lane.items()]
        while wait(runs, PROGRESS_INTERVAL_S).not_done:
            results.print_progress()
    finally:
        pool.shutdown(cancel_futures=True)  # after Ctrl+C, no further lane starts
    for run in runs:
        run.result()
    results.print_progress()
    return results


def main() -> int:
    """Return the exit code."""
    parser = argparse.ArgumentParser(description=__doc__, allow_abbrev=False)
    parser.add_argument("--long", action="store_true", help="run the long tests")
    parser.add_argument("--lane", help="run only this lane")
    options, for_pytest = parser.parse_known_args()
    lanes = LANES[options.long]
    if options.lane and options.lane not in lanes:
        parser.error(f"--lane must be one of: {', '.join(lanes)}")
    arguments_by_lane = {}
    for lane in [options.lane] if options.lane else lanes:
        ignored = [f"--ignore={path}" for path in left_out(lanes, lane)]
        arguments_by_lane[lane] = ["-m", MARKS[options.long], *lanes[lane], *ignored, *for_pytest]

    kind = "long" if options.long else "quick"
    folder = Path("build") / f"tests-{kind}-{platform.python_version()}"
    folder.mkdir(parents=True, exist_ok=True)
    os.environ.pop("PYTHONDONTWRITEBYTECODE", None)  # else hundreds of processes compile the same sources
    os.environ.setdefault("OPENBLAS_NUM_THREADS", "1")  # lanes fill the cores, and its idle threads spin
    print(
        f"Running the {kind} tests on Python {platform.python_version()}, with logs in {folder}", flush=True
    )
    results = run_lanes(arguments_by_lane, folder)
    if os.environ.get("CI"):
        results.print_cpu_times()
    results.print_summary()
    return 1 if results.failed or not (results.passed or results.skipped) else 0


if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit("Interrupted.")
