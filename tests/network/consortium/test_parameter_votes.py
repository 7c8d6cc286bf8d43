"""The commands propose only what the user has written, and show each old and new value."""

import json
from contextlib import contextmanager

import pytest
from typer.testing import CliRunner

from chaincode.governance.messages import Parameters, Propose, SetParameters
from chaincode.governance.records import ConsensusLimits, MarketRules, Observers
from identity.tls import TlsIdentity
from network.chain.genesis import ConsensusParams
from network.consortium import parameter_votes
from network.gateway import GatewayThread
from network.solo.start import create_ledger
from tests.network.community import CHAIN_ID, Community, running
from wattloom.cli import app


class Operator:
    def __init__(self, path):
        self.path = path

    def run(self, command, function, argument):
        words = [command, f"governance:{function}", json.dumps(argument), "--json"]
        done = CliRunner().invoke(app, [*words, "--town", str(self.path), "--as", "admin"])
        assert done.exit_code == 0, done.output
        return done

    def propose(self, **groups):
        return self.run("submit", "propose", {"action": {"type": "set_parameters", **groups}})

    def vote(self, number):
        return self.run("submit", "vote", {"number": number, "approve": True})

    def market(self):
        return json.loads(self.run("query", "read_parameters", {}).stdout)["market"]


@contextmanager
def operator_of(path, rules_version):
    community = Community()
    folder = create_ledger(
        path / "ledger", chain_id=CHAIN_ID, organisations=[community.authority], rules_version=rules_version
    )
    community.member("admin", "consortium-admin").save(path / "keys" / "admin")
    with running(folder) as engine, GatewayThread(engine, tls=TlsIdentity.load(folder.tls_path)) as gateway:
        (path / "market.toml").write_text(f'[ledger]\naddress = "{gateway.address}"\n')
        yield Operator(path)


@pytest.mark.parametrize("rules_version", [7, 8])
def test_a_vote_on_the_gate_keeps_the_price_and_shows_both_values(tmp_path, rules_version):
    with operator_of(tmp_path, rules_version) as operator:
        operator.propose(market={"exchange_nano_per_wh": 90_000})
        operator.vote(1)
        proposed = operator.propose(market={"gate_closure_s": 3_600})
        listed = operator.run("query", "list_proposals", {})
        voted = operator.vote(2)
        market = operator.market()
    assert (market["exchange_nano_per_wh"], market["gate_closure_s"]) == (90_000, 3_600)
    for done in (proposed, listed, voted):
        assert "proposal 2 sets gate_closure: 0 -> 1 h\n" in done.stderr


def test_under_earlier_rules_the_voters_learn_what_another_proposal_would_undo(tmp_path):
    with operator_of(tmp_path, 7) as operator:
        operator.propose(market={"exchange_nano_per_wh": 90_000})
        proposed = operator.propose(market={"gate_closure_s": 60})
        operator.vote(1)
        voted = operator.vote(2)
    assert "proposal 1 is open too, and sets market" in proposed.stderr
    assert "exchange: 9 cents per kWh -> 6 cents per kWh" in voted.stderr


def test_the_voter_learns_that_a_proposal_has_passed_but_failed(tmp_path):
    upgrade = {"action": {"type": "upgrade", "version": 8, "from_height": 1_000}}
    with operator_of(tmp_path, 7) as operator:
        operator.run("submit", "propose", upgrade)
        operator.run("submit", "propose", upgrade)
        executed = operator.vote(1)
        failed = operator.vote(2)
    assert "could not" not in executed.stderr
    assert "proposal 2 has passed, but could not be carried out: UPGRADE_PLANNED" in failed.stderr
    assert json.loads(failed.stdout)["status"] == "failed"


class Unvoted:
    """A ledger on which nobody has voted for the engine's limits."""

    rules_version = 8

    def describe(self):
        return self

    def evaluate(self, *_):
        return Parameters(consensus=None, market=MarketRules(), observers=Observers())


def test_the_block_size_of_the_genesis_survives_a_vote_on_evidence():
    written = {"type": "set_parameters", "consensus": {"evidence_max_age_s": 3_600}}
    wish = Propose(action=SetParameters(consensus=ConsensusLimits(evidence_max_age_s=3_600)))
    genesis = ConsensusParams(block_max_bytes=8 << 20, evidence_max_bytes=1 << 18)
    argument = parameter_votes.prepare_proposal(Unvoted(), wish, written, genesis)
    assert argument["action"]["consensus"] == {"block_max_bytes": 8 << 20, "evidence_max_age_s": 3_600}
