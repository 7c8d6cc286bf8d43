"""Lets an idle node stop making blocks, and wakes CometBFT with a marker when a block is needed.

CometBFT wakes for a transaction, the proof of a change, and its heartbeat. For any other block a node puts a
marker into its mempool. A marker names the last height and is no transaction: no block holds it, and the
check after the next block removes it. A node admits it only while it wants that block itself, so strangers
cannot make blocks with it.

A validator that is awake alone soon votes for nothing. The others see this signed vote, and wake too. An
observer has no vote. It adds a waiting member's signed request to the marker, which every node then admits.
"""

import threading
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from math import inf
from typing import Any, Final

import msgspec

from chaincode.api.errors import ChaincodeError
from network.application.application import Application
from network.cometbft.arrivals import EARLY_S, Arrivals
from network.cometbft.peer_height import read_heights
from network.cometbft.rpc import RpcClient, RpcError

LOOK_S = 1.0
"""How often a node asks its engine for votes and peers."""

COMPARE_S = 5.0
"""How often a node that has kept up compares its height with its peers' again."""

PACE_S = 0.05
"""The least time between two markers."""

PROBING_BLOCKS = 10
"""The number of blocks that a validator asks for when it starts or its peers change.

They show whether there is a quorum and who signs, and take a restored validator past the heights at which it
abstains.
"""

WAITING_STEP = 2
"""`RoundStepNewRound`: up to this step of round 0 the engine waits for work."""

NO_VOTE = "nil-Vote"
"""How the engine lists a validator that has not voted."""

FOR: Final = b" for "
"""The separator in a marker that is followed by a member's signed read request."""


def marker(height: int, reader: bytes = b"") -> bytes:
    """Return the marker that asks for the block after `height`; no protobuf message starts with 0."""
    return b"\0wake after %d" % height + (FOR + reader if reader else b"")


def is_marker(raw: bytes) -> bool:
    """Tell whether the bytes start like a wake-up marker, rather than a transaction."""
    return raw.startswith(b"\0wake")


