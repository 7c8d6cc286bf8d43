"""A solo ledger takes up new rules in one block, and never replaces a stored one."""

import time

import pytest

from chaincode.api.versions import NEWEST_RULES
from chaincode.governance.messages import CastVote, Propose, Upgrade
from chaincode.installed import RULES
from network.application.rules import RuleBook, WrongRules
from network.block_records import read_record, write_record
from network.replay import LedgerRejected
from network.solo.sequencer import SoloEngine, SteppedEngine
from network.solo.start import create_ledger, with_rules
from network.solo.verify import verify_ledger
from network.state.errors import StateCorrupt
from network.state.store import META
from tests.network.community import CHAIN_ID, Community
from tests.releases.shell import ask, attempt, run

COMMUNITY = Community()


@pytest.fixture
def folder(tmp_path):
    """A ledger under rules 1, with some blocks."""
    made = create_ledger(
        tmp_path / "l", chain_id=CHAIN_ID, organisations=[COMMUNITY.authority], rules_version=1
    )
    make_block(made)
    return made


def make_block(folder, *transactions):
    engine = SteppedEngine(folder)
    try:
        return engine.make_blocks(transactions, time_s=int(time.time()))[0]
    finally:
        engine.stop()


def test_one_command_takes_up_the_newest_rules_once_and_the_ledger_verifies_from_block_1(folder):
    before = ask(f"ledger status {folder.path}")
    assert before["rules"] == 1
    told = run(f"ledger upgrade {folder.path}")
    assert f"rules {NEWEST_RULES} judge the ledger from block {before['height'] + 1} on" in told
    assert ask(f"ledger upgrade {folder.path}")["changed"] is False
    make_block(folder)
    assert ask(f"ledger status {folder.path}")["rules"] == NEWEST_RULES
    assert verify_ledger(folder).height > before["height"] + 1
    with pytest.raises(WrongRules):
        SoloEngine(folder, rules=RuleBook({1: RULES[1]}))


def test_contracts_see_the_rules_version_of_their_own_block(folder):
    propose = Propose(action=Upgrade(plugins={"board": 1}, from_height=10**6))
    for _ in range(2):
        make_block(folder, COMMUNITY.sign("admin", "governance:propose", propose, role="consortium-admin"))
        run(f"ledger upgrade {folder.path}")
    seen, watched = [], {version: dict(own) for version, own in RULES.items()}
    for version, own in watched.items():
        own["governance"] = own["governance"].under(version)
        own["governance"].after(lambda ctx, *_: seen.append(ctx.rules_version))
    verify_ledger(folder, rules=RuleBook(watched))
    assert seen == [1, NEWEST_RULES]


def test_an_upgrade_that_the_members_have_planned_comes_first(folder):
    calls = (
        ("propose", Propose(action=Upgrade(plugins={"board": 1}, from_height=10**6))),
        ("vote", CastVote(number=1, approve=True)),
    )
    make_block(
        folder, *(COMMUNITY.sign("admin", f"governance:{f}", a, role="consortium-admin") for f, a in calls)
    )
    before = ask(f"ledger status {folder.path}")["height"]
    assert "once that plan has begun or is cancelled" in attempt(f"ledger upgrade {folder.path}").output
    assert ask(f"ledger status {folder.path}")["height"] == before


def test_a_header_that_names_rules_which_the_block_has_not_taken_up_is_found(folder):
    engine = SteppedEngine(folder)
    engine._tip = with_rules(engine._tip, NEWEST_RULES)
    engine.make_blocks([], time_s=int(time.time()))
    engine.stop()
    with pytest.raises(LedgerRejected):
        verify_ledger(folder)


def test_a_stored_block_is_never_replaced(folder):
    with folder.open_store() as store:
        with store.snapshot() as view:
            first, second = read_record(view, 1), read_record(view, 2)
        with pytest.raises(StateCorrupt, match="never replaced"), store.batch() as batch:
            write_record(batch, 1, second)
        with store.snapshot() as view:
            assert read_record(view, 1) == first != second


def test_a_store_with_blocks_whose_state_is_not_understood_is_refused_untouched(folder):
    with folder.open_store() as store, store.batch() as batch:
        batch.clear(META)
    before = (folder.data_path / "data.mdb").read_bytes()
    with pytest.raises(StateCorrupt, match="blocks are stored up to height"):
        SoloEngine(folder)
    assert (folder.data_path / "data.mdb").read_bytes() == before
