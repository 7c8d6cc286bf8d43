"""Tariffs: a utility sets the prices of each day, from midnight to midnight in its homes' time zone."""

from itertools import islice

from chaincode.api import AlreadyExists, Context, InvalidArgument, NotFound
from chaincode.api import keys as api_keys
from chaincode.api.records import require_per_slot
from chaincode.api.versions import NEGATIVE_PRICES_ALLOWED, OLD_RECORDS_DROPPED
from chaincode.auction import keys
from chaincode.auction.errors import SlotDropped, TariffTooHigh
from chaincode.auction.markets import load_market, require_utility
from chaincode.auction.messages import SetTariff, SlotRef, TariffSet
from chaincode.auction.records import KEPT_DAYS, LONGEST_DAY_S, TARIFF_KEPT_DAYS, Market, Tariff
from chaincode.governance.rules import market_rules, require_within_horizon
from wattloom import DAY_S

NEAR = 4
"""The most tariff days that can begin between one day before and one day after a given time."""

DROPPED_PER_TARIFF = 10


def find_tariff(ctx: Context, market_id: str, at_s: int) -> Tariff | None:
    """Return the prices of the day that a time is in, if they are set."""
    return next((each for each in _near(ctx, market_id, at_s) if each.day_start_s <= at_s < each.end_s), None)


def read_tariff(ctx: Context, request: SlotRef) -> Tariff:
    """Show the grid's prices on the day of a slot.

    Raises
    ------
    NotFound : the utility has set no tariff for the day
    SlotDropped : the day lies more than 90 days back, and this is not an archive node
    """
    found = find_tariff(ctx, request.market_id, request.slot_start_s)
    is_old = ctx.rules_version >= OLD_RECORDS_DROPPED and request.slot_start_s < _kept_from_s(ctx)
    if found is None and is_old and not ctx.recalls():
        raise SlotDropped(slot_start_s=request.slot_start_s, kept_days=TARIFF_KEPT_DAYS)
    if found is None:
        raise NotFound(key=f"auction:{keys.tariff(request.market_id, request.slot_start_s)}")
    return found


def set_tariff(ctx: Context, request: SetTariff) -> Tariff:
    """Set the grid's prices for a day; they are final once a home has ordered or traded for that day.

    Raises
    ------
    NotFound : no such market
    Forbidden : the caller is not its utility
    InvalidArgument : the day does not begin and end with a slot, a price has the wrong length, or the fee is
        below zero; under rules 1 also if any price is, or if the grid pays more than it charges
    AlreadyExists : the day has a tariff, and homes have acted by it; or it overlaps another day
    TooFarAhead : the day lies beyond the market's horizon
    TariffTooHigh : a price exceeds the market's highest, either way
    """
    # READ
    market = load_market(ctx, request.market_id)
    tariff = Tariff(
        day_start_s=request.day_start_s,
        day_s=request.day_s,
        grid_nano_per_wh=request.grid_nano_per_wh,
        feed_in_nano_per_wh=request.feed_in_nano_per_wh,
        fee_nano_per_wh=request.fee_nano_per_wh,
    )
    near = _near(ctx, request.market_id, request.day_start_s)
    # CHECK
    require_utility(ctx, market)
    if market.slot_start_s(tariff.day_start_s) != tariff.day_start_s or tariff.day_s % market.slot_s:
        raise InvalidArgument(reason="the day must begin and end with a slot of the market")
    require_within_horizon(ctx, tariff.day_start_s)
    for other in near:
        overlaps = other.day_start_s < tariff.end_s and tariff.day_start_s < other.end_s
        if overlaps and (other.day_start_s != tariff.day_start_s or _has_begun(ctx, market, other)):
            raise AlreadyExists(key=f"auction:{keys.tariff(market.market_id, other.day_start_s)}")
    _check_prices(ctx, tariff, slots=tariff.day_s // market.slot_s)
    # WRITE
    if ctx.rules_version >= OLD_RECORDS_DROPPED:
        _drop_old(ctx, market.market_id)
    ctx.state.put(keys.tariff(market.market_id, tariff.day_start_s), tariff)
    ctx.emit("tariff_set", TariffSet(market_id=request.market_id, day_start_s=request.day_start_s))
    return tariff


def _drop_old(ctx: Context, market_id: str) -> None:
    """Drop the oldest expired tariffs. This runs whenever a tariff is set, so it needs no timer."""
    first, _ = api_keys.prefix_range("tariff", market_id)
    old = ctx.state.scan(first, keys.tariff(market_id, max(_kept_from_s(ctx) - LONGEST_DAY_S, 0)))
    for key, _ in list(islice(old, DROPPED_PER_TARIFF)):
        ctx.state.drop(key)


def _kept_from_s(ctx: Context) -> int:
    return ctx.block_time_s - TARIFF_KEPT_DAYS * DAY_S


def _near(ctx: Context, market_id: str, at_s: int) -> list[Tariff]:
    """Return up to `NEAR` daily tariffs in time order, starting one day before `at_s`."""
    before = keys.tariff(market_id, max(at_s - LONGEST_DAY_S, 0))
    return ctx.state.page(Tariff, "tariff", market_id, limit=NEAR, bookmark=before).items


def _has_begun(ctx: Context, market: Market, day: Tariff) -> bool:
    """Tell whether any slot of a day has had an order, request or offer, or may have been dropped."""
    if ctx.rules_version >= OLD_RECORDS_DROPPED and day.day_start_s < ctx.block_time_s - KEPT_DAYS * DAY_S:
        return True
    starts = range(day.day_start_s, day.end_s, market.slot_s)
    return any(ctx.state.exists(keys.slot(market.market_id, start_s)) for start_s in starts)


def _check_prices(ctx: Context, tariff: Tariff, *, slots: int) -> None:
    highest = market_rules(ctx).highest_price_cap_nano_per_wh
    grid, feed_in, fee = tariff.grid_nano_per_wh, tariff.feed_in_nano_per_wh, tariff.fee_nano_per_wh
    require_per_slot("grid_nano_per_wh", grid, slots)
    require_per_slot("feed_in_nano_per_wh", feed_in, slots)
    require_per_slot("fee_nano_per_wh", fee, slots)
    if min(fee) < 0:
        raise InvalidArgument(reason="fee_nano_per_wh must not be below zero")
    if max(*grid, *fee) > highest:
        raise TariffTooHigh(highest_nano_per_wh=highest)
    if ctx.rules_version >= NEGATIVE_PRICES_ALLOWED:
        if max(map(abs, (*grid, *feed_in))) > highest:
            raise TariffTooHigh(highest_nano_per_wh=highest)
        return
    for slot in range(slots):
        if not 0 <= feed_in[slot % len(feed_in)] <= grid[slot % len(grid)]:
            raise InvalidArgument(
                reason=f"in slot {slot} the feed-in price is not between zero and the grid's price"
            )
