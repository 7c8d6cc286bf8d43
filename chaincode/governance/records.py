"""Records of `governance`, and the types of its fields."""

import hashlib
from enum import StrEnum
from typing import Annotated

from msgspec import Meta, field

from chaincode.api import Record
from chaincode.api.records import HexDigest, Name, PartyId, TimeS
from wattloom import DAY_S

POWER = 1
"""The votes of an active seat. Its power in the engine is `consensus.voting_power`."""

NODE_ID_CHARS = 40

PublicKey = Annotated[
    bytes, Meta(min_length=32, max_length=32, description="Ed25519 public key of a validator, base64")
]
Address = Annotated[
    bytes,
    Meta(min_length=20, max_length=20, description="first 20 bytes of a validator key's SHA-256, base64"),
]
NodeId = Annotated[
    str, Meta(pattern=r"\A[0-9a-f]{40}\Z", description="a node's id among its peers, lower-case hexadecimal")
]
Height = Annotated[int, Meta(ge=0, le=10**10 - 1, description="height of a block")]
RulesVersion = Annotated[int, Meta(ge=1, le=10**6, description="version of Wattloom's contracts")]
ContractName = Annotated[
    str, Meta(pattern=r"\A[a-z][a-z0-9_]{0,63}\Z", description="lower-case letters, digits, underscores")
]
ContractVersion = Annotated[int, Meta(ge=1, le=10**6)]
MAX_PLUGINS = 100
Plugins = Annotated[
    dict[ContractName, ContractVersion],
    Meta(max_length=MAX_PLUGINS, description="versions of the members' own contracts, by name"),
]


def address_of(public_key: bytes) -> bytes:
    """Return the address by which the engine names a validator key."""
    return hashlib.sha256(public_key).digest()[:20]


class SeatStatus(StrEnum):
    """Whether a seat signs blocks; a suspended one waits for the members' vote."""

    ACTIVE = "active"
    SUSPENDED = "suspended"


class Seat(Record, frozen=True, kw_only=True):
    """A validator: an organisation's node that signs blocks.

    `since_height` is the block in which the node took the seat with this key (0: genesis); `node_id` may be
    None, but not where observers are listed.
    """

    organisation: Name
    node: Name
    public_key: PublicKey
    node_id: NodeId | None = None
    status: SeatStatus = SeatStatus.ACTIVE
    since_height: Height = 0

    @property
    def power(self) -> int:
        """The seat's number of votes; zero while suspended."""
        return POWER if self.status is SeatStatus.ACTIVE else 0


class SeatOffer(Record, frozen=True, kw_only=True):
    """A validator seat offered to a node until `until_s`. Taking it ends the seat of `instead_of`, if set.

    `block_hash` is the hash of the block that made the offer, so only a node that follows the ledger can
    sign.
    """

    seat: Seat
    instead_of: Name | None
    block_hash: HexDigest
    until_s: TimeS


class Turnover(Record, frozen=True, kw_only=True):
    """The last block that changed the seats, and how many were active before it."""

    height: Height
    active: int


class Newcomer(Record, frozen=True, kw_only=True):
    """An organisation that has not voted yet; see `seats.electorate`."""

    organisation: Name


class KeyOwner(Record, frozen=True, kw_only=True):
    """The owner of a validator key, past or present; no other node can take the key."""

    organisation: Name
    node: Name


class ConsensusLimits(Record, frozen=True, kw_only=True):
    """Consensus parameters that votes may change; evidence older than both maximum ages is ignored.

    CometBFT stops if evidence leaves no room in a block, so a block is at least four times as large.
    """

    block_max_bytes: Annotated[int, Meta(ge=1 << 20, le=16 << 20)] = 4 << 20
    evidence_max_age_blocks: Annotated[int, Meta(ge=1_000, le=10**7)] = 100_000
    evidence_max_age_s: Annotated[int, Meta(ge=3_600, le=366 * 86_400)] = 172_800
    evidence_max_bytes: Annotated[int, Meta(ge=1 << 16, le=1 << 18)] = 1 << 18


