"""A node that has admitted a transaction before judges it like one that has never seen it."""

import pytest

from chaincode.registry.records import ClientId
from network.transactions import MAX_VALIDITY_S, DuplicateTransaction
from network.wire.transaction_pb2 import Transaction
from tests.network.application.trials import Note


@pytest.fixture
def tx(bench):
    """A transaction of a member whom the ledger knows."""
    bench.block(bench.sign("ann", "trials:write", Note(name="a")))
    return bench.sign("ann", "trials:write", Note(name="b"))


def verdict(bench, *raws, time_s=None):
    refusal = bench.application.process(raws, time_s=time_s or bench.time_s)
    return "" if refusal is None else refusal.code


def test_it_is_judged_once_on_its_way_into_a_block(bench, tx, monkeypatch):
    bench.application.check(tx.raw)
    bench.block()
    monkeypatch.setattr(bench.application.admission, "judge", None)
    assert bench.application.check(tx.raw) == tx
    assert verdict(bench, tx.raw) == ""


def test_it_is_a_duplicate_within_its_block_and_after_it(bench, tx):
    bench.application.check(tx.raw)
    assert verdict(bench, tx.raw, tx.raw) == "DUPLICATE_TRANSACTION"
    bench.block(tx)
    assert verdict(bench, tx.raw) == "DUPLICATE_TRANSACTION"


def test_it_vouches_for_no_other_signature(bench, tx):
    bench.application.check(tx.raw)
    forged = Transaction(body=tx.body, signature=bench.community.member("bob").sign(tx.body))
    assert verdict(bench, forged.SerializeToString()) == "SIGNATURE_REFUSED"


def test_it_is_refused_once_its_sender_is_revoked(bench, tx):
    bench.application.check(tx.raw)
    registrar = bench.community.member("registrar", "registrar")
    revoked = ClientId(client_id=tx.creator.hex())
    bench.block(bench.sign("registrar", "registry:revoke_client", revoked, signer=registrar))
    assert verdict(bench, tx.raw) == "CLIENT_REVOKED"


def test_its_verdict_is_the_same_at_every_time(bench, tx):
    times_s = range(tx.valid_until_s - MAX_VALIDITY_S - 2, tx.valid_until_s + 3)
    unseen = [verdict(bench, tx.raw, time_s=time_s) for time_s in times_s]
    bench.application.check(tx.raw)
    assert [verdict(bench, tx.raw, time_s=time_s) for time_s in times_s] == unseen
    assert {"", "TRANSACTION_EXPIRED", "VALIDITY_TOO_FAR"} <= set(unseen)


def test_a_checked_first_use_still_introduces_its_sender_within_a_proposal(bench):
    first = bench.sign("bob", "trials:write", Note(name="a"))
    second = bench.sign("bob", "trials:write", Note(name="b"), introduce=False)
    bench.application.check(first.raw)
    assert verdict(bench, first.raw, second.raw) == ""


def test_a_check_that_its_own_block_overtakes_is_not_remembered(bench, tx, monkeypatch):
    judge = bench.application.judge

    def overtaken(*arguments, **options):
        monkeypatch.undo()
        bench.block(tx)
        return judge(*arguments, **options)

    monkeypatch.setattr(bench.application, "judge", overtaken)
    bench.application.check(tx.raw)
    with pytest.raises(DuplicateTransaction):
        bench.application.check(tx.raw)
