"""The upper level of the state tree: every bucket of every contract as one leaf, in the order of their names.

Contracts have the same number of buckets, a power of two, so each contract is a whole subtree and a changed
bucket costs the path above it alone. A subtree is held as a heap of hashes over chunks, which are heaps in
turn: node i has its children at 2i and 2i + 1, the root stands at 1. Nothing is changed in place: a change
copies the heaps that it touches, so readers may keep a tree while the next block replaces it.
"""

import functools
import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from itertools import chain, pairwise
from pathlib import Path

import msgspec

from network.chain import merkle
from network.chain.encoding import HASH_BYTES
from network.chain.merkle import Proof
from network.state.buckets import (
    BUCKET_BITS,
    BUCKETS_PER_CONTRACT,
    NEW_INNER_NODE,
    bucket_of,
    decode,
    empty_leaves,
    encode,
    entry_hash,
    leaf_hash,
    root_in,
    store_name,
)
from network.state.errors import ContractUnknown, StateCorrupt

_CHUNK_BITS = BUCKET_BITS // 2
_CHUNK = 1 << _CHUNK_BITS
_PLACES = [bytes([place]) for place in range(_CHUNK)]

# Where a node, and where both its children, stand in a heap: computing that takes as long as the hash.
_MAX_LEAVES = BUCKETS_PER_CONTRACT // _CHUNK
_NODES = [slice(HASH_BYTES * node, HASH_BYTES * (node + 1)) for node in range(2 * _MAX_LEAVES)]
_CHILDREN = [slice(2 * node.start, 2 * node.stop) for node in _NODES[:_MAX_LEAVES]]
_PATHS = [
    [(_CHILDREN[node >> up], _NODES[node >> up]) for up in range(1, node.bit_length())]
    for node in range(2 * _MAX_LEAVES)
]

EMPTY_CHUNK_ROOTS = Path(__file__).with_name("empty_chunk_roots.json")
"""The precomputed results of `empty_chunk_roots` for the built-in contracts. `make generate` writes the file,
which saves a second at each start.
"""


class PastHashes(msgspec.Struct, frozen=True, array_like=True):
    """The hashes of a contract's subtree that a height replaced.

    Attributes
    ----------
    root : of the subtree
    chunks : number of a chunk to its root, and after it place (one byte) and hash of each leaf
    """

    root: bytes
    chunks: dict[int, bytes]

    def has(self, bucket: int) -> bool:
        """Tell whether the leaf of a bucket was replaced."""
        hashes = self.chunks.get(bucket >> _CHUNK_BITS, b"")
        return bucket & (_CHUNK - 1) in hashes[HASH_BYTES :: HASH_BYTES + 1]


@dataclass(frozen=True, slots=True)
class ContractTree:
    """The subtree of one contract's buckets; a chunk is None until one of its buckets has changed."""

    contract: str
    top: bytes
    chunks: tuple[bytes | None, ...]

    @property
    def root(self) -> bytes:
        """Return the subtree's root."""
        return self.top[HASH_BYTES : 2 * HASH_BYTES]

    def chunk(self, number: int) -> bytes:
        """Return the tree nodes of one chunk, stored as a binary heap."""
        return self.chunks[number] or _empty_chunk(self.contract, number)

    def with_roots(self, roots: Mapping[int, bytes]) -> "ContractTree":
        """Return a copy of the subtree in which the given buckets have new roots."""
        if not roots:
            return self
        by_chunk: dict[int, dict[int, bytes]] = {}
        for bucket, root in roots.items():
            leaf = leaf_hash(store_name(self.contract, bucket), root)
            by_chunk.setdefault(bucket >> _CHUNK_BITS, {})[bucket & (_CHUNK - 1)] = leaf
        chunks = list(self.chunks)
        chunk_roots = {}
        for number, leaves in by_chunk.items():
            chunks[number] = changed = _heap_with(self.chunk(number), leaves)
            chunk_roots[number] = _heap_root(changed)
        return ContractTree(self.contract, _heap_with(self.top, chunk_roots), tuple(chunks))

    def hashes_of(self, buckets: Iterable[int]) -> PastHashes:
        """Return the hashes that depend on these buckets, which must be given in ascending order."""
        chunks: dict[int, bytes] = {}
        for bucket in buckets:
            number, place = bucket >> _CHUNK_BITS, bucket & (_CHUNK - 1)
            chunk = self.chunk(number)
            at = HASH_BYTES * (_CHUNK + place)
            before = chunks.get(number) or _heap_root(chunk)
            chunks[number] = before + _PLACES[place] + chunk[at : at + HASH_BYTES]
        return PastHashes(self.root, chunks)

    def aunts(self, bucket: int, past: Iterable[PastHashes] = ()) -> list[bytes]:
        """Return the sibling hashes on the path from a bucket's leaf to the subtree's root.

        If `past` gives the hashes that later heights replaced, newest first, the result is for the earlier
        height.
        """
        number, place = bucket >> _CHUNK_BITS, bucket & (_CHUNK - 1)
        roots: dict[int, bytes] = {}
        leaves: dict[int, bytes] = {}
        for replaced in past:
            for changed, hashes in replaced.chunks.items():
                roots[changed] = hashes[:HASH_BYTES]
            own = replaced.chunks.get(number, b"")
            for at in range(HASH_BYTES, len(own), HASH_BYTES + 1):
                leaves[own[at]] = own[at + 1 : at + 1 + HASH_BYTES]
        chunk = _heap_with(self.chunk(number), leaves)
        top = _heap_with(self.top, roots)
        return [*_heap_aunts(chunk, place), *_heap_aunts(top, number)]


