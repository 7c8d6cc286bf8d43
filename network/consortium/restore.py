"""Restores a node from a backup, making sure that its validator key never signs twice at one height.

A backup that is older than what the folder or the chain knows is refused. So is one that was made while the
validator ran, and one for a folder that lost its own signing state: nothing tells what was signed since.
Where the chain has gone on, the key signs again a few heights above it, so that even a vote that nobody has
seen is not given twice. A node whose last vote is unknown comes back with a new key, and the members vote
it in.
"""

import shutil
import tarfile
import time
import zlib
from collections.abc import Iterable, Sequence
from gzip import BadGzipFile
from pathlib import Path, PurePosixPath

import msgspec

from chaincode.governance.messages import ReinstateValidator
from identity import files
from network.chain.validator_key import ValidatorKey
from network.cometbft.rpc import RpcClient, RpcError
from network.consortium.backup import (
    HASH_SECRET_FILE,
    KEY_FILES,
    PLAIN_FILES,
    SIGNING_FILE,
    STATE_FILE,
    Manifest,
    opened,
    read_manifest,
)
from network.consortium.create import sync_tree
from network.consortium.errors import FolderError, RestoreRefused
from network.consortium.gateways import Witness, ask_for_votes
from network.consortium.hash_seed import inherit_secret
from network.consortium.layout import (
    NODE_FOLDER,
    NetworkFolder,
    NodeFolder,
    NodeKind,
    SigningState,
    parse_signing_state,
    read_signing_bytes,
    write_whole,
)
from network.consortium.new_node import NOTHING_SIGNED
from network.consortium.processes import process_of
from network.private.files import FOLDER as PAYLOADS_FOLDER
from network.private.files import PayloadFiles
from wattloom.scratch import scratch_in

COMMITS_LOOKED_AT = 100
"""How many of the newest commits are searched for the validator's own votes."""

HEIGHTS_ABSTAINED = 2
"""A restored validator abstains for this many heights, as it may have signed above the newest block."""

LAST_STEP = 3
"""The step of a height's last vote, the precommit. Source: CometBFT v0.39, `privval`."""

TWICE = "the node could sign twice; restore it with --new-validator-key"


def newest_signed(
    network: NetworkFolder,
    node: NodeFolder,
    made: NodeFolder,
    manifest: Manifest,
    *,
    keep: bool,
    ask: bool = True,
) -> bytes:
    """Return the signing state for the restored node; raise `RestoreRefused` if it could sign twice."""
    backed_up = made.signing_state_path.read_bytes() if made.signing_state_path.exists() else None
    if backed_up is None:
        raise RestoreRefused(f"the backup holds no {SIGNING_FILE}: {TWICE}")
    state = parse_signing_state(backed_up)
    _check_key(node, made)
    found = _signed_here(node)
    if found is not None and found[0].place >= state.place:
        if found[0].place > state.place and not keep:
            raise RestoreRefused(
                f"{node.name} has signed {found[0]}, the backup knows of {state}: {TWICE}, or keep the newer "
                "one with --keep-signing-state"
            )
        return found[1]
    if found is None and node.engine_data_path.exists():
        raise RestoreRefused(
            f"{node.signing_state_path} is missing, nothing tells what was signed since {state}: {TWICE}"
        )
    if manifest.was_running and (manifest.kind is NodeKind.VALIDATOR or state.place[0]):
        raise RestoreRefused(
            f"the backup was made while {node.name} ran, at {state}, and it has signed since: {TWICE}"
        )
    newest = _newest_of_others(network, node, made, state)
    if ask and network.has_other_members:
        newest = max(newest, _newest_of_founders(network, made, state))
    return backed_up if newest <= state.place[0] else nothing_before(newest + HEIGHTS_ABSTAINED)


def nothing_before(height: int) -> bytes:
    """Return a signing state that keeps a key from signing at or below `height`."""
    return msgspec.json.encode(SigningState(height=str(height), round=0, step=LAST_STEP))


def _check_key(node: NodeFolder, made: NodeFolder) -> None:
    if not node.validator_key_path.exists():
        return
    here, restored = (ValidatorKey.load(each.validator_key_path) for each in (node, made))
    if here.public_key != restored.public_key:
        raise RestoreRefused(
            f"{node.name} has another validator key ({here.address.hex()}) than the backup "
            f"({restored.address.hex()}): move {node.path} away if the backup's is to be used"
        )


def _signed_here(node: NodeFolder) -> tuple[SigningState, bytes] | None:
    if not node.signing_state_path.exists():
        return None
    found = read_signing_bytes(node)
    return parse_signing_state(found), found


