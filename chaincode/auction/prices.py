"""Prices: the grid's rates of an interval, and the price that is suggested."""

from collections.abc import Iterable
from typing import NamedTuple

from chaincode.api import Context, InvalidArgument
from chaincode.api.versions import SLOT_RATES_FIXED
from chaincode.auction import batches, guests, keys
from chaincode.auction.errors import NoTariff, PriceOutOfBounds
from chaincode.auction.markets import load_market
from chaincode.auction.messages import Interval, SlotRef, Suggestion
from chaincode.auction.records import Market, Paid, SlotRates
from chaincode.auction.tariffs import find_tariff
from chaincode.metering import firm_trades
from wattloom import DAY_S


class Rates(NamedTuple):
    """The grid's price, its feed-in price and the fee on neighbours' energy, nano per Wh."""

    grid: int
    feed_in: int
    fee: int

    def check(self, price_nano_per_wh: int) -> None:
        """Raise `PriceOutOfBounds` if a party would be worse off than with the grid."""
        require_price_between(price_nano_per_wh, lowest=self.feed_in, highest=self.grid)


def require_price_between(price_nano_per_wh: int, *, lowest: int, highest: int) -> None:
    """Raise `PriceOutOfBounds` unless the price is from the lowest to the highest."""
    if not lowest <= price_nano_per_wh <= highest:
        raise PriceOutOfBounds(lowest_nano_per_wh=lowest, highest_nano_per_wh=highest)


def mean_rates(ctx: Context, market: Market, start_s: int, duration_s: int) -> Rates:
    """Return the time-weighted mean rates, rounded down, of an interval no longer than one slot.

    Source: Wang et al. (2023), eq. (14), for prices in place of powers.

    Raises
    ------
    InvalidArgument : the interval is longer than a slot
    NoTariff : one of its days has no tariff
    """
    if duration_s > market.slot_s:
        raise InvalidArgument(reason=f"duration_s is {duration_s}, at most {market.slot_s} fit in a slot")
    first = slot_rates(ctx, market, start_s)
    passed_s = max(start_s + duration_s - market.slot_start_s(start_s) - market.slot_s, 0)
    if not passed_s:
        return first
    second = slot_rates(ctx, market, start_s + duration_s)
    means = (
        (before * (duration_s - passed_s) + after * passed_s) // duration_s
        for before, after in zip(first, second, strict=True)
    )
    return Rates(*means)


def home_rates(ctx: Context, market: Market, party_id: str, start_s: int, duration_s: int) -> Rates:
    """Return the rates that hold for a home: the market's, or for a guest those of its own utility.

    Raises as `mean_rates` does; for a guest, both utilities must have set their prices.
    """
    rates = mean_rates(ctx, market, start_s, duration_s)
    if guests.is_guest(ctx, market, party_id):
        return Rates(*guests.own_rates(ctx, party_id, start_s, duration_s))
    return rates


def order_rates(ctx: Context, market: Market, slot_start_s: int) -> Rates:
    """Return the rates that apply to the caller's order in a slot; see `home_rates`.

    Raises `Forbidden` if `guests.require_same_terms` refuses the caller.
    """
    guests.require_same_terms(ctx, market, market.slot(slot_start_s))
    if guests.is_guest(ctx, market, ctx.caller.party_id):
        return home_rates(ctx, market, ctx.caller.party_id, slot_start_s, market.slot_s)
    return slot_rates(ctx, market, slot_start_s)


def zone_fee(ctx: Context, market: Market, zone: str) -> int:
    """Return the fee of the caller's zone, nano per Wh; a guest pays none."""
    fee = market.fee_of(zone)
    return 0 if fee and guests.is_guest(ctx, market, ctx.caller.party_id) else fee


def slot_rates(ctx: Context, market: Market, at_s: int) -> Rates:
    """Return the rates of the slot that a time is in; raise `NoTariff`."""
    # Keys cannot hold times before 1970.
    if ctx.rules_version >= SLOT_RATES_FIXED and at_s >= market.offset_s:
        fixed = ctx.state.find(keys.rates(market.market_id, market.slot_start_s(at_s)), SlotRates)
        if fixed is not None:
            return Rates(fixed.grid_nano_per_wh, fixed.feed_in_nano_per_wh, fixed.fee_nano_per_wh)
    tariff = find_tariff(ctx, market.market_id, at_s)
    if tariff is None:
        raise NoTariff(at_s=at_s)
    slot = (at_s - tariff.day_start_s) // market.slot_s
    prices = (tariff.grid_nano_per_wh, tariff.feed_in_nano_per_wh, tariff.fee_nano_per_wh)
    return Rates(*(each[slot % len(each)] for each in prices))


