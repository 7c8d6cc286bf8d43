"""Run the contract's sums and itemised bills on arrays, for many homes and slots at once.

A `HomeSlot` here has an array in place of each number: (T,) for one home, or (N, T) for N homes. A value that
is zero everywhere stays a plain zero, so that the rules can skip it.
"""

from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from functools import lru_cache
from itertools import chain
from typing import Any, Final, NamedTuple, TypeVar

import numpy as np

from chaincode.metering.billing import (
    Billing,
    HomeEnergy,
    exceeds_surplus,
    leave_out,
    parts_of,
    purses_nano,
    sums_by_meter,
    sums_of,
)
from chaincode.metering.by_meter import NO_TRADE, HomeSlot
from chaincode.metering.firm_trades import Trade
from chaincode.metering.pool_sums import exceeds_pool
from chaincode.metering.prices import Prices, prices_of
from chaincode.metering.records import GainCap, Missed, Period, Sums
from chaincode.metering.slot_bill import SlotBill, SlotTerms, itemise
from market.billing.bills.exact_array import ExactArray, Operand
from market.local_time import Ints

CACHED_PERIODS: Final = 128
"""Cache size. An invoice run reads a month's days once per home, and a day may have several sums."""

VALUES_AT_ONCE: Final = 32_000
"""Homes times slots in one call of the rules. Arrays of this size stay in the processor's cache."""

FEW_HOMES: Final = 8
"""Up to so many homes, Python's integers add up a period faster than arrays do."""

Nested = TypeVar("Nested")
"""A number or an array, or a tuple of such values."""


class PeriodTerms(NamedTuple):
    """What all bills of a period share: the terms of its slots as arrays, and its `Prices` as (4, T)."""

    billing: Billing
    terms: SlotTerms
    price_rows: Ints

    def in_slots(self, slots: slice) -> "PeriodTerms":
        """Return the terms of some of the period's slots."""
        return PeriodTerms(self.billing, _stacked(self.billing.terms[slots]), self.price_rows[:, slots])


class HomeAmounts(NamedTuple):
    """Each home's amount for a period, and whether the cap on gains has changed it."""

    amounts_nano: list[int]
    is_cut: list[bool]


@dataclass(frozen=True, slots=True, eq=False)
class _Basis:
    """A period and its sums as a cache key. They contain lists, so they are compared by identity."""

    period: Period
    sums: Sums

    def __hash__(self) -> int:
        return hash((id(self.period), id(self.sums)))

    def __eq__(self, other: object) -> bool:
        return isinstance(other, _Basis) and self.period is other.period and self.sums is other.sums


def period_terms(period: Period, sums: Sums) -> PeriodTerms:
    """Return what all bills by these sums have in common."""
    return _period_terms(_Basis(period, sums))


@lru_cache(CACHED_PERIODS)
def _period_terms(basis: _Basis) -> PeriodTerms:
    billing = Billing(basis.period, basis.sums)
    price_rows = np.array(billing.prices, dtype=np.int64).T
    price_rows.flags.writeable = False
    return PeriodTerms(billing, _stacked(billing.terms), price_rows)


def _stacked(slots: Sequence[Operand]) -> Operand:
    """Turn one nested tuple for each slot into one nested tuple that has an array for each varying number."""
    first = slots[0]
    if slots.count(first) == len(slots):
        return first
    if isinstance(first, tuple):
        return _rebuilt(first, [_stacked(values) for values in zip(*slots, strict=True)])
    return ExactArray(np.array(slots, dtype=object))


def _rebuilt(model: tuple[Any, ...], values: list[Any]) -> Operand:
    return type(model)(*values) if hasattr(model, "_fields") else tuple(values)


def map_arrays(function: Callable[[Ints], Any], nested: Nested) -> Nested:
    """Apply a function to each NumPy array in a nested tuple."""
    if isinstance(nested, tuple):
        mapped: Nested = _rebuilt(nested, [map_arrays(function, value) for value in nested])
    else:
        mapped = function(nested) if isinstance(nested, np.ndarray) else nested
    return mapped


def to_numpy(value: Operand, shape: tuple[int, ...]) -> Ints:
    """Return an item of a bill as 64-bit integers of a shape; raise `OverflowError` if it does not fit."""
    if not isinstance(value, ExactArray):
        return np.full(shape, value, dtype=np.int64)
    values = value.to_numpy()
    return values if values.shape == shape else np.broadcast_to(values, shape)


