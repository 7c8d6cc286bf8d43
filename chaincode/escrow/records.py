"""Records of `escrow`: purses, commitments to pay out of them, and what they pay for."""

from typing import Annotated

from msgspec import Meta, field

from chaincode.api import Record
from chaincode.api.keys import MAX_KEY_BYTES
from chaincode.api.records import AmountNano, EnergyWh, HexDigest, Name, PartyId, PositiveAmountNano, TimeS
from chaincode.existence.records import BlindKey, BlindSignature, Spend
from chaincode.registry.records import PublicKey, Signature

MAX_NUMBER = 100
"""Maximum number of commitments per purse. It is small, so that the ledger can store each used number."""

MAX_NODES = 100
MAX_ORDERED = 20

PurseId = Annotated[
    str,
    Meta(
        pattern=r"\A[a-z0-9][a-z0-9-]{0,63}\.[0-9a-f]{64}\Z",
        description="organisation.hash of the purse's key and term",
    ),
]
TermNumber = Annotated[int, Meta(ge=1, le=10**9, description="terms of hold nodes count from 1")]
Number = Annotated[int, Meta(ge=1, le=MAX_NUMBER, description="a purse's commitments count from 1")]
Price = Annotated[int, Meta(ge=0, le=10**12, description="price, 1e-9 of the currency per Wh")]
Blinded = Annotated[bytes, Meta(min_length=256, max_length=256, description="RFC 9474, 4.2, base64")]


class HoldNode(Record, frozen=True, kw_only=True):
    """An organisation's hold node: its public key and its address (host:port)."""

    organisation: Name
    public_key: PublicKey
    address: Annotated[str, Meta(pattern=r"\A[!-~]{3,200}\Z")]


class Term(Record, frozen=True, kw_only=True):
    """A period with a fixed set of hold nodes; each purse belongs to one term.

    Commitments are made until `ends_at_s`. After that the ledger alone decides what becomes of a purse.
    """

    number: TermNumber
    starts_at_s: TimeS
    ends_at_s: TimeS
    nodes: list[HoldNode]

    @property
    def quorum(self) -> int:
        """How many of the n nodes must hold a commitment: n - (n - 1) // 3, that is, 2f + 1 of 3f + 1."""
        return len(self.nodes) - (len(self.nodes) - 1) // 3


class Newest(Record, frozen=True, kw_only=True):
    """The number of the term that was opened last."""

    number: TermNumber


class Series(Record, frozen=True, kw_only=True):
    """An organisation's key for blind signatures on purses of one amount in one term."""

    organisation: Name
    term: TermNumber
    amount_nano: PositiveAmountNano
    blind_key: BlindKey


class Opening(Record, frozen=True, kw_only=True):
    """The organisation's signature that funds a purse, made with the series key of its amount."""

    amount_nano: PositiveAmountNano
    signature: BlindSignature


class Purse(Record, frozen=True, kw_only=True):
    """A purse that the ledger knows; its balance is the locked money of the account of the same name.

    Fields
    ------
    filled : whether its organisation's signature over it has been used
    used : numbers of the commitments that have been paid
    frozen : it has signed two commitments with one number, so hold nodes hold no more of them
    offers : how many offers of energy it has made
    """

    purse: PurseId
    term: TermNumber
    filled: bool = False
    used: list[Number] = field(default_factory=list)
    frozen: bool = False
    offers: int = 0


class PurseView(Record, frozen=True, kw_only=True):
    """A purse with its balance, and the block time at which it was read."""

    purse: Purse
    balance_nano: AmountNano
    block_time_s: TimeS


class Commitment(Record, frozen=True, kw_only=True):
    """A purse's promise to pay up to `amount_nano` if its purpose is proven by `expires_at_s`.

    `purpose` is the hash of a `Deal` or an `Exit`, so hold nodes learn neither energy nor payee.
    """

    purse: PurseId
    term: TermNumber
    number: Number
    amount_nano: AmountNano
    expires_at_s: TimeS
    purpose: HexDigest


