"""The lists that divide the tests among runs and processes stay true when files move."""

import re
from collections import Counter
from pathlib import Path

import pytest

from tests.selection import QUICK
from tools.lanes import LANES, PROMISES, STORED_DATA, changed_first, files_in, group_by_lane, split_required

ROOT = Path(__file__).parent.parent
RUNS = pytest.mark.parametrize("lanes", LANES.values(), ids=["quick", "long"])


@pytest.mark.parametrize("entry", QUICK)
def test_each_entry_of_the_quick_tests_exists(entry):
    path, _, name = entry.partition("[")[0].partition("::")
    sources = [(ROOT / file).read_text("utf-8") for file in files_in([path])]
    assert any(f"def {name}" in source for source in sources), "correct tests/selection.py"


@RUNS
def test_each_path_of_a_lane_holds_tests(lanes):
    stale = [path for paths in lanes.values() for path in paths if not files_in([path])]
    assert stale == [], "correct LANES in tools/lanes.py"


@RUNS
def test_each_file_is_run_by_exactly_one_group_in_either_order(lanes):
    by_lane = group_by_lane(lanes)
    for groups in (by_lane, changed_first(by_lane, ["market/portal/app.py"], "1234567")):
        runs = Counter(file for group in groups for file in group.files)
        assert runs == Counter(files_in(["tests", "examples"]))


@pytest.mark.parametrize(
    ("changed", "folder"),
    [
        ("market/holds/rule.py", "tests/market/holds"),
        ("market/portal/static/portal.css", "tests/market/portal"),
        ("tests/network/faults/network.py", "tests/network/faults"),
        ("deploy/prometheus/alerts.yml", "tests/deploy"),
    ],
)
def test_the_tests_of_a_changed_folder_follow_the_required_ones(changed, folder):
    groups = split_required(group_by_lane(LANES[True]), {}, "abc")
    *required, following = changed_first(groups, [changed], "1234567")[:4]
    assert [group.name for group in required] == ["rules", "interfaces", "release-abc"]
    assert {ROOT / file for file in following.files} == set((ROOT / folder).glob("test_*.py"))


def test_the_promises_and_the_cheap_files_are_required_and_no_test_is_lost_or_repeated():
    times_s = {"tests/test_cli.py": 0.5, "tests/test_tls.py": 60, STORED_DATA[0]: 0.5}
    times_s[min(files_in(["tests/conformance"]))] = 0.5  # that suite runs only as a whole
    groups = changed_first(split_required(group_by_lane(LANES[True]), times_s, "abc"), [], "1234567")
    required = {file for group in groups if group.is_required for file in group.files}
    assert required == {*PROMISES["rules"], *PROMISES["interfaces"], *STORED_DATA, "tests/test_cli.py"}
    runs = [(file, group.keyword) for group in groups for file in group.files]
    whole = [(file, "") for file in files_in(["tests", "examples"]) - set(STORED_DATA)]
    halves = [(file, keyword) for file in STORED_DATA for keyword in ("abc", "not abc")]
    assert sorted(runs) == sorted(whole + halves)


def test_each_lane_and_each_of_its_files_comes_first_with_some_commit():
    by_lane = group_by_lane(LANES[True])
    orders = [changed_first(by_lane, [], str(commit)) for commit in range(300)]
    assert {order[0].name for order in orders} == set(LANES[True])
    first_files = {group.files[0] for order in orders for group in order}
    assert first_files >= files_in(["tests/network/faults"])


def test_no_file_imports_from_a_test_file():
    """Importing a test file loads all that its tests need, and ties the two files together."""
    from_test_file = re.compile(r"^\s*from tests[\w.]*(\.test_\w+ import| import test_)", re.MULTILINE)
    importing = [file for file in (ROOT / "tests").rglob("*.py") if from_test_file.search(file.read_text())]
    assert importing == [], "move the shared helper into a support module"
