"""Registration of hold nodes, the terms in which they serve, and the Merkle roots of their commitments."""

from chaincode.api import Context, Forbidden, Record, State
from chaincode.api.records import Name
from chaincode.api.versions import TERMS_FOLLOW_MEMBERS
from chaincode.escrow import keys
from chaincode.escrow.errors import TermOver, TermTooEarly, TooFewHoldNodes
from chaincode.escrow.records import (
    MAX_NODES,
    HoldNode,
    HoldRoot,
    HoldRootAt,
    Newest,
    OrganisationRef,
    Term,
    TermRef,
)
from chaincode.registry import keys as registry_keys
from chaincode.registry.clients import require_own
from chaincode.registry.organisations import REGISTRY, list_members
from wattloom import DAY_S

TERM_S = 30 * DAY_S
KEEP_S = 365 * DAY_S
"""How long after its end a term's purses can still be opened. The term's records are then deleted."""


class RegisteredNodes(Record, frozen=True, kw_only=True):
    """The hold nodes that are registered for the next term.

    Fields
    ------
    missing : the members that have no node
    of_markets : the members whose node their market has registered, and may replace
    """

    nodes: list[HoldNode]
    missing: list[Name]
    of_markets: list[Name]


class TermStatus(Record, frozen=True, kw_only=True):
    """Which terms matter now.

    Fields
    ------
    running : the terms that still take commitments, oldest first
    is_next_due : whether the next term may be opened, because of the time or of a change of members
    """

    running: list[Term]
    is_next_due: bool


def register_hold_node(ctx: Context, request: HoldNode) -> None:
    """Register the hold node of the caller's organisation, from the next term on.

    Raises
    ------
    Forbidden : it is another organisation's
    """
    require_own(ctx, request.organisation)
    ctx.state.put(keys.hold_node(request.organisation), request)
    ctx.emit("hold_node_registered", request)


def register_market_node(ctx: Context, request: HoldNode) -> None:
    """Register the hold node that the caller's market runs, from the next term on.

    Raises
    ------
    Forbidden : it is another organisation's, or the administrator has registered another node
    """
    # READ
    registered = ctx.state.find(keys.hold_node(request.organisation), HoldNode)
    own = ctx.state.find(keys.market_node(request.organisation), HoldNode)
    # CHECK
    require_own(ctx, request.organisation)
    if registered not in (None, own):  # a key that is stolen from a market must not displace that node
        raise Forbidden(needed="the role consortium-admin to replace the administrator's hold node")
    # WRITE
    ctx.state.put(keys.market_node(request.organisation), request)
    register_hold_node(ctx, request)


def read_hold_nodes(ctx: Context) -> RegisteredNodes:
    """Show the hold nodes that are registered for the next term, and the members that have none."""
    found = {name: ctx.state.find(keys.hold_node(name), HoldNode) for name in list_members(ctx)}
    nodes = [node for node in found.values() if node is not None]
    own = [node for node in nodes if node == ctx.state.find(keys.market_node(node.organisation), HoldNode)]
    return RegisteredNodes(
        nodes=nodes,
        missing=[name for name, node in found.items() if node is None],
        of_markets=[node.organisation for node in own],
    )