class Deal(Record, frozen=True, kw_only=True):
    """The terms of a private trade; the payee is a purse, or a party that accepts being named.

    Energy is delivered from `starts_at_s` until `ends_at_s`. `salt` keeps others from guessing the deal.
    `offer` names the payee's offer, if it has one on the ledger for just this time.
    """

    payee: PartyId
    energy_wh: EnergyWh
    price_nano_per_wh: Price
    starts_at_s: TimeS
    ends_at_s: TimeS
    salt: HexDigest
    offer: HexDigest | None = None

    @property
    def price_nano(self) -> int:
        """The price of all the energy."""
        return self.energy_wh * self.price_nano_per_wh


class Order(Record, frozen=True, kw_only=True):
    """An order of new purses of one amount; the organisation that signs them sees only blinded keys."""

    organisation: Name
    term: TermNumber
    amount_nano: PositiveAmountNano
    blinded: Annotated[list[Blinded], Meta(min_length=1, max_length=MAX_ORDERED)]

    @property
    def total_nano(self) -> int:
        """The total cost of the purses."""
        return self.amount_nano * len(self.blinded)


class Ordered(Record, frozen=True, kw_only=True):
    """An order that is paid for; `signatures` are empty until the organisation has signed."""

    order_id: HexDigest
    order: Order
    payer: PartyId
    made_at_s: TimeS
    signatures: list[BlindSignature] = field(default_factory=list)


class Exit(Record, frozen=True, kw_only=True):
    """The destination of money that leaves a purse: a member's account, or new purses of its organisation.

    Fields
    ------
    party_id : the member whose account gets the money; give either this or `order`
    order : the new purses that the money pays for
    """

    party_id: PartyId | None = None
    order: Order | None = None


class HoldRoot(Record, frozen=True, kw_only=True):
    """The Merkle root (RFC 9162) of a hold node's commitments, and the number of those commitments."""

    root: HexDigest
    commitments: Annotated[int, Meta(ge=0, le=10**9)]


class HoldRootAt(Record, frozen=True, kw_only=True):
    """The latest root of an organisation's hold node, and when it was recorded."""

    organisation: Name
    hold_root: HoldRoot
    recorded_at_s: TimeS


class Vote(Record, frozen=True, kw_only=True):
    """A hold node's signature over a commitment; `node` is its place in the term's list."""

    node: Annotated[int, Meta(ge=0, lt=MAX_NODES)]
    signature: Signature


class Held(Record, frozen=True, kw_only=True):
    """A commitment with its proof: the purse's key and signature, and the votes of a quorum.

    Fields
    ------
    commitment : the promise to pay
    public_key, signature : the purse's key, and its signature over the commitment
    votes : the signatures of a quorum of the term's hold nodes
    opening : the signature that funds the purse; needed until the ledger knows the purse
    """

    commitment: Commitment
    public_key: PublicKey
    signature: Signature
    votes: Annotated[list[Vote], Meta(max_length=MAX_NODES)]
    opening: Opening | None = None


class Agreed(Record, frozen=True, kw_only=True):
    """The payee's confirmation that a deal is for its offer, signed by its purse's key."""

    public_key: PublicKey
    signature: Signature


class Settle(Record, frozen=True, kw_only=True):
    """A held commitment, its deal, and the meter's receipt for the energy.

    Fields
    ------
    held : the buyer's commitment to pay, with the votes of the hold nodes
    deal : the terms of the trade, whose hash is the commitment's `purpose`
    receipt : the energy that the buyer's meter has received, signed with a one-time key
    agreed : the seller's confirmation; needed if the deal names an offer
    """

    held: Held
    deal: Deal
    receipt: Spend
    agreed: Agreed | None = None


class Paid(Record, frozen=True, kw_only=True):
    """The payment of a commitment: the purse, the payee, the amount, and any energy that it paid for."""

    commitment_id: HexDigest
    purse: PurseId
    payee: PartyId
    energy_wh: EnergyWh = 0
    amount_nano: AmountNano


class Reclaimed(Record, frozen=True, kw_only=True):
    """Event: a purse's remaining money was reclaimed after its term, into an account or for new purses."""

    purse: PurseId
    payee: PartyId
    amount_nano: AmountNano


