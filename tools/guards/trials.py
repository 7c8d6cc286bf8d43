"""A pytest plug-in that runs tests without one guard at a time, in forks of the process that collected them.

A first run learns in which tests each guard takes effect, that is, refuses a call or changes a value. Its
removal cannot change any other test, so only those run again, the cheapest first, until one fails.
"""

import hashlib
import multiprocessing
import resource
import signal
import time
from collections import defaultdict
from collections.abc import Generator, Iterator, Mapping, Sequence
from contextlib import suppress
from multiprocessing.connection import Connection
from pathlib import Path

import hypothesis
import msgspec
import pytest

from tools.guards.switches import Guard, Switches

MAX_MEMORY_BYTES = 8 * 2**30


class Result(msgspec.Struct):
    """What is known about one test. `fails_without` has the guards that were tried, by their keys."""

    passed: bool
    cpu_s: float = 0.0
    effective: set[str] = set()
    fails_without: dict[str, bool] = {}
    digest: str = ""


class Trials:
    """Tries guards, and stores the results by test in a file.

    Parameters
    ----------
    guards_by_tests : the guards that each folder or file of tests is responsible for
    resume : keep the stored results of a test, unless its file or the guards' files have changed
    """

    def __init__(
        self, guards_by_tests: Mapping[str, Sequence[Guard]], switches: Switches, file: Path, *, resume: bool
    ) -> None:
        self.noticed: set[str] = set()
        self.effective: set[str] = set()
        self._guards_by_tests = guards_by_tests
        self._switches = switches
        self._file = file
        self._results: dict[str, Result] = {}
        if resume and file.exists():
            self._results = msgspec.json.decode(file.read_bytes(), type=dict[str, Result])
        self._pass_alone: set[str] = set()
        self._effective_in_fixture = defaultdict[str, set[str]](set)
        self._has_failed = False

    @pytest.hookimpl(tryfirst=True)
    def pytest_collection(self) -> None:
        """Give random tests the same examples in every run, and do not let them shrink a failure."""
        phases = [hypothesis.Phase.explicit, hypothesis.Phase.generate]
        settings = hypothesis.settings(derandomize=True, database=None, phases=phases)
        hypothesis.settings.register_profile("guards", settings)
        hypothesis.settings.load_profile("guards")

    @pytest.hookimpl(wrapper=True)
    def pytest_fixture_setup(self, fixturedef: pytest.FixtureDef) -> Generator[None, object, object]:
        """Remember the guards that take effect in a shared fixture, which count for all of its tests."""
        try:
            return (yield)
        finally:
            if fixturedef.scope != "function":
                self._effective_in_fixture[fixturedef.argname] |= self._switches.effective

    @pytest.hookimpl(tryfirst=True)
    def pytest_report_teststatus(self, report: pytest.TestReport) -> tuple[str, str, str]:
        """Note a failure, and print nothing."""
        self._has_failed |= report.failed
        return "", "", ""

    def pytest_runtestloop(self, session: pytest.Session) -> bool:
        """Try all guards, in place of pytest's own run."""
        if session.testsfailed:
            pytest.exit("the tests cannot be collected", returncode=2)
        for path, guards in self._guards_by_tests.items():
            tests = [test for test in session.items if test.path.is_relative_to(Path(path).resolve())]
            print(f"{path}: {len(guards)} guards, {len(tests)} tests", flush=True)
            self._learn(tests, guards)
            tests.sort(key=lambda test: self._results[test.nodeid].cpu_s)
            for guard in guards:
                self._try(guard.key, tests)
        return True

    def _learn(self, tests: Sequence[pytest.Item], guards: Sequence[Guard]) -> None:
        sources = b"".join(Path(file).read_bytes() for file in sorted({guard.file for guard in guards}))
        files = {test.path for test in tests}
        digests = {file: hashlib.sha256(sources + file.read_bytes()).hexdigest() for file in files}
        stored = {name: result.digest for name, result in self._results.items()}
        unknown = [test for test in tests if stored.get(test.nodeid) != digests[test.path]]
        for test, result in self._run(unknown):
            if not result.passed:
                pytest.exit(f"{test.nodeid} fails although no guard is removed", returncode=2)
            result.digest = digests[test.path]
            self._results[test.nodeid] = result
        self._save()

    def _try(self, key: str, tests: Sequence[pytest.Item]) -> None:
        reaching = [test for test in tests if key in self._results[test.nodeid].effective]
        if reaching:
            self.effective.add(key)
        if any(self._results[test.nodeid].fails_without.get(key) for test in reaching):
            self.noticed.add(key)
            return
        untried = [test for test in reaching if key not in self._results[test.nodeid].fails_without]
        for test, result in self._run(untried, removed=key):
            if not result.passed:
                self._require_pass_alone(test)
                self.noticed.add(key)
            self._results[test.nodeid].fails_without[key] = not result.passed
        if untried:
            self._save()

    def _require_pass_alone(self, test: pytest.Item) -> None:
        """Stop if a test depends on those before it, because it would seem to notice every guard."""
        if test.nodeid not in self._pass_alone and not all(result.passed for _, result in self._run([test])):
            pytest.exit(f"{test.nodeid} fails when it runs alone", returncode=2)
        self._pass_alone.add(test.nodeid)

    def _save(self) -> None:
        self._file.parent.mkdir(exist_ok=True)
        unfinished = self._file.with_suffix(".new")
        unfinished.write_bytes(msgspec.json.encode(self._results))
        unfinished.replace(self._file)

    def _run(
        self, tests: Sequence[pytest.Item], removed: str | None = None
    ) -> Iterator[tuple[pytest.Item, Result]]:
        """Run tests in a new process until one fails. A test that ends the process has failed."""
        if not tests:
            return
        context = multiprocessing.get_context("fork")
        reader, writer = context.Pipe(duplex=False)
        child = context.Process(target=self._run_in_child, args=(tests, removed, writer))
        child.start()
        writer.close()
        try:
            for test in tests:
                result = Result(passed=False)
                with suppress(EOFError):
                    result = reader.recv()
                yield test, result
                if not result.passed:
                    break
        finally:
            reader.close()
            child.kill()
            child.join()

    def _run_in_child(self, tests: Sequence[pytest.Item], removed: str | None, writer: Connection) -> None:
        self._switches.removed = removed
        if removed:
            # Without its guard, a loop may never end, or a list may grow without limit.
            expected_s = sum(self._results[test.nodeid].cpu_s for test in tests)
            signal.setitimer(signal.ITIMER_PROF, 20 + 5 * expected_s)
            with suppress(ValueError):  # macOS has no such limit
                resource.setrlimit(resource.RLIMIT_DATA, (MAX_MEMORY_BYTES, MAX_MEMORY_BYTES))
        for test, following in zip(tests, [*tests[1:], None], strict=True):
            self._switches.effective = set()
            began_s = time.process_time()
            test.ihook.pytest_runtest_protocol(item=test, nextitem=following)
            shared = [self._effective_in_fixture[name] for name in test.fixturenames]
            effective = self._switches.effective.union(*shared)
            writer.send(Result(not self._has_failed, time.process_time() - began_s, effective))
            if self._has_failed:
                return
