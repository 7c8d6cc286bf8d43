"""Once the state has a secret, no hash in a proof confirms a guess at another key's value."""

from itertools import count, islice

import pytest

from network.chain import merkle
from network.state.buckets import SECRET_KEY, bucket_of, leaf_hash, store_name, verify_state_proof
from network.state.store import Store
from network.state.world import WorldState
from tests.network.state.ledger import Ledger

CONTRACTS = ("accounts", "ledger")
OWN = "account/ann"
SECRET = {"ledger": {SECRET_KEY: b"known to the organisations"}}


def keys_in(bucket, number):
    names = (f"account/{each}" for each in count())
    return list(islice((name for name in names if bucket_of(name.encode()) == bucket), number))


@pytest.fixture(scope="module")
def neighbours():
    """Return the other key of Ann's bucket, and the key of the bucket beside it."""
    bucket = bucket_of(OWN.encode())
    return [*keys_in(bucket, 1), *keys_in(bucket ^ 1, 1)]


@pytest.fixture
def ledger(tmp_path, neighbours):
    """Return a state that gets its secret at height 3 of 5."""
    with Store(tmp_path / "data", durable=False) as store:
        ledger = Ledger(store, CONTRACTS)
        ledger.change({"accounts": {OWN: b"1", "gone": b"1", **dict.fromkeys(neighbours, b"7")}})
        ledger.change({"accounts": {OWN: b"2"}})
        ledger.change({"accounts": {"gone": None, "new": b"3"}, **SECRET})
        ledger.change({"accounts": {OWN: b"4", "later": b"4"}})
        ledger.change({"accounts": {"new": None}})
        yield ledger


def confirms_a_guess(proof, key, value):
    """Tell whether a proof has the hash of a leaf, or that of a bucket with only this leaf."""
    leaf = leaf_hash(key.encode(), value)
    alone = leaf_hash(store_name("accounts", bucket_of(key.encode())), leaf)
    return not {leaf, alone}.isdisjoint(aunt for op in proof.ops for aunt in op.proof.aunts)


def test_a_proof_confirms_right_guesses_only_until_the_state_has_its_secret(ledger, neighbours):
    before, after = (ledger.world.prove("accounts", OWN, height=height) for height in (2, 3))
    assert [confirms_a_guess(before, key, b"7") for key in neighbours] == [True, True]
    assert [confirms_a_guess(after, key, b"7") for key in neighbours] == [False, False]


def test_the_salt_of_ones_own_leaf_does_not_open_another(ledger, neighbours):
    own, other = (ledger.world.prove("accounts", key).ops[0].proof for key in (OWN, neighbours[0]))
    own_salt, other_salt = own.aunts[0], other.aunts[0]
    assert other_salt not in own.aunts
    assert merkle.inner_hash(other.leaf_hash, own_salt) not in own.aunts


def test_every_value_of_every_height_is_proven(ledger):
    for height, (root, values) in ledger.past.items():
        for (contract, key), value in values.items():
            proof = ledger.world.prove(contract, key, height=height)
            verify_state_proof(proof.encode(), root, contract, key, value)


def test_the_state_passes_its_check_back_to_the_heights_without_salts(ledger):
    ledger.reopen()
    ledger.world.check()
    assert ledger.world.root == ledger.past[5][0]


def test_a_roll_back_removes_the_salts_with_the_secret(ledger):
    for height in (4, 3, 2):
        with ledger.store.batch() as batch:
            ledger.world.roll_back(batch)
        ledger.reopen()
        ledger.world.check()
        assert ledger.world.root == ledger.past[height][0]


def test_a_snapshots_rows_make_the_salted_root(ledger, tmp_path):
    with ledger.store.snapshot() as snapshot:
        rows = list(ledger.world.export(snapshot))
    with Store(tmp_path / "other", durable=False) as store:
        world = WorldState(store, CONTRACTS)
        restore = world.begin_restore(CONTRACTS)
        restore.add(rows)
        world.finish_restore(restore, height=5, root=ledger.world.root)
        assert world.prove("accounts", OWN) == ledger.world.prove("accounts", OWN)
