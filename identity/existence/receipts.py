"""Anonymous meter receipts: deriving one-time keys, their Merkle tree, and the messages that are signed.

Each kind of statement has a label of its own, each field its length. A tree is a salt on disk; without the
meter's secret the salt says nothing. Nothing here needs OpenSSL.

Witnesses are drawn by a public rule. An organisation's own seed is SHA-256(seed || its name). The j-th place
that it draws (j = 0, 1, 2, ...) is SHA-256(own seed || j as four bytes, big-endian), read as a big-endian
integer, modulo the number of its places; a place that was drawn already is passed over. The modulo favours no
place by more than 2^-200.
"""

import hmac
import struct
from collections.abc import Iterable, Mapping, Sequence
from hashlib import sha256
from itertools import chain, zip_longest
from typing import Final

import msgspec

from identity.digests import HASH_BYTES, P256_ORDER, leaf_hash, node_hash, with_lengths
from identity.errors import Code, IdentityRejected, InvalidRequest

_LABEL: Final = "wattloom/existence/{}/v1"


def tree_statement(chain_id: str, *, epoch: int, depth: int, root: bytes) -> bytes:
    """Return a witness's statement: a genuine meter made this tree in this epoch."""
    return _statement("tree", chain_id.encode(), _number(epoch), _number(depth), root)


def receipt_statement(chain_id: str, *, contract: str, root: bytes, subject: bytes, energy_wh: int) -> bytes:
    """Return the message of a receipt: the meter received `energy_wh` for `subject`, a SHA-256.

    It is valid only for `contract`, so that nobody can spend a copy elsewhere.
    """
    return _statement("receipt", chain_id.encode(), contract.encode(), root, subject, _number(energy_wh))


def request_statement(chain_id: str, *, epoch: int, lfdi: str, trees: int) -> bytes:
    """Return a meter's request for a number of trees in an epoch."""
    return _statement("request", chain_id.encode(), _number(epoch), bytes.fromhex(lfdi), _number(trees))


def silence_statement(chain_id: str, *, epoch: int, lfdi: str, silent: Sequence[int]) -> bytes:
    """Return a meter's report of the witnesses that have not answered it, by position."""
    return _statement("silence", chain_id.encode(), _number(epoch), bytes.fromhex(lfdi), bytes(silent))


def enlistment_statement(chain_id: str, *, lfdi: str, version: int, blind_key: bytes) -> bytes:
    """Return the message with which a meter enlists as a witness. The highest version applies."""
    return _statement("enlistment", chain_id.encode(), bytes.fromhex(lfdi), _number(version), blind_key)


def question_statement(*, epoch: int, lfdi: str, witness: str, tree: int, blinded: bytes) -> bytes:
    """Return a meter's request to one witness for one blind signature."""
    names = bytes.fromhex(lfdi), bytes.fromhex(witness)
    return _statement("question", _number(epoch), *names, _number(tree), blinded)


def reading_digest(energy: Iterable[int], salt: str) -> str:
    """Return the salted hash, in hex, of a home's energy values, one for each slot.

    The salt is 16 to 32 random bytes, in hex, known to those alone who may know the numbers.
    """
    numbers = list(energy)
    packed = struct.pack(f">{len(numbers)}q", *numbers)
    return sha256(_statement("energy", bytes.fromhex(salt), packed)).hexdigest()


def reading_statement(chain_id: str, *, lfdi: str, slot_start_s: int, slot_s: int, digest: str) -> bytes:
    """Return the statement that a meter signs for a reading: a salted hash of consecutive slots.

    A signature over the energy itself would reveal it: anybody with the public key could try likely values.
    """
    fields = _number(slot_start_s), _number(slot_s), bytes.fromhex(digest)
    return _statement("reading", chain_id.encode(), bytes.fromhex(lfdi), *fields)


def draw_statement(chain_id: str, *, epoch: int, block_hash: str) -> bytes:
    """Return the bytes whose hash is the seed of an epoch's draw."""
    return _statement("draw", chain_id.encode(), _number(epoch), bytes.fromhex(block_hash))


def _number(value: int) -> bytes:
    return value.to_bytes(8, "big")


def _statement(kind: str, *fields: bytes) -> bytes:
    return with_lengths(_LABEL.format(kind).encode(), *fields)


SECRET_BYTES: Final = 32
TREE_SALT_BYTES: Final = 32


def derive_scalar(secret: bytes, salt: bytes, index: int) -> int:
    """Derive the private scalar of a tree's key number `index`, uniformly distributed in 1 .. n-1.

    64 bytes of HMAC-SHA-256 output are reduced, twice as many as the number has, so that no number is
    favoured by more than 2^-250. Source: FIPS 186-5, A.2.1.
    """
    label = b"wattloom/existence/key/v1" + salt + index.to_bytes(4, "big")
    long = b"".join(hmac.digest(secret, label + bytes([half]), "sha256") for half in (0, 1))
    return int.from_bytes(long, "big") % (P256_ORDER - 1) + 1


