"""A short pause before each block, so that senders who just got an answer can send their next transaction.

Without it they miss the next block, and each block costs much CPU however little it holds. The pause is
measured in the time that blocks take here and now, so it suits every machine. Decision record 0034 says more.
"""

import threading
import time
from collections import deque
from collections.abc import Callable, Sequence
from statistics import fmean

from network.application.application import MAX_BLOCK_BYTES
from network.transactions import SignedTransaction

LONGEST_PAUSE_S = 0.3
"""The upper limit of a pause, s; far below the one second after which validators give up on a proposer."""

TIMED_BLOCKS = 4

RESTING_BLOCKS = 16
"""The number of blocks without a pause after two pauses in a row brought back under 25 % of the senders.

Senders may be waiting for each other, as buyer and seller do, and then a pause only delays them.
"""


class Pause:
    """Delays a block until the senders of recent blocks have sent again. It is thread-safe.

    A sender is expected if it stands in the last block and in one of the two before. The end of a pause is
    set when a block is committed, and nothing that arrives moves it.

    Parameters
    ----------
    blocks : a pause lasts at most as long as so many blocks take
    clock : returns monotonic seconds
    """

    def __init__(self, *, blocks: int, clock: Callable[[], float] = time.monotonic) -> None:
        self._blocks = blocks
        self._clock = clock
        self._changed = threading.Condition(threading.Lock())
        self._arrived: dict[bytes, SignedTransaction] = {}
        self._arrived_bytes = 0
        self._earlier_senders: deque[set[bytes]] = deque(maxlen=2)
        self._expected: set[bytes] = set()
        self._missing: set[bytes] = set()
        self._resting_blocks = 0
        self._was_in_vain = False
        self._block_times_s: deque[float] = deque(maxlen=TIMED_BLOCKS)
        self._proposed_s: float | None = None
        self._ends_s = clock()

    def note_arrival(self, tx: SignedTransaction) -> None:
        """Record a checked, pending transaction; call this again after each block that omits it."""
        with self._changed:
            if self._arrived_bytes < MAX_BLOCK_BYTES and tx.tx_id not in self._arrived:
                self._arrived[tx.tx_id] = tx
                self._arrived_bytes += len(tx.raw)
                self._missing.discard(tx.creator)
                if self._is_complete():
                    self._changed.notify()

    def note_proposal(self) -> None:
        """Start timing a block. The pause before it is excluded, or pauses would keep growing."""
        self._proposed_s = self._clock()

    def note_commit(self, tx_ids: Sequence[bytes]) -> None:
        """Begin a pause, unless the block was empty or was decided without this node."""
        with self._changed:
            self._expect({self._arrived[tx_id].creator for tx_id in tx_ids if tx_id in self._arrived})
            self._arrived, self._arrived_bytes = {}, 0
            self._ends_s = now_s = self._clock()
            if tx_ids and self._proposed_s is not None:
                self._block_times_s.append(now_s - self._proposed_s)
                self._ends_s += min(self._blocks * fmean(self._block_times_s), LONGEST_PAUSE_S)
            self._proposed_s = None

    def left_s(self) -> float:
        """Return how long the pause goes on if nothing more arrives."""
        return 0.0 if self._is_complete() else max(0.0, self._ends_s - self._clock())

    def wait(self) -> list[bytes]:
        """Wait for the pause to end; return what has arrived since the last block, about a block at most."""
        with self._changed:
            self._changed.wait_for(self._is_complete, self.left_s())
            return [tx.raw for tx in self._arrived.values()]

    def _expect(self, senders: set[bytes]) -> None:
        """Choose which senders of the last block the next one waits for."""
        self._resting_blocks = max(0, self._resting_blocks - 1)
        if senders and self._expected:
            in_vain = 4 * len(self._expected & senders) < len(self._expected)
            if in_vain and self._was_in_vain:
                self._resting_blocks = RESTING_BLOCKS
            self._was_in_vain = in_vain
        self._expected = set() if self._resting_blocks else senders & set().union(*self._earlier_senders)
        self._missing = set(self._expected)
        self._earlier_senders.append(senders)

    def _is_complete(self) -> bool:
        return self._arrived_bytes >= MAX_BLOCK_BYTES or bool(self._arrived and not self._missing)
