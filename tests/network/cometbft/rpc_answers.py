"""Parts of CometBFT's RPC answers, in the shape that v0.39 gives them."""

import json


def consensus_dump(height, peer_heights):
    """Return `dump_consensus_state` for a node and its peers, by their newest blocks."""
    peers = [
        {"node_address": f"{name}@127.0.0.1:1", "peer_state": {"round_state": {"height": str(newest + 1)}}}
        for name, newest in peer_heights.items()
    ]
    return json.dumps({"round_state": {"height": str(height + 1)}, "peers": peers})
