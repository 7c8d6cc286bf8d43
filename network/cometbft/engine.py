"""The `Engine` of a CometBFT node: it serves the gateway's calls, and sends transactions to the mempool."""

import threading
import time
from collections import OrderedDict
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from itertools import chain, islice

from chaincode.governance.consensus import Misbehaviour, Offence
from network.application.application import Application
from network.application.backfill import BlocksAway
from network.application.execution import DecidedBlock
from network.application.queries import Question
from network.chain.block import Block, misbehaviours
from network.chain.errors import HeightMissing
from network.chain.genesis import Genesis
from network.chain.validators import Flag, ValidatorSet
from network.cometbft.chain_reader import ChainReader
from network.cometbft.idle import IdleController
from network.cometbft.rpc import RpcClient, RpcError, RpcUnavailable
from network.cometbft.snapshot_headers import HEADERS_AFTER, collect_headers
from network.engine import Busy, Engine, EngineStopped, Joining, NewBlock, ProofUnavailable
from network.state.store import Store
from network.transactions import SignedTransaction
from network.wire import gateway_pb2, ledger_pb2
from wattloom.logs import log

OUTBOX_LIMIT = 10_000
BATCH_TRANSACTIONS = 100
BATCH_BYTES = 512 << 10

AGAIN_AFTER_S = 0.05
"""The delay before resending, s, when the node is unreachable, catching up, or has a full mempool."""

LOST_AFTER_S = 1.0
"""If no block includes a transaction within this time, it is offered to the mempool again, s. A mempool that
fills up during the application's check drops the transaction silently. If the mempool still has it, offering
it again is cheap.
"""

STALLED_S = 30
"""A node counts as stalled once a block is overdue by this many seconds; health checks then fail."""

OFFER = "broadcast_tx_async"
"""The RPC method for submitting. It does not wait for the application's check, but reports a full mempool."""

SETTLED = ("tx already exists in cache", "Tx too large")
"""The mempool's error messages after which resending the transaction would not help."""


