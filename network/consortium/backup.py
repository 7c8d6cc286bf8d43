"""A node's backup: genesis, settings, state, private data, signing state, and the keys if asked for.

The state is copied as of one height, also while the node runs. The engine's own stores can be copied only
while it is stopped; without them a restored node begins anew and fetches all from its peers. A signing state
that was copied from a running validator is out of date at once: the manifest says so, `restore` respects it.
"""

import io
import os
import tarfile
import tempfile
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import IO

import msgspec

from identity import files
from identity.backups import encryption
from identity.backups.recovery_code import RecoveryCode
from network.chain.validator_key import ValidatorKey
from network.consortium.errors import FolderError
from network.consortium.layout import (
    NODE_FOLDER,
    NetworkFolder,
    NodeFolder,
    NodeKind,
    SigningState,
    parse_signing_state,
    read_signing_bytes,
)
from network.consortium.processes import process_of
from network.private.files import FOLDER as PAYLOADS_FOLDER
from network.private.files import PayloadFiles
from network.state.errors import StorageFull
from network.state.history import read_version
from network.state.store import Store
from wattloom.file_locks import lock_file
from wattloom.formats import read_stated
from wattloom.scratch import scratch_folder, scratch_in

PLAIN_COPY = "backup.new"
"""The subfolder of the node in which its state is copied, because the destination gets nothing readable."""

MANIFEST = "manifest.json"
STATE_FILE = "state/data.mdb"
SIGNING_FILE = "data/priv_validator_state.json"
KEY_FILES = ("config/node_key.json", "config/priv_validator_key.json", "tls/tls.key")
HASH_SECRET_FILE = "config/hash_secret"  # noqa: S105 - a file's name
PLAIN_FILES = ("node.json", "config/genesis.json", "config/config.toml", "tls/tls.pem", "tls/tls-ca.pem")


