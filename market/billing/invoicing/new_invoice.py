"""An invoice that a run has made and not yet stored, with the figures for its table of slots."""

import pickle
import zlib
from collections.abc import Sequence
from datetime import date
from typing import NamedTuple

from market.billing.customers import Customer
from market.billing.invoicing.home_month import HomeMonth
from market.billing.invoicing.issued import IssuedInvoice
from market.billing.invoicing.months import Month
from market.tariffs.tariff import Tariff


class _Packed:
    """A home's monthly figures, compressed because a run holds all homes in memory at 150 kB each."""

    __slots__ = ("_packed",)

    def __init__(self, figures: HomeMonth) -> None:
        self._packed = zlib.compress(pickle.dumps(figures), level=1)

    def unpack(self) -> HomeMonth:
        figures: HomeMonth = pickle.loads(zlib.decompress(self._packed))  # noqa: S301 - it never left memory
        return figures


class MonthFigures(NamedTuple):
    """A home's month that is to be invoiced, by its first day."""

    first: date
    tariff: Tariff
    packed: _Packed
    has_days: bool

    @classmethod
    def of(cls, month: Month, customer: Customer, figures: HomeMonth) -> "MonthFigures":
        """Return a customer's figures of a month, packed, with its own tariff."""
        return cls(month.first, month.tariff_of(customer), _Packed(figures), bool(figures.days))


class NewInvoice:
    """An invoice to be stored, with the figures of each slot."""

    __slots__ = ("_months", "issued")

    def __init__(self, issued: IssuedInvoice, figures: HomeMonth | Sequence[MonthFigures]) -> None:
        self.issued = issued
        self._months: Sequence[tuple[_Packed, Tariff | None]] = (
            [(_Packed(figures), None)]
            if isinstance(figures, HomeMonth)
            else [(each.packed, each.tariff) for each in figures]
        )

    @property
    def figures(self) -> HomeMonth:
        """The figures of an invoice's month, or of the last of several; unpacked anew on each access."""
        return self._months[-1][0].unpack()

    def months(self, tariff: Tariff) -> list[tuple[HomeMonth, Tariff]]:
        """Return the figures and the tariff of each month; `tariff` counts if the figures came without."""
        return [(each.unpack(), own or tariff) for each, own in self._months]
