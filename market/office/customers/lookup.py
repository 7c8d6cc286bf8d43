"""A market's customers: those in the records, plus those that only `customers.yaml` has.

The file also names the utility. Imports and edits go to the records alone, so the file keeps its comments.
"""

import hashlib
from datetime import date
from functools import lru_cache
from pathlib import Path
from typing import Final

from msgspec import UNSET
from msgspec.structs import replace

from market.billing.bank.payout_limit import PayoutLimit
from market.billing.bills.key import BillingError
from market.billing.customers import Customer, Customers, MarketCustomers, Utility, read_customers
from market.billing.home_tariffs import TariffChoices, highest_own_feed_in
from market.office.customers.second_person import (
    approval_limit_cents,
    has_four_eyes,
    is_needed,
    unapproved_ibans,
)
from market.storage.folder import Town
from market.storage.records import Records
from market.tariffs.tariff import Tariff
from wattloom.messages import Remedy, system_reason

CUSTOMERS: Final = "customers.yaml"
"""The file with the utility's invoice details and hand-kept customers; no invoice is written without it."""


def customers_of(town: Town, records: Records) -> MarketCustomers:
    """Return the utility and its customers; a customer's days are limited by both its home and the file.

    Raises
    ------
    BillingError : there is no `customers.yaml`, or it has a mistake
    """
    written = customers_in_file(town)
    if written is None:
        raise BillingError(
            "%(path)s: does not exist; write the utility's name, address and IBAN into it",
            path=town.path / CUSTOMERS,
            remedy=Remedy("or enter them in the console", page="office.community.show"),
        )
    stored = records.customers()
    households = records.households()
    homes, in_file = written.homes | stored, {}
    for household in households:
        if customer := homes.get(household.home):
            if household.home not in stored:
                in_file[household.home] = customer
            by_hand = written.homes.get(household.home, customer)  # the records keep days in households alone
            since = max(filter(None, (by_hand.since, household.since)), default=None)
            until = min(filter(None, (by_hand.until, household.until)), default=None)
            homes[household.home] = replace(customer, since=since, until=until)
    unapproved = unapproved_ibans(town, records, in_file)
    payable = sorted({*homes, *(each.home for each in households)}) if is_needed(town) else None
    utility = _as_sender(town, written.utility)
    return MarketCustomers(
        utility=utility,
        homes=homes,
        unapproved=unapproved,
        payable=payable,
        has_payout_limit=has_four_eyes(town),
    )


def payout_limit_of(town: Town) -> PayoutLimit | None:
    """Return the limit above which payouts need two people, or None if the market has none."""
    limit_cents = approval_limit_cents(town)
    return None if limit_cents is None else PayoutLimit(town.invoices, limit_cents=limit_cents)


def _as_sender(town: Town, utility: Utility) -> Utility:
    """Add what `market.toml` says about the utility's letters, so that each document stores it."""
    if town.settings.accounts.printed_reference:
        utility = replace(utility, printed_reference=True)
    if town.mode.has_treasurer and utility.has_members is UNSET:
        utility = replace(utility, has_members=True)
    return utility


def homes_customers(town: Town, records: Records) -> dict[str, Customer]:
    """Return the customers as they are stored, by home; raise `BillingError` for a mistake in the file."""
    written = customers_in_file(town)
    return (written.homes if written else {}) | records.customers()


def tariff_choices(town: Town, records: Records, home: str | None = None) -> dict[str, TariffChoices]:
    """Return the choices of tariff of the homes that have any, or of one home.

    A mistake in `customers.yaml` must not close the market, so only the records count until it is corrected.
    """
    try:
        written = customers_in_file(town)
    except BillingError:
        written = None
    homes = written.homes if written else {}
    if home is not None:
        homes = {home: homes[home]} if home in homes else {}
    return {name: each.tariffs for name, each in (homes | records.customers(home)).items() if each.tariffs}


def own_feed_in(town: Town, records: Records, tariff: Tariff, day: date) -> int | None:
    """Return the highest own feed-in price that counts for a day's `narrowest_prices`, nano per Wh."""
    choices = tariff_choices(town, records)
    homes = records.households_of(choices).values()
    return highest_own_feed_in(tariff, (choices[each.home] for each in homes if each.takes_part(day)), day)


def customer_of(town: Town, records: Records, home: str) -> Customer | None:
    """Return one home's customer as it is stored; raise `BillingError` for a mistake in the file."""
    if kept := records.customers(home):
        return kept[home]
    written = customers_in_file(town)
    return written.homes.get(home) if written else None


def customers_in_file(town: Town) -> Customers | None:
    """Read `customers.yaml`; None if it is missing. Raise `BillingError` for a mistake."""
    file = town.path / CUSTOMERS
    if not file.is_file():
        return None
    try:
        with file.open("rb") as content:
            digest = hashlib.file_digest(content, "sha256").digest()
    except OSError as error:
        raise BillingError(
            "%(file)s: cannot be read: %(reason)s", file=file, reason=system_reason(error)
        ) from error
    return _read(file, digest)


@lru_cache(maxsize=1)
def _read(file: Path, _digest: bytes) -> Customers:
    """Read the file once for each version of it: YAML of 2,000 homes takes seconds."""
    return read_customers(file)
