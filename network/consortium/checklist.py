"""The checklist of a member that leaves: what is settled, and what its removal would leave open.

Commands, the console and the warnings for voters all show these sentences.
"""

from datetime import UTC, date, datetime, timedelta
from decimal import Decimal
from typing import Final, Literal

import msgspec

from chaincode.api.versions import MEMBERS_LEAVE_IN_ORDER
from chaincode.auction.guests import Guests
from chaincode.escrow.hold_nodes import TermStatus
from chaincode.escrow.purses import MemberPurses
from chaincode.governance.leaving import Departure
from chaincode.governance.messages import Validators
from chaincode.governance.records import Seat
from chaincode.governance.seats import majority
from chaincode.metering.joint_records import PageOfCharters, SignedCharter
from chaincode.registry.records import OrganisationId
from network.client import Client, Refused, list_all
from network.consortium.errors import LeavingRefused
from wattloom import DAY_S
from wattloom.messages import Message, Text, figure, joined

EPOCH: Final = date(1970, 1, 1)
CENT_NANO: Final = 10**7

Subject = Literal["last day", "debts", "purses", "held trades", "charters", "guests", "seats", "nodes"]


class Item(msgspec.Struct, frozen=True, kw_only=True):
    """One line of the checklist; `is_open` if somebody still has to act or to wait."""

    subject: Subject
    is_open: bool
    message: Message


class Checklist(msgspec.Struct, frozen=True, kw_only=True):
    """What a member or former member has left on the ledger."""

    departure: Departure
    items: list[Item]

    @property
    def open_items(self) -> list[Item]:
        """The lines that are not settled."""
        return [item for item in self.items if item.is_open]


def read_departure(client: Client, organisation: str) -> Departure:
    """Return how far a member's leaving has come. May raise `LeavingRefused` or `ClientError`."""
    try:
        return client.evaluate(
            "governance:read_departure", OrganisationId(organisation=organisation), Departure
        )
    except Refused as refusal:
        if refusal.code in ("NOT_FOUND", "INVALID_ARGUMENT"):
            raise LeavingRefused("%(name)s has never been a member", name=organisation[:64]) from None
        if refusal.code == "UNKNOWN_FUNCTION":
            raise LeavingRefused(
                "the checklist needs rules %(rules)s, under which a member's observers end with it and "
                "payments to it can be booked; vote for these rules first",
                rules=MEMBERS_LEAVE_IN_ORDER,
            ) from None
        raise


def read_checklist(client: Client, organisation: str) -> Checklist:
    """Return a member's checklist. May raise `LeavingRefused` or `ClientError`."""
    departure = read_departure(client, organisation)
    now_s = client.describe().block_time_s
    items = [*_debts(departure), _held_trades(client, departure)]
    if departure.is_member:
        items = [
            _last_day(departure, now_s),
            *items,
            _purses(client, organisation),
            _charters(client, organisation, now_s),
            _guests(client, organisation),
            _seats(client, organisation),
            _nodes(departure),
        ]
    return Checklist(departure=departure, items=items)


def last_day_of(departure: Departure) -> date | None:
    """Return the last day that a member has named, if it has named one."""
    return None if departure.last_day is None else EPOCH + timedelta(days=departure.last_day)


