"""Homes: households under pseudonymous ids, with limits that their organisation vouches for, and a meter.

A home is its party: certificates and meters come and go, money and history stay.
"""

from msgspec import UNSET, UnsetType

from chaincode.api import AlreadyExists, Context, InvalidArgument, NotFound, Page
from chaincode.api.records import organisation_of
from chaincode.api.versions import MOVES_REVERSIBLE
from chaincode.registry import keys, origins, removals
from chaincode.registry.clients import acting_client, bind, require_overseer, require_own, unbind
from chaincode.registry.records import (
    Binding,
    Client,
    FormerHome,
    Home,
    HomeId,
    Installation,
    MeasuresSince,
    Meter,
    PageOfHomes,
)

HOME = "home"
"""The role of a home's certificate."""


def load_home(ctx: Context, party_id: str, *, since_s: int | None = None) -> Home:
    """Return a registered home. Any contract may call this with its own context.

    With `since_s` it may have moved out since then, and its limit is the highest that it has had.

    Raises
    ------
    NotFound : no such home
    """
    state = ctx.within("registry").state
    if since_s is not None:
        former = state.find(keys.former_home(party_id), FormerHome)
        if former is not None and former.until_s > since_s:
            return former.home
    return state.get(keys.home(party_id), Home)


def register_home(ctx: Context, request: Home) -> Home:
    """Register a party of the caller's organisation as a home.

    Raises
    ------
    AlreadyExists : it is registered already, or has moved out
    InvalidArgument : the party acts in another role than home
    """
    # READ
    key = keys.home(request.party_id)
    former_key = keys.former_home(request.party_id)
    client = acting_client(ctx, request.party_id)
    # CHECK
    require_own(ctx, organisation_of(request.party_id))
    for taken in (key, former_key):
        if ctx.state.exists(taken):
            raise AlreadyExists(key=f"registry:{taken}")
    if client is not None and client.role != HOME:
        raise InvalidArgument(
            reason=f"party_id acts as {client.role}, a home's certificate has the role {HOME}"
        )
    # WRITE
    ctx.state.put(key, request)
    ctx.emit("home_registered", request)
    return request


def change_home(ctx: Context, request: Home) -> Home:
    """Change a home's grid connection limit. Trades that it has already agreed remain valid.

    Raises
    ------
    NotFound : no such home
    """
    # READ
    key = keys.home(request.party_id)
    before = ctx.state.get(key, Home)
    # CHECK
    require_own(ctx, organisation_of(request.party_id))
    # WRITE
    _remember(ctx, before, request)
    ctx.state.put(key, request)
    ctx.emit("home_changed", request)
    return request


def _remember(ctx: Context, *homes: Home, client_id: str | UnsetType = UNSET) -> None:
    """Store a home's state until now as a `FormerHome`, with the highest limit that it has ever had."""
    key = keys.former_home(homes[0].party_id)
    former = ctx.state.find(key, FormerHome)
    known = homes if former is None else (former.home, *homes)
    largest = max(known, key=lambda each: each.limit_wh)
    ctx.state.put(key, FormerHome(home=largest, until_s=ctx.block_time_s, client_id=client_id))


def read_home(ctx: Context, request: HomeId) -> Home:
    """Show a home to itself, to its organisation's registrar and settlement agent, or to an auditor.

    Raises
    ------
    NotFound : no such home
    """
    if request.party_id != ctx.caller.party_id:
        require_overseer(ctx, organisation_of(request.party_id), "settlement-agent")
    return ctx.state.get(keys.home(request.party_id), Home)


def read_former_home(ctx: Context, request: HomeId) -> FormerHome:
    """Show a home that has moved out or been changed, with the time. Access is the same as for `read_home`.

    Raises
    ------
    NotFound : no such home has moved out or been changed
    """
    if request.party_id != ctx.caller.party_id:
        require_overseer(ctx, organisation_of(request.party_id), "settlement-agent")
    return ctx.state.get(keys.former_home(request.party_id), FormerHome)


def list_homes(ctx: Context, request: PageOfHomes) -> Page[Home]:
    """Show an organisation's homes, page by page, to its registrar or to an auditor."""
    require_overseer(ctx, request.organisation)
    return ctx.state.page(Home, "home", request.organisation, limit=request.limit, bookmark=request.bookmark)


NO_CERTIFICATE = "0" * 64
"""A placeholder certificate ID. A party bound to it is refused with every certificate, even a new one."""


