"""Read blocks for the ledger explorer, with each transaction's signer, result and events."""

from collections import defaultdict
from collections.abc import Generator, Iterable, Iterator, Sequence
from contextlib import closing, contextmanager
from typing import Final, NamedTuple, Self, cast

from chaincode.api import ChaincodeError
from chaincode.api.execution import INTERNAL, Refusal, Status
from chaincode.api.records import MalformedRecord, decode
from chaincode.registry.errors import MembershipRefusal
from identity import digests
from identity.errors import IdentityRejected
from identity.parsing import parse
from market.endpoint import Endpoint
from network import transactions
from network.chain.block import Block
from network.client import Client, Description, Event, LedgerBlock, NotAnswered, Refused, TransactionResult
from network.transactions import LedgerRefusal, SignedTransaction, Signer
from network.wire import cometbft_pb2

NOT_KEPT: Final = "HEIGHT_NOT_KEPT"

MAX_BYTES: Final = 8 << 20
"""A read stops after the block that exceeds this size."""

UNSIGNED: Final = frozenset(
    each.code for kind in (LedgerRefusal, MembershipRefusal) for each in kind.__subclasses__()
) - {INTERNAL}
"""Refusal codes raised before the signature is verified: anybody may have sent such a transaction."""


class BlockTransaction(NamedTuple):
    """A transaction in its block; `signed` is None where the block's bytes are no transaction."""

    place: int
    signed: SignedTransaction | None
    result: TransactionResult
    events: Sequence[Event]

    @property
    def refusal(self) -> str:
        """The error code if the ledger refused the transaction; empty if it was executed."""
        if self.result.status is Status.OK:
            return ""
        try:
            return decode(self.result.data, Refusal).code
        except MalformedRecord:
            return INTERNAL

    @property
    def client_id(self) -> str:
        """The key that has signed it; empty if the ledger has not accepted the signature."""
        return "" if self.signed is None or self.refusal in UNSIGNED else self.signed.creator.hex()

    def introduced(self) -> str:
        """Return the signer's party id, if the signer's own certificate is enclosed; else an empty string."""
        chain = self.signed.certificates if self.signed else ()
        if not chain or digests.client_id(chain[0]) != self.client_id:  # it may be another key's
            return ""
        try:
            leaf = parse(chain[0])
        except IdentityRejected:
            return ""
        return f"{leaf.organisation}.{leaf.common_name}"


class ReadBlock(NamedTuple):
    """A block, and the events of the timers that ran at its start; `time_s` is what contracts saw."""

    block: Block
    commit: bytes
    time_s: int
    calls: Sequence[BlockTransaction]
    timers: Sequence[Event]

    @property
    def height(self) -> int:
        """The block's height."""
        return self.block.header.height


class Reader:
    """Reads a ledger for one member, until the end of its `with`; calls raise `ClientError`."""

    def __init__(self, endpoint: Endpoint, identity: Signer, *, patience_s: float) -> None:
        self.addresses: Final = endpoint.addresses
        self._endpoint = endpoint
        self._identity = identity
        self._patience_s = patience_s
        self.client: Final = self.client_of(endpoint.addresses)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.client.close()

    def client_of(self, addresses: Sequence[str]) -> Client:
        """Return a new client that connects only to the gateways at `addresses`."""
        return Client(
            addresses,
            ca_certificate=self._endpoint.ca_certificate,
            identity=self._identity,
            patience_s=self._patience_s,
            clock=self._endpoint.clock,
        )

    def blocks(self, ledger: Description, first: int, last: int) -> list[ReadBlock]:
        """Return blocks from `first` on, up to `last` or `MAX_BYTES`; `last` is one that the ledger has.

        Raises
        ------
        Refused : with the code `NOT_KEPT`, if every gateway has pruned one of them
        """
        with _requiring_all_answers():
            return _read(self.client, ledger, first, last)

    def events(self, first: int, last: int, *, contract: str, name: str) -> list[Event]:
        """Return the events of one kind in a range of blocks; raise as `blocks` does."""
        with _requiring_all_answers():
            return list(self.client.events(first, to_height=last, contract=contract, name=name))

    def oldest_kept(self, ledger: Description, *, pruned: int) -> int:
        """Find the oldest block that a gateway keeps, by bisection from a height that is pruned."""
        kept = ledger.height
        while kept - pruned > 1:
            middle = (pruned + kept) // 2
            try:
                self.blocks(ledger, middle, middle)
            except Refused as refusal:
                if refusal.code != NOT_KEPT:
                    raise
                pruned = middle
            else:
                kept = middle
        return kept


@contextmanager
def _requiring_all_answers() -> Iterator[None]:
    """Raise `NotAnswered` in place of `NOT_KEPT` if a gateway is down, because it may be the archive."""
    try:
        yield
    except Refused as refusal:
        if isinstance(refusal.__cause__, NotAnswered):
            raise refusal.__cause__ from None
        raise


def _read(client: Client, ledger: Description, first: int, last: int) -> list[ReadBlock]:
    found: list[LedgerBlock] = []
    size = 0
    with closing(cast("Generator[LedgerBlock]", client.blocks(first, to_height=last))) as stream:
        for item in stream:
            found.append(item)
            size += len(item.block)
            if size > MAX_BYTES:
                break
    events = defaultdict[int, list[Event]](list)
    for event in client.events(first, to_height=found[-1].height):
        events[event.height].append(event)

    def time_s(block: LedgerBlock) -> int:
        if (clock := ledger.market_clock) is None:
            return block.block_time_s
        # The clock may have been moved since; events have the time that contracts saw.
        return next((each.block_time_s for each in events[block.height]), clock.market_s(block.block_time_s))

    return [read_block(each, events[each.height], time_s(each)) for each in found]


def read_block(stored: LedgerBlock, events: Iterable[Event], time_s: int) -> ReadBlock:
    """Decode a stored block, and attach the events to their transactions or to the block's timers."""
    block = Block.from_message(cometbft_pb2.Block.FromString(stored.block))
    emitted = defaultdict[str, list[Event]](list)
    for event in events:
        emitted[event.tx_id].append(event)
    calls = [
        BlockTransaction(
            place, _signed(raw), result, emitted[result.tx_id] if result.status is Status.OK else ()
        )
        for place, (raw, result) in enumerate(zip(block.txs, stored.results, strict=True))
    ]
    return ReadBlock(block, stored.commit, time_s, calls, emitted[""])


def _signed(raw: bytes) -> SignedTransaction | None:
    try:
        return transactions.decode(raw)
    except ChaincodeError:
        return None
