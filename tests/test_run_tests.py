"""The test runner counts every kind of failure, and a plain `pytest` selects the tests of `make test`."""

import subprocess
import sys
from pathlib import Path

import pytest

from tools.run_tests import MARKS, run_lanes

ROOT = Path(__file__).parent.parent

MIXED = """
import pytest

@pytest.fixture
def broken_teardown():
    yield
    raise OSError("cannot clean up")

def test_passes(): pass
def test_fails(): assert 1 + 1 == 3
def test_teardown(broken_teardown): pass
def test_skips(): pytest.skip("no server")
def test_skips_silently(): pytest.skip()
"""


@pytest.fixture
def run(tmp_path, monkeypatch):
    monkeypatch.chdir(ROOT)
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")

    def run(source):
        (tmp_path / "pytest.ini").touch()
        (tmp_path / "test_it.py").write_text(source)
        return run_lanes({"only": [str(tmp_path / "test_it.py")]}, tmp_path)

    return run


def test_failures_are_printed_with_their_tracebacks_before_one_summary(run, capsys):
    results = run(MIXED)
    assert "def test_fails(): assert 1 + 1 == 3" in capsys.readouterr().out
    results.print_summary()
    assert capsys.readouterr().out.splitlines() == [
        "skipped (1): no server",
        "failed: test_it.py::test_fails: assert (1 + 1) == 3",
        "failed: test_it.py::test_teardown: OSError: cannot clean up",
        "failed: test_it.py::test_skips_silently: It was skipped without a reason.",
        "1 passed, 3 failed, 1 skipped",
    ]


@pytest.mark.parametrize("source", ["import no_such_module", "import os\ndef test_dies(): os._exit(1)"])
def test_a_failed_import_or_a_crash_is_a_failure(run, source):
    assert len(run(source).failed) == 1


def test_a_plain_pytest_selects_the_quick_tests():
    def collect(*arguments):
        command = [sys.executable, "-m", "pytest", "--collect-only", "-qq", *arguments]
        return subprocess.check_output(command, cwd=ROOT, text=True)

    others = ["--ignore=tests/chaincode", "--ignore=tests/identity", "--ignore=tests/market"]
    plain = collect(*others)
    assert "tests/loadtest/test_locust.py: 1\n" in plain
    assert plain == collect("-m", MARKS[False], *others)