class Outbox:
    """A queue of transactions, and the thread that sends them to the node's mempool.

    What the mempool takes, it gossips until a block holds it; what no block holds in time is offered again.
    What the application refuses on the way there is gone, because the state has moved on since the gateway's
    check; the gateway tells waiting callers once that is final.
    `block_time_s` tells the last block's time. Built-in transactions are offered before calls of plug-ins.
    """

    def __init__(
        self,
        rpc: RpcClient,
        *,
        block_time_s: Callable[[], int],
        is_plugin_call: Callable[[SignedTransaction], bool],
    ) -> None:
        self._is_plugin_call = is_plugin_call
        self._rpc = rpc
        self._block_time_s = block_time_s
        self._waiting: OrderedDict[bytes, SignedTransaction] = OrderedDict()
        self._waiting_calls: OrderedDict[bytes, SignedTransaction] = OrderedDict()
        self._offered: OrderedDict[bytes, tuple[SignedTransaction, float]] = OrderedDict()
        self._wake = threading.Condition()
        self._stopped = False
        self._thread = threading.Thread(target=self._run, name="outbox", daemon=True)
        self._thread.start()

    def put(self, tx: SignedTransaction) -> None:
        """Queue a transaction. May raise `Busy` or `EngineStopped`."""
        with self._wake:
            if self._stopped:
                raise EngineStopped("the node is stopping")
            if len(self._waiting) + len(self._waiting_calls) >= OUTBOX_LIMIT:
                raise Busy(f"{OUTBOX_LIMIT} transactions wait for the node's mempool")
            self._queue(tx)

    def settle(self, tx_ids: Iterable[bytes]) -> None:
        """Remove the transactions that a new block holds; requeue those the mempool may have lost."""
        lost_s = time.monotonic() - LOST_AFTER_S
        time_s = self._block_time_s()
        with self._wake:
            for tx_id in tx_ids:
                self._unqueue(tx_id)
                self._offered.pop(tx_id, None)
            while self._offered and next(iter(self._offered.values()))[1] < lost_s:
                _, (tx, _) = self._offered.popitem(last=False)
                if tx.valid_until_s >= time_s:
                    self._queue(tx)

    def remind(self) -> bool:
        """Requeue transactions that the mempool may have lost; return whether any is pending."""
        self.settle(())
        with self._wake:
            return bool(self._waiting or self._waiting_calls or self._offered)

    def stop(self) -> None:
        """Stop the sending thread and close its RPC connection."""
        with self._wake:
            self._stopped = True
            self._wake.notify()
        self._thread.join()
        self._rpc.close()

    def _queue(self, tx: SignedTransaction) -> None:
        queue = self._waiting_calls if self._is_plugin_call(tx) else self._waiting
        queue.setdefault(tx.tx_id, tx)
        self._wake.notify()

    def _unqueue(self, tx_id: bytes) -> SignedTransaction | None:
        return self._waiting.pop(tx_id, None) or self._waiting_calls.pop(tx_id, None)

    def _run(self) -> None:
        while (batch := self._next_batch()) is not None:
            kept = self._send(batch)
            with self._wake:
                self._note_offered(tx for tx in batch if tx.tx_id not in kept)
                if kept and not self._stopped:
                    self._wake.wait(AGAIN_AFTER_S)

    def _next_batch(self) -> list[SignedTransaction] | None:
        with self._wake:
            self._wake.wait_for(lambda: self._waiting or self._waiting_calls or self._stopped)
            if self._stopped:
                return None
            batch: list[SignedTransaction] = []
            size_bytes = 0
            waiting = chain(self._waiting.values(), self._waiting_calls.values())
            for tx in islice(waiting, BATCH_TRANSACTIONS):
                size_bytes += len(tx.raw)
                if batch and size_bytes > BATCH_BYTES:
                    break
                batch.append(tx)
            return batch

    def _note_offered(self, taken: Iterable[SignedTransaction]) -> None:
        """Mark the transactions that the mempool accepted as offered, unless a block already has them."""
        now_s = time.monotonic()
        for tx in taken:
            if self._unqueue(tx.tx_id):
                self._offered[tx.tx_id] = tx, now_s
                self._offered.move_to_end(tx.tx_id)

    def _send(self, batch: list[SignedTransaction]) -> set[bytes]:
        """Offer transactions to the mempool; return the ids of those that have to be offered again."""
        answers: Sequence[bytes | RpcError]
        try:
            answers = self._rpc.batch(OFFER, [{"tx": tx.raw} for tx in batch])
        except RpcError as error:
            answers = [error] * len(batch)
        time_s = self._block_time_s()
        unsettled = [
            (tx, answer)
            for tx, answer in zip(batch, answers, strict=True)
            if not _is_settled(answer) and tx.valid_until_s >= time_s
        ]
        if unsettled:
            reason = str(unsettled[0][1])
            log.warning("the node takes no transactions", reason=reason, waiting=len(unsettled))
        return {tx.tx_id for tx, _ in unsettled}


def _is_settled(answer: bytes | RpcError) -> bool:
    return not isinstance(answer, RpcError) or any(sentence in str(answer) for sentence in SETTLED)