class IdleController:
    """Wakes CometBFT when this node needs a block, and stops the ledger's time while one is overdue.

    Parameters
    ----------
    peers : `id@host:port` of the nodes that it is to stay connected to
    has_unsettled : tells whether a transaction of this node's gateway is in no block yet
    clock : returns Unix seconds
    """

    def __init__(
        self,
        application: Application,
        rpc: RpcClient,
        *,
        peers: Sequence[str] = (),
        has_unsettled: Callable[[], bool] = lambda: False,
        clock: Callable[[], float] = time.time,
    ) -> None:
        self.arrivals = Arrivals(clock)
        self.behind_blocks = 0
        """How many blocks the node lacked at the last look, if it was far behind its peers."""
        self._application = application
        self._rpc = rpc
        self._clock = clock
        self.expect_peers(peers)
        self._has_unsettled = has_unsettled
        self._connected: set[str] | None = None  # None until the engine takes part in consensus
        self._signs = False
        self._compare_at_s = 0.0
        self._looked_at_height = self._wanted_height = 0
        self._relayed = b""  # an observer's marker, until it is offered
        self._owed_since_s: float | None = 0.0  # nothing is known of the time before the start
        self._turn = threading.Lock()
        self._news = threading.Event()
        self._stopped = threading.Event()
        self._thread = threading.Thread(target=self._run, name="rest", daemon=True)

    def expect_peers(self, peers: Sequence[str]) -> None:
        """Set the peers whose coming and going is followed by some blocks."""
        self._peer_ids = {peer.partition("@")[0] for peer in peers}

    def start(self) -> None:
        """Start the thread that polls CometBFT."""
        self._thread.start()

    def stop(self) -> None:
        """Stop the polling thread and close its RPC connection."""
        self._stopped.set()
        self._news.set()
        if self._thread.is_alive():
            self._thread.join()
        self._rpc.close()

    def rested_until_s(self) -> int:
        """Return the time up to which no block was needed; later transactions get no earlier time."""
        times_s = (self._clock(), self._owed_since_s, self.arrivals.first_s)
        return int(min(each for each in times_s if each is not None) - EARLY_S)

    def admits(self, raw: bytes) -> bool:
        """Tell whether a marker asks for the next block, and this node or a member wants that too."""
        height = self._height()
        asking, _, reader = raw.partition(FOR)
        if reader:  # it stays for two blocks, and its observer may have committed one more than this node
            return asking in map(marker, range(height, height + 3)) and self._is_member(reader)
        return raw == marker(height) and self._wants_block_after(height)

    def want_present(self, reader: bytes = b"") -> None:
        """Ask for two blocks, because only the second one gets a current block time.

        An observer can ask only by passing on a member's signed read request.
        """
        if self._signs:
            self._want(self._height() + 2)
        elif reader:
            self._relayed = marker(self._height() + 1, reader)
            self._news.set()

    def note_commit(self) -> None:
        """Record that a block was committed, so that none is overdue any more."""
        self.arrivals.note_commit()
        with self._turn:
            if self._connected is not None:
                self._owed_since_s = None
        if self._due_s() < self._clock() + LOOK_S or self._height() < self._wanted_height:
            self._news.set()

    def look(self) -> None:
        """Poll CometBFT to see whether a block is overdue, and ask for one if other nodes need it."""
        height = self._height()
        try:
            is_owed = not self._is_taking_part(height) or self._is_deciding(height)
        except RpcError:  # it starts, replays its blocks, or hangs
            self._connected, is_owed = None, True
        if self._has_unsettled() and self._signs:  # a mempool may have lost it, and only blocks expire it
            self._want(height + 1)
        self._looked_at_height = height
        with self._turn:
            if self._height() != height:
                return
            if not (is_owed or height < self._wanted_height):
                self._owed_since_s = None
            elif self._owed_since_s is None:
                self._owed_since_s = self._clock()

    def wake(self) -> None:
        """Offer a marker if this node or a member at its gateway wants a block."""
        height = self._height()
        relayed = self._relayed
        self._relayed = b""
        if relayed or self._wants_block_after(height):
            with suppress(RpcError):  # it has the marker already, or is not ready: the next look repeats it
                self._rpc.raw("broadcast_tx_async", tx=relayed or marker(height))

    def _run(self) -> None:
        look_s = time.monotonic()
        while not self._stopped.wait(PACE_S):
            if time.monotonic() >= look_s:
                self.look()
                look_s = time.monotonic() + (LOOK_S if self._connected is not None else LOOK_S / 4)
            self._news.clear()
            due_in_s = self._due_s() - self._clock()
            self.wake()
            if not self._stopped.is_set():
                self._news.wait(min(look_s - time.monotonic(), due_in_s - PACE_S if due_in_s > 0 else inf))

    def _is_taking_part(self, height: int) -> bool:
        """Tell whether CometBFT would learn of a new block; ask for blocks if its peers changed."""
        peers = self._rpc.call("net_info")["peers"]
        connected = self._peer_ids & {peer["node_info"]["id"] for peer in peers}
        if connected != self._connected or height != self._looked_at_height or height < self._wanted_height:
            status = self._rpc.call("status")
            sync = status["sync_info"]
            self._signs = int(status["validator_info"]["voting_power"]) > 0
            if connected != self._connected or time.monotonic() >= self._compare_at_s:
                self._compare_heights(sync, connected)
            if sync["catching_up"] or self.behind_blocks:
                with self._turn:
                    self._connected = None
                    self._owed_since_s = 0.0  # the ledger's time is that of the node's last block
                return False
        if connected != self._connected and self._signs:
            # Blocks since the last look count: other validators may have seen the change first.
            self._want(max(self._looked_at_height + PROBING_BLOCKS, height + 1))
        self._connected = connected
        return self._signs or bool(peers)

    def _compare_heights(self, sync: Mapping[str, Any], peer_ids: set[str]) -> None:
        heights = read_heights(self._rpc, sync, trusted=peer_ids, now_s=self._clock())
        self.behind_blocks = heights.behind_blocks
        self._compare_at_s = time.monotonic() + (COMPARE_S if heights.peers else 0)

    def _is_deciding(self, height: int) -> bool:
        """Tell whether the engine or any validator is at work on the next block; join in if so."""
        state = msgspec.json.decode(self._rpc.raw("consensus_state"), type=_Consensus).round_state
        deciding, round_number, step = map(int, state.place.split("/"))
        if deciding != height + 1:  # a block is being committed
            return False
        if any(vote != NO_VOTE for each in state.height_vote_set for vote in each.prevotes or ()):
            self._want(deciding)
        return (round_number, step) > (0, WAITING_STEP)

    def _want(self, height: int) -> None:
        with self._turn:
            is_new = height > self._wanted_height
            self._wanted_height = max(height, self._wanted_height)
        if is_new:
            self._news.set()

    def _wants_block_after(self, height: int) -> bool:
        return height < self._wanted_height or self._due_s() <= self._clock()

    def _is_member(self, reader: bytes) -> bool:
        try:
            self._application.identify_reader(reader)
        except ChaincodeError:
            return False
        return True

    def _due_s(self) -> float:
        due_s = self._application.due_s()
        return inf if due_s is None else due_s

    def _height(self) -> int:
        return self._application.info().height


class _Votes(msgspec.Struct):
    prevotes: list[str] | None


class _RoundState(msgspec.Struct):
    place: str = msgspec.field(name="height/round/step")
    height_vote_set: list[_Votes]


class _Consensus(msgspec.Struct):
    round_state: _RoundState
