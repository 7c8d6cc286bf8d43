"""Markets: a utility opens one, and connects homes to its zones."""

from chaincode.accounts import transfers
from chaincode.api import AlreadyExists, Context, Forbidden, InvalidArgument
from chaincode.api.versions import MARKET_NAMES_RESERVED
from chaincode.auction import keys
from chaincode.auction.errors import NotConnected
from chaincode.auction.messages import Connect, Connected, OpenMarket
from chaincode.auction.records import Connection, Market
from chaincode.governance.rules import market_rules
from chaincode.registry.homes import load_home
from chaincode.registry.organisations import list_members


def load_market(ctx: Context, market_id: str) -> Market:
    """Return a market; raise `NotFound`."""
    return ctx.state.get(keys.market(market_id), Market)


def load_connection(ctx: Context, market: Market, party_id: str) -> Connection:
    """Return a home's connection; raise `NotConnected` if the market has zones and the home is in none."""
    found = ctx.state.find(keys.connection(market.market_id, party_id), Connection)
    if found is None and market.zones:
        raise NotConnected(party_id=party_id)
    return found or Connection()


def require_home(ctx: Context, market: Market) -> None:
    """Raise `NotFound` unless the caller is a registered home, `Forbidden` if it is the market's utility.

    A utility that is also registered as a home would pay itself.
    """
    if ctx.caller.party_id == market.utility:
        raise Forbidden(needed="a home other than the market's utility")
    load_home(ctx, ctx.caller.party_id)


def open_market(ctx: Context, request: OpenMarket) -> Market:
    """Open a market with the caller as its utility.

    Raises
    ------
    AlreadyExists : the id is taken
    Forbidden : the id is the name of another organisation (from rules 3 on)
    InvalidArgument : gate_closure_s is below the members' minimum, offset_s is not below slot_s, or a zone
        is named twice
    NotFound : the caller has no account
    """
    # READ
    key = keys.market(request.market_id)
    rules = market_rules(ctx)
    names = [zone.name for zone in request.zones]
    # CHECK
    if ctx.state.exists(key):
        raise AlreadyExists(key=f"auction:{key}")
    is_own = request.market_id == ctx.caller.organisation
    if ctx.rules_version >= MARKET_NAMES_RESERVED and not is_own and request.market_id in list_members(ctx):
        raise Forbidden(needed=f"a utility of {request.market_id}")
    if request.gate_closure_s < rules.gate_closure_s:
        raise InvalidArgument(reason=f"gate_closure_s must be at least {rules.gate_closure_s}")
    if request.offset_s >= request.slot_s:
        raise InvalidArgument(reason=f"offset_s must be below slot_s, {request.slot_s}")
    if len(set(names)) < len(names):
        raise InvalidArgument(reason="zones must have different names")
    transfers.free_nano(ctx, ctx.caller.party_id)
    # WRITE
    market = Market(
        market_id=request.market_id,
        utility=ctx.caller.party_id,
        slot_s=request.slot_s,
        offset_s=request.offset_s,
        gate_closure_s=request.gate_closure_s,
        pricing=request.pricing,
        zones=request.zones,
        sealing=request.sealing,
    )
    ctx.state.put(key, market)
    ctx.emit("market_opened", market)
    return market


def connect(ctx: Context, request: Connect) -> Connection:
    """Set a home's zone in a market, and whether its energy is green. This applies to later orders.

    Raises
    ------
    NotFound : no such market, or no such home
    Forbidden : the caller is not the market's utility
    InvalidArgument : the market has no such zone, or needs one
    """
    # READ
    market = load_market(ctx, request.market_id)
    # CHECK
    require_utility(ctx, market)
    load_home(ctx, request.party_id)
    _check_zone(market, request.zone)
    # WRITE
    placed = Connection(zone=request.zone or "", green=request.green)
    ctx.state.put(keys.connection(request.market_id, request.party_id), placed)
    ctx.emit("connected", Connected(market_id=request.market_id, party_id=request.party_id))
    return placed


def require_utility(ctx: Context, market: Market) -> None:
    """Raise `Forbidden` unless the caller is the market's utility."""
    if ctx.caller.party_id != market.utility:
        raise Forbidden(needed="the utility of the market")


def _check_zone(market: Market, zone: str | None) -> None:
    known = zone is None if not market.zones else any(each.name == zone for each in market.zones)
    if not known:
        raise InvalidArgument(reason=f"the market has no zone {zone}")
