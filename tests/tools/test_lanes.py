"""The lists that divide the tests among runs and processes stay true when files move."""

import re
from collections import Counter
from pathlib import Path

import pytest

from tests.support.selection import QUICK
from tools.cpu_times import load_times
from tools.lanes import (
    CI_RUN_S,
    LANES,
    LONGEST_FILE_CPU_S,
    PROMISES,
    STORED_DATA,
    count_submissions,
    cpu_s_of,
    divide_into_turns,
    files_in,
    group_by_lane,
    only_searches,
    order_for_deadline,
    split_required,
    stored_releases,
)

ROOT = Path(__file__).parents[2]
RUNS = pytest.mark.parametrize("lanes", LANES.values(), ids=["quick", "long"])


@pytest.mark.parametrize("entry", QUICK)
def test_each_entry_of_the_quick_tests_exists(entry):
    path, _, name = entry.partition("[")[0].partition("::")
    sources = [(ROOT / file).read_text("utf-8") for file in files_in([path])]
    assert any(f"def {name}" in source for source in sources), "correct tests/support/selection.py"


@RUNS
def test_each_path_of_a_lane_holds_tests(lanes):
    stale = [path for paths in lanes.values() for path in paths if not files_in([path])]
    assert stale == [], "correct LANES in tools/lanes.py"


@RUNS
def test_each_file_is_run_by_exactly_one_group_in_either_order(lanes):
    by_lane = group_by_lane(lanes)
    for groups in (by_lane, order_for_deadline(by_lane, {}, ["market/portal/app.py"], 7)):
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
def test_the_tests_of_a_changed_folder_follow_the_required_ones_and_the_turn(changed, folder):
    groups = split_required(group_by_lane(LANES[True]), {}, "abc")
    order = order_for_deadline(groups, {}, [changed], 7)
    required = [group for group in order if group.is_required]
    turn = [group for group in order if group.name.endswith("-turn")]
    assert [group.name for group in required] == ["rules", "interfaces", "release-abc"]
    assert order[: len(required) + len(turn)] == required + turn
    following = order[len(required) + len(turn)]
    in_turn = {ROOT / file for group in turn for file in group.files}
    assert {ROOT / file for file in following.files} == set((ROOT / folder).glob("test_*.py")) - in_turn


def test_the_promises_and_the_cheap_files_are_required_and_no_test_is_lost_or_repeated():
    times_s = {"tests/wattloom/test_cli.py": 0.5, "tests/wattloom/test_tls.py": 60, STORED_DATA[0]: 0.5}
    times_s[min(files_in(["tests/conformance"]))] = 0.5  # that suite runs only as a whole
    newest, *older = sorted(stored_releases())
    groups = split_required(group_by_lane(LANES[True]), times_s, newest)
    groups = order_for_deadline(groups, times_s, [], 7)
    required = {file for group in groups if group.is_required for file in group.files}
    assert required == {
        *PROMISES["rules"],
        *PROMISES["interfaces"],
        *STORED_DATA,
        "tests/wattloom/test_cli.py",
    }
    runs = [(file, group.keyword) for group in groups for file in group.files]
    whole = [(file, "") for file in files_in(["tests", "examples"]) - set(STORED_DATA)]
    keywords = [*older, f"not ({' or '.join(older)})"]
    by_release = [(file, keyword) for file in STORED_DATA for keyword in keywords]
    assert sorted(runs) == sorted(whole + by_release)


@pytest.fixture(scope="module")
def groups_of_ci():
    return split_required(group_by_lane(LANES[True]), load_times(), "abc")


@pytest.mark.parametrize("first_run", [0, 1, 2, 100])
def test_every_long_test_is_required_or_in_the_turn_of_one_of_three_runs_in_a_row(groups_of_ci, first_run):
    times_s = load_times()
    changed = ["market/portal/app.py", "market/service/run.py", "tests/network/faults/network.py"]
    reached = set()
    for run_number in range(first_run, first_run + 3):
        for group in order_for_deadline(groups_of_ci, times_s, changed, run_number):
            if group.is_required or group.is_in_turn:
                reached.update((file, group.keyword) for file in group.files)
    assert reached == {(file, group.keyword) for group in groups_of_ci for file in group.files}


def test_a_submission_counts_once_however_many_commits_it_has():
    times_s = [0]
    for number, commits in enumerate([1, 3, 40, 6], start=1):
        first_s = times_s[-1] + CI_RUN_S
        times_s += [first_s + 600 * commit for commit in range(commits)]
        assert count_submissions(reversed(times_s)) == number


def test_the_full_searches_include_those_with_seeds_and_those_by_hypothesis():
    files = {file for group in only_searches(group_by_lane(LANES[True])) for file in group.files}
    assert {"tests/chaincode/test_greed.py", "tests/chaincode/accounts/test_debts.py"} <= files
    assert "tests/chaincode/test_foreign_calls.py" in files
    assert "tests/docs/test_tutorials.py" not in files


def test_the_turns_take_equally_long_and_fit_into_a_run(groups_of_ci):
    times_s = load_times()
    turns = divide_into_turns([group for group in groups_of_ci if not group.is_required], times_s)
    turns_s = [sum(cpu_s_of(group, times_s) for group in turn) for turn in turns]
    assert max(turns_s) - min(turns_s) < 60
    assert max(turns_s) < 2 * 40 * 60, "a turn has 40 minutes on two cores, so make tests cheaper"
    with_conformance = [group for turn in turns for group in turn if group.name == "engines"]
    assert [set(group.files) for group in with_conformance] == [files_in(["tests/conformance"])]


def test_no_file_is_too_long_for_its_turn():
    too_long = {file for file, cpu_s in load_times().items() if cpu_s > LONGEST_FILE_CPU_S}
    assert too_long <= set(STORED_DATA), "split the file; only those of stored data run release by release"


def test_no_file_imports_from_a_test_file():
    """Importing a test file loads all that its tests need, and ties the two files together."""
    from_test_file = re.compile(r"^\s*from tests[\w.]*(\.test_\w+ import| import test_)", re.MULTILINE)
    importing = [file for file in (ROOT / "tests").rglob("*.py") if from_test_file.search(file.read_text())]
    assert importing == [], "move the shared helper into a support module"
