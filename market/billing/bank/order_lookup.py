"""Find payment orders through the index or in the bank files. A damaged file raises `BillingError`."""

from collections.abc import Iterable
from datetime import date
from pathlib import Path

import msgspec

from market.billing.bank.payment_orders import Order, read_orders
from market.billing.index import IN_LIST, Index, ask_index


def orders_of(folder: Path, numbers: Iterable[int]) -> list[Order]:
    """Return the orders of some invoices, by invoice and attempt."""
    wanted = set(numbers)
    if not wanted:
        return []
    found = ask_index(folder, lambda index: index.orders(f"number {IN_LIST}", wanted), every_document=False)
    return [each for each in read_orders(folder) if each.number in wanted] if found is None else found


def orders_since(folder: Path, day: date) -> list[Order]:
    """Return the orders that were written on a day or later, by invoice and attempt."""
    found = ask_index(folder, lambda index: index.orders("ordered_on >= ?", str(day)), every_document=False)
    return read_orders(folder, since=day) if found is None else found


def last_debits(folder: Path) -> list[Order]:
    """Return orders that include the last direct debit under each mandate."""

    def read(index: Index) -> list[Order]:
        return [msgspec.json.decode(each, type=Order) for each in index.column("SELECT data FROM mandates")]

    found = ask_index(folder, read, every_document=False)
    return read_orders(folder) if found is None else found
