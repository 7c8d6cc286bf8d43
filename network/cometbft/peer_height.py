"""Tells how far a node is behind its peers.

CometBFT's own flag `catching_up` covers only block sync and state sync. A validator with a third of the
power skips block sync, and since that third is rounded down, so does each of four. It then follows block by
block, without the flag. Source: `localNodeBlocksTheChain` in `node/setup.go`.
"""

from collections.abc import Container, Mapping
from statistics import median_high
from typing import Any, Final, NamedTuple

import msgspec

from network.chain.encoding import Timestamp
from network.cometbft.rpc import RpcClient

FAR_BEHIND_BLOCKS: Final = 5
"""A node counts as catching up once its peers are this many blocks ahead."""

FRESH_S: Final = 3
"""A node whose newest block is younger than this is up to date, s. That spares a large answer under load."""


class Heights(NamedTuple):
    """The newest block of a node, and that of its peers, which is 0 if it is unknown or of no interest."""

    own: int
    peers: int = 0

    @property
    def behind_blocks(self) -> int:
        """The number of blocks that the node lacks if it is far behind, and otherwise 0."""
        lacking = self.peers - self.own
        return lacking if lacking >= FAR_BEHIND_BLOCKS else 0


def read_heights(
    rpc: RpcClient, sync: Mapping[str, Any], *, trusted: Container[str], now_s: float
) -> Heights:
    """Compare a node's `sync_info` with the heights that its peers announce. May raise `RpcError`.

    A peer can announce any height. So only the `trusted` node IDs count, and of those the median.
    """
    own = int(sync["latest_block_height"])
    if now_s - Timestamp.from_rfc3339(sync["latest_block_time"]).seconds < FRESH_S:
        return Heights(own)
    found = msgspec.json.decode(rpc.raw("dump_consensus_state"), type=_Consensus)
    announced = [
        peer.peer_state.round_state.newest
        for peer in found.peers or ()
        if peer.peer_state is not None and peer.node_address.partition("@")[0] in trusted
    ]
    known = [height for height in announced if height > 0]
    return Heights(max(own, found.round_state.newest), median_high(known) if known else 0)


class _Round(msgspec.Struct):
    height: str

    @property
    def newest(self) -> int:
        """The last decided block, which precedes the height of the round."""
        return int(self.height) - 1


class _PeerState(msgspec.Struct):
    round_state: _Round


class _Peer(msgspec.Struct):
    node_address: str
    peer_state: _PeerState | None


class _Consensus(msgspec.Struct):
    round_state: _Round
    peers: list[_Peer] | None
