"""Run the quick tests, or with `--long` the rest, in several pytest processes at once.

Many tests wait for a ledger, so there are more processes than cores. Each process runs one group of files
from a queue, keeps what its tests share, such as a running network, and writes its output and a JUnit report
into build/. A failure is printed as soon as it happens. Other arguments go to pytest.
"""

import argparse
import json
import math
import os
import platform
import secrets
import shutil
import subprocess
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor, wait
from pathlib import Path
from threading import Lock
from typing import Any, TextIO

import pytest

from tests.support.searches import SEED_VARIABLE
from tools.cpu_times import format_times, load_times, merge_times
from tools.lanes import (
    LANES,
    TURNS,
    Group,
    checked_out_version,
    commit_times_s,
    count_submissions,
    group_by_lane,
    newest_stored_release,
    only_searches,
    order_for_deadline,
    recent_changes,
    split_required,
)

AT_ONCE = 4
"""Lanes that run at the same time. With more, tests that have deadlines starve on two cores."""

GRACE_S = 15 * 60
"""Required tests and the turn still start for this long after the deadline, for the sake of slow machines."""

MARKS = {False: "not long and not soak", True: "long and not soak"}
MOST_EXPENSIVE = 30
PROGRESS_INTERVAL_S = 20


class Results:
    """The results that the lanes have reported so far."""

    def __init__(self, groups: int, journal: TextIO | None = None) -> None:
        self.passed: set[str] = set()
        self.failed: dict[str, str] = {}
        self.skipped: Counter[str] = Counter()
        self.cpu_s_by_test: Counter[str] = Counter()
        self.cpu_s_by_lane: dict[str, float] = {}
        self.selected: set[str] = set()
        self.deselected: set[str] = set()
        self.journal = journal
        self._collected_groups = 0
        self._groups = groups
        self._began_s = time.monotonic()
        self._lock = Lock()

    def add(self, message: Mapping[str, Any]) -> None:
        """Record a message of `tests/support/live_results.py`. A skip without a reason is a failure."""
        with self._lock:
            if self.journal and "test" in message:
                print(json.dumps(message), file=self.journal, flush=True)
            match message:
                case {"collected": tests}:
                    self.selected.update(tests)
                    self._collected_groups += 1
                case {"deselected": tests}:
                    self.deselected.update(tests)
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
        """Print one line. The number of all tests is known once every group has started."""
        minutes, seconds = divmod(round(time.monotonic() - self._began_s), 60)
        done = len(self.cpu_s_by_test)
        if self._collected_groups == self._groups:
            progress = f"{done} of {len(self.selected)} tests done"
        else:
            progress = f"{done} tests and {len(self.cpu_s_by_lane)} of {self._groups} groups done"
        failures = f", failures: {len(self.failed)}" if self.failed else ""
        print(f"{minutes:3}:{seconds:02}  {progress}{failures}", flush=True)

    def print_cpu_times(self) -> None:
        """Print the most expensive tests, as the plug-in `cpu_time` has recorded them, and then each lane."""
        print("CPU seconds of the most expensive tests, with their fixtures and child processes:")
        for test, cpu_s in self.cpu_s_by_test.most_common(MOST_EXPENSIVE):
            print(f"{cpu_s:8.1f}  {test}")
        print("CPU minutes by lane:")
        for lane, cpu_s in self.cpu_s_by_lane.items():
            print(f"{cpu_s / 60:8.1f}  {lane}")
        print(f"{sum(self.cpu_s_by_lane.values()) / 60:8.1f}  in all")

    def cpu_s_by_file(self) -> dict[str, float]:
        """Return the times of the files whose long tests have all passed; any other would seem too cheap."""
        finished = self.passed & self.cpu_s_by_test.keys()
        incomplete = set(map(file_of, (self.selected | self.deselected) - finished))
        times_s: dict[str, float] = {}
        for test in finished:
            file = file_of(test)
            if file not in incomplete:
                times_s[file] = times_s.get(file, 0.0) + self.cpu_s_by_test[test]
        return times_s

    def print_left_out(self, times_s: Mapping[str, float]) -> None:
        """Print the cost of the tests that have not run. The tests of a file share its time equally."""
        selected = Counter(map(file_of, self.selected))
        left_out = Counter(map(file_of, self.selected - self.cpu_s_by_test.keys()))
        measured = left_out.keys() & times_s.keys()
        unmeasured = left_out.keys() - measured
        cpu_s = sum(times_s[file] * left_out[file] / selected[file] for file in measured)
        cost = f"{cpu_s / 60:.1f} CPU minutes in {len(measured)} measured files"
        if unmeasured:
            cost += f", and an unknown time in {len(unmeasured)} files that were never measured"
        print(f"left out for lack of time: {cost} ({left_out.total()} of {selected.total()} tests)")

    def print_summary(self) -> None:
        """Print the reasons for skips, the failed tests, and `N passed, N failed, N skipped`."""
        for reason, count in self.skipped.items():
            print(f"skipped ({count}): {reason}")
        for test, reason in self.failed.items():
            print(f"failed: {test}: {reason[:500]}")
        print(f"{len(self.passed)} passed, {len(self.failed)} failed, {self.skipped.total()} skipped")


