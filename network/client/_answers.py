"""What the client returns: receipts, statuses, events, blocks and proven values, read from messages."""

from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, fields
from enum import StrEnum
from typing import Any, Generic, TypeVar

from chaincode.api.context import MarketClock
from chaincode.api.execution import Refusal, Status
from chaincode.api.records import MalformedRecord, decode
from network.chain.errors import ChainError
from network.chain.header import Header
from network.chain.validators import Commit, ValidatorSet
from network.chain.verify import verify_commit
from network.client.errors import ProofRefused, Refused, ReleaseTooOld, UnexpectedAnswer
from network.signing import ValidatorHealth
from network.state.buckets import verify_state_proof
from network.wire import cometbft_pb2
from network.wire import gateway_pb2 as wire
from wattloom.unknown_fields import known_part

T = TypeVar("T")


@dataclass(frozen=True, slots=True)
class Receipt(Generic[T]):
    """A transaction that was accepted and committed in a durable block.

    Attributes
    ----------
    index : place in the block, from 0
    block_time_s : Unix seconds, UTC
    data : canonical JSON of the result
    result : the same, read as the type that was asked for; None where none was
    salts : the secret salts of the argument's private fields, by each field's hash
    """

    tx_id: str
    height: int
    index: int
    block_time_s: int
    data: bytes
    result: T
    salts: Mapping[str, bytes] = field(default_factory=dict, repr=False, compare=False)


class State(StrEnum):
    """The state of a transaction, as a gateway knows it."""

    COMMITTED = "committed"
    PENDING = "pending"
    """A gateway has received the transaction, but it is not in a block yet."""
    UNKNOWN = "unknown"


@dataclass(frozen=True, slots=True)
class TransactionStatus:
    """The status of a transaction at one gateway.

    Attributes
    ----------
    latest_block_time_s : once past a transaction's validity, "unknown" means never (Unix seconds, UTC)
    height : of the block that holds it, with `status` and `data` of its result; 0 where none does
    """

    state: State
    latest_block_time_s: int
    height: int = 0
    status: Status = Status.OK
    data: bytes = b""


@dataclass(frozen=True, slots=True)
class Event:
    """An event of a contract.

    Attributes
    ----------
    tx_id : empty where the ledger itself acted (a timer), and for a home unless the ledger is public
    payload : canonical JSON
    sequence : place among the block's events, from 0
    is_last : whether no other event that was asked for follows in its block
    block_hash : hexadecimal
    """

    height: int
    sequence: int
    block_time_s: int
    tx_id: str
    contract: str
    name: str
    payload: bytes
    is_last: bool = False
    block_hash: str = ""

    def read(self, kind: type[T]) -> T:
        """Return the payload as a record, as `Client.evaluate` reads one. May raise `UnexpectedAnswer`."""
        return read_result(self.payload, kind, tx_id=self.tx_id)


@dataclass(frozen=True, slots=True)
class TransactionResult:
    """The result of one transaction in a block; `data` is the canonical JSON of its result or refusal."""

    tx_id: str
    status: Status
    data: bytes


@dataclass(frozen=True, slots=True)
class LedgerBlock:
    """A block as the ledger keeps it; `block` and `commit` are encoded in CometBFT's form."""

    height: int
    block_time_s: int
    block: bytes
    commit: bytes
    results: tuple[TransactionResult, ...]


class _DecodedOnUse:
    """The field `Description.contracts`, which accepts JSON and decodes it when it is first read.

    The schemas take some 300 kB, and most callers only want the height or the time.
    """

    def __get__(self, description: object, _owner: type) -> object:
        if description is None:
            return self
        stored = vars(description)
        if isinstance(stored["contracts"], bytes):
            stored["contracts"] = read_result(stored["contracts"], list[dict[str, Any]])
        return stored["contracts"]

    def __set__(self, description: object, contracts: list[dict[str, Any]] | bytes) -> None:
        vars(description)["contracts"] = contracts


