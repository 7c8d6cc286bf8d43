"""Run the usual tests, or with `--long` the rest, in several pytest processes at once.

Many tests wait for a ledger, so there are more processes than cores. Each process runs one lane from a
queue, keeps what its tests share, such as a running network, and writes its JUnit report into build/. At the
end the CPU time of each lane and of the most expensive tests is printed. Other arguments go to pytest.
"""

import os
import subprocess
import sys
import time
from collections.abc import Iterable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import NamedTuple
from xml.etree import ElementTree

Lanes = Mapping[str, Sequence[str]]
LANES: dict[bool, Lanes] = {
    False: {
        "ledgers": ("tests/conformance", "tests/network", "tests/replay"),
        "market": ("tests/market",),
        "portal": (
            "tests/market/portal",
            "tests/market/replay",
            "tests/market/service",
            "tests/market/office",
            "tests/market/town",
            "tests/market/commands/market",
            "tests/market/holds",
        ),
        "others": ("tests", "examples"),
    },
    True: {
        "tutorials": ("tests/docs/test_tutorials.py",),
        "portal": ("tests/market/portal",),
        "service": ("tests/market/service",),
        "faults": ("tests/network/faults",),
        "at-home": ("tests/market/at_home", "tests/market/devices"),
        "releases": ("tests/releases",),
        "market": ("tests/market",),
        "loadtest": ("tests/loadtest",),
        "replay": ("tests/market/replay",),
        "pages": ("tests/docs",),
        "consortium": ("tests/network/consortium",),
        "operation": ("tests/deploy", "tests/market/backup"),
        "engines": ("tests/conformance",),
        "studies": ("tests/market/studies",),
        "purses": ("tests/market/holds", "tests/market/meter"),
        "ledgers": ("tests/network",),
        "wheel": ("tests/test_wheel.py",),
        "others": ("tests",),
    },
}
"""Folders by lane, for the usual and the long run; a lane leaves out what stands in another lane.

Lanes start in this order. Those that last long or mostly wait come first, so that no core idles at the end.
"""

AT_ONCE = 4
"""Lanes that run at the same time. With more, tests that have deadlines starve on two cores."""

MARKS = {False: "not long and not soak", True: "long and not soak"}
NO_TESTS = 5
MOST_EXPENSIVE = 30

SERVICES = {
    "PostgreSQL and SoftHSM, for tests of the identity service": ["bash", "tools/install_services.sh"],
    "CometBFT, for tests of networks": ["make", "--no-print-directory", "engine"],
}
"""What some tests run against, and the command that installs it."""

LONG_SERVICES = {
    "Home Assistant and mosquitto, for tests of devices": ["bash", "tools/install_home_assistant.sh"]
}


class LaneResult(NamedTuple):
    """The exit code of a lane's pytest, and its CPU time including the children that it waited for."""

    exit_code: int
    cpu_s: float


def install_services(*, long: bool) -> None:
    """Install what is missing; where that fails, say what is skipped for it, and go on."""
    for what, command in (SERVICES | (LONG_SERVICES if long else {})).items():
        done = subprocess.run(command, capture_output=True, text=True, check=False)
        if done.returncode:
            reason = "\n  ".join((done.stdout + done.stderr).strip().splitlines()[-4:])
            _say(f"missing: {what}. These tests are skipped.\n  {reason}\n")


def left_out(lanes: Lanes, lane: str) -> list[str]:
    """Return the paths within a lane's folders that other lanes run."""
    within = tuple(f"{folder}/" for folder in lanes[lane])
    return [path for paths in lanes.values() for path in paths if path.startswith(within)]