def file_of(test: str) -> str:
    """Return the file in a test's ID."""
    return test.partition("::")[0]


def run_group(
    group: Group, arguments: Sequence[str], folder: Path, results: Results, deadline_s: float
) -> None:
    """Run one pytest process. If it crashes, or fails outside a test, that counts as a failure.

    Its temporary files are kept only if a test has failed.
    """
    unfinished = {
        "test": f"the group {group.name}",
        "outcome": "failed",
        "details": "Every run must include these tests, but some have not run in time.",
    }
    if time.time() >= deadline_s:
        if group.is_required:
            results.add(unfinished)
        return
    log = folder / f"{group.name}.log"
    plan = folder / f"{group.name}.json"
    plan.write_text(json.dumps({"files": group.files, "done": [*results.cpu_s_by_test], "until": deadline_s}))
    # In pytest's default folder, processes that end together race to delete the files of earlier ones.
    scratch = tempfile.mkdtemp(prefix="pytest-")
    reader, writer = os.pipe()
    command = [sys.executable, "-m", "pytest", "-p", "tests.support.live_results", f"--results-fd={writer}"]
    command += [
        f"--plan={plan}",
        f"--basetemp={scratch}",
        f"--junitxml={folder / group.name}.xml",
        "--tb=short",
        "--continue-on-collection-errors",
        *arguments,
        *(["-k", group.keyword] if group.keyword else []),
        os.path.commonpath(group.files) or ".",
    ]
    with log.open("w") as output:
        process = subprocess.Popen(command, stdout=output, stderr=output, pass_fds=[writer])
    os.close(writer)
    expected_codes = {pytest.ExitCode.OK, pytest.ExitCode.NO_TESTS_COLLECTED}
    collected: set[str] = set()
    with os.fdopen(reader, encoding="utf-8") as pipe:
        for message in map(json.loads, pipe):
            results.add(message)
            collected.update(message.get("collected", ()))
            if message.get("outcome") == "failed":
                expected_codes.add(pytest.ExitCode.TESTS_FAILED)
            if message.get("out_of_time"):
                expected_codes.add(pytest.ExitCode.INTERRUPTED)
    _, status, usage = os.wait4(process.pid, 0)
    process.returncode = os.waitstatus_to_exitcode(status)
    results.cpu_s_by_lane[group.name] = usage.ru_utime + usage.ru_stime
    if collected.isdisjoint(list(results.failed)):
        shutil.rmtree(scratch, ignore_errors=True)
    if process.returncode not in expected_codes:
        details = f"pytest ended with code {process.returncode}; see {log}"
        if process.returncode != pytest.ExitCode.INTERRUPTED:
            details += "\n" + log.read_text(errors="replace")[-8_000:]
        results.add({"test": f"the group {group.name}", "outcome": "failed", "details": details})
    elif group.is_required and any(test not in results.cpu_s_by_test for test in collected):
        results.add(unfinished)


def run_groups(
    groups: Sequence[Group],
    arguments: Sequence[str],
    folder: Path,
    *,
    deadline_s: float = math.inf,
    resumes: bool = False,
) -> Results:
    """Run the groups, and print the progress regularly.

    Only required tests and the turn start after the Unix time `deadline_s`. With `resumes`, the tests that an
    earlier run of this version has finished keep their results, even if they have failed.
    """
    runs = []
    for group in groups:
        grace_s = GRACE_S if group.is_required or group.is_in_turn else 0
        runs.append((group, arguments, deadline_s + grace_s))
    if deadline_s < math.inf:  # this counts the tests of the groups that will never start
        everything = Group("count", [file for group in groups for file in group.files])
        runs.insert(0, (everything, [*arguments, "--collect-only", "-qq"], math.inf))
    results = Results(len(runs))
    journal = folder / f"results-{checked_out_version()}.jsonl"
    earlier = read_finished(journal) if resumes else []
    pool = ThreadPoolExecutor(AT_ONCE)
    with journal.open("w") as results.journal:
        for message in earlier:
            results.add(message)
        try:
            futures = [
                pool.submit(run_group, group, options, folder, results, until_s)
                for group, options, until_s in runs
            ]
            while wait(futures, PROGRESS_INTERVAL_S).not_done:
                results.print_progress()
        finally:
            pool.shutdown(cancel_futures=True)  # after Ctrl+C, no further group starts
    for future in futures:
        future.result()
    results.print_progress()
    return results


