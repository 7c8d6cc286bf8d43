"""Nodes that may follow the ledger as peers: any, or validators and those that the members have listed."""

from chaincode.api import AlreadyExists, Context, InvalidArgument, NotFound, State
from chaincode.governance import keys, seats
from chaincode.governance.errors import NodeIdMissing, TooManyObservers
from chaincode.governance.messages import SetObservers
from chaincode.governance.records import NODE_ID_CHARS, Admission, Observer, Observers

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