@functools.lru_cache(maxsize=64)
def empty_tree(contract: str) -> ContractTree:
    """Return the subtree of a contract that has no keys; kept for the life of the process."""
    stored = msgspec.json.decode(EMPTY_CHUNK_ROOTS.read_bytes(), type=dict[str, bytes])
    roots = stored.get(contract) or empty_chunk_roots(contract)
    top = _heap([roots[at : at + HASH_BYTES] for at in range(0, len(roots), HASH_BYTES)])
    return ContractTree(contract, top, (None,) * _MAX_LEAVES)


def empty_chunk_roots(contract: str) -> bytes:
    """Compute the concatenated roots of all chunks of a contract that has no keys."""
    return b"".join(_heap_root(_empty_chunk(contract, number)) for number in range(_MAX_LEAVES))


@functools.lru_cache(maxsize=64 * _MAX_LEAVES)
def _empty_chunk(contract: str, number: int) -> bytes:
    return _heap(empty_leaves(contract, range(number * _CHUNK, (number + 1) * _CHUNK)))


def state_root(trees: Iterable[ContractTree]) -> bytes:
    """Return the root over all contracts, given in the order of their names."""
    return merkle.root_of_hashes([tree.root for tree in trees])


def prove_store(
    trees: Sequence[ContractTree],
    position: int,
    bucket: int,
    root: bytes,
    past: Sequence[Mapping[str, PastHashes]] = (),
) -> merkle.Proof:
    """Prove the root of one bucket of the contract at `position`.

    With what later heights replaced in the trees, newest first, it is a proof of the height before.
    """
    tree, roots = trees[position], {tree.contract: tree.root for tree in trees}
    for replaced in past:
        roots |= {contract: hashes.root for contract, hashes in replaced.items() if contract in roots}
    own = [replaced[tree.contract] for replaced in past if tree.contract in replaced]
    return merkle.Proof(
        total=len(trees) << BUCKET_BITS,
        index=(position << BUCKET_BITS) + bucket,
        leaf_hash=leaf_hash(store_name(tree.contract, bucket), root),
        aunts=(*tree.aunts(bucket, own), *merkle.prove(list(roots.values()), position).aunts),
    )


def _heap(leaves: Sequence[bytes]) -> bytes:
    levels = list(merkle.levels(leaves))
    return bytes(HASH_BYTES) + b"".join(b"".join(level) for level in reversed(levels))


def _heap_root(heap: bytes) -> bytes:
    return heap[HASH_BYTES : 2 * HASH_BYTES]


def _heap_with(heap: bytes, leaves: Mapping[int, bytes]) -> bytes:
    """Return a copy of the heap with new leaves, rehashing only the paths above them."""
    changed = memoryview(bytearray(heap))  # a view's slices copy nothing
    first = len(heap) // (2 * HASH_BYTES)
    places = sorted(leaves)
    places.append(-first)
    for place, following in pairwise(places):
        node = first + place
        changed[_NODES[node]] = leaves[place]
        # Up to where the following leaf's path joins, which hashes the rest; the last leaf goes to the root.
        for children, parent in _PATHS[node][: (node ^ (first + following)).bit_length() - 1]:
            inner = NEW_INNER_NODE()
            inner.update(changed[children])
            changed[parent] = inner.digest()
    return changed.tobytes()


def _heap_aunts(heap: bytes, index: int) -> list[bytes]:
    node = len(heap) // (2 * HASH_BYTES) + index
    aunts = []
    while node > 1:
        sibling = HASH_BYTES * (node ^ 1)
        aunts.append(heap[sibling : sibling + HASH_BYTES])
        node >>= 1
    return aunts


