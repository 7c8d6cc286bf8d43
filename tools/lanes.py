"""Divide the tests into lanes, and choose their order for a run that may not reach them all."""

import hashlib
import subprocess
from collections.abc import Collection, Iterable, Mapping, Sequence
from pathlib import Path, PurePosixPath
from typing import NamedTuple, TypeVar

ROOT = Path(__file__).parent.parent
T = TypeVar("T")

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
        "rules": ("tests/releases/test_rules.py",),
        "wheel": ("tests/test_wheel.py",),
        "others": ("tests", "examples"),
    },
}
"""Folders by lane, for the quick and the long run; a lane leaves out what stands in another lane.

Lanes start in this order. Those that last long or mostly wait come first, so that no core idles at the end.
"""

ALWAYS_RUN = "rules"
"""The lane that a deadline never cuts short."""

RECENT_S = 4 * 3_600
"""A change is recent if it was committed this long before the newest commit, or later."""


class Group(NamedTuple):
    """The test files that one pytest process runs, in their order."""

    name: str
    files: list[str]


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


def changed_first(groups: Sequence[Group], changed_paths: Collection[str], commit: str) -> list[Group]:
    """Return the lane that always runs, then the tests of the changed folders, and then all others.

    The commit decides with which lane each part begins, and with which file each lane begins. Successive
    commits therefore leave out different tests.
    """
    turn = int(hashlib.sha256(commit.encode()).hexdigest(), 16)
    changed_folders = {folder_of_tests(path) for path in changed_paths}
    always = [group for group in groups if group.name == ALWAYS_RUN]
    recent, others = [], []
    for name, files in groups:
        if name == ALWAYS_RUN:
            continue
        near = [file for file in files if PurePosixPath(file).parent in changed_folders]
        far = [file for file in files if file not in near]
        if near:
            recent.append(Group(f"{name}-changed", _rotated(near, turn)))
        if far:
            others.append(Group(name, _rotated(far, turn)))
    return always + _rotated(recent, turn) + _rotated(others, turn)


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


def checked_out_version() -> str:
    """Return the commit and a hash of any uncommitted changes, or an empty string outside a git clone."""
    commit = _git("rev-parse", "--short=12", "HEAD")
    changes = _git("diff", "HEAD")
    return f"{commit}-{hashlib.sha256(changes.encode()).hexdigest()[:8]}" if changes else commit


def _rotated(items: list[T], turn: int) -> list[T]:
    start = turn % max(1, len(items))
    return items[start:] + items[:start]


def _git(*arguments: str) -> str:
    """Return what git prints, or an empty string if git or the history is missing."""
    try:
        done = subprocess.run(["git", *arguments], cwd=ROOT, capture_output=True, check=True)  # noqa: S607
    except (FileNotFoundError, subprocess.CalledProcessError):
        return ""
    return done.stdout.decode(errors="replace").strip()