def run(lanes: Lanes, lane: str, report: Path, arguments: list[str]) -> LaneResult:
    """Run one lane, and print its lines with its name."""
    command = [sys.executable, "-m", "pytest", f"--junitxml={report}", *lanes[lane], *arguments]
    command += [f"--ignore={path}" for path in left_out(lanes, lane)]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as process:
        for line in process.stdout or ():
            _say(f"{lane:>10} | {line}")
        _, status, usage = os.wait4(process.pid, 0)
        process.returncode = exit_code = os.waitstatus_to_exitcode(status)
    return LaneResult(0 if exit_code == NO_TESTS else exit_code, usage.ru_utime + usage.ru_stime)


def read_cases(reports: Iterable[Path]) -> list[ElementTree.Element]:
    """Return the test cases of the JUnit reports that exist."""
    roots = (ElementTree.parse(each).getroot() for each in reports if each.exists())  # noqa: S314 - our own
    return [case for root in roots for case in root.iter("testcase")]


def print_cpu_times(results: Mapping[str, LaneResult], cases: list[ElementTree.Element]) -> None:
    """Print the most expensive tests, as `tests/cpu_time.py` has recorded them, and then each lane."""
    costs = [
        (float(recorded.attrib["value"]), f"{case.get('classname')}.{case.get('name')}")
        for case in cases
        for recorded in case.iterfind("properties/property[@name='cpu_s']")
    ]
    _say("CPU seconds of the most expensive tests, with their fixtures and child processes:\n")
    for cpu_s, name in sorted(costs, reverse=True)[:MOST_EXPENSIVE]:
        _say(f"{cpu_s:8.1f}  {name}\n")
    _say("CPU minutes by lane:\n")
    for lane, result in results.items():
        _say(f"{result.cpu_s / 60:8.1f}  {lane}\n")
    _say(f"{sum(each.cpu_s for each in results.values()) / 60:8.1f}  in all\n")


def summarise(cases: list[ElementTree.Element]) -> bool:
    """Print `N passed, N failed, N skipped`; tell whether all is well: a skip must say why."""
    failed = [case for case in cases if case.find("failure") is not None or case.find("error") is not None]
    skips = [(case, skip) for case in cases if (skip := case.find("skipped")) is not None]
    silent = [case for case, skip in skips if skip.get("message", "").strip() in ("", "unconditional skip")]
    for case in failed:  # again at the end, because lanes print between each other
        reason = next(each for each in case if each.tag in ("failure", "error")).get("message", "")
        _say(f"failed: {case.get('classname')}.{case.get('name')}: {reason[:1_000]}\n")
    for case in silent:
        _say(f"skipped without a reason: {case.get('classname')}.{case.get('name')}\n")
    _say(f"{len(cases) - len(failed) - len(skips)} passed, {len(failed)} failed, {len(skips)} skipped\n")
    return not failed and not silent


def main(arguments: list[str]) -> int:
    """Return the exit code."""
    long = "--long" in arguments
    rest = ["-m", MARKS[long], *(each for each in arguments if each != "--long")]
    lanes = LANES[long]
    reports = {lane: Path("build") / f"tests{'-long' * long}-{lane}.xml" for lane in lanes}
    Path("build").mkdir(exist_ok=True)
    for report in reports.values():
        report.unlink(missing_ok=True)
    install_services(long=long)
    os.environ.pop("PYTHONDONTWRITEBYTECODE", None)  # else hundreds of processes compile the same sources
    os.environ.setdefault("OPENBLAS_NUM_THREADS", "1")  # lanes fill the cores, and its idle threads spin
    began_s = time.monotonic()
    with ThreadPoolExecutor(AT_ONCE) as pool:
        results = list(pool.map(lambda lane: run(lanes, lane, reports[lane], rest), lanes))
    cases = read_cases(reports.values())
    codes = [each.exit_code for each in results]
    print_cpu_times(dict(zip(lanes, results, strict=True)), cases)
    _say(f"{(time.monotonic() - began_s) / 60:.1f} minutes\n")
    complete = all(report.exists() for report in reports.values())
    return max(codes) if complete and summarise(cases) else max(1, *codes)


def _say(text: str) -> None:
    sys.stdout.write(text)
    sys.stdout.flush()


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
