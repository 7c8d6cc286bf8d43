"""What a solo ledger has planned for a later height still happens on its network, after as many blocks."""

import pytest

from chaincode.api import plugin_timers
from chaincode.api.execution import LEDGER
from chaincode.api.plugin_share import RESTING_BLOCKS
from chaincode.api.records import decode
from chaincode.api.state import Overlay
from chaincode.genesis import GenesisEntry, GenesisState
from chaincode.governance import keys
from chaincode.governance.messages import CastVote, Proposal, Propose, Upgrade
from chaincode.governance.records import Rules, Software, address_of
from network.application.application import Application
from network.application.execution import DecidedBlock
from network.consortium.from_solo import network_from_solo, read_solo
from network.consortium.layout import NetworkFolder
from network.consortium.new_heights import TIMER_TURNS, converted
from network.solo.sequencer import SteppedEngine
from network.solo.start import create_ledger
from network.state.store import Store
from tests.network.community import CHAIN_ID, Community
from tests.network.consortium.shell import run

UPGRADE_HEIGHT, PROPOSED_HEIGHT = 30, 500


def stopped_ledger(path, height, community=None):
    """Return a ledger with an upgrade that has passed and one that is proposed, stopped at a height."""
    community = community or Community()
    ledger = create_ledger(path, chain_id=CHAIN_ID, organisations=[community.authority], rules_version=7)
    calls = [
        ("declare_software", Software(versions=[7, 8])),
        ("propose", Propose(action=Upgrade(version=8, from_height=UPGRADE_HEIGHT))),
        ("propose", Propose(action=Upgrade(version=8, from_height=PROPOSED_HEIGHT))),
        ("vote", CastVote(number=1, approve=True)),
    ]
    signed = [
        community.sign("admin", f"governance:{name}", call, role="consortium-admin") for name, call in calls
    ]
    now_s = ledger.genesis().genesis_time.seconds
    engine = SteppedEngine(ledger)
    engine.make_blocks(signed, time_s=now_s)
    while engine.latest()[0] < height:
        engine.make_blocks([], time_s=now_s)
    engine.stop()
    return ledger


@pytest.mark.parametrize(("height", "begins_at"), [(18, 12), (UPGRADE_HEIGHT - 2, 3)])
def test_a_voted_upgrade_keeps_its_remaining_notice(tmp_path, height, begins_at):
    done = run("from-solo", stopped_ledger(tmp_path / "ledger", height).path, tmp_path / "network")
    assert f"begins at the network's block {begins_at};" in done.stderr
    genesis = NetworkFolder(tmp_path / "network").genesis()
    signers = [address_of(each.public_key) for each in genesis.validators]
    now_s = genesis.genesis_time.seconds
    with Store(tmp_path / "store") as store:
        application = Application(store)
        with store.batch() as batch:
            state = decode(genesis.app_state, GenesisState)
            application.init_chain(chain_id=CHAIN_ID, time_s=now_s, app_state=state, batch=batch)
        for block in range(1, begins_at):
            assert application.next_rules().version == 7
            application.finalize(DecidedBlock(block, now_s, bytes(32), [], signers=signers * (block > 1)))
            with store.batch() as batch:
                application.commit(batch)
        assert application.next_rules() == Rules(version=8, from_height=begins_at)


def test_the_move_names_an_administrator_who_needs_the_earlier_key(tmp_path):
    community = Community()
    solo = read_solo(stopped_ledger(tmp_path / "ledger", 18, community))
    told = []
    network = network_from_solo(solo, tmp_path / "net", authorities=[community.authority], tell=told.append)
    assert told[-1].endswith(f"client.pem to {network.admin_path(community.authority.organisation)}")


def test_an_open_proposal_is_converted_and_a_closed_one_stays(tmp_path):
    solo = read_solo(stopped_ledger(tmp_path / "ledger", 18))
    rows = {entry.key: entry.value for entry in solo.entries}
    executed, proposed = (decode(rows[keys.proposal(number)], Proposal) for number in (1, 2))
    assert executed.action.from_height == UPGRADE_HEIGHT
    assert proposed.action.from_height == PROPOSED_HEIGHT - 18


def test_the_timers_of_a_plug_in_rest_only_for_the_blocks_that_were_left():
    state = Overlay(None)
    plugin_timers.save_turns(state, plugin_timers.Turns(plugins=("alarms",), height=9_000))
    entry = GenesisEntry(contract=LEDGER, key=TIMER_TURNS, value=state.get(LEDGER, TIMER_TURNS))
    turns = decode(converted(entry, 9_001).value, plugin_timers.Turns)
    resting = [height for height in range(1, 100) if turns.must_rest("alarms", height)]
    assert resting == list(range(1, RESTING_BLOCKS))
