"""What is signed, to the byte: whoever changes a statement makes every signature before it void."""

from collections import Counter
from dataclasses import dataclass
from hashlib import sha256
from itertools import combinations

import msgspec
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from pymerkle import InmemoryTree

from identity.digests import leaf_hash
from identity.errors import Code, IdentityRejected, InvalidRequest
from identity.existence import receipts
from identity.existence.receipts import (
    MAX_DEPTH,
    MIN_DEPTH,
    P256_ORDER,
    Receipt,
    Tree,
    check_path,
    derive_scalar,
    draw_seed,
    draw_witnesses,
)
from identity.verify import verify_receipt
from tests.identity.existence import samples

DEPTH = 4


def check(receipt: Receipt, **changes: object) -> None:
    context = {
        "chain_id": samples.CHAIN,
        "contract": "existence",
        "root": samples.tree().root,
        "depth": DEPTH,
    }
    verify_receipt(receipt, **{**context, **changes})


@dataclass
class Flip:
    """One byte of one field, with one bit turned."""

    field: str
    part: int
    at: int

    def __str__(self) -> str:
        return f"{self.field}[{self.part}][{self.at}]"

    def of(self, receipt: Receipt) -> Receipt:
        value = getattr(receipt, self.field)
        whole = list(value) if isinstance(value, tuple) else [value]
        turned = bytearray(whole[self.part])
        turned[self.at] ^= 1 << (self.at % 8)
        whole[self.part] = bytes(turned)
        changed = tuple(whole) if isinstance(value, tuple) else whole[0]
        return msgspec.structs.replace(receipt, **{self.field: changed})


def flips(receipt: Receipt) -> list[Flip]:
    lengths = {
        "path": [len(each) for each in receipt.path],
        "public_key": [len(receipt.public_key)],
        "subject": [len(receipt.subject)],
        "signature": [len(receipt.signature)],
    }
    return [
        Flip(field, part, at)
        for field, parts in lengths.items()
        for part, length in enumerate(parts)
        for at in range(length)
    ]


def test_a_receipt_verifies_from_every_place_of_its_tree():
    for index in range(1 << DEPTH):
        check(samples.receipt(index))


def test_no_receipt_verifies_with_any_byte_changed():
    receipt = samples.receipt()
    for flip in flips(receipt):
        with pytest.raises(IdentityRejected):
            check(flip.of(receipt))


@pytest.mark.parametrize("change", [{"index": 6}, {"energy_wh": 1_201}, {"energy_wh": 0}])
def test_what_a_receipt_says_is_what_was_signed(change):
    with pytest.raises(IdentityRejected):
        check(msgspec.structs.replace(samples.receipt(), **change))


@pytest.mark.parametrize(
    "change",
    [
        {"chain_id": "other"},
        {"root": samples.tree(seed=1).root},
        {"depth": 5},
        {"depth": 3},
        {"root": bytes(32)},
    ],
    ids=str,
)
def test_a_receipt_counts_on_its_own_ledger_and_under_its_own_tree(change):
    with pytest.raises(IdentityRejected):
        check(samples.receipt(), **change)


def test_a_genuine_key_of_another_tree_is_refused():
    stranger = samples.receipt(seed=1)
    with pytest.raises(IdentityRejected):
        check(msgspec.structs.replace(samples.receipt(), public_key=stranger.public_key))


BYTES = st.binary(min_size=32, max_size=32)


@given(secret=BYTES, salt=BYTES, index=st.integers(0, 1_023))
def test_every_key_is_a_private_number_of_the_curve(secret, salt, index):
    assert 1 <= derive_scalar(secret, salt, index) < P256_ORDER


@given(secret=BYTES, salt=BYTES, other=BYTES)
def test_keys_differ_by_place_tree_and_meter(secret, salt, other):
    keys = {derive_scalar(secret, salt, 0), derive_scalar(secret, salt, 1)}
    if other not in (secret, salt):
        keys |= {derive_scalar(other, salt, 0), derive_scalar(secret, other, 0)}
        assert len(keys) == 4
    assert len(keys) >= 2


LFDI, OTHER = "0a" * 20, "0b" * 20
ROOT, SUBJECT = bytes([1]) * 32, bytes([2]) * 32


def labelled(kind, *fields):
    label = f"wattloom/existence/{kind}/v1".encode()
    return b"".join(len(field).to_bytes(2, "big") + field for field in (label, *fields))


def number(value):
    return value.to_bytes(8, "big")


