"""A program written against a release keeps working: all that the release offered is still there."""

import re
from functools import cache
from pathlib import Path

import pytest
import yaml

from chaincode.api.versions import NEWEST_RULES
from market.portal.today import page as today
from tests.releases import surface, surface_names, surface_printed
from tests.releases.surface import LISTS, RELEASES, breaks, read
from tests.releases.surface_interfaces import ROOT
from wattloom.moved import MOVED_COMMANDS, MOVED_FUNCTIONS

pytestmark = pytest.mark.filterwarnings("ignore:.* has moved to :DeprecationWarning")

QUICK = ("files", "ledger")

NOT_RUN = {
    "wattloom bill collect --json": "needs a billed day; tests/market/billing reads it with `bill received`",
    "wattloom history --json": "needs a plug-in; the stored part `private` has the page that it prints",
    "wattloom home check --json": "needs devices",
    "wattloom market approvals --json": "needs a request under four eyes",
    "wattloom market charters --json": "needs two utilities on one ledger",
    "wattloom market late-corrections --json": "needs new readings of a day that the ledger has closed",
    "wattloom market meters --json": "needs an enrolled meter",
    "wattloom market recertify --json": "needs a network whose members have replaced a CA",
    "wattloom market remove-root-key --json": "needs a running network",
    "wattloom network apply --json": "needs the invitation of a running network",
    "wattloom market utilities --json": "needs two utilities on one ledger",
    "wattloom simulate linking --figures": "is the old name of `simulate linkability`, which is recorded",
}
"""Commands that print JSON and are in no scenario."""

EMPTY_LISTS = {"wattloom market replay --json $.losers[]: is gone"}
"""Lists that are still printed, but whose items the scenario does not produce: here no home loses."""

FOLLOW_NEWEST_RULES = {
    "chaincode.api:Block",
    "chaincode.registry.membership:admit",
    "chaincode.testing:MemoryLedger",
}
"""Their default is the newest rules, as that of a new ledger."""

NEW_NAMES = set()
"""Python names that were made public on purpose since the last release."""


@cache
def today_has(name):
    if name.startswith("printed-"):
        return surface_printed.shapes(name.removeprefix("printed-"))
    return LISTS[name]()


def found_breaks(release, name):
    old = read(release, name)
    if name == "python":
        for each in old.keys() & FOLLOW_NEWEST_RULES:
            old[each] = {
                re.sub(r"(?<=rules_version has default )\d+", str(NEWEST_RULES), f) for f in old[each]
            }
        return set(breaks(old, surface_names.describe(each for each in old if "." not in each.split(":")[1])))
    return set(breaks(with_new_names(old), today_has(name))) if old else set()


def with_new_names(old):
    """Return facts under the names that the tables forward them to; `test_aliases` shows that they do."""
    found = {}
    for subject, facts in old.items():
        for was, now in MOVED_COMMANDS.items():
            place, _, word = f"wattloom {was}".rpartition(" ")
            if f"{subject} ".startswith(f"{place} "):
                renamed = {f"needs {word}": f"needs {now}", f"takes {word}": f"takes {now}"}
                facts = {renamed.get(fact, fact) for fact in facts}
        function, space, rest = subject.partition(" ")
        found[MOVED_FUNCTIONS.get(function, function) + space + rest] = facts
    return found


def exceptions(release):
    """Return what of a release is known not to work: groups of a reason, a successor and lists of breaks."""
    path = release / "surface" / "exceptions.yaml"
    return yaml.safe_load(path.read_text("utf-8")) if path.exists() else []


def require_promise(release, name):
    known = {line for group in exceptions(release) for line in group.get(name, ())}
    found = found_breaks(release, name) - EMPTY_LISTS
    assert not found - known, "\n".join([f"programs of {release.name} would fail:", *sorted(found - known)])
    assert not known - found, "\n".join(["take these out of exceptions.yaml:", *sorted(known - found)])


@pytest.mark.parametrize("name", [*LISTS, "python"])
@pytest.mark.parametrize("release", RELEASES, ids=lambda release: release.name)
def test_all_that_a_release_offered_is_still_offered(release, name):
    require_promise(release, name)


