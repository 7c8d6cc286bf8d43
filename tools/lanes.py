"""Divide the tests into lanes, and choose their order for a run that may not reach them all."""

import hashlib
import re
import subprocess
from collections.abc import Collection, Iterable, Mapping, Sequence
from itertools import pairwise
from pathlib import Path, PurePosixPath
from typing import NamedTuple, TypeVar

ROOT = Path(__file__).parent.parent
T = TypeVar("T")

Lanes = Mapping[str, Sequence[str]]
LANES: dict[bool, Lanes] = {
    False: {
        "market": ("tests/market",),
        "billing": ("tests/market/billing", "tests/market/meter_files", "tests/market/office"),
        "contracts": ("tests/chaincode",),
        "others": ("tests", "examples"),
    },
    True: {
        "tutorials": ("tests/docs/test_tutorials.py",),
        "operator": ("tests/docs/test_operators_way.py",),
        "portal": ("tests/market/portal",),
        "service": ("tests/market/service",),
        "faults": ("tests/network/faults",),
        "at-home": ("tests/market/home_app", "tests/market/devices"),
        "billing": ("tests/market/billing", "tests/market/meter_files", "tests/market/office"),
        "releases": ("tests/releases",),
        "market": ("tests/market",),
        "engines": ("tests/conformance",),
        "ledgers": ("tests/network",),
        "loadtest": ("tests/loadtest",),
        "replay": ("tests/market/assessment", "tests/market/simulation/replay"),
        "pages": ("tests/docs",),
        "consortium": ("tests/network/consortium",),
        "operation": ("tests/deploy", "tests/market/backup"),
        "studies": ("tests/market/studies",),
        "purses": ("tests/market/holds", "tests/market/smart_meter"),
        "rules": ("tests/releases/test_rules.py",),
        "wheel": ("tests/distribution/test_wheel.py",),
        "others": ("tests", "examples"),
    },
}
"""Folders by lane, for the quick and the long run; a lane leaves out what stands in another lane.

Lanes start in this order. Those that last long or mostly wait come first, so that no core idles at the end.
"""

PROMISES: Lanes = {
    "rules": ("tests/releases/test_rules.py",),
    "interfaces": (
        "tests/releases/test_answers.py",
        "tests/releases/test_surface.py",
    ),
}
"""The files that every CI run checks for all releases."""

STORED_DATA = (
    "tests/releases/test_same_bills.py",
    "tests/releases/test_stored.py",
    "tests/releases/test_stored_markets.py",
)
"""The files that every CI run checks for the newest release."""

CHEAP_CPU_S = 3.0
"""Every CI run includes the files whose long tests were measured to take at most this CPU time."""

UNDIVIDED_LANE = "engines"
"""Its last tests look back on what all the others have done, so its cheap files stay with them."""

TURNS = 3
"""The optional tests are divided into this many turns, and each CI run includes the next one whole."""

CI_RUN_S = 54 * 60
"""The least time that a CI run takes, because it goes on with other tests after its turn."""

LONGEST_FILE_CPU_S = 500.0
"""A longer file would keep one core busy after the others have finished. Split such a file."""

UNMEASURED_CPU_S = 5.0
"""The time that is assumed for a file that was never measured. Most of these have only quick tests."""

RECENT_S = 4 * 3_600
"""A change is recent if it was committed this long before the newest commit, or later."""


class Group(NamedTuple):
    """The test files that one pytest process runs, in their order; `keyword` is for pytest's `-k`."""

    name: str
    files: list[str]
    keyword: str = ""
    is_required: bool = False
    is_in_turn: bool = False


def files_in(paths: Iterable[str]) -> set[str]:
    """Return the test files in some files and folders, relative to the repository's root."""
    files: set[Path] = set()
    for path in paths:
        place = ROOT / path
        files.update([place] if place.is_file() else place.rglob("test_*.py"))
    return {file.relative_to(ROOT).as_posix() for file in files}


def group_by_lane(lanes: Lanes) -> list[Group]:
    """Return one group for each lane, without the files within its folders that other lanes run."""
    groups = []
    for lane, folders in lanes.items():
        within = tuple(f"{folder}/" for folder in folders)
        others = [path for paths in lanes.values() for path in paths if path.startswith(within)]
        files = files_in(folders) - files_in(others)
        groups.append(Group(lane, sorted(files, key=lambda file: PurePosixPath(file).parts)))
    return groups


def split_required(groups: Sequence[Group], times_s: Mapping[str, float], release: str) -> list[Group]:
    """Give the tests that every CI run includes groups of their own. An unmeasured file is not cheap."""
    chosen = {file for group in groups for file in group.files}
    stored = [file for file in STORED_DATA if file in chosen]
    split = [
        Group(name, sorted(chosen.intersection(files)), is_required=True) for name, files in PROMISES.items()
    ]
    older = sorted(stored_releases() - {release})
    split.append(Group(f"release-{release}", stored, f"not ({' or '.join(older)})", is_required=True))
    split.extend(Group(f"release-{each}", stored, each) for each in older)
    of_promises = {file for group in split for file in group.files}
    for group in groups:
        if group.name == UNDIVIDED_LANE:
            split.append(group)
            continue
        files = [file for file in group.files if file not in of_promises]
        cheap = [file for file in files if file in times_s and times_s[file] <= CHEAP_CPU_S]
        split.append(Group(f"{group.name}-cheap", cheap, is_required=True))
        split.append(Group(group.name, [file for file in files if file not in cheap]))
    return [group for group in split if group.files]


