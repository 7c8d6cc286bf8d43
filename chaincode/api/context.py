"""The context of a contract call: caller, block and state, which is all that a contract can see."""

from typing import Annotated, ClassVar

import msgspec
from msgspec import Meta
from msgspec.structs import replace

from chaincode.api.errors import BeyondMandate, Forbidden, InvalidArgument
from chaincode.api.plugin_share import PluginShare
from chaincode.api.private_call import PrivateCall
from chaincode.api.recall import Recall, WithDropped
from chaincode.api.records import EnergyWh, PriceNanoPerWh, Record, TimeS, encode
from chaincode.api.state import Overlay, State
from chaincode.api.versions import BUILT_IN_CALLS_UNCAPPED, NEWEST_RULES, VOTING_KEYS

MAX_EVENTS = 1_000
MAX_SCHEDULED = 1_000
LEDGER_ROLE = "ledger"
"""The role of the ledger itself, under which timers run; no certificate can carry it (see `registry`)."""

VOTER_ROLE = "consortium-voter"
VOTING_FUNCTIONS = ("governance:propose", "governance:vote", "governance:withdraw")


def require_within_vote(role: str, function: str, rules_version: int) -> None:
    """Raise `Forbidden` if a voting key calls anything else, even a function that is open to all roles."""
    if role == VOTER_ROLE and rules_version >= VOTING_KEYS and function not in VOTING_FUNCTIONS:
        raise Forbidden(needed="another key: a voting key may only propose, vote and withdraw")


class Mandate(Record, frozen=True, kw_only=True):
    """What an agent's key may do for its home: trade within these limits, and nothing else.

    So it can cost the home at most `limit_wh` times the highest price in an hour.

    Fields
    ------
    limit_wh : the most energy that it buys, and that it sells, in an hour
    highest_nano_per_wh : the most that it buys at
    lowest_nano_per_wh : the least that it sells at
    """

    limit_wh: EnergyWh
    highest_nano_per_wh: PriceNanoPerWh
    lowest_nano_per_wh: PriceNanoPerWh


class Caller(Record, frozen=True, kw_only=True):
    """Who calls: a certified client that acts for a party (organisation.name), or a home's agent."""

    client_id: str
    party_id: str
    organisation: str
    role: str
    attributes: dict[str, str] = msgspec.field(default_factory=dict)
    mandate: Mandate | None = None

    LEDGER: ClassVar["Caller"]

    def attribute(self, name: str) -> str:
        """Return an attribute of the caller's certificate; raise `Forbidden` if it is missing."""
        value = self.attributes.get(name)
        if value is None:
            raise Forbidden(needed=f"the certificate attribute {name}")
        return value

    def require_role(self, *roles: str) -> None:
        """Raise `Forbidden` unless this caller has one of the roles."""
        if self.role not in roles:
            raise Forbidden(needed="the role " + " or ".join(roles))

    def require_price(self, price_nano_per_wh: int, *, buying: bool) -> None:
        """Raise `BeyondMandate` if an agent would trade at a worse price than its home allows."""
        if self.mandate is None:
            return
        highest, lowest = self.mandate.highest_nano_per_wh, self.mandate.lowest_nano_per_wh
        if price_nano_per_wh > highest if buying else price_nano_per_wh < lowest:
            raise BeyondMandate(
                price_nano_per_wh=price_nano_per_wh, limit_nano_per_wh=highest if buying else lowest
            )


Caller.LEDGER = Caller(client_id="", party_id="", organisation="", role=LEDGER_ROLE)


class Position(Record, frozen=True, kw_only=True, order=True):
    """Where a call stands: block height, then index in the block (timers come first, below zero)."""

    height: int
    index: int


FASTEST = 3_600


class MarketClock(Record, frozen=True, kw_only=True):
    """The simulated clock of a test ledger's contracts; it starts with the ledger and may run fast.

    Transactions, certificates and the engine go by the machines' time on every ledger.

    Fields
    ------
    start_s : what the clock showed when the ledger began, or when it was last moved
    speed : seconds that pass for contracts in one second of the machines
    since_s : when that was, by the machines' time
    """

    start_s: TimeS
    speed: Annotated[int, Meta(ge=1, le=FASTEST)] = 1
    since_s: TimeS

    def market_s(self, time_s: int) -> int:
        """Convert real time to this clock's time."""
        return self.start_s + (time_s - self.since_s) * self.speed

    def machine_s(self, market_s: int) -> int:
        """Convert this clock's time to real time, rounded down."""
        return self.since_s + (market_s - self.start_s) // self.speed

    @property
    def mark(self) -> str:
        """The notice by which commands and pages mark a test ledger."""
        speed = "as fast as life" if self.speed == 1 else f"{self.speed} times as fast as life"
        return f"a test ledger: its contracts live in another time, {speed}"


class Block(Record, frozen=True, kw_only=True):
    """The block being executed: its height, its agreed time, and its hash (hex).

    Only test ledgers have a `clock`; `time_s` is then the time on that clock. `signers` are the addresses of
    the validators whose votes for the previous block are included in this block, so late votes are missing.
    `signers` is None if the engine does not report validators.
    """

    chain_id: str
    height: int
    time_s: int
    hash: str
    signers: tuple[bytes, ...] | None = None
    clock: MarketClock | None = None
    rules_version: int = NEWEST_RULES

    def machine_s(self, time_s: int) -> int:
        """Convert contract time to real time, by which certificates are checked."""
        return time_s if self.clock is None else self.clock.machine_s(time_s)