Changes = dict[str, dict[str, bytes | None]]
"""New values by contract and key; None where the key is removed."""

Row = tuple[str, str, bytes]
"""One row of the state: contract, key and value."""

StateTrees = Mapping[str, ContractTree]
"""One tree per contract."""

Records = dict[bytes, bytes | None]
"""Bucket records by store name; None where the bucket is empty."""


def build_trees(contracts: Iterable[str], records: Iterable[tuple[bytes, bytes]]) -> StateTrees:
    """Build the trees over stored bucket records.

    Raises
    ------
    ContractUnknown : there are keys of a contract that is not among these
    """
    forest = {contract: empty_tree(contract) for contract in contracts}
    roots: dict[str, dict[int, bytes]] = {}
    for name, record in records:
        contract, bucket = parse_store_name(name)
        roots.setdefault(contract, {})[bucket] = root_in(record)
    for contract, changed in roots.items():
        forest[contract] = _tree(forest, contract).with_roots(changed)
    return forest


def change_trees(
    forest: StateTrees,
    read: Callable[[bytes], bytes | None],
    changes: Changes,
    *,
    secret: bytes | None = None,
    rehashed: Iterable[Row] = (),
) -> tuple[StateTrees, Records]:
    """Return the trees after changes, and the bucket records that these rewrite.

    `secret` is the state's after the changes. If they set or remove it, pass all rows as `rehashed`.
    """
    grown = dict(forest)
    records = Records()
    for contract, buckets in _by_bucket(chain(rehashed, _changed_rows(changes)), secret).items():
        roots: dict[int, bytes] = {}
        for number, leaves in buckets.items():
            name = store_name(contract, number)
            bucket = decode(read(name))
            for key, leaf in leaves:
                bucket.put(key, leaf)
            record = records[name] = encode(bucket)
            roots[number] = root_in(record)
        grown[contract] = _tree(forest, contract).with_roots(roots)
    return grown, records


def hashes_above(forest: StateTrees, stores: Iterable[bytes]) -> dict[str, PastHashes]:
    """Return, for each contract, the tree hashes that depend on the named buckets."""
    buckets: dict[bytes, list[int]] = {}
    for name in sorted(stores):
        buckets.setdefault(name[:-5], []).append(int(name[-4:], 16))
    return {
        contract.decode(): forest[contract.decode()].hashes_of(numbers)
        for contract, numbers in buckets.items()
    }


def _changed_rows(changes: Changes) -> Iterator[tuple[str, str, bytes | None]]:
    for contract, values in changes.items():
        for key, value in values.items():
            yield contract, key, value


def _by_bucket(
    rows: Iterable[tuple[str, str, bytes | None]], secret: bytes | None
) -> dict[str, dict[int, list[tuple[bytes, bytes | None]]]]:
    """Return each row's key and hash, by contract and bucket; the hash is None if the key is removed."""
    entries: dict[str, dict[int, list[tuple[bytes, bytes | None]]]] = {}
    for contract, key, value in rows:
        raw = key.encode()
        entry = None if value is None else entry_hash(raw, value, secret)
        entries.setdefault(contract, {}).setdefault(bucket_of(raw), []).append((raw, entry))
    return entries


def root_over(forest: StateTrees, contracts: Iterable[str]) -> bytes:
    """Return the state root over these contracts; one that has no tree has no keys."""
    return state_root(_trees(forest, contracts))


def prove_bucket(
    forest: StateTrees,
    contracts: tuple[str, ...],
    contract: str,
    bucket: int,
    root: bytes,
    past: Sequence[Mapping[str, PastHashes]],
) -> Proof:
    """Prove a bucket's root against the state root over `contracts`; see `prove_store` for `past`."""
    return prove_store(_trees(forest, contracts), contracts.index(contract), bucket, root, past)


def parse_store_name(name: bytes) -> tuple[str, int]:
    """Return contract and bucket of a store's name."""
    contract, _, bucket = name.decode(errors="replace").rpartition(".")
    number = int(bucket, 16) if re.fullmatch("[0-9a-f]{4}", bucket) else BUCKETS_PER_CONTRACT
    if number >= BUCKETS_PER_CONTRACT or store_name(contract, number) != name:
        raise StateCorrupt(f"bucket {name!r}", "its name is no contract and number")
    return contract, number


def _tree(forest: StateTrees, contract: str) -> ContractTree:
    try:
        return forest[contract]
    except KeyError:
        raise ContractUnknown(contract) from None


def _trees(forest: StateTrees, contracts: Iterable[str]) -> list[ContractTree]:
    return [forest[contract] if contract in forest else empty_tree(contract) for contract in contracts]
