"""Records of `metering`, and the limits of its arguments.

The limits bound one call's work and keep amounts within an account's range.
"""

from enum import StrEnum
from typing import Annotated, Literal

import msgspec
from msgspec import UNSET, Meta, UnsetType

from chaincode.api import Int64Array, Record
from chaincode.api.keys import MAX_KEY_BYTES
from chaincode.api.records import MAX_INT, HexDigest, Name, PartyId, TimeS
from chaincode.api.versions import (
    JOINT_COMMUNITIES,
    NEIGHBOURS_STAND_IN,
    OLDER_SUMS_COPIED,
    POOLS_AT_USUAL_PRICE,
    SUMS_WITHIN_TRADES,
    since,
)
from chaincode.registry.records import Signature

MAX_SLOTS = 2_980
"""Maximum slots in a period: the quarter hours of 31 days, plus the extra hour when clocks go back."""

MAX_HOMES = 1_000
"""Maximum number of homes that have fixed parts, and of homes billed in one transaction."""

MAX_ROUNDS = 3

MAX_COPIES = 4
"""Maximum copies of older sums that are stated together with new sums."""

MAX_STAND_IN_SLOTS = 1_000
"""Maximum slots in a period in which neighbours stand in, so that its sums fit into one transaction."""

SlotS = Literal[60, 300, 900, 1800, 3600]
Slots = Annotated[int, Meta(ge=1, le=MAX_SLOTS)]
Waiting = Annotated[int, Meta(ge=1, le=90 * 86_400, description="duration, whole seconds")]

Flag = Annotated[bool | UnsetType, since(2)]
Row = Annotated[Int64Array | UnsetType, since(2)]
Digest = Annotated[HexDigest | UnsetType, since(2)]

NOTHING = Int64Array(())


class Rule(StrEnum):
    """How one round of sharing divides the surplus: by consumption, or by fixed parts capped at demand."""

    FIXED = "fixed"
    USE = "use"


class Part(Record, frozen=True, kw_only=True):
    """A home's fixed part of the surplus; it counts in proportion to the sum of all parts."""

    party_id: PartyId
    parts: Annotated[int, Meta(ge=1, le=10**6)]


class Sharing(Record, frozen=True, kw_only=True):
    """The community's sharing key: how surplus energy is allocated to neighbours, and at which price.

    Fields
    ------
    inside_nano_per_wh : one or T; what the producer is paid, nowhere below the surplus price
    fee_nano_per_wh : one or T; grid fee and duties that the consumer pays on top. Both together are nowhere
        above the shortfall price
    rounds : the rules, each for what the one before has left
    parts : the homes' fixed parts; a home without one gets nothing in rounds by fixed parts. From rules 6 on,
        one such round without any parts makes a peer-to-peer period, in which the key only states the fee
    community_price : whether the producer's price follows the session's dual variable and the slot's
        scarcity; `inside_nano_per_wh` then makes a quarter of it, and stands in for a missing session
    """

    inside_nano_per_wh: Int64Array
    fee_nano_per_wh: Int64Array
    rounds: Annotated[list[Rule], Meta(min_length=1, max_length=MAX_ROUNDS)]
    parts: Annotated[list[Part], Meta(max_length=MAX_HOMES)] = msgspec.field(default_factory=list)
    community_price: Flag = UNSET


