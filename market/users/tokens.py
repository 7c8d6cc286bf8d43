"""API tokens. Only their hashes are stored, and they end with the account that made them."""

import hashlib
import secrets
from collections.abc import Iterable
from typing import Any, Final

import msgspec
from sqlalchemy import Row, delete, insert, select

from market.users.database import api_tokens
from market.users.permissions import Permission, in_order
from wattloom import databases

PREFIX: Final = "wattloom_"
"""Lets secret scanners recognise a token."""
SECRET_BYTES: Final = 32
ID_DIGITS: Final = 12


class ApiToken(msgspec.Struct, frozen=True, kw_only=True):
    """A token without its secret.

    Fields
    ------
    account : the staff account that made it, and as which it acts
    permissions : it has those of these that the account still has
    """

    token_id: str
    label: str
    account: str
    permissions: tuple[Permission, ...]
    until_s: int


class ApiTokens:
    """The table of tokens."""

    def __init__(self, database: databases.Database) -> None:
        self._database = database

    def issue(self, account: str, label: str, permissions: Iterable[Permission], *, until_s: int) -> str:
        """Store a new token, and return its secret."""
        secret = PREFIX + secrets.token_urlsafe(SECRET_BYTES)
        row = {"digest": _digest(secret), "account": account, "label": label, "until_s": until_s}
        with self._database.writing() as connection:
            connection.execute(insert(api_tokens), row | {"permissions": " ".join(permissions)})
        return secret

    def find(self, secret: str, *, now_s: int) -> ApiToken | None:
        """Return the token of a secret; None if it is unknown, revoked or expired."""
        valid = api_tokens.c.digest == _digest(secret), api_tokens.c.until_s > now_s
        return next(map(_token, self._database.rows(select(api_tokens).where(*valid))), None)

    def all(self) -> list[ApiToken]:
        """Return all tokens, including expired ones, by their end."""
        return list(map(_token, self._database.rows(select(api_tokens).order_by(api_tokens.c.until_s))))

    def revoke(self, token: ApiToken) -> None:
        """Delete a token."""
        with self._database.writing() as connection:
            connection.execute(delete(api_tokens).where(api_tokens.c.digest.startswith(token.token_id)))


def _digest(secret: str) -> str:
    return hashlib.sha256(secret.encode(errors="replace")).hexdigest()


def _token(row: Row[Any]) -> ApiToken:
    return ApiToken(
        token_id=row.digest[:ID_DIGITS],
        label=row.label,
        account=row.account,
        permissions=in_order(row.permissions.split()),
        until_s=row.until_s,
    )
