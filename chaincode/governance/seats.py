"""Validators' seats, and the organisations that vote: one vote for each active seat.

All changes of seats go through this module.
"""

from collections import Counter
from collections.abc import Mapping, Sequence

from chaincode.api import Context, State
from chaincode.api.keys import prefix_range
from chaincode.api.state import Overlay, Reader
from chaincode.governance import keys
from chaincode.governance.errors import NeedsVote, NotAnElector, NoValidators
from chaincode.governance.records import KeyOwner, Seat, SeatOffer, SeatStatus, Turnover, Vote, address_of

GOVERNANCE = "governance"

MAX_SEATS = 100
"""Maximum number of validator seats on a ledger, including suspended ones."""


def governance_of(reader: Reader) -> State:
    """Return a read-only view of the `governance` contract's state."""
    return State(Overlay(reader), GOVERNANCE, read_only=True)


def all_seats(state: State) -> list[Seat]:
    """Return all validator seats, sorted by node name."""
    return [seat for _, seat in state.range(Seat, "seat")]


def all_offers(state: State) -> list[SeatOffer]:
    """Return all open offers of validator seats, sorted by node name."""
    return [offer for _, offer in state.range(SeatOffer, "offer")]


def seats_and_offered(state: State) -> list[Seat]:
    """Return all validator seats, including those that are offered but not yet taken."""
    return [*all_seats(state), *(offer.seat for offer in all_offers(state))]


def active_seats(state: State) -> list[Seat]:
    """Return the active validator seats, sorted by node name."""
    return [seat for seat in all_seats(state) if seat.status is SeatStatus.ACTIVE]


def save_seat(ctx: Context, seat: Seat) -> None:
    """Write a seat, new or changed."""
    _note_turnover(ctx)
    put_seat(ctx.state, seat)


def delete_seat(ctx: Context, seat: Seat) -> None:
    """Remove a seat; the owner of its key stays recorded."""
    _note_turnover(ctx)
    ctx.state.delete(keys.seat(seat.node))


def _note_turnover(ctx: Context) -> None:
    """Before a block's first seat change, store the number of active seats, which sign the next block."""
    last = ctx.state.find(keys.TURNOVER, Turnover)
    if last is None or last.height != ctx.block.height:
        active = len(active_seats(ctx.state))
        ctx.state.put(keys.TURNOVER, Turnover(height=ctx.block.height, active=active))


def put_seat(state: State, seat: Seat) -> None:
    """Write a seat, and the owner of its key."""
    owner = KeyOwner(organisation=seat.organisation, node=seat.node)
    state.put(keys.seat(seat.node), seat)
    state.put(keys.owner(address_of(seat.public_key)), owner)


def require_validators(state: State) -> list[Seat]:
    """Return every seat; raise `NoValidators` where there is none."""
    seated = all_seats(state)
    if not seated:
        raise NoValidators()
    return seated


REGISTRY = "registry"


def electorate(reader: Reader) -> dict[str, int]:
    """Return the votes of each organisation, by its name: one for each of its active seats.

    So votes need the same majority as blocks, and whoever keeps the ledger going can pass a proposal. Without
    seats every member has one vote, from its first proposal or vote on.
    """
    governance = governance_of(reader)
    if seated := sorted(seat.organisation for seat in active_seats(governance)):
        return dict(Counter(seated))
    members = member_organisations(reader)
    return {name: 1 for name in members if not governance.exists(keys.newcomer(name))}


def member_organisations(reader: Reader) -> list[str]:
    """Return the consortium's organisations, sorted."""
    start, stop = prefix_range("organisation")
    return [key.rpartition("/")[2] for key, _ in reader.scan(REGISTRY, start, stop)]


def require_elector(ctx: Context) -> dict[str, int]:
    """Return the votes of all voters, including the caller's organisation; raise `NotAnElector`."""
    electors = electorate(ctx.overlay)
    caller = ctx.caller.organisation
    if ctx.state.exists(keys.newcomer(caller)) and not active_seats(ctx.state):
        return electors | {caller: 1}
    if caller not in electors:
        raise NotAnElector(organisation=caller)
    return electors


def greet_newcomer(ctx: Context) -> None:
    """Count the caller's organisation as a voter from now on, because it has proposed or voted."""
    if ctx.state.exists(keys.newcomer(ctx.caller.organisation)):
        ctx.state.delete(keys.newcomer(ctx.caller.organisation))


def require_sole_elector(ctx: Context) -> None:
    """Raise `NeedsVote` unless the caller's organisation is the only one with a vote."""
    electors = electorate(ctx.overlay)
    if list(electors) != [ctx.caller.organisation]:
        raise NeedsVote(electors=len(electors))


def majority(power: int) -> int:
    """Return the smallest whole number that is more than two thirds of `power`."""
    return 2 * power // 3 + 1


class Tally:
    """The votes that count: those of organisations that are electors now."""

    def __init__(self, electors: Mapping[str, int], votes: Sequence[Vote]) -> None:
        self.all = sum(electors.values())
        self.yes = sum(electors.get(vote.organisation, 0) for vote in votes if vote.approve)
        self.no = sum(electors.get(vote.organisation, 0) for vote in votes if not vote.approve)
        self.needed = majority(self.all)

    @property
    def passes(self) -> bool:
        """More than two thirds of the votes are in favour."""
        return self.yes >= self.needed

    @property
    def cannot_pass(self) -> bool:
        """Whether so many have voted no that the proposal would fail even if all others voted yes."""
        return self.all - self.no < self.needed


MOST_SEATS = MAX_SEATS  # installed plug-ins may import this name
