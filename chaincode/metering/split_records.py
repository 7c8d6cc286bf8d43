"""Records for periods that are billed by the grid operator's official split (from rules 3 on)."""

from typing import Annotated

from msgspec import Meta

from chaincode.api import Int64Array, Record
from chaincode.api.records import MAX_INT, HexDigest, Name, PartyId, TimeS
from chaincode.metering.records import MAX_HOMES, OpenPeriod, SlotS
from wattloom import DAY_S

MilliWh = Annotated[int, Meta(ge=0, le=MAX_INT)]


class StateSplit(Record, frozen=True, kw_only=True):
    """A period of the caller's organisation with its sums; the fields are those of `OfficialSplit`."""

    slot_start_s: TimeS
    slot_s: SlotS
    received_milli_wh: Int64Array
    given_milli_wh: Int64Array


class OfficialSplit(Record, frozen=True, kw_only=True):
    """A past period in which only shared energy is billed, as the grid operator has split it.

    Fields
    ------
    version : of the sums, from 1
    received_milli_wh, given_milli_wh : what all members got from the community, and gave to it, in each slot
    billed_received_milli_wh, billed_given_milli_wh : the ledger's own sums over the members' latest bills
    """

    organisation: Name
    utility: PartyId
    slot_start_s: TimeS
    slot_s: SlotS
    end_s: TimeS
    version: int
    received_milli_wh: Int64Array
    given_milli_wh: Int64Array
    billed_received_milli_wh: int = 0
    billed_given_milli_wh: int = 0


class SplitAmount(Record, frozen=True, kw_only=True):
    """A member's bill of a period, as its utility states it.

    Fields
    ------
    digest : the hash of its statement, which has each metering point's energy and price in each slot
    amount_nano : for the whole period; negative: is paid to the member
    corrects : the `tx_id` of the bill that it replaces; None for the first
    """

    party_id: PartyId
    digest: HexDigest
    received_milli_wh: MilliWh
    given_milli_wh: MilliWh
    amount_nano: Annotated[int, Meta(ge=-MAX_INT, le=MAX_INT)]
    corrects: HexDigest | None = None


class SplitBill(SplitAmount, frozen=True, kw_only=True):
    """A member's stored bill; `moved_nano` is its difference from the bill that it corrects."""

    slot_start_s: TimeS
    version: int
    tx_id: str
    moved_nano: int


class BillSplit(Record, frozen=True, kw_only=True):
    """Bills of one period by its official split."""

    slot_start_s: TimeS
    bills: Annotated[list[SplitAmount], Meta(min_length=1, max_length=MAX_HOMES)]


class SplitBillRef(Record, frozen=True, kw_only=True):
    """Reference to a member's bill of a period; without a `version`, to the latest."""

    party_id: PartyId
    slot_start_s: TimeS
    version: Annotated[int, Meta(ge=1, le=10**9)] | None = None


class OpenLatePeriod(OpenPeriod, frozen=True, kw_only=True):
    """Request to open a period that is already over; the other fields are those of `OpenPeriod`.

    Fields
    ------
    window_s : how long from now its readings and bills are taken, if that is longer than `correct_s`
    """

    window_s: Annotated[int, Meta(ge=0, le=2 * 366 * DAY_S)] = 0


class ReopenPeriod(Record, frozen=True, kw_only=True):
    """Request to open again a period that has closed without any bill."""

    slot_start_s: TimeS


class LateWindow(Record, frozen=True, kw_only=True):
    """The deadline for a period's readings and bills. For a late period, it counts from the opening."""

    closes_s: TimeS