def open_term(ctx: Context) -> Term:
    """Open the next term with all registered hold nodes. Any member may call this.

    Raises
    ------
    TermTooEarly : the newest term has more than half its time before it; from rules 10 on, only if no
        member with a hold node has been admitted or removed since it began
    TooFewHoldNodes : not more than two thirds of the organisations have one
    """
    # READ
    members = list_members(ctx)
    nodes = _next_nodes(ctx)
    last = newest_term(ctx.state)
    # CHECK
    if last is not None and not _is_next_due(ctx, last):
        raise TermTooEarly(term=last.number, after_s=last.ends_at_s - TERM_S // 2)
    if 3 * len(nodes) <= 2 * min(len(members), MAX_NODES):
        raise TooFewHoldNodes(nodes=len(nodes), organisations=len(members))
    # WRITE
    term = Term(
        number=1 if last is None else last.number + 1,
        starts_at_s=ctx.block_time_s,
        ends_at_s=ctx.block_time_s + TERM_S,
        nodes=nodes,
    )
    ctx.state.put(keys.term(term.number), term)
    ctx.state.put(keys.NEWEST, Newest(number=term.number))
    ctx.schedule(term.ends_at_s + KEEP_S, "forget_term", TermRef(number=term.number))
    ctx.emit("term_opened", term)
    return term


def _next_nodes(ctx: Context) -> list[HoldNode]:
    registered = (ctx.state.find(keys.hold_node(name), HoldNode) for name in list_members(ctx))
    return [node for node in registered if node is not None][:MAX_NODES]


def newest_term(state: State) -> Term | None:
    """Return the term that was opened last; None before the first."""
    newest = state.find(keys.NEWEST, Newest)
    return None if newest is None else state.get(keys.term(newest.number), Term)


def _is_next_due(ctx: Context, last: Term) -> bool:
    """Tell whether half of the newest term is over, or its nodes are no longer those of the members."""
    if ctx.block_time_s > last.ends_at_s - TERM_S // 2:
        return True
    if ctx.rules_version < TERMS_FOLLOW_MEMBERS:
        return False
    serving = [node.organisation for node in last.nodes]
    members = list_members(ctx)
    if any(name not in members for name in serving):
        return True
    # A term costs the homes new purses. So a node that is only late, or has a new key, opens none. A newcomer
    # opens just one, because its node then serves in all later terms.
    registry = ctx.within(REGISTRY).state
    waiting = [node.organisation for node in _next_nodes(ctx) if node.organisation not in serving]
    return any(registry.exists(registry_keys.admission(name)) for name in waiting)


def running_terms(ctx: Context) -> list[Term]:
    """Return the terms that still take commitments, oldest first."""
    found = []
    term = newest_term(ctx.state)
    while term is not None and ctx.block_time_s <= term.ends_at_s:
        found.append(term)
        term = ctx.state.find(keys.term(term.number - 1), Term)
    return found[::-1]


def read_term_status(ctx: Context) -> TermStatus:
    """Show the terms that still take commitments, and whether the next one may be opened."""
    last = newest_term(ctx.state)
    return TermStatus(running=running_terms(ctx), is_next_due=last is not None and _is_next_due(ctx, last))


def record_holds(ctx: Context, request: HoldRoot) -> None:
    """Record the Merkle root of a hold node's commitments, so that a payee can prove one.

    Raises
    ------
    NotFound : the organisation has no hold node
    """
    organisation = ctx.caller.organisation
    ctx.state.get(keys.hold_node(organisation), HoldNode)
    recorded = HoldRootAt(organisation=organisation, hold_root=request, recorded_at_s=ctx.block_time_s)
    ctx.state.put(keys.hold_root(organisation), recorded)
    ctx.emit("holds_recorded", recorded)


def read_hold_root(ctx: Context, request: OrganisationRef) -> HoldRootAt:
    """Show the root that an organisation's hold node recorded last.

    Raises
    ------
    NotFound : it has recorded none
    """
    return ctx.state.get(keys.hold_root(request.organisation), HoldRootAt)


def read_term(ctx: Context, request: TermRef) -> Term:
    """Show a term and its hold nodes, or the newest term if no number is given.

    Raises
    ------
    NotFound : no such term
    """
    number = request.number or ctx.state.get(keys.NEWEST, Newest).number
    return load_term(ctx, number)


def load_term(ctx: Context, number: int) -> Term:
    """Return a term; raise `NotFound`."""
    return ctx.state.get(keys.term(number), Term)


def require_running(ctx: Context, number: int) -> Term:
    """Return a term that still takes commitments; raise `NotFound` or `TermOver`."""
    term = load_term(ctx, number)
    if ctx.block_time_s > term.ends_at_s:
        raise TermOver(term=number, ends_at_s=term.ends_at_s, block_time_s=ctx.block_time_s)
    return term
