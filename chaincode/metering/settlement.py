"""Settlement: a utility states the community's sums and each home's amount, and the ledger moves the money.

The amounts follow from readings, which the ledger does not have. Each home checks its own with the same
arithmetic (`sharing`), and an auditor all of them.
"""

from msgspec import UNSET
from msgspec.structs import replace

from chaincode.accounts import transfers
from chaincode.accounts.errors import InsufficientFunds
from chaincode.api import Context, Forbidden, InvalidArgument
from chaincode.api.records import organisation_of, require_per_slot
from chaincode.api.versions import (
    BILLS_NAME_THEIR_SOURCES,
    BILLS_PAID_IN_BATCHES,
    DUES_RESERVED,
    EARNINGS_AWAIT_MEASURED_BILL,
    MEASURED_READINGS_WITHDRAWABLE,
    OPEN_PERIODS_STAY_BILLABLE,
    SIGNED_READINGS_WITHDRAWABLE,
    UNPAID_BILLS_RETRIED,
)
from chaincode.governance.rules import market_rules
from chaincode.metering import across, firm_trades, keys, matching
from chaincode.metering.by_meter import kept_wh
from chaincode.metering.errors import AlreadyMeasured, AmountTooLarge, NothingDue
from chaincode.metering.kept import closes_s, is_dropped, load_period, require_kept
from chaincode.metering.periods import own_period
from chaincode.metering.prices import prices_of
from chaincode.metering.readings import check_time
from chaincode.metering.records import (
    AcrossSums,
    AgreedSums,
    BilledTogether,
    BillHomes,
    Commitment,
    DueBills,
    HomeAmount,
    HomeBill,
    HomePeriod,
    Period,
    Quality,
    Reconciled,
    StandInSums,
    StateSums,
    Summed,
    Sums,
    UnpaidBill,
    Versions,
    is_peer_to_peer,
)
from chaincode.metering.sharing import NANO_KWH_PER_WH, offers_wh, rounds_of
from chaincode.metering.stand_ins import pools_of, spread_of
from chaincode.registry import homes
from wattloom import DAY_S

HOUR_S = 3_600

MAX_ACROSS_WH = 10**12
"""Upper limit of a slot's trades with other organisations, Wh. It keeps one utility's numbers from
overflowing the sums that other utilities read.
"""

BILL_WORK, DAY_WORK = 4, 2
"""Units of timer work for paying one bill, and for each day whose held earnings it checks."""

BILLS_WORK = 5_000
"""Maximum units of work for one timer that pays many bills, which is half of a block's budget."""


def state_sums(ctx: Context, request: StateSums) -> Summed:
    """Submit or correct a period's community totals. Earlier versions stay, because bills refer to them.

    Raises
    ------
    NotFound : no such period
    Forbidden : the caller is not its utility
    NotYetDelivered, WindowClosed : it is too early or too late for bills
    InvalidArgument : the sums have not one number per slot and round, share more than there was, or do not
        agree with a joint community's match
    """
    # READ
    period = own_period(ctx, request.slot_start_s)
    key = keys.versions(period.organisation, period.slot_start_s)
    before = ctx.state.find(key, Versions) or Versions()
    copies = request.copies or []
    # CHECK
    check_time(ctx, period)
    _check_sums(period, request.sums)
    if request.private_wh is not UNSET:
        require_per_slot("private_wh", request.private_wh, period.slots)
    matching.check_joint(ctx, period, request.sums)
    for copy in copies:
        _check_sums(period, copy)
        matching.check_joint(ctx, period, copy)
    # WRITE
    for number, copy in enumerate(copies, start=before.sums + 1):
        ctx.state.put(keys.sums(period.organisation, period.slot_start_s, number), copy)
        ctx.emit("summed", _summed(period, number))
    version = before.sums + len(copies) + 1
    ctx.state.put(key, Versions(sums=version))
    ctx.state.put(keys.sums(period.organisation, period.slot_start_s, version), request.sums)
    if period.by_meter:
        across.record_missed(ctx, period, request)
        matching.correct_flows(ctx, period, request.sums)
    stated = _summed(period, version)
    ctx.emit("summed", stated)
    return stated


def _summed(period: Period, version: int) -> Summed:
    return Summed(organisation=period.organisation, slot_start_s=period.slot_start_s, version=version)


