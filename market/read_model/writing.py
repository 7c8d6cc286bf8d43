"""Apply ledger events to the rows of one generation."""

import zlib
from collections.abc import Callable, Iterable, Mapping, Sequence
from itertools import groupby
from typing import Final

from sqlalchemy import Connection

from chaincode.accounts.records import CreditLimit
from chaincode.api.records import organisation_of
from chaincode.auction.batch_records import BatchRef, order_id_after
from chaincode.auction.messages import (
    BookCleared,
    BookSettled,
    Committed,
    OrderPlaced,
    OrderRef,
    RequestClosed,
)
from chaincode.auction.records import KEPT_DAYS, Market, Side
from chaincode.metering.records import HomeBill, Period, PeriodRef, Reconciled, Summed, Sums
from chaincode.metering.sharing import NANO_KWH_PER_WH
from chaincode.registry.records import Client, ClientId, Home, HomeId
from chaincode.transactive.messages import DualsUpdated, Opened, Proposed, Settled, Started, Voided
from chaincode.transactive.records import Phase
from market.read_model import database as tables
from market.read_model.events import EventWithRecords
from market.read_model.money import Moved, moved_by, write_movements, write_orders
from market.read_model.records import MovementKind, TradeSource
from market.read_model.rows import Rows, fact
from market.read_model.trades import (
    HomeTrade,
    NewTrades,
    of_book,
    of_request,
    of_session,
    prepaid_in_book,
    prepaid_in_request,
)
from network.client import Event, read_result
from wattloom import DAY_S


class Writer:
    """Applies the events of one organisation's homes to one generation, in one transaction.

    `markets` has each market whose books the events name. The books of `market_id` are kept beside the
    organisation's own.
    """

    def __init__(
        self,
        connection: Connection,
        generation: int,
        organisation: str,
        markets: Mapping[str, Market],
        market_id: str | None,
    ) -> None:
        self.markets = markets
        self.market_id = market_id
        self.rows = Rows(connection, generation)
        self.trades = NewTrades()
        self.organisation = organisation

    def apply(self, batch: Iterable[EventWithRecords]) -> None:
        """Apply events in order; consecutive events of one name are handled as a batch."""
        for name, group in groupby(batch, key=lambda each: (each.event.contract, each.event.name)):
            events = list(group)
            if name in _WRITE:
                _WRITE[name](self, events)
            moved = [(event, each) for event, _ in events for each in moved_by(event)]
            write_movements(self.rows, self.organisation, moved)
        self.trades.write(self.rows)

    def is_own(self, party_id: str) -> bool:
        """Tell whether a party is of the organisation."""
        return organisation_of(party_id) == self.organisation


def _homes(writer: Writer, batch: Sequence[EventWithRecords]) -> None:
    homes = [(event, event.read(Home)) for event, _ in batch]
    rows = [
        {"party_id": home.party_id, "limit_wh": home.limit_wh}
        | (fact("registered", event) if event.name == "home_registered" else {})
        for event, home in homes
        if writer.is_own(home.party_id)
    ]
    writer.rows.put(tables.homes, rows)


def _homes_closed(writer: Writer, batch: Sequence[EventWithRecords]) -> None:
    rows = [{"party_id": event.read(HomeId).party_id, **fact("closed", event)} for event, _ in batch]
    writer.rows.change(tables.homes, rows, by=["party_id"])


def _homes_returned(writer: Writer, batch: Sequence[EventWithRecords]) -> None:
    not_closed = {"closed_height": None, "closed_s": None, "closed_tx": None}
    homes = [event.read(Home) for event, _ in batch]
    rows = [{"party_id": each.party_id, "limit_wh": each.limit_wh, **not_closed} for each in homes]
    writer.rows.change(tables.homes, rows, by=["party_id"])


def _credit_limits(writer: Writer, batch: Sequence[EventWithRecords]) -> None:
    limits = [event.read(CreditLimit) for event, _ in batch]
    rows = [
        {"party_id": each.party_id, "credit_limit_nano": each.limit_nano}
        for each in limits
        if writer.is_own(each.party_id)
    ]
    writer.rows.put(tables.homes, rows)


def _agents(writer: Writer, batch: Sequence[EventWithRecords]) -> None:
    agents = [(event, event.read(Client)) for event, _ in batch]
    rows = [
        {
            "client_id": agent.client_id,
            "party_id": agent.party_id,
            "until_s": agent.not_after_s,
            "limit_wh": agent.mandate.limit_wh,
            "highest_nano_per_wh": agent.mandate.highest_nano_per_wh,
            "lowest_nano_per_wh": agent.mandate.lowest_nano_per_wh,
            **fact("authorised", event),
        }
        for event, agent in agents
        if agent.mandate is not None and writer.is_own(agent.party_id)
    ]
    writer.rows.put(tables.agents, rows)


