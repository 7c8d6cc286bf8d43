"""The outbox: a folder from which a relay submits records that must not carry a meter's name."""

import secrets
from pathlib import Path
from typing import Final

from chaincode.api import Record
from chaincode.api.records import encode
from chaincode.existence.records import SignedTree, Spend
from identity import files

TREE: Final = "tree"
RECEIPT: Final = "receipt"
"""Prefixes of the file names."""


class QueuedTree(Record, frozen=True, kw_only=True):
    """A tree that waits to be published."""

    epoch: int
    tree: SignedTree


def queue_tree(outbox: Path, epoch: int, tree: SignedTree) -> Path:
    """Write a tree into the outbox under a random name."""
    return _queue(outbox, TREE, QueuedTree(epoch=epoch, tree=tree))


def queue_receipt(outbox: Path, receipt: Spend) -> Path:
    """Write a receipt into the outbox under a random name."""
    return _queue(outbox, RECEIPT, receipt)


def _queue(outbox: Path, kind: str, record: Record) -> Path:
    path = outbox / f"{kind}-{secrets.token_hex(16)}.json"
    draft = path.with_suffix(".new")
    files.write_new(draft, encode(record), mode=files.PRIVATE)
    return draft.rename(path)
