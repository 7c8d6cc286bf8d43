"""The search of the office's lists. It takes what a clerk copies from a bank statement or an e-mail."""

import re
from collections.abc import Callable, Iterable, Iterator, Mapping
from functools import cached_property
from typing import Final, Generic, NamedTuple, TypeVar

from msgspec.structs import replace
from text_unidecode import unidecode

from market.billing.bills.key import BillingError
from market.billing.customers import Customer
from market.billing.index import stamp_of
from market.households.household import Household
from market.office.customers.lookup import CUSTOMERS, homes_customers
from market.storage.folder import Town
from market.storage.records import Records
from market.storage.size_cache import SizeCache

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
    texts: tuple[str, ...] = ()
    identifiers: tuple[str, ...] = ()


def searchable_customer(customer: Customer, *texts: str) -> Searchable:
    """Return what a search reads of a customer, with some further texts."""
    reference = customer.mandate.reference if customer.mandate else ""
    return Searchable(
        customer.name,
        (*customer.address, customer.number or "", customer.account_holder or "", *texts),
        (customer.email, customer.iban, reference),
    )


class _PlainRow(NamedTuple):
    """A row in the spelling in which it is compared."""

    text: str
    name_words: list[str]
    identifiers: set[str]

    @classmethod
    def of(cls, row: Searchable) -> "_PlainRow":
        text = _plain(" ".join((row.name, *row.texts)))
        identifiers = {"".join(_parts(each)) for each in row.identifiers} - {""}
        return cls(f" {text} ", _plain(row.name).split(), identifiers)


class SearchIndex(Generic[Row]):
    """Rows that are prepared for many searches. Preparing them takes most of the time of a single search.

    `prepared` may be shared with earlier indexes, whose unchanged rows are then not prepared again.
    """

    def __init__(
        self,
        rows: Iterable[Row],
        read: Callable[[Row], Searchable],
        prepared: dict[Searchable, _PlainRow] | None = None,
    ) -> None:
        self._rows = list(rows)
        self._read = read
        self._prepared = {} if prepared is None else prepared

    @cached_property
    def _plain_rows(self) -> list[_PlainRow]:
        searchables = list(map(self._read, self._rows))
        for each in searchables:
            if each not in self._prepared:
                self._prepared[each] = _PlainRow.of(each)
        return [self._prepared[each] for each in searchables]

    def select(self, search: str, among: Callable[[Row], bool] = lambda _: True) -> list[Row]:
        """Return the rows that match a search best, in their order; a blank search returns all."""
        search = search[:LONGEST_SEARCH]
        if not search.strip():
            return list(filter(among, self._rows))
        query = _Query(search)
        rows = zip(self._plain_rows, self._rows, strict=True)
        ranked = [(query.rank(plain), row) for plain, row in rows if among(row)]
        best = max((rank for rank, _ in ranked), default=0)
        return [row for rank, row in ranked if best and rank == best]


def select(search: str, rows: Iterable[Row], read: Callable[[Row], Searchable]) -> list[Row]:
    """Search rows once; see `SearchIndex.select`."""
    return SearchIndex(rows, read).select(search)


def matching_homes(town: Town, records: Records, search: str, cache: SizeCache | None = None) -> set[str]:
    """Return the homes that a search finds, so that all lists about homes are searched in the same way."""
    return {each.home for each in home_index(town, records, cache or SizeCache()).select(search)}


def home_index(
    town: Town, records: Records, cache: SizeCache, *, with_people: bool = True
) -> SearchIndex[Household]:
    """Return all homes, to be searched by their names and meters, and `with_people` by their customers."""

    def index() -> SearchIndex[Household]:
        customers = _readable_customers(town, records) if with_people else {}
        prepared: dict[Searchable, _PlainRow] = cache.until_changed("prepared rows", None, dict)
        return SearchIndex(
            _homes_with_points(records), lambda home: _searchable_home(home, customers), prepared
        )

    return cache.until_changed(("home search", with_people), customers_version(town, records), index)


def customers_version(town: Town, records: Records) -> tuple[int, str]:
    """Return a value that changes whenever a home or a customer does."""
    return records.homes_version(), stamp_of(town.path / CUSTOMERS)


def _readable_customers(town: Town, records: Records) -> dict[str, Customer]:
    try:
        return homes_customers(town, records)
    except BillingError:  # the list of homes names the mistake
        return records.customers()


def _homes_with_points(records: Records) -> Iterator[Household]:
    """Yield all homes; a member has its metering points in place of a meter."""
    points = records.points()
    for home in records.households():
        named = ", ".join(dict.fromkeys(point.point for point in points.get(home.home, ())))
        yield replace(home, meter=named) if named else home


def _searchable_home(home: Household, customers: Mapping[str, Customer]) -> Searchable:
    """Return what a search reads of a home and its customer."""
    former = (each.meter for each in home.former_meters)
    return searchable_customer(customers.get(home.home, NOBODY), home.home, *home.meters, *former)


class _Query:
    def __init__(self, search: str) -> None:
        self._words = _plain(search).split()
        self._word_set = set(self._words)
        self._phrase = f" {' '.join(self._words)} "
        self._has_number = len(self._words) > 1 and any(map(str.isdecimal, self._words))
        parts = _parts(search)
        self._whole = "".join(parts)
        # Banks print an IBAN in groups, so any run of parts may be one identifier.
        runs = ("".join(parts[first:end]) for end in range(len(parts) + 1) for first in range(end))
        self._quoted = {run for run in runs if len(run) >= SHORTEST_QUOTED}
        self._quoted |= {run.replace("-", "") for run in self._quoted if run.count("-") > 1}

    def rank(self, row: _PlainRow) -> int:
        """Return how well a row matches; 0 if it does not."""
        text, name, identifiers = row
        if self._has_number and self._phrase in text:  # Mill Lane 1 is not Mill Lane 12
            return 4
        if self._whole in identifiers or (self._words and all(map(text.__contains__, self._words))):
            return 3
        if identifiers & self._quoted:
            return 2
        return int(len(name) > 1 and self._word_set.issuperset(name))  # the name within a copied line


def _parts(text: str) -> list[str]:
    """Split a text in lower case at spaces, and at the signs that may surround an identifier."""
    return [part.rstrip(".") for part in re.findall(r"""[^\s<>()\[\]"',;:]+""", text.casefold())]


def _plain(text: str) -> str:
    """Return a text's words in lower-case ASCII, with one spelling for Müller, Mueller and Muller."""
    latin = (text if text.isascii() else unidecode(text)).casefold()
    return " ".join(re.findall(r"[^\W_]+", re.sub(r"(?<=[aou])e|(?<=a)a", "", latin)))
