"""Firm trades as the metering contract stores them: a home's net energy and payment per quarter hour.

A trade for a longer or shifted slot is assumed to flow evenly. At any time, energy x elapsed time / length
has flowed, rounded towards zero. The parts therefore add up to the total, however the time is divided. Money
is spread in the same way.

A home's earnings from sales are held in its account until its bill takes them, or until the market's `hold_s`
has passed. Otherwise two homes could sell each other energy, never deliver it, and leave the bill to their
utility. In a period that caps gains, the earnings are also held until the home is billed by a measured
reading.
"""

from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

from msgspec import UNSET
from msgspec.structs import replace

from chaincode.accounts import issuing, transfers
from chaincode.api import Context, Int64Array
from chaincode.api.keys import SEPARATOR, prefix_range
from chaincode.api.versions import EARNINGS_AWAIT_MEASURED_BILL
from chaincode.governance.rules import market_rules
from chaincode.metering import gain_caps, keys
from chaincode.metering.records import NOTHING, HomeDay, Traded, Trades
from wattloom import DAY_S

QUARTER_S = 900
QUARTERS = DAY_S // QUARTER_S
"""Quarter hours of a day (UTC)."""

ZEROS = (0,) * QUARTERS

FREE_WORK, AWAIT_WORK = 4, 4
"""Units of timer work for releasing a day's earnings, and for checking whether a bill is awaited (rules 3).
"""

Shares = list[tuple[int, int]]
"""Pairs of a quarter hour's index in the day and the part of an amount that falls into it."""


class Trade(NamedTuple):
    """A home's firm trades in a slot: energy (positive buys), and what it paid for it (negative: earned)."""

    energy_wh: int
    paid_nano: int


class Prepaid(NamedTuple):
    """The part of a `Trade` that is with the home's own utility: its energy, its price, and fees."""

    grid_wh: int = 0
    paid_nano: int = 0


def record(
    ctx: Context, party_id: str, slots: range, *, trades_wh: Sequence[int], paid_nano: Sequence[int]
) -> None:
    """Record a home's firm trades. The contract that settles them calls this with its own context.

    Parameters
    ----------
    slots : when each slot begins, and as its step how long it lasts, in seconds
    """
    state = ctx.within("metering").state
    energy = by_day(slots, trades_wh)
    money = by_day(slots, paid_nano)
    for day in sorted(energy):
        key = keys.traded(party_id, day)
        before = state.find(key, Traded) or Traded()
        after = replace(
            before,
            energy_wh=add_shares(before.energy_wh, energy[day]),
            paid_nano=add_shares(before.paid_nano, money[day]),
        )
        state.put(key, after)


def record_prepaid(ctx: Context, party_id: str, slot: range, prepaid: Prepaid) -> None:
    """Record which part of a trade is with the home's own utility, so that the bill can deduct it."""
    state = ctx.within("metering").state
    energy = by_day(slot, [prepaid.grid_wh])
    money = by_day(slot, [prepaid.paid_nano])
    for day in sorted(energy):
        key = keys.traded(party_id, day)
        before = state.get(key, Traded)
        after = replace(
            before,
            grid_wh=add_shares(before.grid_wh or NOTHING, energy[day]) or UNSET,
            prepaid_nano=add_shares(before.prepaid_nano or NOTHING, money[day]) or UNSET,
        )
        state.put(key, after)


def in_slots(ctx: Context, party_id: str, slots: range) -> list[Trade]:
    """Return a home's firm trades, slot by slot."""
    found = read(ctx, party_id, slots)
    return list(map(Trade, found.energy_wh, found.paid_nano))


def read(ctx: Context, party_id: str, slots: range) -> Trades:
    """Return a home's firm trades in the given slots, including the part that is with its own utility."""
    found = [ctx.state.find(keys.traded(party_id, day), Traded) or Traded() for day in days_of(slots)]
    return in_days(found, slots)


def homes_in(ctx: Context, start: str, stop: str) -> Iterator[tuple[str, str]]:
    """Yield each party that has keys in a range, with the key at which the following parties begin.

    See `keys.of_homes` for the range. Only one key is read per party, however many days the party has.
    """
    while (first := next(ctx.state.scan(start, stop), None)) is not None:
        kind, party_id, _ = first[0].split(SEPARATOR)
        _, start = prefix_range(kind, party_id)
        yield party_id, start


