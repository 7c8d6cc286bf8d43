"""Firm trades of homes: one row for each day (UTC), source and home, with all of its quarter hours.

Slots are spread over quarter hours as `metering` does it, so both count the same energy and money.
"""

from collections.abc import Iterable, Iterator, Sequence
from operator import add, mul
from typing import NamedTuple

from chaincode.auction.messages import HomeResult
from chaincode.auction.records import Offer, Request
from chaincode.metering.firm_trades import QUARTERS, by_day
from chaincode.transactive.records import Bill
from market.read_model import database as tables
from market.read_model.records import TradeSource
from market.read_model.rows import Rows


class HomeTrade(NamedTuple):
    """A home's purchases (negative: sales) and payments in slots; the range's step is the slot length, s."""

    party_id: str
    slots: range
    energy_wh: Sequence[int]
    paid_nano: Sequence[int]


def of_session(bills: Iterable[Bill]) -> Iterator[HomeTrade]:
    """Yield each home's traded energy and payments per slot, from the bills of a session."""
    for bill in bills:
        end_s = bill.slot_start_s + bill.slot_s * len(bill.trades_wh)
        slots = range(bill.slot_start_s, end_s, bill.slot_s)
        paid_nano = list(map(mul, bill.trades_wh, bill.prices_nano_per_wh))
        yield HomeTrade(bill.party_id, slots, bill.trades_wh.values, paid_nano)


def of_book(slot: range, homes: Iterable[HomeResult]) -> Iterator[HomeTrade]:
    """Yield homes' trades in a slot's order book; a forfeit is a payment without energy."""
    return (HomeTrade(home.party_id, slot, [home.bought_wh], [home.paid_nano]) for home in homes)


def of_request(asked: Request, offers: Iterable[Offer]) -> Iterator[HomeTrade]:
    """Yield the trades of a closed request: the buyer's purchase, grid energy included, and each sale."""
    bought_wh = asked.neighbours_wh + asked.grid_wh
    yield HomeTrade(asked.party_id, asked.flow, [bought_wh], [asked.amount_nano])
    for offer in offers:
        yield HomeTrade(offer.party_id, asked.flow, [-offer.accepted_wh], [-offer.amount_nano])


def prepaid_in_book(slot: range, homes: Iterable[HomeResult]) -> Iterator[HomeTrade]:
    """Yield the fees that buyers have paid in a slot's order book."""
    return (HomeTrade(home.party_id, slot, [0], [home.fee_nano]) for home in homes if home.fee_nano)


def prepaid_in_request(asked: Request, offers: Iterable[Offer]) -> HomeTrade:
    """Return the energy that the grid sold at a request, and its revenue including fees."""
    to_utility_nano = asked.amount_nano - sum(offer.amount_nano for offer in offers)
    return HomeTrade(asked.party_id, asked.flow, [asked.grid_wh], [to_utility_nano])


class NewTrades:
    """Buffers new trades, so that each row of a generation is written once."""

    def __init__(self) -> None:
        self._added: dict[tuple[int, TradeSource], dict[str, tuple[list[int], list[int]]]] = {}

    def add(self, source: TradeSource, trade: HomeTrade) -> None:
        """Add a home's trade."""
        energy = by_day(trade.slots, trade.energy_wh)
        paid = by_day(trade.slots, trade.paid_nano)
        for day in energy:
            homes = self._added.setdefault((day, source), {})
            if trade.party_id not in homes:
                homes[trade.party_id] = ([0] * QUARTERS, [0] * QUARTERS)
            for quarters, shares in zip(homes[trade.party_id], (energy[day], paid[day]), strict=True):
                for at, share in shares:
                    quarters[at] += share

    def write(self, rows: Rows) -> None:
        """Add the buffered trades to the stored rows of their day, source and home."""
        table = tables.trades
        for (day, source), homes in self._added.items():
            for row in rows.find(table, table.c.day == day, table.c.source == source.value):
                if row.party_id in homes:
                    energy, paid = homes[row.party_id]
                    energy[:], paid[:] = map(add, energy, row.energy_wh), map(add, paid, row.paid_nano)
            fixed = {"day": day, "source": source.value}
            added = [
                {"party_id": party_id, "energy_wh": energy, "paid_nano": paid, **fixed}
                for party_id, (energy, paid) in homes.items()
            ]
            rows.put(table, added)