def _agents_revoked(writer: Writer, batch: Sequence[EventWithRecords]) -> None:
    for event, _ in batch:
        writer.rows.remove(tables.agents, client_id=event.read(ClientId).client_id)


def _sessions(writer: Writer, batch: Sequence[EventWithRecords]) -> None:
    sessions = [(event, event.read(Opened)) for event, _ in batch]
    rows = [
        {
            "session_id": session.session_id,
            "slot_start_s": session.slot_start_s,
            "slot_s": session.slot_s,
            "slots": session.slots,
            "phase": Phase.JOINING.value,
            "homes": len(session.homes) + (session.hosted or 0),
            "iterations": 0,
            "traded_wh": 0,
            "prices_nano_per_wh": (),
            "reason": "",
            **fact("opened", event),
            "ended_height": None,
            "ended_s": None,
            "ended_tx": None,
        }
        for event, session in sessions
        if session.organisation == writer.organisation or any(map(writer.is_own, session.homes))
    ]
    writer.rows.put(tables.sessions, rows)


def _session_steps(writer: Writer, batch: Sequence[EventWithRecords]) -> None:
    for event, _ in batch:
        step: dict[str, object]
        match event.name:
            case "started":
                started = event.read(Started)
                step = {"session_id": started.session_id, "phase": Phase.ITERATING.value}
                step |= {"homes": len(started.homes) + (started.hosted or 0)}
            case "duals_updated":
                updated = event.read(DualsUpdated)
                step = {"session_id": updated.session_id, "iterations": updated.iteration}
            case "proposal":
                step = {"session_id": event.read(Proposed).session_id, "phase": Phase.CONFIRMING.value}
            case _:
                void = event.read(Voided)
                step = {"session_id": void.session_id, "phase": Phase.VOID.value, "reason": void.reason}
                step |= fact("ended", event)
        writer.rows.change(tables.sessions, [step], by=["session_id"])


def _sessions_settled(writer: Writer, batch: Sequence[EventWithRecords]) -> None:
    for event, listed in batch:
        session = event.read(Settled)
        bills = [bill for bill in listed if writer.is_own(bill.party_id)]
        row = {
            "session_id": session.session_id,
            "phase": Phase.SETTLED.value,
            "iterations": session.iterations,
            "traded_wh": session.traded_wh,
            "prices_nano_per_wh": session.prices_nano_per_wh.values,
            **fact("ended", event),
        }
        writer.rows.change(tables.sessions, [row], by=["session_id"])
        for trade in of_session(bills):
            writer.trades.add(TradeSource.SESSION, trade)
        moved = [
            Moved(bill.party_id, -bill.amount_nano, MovementKind.SESSION, bill.session_id) for bill in bills
        ]
        write_movements(writer.rows, writer.organisation, [(event, each) for each in moved])


def _markets(writer: Writer, batch: Sequence[EventWithRecords]) -> None:
    markets = [event.read(Market) for event, _ in batch]
    own = [each for each in markets if writer.is_own(each.utility)]
    writer.rows.put(tables.markets, [{"market_id": each.market_id, "slot_s": each.slot_s} for each in own])


def _orders(writer: Writer, batch: Sequence[EventWithRecords]) -> None:
    """Store orders; an amended or revealed order replaces its earlier row."""
    kept = {writer.market_id, *(each.market_id for each in writer.rows.find(tables.markets))}
    rows = {}  # PostgreSQL refuses to write one row twice in a statement
    for event, _ in batch:
        order: OrderPlaced | Committed
        terms: dict[str, object]
        if event.name == "order_placed":
            order = event.read(OrderPlaced)
            terms = {
                "side": order.side.value,
                "energy_wh": order.energy_wh,
                "price_nano_per_wh": order.price_nano_per_wh,
            }
        else:
            order = event.read(Committed)
            terms = {"side": None, "energy_wh": 0, "price_nano_per_wh": 0}
        if order.market_id in kept:
            rows[order.order_id] = _order_key(order) | terms
    writer.rows.put(tables.orders, list(rows.values()))


def _order_batches(writer: Writer, batch: Sequence[EventWithRecords]) -> None:
    kept = {writer.market_id, *(market.market_id for market in writer.rows.find(tables.markets))}
    for event, summaries in batch:
        placed = event.read(BatchRef)
        if placed.market_id not in kept:
            continue
        rows = [
            {
                "slot_start_s": placed.slot_start_s,
                "market_id": placed.market_id,
                "order_id": order_id_after(summary.first_order_id, place),
                "side": Side.BUY.value if energy_wh > 0 else Side.SELL.value,
                "energy_wh": abs(energy_wh),
                "price_nano_per_wh": summary.price_nano_per_wh[place],
            }
            for summary in summaries
            for place, energy_wh in enumerate(summary.energy_wh)
            if energy_wh
        ]
        writer.rows.put(tables.orders, rows)


