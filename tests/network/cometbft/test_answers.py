"""What the application answers to ABCI queries, over an application without an engine."""

import msgspec
import pytest

from chaincode.accounts.records import Party
from chaincode.api.execution import Status
from chaincode.auction.messages import ExposureRef
from network.abci import abci_pb2 as wire
from network.application.application import Application
from network.cometbft import answers
from network.cometbft.adapter import LedgerApplication
from network.cometbft.answers import answer_query
from network.state.buckets import state_path, verify_state_proof
from tests.network.application.bench import Bench
from tests.network.application.trials import Note, key
from tests.network.community import Community
from wattloom.errors import MachineFault

STRANGER = "ab" * 20


@pytest.fixture
def bench(tmp_path):
    it = Bench(tmp_path / "data", Community())
    yield it
    it.store.close()


def ask(bench, path, data=b"", height=0):
    return answer_query(bench.application, wire.RequestQuery(path=path, data=data, height=height, prove=True))


def store_path(contract, name):
    return f"/store/{state_path(contract, name)[0].decode()}/key"


def code_of(answer):
    assert answer.code
    return msgspec.json.decode(answer.value)["code"]


def test_a_value_comes_with_its_proof_up_to_the_root_of_the_height_before(bench):
    bench.block(bench.sign("ann", "trials:write", Note(name="a", text="old")))
    root = bench.application.info().app_hash
    bench.block(bench.sign("ann", "trials:write", Note(name="a", text="new")))
    name = key("a")
    answer = ask(bench, store_path("trials", name), name.encode())
    assert (answer.code, answer.height, answer.key) == (0, 1, name.encode())
    assert b"old" in answer.value
    verify_state_proof(answer.proof_ops.SerializeToString(), root, "trials", name, answer.value)


def test_an_absent_key_and_a_height_that_is_not_there_are_refused(bench):
    bench.block()
    path = store_path("accounts", "account/none")
    assert code_of(ask(bench, path, b"account/none")) == "PROOF_UNAVAILABLE"
    assert code_of(ask(bench, path, b"account/none", height=99)) == "PROOF_UNAVAILABLE"
    assert code_of(ask(bench, path, b"\xff\xfe")) == "PROOF_UNAVAILABLE"


def test_a_signed_query_is_answered_on_committed_state(bench):
    query = bench.sign("ann", "accounts:statement", Party(party_id=bench.community.party("ann")))
    answer = ask(bench, "/evaluate", query.raw)
    assert (answer.code, answer.height) == (0, 0)
    assert msgspec.json.decode(answer.value)["free_nano"] == 1_000


def test_a_query_by_a_stranger_is_refused_with_its_code(bench):
    query = bench.sign("ann", "accounts:statement", Party(party_id="x.y"), introduce=False)
    answer = ask(bench, "/evaluate", query.raw)
    assert code_of(answer) == answer.codespace == "UNKNOWN_CREATOR"
    assert answer.log


@pytest.mark.parametrize("path", ["", "/", "/store/x/key", "/store/accounts.0001/keys", "/p2p/filter/id/AB"])
def test_an_unknown_path_is_refused(bench, path):
    assert code_of(ask(bench, path)) == "UNKNOWN_QUERY"


def test_every_peer_may_connect_while_observers_are_open(bench):
    assert ask(bench, "/p2p/filter/addr/127.0.0.1:9").code == 0
    assert ask(bench, f"/p2p/filter/id/{STRANGER}").code == 0


def test_a_peer_that_is_not_listed_may_not_connect(bench, monkeypatch):
    monkeypatch.setattr(answers.Application, "admits_observer", lambda _, node_id: node_id != STRANGER)
    assert code_of(ask(bench, f"/p2p/filter/id/{STRANGER}")) == "PEER_NOT_ADMITTED"
    assert ask(bench, f"/p2p/filter/id/{'cd' * 20}").code == 0


def test_a_query_changes_nothing(bench):
    before = bench.application.info()
    written = ask(bench, "/evaluate", bench.sign("ann", "trials:write", Note(name="a")).raw)
    assert code_of(written) == "WRONG_KIND"
    bench.block()
    assert bench.application.info().app_hash == before.app_hash


@pytest.mark.parametrize("error", [ValueError("long"), MachineFault("the disk is gone"), RecursionError()])
def test_whatever_a_query_or_a_check_meets_is_an_answer_that_says_nothing_of_it(bench, monkeypatch, error):
    def fail(*_):
        raise error

    monkeypatch.setattr(Application, "evaluate", fail)
    monkeypatch.setattr(Application, "check", fail)
    node = LedgerApplication(bench.application, bench.store, None)
    for answer in (ask(bench, "/evaluate"), node.check_tx(wire.RequestCheckTx(tx=b""))):
        assert (answer.codespace, answer.code) == ("INTERNAL", Status.INTERNAL)


def test_names_of_the_greatest_length_can_be_asked_for(bench):
    longest = "m" * 64
    grid = bench.community.member("grid", "utility")
    wanted = ExposureRef(market_id=longest, slot_start_s=10**10 - 1, party_id=f"{longest}.{longest}")
    query = bench.sign("grid", "auction:read_exposure", wanted, signer=grid)
    assert code_of(ask(bench, "/evaluate", query.raw)) == "NOT_FOUND"


def test_a_proposal_also_holds_what_entered_the_mempool_after_the_engine_looked(bench):
    node = LedgerApplication(bench.application, bench.store, None)
    raws = [bench.sign("ann", "trials:write", Note(name=name)).raw for name in "ab"]
    for raw in [*raws, b"no transaction"]:
        node.check_tx(wire.RequestCheckTx(tx=raw))
    request = wire.RequestPrepareProposal(txs=raws[:1], max_tx_bytes=1 << 20, time={"seconds": bench.time_s})
    assert list(node.prepare_proposal(request).txs) == raws
