"""The Merkle tree over the commitments that a node knows to be certified, and its root on the ledger.

A payee can prove by it, to anybody, that a commitment was held before a time. A leaf is a commitment's id;
the hashes are those of RFC 9162.
"""

from threading import Lock
from typing import Final

from sqlalchemy import bindparam, delete, func, select, update

from chaincode.escrow.records import Commitment, HoldRoot
from identity.digests import leaf_hash
from identity.service.register import LogTree
from market.holds.database import HoldDatabase, holds
from market.holds.errors import NotRecorded

_AT_ONCE: Final = 1_000

_NEW: Final = (
    select(holds.c.purse, holds.c.number)
    .where(holds.c.certified, holds.c.leaf.is_(None))
    .order_by(holds.c.purse, holds.c.number)
    .limit(_AT_ONCE)
)
_COUNT: Final = select(func.count(holds.c.leaf))
_NUMBER: Final = (
    update(holds)
    .where(holds.c.purse == bindparam("of_purse"), holds.c.number == bindparam("of_number"))
    .values(leaf=bindparam("at"))
)
_FORGET: Final = delete(holds).where(holds.c.term < bindparam("first_term"))
_NUMBER_ANEW: Final = update(holds).values(leaf=None)
_SINCE: Final = select(holds.c.commitment_id).where(holds.c.leaf >= bindparam("size")).order_by(holds.c.leaf)
_LEAF: Final = select(holds.c.leaf).where(
    holds.c.purse == bindparam("purse"), holds.c.number == bindparam("number")
)


class HoldTree:
    """One node's tree; several of its processes may share the database."""

    def __init__(self, database: HoldDatabase) -> None:
        self._database = database
        self._lock = Lock()
        self._tree = LogTree()
        self._recorded = 0

    def grow(self) -> HoldRoot | None:
        """Add newly certified commitments to the tree; return its root, or None if the ledger has it."""
        while self._number_leaves():
            pass
        with self._lock:
            self._catch_up()
            size = self._tree.size
            if size == self._recorded:
                return None
            return HoldRoot(root=self._tree.root(size).hex(), commitments=size)

    def mark_recorded(self, root: HoldRoot) -> None:
        """Use `root`, which is on the ledger, for later proofs; rebuild the tree if it does not match."""
        with self._lock:
            self._catch_up()
            size = root.commitments
            if size <= self._tree.size and self._tree.root(size).hex() == root.root:
                self._recorded = size
            else:  # another process has forgotten a term
                self._tree = LogTree()
                self._recorded = 0

    def forget(self, *, first_term: int) -> None:
        """Forget the commitments of earlier terms, which are over; the next root covers the others."""
        with self._lock, self._database.writing() as connection:
            if connection.execute(_FORGET, {"first_term": first_term}).rowcount:
                connection.execute(_NUMBER_ANEW)
                self._tree = LogTree()
                self._recorded = 0

    def prove(self, commitment: Commitment) -> tuple[int, int, list[bytes]]:
        """Return a commitment's leaf index, the tree size and its inclusion path. May raise `NotRecorded`."""
        named = {"purse": commitment.purse, "number": commitment.number}
        with self._database.reading() as connection:
            index = connection.execute(_LEAF, named).scalar_one_or_none()
        with self._lock:
            if index is None or index >= self._recorded:
                raise NotRecorded
            return index, self._recorded, self._tree.inclusion_path(index, self._recorded)

    def _number_leaves(self) -> int:
        """Assign leaf indices to a batch of newly certified commitments; return how many."""
        with self._database.writing() as connection:
            new = connection.execute(_NEW).all()
            if new:
                first = connection.execute(_COUNT).scalar_one()
                rows = [
                    {"of_purse": purse, "of_number": number, "at": first + at}
                    for at, (purse, number) in enumerate(new)
                ]
                connection.execute(_NUMBER, rows)
        return len(new)

    def _catch_up(self) -> None:
        with self._database.reading() as connection:
            new = connection.execute(_SINCE, {"size": self._tree.size}).scalars().all()
        self._tree.extend(leaf_hash(bytes.fromhex(each)) for each in new)
