"""The lower level of the state tree: buckets of keys, each a store with a Merkle tree of its own.

A key falls into a bucket by the leading bits of its SHA-256. A bucket is stored as one record: the root over
it, then its keys in byte order and their leaf hashes. So a change rewrites one small record and reads no
value, and opening a ledger reads roots alone.

Once the state has a secret, each leaf has a salt as its right sibling, and a bucket stores the hash of each
such pair. A proof shows its own leaf's salt only, so its other hashes cannot confirm a guess at a value.
"""

import hashlib
import hmac
from bisect import bisect_left

import msgspec

from chaincode.api.state import LEDGER
from network.chain.encoding import HASH_BYTES, uvarint
from network.chain.merkle import EMPTY_ROOT, Proof, decode_ops, inner_hash, prove, verify_value
from network.state.errors import StateCorrupt

MAX_KEY_BYTES = 511
"""Longest key of a store, contract included: LMDB's limit."""

BUCKET_BITS = 15
"""The number of leading bits of a key's hash that select its bucket; see decision record 0006."""

BUCKETS_PER_CONTRACT = 1 << BUCKET_BITS

SECRET_KEY = "secret"  # noqa: S105 - the record's name
"""The key of the ledger's own record whose value salts all leaves. Without that record, they have no salt."""

SECRET_ROW = f"{LEDGER}\0{SECRET_KEY}".encode()

NEW_INNER_NODE = hashlib.sha256(b"\x01").copy
"""Returns a new SHA-256 object that already contains the prefix of an inner Merkle node."""

_LEAF_HEADS = [b"\x00" + uvarint(length) for length in range(MAX_KEY_BYTES + 1)]


class Bucket(msgspec.Struct, array_like=True):
    """A bucket's keys in byte order, and each key's `entry_hash`, concatenated in the same order."""

    keys: list[bytes]
    hashes: bytes

    def put(self, key: bytes, leaf: bytes | None) -> None:
        """Set a key's leaf hash, or remove the key."""
        at = bisect_left(self.keys, key)
        known = at < len(self.keys) and self.keys[at] == key
        self.keys[at : at + known] = [] if leaf is None else [key]
        before, after = self.hashes[: HASH_BYTES * at], self.hashes[HASH_BYTES * (at + known) :]
        self.hashes = before + (leaf or b"") + after

    def leaves(self) -> list[bytes]:
        """Return the leaf hashes."""
        return [self.hashes[at : at + HASH_BYTES] for at in range(0, len(self.hashes), HASH_BYTES)]

    def prove(self, key: bytes) -> Proof:
        """Prove the entry of a key that is in the bucket."""
        return prove(self.leaves(), self.keys.index(key))

    def prove_salted(self, key: bytes, value: bytes, secret: bytes) -> Proof:
        """Prove a leaf that is paired with its salt, in a tree that has two leaves for each key."""
        pair = self.prove(key)
        leaf = leaf_hash(key, value)
        aunts = (_salt_of(leaf, secret), *pair.aunts)
        return Proof(total=2 * pair.total, index=2 * pair.index, leaf_hash=leaf, aunts=aunts)


_decoder = msgspec.msgpack.Decoder(Bucket)
_encoder = msgspec.msgpack.Encoder()


def encode(bucket: Bucket) -> bytes | None:
    """Return the bucket's record, root first; None for an empty bucket."""
    return packed_root(bucket.hashes) + _encoder.encode(bucket) if bucket.keys else None


def decode(record: bytes | None) -> Bucket:
    """Read a record; None is an empty bucket."""
    if record is None:
        return Bucket([], b"")
    try:
        return _decoder.decode(memoryview(record)[HASH_BYTES:])
    except msgspec.DecodeError as error:
        raise StateCorrupt("a bucket record", str(error)) from error


def root_in(record: bytes | None) -> bytes:
    """Return the root of a bucket from its record."""
    return EMPTY_ROOT if record is None else record[:HASH_BYTES]


def bucket_of(key: bytes) -> int:
    """Return the number of a key's bucket."""
    digest = hashlib.sha256(key).digest()
    return (digest[0] << 8 | digest[1]) >> (16 - BUCKET_BITS)


def store_name(contract: str, bucket: int) -> bytes:
    """Return a bucket's name in the upper tree, in its table and in the paths of light clients."""
    return b"%b.%04x" % (contract.encode(), bucket)


def leaf_hash(key: bytes, value: bytes) -> bytes:
    """Return the hash of a leaf as CometBFT's `simple:v` operator has it.

    The same as `merkle.leaf_hash(value_proof.leaf(key, value))` of the chain's code in half the time: every
    changed key passes here twice.
    """
    sha = hashlib.sha256
    return sha(_LEAF_HEADS[len(key)] + key + b"\x20" + sha(value).digest()).digest()


def entry_hash(key: bytes, value: bytes, secret: bytes | None) -> bytes:
    """Return the hash that a bucket stores for a key: its leaf, or the node above the leaf and its salt."""
    leaf = leaf_hash(key, value)
    return leaf if secret is None else inner_hash(leaf, _salt_of(leaf, secret))


def _salt_of(leaf: bytes, secret: bytes) -> bytes:
    return hmac.digest(secret, leaf, "sha256")


def packed_root(level: bytes) -> bytes:
    """Return the Merkle root over concatenated leaf hashes.

    The same as `merkle.root_of_hashes` of the chain's code in two thirds of the time, which counts because it
    is most of what a changed key costs in a large state: a pair is one slice, and every node starts from a
    hash that took in its prefix already.
    """
    if not level:
        return EMPTY_ROOT
    while len(level) > HASH_BYTES:
        paired = len(level) & ~HASH_BYTES
        above = []
        for at in range(0, paired, 2 * HASH_BYTES):
            node = NEW_INNER_NODE()
            node.update(level[at : at + 2 * HASH_BYTES])
            above.append(node.digest())
        level = b"".join(above) + level[paired:]
    return level


def empty_leaves(contract: str, buckets: range = range(BUCKETS_PER_CONTRACT)) -> list[bytes]:
    """Return the leaf hashes of a contract's empty buckets, equal to what `leaf_hash` would compute."""
    sha = hashlib.sha256
    stem = store_name(contract, 0)[:-4]
    head = _LEAF_HEADS[len(stem) + 4] + stem
    tail = b"\x20" + sha(EMPTY_ROOT).digest()
    return [sha(b"%b%04x%b" % (head, bucket, tail)).digest() for bucket in buckets]


def state_path(contract: str, key: str) -> list[bytes]:
    """Return the path of a value in a proof: the name of its bucket, then its key."""
    raw = key.encode()
    return [store_name(contract, bucket_of(raw)), raw]


def verify_state_proof(proof: bytes, root: bytes, contract: str, key: str, value: bytes) -> None:
    """Raise unless `proof` shows that the contract's key has `value` in the state with this root.

    Raises
    ------
    MalformedRecord : the bytes are not a canonical proof
    ProofRejected : the proof is for something else
    """
    verify_value(decode_ops(proof), root, state_path(contract, key), value)
