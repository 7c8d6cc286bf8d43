import pytest
from hypothesis import given
from hypothesis import strategies as st

from chaincode.api.execution import LEDGER
from chaincode.api.state import MemoryReader, Overlay
from network.application import admission
from network.application.admission import SeenTransaction, forget_expired_ids, is_seen, remember_id
from network.transactions import JudgementFailed, SignatureRefused
from network.wire.transaction_pb2 import Transaction
from tests.network.application.trials import Note


def a_transaction(bench, name="ann"):
    return bench.sign(name, "trials:write", Note(name="a"))


def test_the_same_bytes_are_decoded_once(bench):
    raw = a_transaction(bench).raw
    judge = admission.Admission()
    assert judge.read(raw) is judge.read(bytes(bytearray(raw)))


def test_a_verified_signature_vouches_for_no_other_signature_over_the_same_bytes(bench):
    tx = a_transaction(bench)
    bench.application.check(tx.raw)
    forged = Transaction(body=tx.body, signature=bench.community.member("bob").sign(tx.body))
    for _ in range(2):
        with pytest.raises(SignatureRefused):
            bench.application.check(forged.SerializeToString())
    bench.application.check(tx.raw)


def test_what_is_remembered_is_bounded_and_forgetting_changes_no_verdict(bench, monkeypatch):
    monkeypatch.setattr(admission, "REMEMBERED", 2)
    judge = bench.application.admission
    txs = [a_transaction(bench) for _ in range(5)]
    for tx in [*txs, *txs]:
        assert bench.application.check(tx.raw) == tx
    assert len(judge._read) == len(judge._verified) == 2


def test_long_bytes_of_strangers_are_not_remembered(bench):
    judge = admission.Admission()
    judge.read(bench.sign("ann", "trials:write", Note(name="a", text="x" * admission.REMEMBERED_BYTES)).raw)
    assert not judge._read


class PanicException(BaseException):
    """What the X.509 library raises where its Rust gives up."""


@pytest.mark.parametrize("bug", [KeyError("x"), RecursionError(), PanicException()])
def test_a_transaction_whose_judgement_meets_a_bug_is_refused_everywhere_and_ends_nothing(
    bench, monkeypatch, bug
):
    tx, good = a_transaction(bench), a_transaction(bench, "bob")
    judged = admission.admit

    def admit(overlay, creator, chain, **block):
        if creator == tx.creator:
            raise bug
        return judged(overlay, creator, chain, **block)

    monkeypatch.setattr(admission, "admit", admit)
    with pytest.raises(JudgementFailed):
        bench.application.check(tx.raw)
    assert bench.application.process([good.raw, tx.raw], time_s=bench.time_s).code == "INTERNAL"
    assert bench.application.prepare([tx.raw, good.raw], time_s=bench.time_s)[0] == [good.raw]
    assert [outcome.code for outcome in bench.block(tx, good).outcomes] == ["INTERNAL", ""]


IDS = st.dictionaries(st.binary(min_size=32, max_size=32), st.integers(0, 50), max_size=20)


def ledger_with(ids):
    overlay = Overlay(MemoryReader())
    for tx_id, until_s in ids.items():
        remember_id(overlay, SeenTransaction(status=0), valid_until_s=until_s, tx_id=tx_id)
    committed = MemoryReader()
    committed.apply(overlay.changes)
    return Overlay(committed)


@given(IDS, st.integers(0, 60))
def test_exactly_the_ids_whose_validity_has_passed_are_forgotten(ids, now_s):
    overlay = ledger_with(ids)
    forget_expired_ids(overlay, block_time_s=now_s)
    for tx_id, until_s in ids.items():
        assert is_seen(overlay, valid_until_s=until_s, tx_id=tx_id) == (until_s >= now_s)


def test_an_id_is_known_under_its_own_validity_alone():
    overlay = ledger_with({bytes(32): 7})
    assert is_seen(overlay, valid_until_s=7, tx_id=bytes(32))
    assert not is_seen(overlay, valid_until_s=8, tx_id=bytes(32))
    assert not is_seen(overlay, valid_until_s=7, tx_id=b"\1" * 32)


def test_a_block_forgets_no_more_than_its_share_and_the_oldest_first(monkeypatch):
    monkeypatch.setattr(admission, "FORGOTTEN_PER_BLOCK", 2)
    overlay = ledger_with({bytes([number]) * 32: number for number in (3, 1, 2)})
    forget_expired_ids(overlay, block_time_s=10)
    assert [key[:15] for key, _ in overlay.scan(LEDGER, "seen/", "seen0")] == ["seen/0000000003"]
