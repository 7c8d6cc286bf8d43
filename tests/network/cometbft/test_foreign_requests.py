"""Whatever peers and strangers send through the stock node, the application answers and goes on."""

import pytest
from hypothesis import strategies as st
from msgspec.structs import replace

from network.abci import abci_pb2 as wire
from network.abci.connection import Caller
from network.chain.encoding import Timestamp
from network.chain.genesis import Genesis, GenesisValidator
from network.cometbft.node_application import NodeApplication
from network.cometbft.snapshots import ChunkAnswer, OfferAnswer
from network.state.buckets import state_path
from tests.chaincode.foreign_calls import explore
from tests.network.application.bench import Bench
from tests.network.application.foreign_bytes import damaged, messages
from tests.network.application.trials import Note, key
from tests.network.cometbft.joining import Joiner, Offered, keeper, write_notes
from tests.network.community import CHAIN_ID, Community

FROM_OUTSIDE = [
    "check_tx",
    "query",
    "prepare_proposal",
    "process_proposal",
    "list_snapshots",
    "load_snapshot_chunk",
    "verify_vote_extension",
]
"""Calls whose fields strangers, peers or other validators fill; the rest is the node's own."""

COMMUNITY = Community()
GENESIS = Genesis(
    chain_id=CHAIN_ID, genesis_time=Timestamp(0, 0), validators=(GenesisValidator(bytes(32), 1),)
)
STORE = "/store/" + state_path("trials", key("a"))[0].decode() + "/key"
PATHS = [
    "",
    "/",
    "/evaluate",
    STORE,
    "/store/a.0000/key",
    "/p2p/filter/addr/é",
    "/p2p/filter/id/" + "ab" * 20,
]


@pytest.fixture(scope="module")
def bench(tmp_path_factory):
    made = Bench(tmp_path_factory.mktemp("state") / "data", COMMUNITY)
    write_notes(made, "a", "b")
    write_notes(made, "c")
    yield made
    made.store.close()


@pytest.fixture(scope="module")
def snapshots(bench, tmp_path_factory):
    return keeper(tmp_path_factory.mktemp("snapshots"), bench.store, bench.application)


@pytest.fixture(scope="module")
def offered(bench, snapshots):
    return Offered.by(snapshots, bench)


def ask(data, bench, snapshots):
    raw = bench.sign("ann", "trials:write", Note(name="x")).raw
    pieces = st.sampled_from([b"", b"\xff", raw, key("a").encode(), bytes(600)]) | damaged(st.just(raw))
    name = data.draw(st.sampled_from(FROM_OUTSIDE))
    kind = wire.Request.DESCRIPTOR.fields_by_name[name].message_type._concrete_class
    asked = data.draw(messages(kind, st.sampled_from(PATHS) | st.text(max_size=9), pieces))
    before = bench.application.info()
    node = NodeApplication(
        bench.application, bench.store, GENESIS, snapshots, keep_blocks=None, announce=lambda _: None
    )
    answer = Caller(node).call(wire.Request(**{name: asked}).SerializeToString())
    assert answer.WhichOneof("value") == name
    assert bench.application.info() == before


@pytest.mark.long
def test_every_request_from_outside_is_answered_and_changes_nothing(bench, snapshots):
    explore(lambda data: ask(data, bench, snapshots))


@pytest.fixture(scope="module")
def joiner(tmp_path_factory):
    made = Joiner(tmp_path_factory.mktemp("joiner"))
    yield made
    made.close()


TEXTS = st.sampled_from(["accounts", "ledger", "trials", "facts", "", "a\0b", "é", "x" * 600]) | st.text(
    max_size=5
)
ROWS = st.lists(st.tuples(TEXTS, TEXTS, st.binary(max_size=20)), max_size=4)


@st.composite
def forged(draw, offered):
    """Draw a snapshot whose hashes fit whatever it holds, or one that is damaged on its way."""
    chunks = draw(st.lists(ROWS, min_size=1, max_size=3))
    known = offered.info.head().contracts
    made = Offered.made_of(
        offered,
        draw(st.sampled_from([chunks, [sorted(set(rows)) for rows in chunks]])),
        contracts=draw(st.sampled_from([known, known[:1], ("nothing",)]) | st.lists(TEXTS).map(tuple)),
    )
    made.chunks = [draw(st.just(chunk) | damaged(st.just(chunk))) for chunk in made.chunks]
    changes = {
        name: draw(st.integers(0, 2**32 - 1)) for name in draw(st.sets(st.sampled_from(["height", "chunks"])))
    }
    made.info = replace(made.info, **changes)
    return made


def join_after_lies(data, joiner, offered):
    for false in data.draw(st.lists(forged(offered), max_size=3)):
        if joiner.offer(false) is OfferAnswer.ACCEPT:
            assert joiner.apply(false)[-1].answer is not ChunkAnswer.ACCEPT
    joiner.join(offered)


@pytest.mark.long
def test_no_snapshot_that_a_peer_makes_up_keeps_a_node_from_joining_by_a_true_one(joiner, offered):
    explore(lambda data: join_after_lies(data, joiner, offered))