class MarketRules(Record, frozen=True, kw_only=True):
    """The market's rules that votes may change.

    Fields
    ------
    gate_closure_s : the minimum time between opening a trading session and its delivery
    highest_price_cap_nano_per_wh : no trading session may have a higher price cap
    horizon_s : nothing is opened or traded for a time that lies further ahead
    hold_s : how long after its day a seller's earnings are held, unless readings are billed before
    exchange_nano_per_wh : what organisations pay each other for energy that their homes trade; a fair value
        of energy at wholesale lies between what utilities charge and what they pay for it
    """

    gate_closure_s: Annotated[int, Meta(ge=0, le=7 * DAY_S)] = 0
    highest_price_cap_nano_per_wh: Annotated[int, Meta(ge=1, le=10**9)] = 10**9
    horizon_s: Annotated[int, Meta(ge=DAY_S, le=366 * DAY_S)] = 60 * DAY_S
    hold_s: Annotated[int, Meta(ge=3_600, le=90 * DAY_S)] = 3 * DAY_S
    exchange_nano_per_wh: Annotated[int, Meta(ge=0, le=10**9)] = 60_000


class ExistenceRules(Record, frozen=True, kw_only=True):
    """The parameters for certificates of existence. An epoch keeps those that applied when it was opened.

    Fields
    ------
    epoch_s : how long trees of one epoch may be used
    request_s, publish_s : before the epoch, the minimum time to request trees, then to publish them
    grace_s : how long after its end receipts still count
    depth : a tree has 2^depth one-time keys
    witnesses, needed : how many meters are drawn, and how many of them are chosen to sign every tree
    trees_per_meter, trees : maximum number of trees per meter, and per organisation
    """

    epoch_s: Annotated[int, Meta(ge=1, le=366 * 86_400)] = 86_400
    request_s: Annotated[int, Meta(ge=1, le=30 * 86_400)] = 3_600
    publish_s: Annotated[int, Meta(ge=1, le=30 * 86_400)] = 21_600
    grace_s: Annotated[int, Meta(ge=0, le=30 * 86_400)] = 3_600
    depth: Annotated[int, Meta(ge=4, le=10)] = 4
    witnesses: Annotated[int, Meta(ge=1, le=100)] = 5
    needed: Annotated[int, Meta(ge=1, le=100)] = 3
    trees_per_meter: Annotated[int, Meta(ge=1, le=1_000)] = 4
    trees: Annotated[int, Meta(ge=1, le=100_000)] = 10_000


class Admission(StrEnum):
    """Admission policy for observers: which nodes may follow the ledger as peers."""

    OPEN = "open"
    LISTED = "listed"


class Observers(Record, frozen=True, kw_only=True):
    """The admission policy for observers, and the number of listed nodes."""

    admission: Admission = Admission.OPEN
    listed: int = 0


class Observer(Record, frozen=True, kw_only=True):
    """A node that may follow the ledger where observers are listed."""

    node_id: NodeId


class ObserverOwners(Record, frozen=True, kw_only=True):
    """The organisation that runs each of some nodes, by the node's ID."""

    owners: dict[NodeId, Name]


class Rules(Record, frozen=True, kw_only=True):
    """The contracts in force from a height on: a version of Wattloom's, and the members' plug-ins."""

    version: RulesVersion
    from_height: Height
    plugins: Plugins = field(default_factory=dict)


class InstalledPlugin(Record, frozen=True, kw_only=True):
    """A contract from a Python package; `digest` distinguishes plug-ins of the same name and version."""

    name: ContractName
    version: ContractVersion
    digest: HexDigest


class Software(Record, frozen=True, kw_only=True):
    """The versions of Wattloom's contracts, and the plug-ins, that all validators of an organisation have."""

    versions: Annotated[list[RulesVersion], Meta(max_length=500)]
    plugins: Annotated[list[InstalledPlugin], Meta(max_length=500)] = field(default_factory=list)


class RollCall(Record, frozen=True, kw_only=True):
    """The addresses of validators that sign in the last blocks before an upgrade."""

    from_height: Height
    signers: list[Address] = field(default_factory=list)


class Offence(StrEnum):
    """Kinds of offences, by the engine's names."""

    DUPLICATE_VOTE = "duplicate_vote"
    LIGHT_CLIENT_ATTACK = "light_client_attack"


class Misbehaviour(Record, frozen=True, kw_only=True):
    """A validator's offence, verified by the engine. `total_power` is all voting power at that height."""

    kind: Offence
    address: Address
    height: Height
    time_s: TimeS
    total_power: int


class Incident(Record, frozen=True, kw_only=True):
    """A recorded offence; `node` is empty if no seat ever had the key."""

    evidence: Misbehaviour
    organisation: str
    node: str
    suspended: bool
    recorded_height: Height
    recorded_at_s: TimeS


class Vote(Record, frozen=True, kw_only=True):
    """An organisation's one vote on a proposal, and who cast it."""

    organisation: Name
    party_id: PartyId
    approve: bool
    cast_at_s: TimeS
