"""The state of the application: versioned, durable together with the engine's own records, and provable.

Threads: one thread, the sequencer's, prepares and commits. Any other may read, look back and prove meanwhile:
it works on a snapshot of the store and on trees that are never changed in place. It takes the trees first, so
they may be older than the snapshot. That does no harm: every hash that changed after the height in question
is put back from the snapshot, and the others are the same in both.
"""

from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass

from chaincode.api.state import LEDGER, Overlay, Reader
from network.state.buckets import MAX_KEY_BYTES, SECRET_KEY, SECRET_ROW
from network.state.errors import ContractUnknown, StateCorrupt
from network.state.history import (
    Entry,
    SnapshotReader,
    StateReader,
    StateVersion,
    all_rows,
    encode_undo,
    go_back,
    oldest_kept,
    read_version,
    remove_step,
    require_kept,
    state_key,
    steps_back,
    write_step,
)
from network.state.proofs import StateProof, check_state, prove_value
from network.state.restore import Restore, discard_unfinished
from network.state.store import BUCKETS, STATE, Store
from network.state.trees import (
    Changes,
    Records,
    Row,
    StateTrees,
    build_trees,
    change_trees,
    hashes_above,
    root_over,
)
from network.state.views import Batch, Snapshot

HISTORY_HEIGHTS = 1_000


@dataclass(frozen=True, slots=True)
class CommittedState:
    """The committed version of the state with its Merkle trees; `fresh` before the first commit."""

    version: StateVersion
    forest: StateTrees
    fresh: bool = False


@dataclass(frozen=True, slots=True)
class Prepared:
    """A height that is computed but not yet written: its rows, bucket records and undo record."""

    base: CommittedState
    after: CommittedState
    rows: list[tuple[bytes, bytes | None]]
    records: Records
    undo: bytes | None

    @property
    def height(self) -> int:
        """Return the height."""
        return self.after.version.height

    @property
    def root(self) -> bytes:
        """Return the state root of the height."""
        return self.after.version.root


