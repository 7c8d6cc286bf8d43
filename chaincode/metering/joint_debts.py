"""The debts that follow from a joint community's flows, and their entries by delivery day.

A statement between utilities has only sums, by the day on which the ledger recorded them. The entries say
which delivery days and corrections make up those sums. Like the statement's lines, they are never dropped.
"""

from typing import Final

from msgspec.structs import replace

from chaincode.accounts import issuing
from chaincode.accounts.debts import LAST_DAY, Day
from chaincode.accounts.records import COMPENSATION, CORRECTED, CORRECTED_ENERGY, ENERGY, SHARED
from chaincode.api import Context, InvalidArgument, Record
from chaincode.api.records import Name, TimeS, decode
from chaincode.api.versions import SHARED_ENERGY_ITEMISED
from chaincode.metering import keys
from chaincode.metering.joint_records import FlowTotals, JointFlow
from chaincode.metering.joint_sharing import totals_of
from wattloom import DAY_S

MAX_DAYS: Final = 32


class JointEntry(Record, frozen=True, kw_only=True):
    """The match of a flow, or one utility's corrections of that flow on one day.

    Fields
    ------
    slot_start_s : the start of the delivery day
    recorded_day : the day on which the ledger recorded the debt
    corrected_by : the organisation that has stated other sums; None for the match
    change : what the entry adds to the flow's totals
    """

    slot_start_s: TimeS
    seller: Name
    buyer: Name
    recorded_day: Day
    corrected_by: Name | None
    change: FlowTotals


class JointEntries(Record, frozen=True, kw_only=True):
    """Entries between two organisations, in the order in which they were recorded."""

    entries: list[JointEntry]


class JointMonth(Record, frozen=True, kw_only=True):
    """Request for two organisations' entries that were recorded, or whose energy was delivered, in a month.

    Fields
    ------
    from_day, until_day : the days of the statement, excluding `until_day`
    from_s, until_s : the delivery days, by their start and excluding `until_s`
    """

    organisation: Name
    partner: Name
    from_day: Day
    until_day: Day
    from_s: TimeS
    until_s: TimeS


def record_match(ctx: Context, slot_start_s: int, flow: JointFlow) -> None:
    """Record what the two utilities of a new flow owe each other."""
    totals = totals_of(flow)
    _owe(ctx, flow, totals, sale=SHARED, procurement=ENERGY)
    if ctx.rules_version >= SHARED_ENERGY_ITEMISED:
        _add_entry(ctx, slot_start_s, flow, totals, corrected_by=None)


def record_correction(ctx: Context, slot_start_s: int, before: JointFlow, flow: JointFlow) -> None:
    """Adjust the debts for a flow that the caller's organisation has corrected."""
    change = totals_of(flow) - totals_of(before)
    if ctx.rules_version < SHARED_ENERGY_ITEMISED:
        issuing.owe_for_energy(ctx, flow.buyer, flow.seller, change.owed_nano, energy_wh=0, kind=CORRECTED)
        return
    _owe(ctx, flow, change, sale=CORRECTED, procurement=CORRECTED_ENERGY)
    issuing.owe_for_energy(
        ctx, flow.buyer, flow.seller, change.compensation_nano, energy_wh=0, kind=COMPENSATION
    )
    _add_entry(ctx, slot_start_s, flow, change, corrected_by=ctx.caller.organisation)


def _owe(ctx: Context, flow: JointFlow, change: FlowTotals, *, sale: str, procurement: str) -> None:
    energy_wh = change.shared_wh
    issuing.owe_for_energy(ctx, flow.buyer, flow.seller, change.sale_nano, energy_wh=energy_wh, kind=sale)
    issuing.owe_for_energy(
        ctx, flow.seller, flow.buyer, change.procurement_nano, energy_wh=energy_wh, kind=procurement
    )


def _add_entry(
    ctx: Context, slot_start_s: int, flow: JointFlow, change: FlowTotals, *, corrected_by: str | None
) -> None:
    """Store an entry. A utility's corrections of a flow on one day are added up, which bounds the state."""
    entry = JointEntry(
        slot_start_s=slot_start_s,
        seller=flow.seller,
        buyer=flow.buyer,
        recorded_day=ctx.block_time_s // DAY_S,
        corrected_by=corrected_by,
        change=change,
    )
    key = keys.joint_entries(flow.seller, flow.buyer, entry.recorded_day)
    stored = ctx.state.find(key, JointEntries) or JointEntries(entries=[])
    others = []
    for earlier in stored.entries:
        if (earlier.slot_start_s, earlier.seller, earlier.corrected_by) == (
            slot_start_s,
            flow.seller,
            corrected_by,
        ):
            entry = replace(entry, change=earlier.change + change)
        else:
            others.append(earlier)
    ctx.state.put(key, JointEntries(entries=[*others, entry]))


def read_joint_entries(ctx: Context, request: JointMonth) -> JointEntries:
    """Show the matches and corrections between two organisations for a month. Rules 4 recorded none.

    Raises
    ------
    InvalidArgument : a range ends before it begins, or is longer than 32 days
    """
    lengths_s = [(request.until_day - request.from_day) * DAY_S, request.until_s - request.from_s]
    if not all(0 <= length_s <= MAX_DAYS * DAY_S for length_s in lengths_s):
        raise InvalidArgument(
            reason=f"until_day and until_s are 0 to {MAX_DAYS} days after from_day and from_s"
        )
    first_day = min(request.from_day, request.from_s // DAY_S)
    start = keys.joint_entries(request.organisation, request.partner, first_day)
    stop = keys.joint_entries(request.organisation, request.partner, LAST_DAY)
    entries = [
        entry
        for _, stored in ctx.state.scan(start, stop)
        for entry in decode(stored, JointEntries).entries
        if request.from_day <= entry.recorded_day < request.until_day
        or request.from_s <= entry.slot_start_s < request.until_s
    ]
    return JointEntries(entries=entries)
