"""Actions that members vote on, and arguments, results and events of `governance`.

Each kind of action has a record of its own; `type` names the kind.
"""

from enum import StrEnum
from typing import Annotated, Literal

from msgspec import UNSET, Meta, UnsetType, field

from chaincode.api import Record
from chaincode.api.keys import MAX_KEY_BYTES
from chaincode.api.records import AmountNano, Name, PartyId, PositiveAmountNano, TimeS
from chaincode.api.versions import (
    MANUFACTURERS_REMOVABLE,
    MEMBERS_LEAVE_IN_ORDER,
    PLUGIN_RIGHTS_DECLARED,
    PLUGINS_GUARDED,
    UPGRADES_BY_DATE,
    since,
)
from chaincode.governance.records import (
    Admission,
    ConsensusLimits,
    ContractName,
    ExistenceRules,
    Height,
    MarketRules,
    NodeId,
    Observers,
    Plugins,
    PublicKey,
    Rules,
    RulesVersion,
    Seat,
    SeatOffer,
    Vote,
)
from chaincode.registry.records import Certificate
from wattloom import DAY_S

NodeIds = Annotated[list[NodeId], Meta(max_length=100)]


class AddOrganisation(Record, frozen=True, kw_only=True, tag="add_organisation"):
    """Admit an organisation; one that has left comes back with the CA that it had."""

    organisation: Name
    ca_certificate: Certificate


class RemoveOrganisation(Record, frozen=True, kw_only=True, tag="remove_organisation"):
    """Remove an organisation and its validators; its clients are refused from then on."""

    organisation: Name


class AddManufacturer(Record, frozen=True, kw_only=True, tag="add_manufacturer"):
    """Trust a manufacturer's root certificate."""

    manufacturer: Name
    root_certificate: Certificate


class RemoveManufacturer(Record, frozen=True, kw_only=True, tag="remove_manufacturer"):
    """End the trust in a manufacturer and its meters. Past bills and proofs stay valid."""

    manufacturer: Annotated[Name, since(MANUFACTURERS_REMOVABLE)]


class AddValidator(Record, frozen=True, kw_only=True, tag="add_validator"):
    """Offer a node a validator's seat: an additional one, or the seat of the node `instead_of`.

    `node_id` is needed where observers are listed.
    """

    organisation: Name
    node: Name
    public_key: PublicKey
    node_id: NodeId | None = None
    instead_of: Name | None = None


class RemoveValidator(Record, frozen=True, kw_only=True, tag="remove_validator"):
    """Remove a node from the validator set."""

    node: Name


class ReinstateValidator(Record, frozen=True, kw_only=True, tag="reinstate_validator"):
    """Offer a suspended validator its seat again, or any validator a new `public_key`."""

    node: Name
    public_key: PublicKey | None = None


class SetObservers(Record, frozen=True, kw_only=True, tag="set_observers"):
    """Set which nodes may observe the ledger. The list of nodes is kept even while all may observe."""

    admission: Admission
    add: NodeIds = field(default_factory=list)
    remove: NodeIds = field(default_factory=list)


class SetParameters(Record, frozen=True, kw_only=True, tag="set_parameters"):
    """Set consensus limits, market rules or rules of existence certificates.

    From rules 8 on, a field that the JSON omits keeps its value. Earlier rules give it its default.
    """

    consensus: ConsensusLimits | None = None
    market: MarketRules | None = None
    existence: ExistenceRules | None = None


class SetIssuingLimit(Record, frozen=True, kw_only=True, tag="set_issuing_limit"):
    """Set the limit up to which an organisation may issue money; see `accounts`."""

    organisation: Name
    limit_nano: AmountNano


class Upgrade(Record, frozen=True, kw_only=True, tag="upgrade"):
    """Activate other contracts from a height on; contracts that are not named stay as they are.

    Fields
    ------
    version : the version of Wattloom's contracts
    plugins : the members' own contracts to activate, or to replace by a later version
    """

    from_height: Height
    version: RulesVersion | None = None
    plugins: Plugins = field(default_factory=dict)


class CancelUpgrade(Record, frozen=True, kw_only=True, tag="cancel_upgrade"):
    """Cancel the planned upgrade."""


class SetPluginBudget(Record, frozen=True, kw_only=True, tag="set_plugin_budget"):
    """Set how many steps one call of a plug-in may take, and how deeply it may nest its functions."""

    steps: Annotated[int, Meta(ge=10_000, le=100_000_000), since(PLUGINS_GUARDED)]
    call_depth: Annotated[int, Meta(ge=10, le=120)]


class BookPayment(Record, frozen=True, kw_only=True, tag="book_payment"):
    """Book what a debtor has paid by bank to a former member. A member other than the debtor must agree."""

    debtor: Name
    creditor: Annotated[Name, since(MEMBERS_LEAVE_IN_ORDER)]
    amount_nano: PositiveAmountNano


Action = (
    AddOrganisation
    | RemoveOrganisation
    | AddManufacturer
    | AddValidator
    | RemoveValidator
    | ReinstateValidator
    | SetObservers
    | SetParameters
    | SetIssuingLimit
    | Upgrade
    | CancelUpgrade
)
"""The actions that a `Proposal` can hold. Released programs read it, so this union must not grow."""

LaterAction = RemoveManufacturer | SetPluginBudget | BookPayment
"""The actions of `later_actions`. Each needs a required field with `since`, so earlier rules refuse it."""

AnyAction = Action | LaterAction