def _newest_of_others(network: NetworkFolder, node: NodeFolder, made: NodeFolder, state: SigningState) -> int:
    """Return the newest height that other nodes know; refuse where one has a newer vote of this key."""
    address = ValidatorKey.load(made.validator_key_path).address
    newest = 0
    for other in network.nodes():
        if other.name == node.name or process_of(other) is None:
            continue
        try:
            height = last_vote(other, address, after_height=state.place[0])
            newest = max(newest, newest_height(other))
        except RpcError as error:
            raise RestoreRefused(
                f"{other.name} cannot be asked what was signed, try again: {error}"
            ) from error
        if height is not None:
            raise RestoreRefused(
                f"{other.name} has its vote for height {height}, the backup knows of {state}: {TWICE}"
            )
    return newest


def _newest_of_founders(network: NetworkFolder, made: NodeFolder, state: SigningState) -> int:
    """Like `_newest_of_others`, but ask the other founders' nodes through their gateways."""
    address = ValidatorKey.load(made.validator_key_path).address
    organisation = made.settings().organisation
    answers = ask_for_votes(
        network, organisation, address, after_height=state.place[0], commits=COMMITS_LOOKED_AT
    )
    witnesses = {gateway: each for gateway, each in answers.items() if isinstance(each, Witness)}
    if not witnesses:
        gateway, error = answers.popitem()
        raise RestoreRefused(
            f"no gateway tells what {made.name} has signed since {state} ({gateway}: {error}): try again; "
            "only if every node of the network is down, add --others-are-down"
        )
    for gateway, witness in witnesses.items():
        if witness.voted_at is not None:
            raise RestoreRefused(
                f"{gateway} has its vote for height {witness.voted_at}, the backup knows of {state}: {TWICE}"
            )
    return max(witness.height for witness in witnesses.values())


def newest_height(node: NodeFolder) -> int:
    """Return the newest height of a running node. May raise `RpcError`."""
    with RpcClient(node.settings().rpc_url) as rpc:
        return int(rpc.call("status")["sync_info"]["latest_block_height"])


def last_vote(node: NodeFolder, address: bytes, *, after_height: int) -> int | None:
    """Return the newest height at which a running node has a commit with a validator's vote.

    Commits are made of the first two thirds of the votes, so a late vote may stand in none.
    """
    newest = newest_height(node)
    with RpcClient(node.settings().rpc_url) as rpc:
        for height in range(newest, max(after_height, newest - COMMITS_LOOKED_AT), -1):
            signatures = rpc.call("commit", height=height)["signed_header"]["commit"]["signatures"]
            if address.hex().upper() in _voters(signatures):
                return height
    return None


def _voters(signatures: Iterable[dict[str, str]]) -> set[str]:
    return {each["validator_address"] for each in signatures}


REPLACED = "replaced"
"""The subfolder of a network that keeps the node folders which a restore has replaced."""


def restore(
    network: NetworkFolder,
    backup: Path,
    *,
    keep_signing_state: bool = False,
    new_validator_key: bool = False,
    others_are_down: bool = False,
    keys: Sequence[str] = (),
) -> NodeFolder:
    """Replace a node's folder with its backup; the old folder is kept under `replaced`.

    Parameters
    ----------
    keep_signing_state : restore all but the signing state, where the folder has a newer one
    new_validator_key : give the node a key that has signed nothing, and let it observe until it is voted in
    others_are_down : do not ask the other founders' gateways what the key has signed
    keys : the backup's recovery code, if the network's folder does not have it

    Raises
    ------
    RestoreRefused : the validator could sign twice, or the backup is of another network
    FolderError : the file is no backup, keys are missing, or the node runs
    """
    try:
        with opened(network, backup, keys) as archive:
            manifest = read_manifest(archive, backup)
            node = NodeFolder(network.nodes_path / manifest.node)
            _check_place(network, node, manifest)
            _settle_swap(network, node)
            with scratch_in(network.path / f".restored-{node.name}") as scratch:
                made = NodeFolder(scratch / manifest.node)
                _unpack(archive, made, manifest)
                NODE_FOLDER.write(made.path)
                _take_keys(made, node, manifest)
                inherit_secret(made, [node, *network.nodes()])  # theirs may be newer than the backup's
                if new_validator_key:
                    _renew(made)
                else:
                    signed = newest_signed(
                        network, node, made, manifest, keep=keep_signing_state, ask=not others_are_down
                    )
                    write_whole(made.signing_state_path, signed)
                sync_tree(made.path)
                _swap(network, node, made)
    except (tarfile.TarError, EOFError, BadGzipFile, zlib.error) as error:
        raise FolderError(f"{backup} cannot be read as a backup: {error}") from error
    except OSError as error:
        raise FolderError(
            f"nothing is restored, {error.filename or network.path}: {error.strerror}"
        ) from error
    return node


