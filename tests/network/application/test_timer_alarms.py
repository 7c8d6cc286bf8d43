"""A node reports a failed built-in timer under all rules, until its work is done."""

from unittest.mock import patch

import pytest

from benchmarks import auction as benchmark
from chaincode.api.records import decode
from chaincode.api.versions import NEWEST_RULES
from chaincode.auction.matching import Pricing
from chaincode.genesis import GenesisEntry
from network.application.execution import DecidedBlock
from network.application.timer_alarms import FAILED_TIMERS_QUERY, FailedTimers
from tests.chaincode.auction.neighbourhood import Neighbourhood
from tests.network.application.bench import Bench


@pytest.fixture
def bench(tmp_path, community, rules):
    """An application whose first block has an order book's timers."""
    street = Neighbourhood(rules=rules)
    street.bid(street.homes[0], 100, 200)
    carried = [
        GenesisEntry(contract=contract, key=key, value=value)
        for contract, values in street.state().items()
        for key, value in values.items()
    ]
    bench = Bench(tmp_path / "data", community, carried=carried, rules_version=rules)
    yield bench
    bench.store.close()


def reported(bench):
    answer, _ = bench.application.evaluate(bench.sign("ann", FAILED_TIMERS_QUERY).raw)
    return decode(answer, FailedTimers).built_in


@pytest.mark.parametrize("rules", [1, 6, NEWEST_RULES])
def test_a_failed_book_is_named_also_after_a_restart_until_it_is_settled(bench, rules):
    assert reported(bench) == {}
    with patch("chaincode.auction.clearing.settle_homes", side_effect=KeyError):
        bench.block()
    assert reported(bench) == {"auction:clear": 1}
    bench.open_again()
    assert reported(bench) == {"auction:clear": 1}
    if rules == NEWEST_RULES:
        admin = bench.community.member("admin", role="consortium-admin")
        bench.block(bench.sign("admin", "governance:retry_timers", signer=admin))
        executed = bench.block()
    else:
        block = DecidedBlock(2, bench.time_s, bytes(32), [], takes_up_rules=NEWEST_RULES)
        executed = bench.application.finalize(block)
        with bench.store.batch() as batch:
            bench.application.commit(batch)
    assert [happened.event.name for happened in executed.events].count("book_settled") == 1
    assert reported(bench) == {}
    assert bench.block().events == []


@pytest.mark.parametrize("rules", [6, NEWEST_RULES])
def test_a_failed_timer_that_leaves_no_work_behind_is_named_too(bench):
    with patch("chaincode.auction.prices.load_market", side_effect=KeyError):
        bench.block()
    assert reported(bench) == {"auction:count_paid": 1}


def test_the_benchmark_gives_no_times_for_a_book_that_has_not_settled():
    book = {"orders": 20, "homes": 4, "wishing": 0.0, "repeats": 1}
    assert benchmark._book(Pricing.UNIFORM, **book)["blocks"] == 1
    with (
        patch("chaincode.auction.clearing.settle_homes", side_effect=KeyError),
        pytest.raises(RuntimeError, match="is open"),
    ):
        benchmark._book(Pricing.UNIFORM, **book)
