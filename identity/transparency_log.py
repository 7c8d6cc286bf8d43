"""The log of issued certificates: signed tree heads, proofs, and a monitor that follows it.

Source: RFC 9162, 2. The log only grows, its heads are signed, its root is that of its entries, and all
entries are announced. A monitor keeps what it has seen (some tens of hashes), so that it notices a log that
shows it another past.
"""

from collections.abc import Iterator, Mapping, Sequence
from hashlib import sha256
from pathlib import Path
from typing import Final, Protocol

import msgspec

from identity.credentials import SigningKey
from identity.digests import HASH_BYTES, leaf_hash, node_hash
from identity.errors import Code, IdentityError, IdentityRejected, KeyFileError
from identity.signatures import VerifyingKey
from wattloom.atomic_files import replacing

_LABEL: Final = b"wattloom/identity/tree-head/v1\0"


class TreeHead(msgspec.Struct, frozen=True):
    """A signed tree head: the log's size and root hash, and the time of signing (Unix seconds, UTC)."""

    tree_size: int
    root_hash: bytes
    timestamp_s: int
    signature: bytes


def sign_head(key: SigningKey, *, tree_size: int, root_hash: bytes, timestamp_s: int) -> TreeHead:
    """Sign and return the tree head for a log of this size and root hash."""
    signature = key.sign(_statement(tree_size, root_hash, timestamp_s))
    return TreeHead(tree_size, root_hash, timestamp_s, signature)


def verify_head(head: TreeHead, log_key: VerifyingKey) -> None:
    """Raise `IdentityRejected` unless the log's key has signed this head."""
    if len(head.root_hash) != HASH_BYTES or not (
        0 <= head.tree_size < 1 << 64 and 0 <= head.timestamp_s < 1 << 63
    ):
        raise IdentityRejected(Code.LOG_PROOF, "tree head: size, root or time is out of range")
    log_key.verify(head.signature, _statement(head.tree_size, head.root_hash, head.timestamp_s))


def _statement(tree_size: int, root_hash: bytes, timestamp_s: int) -> bytes:
    return _LABEL + tree_size.to_bytes(8, "big") + timestamp_s.to_bytes(8, "big") + root_hash


EMPTY_ROOT: Final = sha256(b"").digest()
MAX_SIZE: Final = 1 << 63
"""More entries than any log will have."""


def verify_inclusion(leaf: bytes, index: int, size: int, path: Sequence[bytes], root: bytes) -> None:
    """Raise `IdentityRejected` unless the path proves the leaf at `index`. Source: RFC 9162, 2.1.3.2."""
    _check_hashes((leaf, *path))  # (1) hashes of one size
    if not 0 <= index < size <= MAX_SIZE:  # (2) a place in a tree
        raise _rejected(f"index {index} is not in a log of {size} entries")
    at, last, reached = index, size - 1, leaf
    for beside in path:  # (3) up to the root, left and right as index and size say
        if last == 0:
            raise _rejected("the path goes on above the root")
        if at & 1 or at == last:
            reached = node_hash(beside, reached)
            while at and not at & 1:
                at, last = at >> 1, last >> 1
        else:
            reached = node_hash(reached, beside)
        at, last = at >> 1, last >> 1
    if last or reached != root:  # (4) to the end, and to this root
        raise _rejected("the path does not lead to the root")


def _check_hashes(hashes: Sequence[bytes]) -> None:
    if any(len(node) != HASH_BYTES for node in hashes):
        raise _rejected(f"a hash is not {HASH_BYTES} bytes long")


def _rejected(problem: str) -> IdentityRejected:
    return IdentityRejected(Code.LOG_PROOF, f"log proof: {problem}")


PAGE: Final = 100


class LogForked(IdentityError):
    """The log does not continue the one that the monitor saw, or does not match its head."""


class Source(Protocol):
    """The interface through which a monitor reads the certificate log."""

    def head(self) -> TreeHead:
        """Return the newest head."""
        ...

    def entries(self, first_index: int, limit: int) -> Sequence[bytes]:
        """Return entries (DER) from an index on."""
        ...


class Announcements(Protocol):
    """A public record of announced certificates."""

    def announced(self, certificates: Mapping[str, bytes]) -> set[str]:
        """Return which of these (SHA-256 to DER) were announced."""
        ...


class Pending(msgspec.Struct, frozen=True):
    """A log entry whose certificate has not been announced yet."""

    certificate_id: str
    leaf_index: int
    first_seen_s: int
    der: bytes


