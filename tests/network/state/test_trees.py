import hashlib

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from network.chain import merkle
from network.state.buckets import BUCKETS_PER_CONTRACT, bucket_of, empty_leaves, leaf_hash, store_name
from network.state.errors import ContractUnknown, StateCorrupt
from network.state.trees import (
    build_trees,
    change_trees,
    empty_tree,
    parse_store_name,
    prove_store,
    root_over,
    state_root,
)

CONTRACTS = ("accounts", "registry")


def nothing(_name):
    return None


def test_replanting_agrees_with_planting_the_records_that_it_wrote():
    grown, records = change_trees(build_trees(CONTRACTS, []), nothing, {"accounts": {"a": b"1", "b": b"2"}})
    again = build_trees(CONTRACTS, records.items())
    assert root_over(grown, CONTRACTS) == root_over(again, CONTRACTS)
    assert set(records) == {store_name("accounts", bucket_of(key)) for key in (b"a", b"b")}


def test_removing_the_last_key_of_a_bucket_removes_its_record():
    before = build_trees(CONTRACTS, [])
    grown, records = change_trees(before, nothing, {"accounts": {"a": b"1"}})
    back, emptied = change_trees(grown, records.__getitem__, {"accounts": {"a": None}})
    assert emptied == {store_name("accounts", bucket_of(b"a")): None}
    assert root_over(back, CONTRACTS) == root_over(before, CONTRACTS)


def test_a_contract_without_a_tree_is_refused_where_it_has_keys_and_empty_otherwise():
    forest = build_trees(("accounts",), [])
    assert root_over(forest, CONTRACTS) == root_over(build_trees(CONTRACTS, []), CONTRACTS)
    with pytest.raises(ContractUnknown, match="registry"):
        change_trees(forest, nothing, {"registry": {"a": b"1"}})
    with pytest.raises(ContractUnknown, match="registry"):
        build_trees(("accounts",), [(store_name("registry", 1), bytes(32))])


def test_names_of_stores_are_read_back_and_others_refused():
    assert parse_store_name(store_name("accounts", 0x7ABC)) == ("accounts", 0x7ABC)
    for name in (b"accounts", b"accounts.xyz", b"\xff.0001", b"accounts.8000", b"accounts.-001"):
        with pytest.raises(StateCorrupt, match="name"):
            parse_store_name(name)


roots = st.dictionaries(
    st.integers(0, BUCKETS_PER_CONTRACT - 1), st.binary(min_size=32, max_size=32), max_size=6
)


def leaves(contract, changed):
    expected = empty_leaves(contract)
    for bucket, root in changed.items():
        expected[bucket] = leaf_hash(store_name(contract, bucket), root)
    return expected


@given(first=roots, second=roots)
@settings(max_examples=8, deadline=None)
def test_a_changed_tree_has_the_root_of_one_built_anew(first, second):
    tree = empty_tree("accounts").with_roots(first).with_roots(second)
    assert tree.root == merkle.root_of_hashes(leaves("accounts", first | second))


@pytest.mark.parametrize("contract", ["metering", "of-a-consortium"])
def test_an_empty_tree_is_the_same_from_generated_hashes_and_without(contract):
    assert empty_tree(contract).root == merkle.root_of_hashes(empty_leaves(contract))


def test_changing_a_tree_leaves_the_old_one_as_it_was():
    before = empty_tree("accounts")
    root = before.root
    assert before.with_roots({3: bytes(32)}).root != root
    assert before.root == root == merkle.root_of_hashes(empty_leaves("accounts"))
    assert before.with_roots({}) is before


def test_a_bucket_is_proven_in_the_tree_over_all_contracts():
    changed = {0: b"\x01" * 32, 77: b"\x02" * 32, BUCKETS_PER_CONTRACT - 1: b"\x03" * 32}
    trees = [empty_tree("accounts"), empty_tree("ledger").with_roots(changed), empty_tree("registry")]
    whole = leaves("accounts", {}) + leaves("ledger", changed) + leaves("registry", {})
    assert state_root(trees) == merkle.root_of_hashes(whole)
    for bucket, root in changed.items():
        expected = merkle.prove(whole, BUCKETS_PER_CONTRACT + bucket)
        assert prove_store(trees, 1, bucket, root) == expected
    empty = prove_store(trees, 2, 5, hashlib.sha256(b"").digest())
    assert empty == merkle.prove(whole, 2 * BUCKETS_PER_CONTRACT + 5)
