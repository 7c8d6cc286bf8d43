"""The inputs of bills: readings, private trades, and the grid operator's split of shared energy."""

from collections.abc import Container, Iterable, Sequence

import numpy as np

from market.holds.declarations import PrivateTrade
from market.local_time import Ints


def per_slot(trades: Iterable[PrivateTrade], homes: Sequence[str], slots: range) -> Ints:
    """Return the net energy that each home bought in each slot, (N, T) in Wh; sold energy is negative.

    A trade flows evenly over its time, and its parts add up to the whole. What lies outside the slots belongs
    to another period.

    Parameters
    ----------
    homes : (N,) party ids; trades of others are left out
    slots : when each slot begins, and as its step how long it lasts, in seconds
    """
    bounds = np.array([*slots, slots.stop], dtype=np.int64)
    bought_wh = np.zeros((len(homes), len(slots)), dtype=np.int64)
    rows = {home: row for row, home in enumerate(homes)}
    for trade in trades:
        if trade.party_id in rows:
            length_s = trade.ends_at_s - trade.starts_at_s
            elapsed_s = np.clip(bounds - trade.starts_at_s, 0, length_s)
            # The product may exceed 64 bits.
            flowed_wh = abs(trade.energy_wh) * elapsed_s.astype(object) // length_s
            bought_wh[rows[trade.party_id]] += np.sign(trade.energy_wh) * np.diff(flowed_wh).astype(np.int64)
    return bought_wh


def with_billed_sellers(trades: Sequence[PrivateTrade], billed: Container[str]) -> list[PrivateTrade]:
    """Return the trades whose seller is among the `billed` party IDs.

    Both sides of any other sale are left out, because nobody would pay for its energy.
    """
    void = {each.commitment_id for each in trades if each.energy_wh < 0 and each.party_id not in billed}
    return [each for each in trades if each.commitment_id not in void]


def paid_per_slot(trades: Iterable[PrivateTrade], slots: range) -> dict[str, Ints]:
    """Return each home's purse payments per slot, (T,) nano; homes with an unknown price are omitted."""
    paid_nano: dict[str, Ints] = {}
    unknown = set()
    for trade in trades:
        [bought_wh] = per_slot([trade], [trade.party_id], slots)
        if bought_wh.any() and trade.price_nano_per_wh is None:
            unknown.add(trade.party_id)
        elif bought_wh.any():
            before = paid_nano.setdefault(trade.party_id, np.zeros_like(bought_wh))
            before += bought_wh * (trade.price_nano_per_wh or 0)
    return {home: row for home, row in paid_nano.items() if home not in unknown}
