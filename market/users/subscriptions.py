"""Subscriptions to notices, and the log of sent ones; both are deleted with their account."""

import hashlib
import secrets
from enum import StrEnum
from typing import Final

import msgspec
from sqlalchemy import ColumnElement, delete, insert, select, update

from market.users.database import accounts, sent_notices, subscriptions
from wattloom import DAY_S
from wattloom.databases import Database

CONFIRM_WITHIN_S: Final = DAY_S


class Topic(StrEnum):
    """The topic of a notice."""

    INVOICE = "invoice"
    BILL = "bill"
    SILENCE = "silence"
    UNUSUAL = "unusual"


class Subscription(msgspec.Struct, frozen=True, kw_only=True):
    """A person's subscription to notices; events before `since_s` (market time) cause no notice."""

    account: str
    home: str
    address: str
    language: str
    topics: list[Topic]
    since_s: int
    is_confirmed: bool


class Subscriptions:
    """The tables of notices in the database of accounts."""

    def __init__(self, database: Database) -> None:
        self._database = database

    def of(self, account: str) -> Subscription | None:
        """Return an account's subscription."""
        return next(iter(self._list(subscriptions.c.account == account)), None)

    def confirmed(self) -> list[Subscription]:
        """Return the subscriptions whose e-mail address is confirmed."""
        return self._list(subscriptions.c.digest.is_(None))

    def choose(self, chosen: Subscription, *, code: str | None, now_s: int) -> None:
        """Save a subscription. Given a `code`, the address is unconfirmed until the user enters it."""
        row = {name: getattr(chosen, name) for name in ("account", "address", "language", "since_s")}
        row |= {"topics": " ".join(chosen.topics), "digest": code and _digest(code)}
        with self._database.writing() as connection:
            connection.execute(delete(subscriptions).where(subscriptions.c.account == chosen.account))
            connection.execute(insert(subscriptions), row | {"until_s": now_s + CONFIRM_WITHIN_S})

    def confirm(self, account: str, code: str, *, now_s: int) -> bool:
        """Confirm the address if this is the account's newest code and has not expired; return whether so."""
        own = subscriptions.c.account == account, subscriptions.c.digest == _digest(code)
        asked = update(subscriptions).where(*own, subscriptions.c.until_s > now_s).values(digest=None)
        with self._database.writing() as connection:
            return bool(connection.execute(asked).rowcount)

    def stop(self, account: str) -> None:
        """Delete an account's subscription, including its e-mail address."""
        with self._database.writing() as connection:
            connection.execute(delete(subscriptions).where(subscriptions.c.account == account))

    def sent(self, account: str) -> list[str]:
        """Return the keys of the notices recently sent to an account."""
        asked = select(sent_notices.c.notice).where(sent_notices.c.account == account)
        with self._database.reading() as connection:
            return sorted(connection.execute(asked).scalars())

    def claim(self, account: str, notice: str, *, at_s: int) -> bool:
        """Record that a notice is being sent; return False if a process has done so before."""
        with self._database.writing() as connection:
            if connection.execute(select(sent_notices).where(*_same(account, notice))).first():
                return False
            connection.execute(insert(sent_notices), {"account": account, "notice": notice, "at_s": at_s})
        return True

    def release(self, account: str, notice: str) -> None:
        """Allow a retry of a notice that was certainly not sent."""
        with self._database.writing() as connection:
            connection.execute(delete(sent_notices).where(*_same(account, notice)))

    def forget_sent(self, *, before_s: int) -> None:
        """Forget notices that are too old to be due again."""
        with self._database.writing() as connection:
            connection.execute(delete(sent_notices).where(sent_notices.c.at_s < before_s))

    def _list(self, where: ColumnElement[bool]) -> list[Subscription]:
        asked = select(subscriptions, accounts.c.home).join(accounts).where(where).order_by(accounts.c.name)
        with self._database.reading() as connection:
            return [
                Subscription(
                    account=row.account,
                    home=row.home,
                    address=row.address,
                    language=row.language,
                    topics=[Topic(each) for each in row.topics.split()],
                    since_s=row.since_s,
                    is_confirmed=row.digest is None,
                )
                for row in connection.execute(asked)
            ]


def new_code() -> str:
    """Return a code that confirms an address."""
    return secrets.token_urlsafe(16)


def _digest(code: str) -> str:
    return hashlib.sha256(code.encode()).hexdigest()


def _same(account: str, notice: str) -> tuple[ColumnElement[bool], ColumnElement[bool]]:
    return sent_notices.c.account == account, sent_notices.c.notice == notice
