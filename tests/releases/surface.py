"""What a release offers to programs, as lists of facts, and which of them no longer hold.

    python -m tests.releases.surface OUT_FOLDER

records the checkout that it runs in, as `OUT_FOLDER/surface/*.txt`. A line is a subject and its facts:

    wattloom ledger blocks --from | at least 1 | default 1 | takes int

The next release keeps each subject and each fact, and may add more. Demands on the caller go the other way:
it may drop a `needs` or a `gives` and widen a limit, but add none. Any other change needs a line in the
changelog; see `surface_changelog`.
"""

import re
import sys
from collections.abc import Iterator
from functools import cache
from pathlib import Path

from tests.releases import surface_interfaces as interfaces
from tests.releases import surface_names as names
from tests.releases import surface_printed as printed
from tests.releases.surface_interfaces import Facts

HERE = Path(__file__).parent

LISTS = {
    "commands": interfaces.commands,
    "contracts": interfaces.contracts,
    "grpc": interfaces.grpc,
    "portal": interfaces.portal,
}
"""Lists that the code states itself. Python names are looked up, and printed JSON needs commands to run."""

SEPARATOR = " | "
LIMIT = re.compile(r"(?P<what>(\w+ )?at (?P<side>least|most)) (?P<number>\S+)")


def last_release() -> Path:
    """Return the folder of the only release that has lists."""
    [lists] = HERE.glob("*/surface")
    return lists.parent


def write(folder: Path, name: str, facts: Facts) -> None:
    (folder / "surface").mkdir(parents=True, exist_ok=True)
    lines = [SEPARATOR.join([subject, *sorted(facts[subject])]) + "\n" for subject in sorted(facts)]
    (folder / "surface" / f"{name}.txt").write_text("".join(lines), "utf-8")


def read(folder: Path, name: str) -> Facts:
    """Return a release's list; an empty one if the release had nothing of the kind."""
    path = folder / "surface" / f"{name}.txt"
    rows = [line.split(SEPARATOR) for line in path.read_text("utf-8").splitlines()] if path.exists() else []
    return {subject: set(facts) for subject, *facts in rows}


def breaks(old: Facts, new: Facts) -> Iterator[str]:
    """Yield a line for each subject on which a program of the old release would fail."""
    gone: tuple[str, ...] = ()
    for subject in sorted(old):
        if subject not in new:
            if not subject.startswith(gone):
                gone += tuple(subject + mark for mark in " .[<")
                yield f"{subject}: is gone"
        elif changes := list(_changes(old[subject], new[subject])):
            yield f"{subject}: {'; '.join(changes)}"


def _changes(old: set[str], new: set[str]) -> Iterator[str]:
    if "takes str" in new:  # on a command line, a number is a text too
        old = old - {"takes int"}
    yield from (f"lost `{fact}`" for fact in sorted(old - new) if not _is_demand(fact))
    was_any = not any(fact.startswith("gives ") for fact in old)  # no type was stated, or only null was seen
    for fact in sorted(new - old):
        if was_any and fact.startswith("gives "):
            continue
        if _is_demand(fact) and not any(_is_wider(fact, before) for before in old):
            yield f"now `{fact}`"


def _is_demand(fact: str) -> bool:
    return fact.startswith(("needs ", "gives ")) or LIMIT.fullmatch(fact) is not None


def _is_wider(fact: str, before: str) -> bool:
    new, old = LIMIT.fullmatch(fact), LIMIT.fullmatch(before)
    if new is None or old is None or new["what"] != old["what"]:
        return False
    change = float(new["number"]) - float(old["number"])
    return change <= 0 if new["side"] == "least" else change >= 0


def shown_routes(routes: Facts, manual: str) -> Facts:
    """Return the routes that the manual shows, with their JSON. The others serve only our own pages."""

    @cache
    def is_shown(method: str, path: str) -> bool:
        pattern = re.escape(path).replace(r"\*", r"[^/\s`]+")
        before = "`(GET )?" if method == "GET" else f"{method} "
        return path.startswith("/api/") or re.search(f"{before}{pattern}[`?]", manual) is not None

    return {subject: facts for subject, facts in routes.items() if is_shown(*subject.split()[:2])}


def record(folder: Path) -> None:
    """Write all lists of this checkout; none if one cannot be made."""
    found = {name: make() for name, make in LISTS.items()}
    found["portal"] = shown_routes(found["portal"], "\n".join(names.manual()))
    found["python"] = names.describe(names.public_names())
    found |= {f"printed-{name}": printed.shapes(name) for name in printed.SCENARIOS}
    for name, facts in found.items():
        write(folder, name, facts)
        print(f"{folder / 'surface' / name}.txt: {len(facts)} subjects")  # noqa: T201


if __name__ == "__main__":
    if len(sys.argv) != 2 or sys.argv[1].startswith("-"):
        sys.exit(__doc__)
    record(Path(sys.argv[1]))