class Period(Record, frozen=True, kw_only=True):
    """A billing period: consecutive slots for which an organisation's homes are metered and billed.

    Fields
    ------
    organisation, utility : whose homes are metered, and the other party to their bills
    slot_start_s, slot_s, slots : T half-open slots
    shortfall_nano_per_wh : one or T; what a home pays its utility for energy above its trades
    surplus_nano_per_wh : one or T; what it is paid for energy below them; under rules 1 at most the former
    sharing : how neighbours share first; None if they don't
    wait_s : how long after the period bills are awaited before money moves
    correct_s : how long after the period readings and bills may be given or corrected
    previous_end_s : where the organisation's period before it ends
    by_meter : set in periods opened under rules 2: energy is billed as metered, and trades only price it
    provisional : whether the prices are a fallback, which `set_prices` may replace once
    session_id, plan_nano_per_wh : the one session that plans the period, and its dual variable in each slot
    tariff_digest : SHA-256 of the whole tariff with its spot prices, VAT, fixed and peak charges
    stand_ins : whether neighbours stand in for missed trades, which only a peer-to-peer period can choose
    at_usual_price : whether its pools compute their rates at the homes' median price; it needs `stand_ins`
    """

    organisation: Name
    utility: PartyId
    slot_start_s: TimeS
    slot_s: SlotS
    slots: Slots
    shortfall_nano_per_wh: Int64Array
    surplus_nano_per_wh: Int64Array
    sharing: Sharing | None = None
    wait_s: Waiting
    correct_s: Waiting
    previous_end_s: TimeS = 0
    by_meter: Flag = UNSET
    provisional: Flag = UNSET
    session_id: Annotated[Name | UnsetType, since(2)] = UNSET
    plan_nano_per_wh: Row = UNSET
    tariff_digest: Digest = UNSET
    stand_ins: Annotated[bool | UnsetType, since(NEIGHBOURS_STAND_IN)] = UNSET
    at_usual_price: Annotated[bool | UnsetType, since(POOLS_AT_USUAL_PRICE)] = UNSET

    @property
    def has_community_price(self) -> bool:
        """Whether neighbours share at the community price."""
        return self.sharing is not None and bool(self.sharing.community_price)

    @property
    def end_s(self) -> int:
        """The end of the last slot."""
        return self.slot_start_s + self.slot_s * self.slots

    @property
    def pays_s(self) -> int:
        """The end of the waiting time for bills; money moves after it."""
        return self.end_s + self.wait_s

    @property
    def closes_s(self) -> int:
        """The deadline for submitting and correcting readings and bills."""
        return self.end_s + self.correct_s

    def starts(self) -> range:
        """Return the beginning of every slot."""
        return range(self.slot_start_s, self.end_s, self.slot_s)


def is_peer_to_peer(period: Period) -> bool:
    """Tell whether a period has no sharing, so that all energy that is not traded is billed at the tariff."""
    return period.sharing is None or (period.sharing.rounds == [Rule.FIXED] and not period.sharing.parts)


class GainCap(Record, frozen=True, kw_only=True):
    """A period's rule that limits a home's gain from trades to what its metered energy can be worth.

    Fields
    ------
    margin_nano_per_wh : what a Wh of a firm trade may gain beyond the spread of the utility's prices, such as
        by saving peak charges
    """

    margin_nano_per_wh: Annotated[int, Meta(ge=0, le=MAX_INT)] = 0


class Creditor(Record, frozen=True, kw_only=True):
    """The utility of an organisation whose latest period has a `GainCap`."""

    utility: PartyId


class Latest(Record, frozen=True, kw_only=True):
    """The end of an organisation's latest period, which is stored to prevent overlapping periods."""

    end_s: TimeS = 0


class Versions(Record, frozen=True, kw_only=True):
    """The number of versions of a period's sums that have been submitted."""

    sums: int = 0


class Traded(Record, frozen=True, kw_only=True):
    """A home's firm trades of one day (UTC) in each of its 96 quarter hours; an empty array is all zeros.

    Fields
    ------
    energy_wh : net, positive bought
    paid_nano : what it paid for that, negative earned
    held_nano : earnings that are held until the day's readings have been billed
    grid_wh, prepaid_nano : the part of the energy that the home's own utility has sold, and of the money that
        has gone to it: for that energy, and in fees
    """

    energy_wh: Int64Array = NOTHING
    paid_nano: Int64Array = NOTHING
    held_nano: int = 0
    grid_wh: Row = UNSET
    prepaid_nano: Row = UNSET


class Promised(Record, frozen=True, kw_only=True):
    """The energy that a home has promised on one day (UTC), per quarter hour; an empty array is all zeros."""

    buying_wh: Int64Array = NOTHING
    selling_wh: Int64Array = NOTHING


class HomeDay(Record, frozen=True, kw_only=True):
    """Reference to a home and a day, counted from 1970 (UTC)."""

    party_id: PartyId
    day: int


class Quality(StrEnum):
    """Provenance of a bill's reading: signed by the meter (best), vouched for by an agent, or only stated."""

    STATED = "stated"
    MEASURED = "measured"
    SIGNED = "signed"

    @property
    def rank(self) -> int:
        """The rank, from worst to best."""
        return list(Quality).index(self)


class Commitment(Record, frozen=True, kw_only=True):
    """The hash of a reading; see `identity.existence.receipts.reading_digest`."""

    digest: HexDigest