def bill_homes(ctx: Context, request: BillHomes) -> BilledTogether:
    """Bill homes of a period, or correct their bills; the ledger moves the money after the waiting time.

    Homes whose readings are missing are billed later, by other sums.

    Raises
    ------
    NotFound : no such period, sums or home, or the home has no account
    Forbidden : the caller is not the period's utility
    NotYetDelivered, WindowClosed : it is too early or too late for bills
    AmountTooLarge : no reading within the home's grid connection limit could cost or earn so much
    AlreadyMeasured : the home has a bill by a better reading
    InvalidArgument : a home is billed twice; or neighbours share, but neither the sums nor the grid
        operator's figures say how
    """
    # READ
    period = own_period(ctx, request.slot_start_s)
    sums = ctx.state.get(keys.sums(period.organisation, period.slot_start_s, request.sums), Sums)
    highest = market_rules(ctx).highest_price_cap_nano_per_wh
    if ctx.rules_version >= OPEN_PERIODS_STAY_BILLABLE:
        highest = max(highest, *map(abs, (*period.shortfall_nano_per_wh, *period.surplus_nano_per_wh)))
    # CHECK
    check_time(ctx, period)
    is_official = not sums.rounds and not is_peer_to_peer(period)
    if is_official and any(each.official_digest is None for each in request.bills):
        raise InvalidArgument(reason="sums without rounds need the official_digest of each home")
    if len({each.party_id for each in request.bills}) < len(request.bills):
        raise InvalidArgument(reason="bills are of different homes")
    written = [_bill(ctx, period, request.sums, each, highest=highest) for each in request.bills]
    # WRITE
    unscheduled = [bill.party_id for bill in written if not _is_scheduled(ctx, bill)]
    for bill in written:
        _save_bill(ctx, bill)
    _schedule(ctx, period, unscheduled)
    return BilledTogether(homes=len(written), amount_nano=sum(bill.amount_nano for bill in written))


def _save_bill(ctx: Context, bill: HomeBill) -> None:
    ctx.state.put(keys.bill(bill.party_id, bill.slot_start_s), bill)
    _note_due(ctx, bill)
    ctx.emit("billed", bill)


def _is_capped(ctx: Context, bill: HomeBill) -> bool:
    return ctx.state.exists(keys.gain_cap(organisation_of(bill.party_id), bill.slot_start_s))


def _note_due(ctx: Context, bill: HomeBill) -> None:
    """In a period that caps gains, reserve the unpaid part of a bill in the home's account.

    The home then cannot give that money away, for example after it has paid its invoice.
    """
    if ctx.rules_version >= DUES_RESERVED:
        transfers.set_due(ctx, bill.party_id, bill.slot_start_s, bill.due_nano, may_add=_is_capped(ctx, bill))


def _is_scheduled(ctx: Context, bill: HomeBill) -> bool:
    """Tell whether a bill's previous version already has a timer, so that corrections add no more timers."""
    before = (
        ctx.state.find(keys.bill(bill.party_id, bill.slot_start_s), HomeBill) if bill.version > 1 else None
    )
    return before is not None and before.scheduled


def _schedule(ctx: Context, period: Period, homes: list[str]) -> None:
    """Schedule the timers that pay the homes' bills."""
    at_s = max(period.pays_s, ctx.block_time_s)
    start_s = period.slot_start_s
    if ctx.rules_version < BILLS_PAID_IN_BATCHES:
        for party_id in homes:
            ctx.schedule(at_s, "reconcile", HomePeriod(party_id=party_id, slot_start_s=start_s))
        return
    together = BILLS_WORK // _work(period.starts())
    for first in range(0, len(homes), together):
        due = DueBills(slot_start_s=start_s, homes=homes[first : first + together])
        ctx.schedule(at_s, "reconcile_bills", due)


def _work(slots: range) -> int:
    return BILL_WORK + DAY_WORK * len(firm_trades.days_of(slots))


def reconcile(ctx: Context, due: HomePeriod) -> None:
    """Pay a bill after the waiting time or a correction, as far as the payer has money."""
    reconcile_bills(ctx, DueBills(slot_start_s=due.slot_start_s, homes=[due.party_id]))


def reconcile_bills(ctx: Context, due: DueBills) -> None:
    """Pay bills in order after the waiting time or a correction, as far as the payers have money."""
    bills = [ctx.state.get(keys.bill(party_id, due.slot_start_s), HomeBill) for party_id in due.homes]
    ctx.take_work(len(bills) * _work(_whole(bills[0])))
    for owed in bills:
        _retry_tomorrow(ctx, _pay_due(ctx, replace(owed, scheduled=False)))


def _retry_tomorrow(ctx: Context, owed: HomeBill) -> None:
    if owed.due_nano and ctx.rules_version >= UNPAID_BILLS_RETRIED:
        due = UnpaidBill(party_id=owed.party_id, slot_start_s=owed.slot_start_s, version=owed.version)
        ctx.schedule(ctx.block_time_s + DAY_S, "pay_rest", due)


