"""A test ledger: contracts live by the clock of its genesis, all else goes by the machines' time."""

import pytest

from chaincode.api.context import Mandate, MarketClock
from chaincode.api.records import decode
from chaincode.genesis import clock_entries
from chaincode.governance.clock import MoveClock
from chaincode.registry.errors import CertificateExpired
from chaincode.registry.records import AgentKey
from identity.credentials import AgentIdentity, SigningKey
from network.solo.start import create_ledger
from network.solo.verify import verify_ledger
from network.transactions import READING, TransactionExpired
from tests.network.application.bench import Bench
from tests.network.application.trials import WITH_TRIALS, Alarm, Name, Note
from tests.network.community import CHAIN_ID, running, submit

START_S = 1_352_505_600  # 10 November 2012


@pytest.fixture
def bench(tmp_path, community):
    clock = MarketClock(start_s=START_S, speed=60, since_s=community.start_s + 100)
    bench = Bench(tmp_path, community, carried=clock_entries(clock), rules_version=3)
    yield bench
    bench.store.close()


def ask(bench, function, argument=None):
    return decode(bench.application.evaluate(bench.sign("ann", function, argument).raw)[0], Note).text


def test_contracts_and_queries_see_the_clocks_time(bench):
    executed = bench.block(after_s=10)
    assert executed.time_s == START_S + 600
    assert ask(bench, "trials:when") == str(START_S + 600)
    bench.open_again()
    assert ask(bench, "trials:when") == str(START_S + 600)


def test_timers_run_by_the_clock(bench):
    bench.block(bench.sign("ann", "trials:set_alarm", Alarm(name="bell", at_s=START_S + 299)))
    bench.block(after_s=3)
    assert bench.timers() == 1
    bench.block(after_s=1)
    assert ask(bench, "trials:read", Name(name="bell")) == f"rang at {START_S + 300}"


def test_transactions_are_valid_by_the_machines_time(bench):
    tx = bench.sign("ann", "trials:write", Note(name="a"), valid_until_s=bench.time_s + 5)
    bench.block(after_s=5)
    assert bench.application.check(tx.raw).tx_id == tx.tx_id
    bench.block(after_s=1)
    with pytest.raises(TransactionExpired):
        bench.application.check(tx.raw)


def test_an_agent_may_act_until_the_clock_shows_its_end(bench):
    home, key = bench.community.member("cat", role="home"), SigningKey.generate()
    mandate = Mandate(limit_wh=1, highest_nano_per_wh=1, lowest_nano_per_wh=0)
    allowed = AgentKey(public_key=key.public_key.spki, mandate=mandate, until_s=START_S + 600)
    bench.block(bench.sign("cat", "registry:authorise_agent", allowed, signer=home))
    agent = AgentIdentity(key, bench.community.party("cat"))
    bench.block(after_s=9)
    bench.application.identify_reader(bench.sign("cat", READING, signer=agent).raw)
    bench.block(after_s=1)
    with pytest.raises(CertificateExpired):
        bench.application.identify_reader(bench.sign("cat", READING, signer=agent).raw)


def test_an_auditor_comes_to_the_same_results(tmp_path, community):
    clock = MarketClock(start_s=START_S, speed=60, since_s=community.start_s)
    folder = create_ledger(
        tmp_path / "ledger", chain_id=CHAIN_ID, organisations=[community.authority], market_clock=clock
    )
    with running(folder, rules=WITH_TRIALS) as engine:
        committed = submit(engine, community.sign("ann", "trials:write", Note(name="a")))
        assert engine.market_clock() == clock
    assert committed.block_time_s >= START_S + 60 * 3_600
    verify_ledger(folder, rules=WITH_TRIALS)


def move(bench, to_s, speed=1, name="chair"):
    bench.community.member("chair", role="consortium-admin")
    [outcome] = bench.block(
        bench.sign(name, "governance:move_clock", MoveClock(to_s=to_s, speed=speed))
    ).outcomes
    return outcome.code or decode(outcome.data, MarketClock).start_s


def test_an_administrator_moves_the_clock_forward_and_never_back(bench):
    assert move(bench, START_S + 7_200, speed=2) == START_S + 7_200
    assert bench.block(after_s=10).time_s == START_S + 7_220
    bench.open_again()
    assert move(bench, START_S, speed=5) == START_S + 7_222
    assert bench.block(after_s=10).time_s == START_S + 7_272


def test_a_moved_clock_stops_for_each_timer(bench):
    bench.block(bench.sign("ann", "trials:set_alarm", Alarm(name="bell", at_s=START_S + 3_000)))
    assert move(bench, START_S + 7_200) == START_S + 3_001
    assert bench.application.due_s() <= bench.time_s  # so a ledger at rest makes the next block
    assert move(bench, START_S + 7_200) == START_S + 7_200
    assert ask(bench, "trials:read", Name(name="bell")) == f"rang at {START_S + 3_002}"


def test_the_clock_is_moved_neither_by_others_nor_beyond_the_horizon(bench):
    assert move(bench, START_S + 7_200, name="ann") == "FORBIDDEN"
    assert move(bench, START_S + 10**9) == "TOO_FAR_AHEAD"
    assert bench.block().time_s == START_S + 180


def test_nobody_moves_the_time_of_an_ordinary_ledger(tmp_path, community):
    bench = Bench(tmp_path, community, rules_version=3)
    assert move(bench, bench.time_s + 7_200) == "FORBIDDEN"
    assert bench.block().time_s == bench.time_s
    bench.store.close()