def stored_releases() -> set[str]:
    """Return the commits of the releases whose data is in `tests/releases`."""
    return {archive.parent.name for archive in ROOT.glob("tests/releases/*/stored.tar.xz")}


def newest_stored_release() -> str:
    """Return the commit of the newest release whose data is in `tests/releases`."""
    from tests.releases.installations import RULES_OF_RELEASE  # needs the packages of the long tests

    return next(commit for commit in reversed(RULES_OF_RELEASE) if commit in stored_releases())


def cpu_s_of(group: Group, times_s: Mapping[str, float]) -> float:
    """Estimate a group's CPU time. A keyword selects one release's share of the files."""
    files_s = sum(times_s.get(file, UNMEASURED_CPU_S) for file in group.files)
    return files_s / len(stored_releases()) if group.keyword else files_s


def divide_into_turns(groups: Sequence[Group], times_s: Mapping[str, float]) -> list[list[Group]]:
    """Divide groups into turns of about equal CPU time. Each turn's longest group comes first."""
    pieces: list[Group] = []
    for group in groups:
        if group.keyword or group.name == UNDIVIDED_LANE:
            pieces.append(group)
        else:
            pieces.extend(group._replace(files=[file]) for file in group.files)

    def cost_s(group: Group) -> float:
        return cpu_s_of(group, times_s)

    turns: list[dict[str, Group]] = [{} for _ in range(TURNS)]
    turns_s = [0.0] * TURNS
    for piece in sorted(pieces, key=cost_s, reverse=True):
        shortest = turns_s.index(min(turns_s))
        turns_s[shortest] += cost_s(piece)
        group = turns[shortest].setdefault(piece.name, piece._replace(files=[]))
        group.files.extend(piece.files)
    return [sorted(turn.values(), key=cost_s, reverse=True) for turn in turns]


def order_for_deadline(
    groups: Sequence[Group], times_s: Mapping[str, float], changed_paths: Collection[str], run_number: int
) -> list[Group]:
    """Return the required groups, one turn, the tests of the changed folders, and then all others.

    Runs take the turns one after the other, whatever has changed. The run's number also decides with which
    lane the later parts begin, and with which file each of their lanes begins.
    """
    always = [group for group in groups if group.is_required]
    optional = [group for group in groups if not group.is_required]
    draw, turn_number = divmod(run_number, TURNS)
    turn = divide_into_turns(optional, times_s)[turn_number]
    in_turn = {(group.name, file) for group in turn for file in group.files}
    changed_folders = {folder_of_tests(path) for path in changed_paths}
    recent, others = [], []
    for name, files, keyword, *_ in optional:
        remaining = [file for file in files if (name, file) not in in_turn]
        near = [file for file in remaining if PurePosixPath(file).parent in changed_folders]
        far = [file for file in remaining if file not in near]
        if near:
            recent.append(Group(f"{name}-changed", _rotated(near, draw), keyword))
        if far:
            others.append(Group(name, _rotated(far, draw), keyword))
    first = [group._replace(name=f"{group.name}-turn", is_in_turn=True) for group in turn]
    return always + first + _rotated(recent, draw) + _rotated(others, draw)


def folder_of_tests(path: str) -> PurePosixPath:
    """Return the folder in `tests` that mirrors a file's folder, or else the nearest one above it."""
    folder = PurePosixPath(path).parent
    if folder.parts[:1] not in (("tests",), ("examples",)):
        folder = "tests" / folder
    while folder.parts and not any((ROOT / folder).glob("test_*.py")):
        folder = folder.parent
    return folder


def recent_changes() -> set[str]:
    """Return the files of the recent commits, and those with uncommitted changes."""
    newest_s = int(_git("log", "-1", "--format=%ct") or 0)
    committed = _git("log", f"--max-age={max(0, newest_s - RECENT_S)}", "--format=", "--name-only")
    return {*committed.split(), *_git("diff", "HEAD", "--name-only").split()}


def count_submissions(commit_times_s: Iterable[int]) -> int:
    """Return how many submissions a linear history has, by its pauses that are long enough for a CI run.

    Git records no submissions, and CI keeps nothing between its runs. But work goes on only after the run.
    """
    times_s = sorted(commit_times_s)
    return sum(later_s - earlier_s >= CI_RUN_S for earlier_s, later_s in pairwise(times_s))


def commit_times_s() -> list[int]:
    """Return the times of all commits; none outside a git clone."""
    return [int(time_s) for time_s in _git("log", "--format=%ct").split()]


def only_searches(groups: Sequence[Group]) -> list[Group]:
    """Return the groups with only those files that have a random search."""
    searching = re.compile(r"\b(hypothesis|searches|explore)\b")
    reduced = []
    for group in groups:
        files = [file for file in group.files if searching.search((ROOT / file).read_text("utf-8"))]
        if files:
            reduced.append(group._replace(files=files))
    return reduced


def checked_out_version() -> str:
    """Return the commit and a hash of any uncommitted changes, or an empty string outside a git clone."""
    commit = _git("rev-parse", "--short=12", "HEAD")
    changes = _git("diff", "HEAD")
    return f"{commit}-{hashlib.sha256(changes.encode()).hexdigest()[:8]}" if changes else commit


def _rotated(items: list[T], draw: int) -> list[T]:
    start = draw % max(1, len(items))
    return items[start:] + items[:start]


def _git(*arguments: str) -> str:
    """Return what git prints, or an empty string if git or the history is missing."""
    try:
        done = subprocess.run(["git", *arguments], cwd=ROOT, capture_output=True, check=True)  # noqa: S607
    except (FileNotFoundError, subprocess.CalledProcessError):
        return ""
    return done.stdout.decode(errors="replace").strip()