def in_days(found: Sequence[Traded], slots: range) -> Trades:
    """Return the firm trades in slots, given the records of all their days."""
    days = days_of(slots)

    def row(quarters: list[Int64Array]) -> Int64Array:
        return Int64Array(flows(quarters, days, slots))

    trades = Trades(
        energy_wh=row([each.energy_wh for each in found]), paid_nano=row([each.paid_nano for each in found])
    )
    if not any(each.grid_wh or each.prepaid_nano for each in found):
        return trades
    grid_wh = row([each.grid_wh or NOTHING for each in found])
    return replace(
        trades, grid_wh=grid_wh, prepaid_nano=row([each.prepaid_nano or NOTHING for each in found])
    )


def exchange(ctx: Context, bought_wh: Mapping[str, int]) -> None:
    """Let organisations owe each other for energy that their homes have traded, at the members' price.

    `bought_wh` is the net energy that the homes of each organisation have bought; it sums to zero.
    """
    price = market_rules(ctx).exchange_nano_per_wh
    sold_wh = {name: -energy for name, energy in sorted(bought_wh.items()) if energy < 0}
    for buyer, needed_wh in sorted(bought_wh.items()):
        for seller, offered_wh in sold_wh.items():
            energy_wh = max(min(needed_wh, offered_wh), 0)
            if energy_wh:
                issuing.owe_for_energy(ctx, seller, buyer, energy_wh * price, energy_wh=energy_wh)
                sold_wh[seller] -= energy_wh
                needed_wh -= energy_wh


def hold_earnings(
    ctx: Context, party_id: str, slots: range, *, paid_nano: Sequence[int], earned_nano: int
) -> None:
    """Put a home's earnings from trades on hold, split over the delivery days. Do nothing if it has none."""
    if earned_nano <= 0:
        return
    by_days = {day: -sum(nano for _, nano in shares) for day, shares in by_day(slots, paid_nano).items()}
    for day in sorted(by_days):
        last = day == max(by_days)
        part_nano = earned_nano if last else min(earned_nano, max(by_days[day], 0))
        if part_nano > 0:
            _hold(ctx, party_id, day, part_nano)
            earned_nano -= part_nano


def _hold(ctx: Context, party_id: str, day: int, amount_nano: int) -> None:
    metering = ctx.within("metering")
    key = keys.traded(party_id, day)
    before = metering.state.find(key, Traded) or Traded()
    transfers.hold(ctx, party_id, amount_nano)
    metering.state.put(key, replace(before, held_nano=before.held_nano + amount_nano))
    if not before.held_nano:
        frees_s = max((day + 1) * DAY_S, ctx.block_time_s) + market_rules(ctx).hold_s
        metering.schedule(frees_s, "free_earnings", HomeDay(party_id=party_id, day=day))


def free_earnings(ctx: Context, due: HomeDay) -> None:
    """Release the rest of a day's held earnings, once the waiting time for its readings is over."""
    ctx.take_work(FREE_WORK + AWAIT_WORK * (ctx.rules_version >= EARNINGS_AWAIT_MEASURED_BILL))
    if (until_s := _free_unless_awaited(ctx, due.party_id, due.day)) is not None:
        ctx.schedule(until_s, "free_earnings", due)


def free_after_bill(ctx: Context, party_id: str, slots: range) -> None:
    """After a late bill, release the remaining earnings that were held only because the bill was missing."""
    if ctx.rules_version >= EARNINGS_AWAIT_MEASURED_BILL:
        over_s = ctx.block_time_s - market_rules(ctx).hold_s
        for day in days_of(slots):
            if (day + 1) * DAY_S < over_s:
                _free_unless_awaited(ctx, party_id, day)


def _free_unless_awaited(ctx: Context, party_id: str, day: int) -> int | None:
    """Release a home's earnings of one day, unless they must wait for a bill in a period that caps gains.

    Returns the time until which they wait, or None if they were released.
    """
    may_wait = ctx.rules_version >= EARNINGS_AWAIT_MEASURED_BILL
    traded = ctx.state.find(keys.traded(party_id, day), Traded) if may_wait else None
    until_s = _awaited_until_s(ctx, party_id, day, traded) if traded and traded.held_nano else None
    if until_s is None:
        _free_held(ctx, party_id, day, most_nano=None)
    return until_s


def _awaited_until_s(ctx: Context, party_id: str, day: int, traded: Traded) -> int | None:
    starts = range(day * DAY_S, (day + 1) * DAY_S, QUARTER_S)
    rows = zip(starts, traded.energy_wh.values or ZEROS, traded.paid_nano.values or ZEROS, strict=True)
    times = [range(start_s, start_s + QUARTER_S) for start_s, wh, nano in rows if wh or nano]
    return gain_caps.bill_awaited_until_s(ctx, party_id, times)


