"""A day's firm trades of all homes, which are read once and then follow the results of each order book."""

from collections.abc import Mapping
from typing import Final

import numpy as np

from chaincode.auction.messages import BookCleared, BookResults, MarketRef
from chaincode.auction.records import Market
from market.local_time import Ints
from network.client import AsyncClient

LONGEST_SLOT_S: Final = 3_600

MAX_BLOCKS: Final = 2_000
"""After so many blocks it is cheaper to read the trades again, and a node may have pruned the events."""


class KnownTrades:
    """The energy that each home has bought in the slots of a day, Wh.

    `heights` are the ledger's heights before and after `bought_wh` was read. A large book settles over
    several blocks, so only a book that is cleared after both is certain to be missing from it.
    """

    def __init__(self, slots: range, bought_wh: Mapping[str, Ints], heights: tuple[int, int]) -> None:
        self.bought_wh = dict(bought_wh)
        self._slots = slots
        self._height, self._read_height = heights
        self._new_books: set[tuple[str, int]] = set()

    async def catch_up(self, client: AsyncClient, height: int) -> bool:
        """Add the books up to a height. If this returns False or raises, read all trades again."""
        if height <= self._height:
            return True
        if height > self._height + MAX_BLOCKS:
            return False
        events = [
            event async for event in client.events(self._height + 1, to_height=height, contract="auction")
        ]
        self._height = height
        for event in events:
            if event.name == "book_cleared" and event.height > self._read_height:
                cleared = event.read(BookCleared)
                self._new_books.add((cleared.market_id, cleared.slot_start_s))
            if event.name == "request_closed":
                return False
            if event.name == "book_results" and not await self._add(client, event.read(BookResults)):
                return False
        return True

    async def _add(self, client: AsyncClient, book: BookResults) -> bool:
        slots = self._slots
        if not slots.start - LONGEST_SLOT_S < book.slot_start_s < slots.stop:
            return True
        market = await client.evaluate("auction:read_market", MarketRef(market_id=book.market_id), Market)
        if book.slot_start_s + market.slot_s <= slots.start:
            return True
        is_new = (book.market_id, book.slot_start_s) in self._new_books
        if not is_new or market.slot_s != slots.step or book.slot_start_s not in slots:
            return False
        place = slots.index(book.slot_start_s)
        for home in book.homes:
            own_wh = self.bought_wh.setdefault(home.party_id, np.zeros(len(slots), dtype=np.int64))
            own_wh[place] += home.bought_wh
        return True