MIN_DEPTH: Final = 4
MAX_DEPTH: Final = 10


class Tree:
    """A Merkle tree of one-time public keys; raises `InvalidRequest` unless there are 2^4 to 2^10."""

    def __init__(self, public_keys: Sequence[bytes]) -> None:
        self.depth: Final = len(public_keys).bit_length() - 1
        if len(public_keys) != 1 << max(self.depth, 0) or not MIN_DEPTH <= self.depth <= MAX_DEPTH:
            raise InvalidRequest(
                f"tree: {len(public_keys)} keys, must be a power of two"
                f" from {1 << MIN_DEPTH} to {1 << MAX_DEPTH}"
            )
        self._levels = [[leaf_hash(key) for key in public_keys]]
        while len(below := self._levels[-1]) > 1:
            self._levels.append([node_hash(*below[at : at + 2]) for at in range(0, len(below), 2)])

    @property
    def root(self) -> bytes:
        """The hash over all keys."""
        return self._levels[-1][0]

    def path(self, index: int) -> tuple[bytes, ...]:
        """Return a leaf's Merkle path: the sibling hashes from the leaf up to the root."""
        return tuple(level[(index >> height) ^ 1] for height, level in enumerate(self._levels[:-1]))


def check_path(public_key: bytes, index: int, path: Sequence[bytes], *, root: bytes, depth: int) -> None:
    """Raise `IdentityRejected` unless the path proves the key at `index`. Source: RFC 9162, 2.1.3.2."""
    # (1) The path has the tree's depth, and the index names one of its leaves.
    if len(path) != depth or any(len(sibling) != HASH_BYTES for sibling in path):
        raise IdentityRejected(Code.EXISTENCE_PATH, f"path: must be {depth} hashes of {HASH_BYTES} bytes")
    if not 0 <= index < 1 << depth:
        raise IdentityRejected(Code.EXISTENCE_PATH, f"index: {index}, must be 0 to {(1 << depth) - 1}")
    # (2) Hashing upwards from the leaf gives the root. Each bit of the index gives the side at one level.
    node = leaf_hash(public_key)
    for height, sibling in enumerate(path):
        is_right_child = index >> height & 1
        node = node_hash(sibling, node) if is_right_child else node_hash(node, sibling)
    if node != root:
        raise IdentityRejected(Code.EXISTENCE_ROOT, "path: does not lead from the key to the tree's root")


class Receipt(msgspec.Struct, frozen=True):
    """A genuine meter's statement that it received energy, signed by a one-time key.

    `public_key` is DER SubjectPublicKeyInfo, `index` its place in the tree under `root`, `path` the hashes
    from the leaf up; `subject` is a SHA-256, for example of a commitment to pay.
    """

    root: bytes
    index: int
    path: tuple[bytes, ...]
    public_key: bytes
    subject: bytes
    energy_wh: int
    signature: bytes


MODULUS_BYTES: Final = 256
"""The length of a witness's public key, which is an RSA modulus of exactly 2,048 bits."""

EXPONENT: Final = 65_537
PSS_SALT_BYTES: Final = 48
"""The salt length of RSABSSA-SHA384-PSS-Deterministic. Source: RFC 9474, 5."""


def modulus(blind_key: bytes) -> int:
    """Return a witness's public key as an RSA modulus; raise `IdentityRejected` if it is malformed."""
    number = int.from_bytes(blind_key, "big")
    if len(blind_key) != MODULUS_BYTES or blind_key[0] < 0x80 or number % 2 == 0:
        raise IdentityRejected(Code.KEY_MALFORMED, "blind key: must be an odd modulus of exactly 2,048 bits")
    return number


def draw_seed(chain_id: str, *, epoch: int, block_hash: str) -> bytes:
    """Return the seed of an epoch's draw, from the hash of the block that closes its requests."""
    return sha256(draw_statement(chain_id, epoch=epoch, block_hash=block_hash)).digest()


def draw_witnesses(seed: bytes, *, places: Mapping[str, int], number: int) -> list[tuple[str, int]]:
    """Draw up to `number` witnesses, each as its organisation and its index in that one's roll.

    Organisations take turns in random order, so that none has more than an even share, however many meters it
    enlists. `places` says how many witnesses each has.
    """
    seeds = {sha256(seed + organisation.encode()).digest(): organisation for organisation in places}
    rolls = [
        [(seeds[own], place) for place in _draw_places(own, places[seeds[own]], number)]
        for own in sorted(seeds)
    ]
    rounds = zip_longest(*rolls)
    return [witness for witness in chain.from_iterable(rounds) if witness is not None][:number]


def _draw_places(seed: bytes, places: int, number: int) -> list[int]:
    """Return `number` different places out of 0 .. places-1 (all of them, if there are fewer)."""
    drawn: list[int] = []
    j = 0
    while len(drawn) < min(number, places):
        place = int.from_bytes(sha256(seed + j.to_bytes(4, "big")).digest(), "big") % places
        if place not in drawn:
            drawn.append(place)
        j += 1
    return drawn
