"""Account movements, derived from ledger events."""

from collections.abc import Iterable, Iterator
from typing import Any, Final, NamedTuple

from chaincode.accounts.records import Amount, Transferred
from chaincode.api.records import is_bearer, organisation_of
from chaincode.escrow.agreements import Agreement
from chaincode.escrow.records import Ordered, Paid, Reclaimed
from chaincode.metering.records import Reconciled
from chaincode.metering.split_records import SplitBill
from chaincode.services.messages import Settled
from chaincode.transactive.messages import WithdrawalsPaid
from market.read_model import database as tables
from market.read_model.records import MovementKind
from market.read_model.rows import Rows, Values, fact
from market.read_model.trades import HomeTrade
from network.client import Event
from wattloom import DAY_S

MADE_BY_MEMBERS: Final = tuple(
    each.value for each in (MovementKind.TRANSFER, MovementKind.PURSES, MovementKind.AGREEMENT)
)
"""The kinds of movement that a member can create in any number, even in another member's account."""

SMALL_NANO: Final = 10_000_000
"""One cent. Smaller movements cost their sender almost nothing, and pages show them as zero or one cent."""

LISTED_IN_A_DAY: Final = 20
"""Maximum number of small movements of the `MADE_BY_MEMBERS` kinds that are listed individually per account
and UTC day.
"""


class Moved(NamedTuple):
    """Money that came into a party's account; a negative amount left it."""

    party_id: str
    amount_nano: int
    kind: MovementKind
    subject: str


def moved_by(event: Event) -> Iterator[Moved]:  # noqa: C901 - a flat table with one case for each event
    """Yield the account movements that are contained in the event itself; most events have none."""
    match event.contract, event.name:
        case "accounts", "minted":
            paid_in = event.read(Amount)
            yield Moved(paid_in.party_id, paid_in.amount_nano, MovementKind.PAID_IN, paid_in.reference)
        case "accounts", "burned":
            paid_out = event.read(Amount)
            yield Moved(paid_out.party_id, -paid_out.amount_nano, MovementKind.PAID_OUT, paid_out.reference)
        case "accounts", "transferred":
            given = event.read(Transferred)
            yield Moved(given.payer, -given.amount_nano, MovementKind.TRANSFER, given.payee)
            yield Moved(given.payee, given.amount_nano, MovementKind.TRANSFER, given.payer)
        case "metering", "reconciled":
            bill = event.read(Reconciled)
            yield Moved(bill.party_id, -bill.moved_nano, MovementKind.BILL, str(bill.slot_start_s))
        case "metering", "split_billed":
            split = event.read(SplitBill)
            yield Moved(split.party_id, -split.moved_nano, MovementKind.BILL, str(split.slot_start_s))
        case "services", "settled":
            served = event.read(Settled)
            subject = f"{served.event.programme_id}/{served.event.start_s}"
            yield Moved(served.event.buyer, -served.event.paid_nano, MovementKind.SERVICES, subject)
            for payment in served.payments:
                yield Moved(payment.party_id, payment.amount_nano, MovementKind.SERVICES, subject)
        case "escrow", "purses_ordered":
            ordered = event.read(Ordered)
            yield Moved(ordered.payer, -ordered.order.total_nano, MovementKind.PURSES, ordered.order_id)
        case "escrow", "order_cancelled":
            ordered = event.read(Ordered)
            yield Moved(ordered.payer, ordered.order.total_nano, MovementKind.PURSES, ordered.order_id)
        case "escrow", "reclaimed":
            back = event.read(Reclaimed)
            yield Moved(back.payee, back.amount_nano, MovementKind.PURSES, back.purse)
        case "transactive", "withdrawals_paid":
            void = event.read(WithdrawalsPaid)
            for party_id, paid_nano in void.paid_nano.items():
                yield Moved(party_id, -paid_nano, MovementKind.SESSION, void.session_id)
        case "escrow", "withdrawn":
            left = event.read(Paid)
            yield Moved(left.payee, left.amount_nano, MovementKind.PURSES, left.commitment_id)
        case "escrow", "agreement_confirmed":  # until then it is locked in the payer's account
            agreement = event.read(Agreement)
            amount_nano = agreement.terms.amount_nano
            if agreement.payer is not None:
                yield Moved(agreement.payer, -amount_nano, MovementKind.AGREEMENT, agreement.agreement_id)
            yield Moved(agreement.payee, amount_nano, MovementKind.AGREEMENT, agreement.agreement_id)


def write_movements(rows: Rows, organisation: str, movements: Iterable[tuple[Event, Moved]]) -> None:
    """Write the movements of the accounts of an organisation's members."""
    found = [
        {
            "party_id": moved.party_id,
            "at_s": event.block_time_s,
            "place": f"{event.height:010d}.{event.sequence:06d}",
            "kind": moved.kind.value,
            "subject": moved.subject,
            "amount_nano": moved.amount_nano,
            **fact("moved", event),
        }
        for event, moved in movements
        if moved.amount_nano
        and organisation_of(moved.party_id) == organisation
        and not is_bearer(moved.party_id)
    ]
    listed, sums = _sum_up_excess(rows, found)
    rows.put(tables.movements, listed)
    rows.put(tables.movements, sums, adds="amount_nano")


def _sum_up_excess(rows: Rows, movements: Iterable[Values]) -> tuple[list[Values], list[Values]]:
    """Split movements into those listed individually, and one sum of the rest per account, day and kind.

    A sum gets the time of the day's last individually listed small movement.
    """
    listed = list[Values]()
    times = dict[tuple[str, int], list[int]]()
    sums = dict[tuple[Any, ...], Values]()
    for movement in movements:
        if movement["kind"] not in MADE_BY_MEMBERS or abs(movement["amount_nano"]) >= SMALL_NANO:
            listed.append(movement)
            continue
        day = movement["party_id"], movement["at_s"] // DAY_S * DAY_S
        if day not in times:
            times[day] = _stored_times(rows, *day)
        if len(times[day]) < LISTED_IN_A_DAY:
            times[day].append(movement["at_s"])
            listed.append(movement)
            continue
        key, place = (*day, movement["kind"]), f"sum/{movement['kind']}"
        amount_nano = movement["amount_nano"] + (sums[key]["amount_nano"] if key in sums else 0)
        sums[key] = {
            **movement,
            "at_s": times[day][-1],
            "place": place,
            "subject": "",
            "amount_nano": amount_nano,
        }
    return listed, list(sums.values())


def _stored_times(rows: Rows, party_id: str, day_s: int) -> list[int]:
    column = tables.movements.c
    of_day = column.party_id == party_id, column.at_s >= day_s, column.at_s < day_s + DAY_S
    small = column.kind.in_(MADE_BY_MEMBERS), column.amount_nano.between(1 - SMALL_NANO, SMALL_NANO - 1)
    return [each.at_s for each in rows.find(tables.movements, *of_day, *small)]


def write_orders(rows: Rows, event: Event, market_id: str, trades: Iterable[HomeTrade]) -> None:
    """Write homes' payments for a market's trades, as one movement per day (UTC)."""
    fixed = {"place": f"orders/{market_id}", "kind": MovementKind.ORDERS.value, "subject": market_id}
    fixed |= fact("moved", event)
    moved = [
        {
            "party_id": trade.party_id,
            "at_s": trade.slots.start // DAY_S * DAY_S,
            "amount_nano": -sum(trade.paid_nano),
            **fixed,
        }
        for trade in trades
        if any(trade.paid_nano)
    ]
    rows.put(tables.movements, moved, adds="amount_nano")