class PageOfPayments(Record, frozen=True, kw_only=True):
    """Request for a page of a term's payments for energy, starting after `bookmark`."""

    term: TermNumber
    limit: int = 100
    bookmark: Annotated[str, Meta(max_length=MAX_KEY_BYTES)] = ""


class PaidRef(Record, frozen=True, kw_only=True):
    """Reference to a payment by its commitment."""

    term: TermNumber
    commitment_id: HexDigest


class Withdraw(Record, frozen=True, kw_only=True):
    """Request to withdraw from a purse: a held commitment, and the destination of the money.

    Fields
    ------
    held : the commitment to pay the amount, whose `purpose` is the hash of `exit`
    exit : where the money goes
    """

    held: Held
    exit: Exit


class Reclaim(Record, frozen=True, kw_only=True):
    """A claim to the rest of a purse whose term is over; the purse's key has signed the destination.

    It is valid until `until_s`, at most a day ahead.

    Fields
    ------
    exit : where the money goes
    opening : the signature that funds the purse; needed until the ledger knows the purse
    """

    purse: PurseId
    term: TermNumber
    public_key: PublicKey
    signature: Signature
    exit: Exit
    until_s: TimeS
    opening: Opening | None = None


class RestoreWithdrawal(Record, frozen=True, kw_only=True):
    """Requests that moved money from a purse into an account, in blocks that were lost in a restore.

    Fields
    ------
    withdraw, reclaim : the lost request, as it was sent; give one of the two
    """

    withdraw: Withdraw | None = None
    reclaim: Reclaim | None = None


class SignedCommitment(Record, frozen=True, kw_only=True):
    """A commitment and its purse's signature."""

    commitment: Commitment
    signature: Signature


class ReportConflict(Record, frozen=True, kw_only=True):
    """Two commitments with the same number: proof of a double spend by the purse's holder.

    Fields
    ------
    public_key : the purse's key
    first, second : the two different commitments, each signed by that key
    opening : the signature that funds the purse; needed until the ledger knows the purse
    """

    public_key: PublicKey
    first: SignedCommitment
    second: SignedCommitment
    opening: Opening | None = None


class OpenSeries(Record, frozen=True, kw_only=True):
    """A new key of the caller's organisation, which signs purses of one amount in the newest term."""

    amount_nano: PositiveAmountNano
    blind_key: BlindKey


class SignOrder(Record, frozen=True, kw_only=True):
    """The blind signatures for an order of the caller's organisation, one for each purse."""

    term: TermNumber
    order_id: HexDigest
    signatures: Annotated[list[BlindSignature], Meta(min_length=1, max_length=MAX_ORDERED)]


class RestoreOrder(Record, frozen=True, kw_only=True):
    """An order that was paid and signed in blocks that a restore from a backup has lost.

    Fields
    ------
    order : the lost order, as it was sent
    payer_term, opening : the term and opening of the purse that paid, if a purse did; the restored ledger may
        not know that purse yet
    """

    order: Order
    payer: PartyId
    signatures: Annotated[list[BlindSignature], Meta(min_length=1, max_length=MAX_ORDERED)]
    payer_term: TermNumber | None = None
    opening: Opening | None = None


class OrderRef(Record, frozen=True, kw_only=True):
    """Reference to an order of an organisation."""

    term: TermNumber
    organisation: Name
    order_id: HexDigest


class PurseRef(Record, frozen=True, kw_only=True):
    """Reference to a purse and its term."""

    purse: PurseId
    term: TermNumber


class SeriesRef(Record, frozen=True, kw_only=True):
    """Reference to an organisation's series."""

    organisation: Name
    term: TermNumber
    amount_nano: PositiveAmountNano


class TermRef(Record, frozen=True, kw_only=True):
    """Reference to a term; without a number, the newest."""

    number: TermNumber | None = None


class OrganisationRef(Record, frozen=True, kw_only=True):
    """Reference to an organisation."""

    organisation: Name


class PageOfOrders(Record, frozen=True, kw_only=True):
    """Request for a page of an organisation's orders in a term, starting after `bookmark`."""

    organisation: Name
    term: TermNumber
    limit: int = 100
    bookmark: Annotated[str, Meta(max_length=MAX_KEY_BYTES)] = ""
