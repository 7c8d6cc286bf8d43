"""A durable key-value store with named tables in one folder, built on LMDB.

Threads: any thread may open a snapshot at any time, also while a batch is written, and one thread at a time
may use it. One thread at a time writes: a second `batch` waits for the first. An open snapshot keeps the
pages that it sees from being reused, so one that is never closed makes the file grow.
"""

import errno
import gc
import os
import resource
import shlex
import shutil
import threading
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from weakref import WeakSet

import lmdb

from identity.files import sync_folder
from network.state.damage import DATA_FILE, require_all_pages, require_not_empty
from network.state.errors import StateCorrupt, StorageDamaged, StorageFailed, StorageFull, StorageInUse
from network.state.views import Batch, Snapshot
from wattloom.errors import MachineFault
from wattloom.file_locks import is_locked, lock_file
from wattloom.formats import FormatRefused, newer_format

STATE, BUCKETS, UNDO, META = "state", "buckets", "undo", "meta"
OWN_TABLES = (STATE, BUCKETS, UNDO, META)

DROPPED, DROPPED_KEPT = "dropped", "dropped_kept"
HISTORY = "key_history"
LATER_TABLES = (DROPPED, DROPPED_KEPT, HISTORY)
"""Tables that earlier releases do not create, so a store opened read-only may lack them."""

FORMAT = 1
"""The format version of tables, keys and rows. It has its own table, outside the state root and restores."""

_FORMAT_TABLE, _FORMAT_KEY = b"format", b"version"
VERSION_IN_FORMAT_0 = b"state/standing"

MAP_BYTES = 64 << 30
"""Address space that a store starts with; the file is only as large as what is in it."""

MAX_TABLES = 32
MAX_SNAPSHOTS = 512
SPARE_SNAPSHOTS = 64
CLOSE_TO_FULL_BYTES = 1 << 20

_FULL_CODES = {errno.ENOSPC, errno.EDQUOT, errno.EFBIG}