@dataclass(frozen=True)
class Description:
    """A ledger as a gateway describes it.

    Attributes
    ----------
    block_time_s : the ledger's time, before which all timers have run; it goes on with the clock while the
        ledger rests, and stands still while the ledger owes a block
    newest_block_s : the time of the block at `height`
    contracts : the contracts' metadata with JSON schemas, by the rules of the next block
    rules_version : version of the rules that the next block is executed under
    known_rules : every version that the gateway's software can execute, oldest first
    plugins : contracts of the members' own that the gateway's node has installed, by name and version: a
        digest, the same on two nodes that have the same contract
    market_clock : only test ledgers have one; `block_time_s` is what it shows, and transactions are signed by
        the machines' time all the same
    packages : for each of `plugins`, the digest of all files of its package
    uses : for each of `plugins`, the other contracts that it declares
    python, hash_secret : the node's version of Python, and the fingerprint of its hash secret, or empty
    risks : for those of `plugins` that have not begun, the risks that an operator must accept
    behind_blocks : how many blocks the node lacks if it is far behind its peers, and otherwise 0
    closed_to_homes : false if the ledger is public, so that homes can read their neighbours' records
    """

    chain_id: str
    genesis_hash: bytes
    engine: str
    version: str
    height: int
    block_time_s: int
    contracts: list[dict[str, Any]]
    rules_version: int
    known_rules: tuple[int, ...]
    plugins: Mapping[tuple[str, int], str]
    market_clock: MarketClock | None = None
    newest_block_s: int = 0
    packages: Mapping[tuple[str, int], str] = field(default_factory=dict)
    uses: Mapping[tuple[str, int], Sequence[str]] = field(default_factory=dict)
    python: str = ""
    hash_secret: str = ""
    risks: Mapping[tuple[str, int], Sequence[str]] = field(default_factory=dict)
    behind_blocks: int = 0
    closed_to_homes: bool = False


Description.contracts = _DecodedOnUse()  # type: ignore[assignment]


@dataclass(frozen=True, slots=True, order=True)
class Program:
    """A utility's `service` or `portal` that has reported to a gateway in the last five minutes."""

    organisation: str
    name: str
    newest_rules: int
    release: str


@dataclass(frozen=True, slots=True)
class Activity:
    """The throughput and latency that a gateway has measured since its start, in wall-clock time.

    Attributes
    ----------
    transactions, peak_per_s : in the blocks of the last `window_s` seconds, and in the busiest of these
    timed : how many of the latest submissions at this gateway were timed
    median_us, p95_us : of their times from arrival at the gateway to a durable block
    """

    window_s: int
    transactions: int
    peak_per_s: int
    timed: int
    median_us: int
    p95_us: int


def read_activity(found: wire.DescribeResponse) -> Activity | None:
    """Return a gateway's measurements; None if its release does not report any."""
    if not found.HasField("activity"):
        return None
    return Activity(**{each.name: getattr(found.activity, each.name) for each in fields(Activity)})


@dataclass(frozen=True, slots=True)
class NodeDescription:
    """The node behind a gateway, and the disk that holds its state; a solo ledger has no name."""

    name: str
    disk_free_bytes: int
    disk_total_bytes: int
    programs: tuple[Program, ...] = ()
    activity: Activity | None = None
    validators: tuple[ValidatorHealth, ...] = ()


def read_validator_health(found: wire.ValidatorHealth) -> ValidatorHealth:
    """Convert a node's report on one validator."""
    quiet_s = found.quiet_s if found.HasField("quiet_s") else None
    return ValidatorHealth(
        found.node, found.organisation, found.signs, found.last_signed_height, found.last_signed_s, quiet_s
    )


def read_result(data: bytes, kind: type[T], *, tx_id: str = "") -> T:
    """Decode a result; raise `UnexpectedAnswer`. Unknown fields are ignored, except in `whole` types."""
    with suppress(MalformedRecord):
        return decode(data, kind)
    known, needed = known_part(data, kind)
    if needed:
        raise ReleaseTooOld(needed, data=data, tx_id=tx_id)
    try:
        return decode(known, kind)
    except MalformedRecord as error:
        raise UnexpectedAnswer(str(error), data=data, tx_id=tx_id) from error


def read_receipt(committed: wire.Committed, result_type: type[T] | None) -> Receipt[T | None]:
    """Return the receipt of a transaction; raise `Refused` where its block records a refusal."""
    tx_id = committed.tx_id.hex()
    if committed.status != Status.OK:
        refusal = read_result(committed.data, Refusal, tx_id=tx_id)
        sentence = committed.sentence or ", ".join(
            f"{name} {value}" for name, value in refusal.details.items()
        )
        raise Refused(refusal.code, refusal.details, sentence, tx_id=tx_id, height=committed.height)
    return Receipt(
        tx_id=tx_id,
        height=committed.height,
        index=committed.index,
        block_time_s=committed.block_time_s,
        data=committed.data,
        result=None if result_type is None else read_result(committed.data, result_type, tx_id=tx_id),
    )


def read_status(response: wire.CommitStatusResponse) -> TransactionStatus:
    """Read the answer of CommitStatus."""
    state = {
        wire.CommitStatusResponse.STATE_COMMITTED: State.COMMITTED,
        wire.CommitStatusResponse.STATE_PENDING: State.PENDING,
    }.get(response.state, State.UNKNOWN)
    committed = response.committed
    return TransactionStatus(
        state=state,
        latest_block_time_s=response.latest_block_time_s,
        height=committed.height,
        status=Status(committed.status),
        data=committed.data,
    )


