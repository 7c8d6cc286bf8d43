"""The lists that divide the tests among runs and processes stay true when files move."""

import re
from collections import Counter
from pathlib import Path

import pytest

from tests.selection import QUICK, SOAK
from tools.run_tests import LANES, left_out

ROOT = Path(__file__).parent.parent
RUNS = pytest.mark.parametrize("lanes", LANES.values(), ids=["quick", "long"])


def files_in(*paths):
    """Return the test files; a folder that was moved may still exist, for its `__pycache__`."""
    found = (ROOT / path for path in paths)
    return {file for each in found for file in ([each] if each.is_file() else each.rglob("test_*.py"))}


@pytest.mark.parametrize("entry", QUICK + SOAK)
def test_each_entry_of_the_quick_tests_and_the_soak_tests_exists(entry):
    path, _, name = entry.partition("[")[0].partition("::")
    sources = [file.read_text("utf-8") for file in files_in(path)]
    assert any(f"def {name}" in source for source in sources), "correct tests/selection.py or tests/soak.txt"


@RUNS
def test_each_path_of_a_lane_holds_tests(lanes):
    stale = [path for paths in lanes.values() for path in paths if not files_in(path)]
    assert stale == [], "correct LANES in tools/run_tests.py"


@RUNS
def test_each_file_is_run_by_exactly_one_lane(lanes):
    runs = Counter(
        file for lane in lanes for file in files_in(*lanes[lane]) - files_in(*left_out(lanes, lane))
    )
    assert {file: runs[file] for file in files_in("tests") if runs[file] != 1} == {}


def test_no_file_imports_from_a_test_file():
    """Importing a test file loads all that its tests need, and ties the two files together."""
    from_test_file = re.compile(r"^\s*from tests[\w.]*(\.test_\w+ import| import test_)", re.MULTILINE)
    importing = [file for file in (ROOT / "tests").rglob("*.py") if from_test_file.search(file.read_text())]
    assert importing == [], "move the shared helper into a support module"
