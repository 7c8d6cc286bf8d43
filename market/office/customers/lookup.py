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

from identity.digests import is_for_load_tests
from market.billing.bank.payout_limit import PayoutLimit
from market.billing.bills.key import BillingError
from market.billing.customers import Customer, Customers, MarketCustomers, Utility, read_customers
from market.billing.home_tariffs import decide_admission, highest_own_feed_in
from market.households.household import Household
from market.office.customers.second_person import (
    approval_limit_cents,
    has_four_eyes,
    is_needed,
    unapproved_ibans,
)
from market.storage.folder import Town
from market.storage.records import Records
from market.tariffs.admission import Admission
from market.tariffs.home_choices import TariffChoices
from market.tariffs.tariff import Tariff
from wattloom.messages import Remedy, system_reason

CUSTOMERS: Final = "customers.yaml"
"""The file with the utility's invoice details and hand-kept customers; no invoice is written without it."""

LOAD_TEST_WORDS: Final = {"en": "LOAD TEST, DO NOT PAY", "de": "LASTTEST, NICHT ZAHLEN"}
LONGEST_NAME: Final = 70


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
                customer = in_file[household.home] = _with_inherited(customer, household)
            by_hand = written.homes.get(household.home, customer)  # the records keep days in households alone
            since = max(filter(None, (by_hand.since, household.since)), default=None)
            until = min(filter(None, (by_hand.until, household.until)), default=None)
            homes[household.home] = replace(customer, since=since, until=until)
    unapproved = unapproved_ibans(town, records, in_file | written.partner_accounts)
    payable = sorted({*homes, *(each.home for each in households)}) if is_needed(town) else None
    utility = _as_sender(town, written.utility)
    return MarketCustomers(
        utility=utility,
        homes=homes,
        partners=written.partners,
        unapproved=unapproved,
        payable=payable,
        has_payout_limit=has_four_eyes(town),
    )


def payout_limit_of(town: Town) -> PayoutLimit | None:
    """Return the limit above which payouts need two people, or None if the market has none."""
    limit_cents = approval_limit_cents(town)
    return None if limit_cents is None else PayoutLimit(town.invoices, limit_cents=limit_cents)


def sender_name(town: Town, name: str) -> str:
    """Return the utility's name for documents and bank files, which is marked on a ledger for load tests."""
    if not is_for_load_tests(town.settings.chain_id):
        return name
    return f"{LOAD_TEST_WORDS[town.settings.language]} - {name}"[:LONGEST_NAME]


def _as_sender(town: Town, utility: Utility) -> Utility:
    """Add what `market.toml` says about the utility's letters, so that each document stores it."""
    utility = replace(utility, name=sender_name(town, utility.name))
    if town.settings.accounts.printed_reference:
        utility = replace(utility, printed_reference=True)
    if town.mode.has_treasurer and utility.has_members is UNSET:
        utility = replace(utility, has_members=True)
    return utility


def homes_customers(town: Town, records: Records) -> dict[str, Customer]:
    """Return the customers as they are stored, by home; raise `BillingError` for a mistake in the file."""
    written = customers_in_file(town)
    homes = dict(written.homes) if written else {}
    for name, household in records.households_of(homes).items():
        homes[name] = _with_inherited(homes[name], household)
    return homes | records.customers()


def account_holders(town: Town, records: Records) -> dict[str, Customer]:
    """Return `homes_customers`, and the other utilities by the names of their accounts."""
    written = customers_in_file(town)
    return (written.partner_accounts if written else {}) | homes_customers(town, records)


def _with_inherited(in_file: Customer, household: Household | None) -> Customer:
    """Give a customer of `customers.yaml` the former tenant's prices, unless it states its own."""
    if in_file.tariffs is not UNSET or household is None or not household.inherited_tariffs:
        return in_file
    return replace(in_file, tariffs=household.inherited_tariffs)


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
    households = records.households() if home is None else records.households_of([home]).values()
    choices = {each.home: each.inherited_tariffs for each in households if each.inherited_tariffs}
    choices |= {name: each.tariffs for name, each in homes.items() if each.tariffs is not UNSET}
    choices |= {name: each.tariffs or () for name, each in records.customers(home).items()}
    return {name: each for name, each in choices.items() if each}


def own_feed_in(town: Town, records: Records, tariff: Tariff, day: date) -> int | None:
    """Return the highest own feed-in price that counts for a day's `narrowest_prices`, nano per Wh."""
    return highest_own_feed_in(tariff, choices_of_day(town, records, day), day)


def admission_of(town: Town, records: Records, tariff: Tariff, day: date) -> Admission:
    """Decide whose prices count for a day that is to be opened with a stated tariff."""
    return StoredChoices(town, records).admission(tariff, day)


def choices_of_day(town: Town, records: Records, day: date) -> set[TariffChoices]:
    """Return the different choices of the homes that are customers on a day."""
    return StoredChoices(town, records).of_day(day)


class StoredChoices:
    """All homes' choices of tariff, which are read once for any number of days."""

    def __init__(self, town: Town, records: Records) -> None:
        self._choices = tariff_choices(town, records)
        self._homes = records.households_of(self._choices).values()
        self._is_peer_to_peer = town.settings.trading.kind == "peer-to-peer"

    def of_day(self, day: date) -> set[TariffChoices]:
        """Return the different choices of the homes that are customers on a day."""
        return {self._choices[each.home] for each in self._homes if each.takes_part(day)}

    def admission(self, tariff: Tariff, day: date) -> Admission:
        """Decide whose prices count for a day that is to be opened with a stated tariff."""
        return decide_admission(tariff, self.of_day(day), day, is_peer_to_peer=self._is_peer_to_peer)


def customer_of(town: Town, records: Records, home: str) -> Customer | None:
    """Return one home's customer as it is stored; raise `BillingError` for a mistake in the file."""
    if kept := records.customers(home):
        return kept[home]
    written = customers_in_file(town)
    in_file = written.homes.get(home) if written else None
    return in_file and _with_inherited(in_file, records.household(home))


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