class Commitments(Record, frozen=True, kw_only=True):
    """The latest hash that a home's meter has signed, and that a metering agent has vouched for."""

    signed: HexDigest | None
    measured: HexDigest | None


class Trades(Record, frozen=True, kw_only=True):
    """A home's firm trades in each slot of a period: energy (positive bought), and what it paid.

    `grid_wh` and `prepaid_nano` are those of `Traded`, and left out where all is zero.
    """

    energy_wh: Int64Array
    paid_nano: Int64Array
    grid_wh: Row = UNSET
    prepaid_nano: Row = UNSET


class HomeTrades(Record, frozen=True, kw_only=True):
    """The firm trades of one home in each slot of a period."""

    party_id: PartyId
    trades: Trades


class RoundSums(Record, frozen=True, kw_only=True):
    """The community's totals per slot for one round of sharing.

    Fields
    ------
    weights : by use, all homes' remaining demand, 1e-9 kWh; by fixed parts, the sum of the parts that count
    given_nano_kwh : the energy allocated to all homes
    """

    weights: Int64Array
    given_nano_kwh: Int64Array


class AgreedSums(Record, frozen=True, kw_only=True):
    """A community's trades per slot that lack a delivering counterpart; `by_meter` explains the terms.

    Fields
    ------
    unmatched_wh : kept purchases that were missed by partners; negative: such sales
    kept_wh : all kept trades of that side
    missed_wh : all missed trades of the other side
    """

    unmatched_wh: Int64Array
    kept_wh: Int64Array
    missed_wh: Int64Array


class AcrossSums(Record, frozen=True, kw_only=True):
    """A community's net trades with other organisations in each slot; positive values are purchases.

    Fields
    ------
    agreed_wh : the sum of its homes' trades
    missed_wh : the part of it that their meters do not show
    let_down_wh : the part of it that was missed by partners, as other organisations have stated
    """

    agreed_wh: Int64Array
    missed_wh: Int64Array
    let_down_wh: Int64Array


class MissedDay(Record, frozen=True, kw_only=True):
    """An organisation's unfulfilled trades with other organisations on one day (UTC), per quarter hour.

    An empty array stands for all zeros.
    """

    organisation: Name
    purchases_wh: Int64Array
    sales_wh: Int64Array


class Missed(Record, frozen=True, kw_only=True):
    """The traded energy that other organisations did not draw or deliver in each slot of a period.

    Fields
    ------
    purchases_wh, sales_wh : energy that they bought and did not draw, or sold and did not deliver
    changes_bills : whether the period's newest sums count something else, so that its bills need a correction
    """

    purchases_wh: Int64Array
    sales_wh: Int64Array
    changes_bills: bool = False


class JointSums(Record, frozen=True, kw_only=True):
    """What a utility's homes share with other utilities' homes in each slot; see `joint_sharing`.

    Fields
    ------
    energy_wh : what they get (positive) or give together
    rebate_nano : the further rebate that they divide
    """

    energy_wh: Int64Array
    rebate_nano: Int64Array


class PoolSums(Record, frozen=True, kw_only=True):
    """How the buyers or the sellers of each slot stood in for each other; `stand_ins` explains the terms.

    Fields
    ------
    missed_wh, spare_wh, covered_wh : their missed trades, their metered energy beyond their trades, and the
        part of that which covered missed trades; all are zero where nobody stood in
    gain_nano_per_kwh : what covered energy gains against the tariff
    charge_nano_per_kwh : what missed energy costs; in a period `at_usual_price`, for a home with that price
    """

    missed_wh: Int64Array
    spare_wh: Int64Array
    covered_wh: Int64Array
    gain_nano_per_kwh: Int64Array
    charge_nano_per_kwh: Int64Array


class StandInSums(Record, frozen=True, kw_only=True):
    """The further sums of a period in which neighbours stand in.

    Fields
    ------
    bonus_nano_per_kwh : what delivered energy gains beyond its price, where different prices leave money over
    waived_nano : what sellers are not charged, because their buyers at other utilities have missed too
    usual_margin_nano_per_kwh : in a period `at_usual_price`, what a sale gains at that price
    """

    buyers: PoolSums
    sellers: PoolSums
    bonus_nano_per_kwh: Int64Array
    waived_nano: Int64Array
    usual_margin_nano_per_kwh: Annotated[Int64Array | UnsetType, since(POOLS_AT_USUAL_PRICE)] = UNSET


