"""The search of the office's lists. It takes what a clerk copies from a bank statement or an e-mail."""

import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Final, NamedTuple, TypeVar

from msgspec.structs import replace
from text_unidecode import unidecode

from market.billing.bills.key import BillingError
from market.billing.customers import Customer
from market.households.household import Household
from market.office.customers.lookup import homes_customers
from market.town.folder import Town
from market.town.records import Records

Row = TypeVar("Row")

NOBODY: Final = Customer(name="")

LONGEST_SEARCH: Final = 200

SHORTEST_QUOTED: Final = 5
"""A shorter mandate reference does not count within a longer text, where it may be a house number."""


class Searchable(NamedTuple):
    """What a search reads of one row.

    Attributes
    ----------
    texts : further texts, such as the address; any part of them matches
    identifiers : texts that match only as a whole, or `17` would find every second IBAN
    """

    name: str
    texts: Sequence[str] = ()
    identifiers: Sequence[str] = ()


def searchable_customer(customer: Customer, *texts: str) -> Searchable:
    """Return what a search reads of a customer, with some further texts."""
    reference = customer.mandate.reference if customer.mandate else ""
    return Searchable(
        customer.name,
        (*customer.address, customer.number or "", customer.account_holder or "", *texts),
        (customer.email, customer.iban, reference),
    )


def select(search: str, rows: Iterable[Row], read: Callable[[Row], Searchable]) -> list[Row]:
    """Return the rows that match a search best, in their order; a blank search returns all."""
    search = search[:LONGEST_SEARCH]
    if not search.strip():
        return list(rows)
    query = _Query(search)
    ranked = [(query.rank(read(row)), row) for row in rows]
    best = max((rank for rank, _ in ranked), default=0)
    return [row for rank, row in ranked if best and rank == best]


def matching_homes(town: Town, records: Records, search: str) -> set[str]:
    """Return the homes that a search finds, so that all lists about homes are searched in the same way."""
    try:
        customers = homes_customers(town, records)
    except BillingError:  # the list of homes names the mistake
        customers = records.customers()
    found = select(search, homes_with_points(records), lambda home: searchable_home(home, customers))
    return {each.home for each in found}


def homes_with_points(records: Records) -> Iterator[Household]:
    """Yield all homes; a member has its metering points in place of a meter."""
    points = records.points()
    for home in records.households():
        named = ", ".join(dict.fromkeys(point.point for point in points.get(home.home, ())))
        yield replace(home, meter=named) if named else home


def searchable_home(home: Household, customers: Mapping[str, Customer]) -> Searchable:
    """Return what a search reads of a home and its customer."""
    former = (each.meter for each in home.former_meters)
    return searchable_customer(customers.get(home.home, NOBODY), home.home, *home.meters, *former)


class _Query:
    def __init__(self, search: str) -> None:
        self._words = _plain(search).split()
        self._phrase = f" {' '.join(self._words)} "
        self._has_number = len(self._words) > 1 and any(map(str.isdecimal, self._words))
        parts = _parts(search)
        self._whole = "".join(parts)
        # Banks print an IBAN in groups, so any run of parts may be one identifier.
        runs = ("".join(parts[first:end]) for end in range(len(parts) + 1) for first in range(end))
        self._quoted = {run for run in runs if len(run) >= SHORTEST_QUOTED}

    def rank(self, row: Searchable) -> int:
        """Return how well a row matches; 0 if it does not."""
        identifiers = {"".join(_parts(each)) for each in row.identifiers} - {""}
        text = f" {_plain(' '.join((row.name, *row.texts)))} "
        name = _plain(row.name).split()
        if self._has_number and self._phrase in text:  # Mill Lane 1 is not Mill Lane 12
            return 4
        if self._whole in identifiers or (self._words and all(word in text for word in self._words)):
            return 3
        if identifiers & self._quoted:
            return 2
        return int(len(name) > 1 and set(name) <= set(self._words))  # the name within a copied line


def _parts(text: str) -> list[str]:
    """Split a text in lower case at spaces, and at the signs that may surround an identifier."""
    return [part.rstrip(".") for part in re.findall(r"""[^\s<>()\[\]"',;:]+""", text.casefold())]


def _plain(text: str) -> str:
    """Return a text's words in lower-case ASCII, with one spelling for Müller, Mueller and Muller."""
    latin = (text if text.isascii() else unidecode(text)).casefold()
    return " ".join(re.findall(r"[^\W_]+", re.sub(r"(?<=[aou])e|(?<=a)a", "", latin)))
