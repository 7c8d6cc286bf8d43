"""A home's invoice terms: by month, quarter or year, and the instalment that it pays in between."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import date
from pathlib import Path
from typing import Final, Literal

from chaincode.api import Record
from chaincode.api.records import MalformedRecord, decode, encode
from identity import files
from market import inventory
from market.billing.bills.key import BillingError, damaged_file
from market.billing.invoicing.numbering import state_format

TERMS: Final = "terms.json"

InvoicePeriod = Literal["month", "quarter", "year"]

PERIOD_MONTHS: Final[Mapping[InvoicePeriod, int]] = {"month": 1, "quarter": 3, "year": 12}


class HomeTerms(Record, frozen=True, kw_only=True):
    """The terms that a clerk has entered for a home.

    Fields
    ------
    period : None: that of the market
    instalment_cents : for each month, with VAT; 0: none
    instalments_from : the first day of the first month that has one
    """

    period: InvoicePeriod | None = None
    instalment_cents: int = 0
    instalments_from: date | None = None


class _StoredTerms(Record, frozen=True, kw_only=True):
    homes: dict[str, HomeTerms]


@dataclass(frozen=True, slots=True)
class InvoiceTerms:
    """The market's default invoice period, and each home's own terms; a month is given by its first day."""

    period: InvoicePeriod = "month"
    homes: Mapping[str, HomeTerms] = field(default_factory=dict)

    def period_of(self, home: str) -> InvoicePeriod:
        """Return a home's own period, or else the market's."""
        return (self.homes[home].period if home in self.homes else None) or self.period

    def span(self, home: str, month: date, until: date | None) -> tuple[date, date]:
        """Return the first and last month of the invoice covering `month`, cut off at the home's last day."""
        count = PERIOD_MONTHS[self.period_of(home)]
        first = month.replace(month=month.month - (month.month - 1) % count)
        last = first.replace(month=first.month + count - 1)
        if until is None:
            return first, last
        return (month, month) if until < month else (first, min(last, until.replace(day=1)))

    def instalment_cents(self, home: str, month: date) -> int:
        """Return a home's instalment for a month; 0 if it pays none."""
        own = self.homes.get(home)
        return own.instalment_cents if own and (own.instalments_from or month) <= month else 0


def read_terms(folder: Path, period: InvoicePeriod) -> InvoiceTerms:
    """Read the terms in a folder of invoices, given the market's period. May raise `BillingError`."""
    try:
        return InvoiceTerms(period, decode((folder / TERMS).read_bytes(), _StoredTerms).homes)
    except FileNotFoundError:
        inventory.require(folder / TERMS, BillingError)
        return InvoiceTerms(period)
    except MalformedRecord as error:
        raise damaged_file(folder / TERMS, error) from error


def write_terms(folder: Path, homes: Mapping[str, HomeTerms]) -> None:
    """Store the terms of all homes durably; the caller holds the lock `writing`."""
    state_format(folder)
    own = {home: each for home, each in sorted(homes.items()) if each != HomeTerms()}
    inventory.write(folder / TERMS, encode(_StoredTerms(homes=own)), mode=files.PRIVATE)