def test_every_field_stands_in_its_statement_with_its_length():
    assert receipts.tree_statement("north", epoch=7, depth=4, root=ROOT) == labelled(
        "tree", b"north", number(7), number(4), ROOT
    )
    assert receipts.receipt_statement(
        "north", contract="shop", root=ROOT, subject=SUBJECT, energy_wh=5
    ) == labelled("receipt", b"north", b"shop", ROOT, SUBJECT, number(5))
    assert receipts.request_statement("north", epoch=7, lfdi=LFDI, trees=2) == labelled(
        "request", b"north", number(7), bytes.fromhex(LFDI), number(2)
    )
    assert receipts.enlistment_statement("north", lfdi=LFDI, version=3, blind_key=b"key") == labelled(
        "enlistment", b"north", bytes.fromhex(LFDI), number(3), b"key"
    )
    assert receipts.question_statement(epoch=7, lfdi=LFDI, witness=OTHER, tree=1, blinded=b"b") == labelled(
        "question", number(7), bytes.fromhex(LFDI), bytes.fromhex(OTHER), number(1), b"b"
    )
    assert receipts.reading_statement(
        "north", lfdi=LFDI, slot_start_s=900, slot_s=1_800, digest="ab" * 32
    ) == labelled("reading", b"north", bytes.fromhex(LFDI), number(900), number(1_800), b"\xab" * 32)
    packed = b"\xff" * 8 + number(2)
    assert (
        receipts.reading_digest([-1, 2], "cd" * 16)
        == sha256(labelled("energy", b"\xcd" * 16, packed)).hexdigest()
    )
    assert receipts.draw_statement("north", epoch=7, block_hash="ab" * 32) == labelled(
        "draw", b"north", number(7), b"\xab" * 32
    )


def test_no_statement_can_be_taken_for_another():
    made = [
        receipts.tree_statement("n", epoch=1, depth=4, root=ROOT),
        receipts.tree_statement("n", epoch=4, depth=1, root=ROOT),
        receipts.receipt_statement("n", contract="shop", root=ROOT, subject=SUBJECT, energy_wh=1),
        receipts.receipt_statement("n", contract="shop", root=SUBJECT, subject=ROOT, energy_wh=1),
        receipts.request_statement("n", epoch=1, lfdi=LFDI, trees=1),
        receipts.enlistment_statement("n", lfdi=LFDI, version=1, blind_key=number(1)),
        receipts.draw_statement("n", epoch=1, block_hash="01" * 32),
    ]
    assert all(
        not one.startswith(other) for pair in combinations(made, 2) for one, other in (pair, pair[::-1])
    )


DEPTHS = range(MIN_DEPTH, MAX_DEPTH + 1)
SEEDS = st.binary(min_size=1, max_size=8)


def leaves(depth, seed=b"key"):
    return [seed + number.to_bytes(4, "big") for number in range(1 << depth)]


@pytest.mark.parametrize("depth", DEPTHS)
def test_a_root_is_the_one_that_pymerkle_computes(depth):
    theirs = InmemoryTree(algorithm="sha256")
    for leaf in leaves(depth):
        theirs.append_entry(leaf)
    assert Tree(leaves(depth)).root == theirs.get_root()


@settings(max_examples=40)
@given(depth=st.sampled_from([4, 5, 6, 7]), seed=SEEDS, data=st.data())
def test_a_path_holds_the_hashes_that_pymerkle_proves_with(depth, seed, data):
    index = data.draw(st.integers(0, (1 << depth) - 1))
    theirs = InmemoryTree(algorithm="sha256")
    for leaf in leaves(depth, seed):
        theirs.append_entry(leaf)
    own, *beside = theirs.prove_inclusion(index + 1).path
    assert own == leaf_hash(leaves(depth, seed)[index])
    assert list(Tree(leaves(depth, seed)).path(index)) == beside


@settings(max_examples=60)
@given(depth=st.sampled_from([4, 5, 6]), seed=SEEDS, data=st.data())
def test_every_key_stands_where_it_is_and_nowhere_else(depth, seed, data):
    keys = leaves(depth, seed)
    tree = Tree(keys)
    index = data.draw(st.integers(0, len(keys) - 1))
    other = data.draw(st.integers(0, len(keys) - 1).filter(lambda each: each != index))
    check_path(keys[index], index, tree.path(index), root=tree.root, depth=depth)
    with pytest.raises(IdentityRejected):
        check_path(keys[index], other, tree.path(index), root=tree.root, depth=depth)
    with pytest.raises(IdentityRejected):
        check_path(keys[other], index, tree.path(index), root=tree.root, depth=depth)