class Event(Record, frozen=True, kw_only=True):
    """An event for clients that follow the ledger; `payload` is the record's canonical JSON."""

    contract: str
    name: str
    payload: bytes


class Scheduled(Record, frozen=True, kw_only=True):
    """A timer: the ledger calls `contract:function` with these arguments in the first block past `at_s`."""

    at_s: int
    function: str
    arguments: bytes


WORK_PER_BLOCK = 10_000
"""The work budget for one block's timers. A unit is about 25 microseconds, enough to match one order."""


class BlockFull(Exception):
    """The block's budget for timers is used up, so the ledger runs this timer in the next block."""


class TimerWork:
    """Counts the work that the timers of one block do."""

    def __init__(self) -> None:
        self._done = 0
        self.must_fit = False
        """Whether the next timer runs even if earlier timers have used up the block's budget of work."""

    def add(self, units: int) -> None:
        """Count work; raise `BlockFull` if it exceeds the block's budget. The first timer always fits."""
        if self._done and not self.must_fit and self._done + units > WORK_PER_BLOCK:
            raise BlockFull
        self._done += units


class Context(msgspec.Struct, frozen=True, kw_only=True):
    """One call's view of the ledger: the caller, the block and the state."""

    contract: str
    block: Block
    position: Position
    caller: Caller
    tx_id: str
    overlay: Overlay
    read_only: bool = False
    events: list[Event] = msgspec.field(default_factory=list)
    scheduled: list[Scheduled] = msgspec.field(default_factory=list)
    timer_work: TimerWork | None = None
    recall: Recall | None = None
    overruns: set[str] | None = None
    """The functions of plug-ins that have used up their budget in this block; only rules 5 use them."""
    plugin_share: PluginShare | None = None
    timer_repeats: int = 0
    """How many timers in a row have led to this one, each due at once."""
    private_entries: dict[str, bytes] = msgspec.field(default_factory=dict)
    """The entries of the private fields that this call has brought or erased, by payload ID."""
    private_call: PrivateCall | None = None
    """Set in the transactions and timers of plug-ins, from rules 7 on."""

    @property
    def state(self) -> State:
        """The contract's own records; in a query also the dropped ones that this node keeps."""
        recall = self.recall
        if recall is None:
            return State(self.overlay, self.contract, read_only=self.read_only)
        overlay = (
            self.overlay if recall.dropped is None else Overlay(WithDropped(self.overlay, recall.dropped))
        )
        return State(overlay, self.contract, read_only=True, recall=recall)

    def recalls(self, key: str | None = None) -> bool:
        """Tell whether this call can read a dropped (archived) record, or all of them if `key` is None.

        Only queries can read dropped records. Call this only for a record that is known to be dropped,
        because if the answer is no, the client tries its other gateways.
        """
        return self.recall is not None and self.recall.has(self.contract, key)

    def without_dropped(self) -> "Context":
        """Return a copy of this context that cannot read dropped records, like a transaction's context."""
        return replace(self, recall=None)

    @property
    def block_time_s(self) -> int:
        """The block's consensus time; a contract never reads the system clock."""
        return self.block.time_s

    @property
    def rules_version(self) -> int:
        """The version of Wattloom's rules for this block. Contracts test it where behaviour has changed."""
        return self.block.rules_version

    @property
    def block_hash(self) -> str:
        """Hash of the block that is being executed.

        The proposer can choose among possible blocks, and so among hashes. To draw lots among transactions,
        therefore use the hash of a later block than the one that contains them.
        """
        return self.block.hash

    def within(self, contract: str) -> "Context":
        """Return this context for a call into another contract, whose rules then apply."""
        return replace(self, contract=contract)

    def _for_payment(self) -> "Context":
        """Return the context of `accounts` for `chaincode.accounts.payments`, which needs no declaration."""
        return self.within("accounts")

    def require_role(self, *roles: str) -> None:
        """Raise `Forbidden` unless the caller has one of the roles."""
        self.caller.require_role(*roles)

    def _is_capped(self) -> bool:
        """Tell whether the limits on a call's events and timers apply."""
        return self.rules_version < BUILT_IN_CALLS_UNCAPPED

    def emit(self, name: str, payload: Record) -> None:
        """Emit an event; it is discarded if the transaction is refused."""
        if len(self.events) >= MAX_EVENTS and self._is_capped():
            raise InvalidArgument(reason=f"a transaction has at most {MAX_EVENTS} events")
        self.events.append(Event(contract=self.contract, name=name, payload=encode(payload)))

    def schedule(self, at_s: int, function: str, arguments: Record) -> None:
        """Schedule this contract's timer `function` for the first block past `at_s`."""
        if len(self.scheduled) >= MAX_SCHEDULED and self._is_capped():
            raise InvalidArgument(reason=f"a transaction schedules at most {MAX_SCHEDULED} calls")
        due = Scheduled(at_s=at_s, function=f"{self.contract}:{function}", arguments=encode(arguments))
        self.scheduled.append(due)

    def take_work(self, units: int) -> None:
        """Declare how much work a timer is about to do, before it writes anything.

        If the block's timers have done enough, the ledger drops this run and repeats it in the next block.
        The work of a transaction is bounded by its size and is not counted.
        """
        if self.timer_work is not None:
            self.timer_work.add(units)