def _check_place(network: NetworkFolder, node: NodeFolder, manifest: Manifest) -> None:
    own = network.genesis()
    if manifest.genesis_hash != own.hash.hex():
        raise RestoreRefused(
            f"the backup is of chain {manifest.chain_id} with genesis {manifest.genesis_hash[:16]}..., this "
            f"network is {own.chain_id} with genesis {own.hash.hex()[:16]}...: restore it where it belongs"
        )
    if process_of(node) is not None:
        raise FolderError(f"{node.name} is running: stop it first")


def _unpack(archive: tarfile.TarFile, made: NodeFolder, manifest: Manifest) -> None:
    """Unpack a backup, leaving out the state if the backup lacks CometBFT's blocks."""
    for member in archive.getmembers():
        content = archive.extractfile(member) if member.isfile() else None
        if content is None or not _belongs(member.name):
            continue
        if member.name == STATE_FILE and not manifest.has_engine_data:
            continue
        # Debian 12 has Python 3.11.2, whose `extract` has no filter that would check the path.
        if ".." in PurePosixPath(member.name).parts:
            raise tarfile.TarError(f"{member.name!r} would be written outside the node's folder")
        target = made.path / member.name
        target.parent.mkdir(parents=True, exist_ok=True)
        with content, target.open("wb") as file:
            shutil.copyfileobj(content, file)
    for folder in (made.path, *(path for path in made.path.rglob("*") if path.is_dir())):
        folder.chmod(0o700)
    for path in made.path.rglob("*"):
        if path.is_file():
            path.chmod(files.PUBLIC if path.suffix == ".pem" else files.PRIVATE)


def _belongs(name: str) -> bool:
    is_in_folder = name.startswith(("data/", f"{PAYLOADS_FOLDER}/"))
    return is_in_folder or name in (*PLAIN_FILES, *KEY_FILES, HASH_SECRET_FILE, STATE_FILE)


def _take_keys(made: NodeFolder, node: NodeFolder, manifest: Manifest) -> None:
    """Take the keys from the folder that is replaced, unless the backup has them."""
    if manifest.has_keys:
        return
    for name in KEY_FILES:
        if not (node.path / name).exists():
            raise FolderError(
                f"neither backup nor {node.path} has {name}: restore a backup that was made with --with-keys"
            )
        files.write_new(made.path / name, files.read_private(node.path / name), mode=files.PRIVATE)


def _renew(made: NodeFolder) -> None:
    made.validator_key_path.unlink()
    ValidatorKey.generate().save(made.validator_key_path)
    write_whole(made.signing_state_path, NOTHING_SIGNED)
    made.write_settings(msgspec.structs.replace(made.settings(), kind=NodeKind.OBSERVER))


def to_renew_key(node: NodeFolder) -> ReinstateValidator:
    """Return the proposal action that reinstates a validator with the key now in its folder."""
    public_key = ValidatorKey.load(node.validator_key_path).public_key
    return ReinstateValidator(node=node.name, public_key=public_key)


def _swap(network: NetworkFolder, node: NodeFolder, made: NodeFolder) -> None:
    """Put the restored folder in place, and move the private data out of the old one, which nobody erases."""
    payloads = PayloadFiles(node.payloads_path)
    for payload_id in payloads.ids():
        payloads.copy_to(PayloadFiles(made.payloads_path), payload_id)
    try:
        if node.path.exists():
            aside = _set_aside(network, node).path
            aside.parent.mkdir(mode=0o700, exist_ok=True)
            node.path.rename(aside)
            files.sync_folder(aside.parent)
        made.path.rename(node.path)
        files.sync_folder(network.nodes_path)
    finally:
        _settle_swap(network, node)


def _settle_swap(network: NetworkFolder, node: NodeFolder) -> None:
    """Finish a swap whose restored folder is in place, and undo any other.

    Otherwise a restore after an interrupted one would miss the old folder's keys and newer signing state.
    """
    old = _set_aside(network, node)
    if not old.path.exists():
        return
    if not node.path.exists():
        old.path.rename(node.path)
        return
    payloads = PayloadFiles(old.payloads_path)
    for payload_id in payloads.ids():
        payloads.erase(payload_id)
    old.path.rename(old.path.with_name(f"{node.name}-{time.time_ns()}"))


def _set_aside(network: NetworkFolder, node: NodeFolder) -> NodeFolder:
    return NodeFolder(network.path / REPLACED / f"{node.name}.unfinished")