class WorldState:
    """Values by contract and key, at the last committed height and at the last `history_heights` before it.

    Raises
    ------
    ContractUnknown : the store holds keys of a contract that is not among `contracts`
    StateCorrupt : the stored bucket roots do not make the stored state root
    """

    def __init__(
        self, store: Store, contracts: Sequence[str], *, history_heights: int = HISTORY_HEIGHTS
    ) -> None:
        self._store = store
        self._contracts = _in_order(contracts)
        self._history_heights = history_heights
        discard_unfinished(store)
        self._committed = self._open()

    @property
    def height(self) -> int:
        """Return the last committed height; 0 before the first."""
        return self._committed.version.height

    @property
    def root(self) -> bytes:
        """Return the state root of the last committed height."""
        return self._committed.version.root

    def prepare(
        self,
        changes: Changes,
        *,
        height: int,
        contracts: Sequence[str] | None = None,
        compress_undo: bool = False,
    ) -> Prepared:
        """Compute the new state root and the rows to write for `changes`, without writing anything.

        Writes that change nothing are dropped. The first height may be any, each later one follows the last.
        `contracts` are those whose stores stand under this height's root: all that are known, unless said.
        Releases that do not know rules 8 cannot read an undo record that is written with `compress_undo`.

        Raises
        ------
        ContractUnknown : a change names a contract that this state does not have
        """
        base = self._committed
        if height != base.version.height + 1 and not base.fresh:
            raise ValueError(f"height {height} does not follow {base.version.height}")
        with self._store.snapshot() as snapshot:
            rows, entries, values = self._effective(snapshot, changes)
            secret = snapshot.get(STATE, SECRET_ROW)
            rehashed: Iterable[Row] = ()
            if SECRET_KEY in values.get(LEDGER, ()):
                secret, rehashed = values[LEDGER][SECRET_KEY], all_rows(snapshot)
            read = snapshot.getter(BUCKETS)
            forest, records = change_trees(base.forest, read, values, secret=secret, rehashed=rehashed)
        covered = self._contracts if contracts is None else _in_order(contracts)
        version = StateVersion(height, root_over(forest, covered), covered)
        undo = None
        if not base.fresh:
            hashes = hashes_above(base.forest, records)
            undo = encode_undo(base.version, hashes, entries, compress=compress_undo)
        return Prepared(base, CommittedState(version, forest), rows, records, undo)

    def commit(self, batch: Batch, prepared: Prepared) -> None:
        """Write a prepared height to `batch`; it becomes the current state once the batch is durable.

        Raises
        ------
        RuntimeError : another height was committed since it was prepared
        """
        if prepared.base is not self._committed:
            raise RuntimeError(
                f"height {prepared.height} was prepared over another state than the committed one"
            )
        _write(batch, STATE, prepared.rows)
        _write(batch, BUCKETS, sorted(prepared.records.items()))
        write_step(batch, prepared.after.version, prepared.undo, kept_heights=self._history_heights)
        batch.on_durable(lambda: self._follow(prepared))

    def roll_back(self, batch: Batch) -> None:
        """Write the state of the height before the last. Open the state again to use it.

        Raises
        ------
        StateCorrupt : the undo record is missing, or does not lead to that height's root
        """
        _, undo = next(steps_back(batch, self.height, self.height - 1))
        changes: Changes = {}
        undo.put_back(changes)
        earlier = self.prepare(changes, height=self.height + 1, contracts=undo.before.contracts)
        if earlier.root != undo.before.root:
            raise StateCorrupt(f"height {self.height}", "its undo record does not make the earlier root")
        _write(batch, STATE, earlier.rows)
        _write(batch, BUCKETS, sorted(earlier.records.items()))
        remove_step(batch, undo.before)

    def committed(self) -> Reader:
        """Return a reader of the current durable state; its snapshot closes when the reader is freed."""
        return StateReader(self._store.snapshot())

    def reader(self, snapshot: Snapshot) -> Reader:
        """Return a reader of the state as a snapshot has it."""
        return SnapshotReader(snapshot)

    def height_of(self, snapshot: Snapshot) -> int:
        """Return the height of the state in a snapshot."""
        version = read_version(snapshot)
        return 0 if version is None else version.height

    @contextmanager
    def at(self, height: int) -> Iterator[Reader]:
        """Read the state of a height that is kept.

        Raises
        ------
        HeightUnavailable : the height is not kept, or not reached
        """
        with self._store.snapshot() as snapshot:
            past = Overlay(StateReader(snapshot))
            past.changes = go_back(snapshot, height, kept_heights=self._history_heights)
            yield past

    def history(self, contract: str, key: str) -> list[tuple[int, bytes | None]]:
        """Return the heights that changed a key, oldest first, with the value (None: removed) that each left.

        It reaches back as far as heights are kept, which differs between nodes: for queries alone.
        """
        changes: list[tuple[int, bytes | None]] = []
        with self._store.snapshot() as snapshot:
            value = StateReader(snapshot).get(contract, key)
            latest = self.height_of(snapshot)
            oldest = oldest_kept(snapshot, latest, kept_heights=self._history_heights)
            for height, undo in steps_back(snapshot, latest, oldest):
                for changed_contract, changed_key, old in undo.entries:
                    if changed_key == key and changed_contract == contract:
                        changes.append((height, value))
                        value = old
        return changes[::-1]

    def prove(self, contract: str, key: str, *, height: int | None = None) -> StateProof:
        """Return a key's value at a height (None: the committed one) with its proof up to that height's root.

        Raises
        ------
        KeyAbsent : there is no value, and absence has no proof
        HeightUnavailable : the height is not kept, or not reached
        """
        committed = self._committed  # before the snapshot: see the head of this module
        wanted = committed.version.height if height is None else height
        with self._store.snapshot() as snapshot:
            version = require_kept(
                snapshot, wanted, latest=committed.version.height, kept_heights=self._history_heights
            )
            return prove_value(snapshot, committed.forest, version, contract, key, height=wanted)

    def export(self, snapshot: Snapshot) -> Iterator[tuple[str, str, bytes]]:
        """Yield contract, key and value of everything, in canonical order."""
        return all_rows(snapshot)

    def begin_restore(self, contracts: Sequence[str]) -> Restore:
        """Clear the state, and start restoring these contracts from a snapshot's rows.

        Raises
        ------
        ContractUnknown : one of them is not known here
        StateInUse : the state holds blocks that were executed here
        """
        for contract in contracts:
            if contract not in self._contracts:
                raise ContractUnknown(contract)
        restore = Restore(self._store, _in_order(contracts))
        self._committed = self._open()
        return restore

    def finish_restore(
        self,
        restore: Restore,
        *,
        height: int,
        root: bytes,
        write_more: Callable[[Batch], None] = lambda _: None,
    ) -> None:
        """Commit the restored rows as the state at `height`, together with what `write_more` writes.

        Earlier heights are unknown. After a refusal the restore is to be abandoned; nothing was readable.

        Raises
        ------
        RestoreRejected : the rows do not make this root
        """
        version, forest = restore.finish(height, root, self._contracts, write_more)
        self._committed = CommittedState(version, forest)

    def check(self) -> None:
        """Compute every root again from the values, back to the oldest height that is kept.

        Raises
        ------
        StateCorrupt : names the first difference
        """
        with self._store.snapshot() as snapshot:
            check_state(snapshot, self._contracts)

    def _open(self) -> CommittedState:
        with self._store.snapshot() as snapshot:
            forest = build_trees(self._contracts, snapshot.items(BUCKETS))
            version = read_version(snapshot)
        if version is None:
            return CommittedState(
                StateVersion(0, root_over(forest, self._contracts), self._contracts), forest, fresh=True
            )
        if root_over(forest, version.contracts) != version.root:
            raise StateCorrupt(f"height {version.height}", "the bucket roots do not make the state root")
        return CommittedState(version, forest)

    def _effective(
        self, snapshot: Snapshot, changes: Changes
    ) -> tuple[list[tuple[bytes, bytes | None]], list[Entry], Changes]:
        """Drop writes that change nothing; return the remaining rows, their old values and changes."""
        read = snapshot.getter(STATE)
        rows: list[tuple[bytes, bytes | None]] = []
        entries: list[Entry] = []
        values: Changes = {}
        for contract in sorted(changes):
            if contract not in self._contracts:
                raise ContractUnknown(contract)
            kept = values.setdefault(contract, {})
            for key, value in sorted(changes[contract].items()):
                row = state_key(contract, key)
                if len(row) > MAX_KEY_BYTES:
                    raise ValueError(f"{contract}:{key[:40]}... is longer than a key may be")
                old = read(row)
                if old != value:
                    rows.append((row, value))
                    entries.append((contract, key, old))
                    kept[key] = value
        return rows, entries, values

    def _follow(self, prepared: Prepared) -> None:
        self._committed = prepared.after


def _in_order(contracts: Sequence[str]) -> tuple[str, ...]:
    """Validate and sort contract names; as identifiers, they sort in the same order as their buckets."""
    for contract in contracts:
        if not (contract.isascii() and contract.isidentifier()):
            raise ValueError(f"contracts: {contract!r} is no identifier")
    return tuple(sorted(set(contracts)))


def _write(batch: Batch, table: str, rows: list[tuple[bytes, bytes | None]]) -> None:
    for key, value in rows:
        if value is None:
            batch.delete(table, key)
        else:
            batch.put(table, key, value)