def stack_homes(period: Period, homes: Sequence[HomeEnergy], prices: Sequence[Prices]) -> HomeSlot:
    """Return the energy of some homes as arrays, (N, T)."""
    nothing = [0] * period.slots
    firm = private = NO_TRADE
    if any(any(map(any, home.trades)) or home.prepaid for home in homes):
        numbers = chain.from_iterable(chain.from_iterable(home.with_neighbours() for home in homes))
        pairs = np.fromiter(numbers, np.int64).reshape(len(homes), period.slots, 2)
        firm = Trade(*np.moveaxis(pairs, 2, 0).copy())
    if any(any(home.private_wh) or any(home.private_nano) for home in homes):
        private_wh = _rows([home.private_wh or nothing for home in homes])
        private = Trade(private_wh, _rows([purses_nano(home, prices) for home in homes]))
    part_of = parts_of(period)
    parts = _rows([[part_of.get(home.party_id, 0)] * period.slots for home in homes]) if part_of else 0
    official = None
    if any(home.official_nano_kwh is not None for home in homes):
        official = _rows([home.official_nano_kwh or nothing for home in homes])
    refunds = 0
    if any(home.refund_nano for home in homes):
        refunds = _rows([home.refund_nano or nothing for home in homes])
    return HomeSlot(_rows([home.metered_wh for home in homes]), firm, private, parts, official, refunds)


def _rows(rows: Sequence[Sequence[int]]) -> Operand:
    return np.array(rows, dtype=np.int64)


def sum_up_homes(period: Period, homes: Sequence[HomeEnergy], others: Missed | None = None) -> Sums:
    """Return the contract's `sums_of` any number of homes."""
    if not period.by_meter or len(homes) <= FEW_HOMES:
        return sums_of(period, homes, others)
    return sum_up_arrays(period, stack_homes(period, homes, prices_of(period)), others)


def sum_up_arrays(period: Period, homes: HomeSlot, others: Missed | None = None) -> Sums:
    """Return the sums of a period that is billed by the meter, from all homes' arrays, (N, T)."""
    by_slot = map_arrays(lambda values: np.ascontiguousarray(values.T), homes)

    def homes_in(slot: int) -> HomeSlot:
        return map_arrays(lambda values: ExactArray(values[slot]) if values[slot].any() else 0, by_slot)

    return sums_by_meter(period, [[homes_in(slot) for slot in range(period.slots)]], others)


def itemise_arrays(homes: HomeSlot, terms: SlotTerms, cap: GainCap | None = None) -> SlotBill:
    """Return the contract's itemised bill of arrays; `to_numpy` reads its items."""
    return itemise(map_arrays(ExactArray, homes), terms, cap)


def in_blocks(homes: int, slots: int) -> Iterator[slice]:
    """Divide rows of homes into blocks of about `VALUES_AT_ONCE` values."""
    step = max(VALUES_AT_ONCE // slots, 1)
    return (slice(first, first + step) for first in range(0, homes, step))


def alike_blocks(period: Period, homes: Sequence[HomeEnergy]) -> Iterator[list[int]]:
    """Divide the indices of homes into blocks that one call of the rules can bill."""
    alike = defaultdict[tuple[GainCap | None, bool, bool], list[int]](list)
    for row, home in enumerate(homes):
        alike[home.gain_cap, home.official_nano_kwh is None, bool(home.private_nano)].append(row)
    for rows in alike.values():
        yield from (rows[block] for block in in_blocks(len(rows), period.slots))


def left_out_homes(period: Period, sums: Sums, homes: Sequence[HomeEnergy]) -> list[bool]:
    """Return the contract's `leave_out` of any number of homes."""
    if not period.by_meter:
        return [leave_out(sums, home, period) for home in homes]
    billing, terms, _ = period_terms(period, sums)
    surplus_wh: Operand = ExactArray(np.array(sums.surplus_wh.values))
    found = list[bool]()
    for block in in_blocks(len(homes), period.slots):
        energy = map_arrays(ExactArray, stack_homes(period, homes[block], billing.prices))
        if terms.pools is None:
            exceeds = exceeds_surplus(sums, energy.untraded_wh(terms.price), surplus_wh)
        else:
            exceeds = exceeds_pool(energy, terms.pools, terms.price)
        rows = to_numpy(exceeds, (len(homes[block]), period.slots))
        found += (bool(row.any()) for row in rows)
    return found


def amounts_of(period: Period, sums: Sums, homes: Sequence[HomeEnergy]) -> HomeAmounts:
    """Return what the ledger's bill asks of each home, beyond what it has paid for trades."""
    billing, terms, _ = period_terms(period, sums)
    if not period.by_meter:
        return HomeAmounts([sum(billing.costs_nano(home)) for home in homes], [False] * len(homes))
    found = HomeAmounts([0] * len(homes), [False] * len(homes))
    for rows in alike_blocks(period, homes):
        arrays = stack_homes(period, [homes[row] for row in rows], billing.prices)
        bill = itemise_arrays(arrays, terms, homes[rows[0]].gain_cap)
        shape = len(rows), period.slots
        totals_nano = to_numpy(bill.total_nano, shape).tolist()
        cut_nano = to_numpy(bill.cut_gain_nano + bill.cut_refund_nano, shape).max(axis=1).tolist()
        for row, slots_nano, most_cut_nano in zip(rows, totals_nano, cut_nano, strict=True):
            paid_nano = sum(trade.paid_nano for trade in homes[row].trades)
            found.amounts_nano[row] = sum(slots_nano) - paid_nano
            found.is_cut[row] = most_cut_nano > 0
    return found