def fix_rates(ctx: Context, market: Market, slot_start_s: int) -> None:
    """Store a copy of a slot's rates when the slot is first used. The day's tariff is then final."""
    if ctx.rules_version >= SLOT_RATES_FIXED:
        grid, feed_in, fee = slot_rates(ctx, market, slot_start_s)
        fixed = SlotRates(grid_nano_per_wh=grid, feed_in_nano_per_wh=feed_in, fee_nano_per_wh=fee)
        ctx.state.put(keys.rates(market.market_id, slot_start_s), fixed)


def mean_price(prices_and_energies: Iterable[tuple[int, int]]) -> int:
    """Return the energy-weighted mean price, rounded down, or zero if there are no trades."""
    paid = energy = 0
    for price_nano_per_wh, energy_wh in prices_and_energies:
        paid += price_nano_per_wh * energy_wh
        energy += energy_wh
    return paid // energy if energy else 0


REMEMBERED_DAYS = 7
"""The number of delivery days, including today, whose trades determine the suggested price."""

START_WH = 10_000
"""The suggested price starts from the middle of the grid's prices, weighted with this energy, so that the
first few trades do not determine it.
"""


def suggest_price(ctx: Context, request: Interval) -> Suggestion:
    """Suggest a price for energy in an interval, before grid fees.

    It is the mean price of the energy that homes have sold in the last days, rounded down and held within the
    grid's prices. Source: Wang et al. (2023), eqs. (5) and (6), without their terms for open surplus and
    need: orders can be cancelled, so anybody could move those for nothing.

    Raises
    ------
    NotFound : no such market
    InvalidArgument, NoTariff : see `mean_rates`
    """
    market = load_market(ctx, request.market_id)
    grid, feed_in, _ = mean_rates(ctx, market, request.start_s, request.duration_s)
    energy_wh, paid_nano = START_WH, START_WH * ((grid + feed_in) // 2)
    for day in range(REMEMBERED_DAYS):
        paid = ctx.state.find(keys.paid(market.market_id, ctx.block_time_s - day * DAY_S), Paid) or Paid()
        energy_wh, paid_nano = energy_wh + paid.energy_wh, paid_nano + paid.amount_nano
    return Suggestion(
        price_nano_per_wh=min(max(paid_nano // energy_wh, feed_in), grid),
        energy_wh=energy_wh - START_WH,
        grid_nano_per_wh=grid,
        feed_in_nano_per_wh=feed_in,
    )


def count_paid(ctx: Context, due: SlotRef) -> None:
    """At the end of a slot, add up what its sellers were paid, for the suggested price.

    Of each home only the energy counts that it has sold beyond what it has bought, in all markets together.
    So homes that sell each other energy there and back have no part in the price.
    """
    market = load_market(ctx, due.market_id)
    grid, feed_in, _ = slot_rates(ctx, market, due.slot_start_s)
    exposures = batches.all_exposures(ctx, due.market_id, due.slot_start_s)
    sellers = {home.party_id: home.selling_wh for home in exposures if home.selling_wh}
    ctx.take_work(len(sellers))
    key = keys.paid(due.market_id, due.slot_start_s)
    before = ctx.state.find(key, Paid) or Paid()
    energy_wh, amount_nano = before.energy_wh, before.amount_nano
    for party_id, selling_wh in sellers.items():
        [net] = firm_trades.in_slots(ctx.within("metering"), party_id, market.slot(due.slot_start_s))
        if net.energy_wh < 0:
            sold_wh = min(-net.energy_wh, selling_wh)
            price = net.paid_nano // net.energy_wh
            energy_wh += sold_wh
            amount_nano += sold_wh * min(max(price, feed_in), grid)
    ctx.state.put(key, Paid(energy_wh=energy_wh, amount_nano=amount_nano))