def money(amount_nano: int) -> Text:
    """Return an amount in the ledger's currency, rounded down to a cent as in the members' statements."""
    return figure(Decimal(amount_nano // CENT_NANO) / 100, ",.2f")


def _day(time_s: int) -> date:
    return datetime.fromtimestamp(time_s, UTC).date()


def _last_day(departure: Departure, now_s: int) -> Item:
    last_day = last_day_of(departure)
    if last_day is None:
        message = Message("it has named no last day, so its open days would never be billed")
        return Item(subject="last day", is_open=True, message=message)
    # In any time zone, the morning after the last day has passed two days later.
    is_ahead = _day(now_s - DAY_S) <= last_day
    if is_ahead:
        message = Message("its last day is %(day)s, and it bills that day on the next morning", day=last_day)
    else:
        message = Message("its last day was %(day)s; it can correct bills until it is removed", day=last_day)
    return Item(subject="last day", is_open=is_ahead, message=message)


def _debts(departure: Departure) -> list[Item]:
    """Return a line for each debt. Less than a cent cannot be paid by bank, and so is not listed."""
    items = []
    for debt in departure.debts:
        if debt.amount_nano < CENT_NANO:
            continue
        owes = Message(
            "%(debtor)s owes %(creditor)s %(amount)s",
            debtor=debt.debtor,
            creditor=debt.creditor,
            amount=money(debt.amount_nano),
        )
        if debt.creditor != departure.organisation:
            message = Message("%(owes)s; %(creditor)s books the payment", owes=owes, creditor=debt.creditor)
        elif departure.is_member:
            message = Message("%(owes)s; after a removal, only a vote can book the payment", owes=owes)
        else:
            message = Message("%(owes)s; the members book the payment by a vote", owes=owes)
        items.append(Item(subject="debts", is_open=True, message=message))
    return items or [
        Item(subject="debts", is_open=False, message=Message("it owes nothing, and is owed nothing"))
    ]


def _purses(client: Client, organisation: str) -> Item:
    asked = OrganisationId(organisation=organisation)
    total_nano = client.evaluate("escrow:read_member_purses", asked, MemberPurses).total_nano
    if not total_nano:
        return Item(subject="purses", is_open=False, message=Message("its homes have no money in purses"))
    message = Message(
        "its homes have %(amount)s in purses, which they should move to their accounts",
        amount=money(total_nano),
    )
    return Item(subject="purses", is_open=True, message=message)


def _held_trades(client: Client, departure: Departure) -> Item:
    """Say what a removal means for the running terms. The ledger does not know single holds."""
    name = departure.organisation
    running = client.evaluate("escrow:read_term_status", None, TermStatus).running
    terms = [term for term in running if name in (node.organisation for node in term.nodes)]
    if not terms:
        return Item(
            subject="held trades", is_open=False, message=Message("no running term has its hold node")
        )
    without_quorum = [term for term in terms if len(term.nodes) - 1 < term.quorum]
    if without_quorum:
        message = Message(
            "held trades stay payable, but without its hold node the other homes' present purses can be "
            "emptied only after %(day)s; new purses work within an hour",
            day=_day(without_quorum[-1].ends_at_s),
        )
    else:
        message = Message(
            "held trades stay payable until %(day)s at the latest, and may still change its debts",
            day=_day(terms[-1].ends_at_s),
        )
    return Item(subject="held trades", is_open=bool(without_quorum), message=message)


def _charters(client: Client, organisation: str, now_s: int) -> Item:
    partners: set[str] = set()
    for each in list_all(client, "metering:list_charters", PageOfCharters(), SignedCharter):
        staying = {name for name in each.signed if each.includes(name, now_s)}
        if each.is_founded and organisation in staying:
            partners |= staying - {organisation}
    if not partners:
        return Item(subject="charters", is_open=False, message=Message("it is in no joint community"))
    message = Message(
        "it has a charter with %(partners)s, which it should leave first", partners=joined(sorted(partners))
    )
    return Item(subject="charters", is_open=True, message=message)


def _guests(client: Client, organisation: str) -> Item:
    guests = client.evaluate("auction:list_guests", OrganisationId(organisation=organisation), Guests)
    if not guests.organisations:
        message = Message("no other member's homes order in its order books")
        return Item(subject="guests", is_open=False, message=message)
    message = Message(
        "homes of %(guests)s order in its order books, and their markets need other books",
        guests=joined(guests.organisations),
    )
    return Item(subject="guests", is_open=True, message=message)


def active_seats(validators: Validators, organisation: str) -> tuple[list[Seat], list[Seat]]:
    """Return an organisation's active validators, and those of all others."""
    active = [seat for seat in validators.seats if seat.power]
    own = [seat for seat in active if seat.organisation == organisation]
    return own, [seat for seat in active if seat not in own]


def replacement_needed(validators: Validators, organisation: str) -> Message | None:
    """Say why a member's validators cannot go yet; None if enough others remain."""
    own, others = active_seats(validators, organisation)
    if not own or len(others) >= validators.least_active:
        return None
    return Message(
        "only %(count)s validators would remain, and the ledger needs %(least)s; first admit a replacement, "
        "and give it the seat of %(node)s",
        count=len(others),
        least=validators.least_active,
        node=own[0].node,
    )


def _seats(client: Client, organisation: str) -> Item:
    validators = client.evaluate("governance:read_validators", None, Validators)
    own, others = active_seats(validators, organisation)
    if replacement := replacement_needed(validators, organisation):
        return Item(subject="seats", is_open=True, message=replacement)
    # Without validators, as on a solo ledger, each member has one vote.
    all_votes = len(own) + len(others) or len(validators.electors)
    own_votes = len(own) if validators.seats else int(organisation in validators.electors)
    if all_votes - own_votes < majority(all_votes):
        message = Message(
            "it has %(own)s of %(all)s votes, so it can be removed only if it agrees",
            own=own_votes,
            all=all_votes,
        )
        return Item(subject="seats", is_open=True, message=message)
    return Item(subject="seats", is_open=False, message=Message("the others can remove it without its help"))


def _nodes(departure: Departure) -> Item:
    if not departure.observers:
        return Item(subject="nodes", is_open=False, message=Message("no listed observer ends with it"))
    message = Message(
        "these observers end with it, because no other member is known to run them: %(nodes)s",
        nodes=joined(departure.observers),
    )
    return Item(subject="nodes", is_open=False, message=message)