def pay_rest(ctx: Context, due: UnpaidBill) -> None:
    """Try to pay the unpaid part of a bill, and try again each day until the bill is paid in full."""
    owed = ctx.state.find(keys.bill(due.party_id, due.slot_start_s), HomeBill)
    ctx.take_work(BILL_WORK if owed is None else _work(_whole(owed)))
    if owed is not None and owed.due_nano and owed.version == due.version:  # a correction has its own timer
        _retry_tomorrow(ctx, _pay_late(ctx, owed) if _payable_nano(ctx, owed) else owed)


def pay(ctx: Context, request: HomePeriod) -> HomeBill:
    """Pay an outstanding bill, as far as the payer's free money allows.

    Raises
    ------
    Forbidden : the caller is neither the home nor the utility of the period
    NotFound, Archived : no such bill, or it is paid and its period has been dropped
    NothingDue : all is paid, or the waiting time has not passed
    InsufficientFunds : the payer has nothing free
    """
    # READ
    owed = load_bill(ctx, request)
    organisation = organisation_of(request.party_id)
    dropped = is_dropped(ctx, organisation, owed.slot_start_s)
    pays_s = 0 if dropped else load_period(ctx, organisation, owed.slot_start_s).pays_s
    # CHECK
    if ctx.caller.party_id not in (owed.party_id, owed.utility):
        raise Forbidden(needed="the home or the utility of the bill")
    if owed.due_nano == 0 or ctx.block_time_s <= pays_s:
        raise NothingDue(party_id=owed.party_id)
    if transfers.free_nano(ctx, _payer(owed)) == 0:
        raise InsufficientFunds(needed_nano=abs(owed.due_nano), free_nano=0)
    # WRITE
    return _pay_late(ctx, owed)


def _pay_late(ctx: Context, owed: HomeBill) -> HomeBill:
    """Pay what is due with `_pay_due`. If the bill is then paid and its period is dropped, drop the bill."""
    paid = _pay_due(ctx, owed)
    if not paid.due_nano and is_dropped(ctx, organisation_of(paid.party_id), paid.slot_start_s):
        ctx.state.drop(keys.bill(paid.party_id, paid.slot_start_s))
    return paid


def load_bill(ctx: Context, ref: HomePeriod) -> HomeBill:
    """Return a bill; raise `NotFound` or `Archived`."""
    key = keys.bill(ref.party_id, ref.slot_start_s)
    if not ctx.state.exists(key):
        require_kept(ctx, organisation_of(ref.party_id), ref.slot_start_s)
    return ctx.state.get(key, HomeBill)


def _check_sums(period: Period, sums: Sums) -> None:
    rounds = len(rounds_of(period))
    if len(sums.rounds) not in (0, rounds):
        raise InvalidArgument(reason=f"the period's key has {rounds} rounds, the sums {len(sums.rounds)}")
    rows = [sums.surplus_wh, *(row for each in sums.rounds for row in (each.weights, each.given_nano_kwh))]
    if period.has_community_price != (sums.shortfall_wh is not UNSET):
        raise InvalidArgument(reason="sums have shortfall_wh if, and only if, there is a community price")
    if sums.shortfall_wh is not UNSET:
        rows.append(sums.shortfall_wh)
    if any(len(row) != period.slots or min(row) < 0 for row in rows):
        raise InvalidArgument(reason=f"each of the sums has {period.slots} numbers, none of them negative")
    if sums.agreed:
        _check_agreed(period, sums.agreed)
    if sums.across:
        _check_across(period, sums.across)
    if bool(period.stand_ins) != bool(sums.stand_ins):
        raise InvalidArgument(reason="sums have stand_ins if, and only if, their period has")
    if sums.stand_ins:
        _check_stand_ins(period, sums.stand_ins)
    for slot, offered_wh in enumerate(offers_wh(sums)):
        if sum(each.given_nano_kwh[slot] for each in sums.rounds) > offered_wh * NANO_KWH_PER_WH:
            raise InvalidArgument(reason=f"in slot {slot} more is shared than homes had to spare")


def _check_agreed(period: Period, agreed: AgreedSums) -> None:
    if not period.by_meter:
        raise InvalidArgument(reason="the period was opened under rules 1: leave out the sums of trades")
    rows = (agreed.unmatched_wh, agreed.kept_wh, agreed.missed_wh)
    if any(len(row) != period.slots for row in rows):
        raise InvalidArgument(reason=f"each of the sums of trades has {period.slots} numbers")
    for slot, (by_partners_wh, *both_sides) in enumerate(zip(*rows, strict=True)):
        if abs(by_partners_wh) > min(both_sides):
            raise InvalidArgument(reason=f"in slot {slot} more is unmatched than was kept, or missed")


