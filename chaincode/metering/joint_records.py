"""Records of joint communities, in which the homes of several utilities plan and share energy together."""

from hashlib import sha256
from typing import Annotated

from msgspec import Meta, field
from msgspec.structs import asdict

from chaincode.api import Int64Array, Record
from chaincode.api.keys import MAX_KEY_BYTES
from chaincode.api.records import HexDigest, Name, PriceNanoPerWh, TimeS, encode
from chaincode.metering.records import SlotS
from wattloom import DAY_S

MAX_MEMBERS = 20
"""Maximum number of utilities in a charter. The work of a match grows with the square of that number."""

MAX_OFFERED_WH = 10**8
"""Upper limit of the energy that a charter may allow a member to offer in a slot, Wh."""


class CharterMember(Record, frozen=True, kw_only=True):
    """A utility that a charter names.

    Fields
    ------
    most_wh : the largest surplus or need that counts in a slot; it limits the harm of wrong sums
    """

    organisation: Name
    most_wh: Annotated[int, Meta(ge=1, le=MAX_OFFERED_WH)]


class JointPlanning(Record, frozen=True, kw_only=True):
    """The terms of a joint community's daily session.

    Fields
    ------
    lead_s : how long before the start of a day its session opens
    enter_s : for how long utilities may then enter it
    join_s : how long their homes have to join, after the last entry or the end of `enter_s`
    round_s : the timeout of an answer
    within_s, max_iterations : the first iteration that reaches either limit is the last
    rho_nano : the ADMM penalty, in 1e-9 of the currency per kWh for each kW
    may_raise_peak : whether all homes together may plan a higher peak than they would have alone
    """

    lead_s: Annotated[int, Meta(ge=3_600, le=DAY_S)]
    enter_s: Annotated[int, Meta(ge=60, le=1_800)] = 600
    join_s: Annotated[int, Meta(ge=10, le=900)] = 300
    round_s: Annotated[int, Meta(ge=5, le=300)] = 60
    within_s: Annotated[int, Meta(ge=60, le=1_800)] = 600
    max_iterations: Annotated[int, Meta(ge=2, le=1_000)] = 100
    rho_nano: Annotated[int, Meta(ge=10**6, le=10**11)] = 150_000_000
    may_raise_peak: bool = False


class Charter(Record, frozen=True, kw_only=True):
    """The terms of a joint community. They take effect once every member has signed exactly these.

    Fields
    ------
    name : what the members call their community
    members : sorted by organisation
    start_s : the start of the first day; from then on the charter replaces its members' earlier ones
    slot_s, time_zone, currency : what all members' markets must have in common
    energy_nano_per_wh : what the producers' utility owes the consumers' utility for each shared Wh, because
        the first still receives that energy and the second still procures it
    planning : the terms of the daily session
    """

    name: Name
    members: Annotated[list[CharterMember], Meta(min_length=2, max_length=MAX_MEMBERS)]
    start_s: TimeS
    slot_s: SlotS
    time_zone: Annotated[
        str, Meta(pattern=r"\A[A-Za-z0-9_+:/-]{1,64}\Z", description="such as Europe/Vienna")
    ]
    currency: Annotated[str, Meta(pattern=r"\A[A-Z]{3}\Z", description="ISO 4217 code")]
    energy_nano_per_wh: PriceNanoPerWh
    planning: JointPlanning

    @property
    def charter_id(self) -> str:
        """The SHA-256 of all terms, by which members compare and name the charter."""
        return sha256(encode(self)).hexdigest()

    @property
    def organisations(self) -> list[str]:
        """The names of the members."""
        return [each.organisation for each in self.members]

    def has_planned(self, slot_start_s: int, *, at_s: int) -> bool:
        """Tell whether the session of the day that begins at `slot_start_s` has opened by `at_s`."""
        return slot_start_s <= at_s + self.planning.lead_s


class SignedCharter(Record, frozen=True, kw_only=True):
    """A charter with its signatures.

    Fields
    ------
    signed : the members that have signed, sorted
    left_s : for each member that has left, the time from which it no longer takes part
    """

    charter: Charter
    signed: list[Name]
    left_s: dict[str, int] = field(default_factory=dict)

    @property
    def is_founded(self) -> bool:
        """Whether all members have signed."""
        return self.signed == self.charter.organisations

    @property
    def is_abandoned(self) -> bool:
        """Whether all members have left it from its first day on."""
        return not any(self.includes(name, self.charter.start_s) for name in self.charter.organisations)

    def includes(self, organisation: str, slot_start_s: int) -> bool:
        """Tell whether a member has not left by the day that begins at `slot_start_s`."""
        return organisation not in self.left_s or slot_start_s < self.left_s[organisation]