def _orders_removed(writer: Writer, batch: Sequence[EventWithRecords]) -> None:
    for event, _ in batch:
        writer.rows.remove(tables.orders, **_order_key(event.read(OrderRef)))


def _order_key(order: OrderPlaced | Committed | OrderRef) -> dict[str, object]:
    return {"slot_start_s": order.slot_start_s, "market_id": order.market_id, "order_id": order.order_id}


def _books(writer: Writer, batch: Sequence[EventWithRecords]) -> None:
    books = [(event, event.read(BookCleared)) for event, _ in batch]
    rows = [
        {
            "slot_start_s": book.slot_start_s,
            "market_id": book.market_id,
            "slot_s": writer.markets[book.market_id].slot_s,
            "is_void": book.void,
            "trades": book.trades,
            "volume_wh": book.volume_wh,
            "price_nano_per_wh": book.price_nano_per_wh,
            **fact("cleared", event),
        }
        for event, book in books
        if book.market_id == writer.market_id or writer.is_own(writer.markets[book.market_id].utility)
    ]
    writer.rows.put(tables.books, rows)
    kept_from_s = batch[-1].event.block_time_s - KEPT_DAYS * DAY_S
    writer.rows.remove(tables.orders, tables.orders.c.slot_start_s < kept_from_s)


def _books_settled(writer: Writer, batch: Sequence[EventWithRecords]) -> None:
    for event, exposures in batch:
        book = event.read(BookSettled)
        market = writer.markets[book.market_id]
        row = {"slot_start_s": book.slot_start_s, "market_id": book.market_id, **fact("settled", event)}
        writer.rows.change(tables.books, [row], by=["slot_start_s", "market_id"])
        slot = market.slot(book.slot_start_s)
        _add_orders(writer, event, book.market_id, of_book(slot, exposures))
        if writer.is_own(market.utility):
            _add_prepaid(writer, prepaid_in_book(slot, exposures))


def _requests_closed(writer: Writer, batch: Sequence[EventWithRecords]) -> None:
    for event, found in batch:
        if found:
            asked, *offers = found
            market_id = event.read(RequestClosed).market_id
            _add_orders(writer, event, market_id, of_request(asked, offers))
            for trade in of_request(asked, offers):
                if writer.is_own(trade.party_id):
                    writer.trades.add(TradeSource.REQUESTS, trade)
                    if trade.party_id != asked.party_id:
                        writer.trades.add(TradeSource.OFFERS, trade)
            if writer.rows.find(tables.markets, tables.markets.c.market_id == market_id):
                _add_prepaid(writer, [prepaid_in_request(asked, offers)])


def _add_prepaid(writer: Writer, trades: Iterable[HomeTrade]) -> None:
    """Add what homes have paid to their own utility in one of its markets."""
    for trade in trades:
        if writer.is_own(trade.party_id):
            writer.trades.add(TradeSource.PREPAID, trade)


def _add_orders(writer: Writer, event: Event, market_id: str, trades: Iterable[HomeTrade]) -> None:
    """Add trades of a market, and what the organisation's homes have paid for them."""
    own = [trade for trade in trades if writer.is_own(trade.party_id)]
    for trade in own:
        writer.trades.add(TradeSource.ORDERS, trade)
    write_orders(writer.rows, event, market_id, own)


def _periods(writer: Writer, batch: Sequence[EventWithRecords]) -> None:
    periods = [(event, event.read(Period)) for event, _ in batch]
    own = [(event, period) for event, period in periods if period.organisation == writer.organisation]
    rows = [
        {
            "slot_start_s": period.slot_start_s,
            "end_s": period.end_s,
            "sums": 0,
            "spare_wh": 0,
            "shared_wh": 0,
            "billed_homes": 0,
            "billed_nano": 0,
            **fact("opened", event),
        }
        for event, period in own
    ]
    writer.rows.put(tables.periods, rows)
    for event, period in own:
        _put_basis(writer, period.slot_start_s, 0, event.payload)


def _periods_changed(writer: Writer, batch: Sequence[EventWithRecords]) -> None:
    for event, _ in batch:
        period = event.read(Period)
        if period.organisation == writer.organisation:
            _put_basis(writer, period.slot_start_s, 0, event.payload)