@pytest.mark.parametrize(
    "scenario",
    [
        pytest.param(name, marks=() if name in QUICK else pytest.mark.long)
        for name in surface_printed.SCENARIOS
    ],
)
def test_printed_json_keeps_the_shape_of_each_release(scenario, request):
    if scenario in ("network", "founding"):
        request.getfixturevalue("engine_program")
    for release in RELEASES:
        require_promise(release, f"printed-{scenario}")


@pytest.mark.parametrize(
    "release", [each for each in RELEASES if each.name != "a6a5cb2"], ids=lambda release: release.name
)
def test_each_command_that_printed_json_has_its_shape_recorded(release):
    flags = {each for each in read(release, "commands") if each.endswith((" --json", " --figures"))}
    lines = [line for name in surface_printed.SCENARIOS for line in read(release, f"printed-{name}")]
    unrecorded = {flag for flag in flags if not any(line.startswith(flag) for line in lines)}
    assert unrecorded == flags & NOT_RUN.keys()


def test_only_a6a5cb2_has_exceptions_and_the_manual_gives_each():
    assert [release.name for release in RELEASES if exceptions(release)] == ["a6a5cb2"]
    page = (ROOT / "docs/releases/0.1.0.md").read_text("utf-8")
    for group in exceptions(Path(__file__).parent / "a6a5cb2"):
        assert f"| {group['what']} | {group['why']} | {group['successor']} |" in page


def test_each_public_name_of_today_can_be_imported():
    names = surface_names.public_names()
    assert {"network.client:connect", "chaincode.accounts.records:Transfer"} <= names
    assert names <= set(surface_names.describe(names))


def test_no_name_becomes_public_by_accident():
    released = {each for release in RELEASES for each in read(release, "python")}
    released = {each for each in released if "." not in each.split(":")[1]}
    things = {id(surface_names.find(each)) for each in surface_names.describe(released).keys() & released}
    new = {each for each in surface_names.public_names() if id(surface_names.find(each)) not in things}
    records = {each for each in new if each.startswith("chaincode.")}  # new functions bring theirs
    assert new - records == NEW_NAMES, "a name in the manual or in an `__all__` is promised for ever"


def test_lists_are_read_as_they_were_written(tmp_path):
    for name in LISTS:
        surface.write(tmp_path, name, today_has(name))
        assert read(tmp_path, name) == today_has(name)


@pytest.mark.parametrize(
    ("old", "new", "told"),
    [
        ({"default 1"}, {"default 1", "repeats"}, None),
        ({"default 1"}, {"default 2"}, "lost `default 1`"),
        ({"takes int"}, {"takes str"}, None),
        ({"takes str"}, {"takes int"}, "lost `takes str`"),
        ({"needs a"}, set(), None),
        (set(), {"needs a"}, "now `needs a`"),
        ({"gives integer"}, {"gives integer", "gives null"}, "now `gives null`"),
        ({"at least 1", "at most 9"}, {"at least 0", "at most 10"}, None),
        ({"at least 1"}, {"at least 2"}, "now `at least 2`"),
        ({"at most 9"}, {"at most 8"}, "now `at most 8`"),
        ({"at most 9"}, {"at most 9", "length at most 10"}, "now `length at most 10`"),
    ],
)
def test_additions_and_wider_limits_are_no_breaks(old, new, told):
    assert list(breaks({"x": old}, {"x": new, "y": {"needs b"}})) == ([f"x: {told}"] if told else [])


def test_what_is_gone_is_named_once_with_all_below_it():
    old = {"a $": set(), "a $.b": set(), "a $.b.c": set(), "a $.b[]": set(), "a $.bc": set()}
    assert list(breaks(old, {"a $": set()})) == ["a $.b: is gone", "a $.bc: is gone"]


def test_a_route_that_is_taken_away_is_a_break(monkeypatch):
    monkeypatch.setattr(today.bp, "deferred_functions", [])
    old = read(Path(__file__).parent / "861bf0a", "portal")
    assert "GET /today: is gone" in set(breaks(old, LISTS["portal"]()))


def test_a_python_name_that_is_taken_away_is_a_break(monkeypatch):
    assert not found_breaks(Path(__file__).parent / "861bf0a", "python")  # and all modules are imported
    monkeypatch.delattr("network.client.connect")
    assert found_breaks(Path(__file__).parent / "861bf0a", "python") == {"network.client:connect: is gone"}