class Manifest(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """What a backup holds.

    Attributes
    ----------
    validator_address : which validator key the signing state belongs to, hexadecimal
    height : the height of the state; 0 where there was none yet
    was_running : whether the node signed on while it was copied
    format : of the node's folder, whose files the archive holds
    """

    node: str
    kind: NodeKind
    chain_id: str
    genesis_hash: str
    validator_address: str
    height: int
    signing: SigningState
    was_running: bool
    has_keys: bool
    has_engine_data: bool
    made_at_s: int
    format: int = NODE_FOLDER.version


def back_up(node: NodeFolder, out: Path, *, with_keys: bool = False) -> Manifest:
    """Write a node's backup into a new file, encrypted to the recovery code of its network's folder.

    Raises
    ------
    FolderError : the file exists, or the folder lacks a part
    """
    if out.exists():
        raise FolderError(f"{out} exists: choose another file, nothing is overwritten")
    running = process_of(node) is not None
    genesis = node.genesis()
    settings = node.settings()
    folder = _folder(out)
    with (
        lock_file(node.path.parents[1] / "backup.lock", wait=True),
        scratch_in(node.path / PLAIN_COPY) as scratch,
    ):
        height = _copy_state(node, scratch)
        signed = read_signing_bytes(node)
        manifest = Manifest(
            node=node.name,
            kind=settings.kind,
            chain_id=genesis.chain_id,
            genesis_hash=genesis.hash.hex(),
            validator_address=ValidatorKey.load(node.validator_key_path).address.hex(),
            height=height,
            signing=parse_signing_state(signed),
            was_running=running,
            has_keys=with_keys,
            has_engine_data=not running,
            made_at_s=int(time.time()),
        )
        with tempfile.TemporaryFile(dir=scratch) as plain, scratch_folder(folder, f".{out.name}.") as beside:
            _pack(node, scratch, manifest, signed, plain)
            plain.seek(0)
            packed = beside / "backup"
            files.write_new(packed, b"", mode=files.PRIVATE)
            with packed.open("wb") as target:
                encryption.encrypt(plain, target, [RecoveryCode(node.path.parents[1]).ensure().public_key])
                target.flush()
                os.fsync(target.fileno())
            if process_of(node) is not None and not running:
                raise FolderError(f"{node.name} was started while it was copied: try again")
            packed.rename(out)
    return manifest


def _pack(node: NodeFolder, scratch: Path, manifest: Manifest, signed: bytes, target: IO[bytes]) -> None:
    # Keys may be links.
    with tarfile.open(fileobj=target, mode="w:gz", compresslevel=1, dereference=True) as archive:
        _add_bytes(archive, MANIFEST, msgspec.json.format(msgspec.json.encode(manifest)))
        _add_bytes(archive, SIGNING_FILE, signed)
        for name, path in _parts(node, scratch, manifest):
            archive.add(path, arcname=name)
        for payload_id, content in PayloadFiles(node.payloads_path).contents():
            _add_bytes(archive, f"{PAYLOADS_FOLDER}/{payload_id}", content)


@contextmanager
def opened(network: NetworkFolder, backup: Path, keys: Sequence[str] = ()) -> Iterator[tarfile.TarFile]:
    """Open a backup with `keys`, or else with the network's recovery code. Those of 0.10.0 need neither."""
    with backup.open("rb") as stored, tempfile.TemporaryFile(dir=network.path) as plain:
        content: IO[bytes] = stored
        if encryption.is_encrypted(backup):
            try:
                encryption.decrypt(stored, plain, keys or RecoveryCode(network.path).codes())
            except encryption.NoKeyFits:
                raise FolderError(f"{backup} is encrypted to another recovery code: give that one") from None
            except encryption.NotDecrypted as error:
                raise FolderError(f"{backup} cannot be read as a backup: {error}") from error
            plain.seek(0)
            content = plain
        with tarfile.open(fileobj=content, mode="r:gz") as archive:
            yield archive


def read_manifest(archive: tarfile.TarFile, path: Path) -> Manifest:
    """Return an archive's manifest; raise `FolderError` if it is not a backup of a node."""
    try:
        member = archive.extractfile(MANIFEST)
        if member is None:
            raise KeyError(MANIFEST)
        data = member.read()
        read_stated(data, f"the backup {path}", NODE_FOLDER.version)
        return msgspec.json.decode(data, type=Manifest)
    except (KeyError, tarfile.TarError, msgspec.MsgspecError) as error:
        raise FolderError(f"{path} is not a backup of a node: {error}") from error


def _copy_state(node: NodeFolder, scratch: Path) -> int:
    """Copy the state as of one height, and return that height."""
    if not (node.state_path / "data.mdb").exists():
        return 0
    copied = scratch / "state"
    copied.mkdir(mode=0o700)
    with Store(node.state_path, read_only=True) as store:
        try:
            store.copy_to(copied)
        except StorageFull:
            raise FolderError(f"{node.path}: there is no room for the copy") from None
    with Store(copied, read_only=True) as store, store.snapshot() as view:
        version = read_version(view)
    return 0 if version is None else version.height


def _parts(node: NodeFolder, scratch: Path, manifest: Manifest) -> Iterator[tuple[str, Path]]:
    """Yield the archive name and path of each file to back up, except the manifest."""
    for name in (*PLAIN_FILES, *(KEY_FILES if manifest.has_keys else ())):
        yield name, node.path / name
    if manifest.has_keys and node.hash_secret_path.exists():
        yield HASH_SECRET_FILE, node.hash_secret_path
    if manifest.height:
        yield STATE_FILE, scratch / STATE_FILE
    if not manifest.has_engine_data:
        return
    for path in sorted(node.engine_data_path.rglob("*")):
        name = str(path.relative_to(node.path))
        if path.is_file() and name != SIGNING_FILE:
            yield name, path


def _add_bytes(archive: tarfile.TarFile, name: str, content: bytes) -> None:
    member = tarfile.TarInfo(name)
    member.size, member.mode, member.mtime = len(content), files.PRIVATE, int(time.time())
    archive.addfile(member, io.BytesIO(content))


def _folder(out: Path) -> Path:
    folder = out.absolute().parent
    if not folder.is_dir():
        raise FolderError(f"{folder} is not a folder: make it first")
    return folder