def _put_basis(writer: Writer, slot_start_s: int, version: int, record: bytes) -> None:
    """Store a period (version 0) or its sums as the ledger's bytes, compressed; see `Views.basis`."""
    row = {"slot_start_s": slot_start_s, "version": version, "record": zlib.compress(record)}
    writer.rows.put(tables.bases, [row])


def _periods_cancelled(writer: Writer, batch: Sequence[EventWithRecords]) -> None:
    for event, _ in batch:
        period = event.read(PeriodRef)
        if period.organisation == writer.organisation:
            writer.rows.remove(tables.periods, slot_start_s=period.slot_start_s)
            writer.rows.remove(tables.bases, slot_start_s=period.slot_start_s)


def _sums(writer: Writer, batch: Sequence[EventWithRecords]) -> None:
    for event, record in ((event, record) for event, found in batch for record in found):
        stated = event.read(Summed)
        sums = read_result(record, Sums)
        if stated.organisation != writer.organisation:
            continue
        shared_nano_kwh = sum(sum(each.given_nano_kwh) for each in sums.rounds)
        row = {
            "slot_start_s": stated.slot_start_s,
            "sums": stated.version,
            "spare_wh": sum(sums.surplus_wh),
            "shared_wh": shared_nano_kwh // NANO_KWH_PER_WH,
        }
        writer.rows.change(tables.periods, [row], by=["slot_start_s"])
        _put_basis(writer, stated.slot_start_s, stated.version, record)


def _bills(writer: Writer, batch: Sequence[EventWithRecords]) -> None:
    bills = [(event, event.read(HomeBill)) for event, _ in batch]
    rows = [
        {
            "party_id": bill.party_id,
            "slot_start_s": bill.slot_start_s,
            "version": bill.version,
            "end_s": bill.end_s,
            "sums": bill.sums,
            "quality": bill.quality.value,
            "amount_nano": bill.amount_nano,
            "paid_nano": bill.paid_nano,
            **fact("billed", event),
        }
        for event, bill in bills
        if writer.is_own(bill.party_id)
    ]
    writer.rows.put(tables.bills, rows)
    for slot_start_s in {row["slot_start_s"] for row in rows}:
        of_period = writer.rows.find(tables.bills, tables.bills.c.slot_start_s == slot_start_s)
        latest = {bill.party_id: bill.amount_nano for bill in of_period}  # versions go up
        total = {"billed_homes": len(latest), "billed_nano": sum(latest.values())}
        writer.rows.change(tables.periods, [{"slot_start_s": slot_start_s, **total}], by=["slot_start_s"])


def _bills_paid(writer: Writer, batch: Sequence[EventWithRecords]) -> None:
    paid = [(event, event.read(Reconciled)) for event, _ in batch]
    rows = [
        {
            "party_id": bill.party_id,
            "slot_start_s": bill.slot_start_s,
            "version": bill.version,
            "paid_nano": bill.paid_nano,
            **fact("paid", event),
        }
        for event, bill in paid
        if bill.moved_nano
    ]
    writer.rows.change(tables.bills, rows, by=["party_id", "slot_start_s", "version"])


_WRITE: Final[dict[tuple[str, str], Callable[[Writer, Sequence[EventWithRecords]], None]]] = {
    ("registry", "home_registered"): _homes,
    ("registry", "home_changed"): _homes,
    ("registry", "home_closed"): _homes_closed,
    ("registry", "home_returned"): _homes_returned,
    ("registry", "agent_authorised"): _agents,
    ("registry", "agent_revoked"): _agents_revoked,
    ("accounts", "credit_limit_set"): _credit_limits,
    ("transactive", "opened"): _sessions,
    ("transactive", "started"): _session_steps,
    ("transactive", "duals_updated"): _session_steps,
    ("transactive", "proposal"): _session_steps,
    ("transactive", "void"): _session_steps,
    ("transactive", "settled"): _sessions_settled,
    ("transactive", "planned"): _sessions_settled,
    ("auction", "market_opened"): _markets,
    ("auction", "order_placed"): _orders,
    ("auction", "batch_placed"): _order_batches,
    ("auction", "order_committed"): _orders,
    ("auction", "order_cancelled"): _orders_removed,
    ("auction", "order_displaced"): _orders_removed,
    ("auction", "book_cleared"): _books,
    ("auction", "book_settled"): _books_settled,
    ("auction", "request_closed"): _requests_closed,
    ("metering", "period_opened"): _periods,
    ("metering", "period_changed"): _periods_changed,
    ("metering", "period_cancelled"): _periods_cancelled,
    ("metering", "summed"): _sums,
    ("metering", "billed"): _bills,
    ("metering", "reconciled"): _bills_paid,
}
"""The handler of each event; other events change nothing, or only money (see `money`)."""