class MonitorState(msgspec.Struct, frozen=True):
    """A monitor's memory: the log's size, roots of its perfect subtrees, and unannounced entries."""

    tree_size: int = 0
    frontier: tuple[bytes, ...] = ()
    pending: tuple[Pending, ...] = ()

    @classmethod
    def load(cls, path: Path) -> "MonitorState":
        """Read a file; a missing one is an empty state."""
        try:
            return msgspec.json.decode(path.read_bytes(), type=cls)
        except FileNotFoundError:
            return cls()
        except (OSError, msgspec.MsgspecError) as error:
            raise KeyFileError(f"{path}: is not a monitor's state file ({error})") from error

    def save(self, path: Path) -> None:
        """Write the state to a file, replacing it atomically."""
        with replacing(path, draft_name=f"{path.name}.new", mode=0o666, sync=False) as file:
            file.write(msgspec.json.encode(self))

    @property
    def root(self) -> bytes:
        """The root of the log that was seen."""
        if not self.frontier:
            return EMPTY_ROOT
        *rest, root = self.frontier
        for left in reversed(rest):
            root = node_hash(left, root)
        return root

    def grown(self, entry: bytes) -> "MonitorState":
        """Return a copy of the state with one more log entry added."""
        frontier = list(self.frontier)
        node = leaf_hash(entry)
        size = self.tree_size
        while size & 1:
            node = node_hash(frontier.pop(), node)
            size = size >> 1
        return msgspec.structs.replace(self, tree_size=self.tree_size + 1, frontier=(*frontier, node))


class Monitor:
    """Checks that a certificate log only grows, and that each of its entries is announced.

    Parameters
    ----------
    log_key : from another source than the service
    grace_s : how long an entry may stand in the log before it is announced
    """

    def __init__(
        self, source: Source, log_key: VerifyingKey, announcements: Announcements, *, grace_s: int
    ) -> None:
        self._source = source
        self._log_key = log_key
        self._announcements = announcements
        self._grace_s = grace_s

    def check(self, seen: MonitorState, *, now_s: int) -> tuple[MonitorState, list[Pending]]:
        """Return the new state, and the entries that were not announced in time.

        Raises
        ------
        LogForked : the log was cut or rewritten, or does not match its head
        """
        head = self._source.head()
        try:
            verify_head(head, self._log_key)  # (1) the log's key has signed the head
        except IdentityRejected as rejected:
            raise LogForked(f"tree head: {rejected}") from rejected
        if head.tree_size < seen.tree_size:  # (2) it has only grown
            raise LogForked(f"log: has {head.tree_size} entries, had {seen.tree_size}")
        grown, fresh = self._read(seen, head.tree_size, now_s)
        if grown.root != head.root_hash:  # (3) the old log plus the new entries gives this root
            raise LogForked(f"log: its {head.tree_size} entries do not have the root that its head says")
        pending = self._unannounced((*seen.pending, *fresh))  # (4) all of which are announced
        late = [each for each in pending if now_s - each.first_seen_s >= self._grace_s]
        return msgspec.structs.replace(grown, pending=pending), late

    def _read(self, seen: MonitorState, size: int, now_s: int) -> tuple[MonitorState, list[Pending]]:
        fresh = []
        for entry in self._entries(seen.tree_size, size):
            certificate_id = sha256(entry).hexdigest()
            fresh.append(Pending(certificate_id, seen.tree_size, now_s, entry))
            seen = seen.grown(entry)
        return seen, fresh

    def _entries(self, first: int, size: int) -> Iterator[bytes]:
        while first < size:
            page = self._source.entries(first, min(PAGE, size - first))[: size - first]
            if not page:
                raise LogForked(f"log: withholds its entries from {first} on")
            yield from page
            first += len(page)

    def _unannounced(self, doubtful: Sequence[Pending]) -> tuple[Pending, ...]:
        kept: list[Pending] = []
        for at in range(0, len(doubtful), PAGE):
            page = doubtful[at : at + PAGE]
            known = self._announcements.announced({each.certificate_id: each.der for each in page})
            kept += [each for each in page if each.certificate_id not in known]
        return tuple(kept)


class AnnouncedInFile:
    """A list of announced certificates in a text file, with one hexadecimal SHA-256 per line."""

    def __init__(self, path: Path) -> None:
        try:
            self._known = frozenset(path.read_text(encoding="ascii").lower().split())
        except (OSError, UnicodeDecodeError) as error:
            raise KeyFileError(f"{path}: holds no list of certificates ({error})") from error

    def announced(self, certificates: Mapping[str, bytes]) -> set[str]:
        """Return which of these the file names."""
        return set(self._known.intersection(certificates))
