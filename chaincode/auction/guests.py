"""Guests: homes that trade in one utility's market but are billed by another (from rules 3 on).

A guest's prices are limited by its own utility's tariff. That utility also bills the grid fee, on the energy
that was delivered. The market takes no fee from a guest.
"""

from collections.abc import Iterator

from chaincode.accounts.currencies import require_one_currency
from chaincode.api import Context, Forbidden, Record
from chaincode.api import keys as api_keys
from chaincode.api.records import Name, decode, organisation_of
from chaincode.api.versions import GUESTS_BILLED_BY_OWN_UTILITY
from chaincode.auction.batch_records import BatchIndex
from chaincode.auction.errors import NoTariff
from chaincode.auction.records import LONGEST_DAY_S, Market
from chaincode.metering import gain_caps, keys
from chaincode.metering.archive import LONGEST_PERIOD_S
from chaincode.metering.prices import FREE
from chaincode.metering.records import Latest, Period
from chaincode.registry.records import OrganisationId
from wattloom import DAY_S


def is_guest(ctx: Context, market: Market, party_id: str) -> bool:
    """Tell whether a home belongs to another organisation than the market, and is billed by that one."""
    organisation = organisation_of(party_id)
    if ctx.rules_version < GUESTS_BILLED_BY_OWN_UTILITY or organisation == organisation_of(market.utility):
        return False
    return (ctx.within("metering").state.find(keys.latest(organisation), Latest) or Latest()).end_s > 0


def require_same_terms(ctx: Context, market: Market, flow: range) -> None:
    """Raise `Forbidden` unless the caller's utility and the market's have the same currency and cap on gains.

    During the delivery time `flow`, either both or neither must cap gains. Otherwise a home without a cap
    could cash out the credit of a friend whose utility has a cap.
    """
    organisations = {ctx.caller.organisation, organisation_of(market.utility)}
    require_one_currency(ctx, organisations)
    if gain_caps.caps_differ(ctx, organisations, flow):
        raise Forbidden(needed="a utility that caps gains at that time if, and only if, the market's does")


def own_rates(ctx: Context, party_id: str, start_s: int, duration_s: int) -> list[int]:
    """Return a guest's price, feed-in price and fee, as means over an interval, rounded down.

    Raises
    ------
    NoTariff : its utility has opened no period for a part of the interval, or with provisional prices only
    """
    parts = _weighted(ctx, organisation_of(party_id), start_s, start_s + duration_s)
    return [sum(each) // duration_s for each in zip(*parts, strict=True)]


def _weighted(ctx: Context, organisation: str, at_s: int, end_s: int) -> Iterator[list[int]]:
    """Yield each slot's import price, feed-in price and fee, times its seconds within the interval."""
    period = _period_at(ctx, organisation, at_s)
    while at_s < end_s:
        if at_s >= period.end_s:
            period = _period_at(ctx, organisation, at_s)
        slot, passed_s = divmod(at_s - period.slot_start_s, period.slot_s)
        length_s = min(period.slot_s - passed_s, end_s - at_s)
        fee = FREE if period.sharing is None else period.sharing.fee_nano_per_wh
        rows = (period.shortfall_nano_per_wh, period.surplus_nano_per_wh, fee)
        yield [row[slot % len(row)] * length_s for row in rows]
        at_s += length_s


def _period_at(ctx: Context, organisation: str, at_s: int) -> Period:
    state = ctx.within("metering").state
    stop = keys.period(organisation, at_s + 1)
    for back_s in (LONGEST_DAY_S, LONGEST_PERIOD_S):  # most periods are days
        if begun := list(state.scan(keys.period(organisation, max(at_s - back_s, 0)), stop)):
            period = decode(begun[-1][1], Period)
            if at_s < period.end_s and not period.provisional:
                return period
            break
    raise NoTariff(at_s=at_s)


RECENT_S = DAY_S
"""Orders for slots of this past time count too, so that the answer is the same at night."""


class Guests(Record, frozen=True, kw_only=True):
    """The other organisations whose homes have ordered in an organisation's books."""

    organisations: list[Name]


def list_guests(ctx: Context, request: OrganisationId) -> Guests:
    """Show whose homes have orders in an organisation's books, for the last 24 hours or for coming slots."""
    since = api_keys.number(ctx.block_time_s - RECENT_S)
    found: dict[str, None] = {}
    for _, market in ctx.state.range(Market, "market"):
        if organisation_of(market.utility) != request.organisation:
            continue
        # A home's own orders leave an exposure, whose key ends with the home. Batches are in an index.
        start, stop = api_keys.prefix_range("exposure", market.market_id)
        for key, _ in ctx.state.scan(start + since, stop):
            party_id = key.rpartition(api_keys.SEPARATOR)[2]
            found[organisation_of(party_id)] = None
        start, stop = api_keys.prefix_range("batch_index", market.market_id)
        for _, value in ctx.state.scan(start + since, stop):
            found |= dict.fromkeys(decode(value, BatchIndex).positions)
    return Guests(organisations=sorted(name for name in found if name != request.organisation))
