"""Bills by the official split: members keep their suppliers, and the community bills only shared energy.

The grid operator's figures come late, and may be replaced years later. So such a period opens after delivery
and never closes. The state keeps each member's latest bill; a correction names it, and sends it to the
archive. Money moves at once, on credit as far as needed, because the energy has been used already.
"""

from typing import Final

from msgspec.structs import asdict, replace

from chaincode.accounts import issuing, transfers
from chaincode.api import Context, Forbidden, InvalidArgument, Page
from chaincode.api.records import MAX_INT, organisation_of
from chaincode.governance.rules import market_rules
from chaincode.metering import keys
from chaincode.metering.errors import AmountTooLarge, BillSuperseded
from chaincode.metering.late_periods import require_past_and_free
from chaincode.metering.records import MAX_SLOTS, BilledTogether, PageOfPeriod, PeriodRef, Summed
from chaincode.metering.split_records import (
    BillSplit,
    OfficialSplit,
    SplitAmount,
    SplitBill,
    SplitBillRef,
    StateSplit,
)
from chaincode.registry.clients import require_own

MILLI: Final = 1_000

MAX_MILLI_WH: Final = 10**15
"""Upper limit of the energy received, or given, in one period: 1 TWh."""


def state_split(ctx: Context, request: StateSplit) -> Summed:
    """Open a past period with the grid operator's totals of shared energy, or correct those totals.

    Raises
    ------
    NotYetDelivered : it is not over
    PeriodOverlaps : the organisation has, or has had, another period in its slots
    Forbidden : another utility has opened it
    InvalidArgument : it began more than five years ago; the sums are negative, too large or of unequal
        length; or a correction has other slots
    """
    # READ
    organisation = ctx.caller.organisation
    slots = len(request.received_milli_wh)
    key = keys.split(organisation, request.slot_start_s)
    end_s = request.slot_start_s + slots * request.slot_s
    before = ctx.state.find(key, OfficialSplit)
    # CHECK
    for row in (request.received_milli_wh, request.given_milli_wh):
        if not 1 <= len(row) == slots <= MAX_SLOTS or min(row) < 0 or sum(row) > MAX_MILLI_WH:
            raise InvalidArgument(reason=f"both sums have the same 1 to {MAX_SLOTS} slots, and 0 to 1 TWh")
    if before is None:
        require_past_and_free(ctx, request.slot_start_s, end_s)
    elif before.utility != ctx.caller.party_id:
        raise Forbidden(needed="the utility of the period")
    elif (before.slot_s, before.end_s) != (request.slot_s, end_s):
        raise InvalidArgument(reason=f"the period has slots of {before.slot_s} s until {before.end_s}")
    # WRITE
    split = (
        OfficialSplit(
            organisation=organisation, utility=ctx.caller.party_id, end_s=end_s, version=1, **asdict(request)
        )
        if before is None
        else replace(before, version=before.version + 1, **asdict(request))
    )
    ctx.state.put(key, split)
    stated = Summed(organisation=organisation, slot_start_s=split.slot_start_s, version=split.version)
    ctx.emit("split_stated", stated)
    return stated


def bill_split(ctx: Context, request: BillSplit) -> BilledTogether:
    """Bill members by the grid operator's split of a period, or correct their bills, and pay at once.

    A bill of any age can be corrected. If a payer lacks money, its credit limit is raised as far as needed.

    Raises
    ------
    NotFound : no such period, or a member or the utility has no account
    Forbidden : the caller is not the period's utility, or a member is another organisation's
    BillSuperseded : `corrects` does not name the member's latest bill
    AmountTooLarge : a bill's energy could not cost or earn so much at the market's highest price
    InvalidArgument : a party is billed twice, is the utility, or has more energy than the whole community
    IssuingLimitReached, SupplyTooLarge : the credit passes what the network allows the organisation
    """
    # READ
    key = keys.split(ctx.caller.organisation, request.slot_start_s)
    split = ctx.state.get(key, OfficialSplit)
    highest = market_rules(ctx).highest_price_cap_nano_per_wh
    # CHECK
    if ctx.caller.party_id != split.utility:
        raise Forbidden(needed="the utility of the period")
    if len({each.party_id for each in request.bills} - {split.utility}) < len(request.bills):
        raise InvalidArgument(reason="bills are of different members, and none is the utility's")
    received = sum(split.received_milli_wh)
    given = sum(split.given_milli_wh)
    if any(each.received_milli_wh > received or each.given_milli_wh > given for each in request.bills):
        raise InvalidArgument(reason="a bill has more energy than the period's sums: state these first")
    changes = [_bill(ctx, split, each, highest=highest) for each in request.bills]
    # WRITE
    received, given = split.billed_received_milli_wh, split.billed_given_milli_wh
    for before, bill in changes:
        received += bill.received_milli_wh - (before.received_milli_wh if before else 0)
        given += bill.given_milli_wh - (before.given_milli_wh if before else 0)
        _keep(ctx, bill, before)
    bills = [bill for _, bill in changes]
    for bill in sorted(bills, key=lambda each: each.moved_nano < 0):  # collect before paying out
        _move(ctx, bill, split.utility)
    ctx.state.put(key, replace(split, billed_received_milli_wh=received, billed_given_milli_wh=given))
    return BilledTogether(homes=len(bills), amount_nano=sum(bill.amount_nano for bill in bills))


