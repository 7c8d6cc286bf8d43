"""A meter's durable state: its trees, its questions to witnesses, and which keys it has used.

Before a key signs, its use is written here and then in the rollback counter. The counter is kept outside of
backups, so a folder that is behind its counter, or has none, was restored from a backup.
"""

import secrets
from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import closing, contextmanager
from itertools import count
from pathlib import Path
from typing import Final, NamedTuple

from identity import files
from market.smart_meter.errors import AlreadyRead, AlreadyReceipted, MeterUnusable, NoKeyLeft, NotReceived
from wattloom.formats import SqliteFormat


class RollbackCounter:
    """The number of changes to a meter's state, in a file that is replaced durably."""

    def __init__(self, path: Path) -> None:
        self.path = path

    def read(self) -> int | None:
        """Return the number, or None if there is no file; raise `MeterUnusable` if it holds no number."""
        if not self.path.exists():
            return None
        text = files.read_private(self.path)
        if not text.isdigit():
            raise MeterUnusable(f"{self.path}: holds no number; remove it, and the meter discards its trees")
        return int(text)

    def write(self, generation: int) -> None:
        """Replace the number; it is on the disk when this returns."""
        files.make_folder(self.path.parent)
        files.replace(self.path, str(generation).encode(), mode=files.PRIVATE)
        files.sync_folder(self.path.parent)


_SLOT: Final = """
CREATE TABLE slot (
  starts_at_s INTEGER PRIMARY KEY, ends_at_s INTEGER NOT NULL, net_wh INTEGER NOT NULL,
  unreceipted_wh INTEGER NOT NULL CHECK (unreceipted_wh >= 0));
"""

_SCHEMA: Final = """
CREATE TABLE meter (
  one INTEGER PRIMARY KEY CHECK (one = 1), chain_id TEXT NOT NULL, generation INTEGER NOT NULL);
CREATE TABLE tree (
  id INTEGER PRIMARY KEY, epoch INTEGER NOT NULL, number INTEGER NOT NULL, depth INTEGER NOT NULL,
  salt BLOB NOT NULL UNIQUE, root BLOB NOT NULL UNIQUE, public_keys BLOB NOT NULL,
  published INTEGER NOT NULL DEFAULT 0, discarded INTEGER NOT NULL DEFAULT 0, UNIQUE (epoch, number));
CREATE TABLE question (
  tree INTEGER NOT NULL REFERENCES tree, position INTEGER NOT NULL, blind_key BLOB NOT NULL,
  blinded BLOB NOT NULL, inverse BLOB NOT NULL, signature BLOB, PRIMARY KEY (tree, position));
CREATE TABLE used (
  tree INTEGER NOT NULL REFERENCES tree, place INTEGER NOT NULL, epoch INTEGER NOT NULL,
  subject BLOB NOT NULL UNIQUE, energy_wh INTEGER NOT NULL, contract TEXT NOT NULL,
  PRIMARY KEY (tree, place));
"""

METER_FORMAT: Final = SqliteFormat(
    _SCHEMA + _SLOT,
    steps={0: "ALTER TABLE used ADD COLUMN contract TEXT NOT NULL DEFAULT 'existence';" + _SLOT},
    unstated=lambda db: int(bool(db.execute("PRAGMA table_info(slot)").fetchall())),
)

_NOTHING_LEFT: Final = "UPDATE slot SET unreceipted_wh = 0"
"""Marks all received energy as receipted, because a copy of the meter may have signed for any of it."""

_TREE: Final = "id, epoch, number, depth, salt, root, public_keys"


class KeptTree(NamedTuple):
    """A tree of one-time keys; the private keys follow from the meter's secret and the salt.

    `public_keys` are the DER SubjectPublicKeyInfos of the leaves, one after the other.
    """

    id: int
    epoch: int
    number: int
    depth: int
    salt: bytes
    root: bytes
    public_keys: bytes


class WitnessQuestion(NamedTuple):
    """A question to one witness about one tree, how to unblind its answer, and the signature once it came."""

    tree: int
    position: int
    blind_key: bytes
    blinded: bytes
    inverse: int
    signature: bytes | None


