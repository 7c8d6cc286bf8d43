"""Verification of whatever an auditor names: a solo ledger, a network, a node's folder, or a node's RPC."""

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from network.application import rules
from network.application.build_log import edited_builds
from network.cometbft.engine_process import NodeRuns, NodeUnreadable
from network.consortium.audit import audit_node, audit_rpc
from network.consortium.layout import NetworkFolder, NodeFolder
from network.replay import LedgerRejected, Progress, Verified
from network.solo.folder import LedgerFolder
from network.solo.verify import verify_ledger


def verify_target(
    target: str,
    *,
    node: str | None = None,
    genesis_hash: bytes | None = None,
    progress: Progress,
    checkpoint: Path | None = None,
) -> Verified:
    """Verify the ledger at a folder or RPC address by replaying it; `node` picks a network's node.

    With the folder of a `checkpoint` it goes on from the height that is kept there, and keeps the new one.

    Raises
    ------
    LedgerRejected : names the first difference
    HeightMissing : the node does not have the chain from its start
    NodeUnreadable, LedgerFolderError, FolderError, EngineMissing, RpcError : it cannot be read
    CheckpointUnusable : the checkpoint is damaged, in use, or cannot be written
    """
    path = Path(target)
    is_network = "://" not in target and NetworkFolder(path).nodes_path.is_dir()
    if node is not None and not is_network:
        raise NodeUnreadable(f"--node {node}: {target} is not a network's folder; leave the option out")
    if "://" in target:
        return audit_rpc(target, genesis_hash=genesis_hash, progress=progress, checkpoint=checkpoint)
    if is_network:
        network = NetworkFolder.open(path)
        return _verify_node(
            _choose(network, node), network.genesis().hash, genesis_hash, progress, checkpoint
        )
    folder = NodeFolder(path)
    if folder.genesis_path.is_file():
        return _verify_node(folder, folder.genesis().hash, genesis_hash, progress, checkpoint)
    with _naming_edits(path):
        return verify_ledger(
            LedgerFolder(path), genesis_hash=genesis_hash, progress=progress, checkpoint=checkpoint
        )


@contextmanager
def _naming_edits(folder: Path) -> Iterator[None]:
    """Add the edited plug-ins to a difference, because they are its likely cause."""
    try:
        yield
    except LedgerRejected as difference:
        what = "; ".join([difference.what, *edited_builds(folder, rules.installed_rules())])
        raise LedgerRejected(height=difference.height, what=what) from difference


def _verify_node(
    folder: NodeFolder,
    own_hash: bytes,
    trusted_hash: bytes | None,
    progress: Progress,
    checkpoint: Path | None,
) -> Verified:
    """Verify a node by its folder, or by its RPC where it runs."""
    trusted_hash = trusted_hash or own_hash
    with _naming_edits(folder.path):
        try:
            return audit_node(folder, genesis_hash=trusted_hash, progress=progress, checkpoint=checkpoint)
        except NodeRuns:
            return audit_rpc(
                folder.settings().rpc_url, genesis_hash=trusted_hash, progress=progress, checkpoint=checkpoint
            )


def _choose(network: NetworkFolder, name: str | None) -> NodeFolder:
    """Return the node of that name, else the first that keeps the whole chain."""
    if name is not None:
        return network.node(name)
    archives = [node for node in network.nodes() if node.settings().archive]
    if not archives:
        raise NodeUnreadable(
            f"{network.path} has no archive node, which alone keeps the whole chain; "
            "make one with `wattloom network add-observer --from-genesis`"
        )
    return archives[0]