class CometEngine(Engine):
    """The engine through which a gateway uses its CometBFT node.

    State and results are the application's own and read at once. Blocks and commits are asked from the stock
    node's RPC at `rpc_address`. `peers` are those of the node's settings.
    """

    name = "cometbft"

    def __init__(
        self,
        application: Application,
        store: Store,
        genesis: Genesis,
        *,
        rpc_address: str,
        peers: Sequence[str] = (),
    ) -> None:
        super().__init__(application, store, genesis)
        self._outbox = Outbox(
            RpcClient(rpc_address), block_time_s=lambda: self.latest()[1], is_plugin_call=self.is_plugin_call
        )
        self._rpc = RpcClient(rpc_address)
        self._chain = ChainReader(self._rpc)
        self.snapshot_heights: Callable[[], Iterable[int]] = tuple
        self.rest = IdleController(
            application, RpcClient(rpc_address), peers=peers, has_unsettled=self._outbox.remind
        )
        application.rested_until_s = self.rest.rested_until_s
        self.rest.start()
        self.backfill.start()

    def stop(self) -> None:
        """Stop accepting transactions, and tell all block listeners that the engine has stopped."""
        self._outbox.stop()
        self._followers.stop()
        self.rest.stop()
        self.backfill.stop()
        self.payloads.stop()
        self._application.close()

    def is_stalled(self) -> bool:
        """Tell whether the ledger's time is far behind the clock: no quorum, cut off, or catching up."""
        return time.time() - self.time_s() > STALLED_S or bool(self.behind_blocks())

    def behind_blocks(self) -> int:
        """Return how many blocks this node lacks if it is far behind its peers, and otherwise 0."""
        return self.rest.behind_blocks

    def notice_time(self) -> None:
        """Ask for new blocks so that block time catches up with the clock; only a validator can."""
        self.rest.want_present()

    def wake_for(self, reader: bytes) -> None:
        """Ask for new blocks; an observer forwards the member's signed request to the validators."""
        self.rest.want_present(reader)

    def check(self, raw: bytes) -> SignedTransaction:
        """Check a transaction; raise `EngineStopped` if no block has given the node the ledger's time yet."""
        self._require_time()
        return super().check(raw)

    def admit_query(self, raw: bytes) -> Question:
        """Authenticate a query; raise `EngineStopped` if the node has no block time yet."""
        self._require_time()
        return super().admit_query(raw)

    def identify_reader(self, raw: bytes) -> SignedTransaction:
        """Authenticate a read request; raise `EngineStopped` if the node has no block time yet."""
        self._require_time()
        return super().identify_reader(raw)

    def announce(self, block: NewBlock) -> None:
        """Notify every follower of a committed block."""
        self._outbox.settle(result.tx_id for result in block.record.results)
        self.rest.note_commit()
        self._followers.announce(block)

    def _require_time(self) -> None:
        """Raise `Joining` while the node has no state, so that callers try another gateway.

        Without a block time, the node would refuse their calls, and such a refusal is final.
        """
        if not self.latest()[1]:
            raise Joining("this node joins the network: no block has told it the time yet")

    def enqueue(self, transaction: SignedTransaction) -> None:
        """Queue a checked transaction for the mempool. May raise `Busy` or `EngineStopped`."""
        self._outbox.put(transaction)

    def block(self, height: int) -> ledger_pb2.BlockRecord | None:
        """Return a block's whole record, asked from the node; None if it is not kept."""
        record = self.results(height)
        if record is None:
            return None
        try:
            with _node_must_answer():
                signed = self._chain.block(height)
        except HeightMissing:
            return None
        record.block, record.commit = signed.block.encode(), signed.commit.encode()
        return record

    def signed_header(self, height: int) -> tuple[bytes, bytes]:
        """Return a block's encoded header and commit. May raise `ProofUnavailable` or `EngineStopped`."""
        try:
            with _node_must_answer():
                header, commit = self._chain.signed_header(height)
        except HeightMissing as error:
            raise ProofUnavailable(reason=str(error)) from error
        return header.encode(), commit.encode()

    def validators(self, height: int) -> ValidatorSet:
        """Return the validator set at a height. May raise `ProofUnavailable` or `EngineStopped`."""
        try:
            with _node_must_answer():
                return self._chain.validators(height)
        except HeightMissing as error:
            raise ProofUnavailable(reason=str(error)) from error

    def snapshot_signers(self) -> gateway_pb2.SignersResponse:
        """Like `signers`, for the newest snapshot that a node can start from; empty if there is none."""
        newest = self.latest()[0] - HEADERS_AFTER
        height = max((each for each in self.snapshot_heights() if each <= newest), default=0)
        if not height:
            return gateway_pb2.SignersResponse()
        answer = self.signers(height)
        try:
            with _node_must_answer():
                answer.snapshot_headers = collect_headers(self._rpc, height)
        except RpcError as error:
            raise ProofUnavailable(reason=str(error)) from error
        return answer

    def _decided_blocks(self, first: int, last: int) -> Iterator[tuple[DecidedBlock, bytes]]:
        try:
            for signed in self._chain.blocks(first, last):
                yield _decided(signed.block), signed.block.header.app_hash
        except RpcUnavailable as error:
            raise BlocksAway from error


def _decided(block: Block) -> DecidedBlock:
    """Convert a stored block to the form that the application received in FinalizeBlock."""
    return DecidedBlock(
        height=block.header.height,
        time_s=block.header.time.seconds,
        hash=block.header.hash,
        transactions=block.txs,
        misbehaviour=[
            Misbehaviour(
                kind=Offence[each.kind.name],
                address=each.address,
                height=each.height,
                time_s=each.time.seconds,
                total_power=each.total_power,
            )
            for evidence in block.evidence
            for each in misbehaviours(evidence)
        ],
        signers=[each.validator_address for each in block.last_commit.signatures if each.flag != Flag.ABSENT],
    )


@contextmanager
def _node_must_answer() -> Iterator[None]:
    """Raise `EngineStopped` if the stock node does not answer: clients then go to another gateway."""
    try:
        yield
    except RpcUnavailable as error:
        raise EngineStopped(str(error)) from error
