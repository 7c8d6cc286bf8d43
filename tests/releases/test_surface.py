"""What the last release's manual shows still works, unless the changelog names it with the upgrade step."""

import re
from functools import cache

import pytest

from chaincode.api.versions import NEWEST_RULES
from market.portal.today import page as today
from tests.releases import surface, surface_names, surface_printed
from tests.releases.surface import LISTS, breaks, last_release, read
from tests.releases.surface_changelog import advice, unnamed, unreleased

QUICK = ("files", "ledger")

NOT_RUN = {
    "wattloom history --json": "needs a plug-in; the stored part `private` has the page that it prints",
    "wattloom home check --json": "needs devices",
    "wattloom market approvals --json": "needs a request under four eyes",
    "wattloom market charters --json": "needs two utilities on one ledger",
    "wattloom market held-readings --json": "needs readings that are too high for their connection",
    "wattloom market late-corrections --json": "needs new readings of a day that the ledger has closed",
    "wattloom market meters --json": "needs an enrolled meter",
    "wattloom market recertify --json": "needs a network whose members have replaced a CA",
    "wattloom market remove-root-key --json": "needs a running network",
    "wattloom network apply --json": "needs the invitation of a running network",
    "wattloom market utilities --json": "needs two utilities on one ledger",
}
"""Commands that print JSON and are in no scenario."""

EMPTY_LISTS = {
    "wattloom market replay --json $.losers[]: is gone",
    "wattloom network status --json $.unheard[]: is gone",
}
"""Lists that the scenario may leave empty: no home loses, and all validators are heard."""

FOLLOW_NEWEST_RULES = {
    "chaincode.api:Block",
    "chaincode.registry.membership:admit",
    "chaincode.testing:MemoryLedger",
    "network.solo.start:create_ledger",
}
"""Their default is the newest rules, as that of a new ledger."""


@cache
def today_has(name):
    if name.startswith("printed-"):
        return surface_printed.shapes(name.removeprefix("printed-"))
    return LISTS[name]()


def found_breaks(name):
    old = read(last_release(), name)
    if name == "python":
        for each in old.keys() & FOLLOW_NEWEST_RULES:
            old[each] = {
                re.sub(r"(?<=rules_version has default )\d+", str(NEWEST_RULES), f) for f in old[each]
            }
        return set(breaks(old, surface_names.describe(each for each in old if "." not in each.split(":")[1])))
    return set(breaks(old, today_has(name))) if old else set()


def require_promise(name):
    offered = today_has(name if name in LISTS else "commands")
    missing = unnamed(found_breaks(name) - EMPTY_LISTS, name, offered, unreleased())
    if missing:
        pytest.fail(advice(missing), pytrace=False)


@pytest.mark.parametrize("name", [*LISTS, "python"])
def test_what_the_last_release_offered_is_still_offered_or_in_the_changelog(name):
    assert read(last_release(), name)
    require_promise(name)


@pytest.mark.parametrize(
    "scenario",
    [
        pytest.param(name, marks=() if name in QUICK else pytest.mark.long)
        for name in surface_printed.SCENARIOS
    ],
)
def test_printed_json_keeps_its_shape_or_is_in_the_changelog(scenario, request):
    if scenario in ("network", "founding"):
        request.getfixturevalue("engine_program")
    require_promise(f"printed-{scenario}")


def test_each_command_that_printed_json_has_its_shape_recorded():
    release = last_release()
    kept = read(release, "commands").keys() & today_has("commands").keys()
    flags = {each for each in kept if each.endswith((" --json", " --figures"))}
    lines = [line for name in surface_printed.SCENARIOS for line in read(release, f"printed-{name}")]
    unrecorded = {flag for flag in flags if not any(line.startswith(flag) for line in lines)}
    assert unrecorded == flags & NOT_RUN.keys()


def test_each_public_name_of_today_can_be_imported():
    names = surface_names.public_names()
    assert {"network.client:connect", "chaincode.accounts.records:Transfer"} <= names
    assert names <= set(surface_names.describe(names))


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
    old = read(last_release(), "portal")
    assert "GET /today.json: is gone" in set(breaks(old, LISTS["portal"]()))


def test_a_python_name_that_is_taken_away_is_a_break(monkeypatch):
    before = found_breaks("python")  # this also imports all modules
    monkeypatch.delattr("network.client.connect")
    assert found_breaks("python") - before == {"network.client:connect: is gone"}


def test_only_routes_that_the_manual_shows_are_recorded():
    shown = ["GET /bills/*.pdf", "GET /day.json", "GET /day.json $.wh", "POST /api/v1/homes", "POST /car"]
    routes = {subject: set() for subject in [*shown, "GET /day", "POST /day.json"]}
    manual = "Read `GET /bills/NUMBER.pdf` or `/day.json?period=week`, and send `POST /car`."
    assert list(surface.shown_routes(routes, manual)) == shown


OFFERED = {each: set() for each in ("wattloom shop", "wattloom shop list", "wattloom shop list --json")}
OFFERED["message shop.v1.Till"] = set()


@pytest.mark.parametrize(
    ("kind", "subject", "needed", "too_little"),
    [
        ("commands", "wattloom shop sell", "`wattloom shop sell`", "`wattloom shop list`"),
        ("commands", "wattloom shop list --all", "`--all` of `wattloom shop list`", "`shop list`\n`--all`"),
        ("commands", "wattloom shop list argument 1", "`wattloom shop list`", "wattloom shop list"),
        ("printed-a", "wattloom shop sell --json $", "`wattloom shop sell`", "`--json`"),
        ("printed-a", "wattloom farm sow --json $", "`wattloom farm`", "`sow`"),
        ("printed-a", "wattloom shop list --json $[].wh", "`wh` of `wattloom shop list`", "`shop list`"),
        ("portal", "GET /bills/*.pdf", "`/bills/*.pdf`", "`/bills`"),
        ("portal", "GET /day.json $.slots[].wh", "`wh` of `/day.json`", "`/day.json`"),
        ("contracts", "shop:sell argument.wh", "`wh` of `shop:sell`", "`shop:sell`"),
        ("grpc", "message shop.v1.Till", "`Till`", "`shop.v1`"),
        ("grpc", "rpc farm.v1.Farm.Sow", "`farm.v1`", "`Sow`"),
        ("python", "shop.till:Till.open", "`open` of `Till`", "`shop.till.Till`"),
    ],
)
def test_a_break_needs_the_line_that_the_failure_proposes(kind, subject, needed, too_little):
    found = [f"{subject}: is gone"]
    proposal = advice(unnamed(found, kind, OFFERED, too_little))
    assert f"\n- {needed} is gone or has changed." in proposal
    assert unnamed(found, kind, OFFERED, proposal) == {}


def test_one_line_may_name_several_commands_and_routes_in_the_manuals_words():
    line = "- `shop sell` and `buy` are gone, and so is `GET /bills/NUMBER.pdf`."
    assert unnamed(["wattloom shop buy: is gone"], "commands", OFFERED, line) == {}
    assert unnamed(["GET /bills/*.pdf: is gone"], "portal", OFFERED, line) == {}
