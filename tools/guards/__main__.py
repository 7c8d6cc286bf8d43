"""Remove each guard in turn, and list those whose removal fails no test of their own package.

Run it from the root of the repository. It exits with 1 if such a guard is not in the list of exceptions.
"""

import argparse
import subprocess
import sys
import tempfile
import tomllib
from collections import defaultdict
from collections.abc import Mapping, Sequence
from pathlib import Path

import pytest

from tools.guards.switches import Guard, Switches, install
from tools.guards.trials import Trials

EXCEPTIONS = Path("tools/guards/exceptions.toml")
RESULTS = Path("build/guards.json")

DEFAULT_PATHS = (
    "chaincode/accounts",
    "chaincode/auction",
    "chaincode/escrow",
    "chaincode/metering",
    "market/billing/bank",
    "market/billing/bills",
    "market/billing/invoicing",
    "market/corrections/amounts",
    "market/devices/guard.py",
)

OWN_TESTS = {
    "market/corrections/amounts": "tests/market/billing/invoicing",
    "market/devices/guard.py": "tests/market/devices/test_guard.py",
}
"""Files and folders that are not checked against the whole folder in `tests` that mirrors their own."""


def parse_arguments() -> argparse.Namespace:
    """Read the command line, and put the chosen source files into `files`."""
    parser = argparse.ArgumentParser(prog="python -m tools.guards", description=__doc__)
    parser.add_argument(
        "paths",
        nargs="*",
        metavar="PATH",
        help="source files or folders (default: the code that moves money)",
    )
    parser.add_argument("--since", metavar="COMMIT", help="only the files that differ from this commit")
    parser.add_argument("--tests", metavar="PATH", help="the tests to run (default: each file's own folder)")
    parser.add_argument("--resume", action="store_true", help="keep the results of unchanged files")
    arguments = parser.parse_args()

    files = set()
    for name in arguments.paths or DEFAULT_PATHS:
        path = Path(name).resolve()
        if not path.is_relative_to(Path.cwd()) or not (
            path.is_dir() or (path.is_file() and path.suffix == ".py")
        ):
            parser.error(f"{name} is no Python file or folder in the current folder")
        found = path.rglob("*.py") if path.is_dir() else [path]
        files.update(file.relative_to(Path.cwd()).as_posix() for file in found)
    if arguments.since:
        try:
            files &= changed_files(arguments.since)
        except (OSError, subprocess.CalledProcessError):
            parser.error(f"git cannot compare the files with {arguments.since}")
    arguments.files = sorted(files)
    return arguments


def changed_files(commit: str) -> set[str]:
    """Return the files that differ from a commit, including those that git does not track yet."""
    commands = (
        ["git", "diff", "--name-only", commit, "--"],
        ["git", "ls-files", "--others", "--exclude-standard"],
    )
    return {file for command in commands for file in subprocess.check_output(command, text=True).splitlines()}


def tests_of(file: str) -> str:
    """Return the tests that must notice when a guard of a source file is removed."""
    folder = Path(file).parent.as_posix()
    return OWN_TESTS.get(file) or OWN_TESTS.get(folder) or Path("tests", folder).as_posix()


def load_exceptions(files: Sequence[str]) -> set[str]:
    """Return the keys of the guards in some files that no input can need."""
    tables = tomllib.loads(EXCEPTIONS.read_text("utf-8")) if EXCEPTIONS.exists() else {}
    return {Guard(file, 0, name).key for file in files for name in tables.get(file, {})}


def report(guards_by_tests: Mapping[str, Sequence[Guard]], trials: Trials, exceptions: set[str]) -> bool:
    """Print the guards that need a test, and the counts. Return whether nothing is left to do."""
    missed = {
        guard for guards in guards_by_tests.values() for guard in guards if guard.key not in trials.noticed
    }
    untested = sorted(guard for guard in missed if guard.key not in exceptions)
    for guard in untested:
        finding = (
            "no test fails without it" if guard.key in trials.effective else "it takes effect in no test"
        )
        print(f"{guard.file}:{guard.line}: {finding}\n    {guard.name}")
    outdated = sorted(exceptions - {guard.key for guard in missed})
    for key in outdated:
        print(f"{EXCEPTIONS}: remove this entry, because the guard is gone or has a test\n    {key}")

    print(f"\n{'guards':>7} {'noticed':>8} {'exceptions':>11} {'untested':>9}  tests")
    for tests, guards in guards_by_tests.items():
        noticed = sum(guard.key in trials.noticed for guard in guards)
        left = sum(guard in untested for guard in guards)
        print(f"{len(guards):7} {noticed:8} {len(guards) - noticed - left:11} {left:9}  {tests}")
    return not untested and not outdated


def main() -> int:
    """Run the command, and return its exit status."""
    arguments = parse_arguments()
    exceptions = load_exceptions(arguments.files)
    switches = Switches()
    guards_by_tests = defaultdict(list)
    for guard in install(arguments.files, switches):
        guards_by_tests[arguments.tests or tests_of(guard.file)].append(guard)
    if not guards_by_tests:
        print("These files have no guards.")
        return 0

    trials = Trials(guards_by_tests, switches, RESULTS, resume=arguments.resume)
    with tempfile.TemporaryDirectory() as folder:
        options = ["-qq", "--tb=no", "--assert=plain", "-m", "not soak", f"--basetemp={folder}/tests"]
        status = pytest.main([*options, *guards_by_tests], plugins=[trials])
    if status != pytest.ExitCode.OK:
        print(
            "Not all guards were tried. --tests chooses other tests, and --resume continues.", file=sys.stderr
        )
        return 2
    return 0 if report(guards_by_tests, trials, exceptions) else 1


if __name__ == "__main__":
    sys.exit(main())