def read_finished(journal: Path) -> list[dict[str, Any]]:
    """Return the messages about the tests that an earlier run has finished, including their teardown."""
    if not journal.exists():
        sys.exit("There is no earlier run of this commit with these changes. Start a new one without RESUME.")
    complete_lines = journal.read_text("utf-8").split("\n")[:-1]
    messages = [json.loads(line) for line in complete_lines]
    finished = {message["test"] for message in messages if "cpu_s" in message}
    print(f"Continuing after {len(finished)} finished tests", flush=True)
    return [message for message in messages if message["test"] in finished]


def main() -> int:
    """Return the exit code."""
    parser = argparse.ArgumentParser(description=__doc__, allow_abbrev=False)
    parser.add_argument("--long", action="store_true", help="run the long tests")
    parser.add_argument("--lane", action="append", help="run only this lane; may be repeated")
    parser.add_argument("--resume", action="store_true", help="continue the last run of this commit")
    parser.add_argument("--write-times", action="store_true", help="update tests/cpu_times.txt; needs --long")
    parser.add_argument(
        "--deadline",
        type=float,
        default=math.inf,
        metavar="UNIX_TIME",
        help="begin with the required tests, one turn and the changed folders, and stop at this time",
    )
    parser.add_argument(
        "--run-number",
        type=int,
        help="the number of this CI run, which chooses the turn; by default, the pauses in the history count",
    )
    parser.add_argument(
        "--searches", action="store_true", help="run the whole random searches, with new seeds"
    )
    options, for_pytest = parser.parse_known_args()
    if options.write_times and not options.long:
        parser.error("--write-times needs --long")
    if options.write_times and options.searches:
        parser.error("--write-times records the cost of ordinary runs, so leave out --searches")
    times_s = load_times() if options.long else {}
    lanes = LANES[options.long]
    chosen = options.lane or lanes
    if not set(chosen) <= set(lanes):
        parser.error(f"--lane must be one of: {', '.join(lanes)}")
    groups = [group for group in group_by_lane(lanes) if group.name in chosen]
    has_deadline = options.deadline < math.inf
    if has_deadline and options.long:
        groups = split_required(groups, times_s, newest_stored_release())
    if has_deadline:
        run_number = options.run_number or count_submissions(commit_times_s())
        print(f"Run {run_number} includes turn {run_number % TURNS + 1} of {TURNS}", flush=True)
        groups = order_for_deadline(groups, times_s, recent_changes(), run_number)
    if options.searches:
        groups = only_searches(groups)
        seed = os.environ.setdefault(SEED_VARIABLE, str(secrets.randbelow(10**9)))
        print(f"To repeat these searches, set {SEED_VARIABLE}={seed}", flush=True)
        for_pytest.append(f"--hypothesis-seed={seed}")

    kind = "long" if options.long else "quick"
    folder = Path("build") / f"tests-{kind}-{platform.python_version()}"
    folder.mkdir(parents=True, exist_ok=True)
    os.environ.pop("PYTHONDONTWRITEBYTECODE", None)  # else hundreds of processes compile the same sources
    os.environ.setdefault("OPENBLAS_NUM_THREADS", "1")  # lanes fill the cores, and its idle threads spin
    print(
        f"Running the {kind} tests on Python {platform.python_version()}, with logs in {folder}", flush=True
    )
    arguments = ["-m", MARKS[options.long], *for_pytest]
    results = run_groups(groups, arguments, folder, deadline_s=options.deadline, resumes=options.resume)
    if os.environ.get("CI"):
        results.print_cpu_times()
        if options.long:
            print(format_times(results.cpu_s_by_file()))
    if options.write_times:
        merge_times(results.cpu_s_by_file())
    if has_deadline:
        results.print_left_out(times_s)
    results.print_summary()
    return 1 if results.failed or not (results.passed or results.skipped) else 0


if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit("Interrupted.")
