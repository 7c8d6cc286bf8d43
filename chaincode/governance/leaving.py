"""How a member leaves: it names its last day, the members remove it, and they book what is paid to it.

A member that is gone or unwilling skips the first step. `admission.remove_organisation` is the second.
"""

from chaincode.accounts import former_members
from chaincode.accounts.former_members import FinalStatement
from chaincode.accounts.records import Debt
from chaincode.api import Context, InvalidArgument, NotFound, Record
from chaincode.api.records import Name
from chaincode.governance import observers, seats
from chaincode.governance.messages import AnyAction, BookPayment
from chaincode.governance.records import NodeId, Seat, Vote
from chaincode.registry import keys as registry_keys
from chaincode.registry.organisations import REGISTRY, is_former_member, is_member
from chaincode.registry.records import LastDay, OrganisationId


class Departure(Record, frozen=True, kw_only=True):
    """How far an organisation's leaving has come, and what it has left in `governance` and `accounts`.

    Fields
    ------
    last_day : the last day that it delivers, counted from 1970; None unless it has named one
    debts : what it owes and is owed now; each amount is positive
    final : the debts at its removal; None for a member, and after a removal under rules 9 or earlier
    seats : its validators, and the seats that are offered to it
    observers : the listed nodes that no other member is known to own; they end with its membership
    """

    organisation: Name
    is_member: bool
    last_day: int | None
    debts: list[Debt]
    final: FinalStatement | None
    seats: list[Seat]
    observers: list[NodeId]


def name_last_day(ctx: Context, request: LastDay) -> None:
    """Announce the last day that the caller's organisation delivers, or without a day that it stays.

    The organisation then opens no later billing period. It can still bill, correct and book.
    """
    state = ctx.within(REGISTRY).state
    key = registry_keys.last_day(ctx.caller.organisation)
    if request.day is not None:
        state.put(key, request)
    elif state.exists(key):
        state.delete(key)


def read_departure(ctx: Context, request: OrganisationId) -> Departure:
    """Show a member's or former member's last day, debts, validators and observers.

    Raises
    ------
    NotFound : the organisation has never been a member
    """
    name = request.organisation
    if not is_member(ctx, name) and not is_former_member(ctx, name):
        raise NotFound(key=f"{REGISTRY}:{registry_keys.organisation(name)}")
    announced = ctx.within(REGISTRY).state.find(registry_keys.last_day(name), LastDay)
    return Departure(
        organisation=name,
        is_member=is_member(ctx, name),
        last_day=None if announced is None else announced.day,
        debts=former_members.debts_of(ctx, name),
        final=former_members.find_final_statement(ctx, name),
        seats=[seat for seat in seats.seats_and_offered(ctx.state) if seat.organisation == name],
        observers=observers.ending_with(ctx, name),
    )


def book_payment(ctx: Context, action: BookPayment) -> None:
    """Book a payment to a former member, which can no longer book it itself.

    Raises
    ------
    InvalidArgument : the creditor is no former member
    LessOwed : the debtor owes it less
    """
    if not is_former_member(ctx, action.creditor):
        raise InvalidArgument(reason=f"{action.creditor} is no former member; a member books its payments")
    former_members.book_payment(ctx, action.debtor, action.creditor, action.amount_nano)


def lacks_witness(action: AnyAction, votes: list[Vote]) -> bool:
    """Tell whether only the debtor has voted to book its own payment, however many votes it has."""
    if not isinstance(action, BookPayment):
        return False
    return all(vote.organisation == action.debtor for vote in votes if vote.approve)