def hold_refund(ctx: Context, party_id: str, slots: range, refund_nano: int) -> None:
    """Hold the earnings that a corrected bill refunds, if a bill by a measured reading is still awaited."""
    if ctx.rules_version < EARNINGS_AWAIT_MEASURED_BILL or refund_nano <= 0:
        return
    for day in days_of(slots):
        traded = ctx.state.find(keys.traded(party_id, day), Traded) or Traded()
        part_nano = min(refund_nano, sum(max(-nano, 0) for nano in traded.paid_nano) - traded.held_nano)
        if part_nano > 0 and _awaited_until_s(ctx, party_id, day, traded) is not None:
            _hold(ctx, party_id, day, part_nano)
            refund_nano -= part_nano


def free_for_bill(ctx: Context, party_id: str, slots: range, amount_nano: int) -> None:
    """Release the held earnings of a bill's days, as far as they are needed to pay the bill."""
    for day in days_of(slots):
        amount_nano -= _free_held(ctx, party_id, day, most_nano=amount_nano)


def _free_held(ctx: Context, party_id: str, day: int, *, most_nano: int | None) -> int:
    key = keys.traded(party_id, day)
    traded = ctx.state.find(key, Traded) or Traded()
    freed_nano = traded.held_nano if most_nano is None else min(traded.held_nano, most_nano)
    if freed_nano:
        transfers.hold(ctx, party_id, -freed_nano)
        ctx.state.put(key, replace(traded, held_nano=traded.held_nano - freed_nano))
    return freed_nano


def days_of(slots: range) -> range:
    """Return the days, counted from 1970 (UTC), that slots touch."""
    return range(slots[0] // DAY_S, (slots[-1] + slots.step - 1) // DAY_S + 1)


def by_day(slots: range, amounts: Sequence[int]) -> dict[int, Shares]:
    """Spread amounts over the quarter hours of the days that their slots touch.

    The shares of a negative amount are those of the positive one, so that what was added can be taken away.
    """
    length_s = slots.step
    if len(slots) == len(amounts) == 1 and length_s == QUARTER_S and slots.start % QUARTER_S == 0:
        day, at = divmod(slots.start // QUARTER_S, QUARTERS)  # a book asks this several times for each home
        return {day: [(at, amounts[0])]}
    first, last = slots[0] // QUARTER_S, (slots[-1] + length_s - 1) // QUARTER_S
    quarters = [0] * (last + 1 - first)
    for start_s, amount in zip(slots, amounts, strict=True):
        if amount == 0:
            continue
        at, offset_s = divmod(start_s - first * QUARTER_S, QUARTER_S)
        size = abs(amount)
        sign = -1 if amount < 0 else 1
        flowed = 0
        for until_s in range(QUARTER_S - offset_s, length_s, QUARTER_S):
            reached = size * until_s // length_s
            quarters[at] += sign * (reached - flowed)
            flowed, at = reached, at + 1
        quarters[at] += sign * (size - flowed)
    days: dict[int, Shares] = {}
    day, at = divmod(first, QUARTERS)
    while quarters:
        days[day] = list(enumerate(quarters[: QUARTERS - at], start=at))
        quarters = quarters[QUARTERS - at :]
        day, at = day + 1, 0
    return days


def add_shares(before: Int64Array, shares: Shares) -> Int64Array:
    """Return a day's quarter hours with shares added; an empty array stands for zeros."""
    if not any(share for _, share in shares):
        return before
    quarters = list(before.values or ZEROS)
    for at, share in shares:
        quarters[at] += share
    return Int64Array(quarters)


def flows(found: Sequence[Int64Array], days: range, slots: range) -> list[int]:
    """Return the amount in each slot, given the amounts per quarter hour of all days that the slots touch."""
    quarters: list[int] = []
    for day in found:
        quarters += day.values or ZEROS
    begins = days[0] * QUARTERS
    if slots.start % QUARTER_S == 0 == slots.step % QUARTER_S:
        width, first = slots.step // QUARTER_S, slots.start // QUARTER_S - begins
        if width == 1:
            return quarters[first : first + len(slots)]
        return [sum(quarters[at : at + width]) for at in range(first, first + width * len(slots), width)]
    return [_flowing(quarters, begins, start, start + slots.step) for start in slots]


def _flowing(quarters: Sequence[int], begins: int, start_s: int, end_s: int) -> int:
    """Return the amount between `start_s` and `end_s`; `quarters` starts at quarter hour number `begins`."""
    flowed = 0
    for quarter in range(start_s // QUARTER_S, (end_s - 1) // QUARTER_S + 1):
        amount, opens_s = quarters[quarter - begins], quarter * QUARTER_S
        first = max(start_s - opens_s, 0)
        last = min(end_s - opens_s, QUARTER_S)
        flowed += amount * last // QUARTER_S - amount * first // QUARTER_S
    return flowed