class Sums(Record, frozen=True, kw_only=True):
    """The community's sums in each slot of a period, by which its surplus was shared.

    Fields
    ------
    surplus_wh : the total surplus of all homes
    rounds : as many as the period's sharing has; none if the grid operator has computed the shares, or if the
        period is peer-to-peer
    shortfall_wh : the total demand of all homes, where the community price needs it
    agreed : in a period by the meter, if partners have missed some trades
    across : in a period by the meter, if the homes' trades do not add up to zero
    joint : in a joint community, once the day is matched; so never in the first version of the sums
    stand_ins : if the period has `stand_ins`; `agreed` and `across` then count covered energy as kept
    """

    surplus_wh: Int64Array
    rounds: Annotated[list[RoundSums], Meta(max_length=MAX_ROUNDS)]
    shortfall_wh: Row = UNSET
    agreed: Annotated[AgreedSums | UnsetType, since(2)] = UNSET
    across: Annotated[AcrossSums | UnsetType, since(2)] = UNSET
    joint: Annotated[JointSums | UnsetType, since(JOINT_COMMUNITIES)] = UNSET
    stand_ins: Annotated[StandInSums | UnsetType, since(NEIGHBOURS_STAND_IN)] = UNSET


class HomeBill(Record, frozen=True, kw_only=True):
    """A home's bill for the energy beyond its trades; a negative amount is paid to the home.

    Fields
    ------
    digest : the hash of the reading behind it
    official_digest : the hash of the home's shares, if the grid operator has computed them
    private_digest : the hash of readings and private trades together; None in bills that have no such hash
    sums : the version of the community's sums behind it
    version : counts from 1
    end_s : the period's end
    paid_nano : the amount paid so far
    scheduled : whether the ledger is about to move what is due
    tx_id : the transaction that has stated this version
    traded_days : the period's days (UTC, from 1970) with firm trades of the home, so that no proof hides any
    """

    party_id: PartyId
    utility: PartyId
    slot_start_s: int
    end_s: int
    version: int
    sums: int
    quality: Quality
    digest: HexDigest
    official_digest: HexDigest | None
    private_digest: HexDigest | None = None
    amount_nano: int
    paid_nano: int = 0
    scheduled: bool = True
    tx_id: Annotated[str | UnsetType, since(2)] = UNSET
    traded_days: Annotated[list[int] | UnsetType, since(2)] = UNSET

    @property
    def due_nano(self) -> int:
        """The amount that the home still owes; a negative one is owed to it."""
        return self.amount_nano - self.paid_nano


Bookmark = Annotated[str, Meta(max_length=MAX_KEY_BYTES)]


class OpenPeriod(Record, frozen=True, kw_only=True):
    """A new period of the caller's organisation; the other fields are those of `Period`.

    Fields
    ------
    gain_cap : caps what trades gain, so that credit buys energy alone; see `read_gain_cap`
    """

    slot_start_s: TimeS
    slot_s: SlotS = 3600
    slots: Slots
    shortfall_nano_per_wh: Int64Array
    surplus_nano_per_wh: Int64Array
    sharing: Sharing | None = None
    wait_s: Waiting
    correct_s: Waiting
    provisional: Flag = UNSET
    tariff_digest: Digest = UNSET
    gain_cap: Annotated[GainCap | UnsetType, since(3)] = UNSET
    stand_ins: Annotated[bool | UnsetType, since(NEIGHBOURS_STAND_IN)] = UNSET
    at_usual_price: Annotated[bool | UnsetType, since(POOLS_AT_USUAL_PRICE)] = UNSET


class SetPrices(Record, frozen=True, kw_only=True):
    """The final prices of a provisional period; the fields are those of `Period` and its `Sharing`.

    `inside_nano_per_wh` and `fee_nano_per_wh` are given if neighbours share.
    """

    slot_start_s: TimeS
    shortfall_nano_per_wh: Int64Array
    surplus_nano_per_wh: Int64Array
    inside_nano_per_wh: Int64Array | None = None
    fee_nano_per_wh: Int64Array | None = None
    tariff_digest: Digest = UNSET


class PeriodRef(Record, frozen=True, kw_only=True):
    """Reference to an organisation's period by its start."""

    organisation: Name
    slot_start_s: TimeS


