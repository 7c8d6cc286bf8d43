"""Name the customers in a message, whose own words have the homes' names on the ledger."""

from collections.abc import Callable, Mapping
from contextlib import suppress
from copy import copy
from typing import Final

from flask import g
from sqlalchemy.exc import SQLAlchemyError

from market.billing.bills.key import BillingError
from market.office.customers.lookup import homes_customers
from market.office.customers.search import customers_version
from market.portal.context import the_portal
from market.portal.language import gettext
from market.users.permissions import CUSTOMER_DATA
from market.users.user_accounts import OFFICE
from wattloom.errors import WattloomError
from wattloom.messages import Message

OF_HOMES: Final = frozenset({"home", "homes", "other", "subject"})
"""The placeholders that may hold names of homes, alone or in a list."""

IN_LISTS: Final = frozenset({"names", "first", "second"})
"""The placeholders with which such a list is joined, beside numbered ones."""


def customer_name(home: str) -> str:
    """Return the name of a home's customer; empty if it has none, or the account may not see it."""
    return _customer_names().get(home, "") if _sees_names() else ""


def with_customers(message: Message) -> tuple[Message, dict[str, str]]:
    """Return a message that names customers in place of their homes, and each such name's home."""
    named = dict[str, str]()

    def name(value: str) -> str:
        labels = {home: home_label(home) for home in value.split(", ")}
        named.update({label: home for home, label in labels.items() if label != home})
        return ", ".join(labels[home] for home in value.split(", "))

    if _sees_names():
        with suppress(WattloomError, SQLAlchemyError):  # a message may be about the database itself
            return _with_names(message, name, is_list=False), named
    return message, {}


def _with_names(message: Message, name: Callable[[str], str], *, is_list: bool) -> Message:
    def holds_homes(key: str) -> bool:
        return key in OF_HOMES or (is_list and (key.isdecimal() or key in IN_LISTS))

    changed = copy(message)
    changed.values = {key: name(text) if holds_homes(key) else text for key, text in message.values.items()}
    changed.parts = {
        key: _with_names(part, name, is_list=holds_homes(key)) for key, part in message.parts.items()
    }
    return changed


def home_label(home: str) -> str:
    """Return how a page calls a home. A treasurer does not know the members' names on the ledger."""
    if home.isdecimal() or not home.isprintable():  # `homes` may also be a count
        return home
    portal = the_portal()
    if name := customer_name(home):
        return name if portal.town.mode.has_treasurer else f"{name} ({home})"
    if portal.town.mode.has_treasurer and _sees_names() and (household := portal.records.household(home)):
        return gettext("New member at %(meter)s", meter=household.meter)
    return home


def _sees_names() -> bool:
    account = g.get("account")
    return account is not None and account.role in OFFICE and CUSTOMER_DATA.is_met_by(account.permissions)


def _customer_names() -> Mapping[str, str]:
    if "customer_names" not in g:
        portal = the_portal()
        version = customers_version(portal.town, portal.records)
        g.customer_names = portal.by_size.until_changed("customer names", version, _read_customer_names)
    names: Mapping[str, str] = g.customer_names
    return names


def _read_customer_names() -> dict[str, str]:
    portal = the_portal()
    try:
        customers = homes_customers(portal.town, portal.records)
    except BillingError:  # a mistake in customers.yaml must not close pages that do without it
        customers = portal.records.customers()
    return {home: str(customer.name) for home, customer in customers.items()}