class Store:
    """A folder with tables: `OWN_TABLES`, `LATER_TABLES` and the ones named on opening.

    A store that is not `durable` skips fsync: for scratch copies that a crash may take. One that is
    `replayed` syncs once a batch, not twice: a power cut may take the last batch, whole, and its engine
    executes that again. `map_bytes` is address space, not disk; it doubles when half of it is used and nobody
    reads. `oldest_format` is for readers that understand older stores.

    Raises
    ------
    FormatRefused : it has another format; nothing was written
    StorageInUse : it is open for writing already
    StorageDamaged : its file is empty, cut short or overwritten
    StorageFailed : there is no store to read, or it cannot be opened
    """

    def __init__(
        self,
        path: Path,
        tables: Sequence[str] = (),
        *,
        read_only: bool = False,
        durable: bool = True,
        replayed: bool = False,
        map_bytes: int = MAP_BYTES,
        oldest_format: int = FORMAT,
    ) -> None:
        self.path = path
        self._claim = None if read_only else _claim(path)
        self._snapshots: WeakSet[Snapshot] = WeakSet()
        self._gate = threading.Lock()
        self._write_lock = threading.Lock()
        self._writer: int | None = None
        try:
            self._environment = _open(
                path,
                read_only=read_only,
                durable=durable,
                syncs_twice=durable and not replayed,
                map_bytes=map_bytes,
            )
            self.format = self._require_format(oldest_format, read_only=read_only)
            self._handles = {
                name: self._environment.open_db(name.encode(), create=not read_only)
                for name in dict.fromkeys((*OWN_TABLES, *tables))
            }
            for name in LATER_TABLES:
                with suppress(lmdb.NotFoundError):
                    self._handles[name] = self._environment.open_db(name.encode(), create=not read_only)
            if not read_only:
                for folder in (path, path.parent):
                    sync_folder(folder)
        except lmdb.Error as error:
            self._release()
            raise self._fault(error) from error
        except StorageDamaged:
            self._release()
            raise

    def _require_format(self, oldest: int, *, read_only: bool) -> int:
        """Return the store's format, refusing an unsupported one; record it in a writable store."""
        stated = self._peek(_FORMAT_TABLE, _FORMAT_KEY)
        found: int | None
        if stated is None:  # releases up to 861bf0a stated none
            found = FORMAT if self._peek(META.encode(), VERSION_IN_FORMAT_0) is None else 0
        else:
            found = int(stated) if stated.isdigit() else None
        if found is None or not oldest <= found <= FORMAT:
            self.close()
            raise _refusal(self.path, found)
        if stated is None and not read_only:
            with self._environment.begin(write=True) as transaction:
                table = self._environment.open_db(_FORMAT_TABLE, txn=transaction)
                transaction.put(_FORMAT_KEY, b"%d" % found, db=table)
        return found

    def _peek(self, table: bytes, key: bytes) -> bytes | None:
        try:
            handle = self._environment.open_db(table, create=False)
        except lmdb.NotFoundError:
            return None
        with self._environment.begin() as transaction:
            return transaction.get(key, db=handle)

    def close(self) -> None:
        """End every view and let another process write."""
        with self._write_lock, self._gate:
            self._environment.close()
            self._release()

    def __enter__(self) -> "Store":
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def snapshot(self) -> Snapshot:
        """Open a view of what is durable now; close it, or use it as a context manager."""
        try:
            with self._gate:
                snapshot = Snapshot(self._begin(), self._handles, self._fault)
                self._snapshots.add(snapshot)
        except lmdb.Error as error:
            raise self._fault(error) from error
        return snapshot

    def table_bytes(self, table: str) -> int:
        """Return the number of bytes that a table's pages occupy in the file."""
        try:
            with self._gate, self._begin() as transaction:
                found = transaction.stat(self._handles[table])
        except lmdb.Error as error:
            raise self._fault(error) from error
        return found["psize"] * (found["branch_pages"] + found["leaf_pages"] + found["overflow_pages"])

    def copy_to(self, folder: Path) -> None:
        """Write a compact copy of what is durable now into an empty folder; others may write meanwhile."""
        try:
            self._environment.copy(str(folder), compact=True)
        except lmdb.Error as error:
            raise self._fault(error) from error

    @contextmanager
    def batch(self) -> Iterator[Batch]:
        """Yield a write batch, which is committed durably on exit and discarded on any exception.

        Raises
        ------
        StorageFull, StorageFailed : nothing of the batch was written
        """
        if self._writer == threading.get_ident():
            raise RuntimeError("this thread writes a batch already")
        with self._write_lock:
            self._writer = threading.get_ident()
            try:
                yield from self._write()
            except lmdb.Error as error:
                raise self._fault(error) from error
            finally:
                self._writer = None

    def _begin(self) -> "lmdb.Transaction[bytes]":
        """Begin a read transaction; if no reader slot is free, collect closed snapshots and retry."""
        try:
            return self._environment.begin()
        except lmdb.ReadersFullError:
            gc.collect()
            return self._environment.begin()

    def _write(self) -> Iterator[Batch]:
        self._environment.reader_check()  # a reader that was killed must not hold pages back
        self._widen_map()
        transaction = self._environment.begin(write=True)
        batch = Batch(transaction, self._handles, self._fault)
        try:
            yield batch
            transaction.commit()
        finally:
            transaction.abort()  # of no effect after a commit
        for callback in batch.callbacks:
            callback()

    def _widen_map(self) -> None:
        """Double LMDB's memory map when half of it is used; this is possible only while nobody reads."""
        info = self._environment.info()
        used_bytes = (info["last_pgno"] + 1) * self._environment.stat()["psize"]
        if used_bytes * 2 < info["map_size"]:
            return
        with self._gate:
            if not any(snapshot.is_open for snapshot in self._snapshots):
                self._environment.set_mapsize(info["map_size"] * 2)

    def _fault(self, error: lmdb.Error) -> MachineFault:
        """Convert an LMDB error to a `MachineFault` with a message for the operator."""
        if isinstance(error, lmdb.MapFullError):
            return StorageFull(self.path, "its address space is used up; close long readers or start again")
        if error.code in _FULL_CODES or (error.code == errno.EIO and self._lacks_room()):
            return StorageFull(self.path, "free space on its disk or raise the quota, then start again")
        if isinstance(error, lmdb.ReadersFullError):
            return StorageFailed(
                self.path, f"{MAX_SNAPSHOTS} snapshots are open; close readers and try again"
            )
        if isinstance(error, lmdb.InvalidError | lmdb.CorruptedError | lmdb.PageNotFoundError):
            return StorageDamaged(self.path, f"{DATA_FILE} is cut short or overwritten ({error})")
        return StorageFailed(self.path, str(error))

    def _lacks_room(self) -> bool:
        """Tell whether an I/O error, which LMDB reports for a short write, came from a lack of space."""
        if shutil.disk_usage(self.path).free < CLOSE_TO_FULL_BYTES:
            return True
        limit, _ = resource.getrlimit(resource.RLIMIT_FSIZE)
        size = (self.path / DATA_FILE).stat().st_size
        return limit != resource.RLIM_INFINITY and size > limit - CLOSE_TO_FULL_BYTES

    def _release(self) -> None:
        if self._claim is not None:
            os.close(self._claim)
            self._claim = None