@pytest.mark.parametrize("size", [0, 1, 8, 17, 24, 2048])
def test_trees_of_other_sizes_are_not_made(size):
    with pytest.raises(InvalidRequest, match=f"{size} keys"):
        Tree([bytes([1])] * size)


class TestProofsThatChooseTheirOwnRules:
    keys = leaves(5)
    tree = Tree(keys)

    def code_of(self, key, index, path, depth=5):
        with pytest.raises(IdentityRejected) as rejection:
            check_path(key, index, path, root=self.tree.root, depth=depth)
        return rejection.value.code

    @pytest.mark.parametrize("index", [-1, 32, 33, 1 << 20])
    def test_an_index_outside_of_the_tree_is_refused(self, index):
        assert self.code_of(self.keys[1], index, self.tree.path(1)) is Code.EXISTENCE_PATH

    def test_a_node_does_not_pass_for_a_key_of_a_smaller_tree(self):
        left = self.tree._levels[0][0] + self.tree._levels[0][1]
        path = self.tree.path(0)[1:]
        assert self.code_of(left, 0, path) is Code.EXISTENCE_PATH
        assert self.code_of(left, 0, path, depth=4) is Code.EXISTENCE_ROOT

    def test_hashes_of_other_lengths_are_refused(self):
        path = self.tree.path(3)
        for wrong in (path[:-1], (*path, path[0]), (path[0][:-1], *path[1:]), (path[0] + b"\0", *path[1:])):
            assert self.code_of(self.keys[3], 3, wrong) is Code.EXISTENCE_PATH


HASH = "ab" * 32


SEED = st.binary(min_size=32, max_size=32)
PLACES = st.dictionaries(st.sampled_from(["east", "north", "south", "west"]), st.integers(1, 40))


@given(seed=SEED, places=PLACES, number=st.integers(1, 20))
def test_as_many_different_witnesses_are_drawn_as_there_are(seed, places, number):
    drawn = draw_witnesses(seed, places=places, number=number)
    assert len(drawn) == len(set(drawn)) == min(sum(places.values()), number)
    assert all(0 <= place < places[organisation] for organisation, place in drawn)


@given(seed=SEED, places=PLACES, number=st.integers(1, 20))
def test_no_organisation_has_two_more_than_another_that_could_give_more(seed, places, number):
    drawn = Counter(organisation for organisation, _ in draw_witnesses(seed, places=places, number=number))
    most = max(drawn.values(), default=0)
    assert all(drawn[name] >= min(most - 1, has) for name, has in places.items())


@given(seed=SEED, places=PLACES, number=st.integers(1, 20))
def test_a_larger_draw_begins_with_the_smaller(seed, places, number):
    assert draw_witnesses(seed, places=places, number=number + 1)[:number] == draw_witnesses(
        seed, places=places, number=number
    )


def test_the_rule_is_the_documented_one():
    """The places of docs/reference/protocols/meter-receipts.md; a change of the rule splits the ledger."""
    seed = draw_seed("north", epoch=7, block_hash=HASH)
    assert seed.hex() == "4f27ec90455670f13192c4a5a7a49606dff4d798dcb7ceba779b6716cba25376"
    assert draw_witnesses(seed, places={"north": 1_000, "south": 20}, number=5) == [
        ("north", 17),
        ("south", 1),
        ("north", 535),
        ("south", 19),
        ("north", 891),
    ]


def test_chain_epoch_and_block_each_change_the_draw():
    seeds = {
        draw_seed("north", epoch=7, block_hash=HASH),
        draw_seed("south", epoch=7, block_hash=HASH),
        draw_seed("north", epoch=8, block_hash=HASH),
        draw_seed("north", epoch=7, block_hash="ac" * 32),
    }
    assert len(seeds) == 4


def test_no_place_is_favoured():
    draws, places = 4_000, 10
    seeds = [draw_seed("north", epoch=epoch, block_hash=HASH) for epoch in range(draws)]
    counted = Counter(draw_witnesses(seed, places={"north": places}, number=1)[0][1] for seed in seeds)
    expected = draws / places
    chi_squared = sum((counted[place] - expected) ** 2 / expected for place in range(places))
    assert chi_squared < 27.9  # 9 degrees of freedom, exceeded once in a thousand
