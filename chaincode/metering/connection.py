"""Tracks how much of a home's grid connection capacity is promised, across all markets.

Orders, offers, requests and trading sessions promise energy before they count. What was not traded is
released, what was traded stays promised. So no home sells or buys more than could flow.
"""

from collections.abc import Sequence
from typing import NamedTuple

from chaincode.api import Context, Int64Array
from chaincode.metering import keys
from chaincode.metering.errors import BeyondCapacity
from chaincode.metering.firm_trades import QUARTER_S, add_shares, by_day, days_of, flows
from chaincode.metering.records import Promised
from chaincode.registry import homes

HOUR_S = 3_600

ROUNDING_WH = 32
"""Tolerance for the rounding errors that add up when promises are spread over quarter hours, in Wh."""

NO_PROMISE = Promised()


class Promise(NamedTuple):
    """Energy that a home promises to buy and to sell, one number for each slot; negative energy is released.

    `slots` says when each slot begins, and as its step how long it lasts, in seconds.
    """

    slots: range
    buying_wh: Sequence[int]
    selling_wh: Sequence[int]


def hourly_limit_wh(ctx: Context, party_id: str) -> int:
    """Return the most energy that a home may promise in an hour, either way; raise `NotFound`.

    That is its grid connection limit, or less if the caller is its agent and has a lower limit.
    """
    limit_wh = homes.load_home(ctx, party_id).limit_wh
    mandate = ctx.caller.mandate
    return limit_wh if mandate is None else min(limit_wh, mandate.limit_wh)


def room_wh(ctx: Context, party_id: str, slots: range) -> int:
    """Return what the home can still promise in every one of the slots, both to buy and to sell.

    Raises
    ------
    NotFound : the home is not registered
    BeyondCapacity : it can promise nothing more
    """
    days = days_of(slots)
    limit = hourly_limit_wh(ctx, party_id) * slots.step // HOUR_S
    found = [_load(ctx, party_id, day) for day in days]
    buying = flows([each.buying_wh for each in found], days, slots)
    selling = flows([each.selling_wh for each in found], days, slots)
    busiest = max(*buying, *selling)
    if busiest >= limit:
        raise BeyondCapacity(limit_wh=limit, promised_wh=busiest)
    return limit - busiest


def promise(ctx: Context, party_id: str, more: Promise) -> None:
    """Promise energy, or release what was not traded.

    Raises
    ------
    NotFound : the home is not registered, and promises more
    BeyondCapacity : with what it has promised before it would exceed its grid connection limit
    """
    # READ
    state = ctx.within("metering").state
    days = days_of(more.slots)
    day_keys = [keys.promised(party_id, day) for day in days]
    found = [state.find(key, Promised) or NO_PROMISE for key in day_keys]
    buying = [each.buying_wh for each in found]
    selling = [each.selling_wh for each in found]
    # CHECK
    if any(more.buying_wh):
        buying = _with_more(ctx, party_id, more.slots, more.buying_wh, buying)
    if any(more.selling_wh):
        selling = _with_more(ctx, party_id, more.slots, more.selling_wh, selling)
    # WRITE
    for key, buying_wh, selling_wh in zip(day_keys, buying, selling, strict=True):
        state.put(key, Promised(buying_wh=buying_wh, selling_wh=selling_wh))


def _with_more(
    ctx: Context, party_id: str, slots: range, energy_wh: Sequence[int], before: Sequence[Int64Array]
) -> list[Int64Array]:
    """Add promised energy to each day's quarter hours and return them; raise `BeyondCapacity`."""
    days = days_of(slots)
    shares = by_day(slots, energy_wh)
    after = [add_shares(quarters, shares.get(day, [])) for day, quarters in zip(days, before, strict=True)]
    if max(energy_wh) > 0:
        hourly_wh = hourly_limit_wh(ctx, party_id)
        limit = hourly_wh * slots.step // HOUR_S
        for energy, total in zip(energy_wh, flows(after, days, slots), strict=True):
            if energy > 0 and total > limit:
                raise BeyondCapacity(limit_wh=limit, promised_wh=total - energy)
        most = hourly_wh * QUARTER_S // HOUR_S + ROUNDING_WH
        for day, quarters in zip(days, after, strict=True):
            busiest = max(quarters[at] for at, _ in shares[day]) if day in shares else 0
            if busiest > most:
                raise BeyondCapacity(limit_wh=most - ROUNDING_WH, promised_wh=busiest)
    return after


def _load(ctx: Context, party_id: str, day: int) -> Promised:
    return ctx.within("metering").state.find(keys.promised(party_id, day), Promised) or NO_PROMISE