def _check_across(period: Period, stated: AcrossSums) -> None:
    rows = (stated.agreed_wh, stated.missed_wh, stated.let_down_wh)
    if not period.by_meter or any(len(row) != period.slots for row in rows):
        raise InvalidArgument(reason=f"across needs a period of rules 2, and {period.slots} numbers a row")
    for slot, (agreed_wh, *parts) in enumerate(zip(*rows, strict=True)):
        if abs(agreed_wh) > MAX_ACROSS_WH or any(kept_wh(part, agreed_wh) != part for part in parts):
            raise InvalidArgument(reason=f"in slot {slot} more is missed than was agreed, or too much agreed")


def _check_stand_ins(period: Period, stated: StandInSums) -> None:
    pools = (stated.buyers, stated.sellers)
    rates = [stated.bonus_nano_per_kwh]
    amounts = [stated.waived_nano]
    for pool in pools:
        rates += [pool.gain_nano_per_kwh, pool.charge_nano_per_kwh]
        amounts += [pool.missed_wh, pool.spare_wh, pool.covered_wh]
    if bool(period.at_usual_price) != (stated.usual_margin_nano_per_kwh is not UNSET):
        raise InvalidArgument(
            reason="sums have usual_margin_nano_per_kwh if, and only if, their period has at_usual_price"
        )
    if stated.usual_margin_nano_per_kwh is not UNSET:
        rates.append(stated.usual_margin_nano_per_kwh)
    if any(len(row) != period.slots or min(row) < 0 for row in rates + amounts):
        raise InvalidArgument(
            reason=f"each row of stand_ins has {period.slots} numbers, none of them negative"
        )
    for slot, price in enumerate(prices_of(period)):
        if any(pool.covered_wh[slot] > min(pool.missed_wh[slot], pool.spare_wh[slot]) for pool in pools):
            raise InvalidArgument(reason=f"in slot {slot} more is covered than homes missed or had to spare")
        if any(row[slot] > spread_of(price) for row in rates):
            raise InvalidArgument(reason=f"in slot {slot} a charge, gain or bonus exceeds the prices' spread")
        terms = pools_of(stated, slot, price)
        if any(pool.usual_margin + pool.charge_nano_per_kwh > spread_of(price) for pool in terms.both):
            raise InvalidArgument(reason=f"in slot {slot} a charge would put a home below its floor")