class HomePeriod(Record, frozen=True, kw_only=True):
    """Reference to a home and a period."""

    party_id: PartyId
    slot_start_s: TimeS


class DueBills(Record, frozen=True, kw_only=True):
    """Bills of one period that are paid together."""

    slot_start_s: TimeS
    homes: list[PartyId]


class UnpaidBill(Record, frozen=True, kw_only=True):
    """Reference to one version of a bill that has not been paid in full."""

    party_id: PartyId
    slot_start_s: TimeS
    version: int


class Vouched(Record, frozen=True, kw_only=True, omit_defaults=True):
    """The hash of a home's reading, signed by its meter or vouched for by the caller.

    `signature` is over `identity.existence.receipts.reading_statement`.
    """

    party_id: PartyId
    digest: HexDigest
    signature: Signature | None = None


class CommitReadings(Record, frozen=True, kw_only=True):
    """Hashes of readings of one period."""

    slot_start_s: TimeS
    readings: Annotated[list[Vouched], Meta(min_length=1, max_length=200)]


class WithdrawReadings(Record, frozen=True, kw_only=True):
    """Request to withdraw the reading hashes of some homes for one period."""

    slot_start_s: TimeS
    homes: Annotated[list[PartyId], Meta(min_length=1, max_length=200)]


Copies = Annotated[list[Sums], Meta(min_length=1, max_length=MAX_COPIES)]


class StateSums(Record, frozen=True, kw_only=True):
    """The sums of a period of the caller's organisation.

    Fields
    ------
    private_wh : one or T; the homes' net private purchases. Without it, all of the sums' net trade that the
        ledger has not recorded counts as private, even if it is only due to a missing reading
    copies : older sums, adapted for homes that must not learn the new ones. They get the versions just before
        that of `sums`. Bills can name them, but they count for nothing between utilities
    """

    slot_start_s: TimeS
    sums: Sums
    private_wh: Annotated[Int64Array | UnsetType, since(SUMS_WITHIN_TRADES)] = UNSET
    copies: Annotated[Copies | UnsetType, since(OLDER_SUMS_COPIED)] = UNSET


class SumsRef(Record, frozen=True, kw_only=True):
    """Reference to a version of a period's sums, counted from 1."""

    organisation: Name
    slot_start_s: TimeS
    version: Annotated[int, Meta(ge=1, le=10**9)]


class HomeAmount(Record, frozen=True, kw_only=True, omit_defaults=True):
    """A home's bill as its utility states it; the fields are those of `HomeBill`."""

    party_id: PartyId
    digest: HexDigest
    official_digest: HexDigest | None = None
    private_digest: HexDigest | None = None
    amount_nano: Annotated[int, Meta(ge=-MAX_INT, le=MAX_INT)]


class BillHomes(Record, frozen=True, kw_only=True):
    """Request to bill homes for one period, based on one version of the period's sums."""

    slot_start_s: TimeS
    sums: Annotated[int, Meta(ge=1, le=10**9)]
    bills: Annotated[list[HomeAmount], Meta(min_length=1, max_length=MAX_HOMES)]


class BilledTogether(Record, frozen=True, kw_only=True):
    """The number of homes that one call has billed, and their total amount."""

    homes: int
    amount_nano: int


class PageOfPeriods(Record, frozen=True, kw_only=True):
    """Request for a page of an organisation's periods, starting after `bookmark`."""

    organisation: Name
    limit: int = 100
    bookmark: Bookmark = ""


class PageOfPeriod(Record, frozen=True, kw_only=True):
    """Request for a page of a period's bills or trades, starting after `bookmark`."""

    organisation: Name
    slot_start_s: TimeS
    limit: int = 100
    bookmark: Bookmark = ""


class Summed(Record, frozen=True, kw_only=True):
    """Event: the utility has submitted a version of a period's sums. Versions count from 1."""

    organisation: Name
    slot_start_s: TimeS
    version: int


class Reconciled(Record, frozen=True, kw_only=True):
    """Event: the ledger has tried to pay a due bill; `is_settled` tells whether it is now fully paid.

    `moved_nano` is what the home has paid just now (negative: was paid), `paid_nano` what it has so far.
    """

    party_id: PartyId
    slot_start_s: TimeS
    version: int
    moved_nano: int
    paid_nano: int
    is_settled: bool
