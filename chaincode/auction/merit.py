"""Merit order: which bids trade with which asks, the better price first.

No quote has reason to envy another. If a bid trades with an ask, all higher bids that suit this ask are
served in full, and all lower asks that suit this bid are sold out. Wishes narrow with whom a quote trades;
they never put it before a better price.

Proof: energy goes to pairs of prices, from the highest bid down, and for each from the lowest ask up. At each
pair of prices quotes trade until no two are left that suit each other. So if a bid and an ask trade, both
still had energy after all earlier pairs of prices. A higher bid that suits the ask has met it at such a pair,
and it was not the ask that ran out. The same holds for a lower ask.
"""

from collections.abc import Iterator, Sequence
from heapq import heappop, heapreplace
from itertools import groupby, product
from typing import NamedTuple


class Quote(NamedTuple):
    """An offer to buy or to sell.

    Fields
    ------
    price_nano_per_wh : a bid's highest after the grid's fee, an ask's lowest
    energy_wh : the most that it trades, above zero and below 2^32
    position : where it stands on the ledger; sorts as the ledger does, and settles ties
    zone, green : where its home is, and whether what an ask sells is green
    green_only, local_only : conditions on its counterpart
    partner : a party, or empty; if both name each other, they trade before others of the same prices
    """

    price_nano_per_wh: int
    energy_wh: int
    position: str
    party_id: str = ""
    zone: str = ""
    green: bool = False
    green_only: bool = False
    local_only: bool = False
    partner: str = ""


Kind = tuple[str, bool, bool, bool]
"""A quote's zone, `green`, `green_only` and `local_only`, which decide whom it may trade with."""


def kind_of(quote: Quote) -> Kind:
    """Return the kind of a quote."""
    return quote.zone, quote.green, quote.green_only, quote.local_only


def suits(bid: Quote, ask: Quote) -> bool:
    """Tell whether two quotes may trade with each other, whatever their prices."""
    if bid.green_only and not ask.green:
        return False
    return bid.zone == ask.zone or not (bid.local_only or ask.local_only)


class Book:
    """Bids and asks in merit order: highest bids and lowest asks first, with ties in ledger order.

    Source: the ranking constraints (12) and (13) of Wang et al. (2023).
    """

    def __init__(self, bids: Sequence[Quote], asks: Sequence[Quote]) -> None:
        self.bids = bids
        self.asks = asks
        self.bid_rank = sorted(
            range(len(bids)), key=lambda at: (-bids[at].price_nano_per_wh, bids[at].position)
        )
        self.ask_rank = rank_asks(asks)
        self.bid_kinds = list(map(kind_of, bids))
        self.ask_kinds = list(map(kind_of, asks))
        self.suited_kinds = {
            (bid_kind, ask_kind)
            for (bid_kind, bid), (ask_kind, ask) in product(
                dict(zip(self.bid_kinds, bids, strict=True)).items(),
                dict(zip(self.ask_kinds, asks, strict=True)).items(),
            )
            if suits(bid, ask)
        }
        self._partners = self._find_partners()
        self._suited: dict[Kind, list[int]] = {}

    def trade(self, wanted_wh: list[int], offered_wh: list[int]) -> Iterator[tuple[int, int, int]]:
        """Yield each trade as (bid, ask, energy), and subtract it from `wanted_wh` and `offered_wh`.

        Compatible pairs whose bid covers the ask trade one after another, each as much as it can. The higher
        bid goes first, then the lower ask. At equal prices, partners that name each other go first, then the
        earlier bid, then the earlier ask.
        """
        bids, asks, kinds = self.bids, self.asks, self.bid_kinds
        queues: dict[Kind, list[int]] = {}
        partners = dict(self._partners)
        wanting = (bid for bid in self.bid_rank if wanted_wh[bid])
        for price, equals in groupby(wanting, key=lambda at: bids[at].price_nano_per_wh):
            lines: dict[Kind, list[int]] = {}
            for bid in reversed(list(equals)):
                lines.setdefault(kinds[bid], []).append(bid)
            for kind in lines:
                if kind not in queues:
                    queues[kind] = [ask for ask in self._asks_for(kind) if offered_wh[ask]]
            # Each kind waits for its turn: the price of its best ask, then the position of its first bid.
            # Both only rise while others trade, so a turn that is still first when looked at again is next.
            turns = [(-1, "", kind) for kind in sorted(lines)]
            while turns:
                kind = turns[0][2]
                line, queue = lines[kind], queues[kind]
                while line and not wanted_wh[line[-1]]:
                    line.pop()
                while queue and not offered_wh[queue[-1]]:
                    queue.pop()
                if not line or not queue or asks[queue[-1]].price_nano_per_wh > price:
                    heappop(turns)
                    continue
                turn = (asks[queue[-1]].price_nano_per_wh, bids[line[-1]].position, kind)
                heapreplace(turns, turn)
                if turns[0] is not turn:
                    continue
                for bid, ask in partners.pop((price, turn[0]), None) or ((line[-1], queue[-1]),):
                    energy_wh = min(wanted_wh[bid], offered_wh[ask])
                    if energy_wh:
                        wanted_wh[bid] -= energy_wh
                        offered_wh[ask] -= energy_wh
                        yield bid, ask, energy_wh

    def _asks_for(self, kind: Kind) -> list[int]:
        """Return the indexes of the asks that bids of this kind may trade with, the best ask last."""
        if kind not in self._suited:
            suited = {ask for bid, ask in self.suited_kinds if bid == kind}
            self._suited[kind] = [ask for ask in reversed(self.ask_rank) if self.ask_kinds[ask] in suited]
        return self._suited[kind]

    def _find_partners(self) -> dict[tuple[int, int], list[tuple[int, int]]]:
        """Return the compatible bids and asks that name each other as partners, grouped by their prices."""
        bids, asks = self.bids, self.asks
        naming: dict[tuple[str, str], list[int]] = {}
        for ask in self.ask_rank:
            if asks[ask].partner:
                naming.setdefault((asks[ask].partner, asks[ask].party_id), []).append(ask)
        found: dict[tuple[int, int], list[tuple[int, int]]] = {}
        for bid in self.bid_rank if naming else ():
            for ask in naming.get((bids[bid].party_id, bids[bid].partner), ()):
                if suits(bids[bid], asks[ask]):
                    prices = bids[bid].price_nano_per_wh, asks[ask].price_nano_per_wh
                    found.setdefault(prices, []).append((bid, ask))
        return found


def rank_asks(asks: Sequence[Quote]) -> list[int]:
    """Return the indexes of the asks from the lowest price to the highest, with ties in ledger order."""
    return sorted(range(len(asks)), key=lambda at: (asks[at].price_nano_per_wh, asks[at].position))