def _bill(ctx: Context, period: Period, sums: int, stated: HomeAmount, *, highest: int) -> HomeBill:
    """Validate a submitted bill and return the record to store; see `bill_homes` for the errors."""
    # READ
    home = homes.load_home(ctx, stated.party_id, since_s=period.slot_start_s)
    before = ctx.state.find(keys.bill(stated.party_id, period.slot_start_s), HomeBill)
    quality = _quality(ctx, period, stated)
    held = _still_vouched(ctx, before)
    if before is not None and before.digest == stated.digest:
        quality = max(quality, held, key=lambda each: each.rank)
    # CHECK
    if organisation_of(stated.party_id) != period.organisation:
        raise Forbidden(needed=f"the utility of {organisation_of(stated.party_id)}")
    hours = -(-period.slot_s * period.slots // HOUR_S)
    most_nano = 2 * home.limit_wh * hours * highest
    if abs(stated.amount_nano) > most_nano:
        raise AmountTooLarge(party_id=stated.party_id, most_nano=most_nano)
    if quality.rank < held.rank:
        raise AlreadyMeasured(party_id=stated.party_id)
    transfers.free_nano(ctx, stated.party_id)
    bill = HomeBill(
        party_id=stated.party_id,
        utility=period.utility,
        slot_start_s=period.slot_start_s,
        end_s=period.end_s,
        version=1 if before is None else before.version + 1,
        sums=sums,
        quality=quality,
        digest=stated.digest,
        official_digest=stated.official_digest,
        private_digest=stated.private_digest,
        amount_nano=stated.amount_nano,
        paid_nano=0 if before is None else before.paid_nano,
    )
    if ctx.rules_version < BILLS_NAME_THEIR_SOURCES:
        return bill
    days = firm_trades.days_of(period.starts())
    traded_days = [day for day in days if ctx.state.exists(keys.traded(stated.party_id, day))]
    return replace(bill, tx_id=ctx.tx_id, traded_days=traded_days or UNSET)


def _quality(ctx: Context, period: Period, stated: HomeAmount) -> Quality:
    """Return the `Quality` of a bill's reading, by comparing its hash with those on the ledger."""
    for quality in (Quality.SIGNED, Quality.MEASURED):
        vouched = ctx.state.find(keys.commitment(stated.party_id, period.slot_start_s, quality), Commitment)
        if vouched is not None and vouched.digest == stated.digest:
            return quality
    return Quality.STATED


def _still_vouched(ctx: Context, bill: HomeBill | None) -> Quality:
    """Return the quality of a bill's reading, or `STATED` if the reading's hash has been withdrawn."""
    if bill is None:
        return Quality.STATED
    is_signed = bill.quality is Quality.SIGNED
    withdrawable_since = SIGNED_READINGS_WITHDRAWABLE if is_signed else MEASURED_READINGS_WITHDRAWABLE
    if bill.quality is Quality.STATED or ctx.rules_version < withdrawable_since:
        return bill.quality
    if is_signed and ctx.state.exists(keys.withdrawn(bill.party_id, bill.slot_start_s)):
        return Quality.STATED  # otherwise the home could submit the signature again and block all bills
    is_vouched = ctx.state.exists(keys.commitment(bill.party_id, bill.slot_start_s, bill.quality))
    return bill.quality if is_vouched else Quality.STATED


def _payer(owed: HomeBill) -> str:
    return owed.party_id if owed.due_nano > 0 else owed.utility


def _whole(owed: HomeBill) -> range:
    """Return the time span of a bill's period, as a range with a single step."""
    return range(owed.slot_start_s, owed.end_s, owed.end_s - owed.slot_start_s)


def _payable_nano(ctx: Context, owed: HomeBill) -> int:
    """Return how much of a bill's unpaid amount can be transferred now."""
    most_nano = abs(owed.due_nano)
    if owed.due_nano < 0 and (period := _awaiting_reading(ctx, owed)) is not None:
        trades = firm_trades.read(ctx, owed.party_id, period.starts())
        given_nano = owed.paid_nano + sum(max(nano, 0) for nano in trades.paid_nano)
        most_nano = min(most_nano, max(given_nano, 0))
    return min(most_nano, transfers.free_nano(ctx, _payer(owed)))


def _awaiting_reading(ctx: Context, owed: HomeBill) -> Period | None:
    """Return a bill's period if it caps gains and a measured reading can still replace the bill's estimate.

    The estimate may come from the home itself. While it can be replaced, the home is therefore refunded no
    more than it has paid.
    """
    if ctx.rules_version < EARNINGS_AWAIT_MEASURED_BILL:
        return None
    if owed.quality is not Quality.STATED or not _is_capped(ctx, owed):
        return None
    period = ctx.state.find(keys.period(organisation_of(owed.party_id), owed.slot_start_s), Period)
    return period if period is not None and ctx.block_time_s <= closes_s(ctx, period) else None


def _pay_due(ctx: Context, owed: HomeBill) -> HomeBill:
    """Pay the due amount of a bill, or as much of it as the payer has. The rest stays due.

    A home pays first with what it has earned on the bill's days.
    """
    payer = _payer(owed)
    before_nano = owed.paid_nano
    if payer == owed.party_id:
        firm_trades.free_for_bill(ctx, payer, _whole(owed), owed.due_nano)
    payee = owed.utility if payer == owed.party_id else owed.party_id
    if amount_nano := _payable_nano(ctx, owed):
        transfers.pay_free(ctx, payer=payer, payee=payee, amount_nano=amount_nano)
        paid_nano = amount_nano if payer == owed.party_id else -amount_nano
        owed = replace(owed, paid_nano=owed.paid_nano + paid_nano)
    ctx.state.put(keys.bill(owed.party_id, owed.slot_start_s), owed)
    _note_due(ctx, owed)
    firm_trades.hold_refund(ctx, owed.party_id, _whole(owed), before_nano - max(owed.paid_nano, 0))
    firm_trades.free_after_bill(ctx, owed.party_id, _whole(owed))
    done = Reconciled(
        party_id=owed.party_id,
        slot_start_s=owed.slot_start_s,
        version=owed.version,
        moved_nano=owed.paid_nano - before_nano,
        paid_nano=owed.paid_nano,
        is_settled=owed.due_nano == 0,
    )
    ctx.emit("reconciled", done)
    return owed


MOST_ACROSS_WH = MAX_ACROSS_WH  # installed plug-ins may import this name