class Use(NamedTuple):
    """The one-time key that is reserved for a receipt's subject: its tree, and its leaf index."""

    tree: KeptTree
    place: int


class MeterStore:
    """A meter's state in SQLite, durable at every step; `discarded` counts the trees discarded at opening."""

    def __init__(self, path: Path, counter: RollbackCounter) -> None:
        self._counter = counter
        counted = counter.read()
        self._db = METER_FORMAT.open(path)
        self._db.execute("PRAGMA journal_mode = TRUNCATE")
        self._db.execute("PRAGMA synchronous = EXTRA")
        self._db.execute("PRAGMA foreign_keys = ON")
        self.chain_id, self._generation = self._db.execute(
            "SELECT chain_id, generation FROM meter"
        ).fetchone()
        self.discarded: Final = self._discard_if_restored(counted)

    @classmethod
    def create(cls, path: Path, counter: RollbackCounter, *, chain_id: str) -> None:
        """Create the state of a new meter."""
        path.touch(mode=0o600, exist_ok=False)
        with closing(METER_FORMAT.open(path)) as db:
            db.execute("INSERT INTO meter VALUES (1, ?, 0)", (chain_id,))
        counter.write(0)

    def close(self) -> None:
        """Close the database."""
        self._db.close()

    def trees(self, epoch: int) -> list[KeptTree]:
        """Return the trees of an epoch that were not discarded, in their order."""
        found = self._db.execute(
            f"SELECT {_TREE} FROM tree WHERE epoch = ? AND NOT discarded ORDER BY number",  # noqa: S608 - constant
            (epoch,),
        )
        return [KeptTree(*row) for row in found]

    def count_trees(self, epoch: int) -> int:
        """Return the number of an epoch's trees, including discarded ones, since these are not replaced."""
        found = self._db.execute("SELECT count(*) FROM tree WHERE epoch = ?", (epoch,))
        return int(found.fetchone()[0])

    def unpublished(self, epoch: int) -> list[KeptTree]:
        """Return the epoch's trees that are not on the ledger yet."""
        published = self._published()
        return [tree for tree in self.trees(epoch) if tree.id not in published]

    def keep_tree(self, epoch: int, number: int, depth: int, salt: bytes, root: bytes, keys: bytes) -> None:
        """Store a new tree."""
        with self._step():
            self._db.execute(
                "INSERT INTO tree (epoch, number, depth, salt, root, public_keys) VALUES (?, ?, ?, ?, ?, ?)",
                (epoch, number, depth, salt, root, keys),
            )

    def mark_published(self, root: bytes) -> None:
        """Note that a tree is on the ledger, so that its keys may sign."""
        self._db.execute("UPDATE tree SET published = 1 WHERE root = ?", (root,))

    def questions(self, tree: KeptTree) -> list[WitnessQuestion]:
        """Return the questions about a tree, by position of the witness."""
        found = self._db.execute(
            "SELECT tree, position, blind_key, blinded, inverse, signature FROM question WHERE tree = ?"
            " ORDER BY position",
            (tree.id,),
        )
        return [
            WitnessQuestion(id_, position, blind_key, blinded, int.from_bytes(inverse, "big"), signature)
            for id_, position, blind_key, blinded, inverse, signature in found
        ]

    @contextmanager
    def one_commit(self) -> Iterator[None]:
        """Store the questions or signatures of a `with` block in one transaction; roll back on error."""
        with self._db:
            self._db.execute("BEGIN")
            yield

    def keep_question(self, question: WitnessQuestion) -> None:
        """Store a question before it is asked."""
        inverse = question.inverse.to_bytes(len(question.blinded), "big")
        row = (question.tree, question.position, question.blind_key, question.blinded, inverse)
        self._db.execute(
            "INSERT INTO question (tree, position, blind_key, blinded, inverse) VALUES (?, ?, ?, ?, ?)", row
        )

    def keep_signature(self, question: WitnessQuestion, signature: bytes) -> None:
        """Store a witness's signature."""
        self._db.execute(
            "UPDATE question SET signature = ? WHERE tree = ? AND position = ?",
            (signature, question.tree, question.position),
        )

    def keep_reading(self, starts_at_s: int, slot_s: int, net_wh: Sequence[int]) -> None:
        """Store the net energy of consecutive slots; raise `AlreadyRead` if that would change a reading."""
        rows = [
            (at_s, at_s + slot_s, wh, max(wh, 0))
            for at_s, wh in zip(count(starts_at_s, slot_s), net_wh, strict=False)
        ]
        known = self._db.execute(
            "SELECT starts_at_s, ends_at_s, net_wh FROM slot WHERE starts_at_s < ? AND ends_at_s > ?",
            (starts_at_s + slot_s * len(rows), starts_at_s),
        ).fetchall()
        if changed := sorted(set(known) - {row[:3] for row in rows}):
            raise AlreadyRead(slot_start_s=changed[0][0])
        with self._step():
            self._db.executemany("INSERT OR IGNORE INTO slot VALUES (?, ?, ?, ?)", rows)

    def net_wh(self, slots: range) -> dict[int, int]:
        """Return the net energy of those of these slots that were read, by their starts."""
        query = "SELECT starts_at_s, ends_at_s, net_wh FROM slot WHERE starts_at_s >= ? AND starts_at_s < ?"
        found = self._db.execute(query, (slots.start, slots.stop))
        return {
            start_s: wh for start_s, end_s, wh in found if start_s in slots and end_s - start_s == slots.step
        }

    def use_key(self, epoch: int, subject: bytes, energy_wh: int, contract: str, *, received: range) -> Use:
        """Reserve a one-time key for a receipt's subject, or return the one that it already has.

        Its energy comes out of the slots that lie in `received` (seconds), and is not receipted again. Trees
        and places are drawn at random, so that an observer learns nothing from their order.

        Raises
        ------
        AlreadyReceipted : the subject has a receipt over another amount, or for another contract
        NotReceived : the slots have less energy that has no receipt yet
        NoKeyLeft : all keys of the epoch's published trees are used, or the trees were discarded
        """
        before = self._db.execute(
            "SELECT tree, place, energy_wh, contract FROM used WHERE subject = ?", (subject,)
        ).fetchone()
        if before is not None:
            tree, place, *signed = before
            if signed != [energy_wh, contract]:
                raise AlreadyReceipted(subject.hex(), *signed)
            return Use(self._usable(tree), place)
        free = self._free(epoch)
        if not free:
            raise NoKeyLeft(epoch=epoch, discarded=self._count_discarded(epoch))
        tree, place = secrets.choice(_of_least_used_trees(free))
        with self._step():
            self._take(received, energy_wh)
            self._db.execute(
                "INSERT INTO used VALUES (?, ?, ?, ?, ?, ?)",
                (tree.id, place, epoch, subject, energy_wh, contract),
            )
        return Use(tree, place)

    def receivable_wh(self, subject: bytes, received: range) -> int | None:
        """Return the energy on a subject's receipt, or else the unreceipted energy; None until it is read."""
        used = self._db.execute("SELECT energy_wh FROM used WHERE subject = ?", (subject,)).fetchone()
        if used is not None:
            return int(used[0])
        if not self._db.execute("SELECT 1 FROM slot WHERE ends_at_s >= ?", (received.stop,)).fetchone():
            return None
        query = "SELECT total(unreceipted_wh) FROM slot WHERE starts_at_s >= ? AND ends_at_s <= ?"
        return int(self._db.execute(query, (received.start, received.stop)).fetchone()[0])

    def _take(self, received: range, energy_wh: int) -> None:
        slots = self._db.execute(
            "SELECT starts_at_s, unreceipted_wh FROM slot WHERE starts_at_s >= ? AND ends_at_s <= ?"
            " ORDER BY starts_at_s",
            (received.start, received.stop),
        ).fetchall()
        if energy_wh > (left_wh := sum(wh for _, wh in slots)):
            raise NotReceived(left_wh=left_wh)
        for starts_at_s, unreceipted_wh in slots:
            taken_wh = min(energy_wh, unreceipted_wh)
            energy_wh -= taken_wh
            self._db.execute(
                "UPDATE slot SET unreceipted_wh = unreceipted_wh - ? WHERE starts_at_s = ?",
                (taken_wh, starts_at_s),
            )

    def owns(self, root: bytes) -> bool:
        """Tell whether a tree is this meter's."""
        return self._db.execute("SELECT 1 FROM tree WHERE root = ?", (root,)).fetchone() is not None

    def signed(self, subject: bytes, root: bytes) -> bool:
        """Tell whether a key of this tree was used for the subject."""
        query = "SELECT 1 FROM used JOIN tree ON tree.id = used.tree WHERE subject = ? AND root = ?"
        return self._db.execute(query, (subject, root)).fetchone() is not None

    def discard(self, epoch: int) -> int:
        """Discard the trees of an epoch, because somebody else seems to have their keys; return how many."""
        with self._step():
            self._db.execute(_NOTHING_LEFT)
            return self._db.execute(
                "UPDATE tree SET discarded = 1 WHERE epoch = ? AND NOT discarded", (epoch,)
            ).rowcount

    def left(self, epoch: int) -> int:
        """Return how many keys of an epoch may still sign."""
        return len(self._free(epoch))

    def newest_epochs(self, most: int) -> list[int]:
        """Return the last epochs for which the meter has a tree that is not discarded."""
        query = "SELECT DISTINCT epoch FROM tree WHERE NOT discarded ORDER BY epoch DESC LIMIT ?"
        return [row[0] for row in self._db.execute(query, (most,))]

    def _free(self, epoch: int) -> list[tuple[KeptTree, int]]:
        used = set(self._db.execute("SELECT tree, place FROM used WHERE epoch = ?", (epoch,)))
        published = self._published()
        return [
            (tree, place)
            for tree in self.trees(epoch)
            if tree.id in published
            for place in range(1 << tree.depth)
            if (tree.id, place) not in used
        ]

    def _published(self) -> set[int]:
        return {row[0] for row in self._db.execute("SELECT id FROM tree WHERE published")}

    def _usable(self, tree: int) -> KeptTree:
        query = f"SELECT {_TREE}, discarded FROM tree WHERE id = ?"  # noqa: S608 - constant
        row = self._db.execute(query, (tree,)).fetchone()
        *kept, discarded = row
        found = KeptTree(*kept)
        if discarded:
            raise NoKeyLeft(epoch=found.epoch, discarded=self._count_discarded(found.epoch))
        return found

    def _count_discarded(self, epoch: int) -> int:
        query = "SELECT count(*) FROM tree WHERE epoch = ? AND discarded"
        return int(self._db.execute(query, (epoch,)).fetchone()[0])

    def _discard_if_restored(self, counted: int | None) -> int:
        """Discard all trees if the counter is ahead or missing; if it is behind, update it."""
        if counted is not None and counted <= self._generation:
            if counted < self._generation:
                self._counter.write(self._generation)
            return 0
        self._generation = max(self._generation, counted or 0)
        with self._step():
            self._db.execute(_NOTHING_LEFT)
            return self._db.execute("UPDATE tree SET discarded = 1 WHERE NOT discarded").rowcount

    @contextmanager
    def _step(self) -> Iterator[None]:
        """Commit a change, then advance the counter, so that restoring an older backup is noticed."""
        self._db.execute("BEGIN IMMEDIATE")
        try:
            yield
            self._db.execute("UPDATE meter SET generation = ?", (self._generation + 1,))
            self._db.execute("COMMIT")
        except BaseException:
            self._db.execute("ROLLBACK")
            raise
        self._generation += 1
        self._counter.write(self._generation)


def _of_least_used_trees(free: list[tuple[KeptTree, int]]) -> list[tuple[KeptTree, int]]:
    """Return the free keys of the least used trees, so that as few receipts as possible share a tree."""
    left = Counter(tree.id for tree, _ in free)
    most = max(left.values())
    return [(tree, place) for tree, place in free if left[tree.id] == most]