MAX_TEXT_CHARS = 500

Number = Annotated[int, Meta(ge=1, le=10**9, description="number of a proposal, from 1")]
Bookmark = Annotated[str, Meta(max_length=MAX_KEY_BYTES)]
Limit = Annotated[int, Meta(ge=1, le=50)]
Text = Annotated[str, Meta(max_length=MAX_TEXT_CHARS, description="reasons, for people")]
OpenFor = Annotated[int, Meta(ge=60, le=30 * DAY_S, description="duration, whole seconds")]


class Status(StrEnum):
    """The state of a proposal; failed: it passed, but could no longer be executed."""

    OPEN = "open"
    EXECUTED = "executed"
    FAILED = "failed"
    REJECTED = "rejected"
    WITHDRAWN = "withdrawn"
    EXPIRED = "expired"


class Proposal(Record, frozen=True, kw_only=True):
    """An organisation's proposal and its result; `failure` is the code of the refusal that stopped it."""

    number: Number
    organisation: Name
    proposer: PartyId
    action: Action
    text: Text
    opened_at_s: TimeS
    expires_at_s: TimeS
    status: Status = Status.OPEN
    closed_at_s: TimeS = 0
    failure: str = ""


class Propose(Record, frozen=True, kw_only=True):
    """Request to open a proposal. Opening it does not count as a vote for it.

    Fields
    ------
    rights : for each plug-in of an `upgrade`, the other contracts that it may use
    begins_at_s : the time of an `upgrade`, which makes its height an estimate; the vote ends by then
    """

    action: AnyAction
    text: Text = ""
    open_for_s: OpenFor = 7 * DAY_S
    rights: Annotated[dict[ContractName, list[ContractName]] | UnsetType, since(PLUGIN_RIGHTS_DECLARED)] = (
        UNSET
    )
    begins_at_s: Annotated[TimeS | UnsetType, since(UPGRADES_BY_DATE)] = UNSET


class ProposedAction(Record, frozen=True, kw_only=True):
    """The action and the text of a proposal, as its proposer sent them.

    Fields
    ------
    meters : for `remove_manufacturer`, the number of its registered meters when the proposal was opened
    """

    action: AnyAction
    text: Text
    meters: int = 0


class KnownAction(Record, frozen=True, kw_only=True):
    """A `ProposedAction` of the kinds that rules 9 have. Released programs read it, so it must not grow."""

    action: Action | RemoveManufacturer | SetPluginBudget
    text: Text
    meters: int = 0


class Rehearsal(Record, frozen=True, kw_only=True):
    """A call that an organisation may sign next, with the JSON of its argument."""

    organisation: Name
    function: Literal["propose", "vote", "withdraw"]
    arguments: bytes


class CastVote(Record, frozen=True, kw_only=True):
    """The vote of the caller's organisation."""

    number: Number
    approve: bool


class NodeName(Record, frozen=True, kw_only=True):
    """Names a node."""

    node: Name


class TakeSeat(Record, frozen=True, kw_only=True):
    """A node's answer to an offered seat: the signature of its validator key (see `identity.digests`)."""

    node: Name
    signature: Annotated[bytes, Meta(min_length=64, max_length=64, description="Ed25519 signature, base64")]


class ProposalNumber(Record, frozen=True, kw_only=True):
    """Reference to a proposal."""

    number: Number


class PageRequest(Record, frozen=True, kw_only=True):
    """Request for a page of a list, starting after `bookmark`."""

    limit: Limit = 20
    bookmark: Bookmark = ""


class ProposalView(Record, frozen=True, kw_only=True):
    """A proposal and its votes; only current electors count, with one vote per active seat."""

    proposal: Proposal
    votes: list[Vote]
    electors: list[str]
    yes: int
    no: int
    needed: int


class Validators(Record, frozen=True, kw_only=True):
    """The validator set: seats by node, offered seats, electors, and the minimum of active seats."""

    seats: list[Seat]
    offers: list[SeatOffer]
    electors: list[str]
    least_active: int


class Parameters(Record, frozen=True, kw_only=True):
    """The present parameters; without `consensus` the engine keeps those of its genesis document."""

    consensus: ConsensusLimits | None
    market: MarketRules
    observers: Observers
    existence: ExistenceRules = ExistenceRules()


class ParameterChanges(Record, frozen=True, kw_only=True):
    """What a proposal of `set_parameters` changes, by names such as `market.hold_s`.

    Fields
    ------
    named : the new values that the proposal names
    before : all values of their groups, now or when the proposal was closed; without the engine's limits
        while these are those of its genesis document
    """

    named: dict[str, int]
    before: dict[str, int]


class Support(Record, frozen=True, kw_only=True):
    """The organisations whose validators support some rules, their votes, and the votes needed."""

    rules: Rules
    organisations: list[str]
    votes: int
    needed: int


class UpgradeView(Record, frozen=True, kw_only=True):
    """The rules of the next block, the planned rules, and the support for them."""

    next_block: Rules
    planned: Rules | None = None
    support: Support | None = None


class Voted(Record, frozen=True, kw_only=True):
    """Event: an organisation has voted. It carries the current `yes` and `no` totals and the votes needed."""

    number: int
    organisation: str
    approve: bool
    yes: int
    no: int
    needed: int


class ValidatorsBelowMinimum(Record, frozen=True, kw_only=True):
    """Event: fewer validators are active than the minimum; the next fault may stop the ledger."""

    active: int
    least: int