class CharterRef(Record, frozen=True, kw_only=True):
    """Reference to a charter by the hash of its terms."""

    charter_id: HexDigest


class LeaveCharter(CharterRef, frozen=True, kw_only=True):
    """Request to leave a joint community, or to withdraw a signature before all members have signed.

    Fields
    ------
    from_s : the start of the first day without the caller; it is ignored when a signature is withdrawn
    """

    from_s: TimeS


class PageOfCharters(Record, frozen=True, kw_only=True):
    """Request for a page of all charters, starting after `bookmark`."""

    limit: int = 100
    bookmark: Annotated[str, Meta(max_length=MAX_KEY_BYTES)] = ""


class Community(Record, frozen=True, kw_only=True):
    """A joint community on one day.

    Fields
    ------
    members : the two or more organisations that take part on that day, sorted
    """

    charter_id: HexDigest
    charter: Charter
    members: list[Name]


class RestOffer(Record, frozen=True, kw_only=True):
    """A utility's declaration that its sums of a day are complete, so that their rest may be matched.

    Fields
    ------
    organisation, slot_start_s, end_s : the utility and its period
    is_matched : whether the day's only match has taken place
    partners : the organisations with which the match has found any flow
    """

    organisation: Name
    slot_start_s: TimeS
    end_s: TimeS
    is_matched: bool = False
    partners: list[Name] = field(default_factory=list)


class JointFlow(Record, frozen=True, kw_only=True):
    """The energy that one utility's homes shared with another's in each slot of a day, and its prices.

    Fields
    ------
    seller, buyer : the organisations of the producers and of the consumers
    matched_wh : the result of the match, which never changes
    given_wh, taken_wh : the parts of that which the seller's and the buyer's newest sums still show
    price_nano_per_wh : what the producers get
    lowest_nano_per_wh : the seller's feed-in price
    highest_nano_per_wh : the buyer's price, less its fee on energy from neighbours
    energy_nano_per_wh : the charter's price of energy between utilities
    """

    seller: Name
    buyer: Name
    matched_wh: Int64Array
    given_wh: Int64Array
    taken_wh: Int64Array
    price_nano_per_wh: Int64Array
    lowest_nano_per_wh: Int64Array
    highest_nano_per_wh: Int64Array
    energy_nano_per_wh: int


class FlowTotals(Record, frozen=True, kw_only=True):
    """A flow's energy and debts, summed over its slots.

    Fields
    ------
    given_wh, taken_wh, shared_wh : what the seller's sums show, what the buyer's show, and what both show
    sale_nano : `shared_wh` at the producers' price, which the buyer owes
    procurement_nano : `shared_wh` at the charter's price, which the seller owes
    compensation_nano : the rebates on energy that only one side shows; positive if the buyer owes them
    """

    given_wh: int
    taken_wh: int
    shared_wh: int
    sale_nano: int
    procurement_nano: int
    compensation_nano: int

    @property
    def owed_nano(self) -> int:
        """What the buyer's utility owes the seller's in all."""
        return self.sale_nano - self.procurement_nano + self.compensation_nano

    def __add__(self, other: "FlowTotals") -> "FlowTotals":
        """Add field by field."""
        added = asdict(other)
        return FlowTotals(**{name: value + added[name] for name, value in asdict(self).items()})

    def __sub__(self, other: "FlowTotals") -> "FlowTotals":
        """Subtract field by field."""
        return self + FlowTotals(**{name: -value for name, value in asdict(other).items()})


class JointMatch(Record, frozen=True, kw_only=True):
    """What has become of a utility's offer.

    Fields
    ------
    flows : those from and to the utility's homes; empty until the day is matched
    changes_bills : whether the utility's newest sums lack the match, so that it must bill the day again
    """

    offer: RestOffer
    flows: list[JointFlow]
    changes_bills: bool


MOST_OFFERED_WH = MAX_OFFERED_WH  # installed plug-ins may import this name
