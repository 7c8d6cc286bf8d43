"""Measure how often an observer of the ledger can identify the payer or payee of a private trade."""

from collections.abc import Iterator
from dataclasses import dataclass, replace
from functools import partial
from typing import Any, NamedTuple

import numpy as np
from scipy.sparse import coo_array
from scipy.sparse.csgraph import connected_components

from market.studies.observed_receipts import SURE, by_amount, by_time, count_pairs, match_owners, percent
from market.studies.simulated_receipts import Floats, Ints
from market.studies.simulated_trades import (
    HOMES,
    MINUTES,
    TradeParties,
    Trading,
    VillageMarket,
    simulate_market,
)

IMPOSSIBLE = -SURE * SURE


def by_records(side: TradeParties, purses: Ints) -> Floats:
    """Score each purse against each named order or withdrawal, by delay and common mark, (n, n)."""
    waited = side.used[purses, None] - side.recorded[purses]
    possible = (waited >= 0) & (side.mark[purses, None] == side.mark[purses])
    fits: Floats = np.where(possible, -waited / MINUTES, IMPOSSIBLE)
    return fits


def link_payers(market: VillageMarket) -> Ints:
    """Return a cluster index for each trade; trades linked by a common purse or tree share one."""
    purse = market.payers.purse
    tree = market.village.tree + market.payers.purse.max() + 1
    edges = coo_array((np.ones(len(purse)), (purse, tree)), shape=(tree.max() + 1, tree.max() + 1))
    linked: Ints = np.unique(connected_components(edges, directed=False)[1][purse], return_inverse=True)[1]
    return linked


def payers_habits(market: VillageMarket) -> Floats:
    """Score each payer's purse against each home by its past hours and amounts of use, (purses, homes)."""
    linked = link_payers(market)
    groups = replace(market.village, tree=linked, tree_meter=np.unique(linked))
    habits = np.empty((len(market.payers.owner), market.village.setting.meters))
    habits[market.payers.purse] = (by_time(groups) + by_amount(groups))[linked]
    return habits


def payees_habits(market: VillageMarket) -> Floats:
    """Score each payee's purse against each home by its past hours of selling, (purses, homes)."""
    habits = np.zeros((len(market.payees.owner), market.village.setting.meters))
    often = np.log(market.sold + 1.0)
    np.add.at(habits, market.payees.purse, often[:, market.village.receipts.slot].T)
    return habits


class Named(NamedTuple):
    """The shares of trades whose home the observer names: by orders or withdrawals, by habits, by both."""

    by_records: float
    by_habits: float
    by_both: float


@dataclass(frozen=True)
class TradeScore:
    """The observer's success rates; `pairs` is the share of pairs of one payer's trades that are linked."""

    pairs: float
    payer: Named
    payee: Named


def score(trading: Trading, *, villages: int = 3, seed: int = 1) -> TradeScore:
    """Let some villages trade in one way, and return the mean of the observer's scores."""
    pairs, payers, payees = [], [], []
    for number in range(seed, seed + villages):
        market = simulate_market(trading, number)
        pairs.append(count_pairs(link_payers(market)) / count_pairs(market.payers.home))
        payers.append(_name(market.payers, payers_habits(market), number))
        payees.append(_name(market.payees, payees_habits(market), number))
    return TradeScore(float(np.mean(pairs)), _mean(payers), _mean(payees))


def _name(side: TradeParties, habits: Floats, seed: int) -> Named:
    """Guess each purse's home, and return the shares of trades guessed right; ties are broken at random."""
    chance = np.random.default_rng(seed).random(habits.shape) * 1e-9
    records = partial(by_records, side)
    named = (
        match_owners(chance, side.owner, side.day, records),
        match_owners(habits + chance, side.owner, side.day),
        match_owners(habits + chance, side.owner, side.day, records),
    )
    return Named(*(float(np.mean(each[side.purse] == side.home)) for each in named))


def _mean(found: list[Named]) -> Named:
    return Named(*np.mean(found, axis=0).tolist())


USUAL = Trading()
HASTY = replace(USUAL, ahead=False, patient=False)

SETTINGS: dict[str, Trading] = {
    "CONTROL paid and received under own names": replace(USUAL, own_names=True),
    "CONTROL purses emptied into the home's account": replace(USUAL, emptied=True),
    "CONTROL purses of just the price, earnings withdrawn at once": replace(HASTY, exact=True),
    "a purse for 20 trades, ordered and withdrawn at once": replace(HASTY, trades_per_purse=20),
    "a purse for 20 trades, once a day": replace(USUAL, trades_per_purse=20),
    "a purse for each trade, ordered and withdrawn at once": HASTY,
    "a purse for each trade, ordered ahead, withdrawn at once": replace(HASTY, ahead=True),
    "a purse for each trade, once a day": USUAL,
    "the same, one tree a day": replace(USUAL, village=replace(HOMES, trees_per_day=1)),
    "the same, a tree for each trade": replace(USUAL, village=replace(HOMES, trees_per_day=16)),
    "the same, energy in steps of 500 Wh": replace(USUAL, village=replace(HOMES, unit_wh=500)),
    "the same, 20 homes": replace(USUAL, village=replace(HOMES, meters=20)),
    "the same, 200 homes": replace(USUAL, village=replace(HOMES, meters=200)),
}
"""The settings compared. Controls are deliberately unsafe, and the observer must see through them."""


def score_table(settings: dict[str, Trading] = SETTINGS, *, villages: int = 3) -> Iterator[dict[str, Any]]:
    """Yield one row for each setting, shares in percent."""
    for name, trading in settings.items():
        result = score(trading, villages=villages)
        yield {
            "setting": name,
            "homes": trading.village.meters,
            "pairs_%": percent(result.pairs),
            "chance_%": percent(1 / trading.village.meters),
            **_columns("payer", "orders", result.payer),
            **_columns("payee", "withdrawals", result.payee),
        }


def _columns(side: str, records: str, shares: Named) -> dict[str, float]:
    names = (f"{side}_by_{records}_%", f"{side}_by_habits_%", f"{side}_%")
    return dict(zip(names, map(percent, shares), strict=True))
