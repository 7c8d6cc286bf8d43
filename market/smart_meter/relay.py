"""The relay submits trees and receipts under its own name, in batches and in random order.

Meters write them into the outbox folder, without their names.
"""

import secrets
from itertools import islice
from pathlib import Path
from typing import Final, NamedTuple, TypeVar

from chaincode.api import AlreadyExists, Record
from chaincode.api.records import MalformedRecord, decode
from chaincode.existence.errors import EpochNotRunning, KeySpent
from chaincode.existence.records import MAX_TREES_AT_ONCE, Publish, SignedTree, Spend
from market.smart_meter.outbox import RECEIPT, TREE, QueuedTree
from network.client import Client, Refused

R = TypeVar("R", bound=Record)

SIGNATURES_AT_ONCE: Final = 600
"""Maximum number of witnesses' signatures in one transaction."""

KNOWN = {AlreadyExists.code, KeySpent.code}
"""Refusal codes which mean that the ledger has the record already."""


class Relayed(NamedTuple):
    """The result of a relay run: counts of accepted trees and receipts, of early items, and the refusals."""

    trees: int
    receipts: int
    early: int
    refused: dict[str, str]


class Relay:
    """Submits an outbox's files to a ledger, as a member with the role relayer."""

    def __init__(self, outbox: Path, client: Client) -> None:
        self._outbox = outbox
        self._client = client
        self._refused: dict[str, str] = {}
        self._early = 0

    def run(self) -> Relayed:
        """Submit each file once, and delete those that the ledger has."""
        self._refused, self._early = {}, 0
        trees = sum(self._publish(*batch) for batch in self._batches())
        receipts = [path for path in self._files(RECEIPT) if self._spend(path)]
        return Relayed(trees, len(receipts), self._early, self._refused)

    def _batches(self) -> list[tuple[int, dict[Path, SignedTree]]]:
        """Return the trees of each epoch by root, in batches that fit into a transaction."""
        epochs: dict[int, dict[Path, SignedTree]] = {}
        for path in self._files(TREE):
            left = self._read(path, QueuedTree)
            if left is not None:
                epochs.setdefault(left.epoch, {})[path] = left.tree
        batches = []
        for epoch, trees in sorted(epochs.items()):
            ordered = iter(sorted(trees.items(), key=lambda item: item[1].root))
            signatures = max(len(tree.signatures) for tree in trees.values()) or 1
            at_once = max(1, min(MAX_TREES_AT_ONCE, SIGNATURES_AT_ONCE // signatures))
            while batch := dict(islice(ordered, at_once)):
                batches.append((epoch, batch))
        return batches

    def _publish(self, epoch: int, batch: dict[Path, SignedTree]) -> int:
        """Publish a batch; if the ledger refuses it, publish its trees one by one."""
        try:
            self._client.submit("existence:publish", Publish(epoch=epoch, trees=list(batch.values())))
        except Refused as refusal:
            if len(batch) > 1:
                return sum(self._publish(epoch, {path: tree}) for path, tree in batch.items())
            self._handle_refusal(next(iter(batch)), refusal)
            return 0
        for path in batch:
            path.unlink()
        return len(batch)

    def _spend(self, path: Path) -> bool:
        receipt = self._read(path, Spend)
        if receipt is None:
            return False
        try:
            self._client.submit("existence:spend", receipt)
        except Refused as refusal:
            self._handle_refusal(path, refusal)
            return False
        path.unlink()
        return True

    def _handle_refusal(self, path: Path, refusal: Refused) -> None:
        """Keep a refused file if it is early, delete it if the ledger has it, else rename to `.refused`."""
        if _is_early(refusal):
            self._early += 1
        elif refusal.code in KNOWN:
            path.unlink()
        else:
            self._refused[path.name] = refusal.code
            path.rename(path.with_suffix(".refused"))

    def _read(self, path: Path, kind: type[R]) -> R | None:
        try:
            return decode(path.read_bytes(), kind)
        except (MalformedRecord, OSError):
            self._refused[path.name] = "UNREADABLE"
            path.rename(path.with_suffix(".refused"))
            return None

    def _files(self, kind: str) -> list[Path]:
        """Return the files of a kind in random order."""
        found = sorted(self._outbox.glob(f"{kind}-*.json"))
        secrets.SystemRandom().shuffle(found)
        return found


def _is_early(refusal: Refused) -> bool:
    """Tell whether a receipt's epoch has not begun: meters sign as soon as their tree is published."""
    facts = refusal.details
    return refusal.code == EpochNotRunning.code and int(facts["block_time_s"]) < int(facts["starts_at_s"])