def read_event(message: wire.EventsResponse) -> Event:
    """Read one message of Events."""
    return Event(
        height=message.height,
        sequence=message.sequence,
        block_time_s=message.block_time_s,
        tx_id=message.tx_id.hex(),
        contract=message.contract,
        name=message.name,
        payload=message.payload,
        is_last=message.is_last,
        block_hash=message.block_hash.hex(),
    )


def read_block(message: wire.BlocksResponse, earlier_results: Sequence[wire.Committed] = ()) -> LedgerBlock:
    """Read a block's last message, and the results that came in earlier parts."""
    results = [*earlier_results, *message.results]
    header = cometbft_pb2.Block.FromString(message.block).header
    return LedgerBlock(
        height=header.height,
        block_time_s=header.time.seconds,
        block=message.block,
        commit=message.commit,
        results=tuple(
            TransactionResult(each.tx_id.hex(), Status(each.status), each.data) for each in results
        ),
    )


def read_description(response: wire.DescribeResponse, contracts_json: bytes) -> Description:
    """Read the answer of Describe, which may have left out `contracts_json`."""
    return Description(
        chain_id=response.chain_id,
        genesis_hash=response.genesis_hash,
        engine=response.engine,
        version=response.version,
        height=response.height,
        block_time_s=response.block_time_s,
        contracts=contracts_json,  # type: ignore[arg-type]  # see `_DecodedOnUse`
        rules_version=response.rules_version,
        known_rules=tuple(response.known_rules),
        plugins={(each.name, each.version): each.digest for each in response.plugins},
        market_clock=_read_clock(response.market_clock) if response.HasField("market_clock") else None,
        newest_block_s=response.newest_block_s or response.block_time_s,
        packages={
            (plugin.name, plugin.version): plugin.package_digest
            for plugin in response.plugins
            if plugin.package_digest
        },
        uses={(plugin.name, plugin.version): tuple(plugin.uses) for plugin in response.plugins},
        python=response.python,
        hash_secret=response.hash_secret,
        behind_blocks=response.behind_blocks,
        closed_to_homes=response.closed_to_homes,
        risks={
            (plugin.name, plugin.version): tuple(plugin.risks) for plugin in response.plugins if plugin.risks
        },
    )


def _read_clock(told: wire.MarketClock) -> MarketClock:
    return MarketClock(start_s=told.start_s, speed=told.speed, since_s=told.since_s)


@dataclass(frozen=True, slots=True)
class ProvenValue:
    """A state value whose proof has been verified against the validators' signatures.

    Attributes
    ----------
    height : the state after this block
    signed_time_s : time of the block after it, whose header holds the state root (Unix seconds, UTC)
    value : canonical JSON of the record
    """

    contract: str
    key: str
    height: int
    signed_time_s: int
    value: bytes


def verify_value_proof(
    answer: wire.ProveResponse,
    *,
    contract: str,
    key: str,
    height: int,
    chain_id: str,
    validators: ValidatorSet,
) -> ProvenValue:
    """Verify a value's proof, header and signatures, and return the value. May raise `ProofRefused`."""
    try:
        header = Header.decode(answer.header)
        if header.chain_id != chain_id:  # (1) of this chain
            raise ProofRefused(f"the header is of the chain {header.chain_id!r}, not {chain_id!r}")
        if answer.height != (height or answer.height) or header.height != answer.height + 1:  # (2) the height
            raise ProofRefused(
                f"the header has height {header.height}, but the request was for {height or 'the last'}"
            )
        if header.validators_hash != validators.hash:  # rules 5 double all powers, which changes no majority
            validators = validators.updated(
                {signer.public_key: 2 * signer.power for signer in validators.validators}
            )
        if header.validators_hash != validators.hash:  # (3) signed by whom we trust
            raise ProofRefused(f"height {header.height} is not signed by the trusted validators")
        commit = Commit.decode(answer.commit)
        if commit.block_id.hash != header.hash:
            raise ProofRefused("the commit is for another header")
        # (4) by two thirds of them
        verify_commit(commit, commit.block_id, header.height, chain_id, validators)
        # (5) and the state root in it covers the value
        verify_state_proof(answer.proof, header.app_hash, contract, key, answer.value)
    except ChainError as error:
        raise ProofRefused(str(error)) from error
    return ProvenValue(
        contract=contract,
        key=key,
        height=answer.height,
        signed_time_s=header.time.seconds,
        value=answer.value,
    )
