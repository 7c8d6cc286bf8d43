"""No bytes stop an application or part it from another: typed refusals alone come out, and both agree."""

import pytest
from hypothesis import strategies as st

from chaincode.api.errors import ChaincodeError
from chaincode.api.execution import Status
from chaincode.installed import CONTRACTS
from network.cometbft.answers import block_response
from tests.chaincode.foreign_calls import Writer, explore
from tests.network.application.bench import Bench
from tests.network.application.foreign_bytes import damaged, transactions
from tests.network.community import Community

COMMUNITY = Community()
FUNCTIONS = {
    f"{contract.name}:{name}": function
    for contract in CONTRACTS.values()
    for name, function in contract.functions.items()
}
PARTIES = ["hills.ann", "hills.bob"]
WRITER = Writer({"party_id": PARTIES, "payee": PARTIES, "organisation": ["hills"]})


@st.composite
def calls(draw):
    """Draw a role, a function that it may call, and arguments."""
    name = draw(st.sampled_from(sorted(FUNCTIONS)))
    function = FUNCTIONS[name]
    return draw(st.sampled_from(function.roles or ("",))), name, draw(WRITER.arguments(function))


@pytest.fixture(scope="module")
def pair(tmp_path_factory):
    """Two applications that receive the same blocks."""
    made = [Bench(tmp_path_factory.mktemp("state") / "data", COMMUNITY) for _ in range(2)]
    yield made
    for bench in made:
        bench.store.close()


def code_of(ask, raw):
    """Return the code of a refusal, or an empty one."""
    try:
        ask(raw)
    except ChaincodeError as refusal:
        return refusal.code
    return ""


def judge(bench, raw):
    """Return what each call of an application says of the same bytes, with codes for refusals."""
    refused = bench.application.process([raw], time_s=bench.time_s)
    chosen, _ = bench.application.prepare([raw], time_s=bench.time_s)
    checked = code_of(bench.application.check, raw)
    assert checked == ("" if refused is None else refused.code)
    assert chosen == ([] if checked else [raw])
    return checked, code_of(bench.application.evaluate, raw)


def exchange(data, pair):
    first = pair[0]
    signed = transactions(COMMUNITY, calls(), first.time_s)
    others = damaged(signed) | st.binary(max_size=40)
    one = st.integers(0, 10).flatmap(lambda luck: others if luck == 7 else signed)
    raws = data.draw(st.lists(one, min_size=1, max_size=6))
    before = first.application.info(), first.contract_state()
    for raw in raws:
        said = [judge(bench, raw) for bench in pair]
        assert said[0] == said[1]
        assert "INTERNAL" not in said[0]
    assert (first.application.info(), first.contract_state()) == before
    results = [bench.block(*raws) for bench in pair]
    assert results[0] == results[1]
    block_response(results[0], rules_before=1, with_events=True)  # what the stock node is told
    assert Status.INTERNAL not in [outcome.status for outcome in results[0].outcomes]


@pytest.mark.long
def test_whatever_bytes_come_both_answer_alike_and_go_on(pair):
    explore(lambda data: exchange(data, pair))