def _refusal(path: Path, found: int | None) -> MachineFault:
    if found is None:
        return StateCorrupt(f"the format of {path}", "it is no number")
    if found > FORMAT:
        return newer_format(f"the ledger's store {path}", found, FORMAT)
    return FormatRefused(
        f"the ledger's store {path} has format {found} (release a6a5cb2), and this release of Wattloom "
        f"executes format {FORMAT}: go on in a new folder with "
        f"`wattloom ledger carry-over {shlex.quote(str(path.parent))} NEW_FOLDER`"
    )


def _open(
    path: Path, *, read_only: bool, durable: bool, syncs_twice: bool, map_bytes: int
) -> lmdb.Environment:
    require_not_empty(path)
    if durable and not read_only and not (path / DATA_FILE).exists():
        _create_file(path)
    environment = lmdb.open(
        str(path),
        map_size=max(map_bytes, 4 * _file_bytes(path)),
        readonly=read_only,
        create=not read_only,
        sync=durable,
        metasync=syncs_twice,
        mode=0o600,
        max_dbs=MAX_TABLES,
        max_readers=MAX_SNAPSHOTS,
        max_spare_txns=SPARE_SNAPSHOTS,
    )
    try:
        require_all_pages(path, environment)
    except StorageDamaged:
        environment.close()
        raise
    environment.reader_check()  # slots of processes that were killed
    return environment


def _create_file(path: Path) -> None:
    """Create the file under another name first, so that a crash leaves nothing that looks like damage."""
    draft = path / f"{DATA_FILE}.new"
    if draft.exists():  # left by a crash
        draft.unlink()
    with lmdb.open(str(draft), subdir=False, lock=False, mode=0o600) as environment:
        environment.sync(True)
    draft.rename(path / DATA_FILE)
    sync_folder(path)


def _file_bytes(path: Path) -> int:
    try:
        return (path / DATA_FILE).stat().st_size
    except FileNotFoundError:
        return 0


def is_being_written(path: Path) -> bool:
    """Tell whether a store is open for writing, in this process or another."""
    try:
        return is_locked(path / "writer.lock")
    except OSError:
        return False


def _claim(path: Path) -> int:
    """Make the folder private and take its writer lock; return the descriptor that holds the lock."""
    try:
        path.mkdir(mode=0o700, parents=True, exist_ok=True)
        path.chmod(0o700)
        with lock_file(path / "writer.lock", mode=0o600) as lock:
            return os.dup(lock.fileno())  # the garbage collector must not release the lock of an open store
    except BlockingIOError:
        raise StorageInUse(path, "another process is writing it; stop that one first") from None
    except OSError as error:
        raise StorageFailed(path, f"{error.strerror}: choose a folder that this user owns") from error
