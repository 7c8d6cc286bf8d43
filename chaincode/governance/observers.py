"""Nodes that may follow the ledger as peers: any, or validators and those that the members have listed."""

from collections.abc import Sequence

from chaincode.api import AlreadyExists, Context, InvalidArgument, NotFound, State
from chaincode.governance import keys, seats
from chaincode.governance.errors import NodeIdMissing, TooManyObservers
from chaincode.governance.messages import SetObservers
from chaincode.governance.records import NODE_ID_CHARS, Admission, Observer, ObserverOwners, Observers, Seat

MAX_OBSERVERS = 1_000


def load_observers(state: State) -> Observers:
    """Return how observers are admitted; open to all until a vote says otherwise."""
    return state.find(keys.OBSERVERS, Observers) or Observers()


def observers_are_listed(state: State) -> bool:
    """Tell whether only listed nodes and validators' nodes may observe."""
    return load_observers(state).admission is Admission.LISTED


def may_observe(state: State, node_id: str) -> bool:
    """Tell whether a node may observe."""
    if not observers_are_listed(state):
        return True
    if any(seat.node_id == node_id for seat in seats.seats_and_offered(state)):
        return True
    return _is_node_id(node_id) and state.exists(keys.observer(node_id))


def set_observers(ctx: Context, action: SetObservers) -> None:
    """Set whose nodes may observe, and change the list.

    Raises
    ------
    NoValidators : the ledger records no validators, so it has no peers
    InvalidArgument : a node is named twice
    AlreadyExists, NotFound : a node to add is listed, or one to remove is not
    TooManyObservers : the list would be too long
    NodeIdMissing : a validator's seat has no node id
    """
    # READ
    seats.require_validators(ctx.state)
    listed = load_observers(ctx.state).listed + len(action.add) - len(action.remove)
    # CHECK
    _check_lists(ctx.state, action)
    if listed > MAX_OBSERVERS:
        raise TooManyObservers(listed=listed, limit=MAX_OBSERVERS)
    for seat in seats.seats_and_offered(ctx.state):
        if action.admission is Admission.LISTED and seat.node_id is None:
            raise NodeIdMissing(node=seat.node)
    # WRITE
    for node_id in action.add:
        ctx.state.put(keys.observer(node_id), Observer(node_id=node_id))
    for node_id in action.remove:
        ctx.state.delete(keys.observer(node_id))
    observers = Observers(admission=action.admission, listed=listed)
    ctx.state.put(keys.OBSERVERS, observers)
    ctx.emit("observers_set", observers)


def name_observers(ctx: Context, request: ObserverOwners) -> None:
    """State whose some nodes are, in addition to what the caller's organisation has stated before.

    When a member is removed, a listed node stays only if a remaining member has named a remaining owner.
    This needs no vote, because a member could pass on the blocks anyway.

    Raises
    ------
    TooManyObservers : the organisation would have named too many nodes
    """
    organisation = ctx.caller.organisation
    owners = _stated_owners(ctx.state, organisation) | request.owners
    if len(owners) > MAX_OBSERVERS:
        raise TooManyObservers(listed=len(owners), limit=MAX_OBSERVERS)
    ctx.state.put(keys.observer_owners(organisation), ObserverOwners(owners=owners))


def list_former_validator(ctx: Context, seat: Seat) -> None:
    """List a node whose seat has passed to another member, so that its own member still gets the blocks."""
    before = load_observers(ctx.state)
    if before.admission is not Admission.LISTED or before.listed >= MAX_OBSERVERS or seat.node_id is None:
        return
    if not ctx.state.exists(keys.observer(seat.node_id)):
        set_observers(ctx, SetObservers(admission=Admission.LISTED, add=[seat.node_id]))
    # Without its seat, nothing else would tell a later removal whose the node is.
    owners = _stated_owners(ctx.state, seat.organisation) | {seat.node_id: seat.organisation}
    ctx.state.put(keys.observer_owners(seat.organisation), ObserverOwners(owners=owners))


def read_observer_owners(ctx: Context) -> ObserverOwners:
    """Show whose the nodes are, by the validators' seats and by what the members have stated."""
    return ObserverOwners(owners=_owners_among(ctx, seats.member_organisations(ctx.overlay)))


def ending_with(ctx: Context, organisation: str) -> list[str]:
    """Return the listed nodes that no other member is known to own.

    The list does not say whose a node is, and a member that is voted out may not tell. So a node of unknown
    owner counts as that member's.
    """
    remaining = [name for name in seats.member_organisations(ctx.overlay) if name != organisation]
    staying = _owners_among(ctx, remaining)
    return [each.node_id for _, each in ctx.state.range(Observer, "observer") if each.node_id not in staying]


def remove_observers_of(ctx: Context, organisation: str) -> None:
    """Take the nodes of a member that is being removed off the list, and forget what it has stated."""
    before = load_observers(ctx.state)
    ending = ending_with(ctx, organisation)
    for node_id in ending:
        ctx.state.delete(keys.observer(node_id))
    if ctx.state.exists(keys.observer_owners(organisation)):
        ctx.state.delete(keys.observer_owners(organisation))
    if ending:
        observers = Observers(admission=before.admission, listed=before.listed - len(ending))
        ctx.state.put(keys.OBSERVERS, observers)
        ctx.emit("observers_set", observers)


def _stated_owners(state: State, organisation: str) -> dict[str, str]:
    stated = state.find(keys.observer_owners(organisation), ObserverOwners)
    return {} if stated is None else stated.owners


def _owners_among(ctx: Context, members: Sequence[str]) -> dict[str, str]:
    """Return the nodes that belong to one of these members, by the word of one of them or by a seat."""
    owners: dict[str, str] = {}
    for name in members:
        stated = _stated_owners(ctx.state, name)
        owners |= {node_id: owner for node_id, owner in stated.items() if owner in members}
    for seat in seats.seats_and_offered(ctx.state):
        if seat.node_id is not None and seat.organisation in members:
            owners[seat.node_id] = seat.organisation
    return owners


def _check_lists(state: State, action: SetObservers) -> None:
    named = [*action.add, *action.remove]
    if len(dict.fromkeys(named)) < len(named):
        raise InvalidArgument(reason="add and remove name a node twice")
    for node_id in action.add:
        if state.exists(keys.observer(node_id)):
            raise AlreadyExists(key=f"{seats.GOVERNANCE}:{keys.observer(node_id)}")
    for node_id in action.remove:
        if not state.exists(keys.observer(node_id)):
            raise NotFound(key=f"{seats.GOVERNANCE}:{keys.observer(node_id)}")


def _is_node_id(text: str) -> bool:
    return len(text) == NODE_ID_CHARS and not text.strip("0123456789abcdef")


MOST_OBSERVERS = MAX_OBSERVERS  # installed plug-ins may import this name
