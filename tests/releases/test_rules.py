"""Released rules never change: what each release executed comes to the same bytes today."""

import json

import pytest
from msgspec.structs import replace

from chaincode.installed import RULES
from network.application.rules import RuleBook
from network.solo.folder import LedgerFolder
from network.solo.verify import verify_ledger
from tests.releases import vectors
from tests.releases.shell import RELEASES, unpack

ONLY_IN_CALLS = {version: {"metering:drop_offer", "transactive:enter_joint"} for version in (4, 5, 6, 7, 8)}
ONLY_IN_CALLS[9] = ONLY_IN_CALLS[8] | {"existence:open_early_epoch", "metering:reopen_period"}
ONLY_IN_LEDGERS = {
    4: {"accounts:book_debt_statement", "registry:record_log_head"},
    5: {"accounts:book_debt_statement", "registry:record_log_head", "governance:declare_packages"},
    6: {
        "accounts:book_debt_statement",
        "registry:record_log_head",
        "governance:declare_packages",
        "governance:declare_reader",
        "governance:withdraw_reader",
    },
}
ONLY_IN_LEDGERS[7] = ONLY_IN_LEDGERS[8] = ONLY_IN_LEDGERS[6]
ONLY_IN_LEDGERS[9] = ONLY_IN_LEDGERS[6] | {"registry:publish_servers"}
"""By version of the rules, the functions that succeed in only one of the two kinds of record."""


@pytest.fixture(scope="module", params=RELEASES)
def stored(request, tmp_path_factory):
    folder = tmp_path_factory.mktemp("rules")
    return unpack(f"{request.param}/stored.tar.xz", folder, "rules", "dropped", "joint") / "rules"


@pytest.fixture(scope="module")
def released(stored):
    return json.loads((stored / "rules.json").read_text())


def reachable(released):
    """Return the transactions and timers that a ledger which began under a release's rules can call."""
    of_rules_1 = {"metering:reconcile"}  # only they set this timer; the record of 861bf0a has it
    return released["functions"].keys() - (of_rules_1 if released["version"] > 1 else set())


def test_stored_ledgers_verify_and_call_every_transaction_and_timer(stored, released):
    version, called = released["version"], set()
    watched = {name: contract.under(version) for name, contract in RULES[version].items()}
    for contract in watched.values():
        contract.after(lambda ctx, function, _: called.add(f"{ctx.contract}:{function}"))
    archiving = stored.parent.glob("dropped/town/ledger")  # from rules 2 on
    clocked = stored.glob("clock")  # from rules 3 on
    joint = stored.parent.glob("joint/ledger")  # from rules 4 on
    for path in (stored / "conformance", stored / "seats", *archiving, *clocked, *joint):
        verify_ledger(LedgerFolder(path), rules=RuleBook({**RULES, version: watched}))
    of_rules_2 = {"escrow:refund"}  # rules 3 set another timer in its place; their recorded calls have it
    of_plugins = {"accounts:expire_deposit"}  # only a plug-in sets this timer; the recorded calls have it
    expected = reachable(released) - of_plugins - ONLY_IN_CALLS.get(version, set())
    assert called == expected - (of_rules_2 if version > 2 else set())


def test_stored_calls_have_the_same_results_events_and_writes(stored, released):
    calls = vectors.read(stored / "vectors.msgpack")
    changed = [
        f"{each.function} in {each.test}: ended {each.ends}, and now {found[0]} with other bytes"
        for each in calls
        if (found := vectors.outcome_of(each, released["version"])) != (each.ends, each.digest)
    ]
    assert changed == []
    expected = reachable(released) - ONLY_IN_LEDGERS.get(released["version"], set())
    assert {each.function for each in calls if each.ends == "OK"} == expected


def test_released_rules_take_neither_more_nor_less(released):
    """A wider bound changes no stored block, and yet validators of two releases would disagree."""
    assert vectors.arguments_of(released["version"]) == released["functions"]


def test_released_rules_refuse_the_arguments_of_rules_5_like_any_unreadable_one(stored, released):
    if released["version"] >= 5:
        pytest.skip("these rules know the arguments")
    calls = {each.function: each for each in vectors.read(stored / "vectors.msgpack") if each.ends == "OK"}
    meter = json.loads(calls["registry:enrol_meters"].arguments)["meters"][0]
    chain = meter.pop("chain")

    def outcome(function, argument):
        call = replace(calls[function], arguments=json.dumps(argument).encode())
        return vectors.outcome_of(call, released["version"])

    for function, argument in (
        ("governance:propose", {"action": {"type": "remove_manufacturer", "manufacturer": "acme"}}),
        ("governance:propose", {"action": {"type": "set_plugin_budget", "steps": 10**5, "call_depth": 50}}),
        ("registry:enrol_meters", {"meters": [meter]}),
        ("registry:enrol_meters", {"meters": [meter | {"certificates": chain}]}),
    ):
        assert outcome(function, argument) == outcome(function, {"unknown": 1})