def read_split(ctx: Context, request: PeriodRef) -> OfficialSplit:
    """Show a period's official split: the energy received and given in each slot, and how much is billed.

    Raises
    ------
    NotFound : no such period
    """
    return ctx.state.get(keys.split(request.organisation, request.slot_start_s), OfficialSplit)


def read_split_bill(ctx: Context, request: SplitBillRef) -> SplitBill:
    """Show a bill by the official split to its member, its utility or an auditor.

    Only an archive node has the versions that were replaced by a correction.

    Raises
    ------
    NotFound : no such bill, or it was corrected and this is not an archive node
    """
    if ctx.caller.party_id != request.party_id:
        _require_overseer(ctx, organisation_of(request.party_id))
    latest = ctx.state.get(keys.split_bill(request.party_id, request.slot_start_s), SplitBill)
    if request.version is None or request.version == latest.version:
        return latest
    old = keys.corrected_split_bill(request.party_id, request.slot_start_s, request.version)
    ctx.recalls(old)
    return ctx.state.get(old, SplitBill)


def list_split_bills(ctx: Context, request: PageOfPeriod) -> Page[SplitBill]:
    """Show a period's latest bills by the official split, page by page, to its utility or an auditor."""
    _require_overseer(ctx, request.organisation)
    parts = "split_bill", request.organisation, f"{request.slot_start_s:010d}"
    return ctx.state.page(SplitBill, *parts, limit=request.limit, bookmark=request.bookmark)


def _require_overseer(ctx: Context, organisation: str) -> None:
    ctx.require_role("utility", "auditor")
    if ctx.caller.role == "utility":
        require_own(ctx, organisation)


def _bill(
    ctx: Context, split: OfficialSplit, stated: SplitAmount, *, highest: int
) -> tuple[SplitBill | None, SplitBill]:
    """Return a member's previous bill, if any, and its new one; see `bill_split` for the errors."""
    # READ
    before = ctx.state.find(keys.split_bill(stated.party_id, split.slot_start_s), SplitBill)
    most_nano = min(-(-(stated.received_milli_wh + stated.given_milli_wh) // MILLI) * highest, MAX_INT // 4)
    # CHECK
    require_own(ctx, organisation_of(stated.party_id))
    if stated.corrects != (before.tx_id if before else None):
        raise BillSuperseded(party_id=stated.party_id, latest=before.tx_id if before else "")
    if abs(stated.amount_nano) > most_nano:
        raise AmountTooLarge(party_id=stated.party_id, most_nano=most_nano)
    transfers.free_nano(ctx, stated.party_id)
    return before, SplitBill(
        slot_start_s=split.slot_start_s,
        version=before.version + 1 if before else 1,
        tx_id=ctx.tx_id,
        moved_nano=stated.amount_nano - (before.amount_nano if before else 0),
        **asdict(stated),
    )


def _keep(ctx: Context, bill: SplitBill, before: SplitBill | None) -> None:
    if before is not None:
        old = keys.corrected_split_bill(before.party_id, before.slot_start_s, before.version)
        ctx.state.put(old, before)
        ctx.state.drop(old)
    ctx.state.put(keys.split_bill(bill.party_id, bill.slot_start_s), bill)
    ctx.emit("split_billed", bill)


def _move(ctx: Context, bill: SplitBill, utility: str) -> None:
    payer, payee = (bill.party_id, utility) if bill.moved_nano > 0 else (utility, bill.party_id)
    if bill.moved_nano:
        issuing.lend_for(ctx, payer, abs(bill.moved_nano))
        transfers.pay_free(ctx, payer=payer, payee=payee, amount_nano=abs(bill.moved_nano))


MOST_MILLI_WH = MAX_MILLI_WH  # installed plug-ins may import this name
