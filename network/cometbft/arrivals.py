"""Records when transactions reached this node, to keep them out of blocks with an earlier time.

A block's time is that of the votes for the block before it. After a rest or an outage it is old, and a
transaction in that block would pass a gate that has closed since. It waits for the next block, whose time is
later than its arrival however slow the machines are.
"""

import threading
import time
from collections import deque
from collections.abc import Callable, Sequence
from hashlib import sha256

EARLY_S = 1.0
"""A proposer includes a transaction only if it arrived at most this many seconds after the block's time."""

TOLERATED_S = 5.0
"""Like `EARLY_S`, but for another node's proposal: clocks may differ, and gossip takes time."""

COMPARED_BLOCKS = 4
"""The number of recent blocks from which a node estimates how far its clock is ahead of block time."""


class Arrivals:
    """The times at which the mempool's transactions were first checked; any thread may call.

    The mempool checks what it still holds after every block, so what is not checked again is forgotten.
    `clock` returns Unix seconds.
    """

    def __init__(self, clock: Callable[[], float] = time.time) -> None:
        self._clock = clock
        self._turn = threading.Lock()
        self._since_block: dict[bytes, float] = {}
        self._before_block: dict[bytes, float] = {}
        self._refusals = 0
        self._proposal: tuple[float, float] | None = None  # when it was seen, and its block time
        self._last_proposed_s: float | None = None
        self._leads_s = deque([0.0], maxlen=COMPARED_BLOCKS)
        self.first_s: float | None = None
        """Arrival of the oldest transaction that waits; None if there is none."""

    def note(self, raw: bytes) -> None:
        """Record the arrival time of a transaction that has passed its check."""
        key = sha256(raw).digest()
        with self._turn:
            arrived_s = self._since_block.setdefault(key, self._before_block.get(key, self._clock()))
            if self.first_s is None:
                self.first_s = arrived_s

    def note_proposal(self, *, time_s: float) -> None:
        """Note a proposal with its block's time."""
        self._proposal = self._clock(), time_s

    def note_commit(self) -> None:
        """Begin the next height, and compare the clock with the block's time.

        That time is of votes which followed the proposal before. If it reads earlier, clocks differ.
        """
        proposal, self._proposal = self._proposal, None
        if proposal and self._last_proposed_s is not None:
            self._leads_s.append(max(0.0, self._last_proposed_s - proposal[1]))
        self._last_proposed_s = proposal[0] if proposal else None
        with self._turn:
            self._before_block, self._since_block = self._since_block, {}
            self._refusals, self.first_s = 0, None

    def timely(self, raws: Sequence[bytes], *, time_s: float) -> Sequence[bytes]:
        """Return the transactions that this node may propose in a block of this time."""
        return self._arrived_by(raws, time_s + EARLY_S)

    def refuses(self, raws: Sequence[bytes], *, time_s: float, validators: int) -> bool:
        """Tell whether to vote against a proposal, because a transaction came long after the block's time.

        Validators may judge this differently, and those that are locked on a block vote for no other. So a
        node gives in once it has refused more proposals of a height than there can be dishonest proposers.
        """
        if self._refusals > (validators - 1) // 3:
            return False
        is_late = len(self._arrived_by(raws, time_s + TOLERATED_S)) < len(raws)
        self._refusals += is_late
        return is_late

    def _arrived_by(self, raws: Sequence[bytes], latest_s: float) -> Sequence[bytes]:
        now_s = self._clock()
        latest_s = latest_s + min(self._leads_s)
        if now_s <= latest_s:
            return raws
        keys = [sha256(raw).digest() for raw in raws]
        with self._turn:
            known = self._before_block | self._since_block
        return [raw for raw, key in zip(raws, keys, strict=True) if known.get(key, now_s) <= latest_s]
