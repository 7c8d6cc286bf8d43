"""The test runner counts every kind of failure, and a plain `pytest` selects the tests of `make test`."""

import subprocess
import sys
import time
from pathlib import Path

import pytest

from tools.cpu_times import format_times, load_times, merge_times, parse_times
from tools.lanes import Group
from tools.run_tests import GRACE_S, MARKS, run_groups

ROOT = Path(__file__).parents[2]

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
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path))

    def run(source, *, before="", keyword="", is_required=False, **options):
        (tmp_path / "pytest.ini").touch()
        (tmp_path / "test_it.py").write_text(source)
        (tmp_path / "then").mkdir(exist_ok=True)
        (tmp_path / "then" / "test_then.py").write_text(before)
        (tmp_path / "test_of_another_group.py").write_text("def test_foreign(): assert False")
        group = Group(
            "only",
            [str(tmp_path / "then" / "test_then.py"), str(tmp_path / "test_it.py")],
            keyword,
            is_required,
        )
        return run_groups([group], [], tmp_path, **options)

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


@pytest.mark.parametrize("fails", [False, True])
def test_a_group_has_its_own_temporary_folder_which_is_kept_after_a_failure(run, tmp_path, fails):
    note = tmp_path / "note"
    source = f"def test_writes(tmp_path): open({str(note)!r}, 'w').write(str(tmp_path)); assert not {fails}"
    run(source)
    folder = Path(note.read_text())
    assert folder.parent.parent == tmp_path.resolve()
    assert folder.parent.exists() == fails


def test_no_test_starts_after_the_deadline_and_the_rest_is_counted(run, capsys):
    deadline_s = time.time() + 3_600
    uses_up_the_time = (
        "from tests.support import live_results\n"
        f"def test_slow(): live_results.real_time = lambda: {deadline_s}"
    )
    results = run(MIXED, before=uses_up_the_time, deadline_s=deadline_s)
    assert results.passed == {"then/test_then.py::test_slow"}
    assert results.failed == {}
    results.print_left_out({"test_it.py": 90, "then/test_then.py": 600})
    assert capsys.readouterr().out.endswith(
        "left out for lack of time: 1.5 CPU minutes in 1 measured files (5 of 6 tests)\n"
    )


def test_a_test_that_sets_the_clock_forward_does_not_end_its_group(run):
    deadline_s = time.time() + 3_600
    travels = f"def test_travels(monkeypatch): monkeypatch.setattr('time.time', lambda: {deadline_s + 1})"
    results = run("def test_next(): pass", before=travels, deadline_s=deadline_s)
    assert results.passed == {"then/test_then.py::test_travels", "test_it.py::test_next"}


def test_the_tests_of_a_group_that_never_starts_are_counted(run, capsys):
    run(MIXED, deadline_s=time.time() - 1).print_left_out({})
    assert capsys.readouterr().out.endswith(
        "an unknown time in 1 files that were never measured (5 of 5 tests)\n"
    )


def test_required_tests_start_after_the_deadline_and_fail_the_run_if_they_are_cut_short(run):
    uses_up_the_time = (
        "from tests.support import live_results\ndef test_slow(): live_results.real_time = lambda: 1e12"
    )
    results = run(MIXED, before=uses_up_the_time, is_required=True, deadline_s=time.time() - 1)
    assert results.passed == {"then/test_then.py::test_slow"}
    assert list(results.failed) == ["the group only"]
    results = run(MIXED, is_required=True, deadline_s=time.time() - GRACE_S)
    assert list(results.failed) == ["the group only"]


@pytest.mark.parametrize(
    "second", ["test_b(): assert False", "test_b(): pytest.skip('no')", "test_omitted(): pass"]
)
def test_only_a_file_whose_long_tests_have_all_passed_gets_a_time(run, second):
    source = f"import pytest\npytestmark = pytest.mark.long\ndef test_a(): pass\ndef {second}"
    results = run(source, before="def test_a(): pass\ndef test_b(): pass", keyword="not omitted")
    for test in results.selected:
        results.cpu_s_by_test[test] = 1.25
    assert results.cpu_s_by_file() == {"then/test_then.py": 2.5}


def test_printed_times_are_merged_into_the_table(tmp_path):
    table = tmp_path / "times.txt"
    table.write_text(
        "1.0 tests/wattloom/test_cli.py\n2.0 tests/wattloom/test_tls.py\n3.0 tests/test_removed.py\n"
    )
    measured_s = {
        "tests/wattloom/test_tls.py": 120.5,
        "tests/tools/test_run_tests.py": 0.0,
        "tests/docs/test_pages.py": 4.0,
    }
    merge_times(parse_times(f"== long\n12:00 {format_times(measured_s)}\n3 passed"), table)
    assert load_times(table) == {"tests/wattloom/test_cli.py": 1.0, **measured_s}


def test_a_resumed_run_repeats_only_the_interrupted_test_and_keeps_earlier_failures(run):
    source = "def test_a(): {}\ndef test_b(): {}\ndef test_c(): {}\ndef test_d(): pass"
    run(source.format("pass", "assert False", "raise KeyboardInterrupt"))
    results = run(source.format("assert False", "pass", "pass"), resumes=True)
    assert results.passed == {"test_it.py::test_a", "test_it.py::test_c", "test_it.py::test_d"}
    assert list(results.failed) == ["test_it.py::test_b"]


@pytest.mark.parametrize(
    ("conftest", "order"),
    [("", "bca"), ("def pytest_collection_modifyitems(items): pass", "abc")],
    ids=["any-order", "own-order"],
)
@pytest.mark.usefixtures("run")
def test_a_group_begins_with_its_first_file_unless_the_folder_orders_its_tests(tmp_path, conftest, order):
    (tmp_path / "pytest.ini").touch()
    (tmp_path / "conftest.py").write_text(conftest)
    files = [tmp_path / f"test_{letter}.py" for letter in "bca"]
    for file in files:
        file.write_text("def test_it(): pass")
    results = run_groups([Group("only", list(map(str, files)))], [], tmp_path)
    assert list(results.cpu_s_by_test) == [f"test_{letter}.py::test_it" for letter in order]


def test_a_plain_pytest_selects_the_quick_tests():
    def collect(*arguments):
        command = [sys.executable, "-m", "pytest", "--collect-only", "-qq", *arguments]
        return subprocess.check_output(command, cwd=ROOT, text=True)

    others = ["--ignore=tests/chaincode", "--ignore=tests/identity", "--ignore=tests/market"]
    plain = collect(*others)
    assert "tests/loadtest/test_locust.py: 1\n" in plain
    assert plain == collect("-m", MARKS[False], *others)
