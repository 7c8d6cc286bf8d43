"""Read the families' deposits for statements of account and for the bookkeeping export.

The ledger cannot list its payments, so they come from the read model.
"""

import re
from collections.abc import Iterable
from contextlib import closing
from typing import Final

from msgspec.structs import replace
from sqlalchemy.exc import SQLAlchemyError

from chaincode.api.records import split_party
from market.billing.bank.account import AccountStatement, statement_of_account
from market.billing.bank.deposits import Deposit, deposits_of_account
from market.billing.bank.items import Receivables
from market.read_model.database import ViewDatabase
from market.read_model.records import AccountMovement, MovementKind
from market.read_model.views import Views
from market.storage.folder import Town
from market.storage.read_model_lag import lag_of
from market.tariffs.invoice_lines import to_cents
from wattloom.databases import DatabaseUnusable
from wattloom.messages import Message

PAID_IN, PAID_BACK = "deposit", "repaid"
"""How the ledger's references of deposits begin, which keeps them apart from those of invoices."""

BY_HAND: Final = re.compile(r"by-hand-\d+")
"""Matches the references of adjustments for months billed by hand. These are not real deposits."""

INCOMPLETE: Final = Message(
    "deposits may be missing, because the read model is not up to date; start the service"
)


def is_deposit(moved: AccountMovement) -> bool:
    """Tell whether a movement pays a family's deposit in or back."""
    return (
        moved.kind in (MovementKind.PAID_IN, MovementKind.PAID_OUT)
        and moved.subject.startswith((PAID_IN, PAID_BACK))
        and not BY_HAND.fullmatch(moved.subject.partition("-")[2])
    )


def read_deposits(town: Town, views: Views, homes: Iterable[str] | None = None) -> list[Deposit]:
    """Return the deposits of some homes or of all, the oldest first."""
    parties = None if homes is None else [town.party(home) for home in homes]
    return [
        Deposit(
            day=town.settings.calendar.day(moved.at_s),
            home=split_party(party_id)[1],
            reference=moved.subject.partition("-")[2],
            amount_cents=to_cents(moved.amount_nano),
        )
        for party_id, moved in views.payments((PAID_IN, PAID_BACK), parties)
        if is_deposit(moved)
    ]


def stored_deposits(town: Town) -> tuple[list[Deposit], list[Message]]:
    """Open the read model, and return all deposits, with a warning if some may be missing."""
    with town.records() as records:
        try:
            with closing(ViewDatabase(town.views_url)) as database:
                database.migrate()
                views = Views(database)
                return read_deposits(town, views), [INCOMPLETE] if lag_of(town, records, views) else []
        except (DatabaseUnusable, SQLAlchemyError):  # invoices and payments do not need the read model
            return [], [INCOMPLETE]


def with_deposits(books: Receivables, account: str, deposits: Iterable[Deposit]) -> AccountStatement:
    """Return an account's statement with its customer's deposits, which change none of its sums."""
    own = deposits_of_account(books, account, deposits)
    return replace(statement_of_account(books, account), deposits=own)


def home_statement(town: Town, views: Views, home: str) -> AccountStatement:
    """Return the statement of account of a home's latest customer, with deposits."""
    books = Receivables(town.invoices, home)
    return with_deposits(
        books, books.account_of(home), read_deposits(town, views, books.terms.homes_with(home))
    )
