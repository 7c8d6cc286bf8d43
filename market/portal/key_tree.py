"""The Merkle tree of a certificate of existence, with the path from one key to the root, for drawing."""

from collections.abc import Sequence
from typing import Final, NamedTuple

import msgspec

from chaincode.existence.records import Spend
from identity.digests import leaf_hash, node_hash

DRAWN_LEVELS: Final = 7
"""Below this level, the branches would merge into one area, so only the path is drawn."""


class PathStep(msgspec.Struct, frozen=True, kw_only=True):
    """A node on the path, and the hash beside it that the receipt has supplied; the root has none."""

    hash: str
    beside: str


class KeyPath(msgspec.Struct, frozen=True, kw_only=True):
    """The path of a receipt's one-time key, recomputed from the receipt.

    Fields
    ------
    index : the key's place among the leaves
    steps : from the root down to the key's leaf
    is_verified : whether the path leads to the root that the receipt names
    """

    index: int
    steps: list[PathStep]
    is_verified: bool


class TreeDrawing(NamedTuple):
    """A tree in which x is a percentage of the width, and y is the level, 0 being the root's.

    Attributes
    ----------
    branches, path : SVG paths of the whole tree, and of the way from the root to the key
    path_x, beside_x : for each level, the node on that way and its sibling
    """

    branches: str
    path: str
    path_x: list[float]
    beside_x: list[float]


def key_path_of(receipt: Spend) -> KeyPath:
    """Hash a receipt's key up to the root, as the contract does."""
    reached = leaf_hash(receipt.public_key)
    steps = []
    for height, beside in enumerate(receipt.path):
        steps.append(PathStep(hash=reached.hex(), beside=beside.hex()))
        is_right = receipt.index >> height & 1
        reached = node_hash(beside, reached) if is_right else node_hash(reached, beside)
    steps.append(PathStep(hash=reached.hex(), beside=""))
    return KeyPath(index=receipt.index, steps=steps[::-1], is_verified=reached.hex() == receipt.root)


def draw_tree(depth: int, index: int) -> TreeDrawing:
    """Lay out a tree of `2 ** depth` keys, and the path to the key at `index`."""
    places = [index >> (depth - level) for level in range(depth + 1)]
    path_x = [_x(level, place) for level, place in enumerate(places)]
    beside_x = [_x(level, place ^ 1) for level, place in enumerate(places)]
    branches = "".join(
        f"M{_x(level - 1, place // 2)},{level - 1}L{_x(level, place)},{level}"
        for level in range(1, min(depth, DRAWN_LEVELS) + 1)
        for place in range(2**level)
    )
    return TreeDrawing(branches, _joined(path_x), path_x, beside_x)


def _x(level: int, place: int) -> float:
    return round(100 * (place + 0.5) / (1 << level), 2)


def _joined(path_x: Sequence[float]) -> str:
    return "M" + "L".join(f"{x},{level}" for level, x in enumerate(path_x))
