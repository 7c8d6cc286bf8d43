"""Clear the uniform books of several areas at once, with the results of `chaincode.auction.matching`."""

from itertools import pairwise
from typing import NamedTuple

import numpy as np

from chaincode.auction.matching import intersect
from market.agents.orders.ladder import Orders
from market.assessment.areas import Areas
from market.local_time import Bools, Ints


class ClearedBooks(NamedTuple):
    """Whether each area has traded and its sellers' price, (A,), and each home's purchase or sale, (N,)."""

    has_traded: Bools
    price_nano_per_wh: Ints
    traded_wh: Ints


class _Quotes(NamedTuple):
    """One side's orders, in the order of the homes. `worth` is a bid's price, or an ask's price negated."""

    homes: Ints
    books: Ints
    worth: Ints
    energy_wh: Ints

    def curves(self, books: int) -> list[list[tuple[int, int]]]:
        """Return for each book each worth with its total energy, the best first."""
        order = np.lexsort((-self.worth, self.books))
        book, worth = self.books[order], self.worth[order]
        firsts = np.flatnonzero(np.diff(book, prepend=-1) | np.diff(worth, prepend=0))
        totals_wh = np.add.reduceat(self.energy_wh[order], firsts)
        points = list(zip(worth[firsts].tolist(), totals_wh.tolist(), strict=True))
        edges = np.searchsorted(book[firsts], np.arange(books + 1)).tolist()
        return [points[first:end] for first, end in pairwise(edges)]

    def shares_wh(self, last_worth: Ints, volume_wh: Ints) -> Ints:
        """Share each book's volume: better prices in full, and the marginal price in proportion."""
        energy_wh = self.energy_wh * (volume_wh > 0)[self.books]
        shares_wh = energy_wh * (self.worth > last_worth[self.books])
        is_marginal = (self.worth == last_worth[self.books]) & (energy_wh > 0)
        left_wh = volume_wh - _sums(self.books, shares_wh, len(volume_wh))
        shares_wh[is_marginal] = ration(energy_wh[is_marginal], self.books[is_marginal], left_wh)
        return shares_wh


def clear_books(orders: Orders, fee_nano_per_wh: int, areas: Areas) -> ClearedBooks:
    """Match the orders within each area. They have no preferences."""
    homes, steps = np.nonzero(orders.energy_wh.T)
    limits = orders.limit_nano_per_wh[steps, homes]
    is_bid = orders.buys[homes]
    worth = np.where(is_bid, limits - fee_nano_per_wh, -limits)
    columns = homes, areas.of_home[homes], worth, orders.energy_wh[steps, homes]
    bids = _Quotes(*(column[is_bid] for column in columns))
    asks = _Quotes(*(column[~is_bid] for column in columns))
    curves = zip(bids.curves(len(areas)), asks.curves(len(areas)), strict=True)
    crossings = [intersect(iter(demand), iter(supply)) for demand, supply in curves]
    volume_wh, last_bid_worth, last_ask_worth = np.array(crossings, dtype=np.int64).T
    bought_wh = _sums(bids.homes, bids.shares_wh(last_bid_worth, volume_wh), len(orders.buys))
    sold_wh = _sums(asks.homes, asks.shares_wh(last_ask_worth, volume_wh), len(orders.buys))
    return ClearedBooks(volume_wh > 0, (last_bid_worth - last_ask_worth) // 2, bought_wh - sold_wh)


def ration(claims: Ints, books: Ints, totals: Ints) -> Ints:
    """Divide each book's total among its claims as `matching.ration` does. `books` must be ascending.

    Floats rank the quotients exactly, because no order has more than a million Wh.
    """
    whole = _sums(books, claims, len(totals))[books]
    given = claims * totals[books] // whole
    left = totals - _sums(books, given, len(totals))
    # No claim can get more than its share of a total that is one larger for each claim.
    larger_totals = totals + np.bincount(books, minlength=len(totals))
    further = np.minimum(claims * larger_totals[books] // whole, claims) - given
    owners = np.repeat(np.arange(len(claims)), further)
    ranks = np.arange(len(owners)) - (further.cumsum() - further)[owners]
    quotients = claims[owners] / (given[owners] + 1 + ranks)
    book = books[owners]
    best_first = owners[np.lexsort((-quotients, book))]
    place_in_book = np.arange(len(owners)) - np.searchsorted(book, np.arange(len(totals)))[book]
    return np.asarray(given + np.bincount(best_first[place_in_book < left[book]], minlength=len(claims)))


def _sums(groups: Ints, values: Ints, count: int) -> Ints:
    sums = np.zeros(count, dtype=np.int64)
    np.add.at(sums, groups, values)
    return sums