def install_meter(ctx: Context, request: Installation) -> None:
    """Assign a meter to a home from now on; the previous meter is free again.

    Raises
    ------
    NotFound : no such home or meter
    AlreadyExists : it measures this home already
    InvalidArgument : the meter is another organisation's, or measures another home
    """
    # READ
    organisation = organisation_of(request.party_id)
    home = ctx.state.exists(keys.home(request.party_id))
    meter = ctx.state.get(keys.meter(request.lfdi), Meter)
    before = ctx.state.find(keys.home_meter(request.party_id), Installation)
    elsewhere = ctx.state.find(keys.installed(request.lfdi), Installation)
    # CHECK
    require_own(ctx, organisation)
    if not home:
        raise NotFound(key=f"registry:{keys.home(request.party_id)}")
    if before == request:
        raise AlreadyExists(key=f"registry:{keys.home_meter(request.party_id)}")
    if meter.organisation != organisation:
        raise InvalidArgument(reason="lfdi is a meter of another organisation")
    if elsewhere is not None:
        raise InvalidArgument(reason="lfdi measures another home: install another meter there first")
    # WRITE
    if before is not None:
        ctx.state.delete(keys.installed(before.lfdi))
    ctx.state.put(keys.home_meter(request.party_id), request)
    ctx.state.put(keys.installed(request.lfdi), request)
    ctx.state.put(keys.measures_since(request.party_id), MeasuresSince(since_s=ctx.block_time_s))
    ctx.emit("meter_installed", request)


def load_home_meter(ctx: Context, party_id: str, *, since_s: int) -> Meter:
    """Return the home's meter, which must have been installed by `since_s`. Any contract may call this.

    Raises
    ------
    NotFound : the home has no meter
    InvalidArgument : its meter was installed later, or the meter's manufacturer was voted out
    """
    state = ctx.within("registry").state
    installation = state.get(keys.home_meter(party_id), Installation)
    if state.get(keys.measures_since(party_id), MeasuresSince).since_s > since_s:
        raise InvalidArgument(reason=f"the meter of {party_id} was installed after the period had begun")
    meter = state.get(keys.meter(installation.lfdi), Meter)
    if removals.is_distrusted(state, meter):
        raise InvalidArgument(reason=f"the manufacturer of the meter of {party_id} was voted out")
    return meter


def move_out(ctx: Context, request: HomeId) -> None:
    """Close a home: its certificate is refused, and its meter is free for the next household.

    Its account and history stay; the next household is a new party. Periods that have begun are still metered
    and billed.

    Raises
    ------
    NotFound : no such home
    """
    # READ
    home = ctx.state.get(keys.home(request.party_id), Home)
    installation = ctx.state.find(keys.home_meter(request.party_id), Installation)
    bound = ctx.state.find(keys.party(request.party_id), Binding)
    # CHECK
    require_own(ctx, organisation_of(request.party_id))
    origins.require_manageable(ctx, request.party_id)
    # WRITE
    if origins.is_limited(ctx):  # the home may never have acted
        origins.set_delegated(ctx.state, request.party_id, is_delegated=True)
    ctx.state.delete(keys.home(request.party_id))
    client_id = NO_CERTIFICATE if bound is None else bound.client_id
    _remember(ctx, home, client_id=client_id if ctx.rules_version >= MOVES_REVERSIBLE else UNSET)
    if installation is not None:
        ctx.state.delete(keys.home_meter(request.party_id))
        ctx.state.delete(keys.installed(installation.lfdi))
    unbind(ctx, request.party_id)
    ctx.state.put(keys.party(request.party_id), Binding(party_id=request.party_id, client_id=NO_CERTIFICATE))
    ctx.emit("home_closed", request)


def move_back(ctx: Context, request: Home) -> Home:
    """Undo a move-out: register the home again, with the certificate that it had before.

    A certificate that was revoked meanwhile stays refused. Its meter has to be installed again.

    Raises
    ------
    AlreadyExists : it is registered
    NotFound : it never was
    InvalidArgument : it has moved out under rules 1, or was bound to a certificate since
    """
    # READ
    key = keys.home(request.party_id)
    party_key = keys.party(request.party_id)
    bound = ctx.state.find(party_key, Binding)
    # CHECK
    require_own(ctx, organisation_of(request.party_id))
    if ctx.state.exists(key):
        raise AlreadyExists(key=f"registry:{key}")
    origins.require_manageable(ctx, request.party_id)
    former = ctx.state.get(keys.former_home(request.party_id), FormerHome)
    if not former.client_id or bound is None or bound.client_id != NO_CERTIFICATE:
        raise InvalidArgument(
            reason="the home has moved out under rules 1, or was bound to a certificate since"
        )
    # WRITE
    ctx.state.put(key, request)
    if former.client_id == NO_CERTIFICATE:
        ctx.state.delete(party_key)
    elif not ctx.state.exists(keys.revocation(ctx.caller.organisation, former.client_id)):
        _bind_again(ctx, Binding(party_id=request.party_id, client_id=former.client_id))
    ctx.emit("home_returned", request)
    return request


def _bind_again(ctx: Context, binding: Binding) -> None:
    """Bind a party to its former certificate, unless that turned out to belong to another party."""
    client = ctx.state.find(keys.client(binding.client_id), Client)
    if client is None or client.party_id == binding.party_id:
        bind(ctx, binding)


def read_home_meter(ctx: Context, request: HomeId) -> Installation:
    """Show which meter measures a home, to itself, to its registrar or to an auditor.

    Raises
    ------
    NotFound : the home has no meter
    """
    if request.party_id != ctx.caller.party_id:
        require_overseer(ctx, organisation_of(request.party_id))
    return ctx.state.get(keys.home_meter(request.party_id), Installation)
