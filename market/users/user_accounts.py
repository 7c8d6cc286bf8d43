"""Portal accounts, with their roles and homes.

The utility invites, by links that work once. Links and passwords are stored as hashes.

AccountError  something that a person typed cannot be used; the sentence is for them
"""

import hashlib
import secrets
from collections.abc import Iterable, Sequence
from enum import StrEnum
from itertools import chain, count
from typing import Any, Final

import msgspec
from sqlalchemy import (
    ColumnElement,
    Connection,
    Row,
    RowMapping,
    Table,
    Update,
    bindparam,
    delete,
    func,
    insert,
    select,
    update,
)
from werkzeug.security import check_password_hash, generate_password_hash

from market import inventory
from market.office.cells import spelled_out
from market.storage.folder import Town
from market.users import totp
from market.users.database import LONGEST_NAME, MIGRATIONS, accounts, api_tokens, invitations, metadata
from market.users.passkeys import Passkeys
from market.users.permissions import ALL_PERMISSIONS, Permission, as_stored, from_stored
from market.users.placed_orders import PlacedOrders
from market.users.stated_prices import PriceBook
from market.users.subscriptions import Subscriptions
from market.users.tokens import ApiTokens
from market.users.visits import Visits
from wattloom import DAY_S, databases
from wattloom.messages import TranslatedError

INVITED_S: Final = 14 * DAY_S
SHORTEST_PASSWORD, LONGEST_PASSWORD = 10, 200
FEWEST_GUESSES: Final = 10**6
"""A new password is refused if zxcvbn expects that an attacker finds it with fewer guesses."""
RATED_CHARACTERS: Final = 32
"""Only the beginning of a password is rated, because the time for that grows steeply with the length."""
LINK_ID_DIGITS: Final = 12
MAX_GUEST_LINKS: Final = 100
"""Maximum number of unused guest invitations per home. A further invitation deletes the oldest, so that a
home cannot fill the database.
"""
MAX_SIGN_OUTS: Final = 500
"""Maximum number of signed-out sessions that an account lists. A further sign-out ends all of its sessions,
which empties the list.
"""
SECRETS: Final = frozenset(
    {"password", "sessions", "signed_out", "code_key", "digest"}
    | {"visitor", "invited_by", "permissions", "subject"}
)
"""Columns left out of every export, because they hold secrets or concern staff."""


class Role(StrEnum):
    """The kind of an account."""

    HOME = "home"
    """See and steer one home."""
    GUEST = "guest"
    """See one home."""
    STAFF = "staff"
    """See all homes of the utility, and do the work that its permissions allow."""
    AUDITOR = "auditor"
    """See all homes, to check their bills."""


OFFICE: Final = frozenset({Role.STAFF, Role.AUDITOR})
"""The utility's own people."""


class AccountError(TranslatedError):
    """A user's input is invalid; the message is meant for them."""


class Account(msgspec.Struct, frozen=True, kw_only=True):
    """Someone who may sign in.

    Fields
    ------
    home : empty for the utility's own people
    sessions : the number that open sessions carry
    needs_code : whether a password alone does not do
    permissions : empty for all but staff
    is_local : False if it signs in through the market's OpenID Connect provider, and has no password
    is_locked : whether it needs a recovery link before it can sign in again
    unconfirmed_inviter : the colleague who has invited a staff account, until somebody else has confirmed it
    """

    name: str
    role: Role
    home: str
    sessions: int
    needs_code: bool = False
    permissions: tuple[Permission, ...] = ()
    is_local: bool = True
    is_locked: bool = False
    unconfirmed_inviter: str = ""


class AccountInvitation(msgspec.Struct, frozen=True, kw_only=True):
    """The role and home that an invitation link grants; with `account`, the link resets its password."""

    role: Role
    home: str
    account: str = ""
    invited_by: str = ""


class OpenLink(msgspec.Struct, frozen=True, kw_only=True):
    """An invitation that can still be used.

    Fields
    ------
    link_id : identifies the link, but cannot be used to sign in
    account : the account whose password the link resets; empty if it creates a new account
    invited_by : the account that has seen the link, or had it sent; empty if a command made it
    """

    link_id: str
    role: Role
    home: str
    account: str
    invited_by: str
    until_s: int


class Removal(msgspec.Struct, frozen=True, kw_only=True):
    """The result of removing an account: the account, and the guests and open links removed with it.

    `invited` lists the accounts that remain, although they were created from links that the removed account
    has seen.
    """

    account: Account
    guests: list[str]
    links: list[OpenLink]
    invited: list[Account]


class Accounts:
    """The database of portal accounts and invitations; `url` is as in `wattloom.databases`."""

    def __init__(self, url: str) -> None:
        self._database = databases.Database(url, migrations=MIGRATIONS)
        self._database.migrate()
        self.notices: Final = Subscriptions(self._database)
        self.orders: Final = PlacedOrders(self._database)
        self.passkeys: Final = Passkeys(self._database)
        self.prices: Final = PriceBook(self._database)
        self.tokens: Final = ApiTokens(self._database)
        self.visits: Final = Visits(self._database)

    @classmethod
    def of(cls, town: Town) -> "Accounts":
        """Open a market's accounts; raise `DatabaseUnusable` if the database is unusable or lost."""
        town.require_accounts()
        opened = cls(town.accounts_url)
        inventory.enter(town.path / inventory.ACCOUNTS)
        return opened

    def close(self) -> None:
        """Close the database."""
        self._database.close()

    def require_writable(self) -> None:
        """Raise `DatabaseUnusable` unless a write can be committed."""
        self._database.require_writable()

    def invite(
        self,
        role: Role,
        home: str,
        *,
        now_s: int,
        account: str = "",
        by: str = "",
        permissions: Iterable[Permission] = ALL_PERMISSIONS,
    ) -> str:
        """Create an invitation, and return its code, with which one person makes an account within two weeks.

        With `account`, the code resets that account's password instead, and its earlier codes end. The code
        ends with the account `by`, which gets to see it. `permissions` count only for a new staff account.
        """
        with self._database.writing() as connection:
            first = _FOR_A_HOME & invitations.c.home.not_in(_HOMES_WITH_ACCOUNTS)  # tells who was invited
            connection.execute(delete(invitations).where(invitations.c.until_s <= now_s, ~first))
            if account:
                connection.execute(delete(invitations).where(invitations.c.account == account))
            elif role is Role.GUEST:
                own = select(invitations.c.digest).where(_for_guests(home))
                oldest = own.order_by(invitations.c.until_s.desc()).offset(MAX_GUEST_LINKS - 1)
                connection.execute(delete(invitations).where(invitations.c.digest.in_(oldest)))
            invitation = AccountInvitation(role=role, home=home, account=account)
            return _invite(connection, invitation, now_s, by, as_stored(permissions))

    def invite_once(self, home: str, *, now_s: int, again_before_s: int = 0, by: str = "") -> str | None:
        """Return a code for a home's first account; None if it has one, or was invited.

        Invitations from before `again_before_s` do not count, and end. `by` is as in `invite`.
        """
        own = _FOR_A_HOME & (invitations.c.home == home)
        recent = select(invitations).where(own, invitations.c.until_s >= again_before_s + INVITED_S)
        with self._database.writing() as connection:
            for asked in (_HOMES_WITH_ACCOUNTS.where(accounts.c.home == home), recent):
                if connection.execute(asked).first():
                    return None
            connection.execute(delete(invitations).where(own))
            return _invite(connection, AccountInvitation(role=Role.HOME, home=home), now_s, by)

    def withdraw_invitation(self, code: str) -> None:
        """Delete the invitation with this code, as when its e-mail could not be sent."""
        with self._database.writing() as connection:
            connection.execute(delete(invitations).where(invitations.c.digest == _digest(code)))

    def withdraw_invitations(self, home: str, *, made_until_s: int) -> None:
        """Delete a home's invitations for residents that were created at or before `made_until_s`."""
        old = invitations.c.home == home, invitations.c.until_s <= made_until_s + INVITED_S
        with self._database.writing() as connection:
            connection.execute(delete(invitations).where(_FOR_A_HOME, *old))

    def open_links(self, *, now_s: int) -> list[OpenLink]:
        """Return the invitations that can still be used, by home."""
        return list(map(_link, self._database.rows(_LINKS.where(_is_open(now_s)))))

    def withdraw_link(self, link_id: str) -> OpenLink | None:
        """End the invitation with this ID, and return it; None if there is none."""
        same = func.substr(invitations.c.digest, 1, LINK_ID_DIGITS) == (link_id if link_id.isalnum() else "")
        with self._database.writing() as connection:
            row = connection.execute(_LINKS.where(same)).first()
            connection.execute(delete(invitations).where(same))
        return None if row is None else _link(row)

    def guest_links(self, home: str, *, now_s: int) -> list[OpenLink]:
        """Return the open invitations for new guests of a home."""
        return list(map(_link, self._database.rows(_LINKS.where(_for_guests(home), _is_open(now_s)))))

    def withdraw_open_links(self, *, now_s: int) -> int:
        """Delete all invitations and recovery links that can still be used, and return their number."""
        with self._database.writing() as connection:
            return connection.execute(delete(invitations).where(_is_open(now_s))).rowcount

    def lock(self, name: str) -> None:
        """End an account's password, passkeys and sessions, so that only a new recovery link opens it."""
        with self._database.writing() as connection:
            connection.execute(_signing_out_everywhere(name).values(password=""))
            self.passkeys.forget(connection, name)

    def locked_residents(self, *, invited_since_s: int) -> dict[str, list[str]]:
        """Return the names of locked residents by home, except those with a recovery link since a time."""
        recent = select(invitations.c.account).where(invitations.c.until_s >= invited_since_s + INVITED_S)
        locked = accounts.c.role == Role.HOME.value, accounts.c.password == "", accounts.c.name.not_in(recent)
        found: dict[str, list[str]] = {}
        for row in self._database.rows(select(accounts).where(*locked).order_by(accounts.c.name)):
            found.setdefault(row.home, []).append(row.name)
        return found

    def invited_homes(self) -> dict[str, int]:
        """Return, by home, when its latest unused invitation was created, Unix seconds."""
        rows = self._database.rows(select(invitations).where(_FOR_A_HOME).order_by(invitations.c.until_s))
        return {row.home: row.until_s - INVITED_S for row in rows}

    def homes_with_accounts(self) -> set[str]:
        """Return the homes that have an account with the role `HOME`; guests do not count."""
        return {row.home for row in self._database.rows(_HOMES_WITH_ACCOUNTS)}

    def invitation(self, code: str, *, now_s: int) -> AccountInvitation | None:
        """Return the invitation of a code; None if the code is unknown, used or expired."""
        known = invitations.c.digest == _digest(code), _is_open(now_s)
        with self._database.reading() as connection:
            row = connection.execute(select(invitations).where(*known)).mappings().first()
        if row is None:
            return None
        return AccountInvitation(
            role=Role(row["role"]), home=row["home"], account=row["account"], invited_by=row["invited_by"]
        )

    def accept(self, code: str, name: str, password: str, *, now_s: int) -> Account:
        """Make the account that a code is for, or give it a new password, and use up the code.

        A new password ends all sessions and open links, and removes codes, passkeys and the address for
        notices.

        Raises
        ------
        AccountError : name or password cannot be used, the name is taken, or the code has been used
        """
        invitation = self.invitation(code, now_s=now_s)
        ended = AccountError("This invitation was used or is too old. Ask your utility for a new one.")
        if invitation is None:
            raise ended
        returns = bool(invitation.account)
        name = invitation.account or plain_name(name)
        _check(name, password)
        hashed = generate_password_hash(password)
        with self._database.writing() as connection:
            same = invitations.c.digest == _digest(code)
            link = connection.execute(select(invitations).where(same)).mappings().first()
            known = connection.execute(_ACCOUNT, {"name": name}).mappings().first()
            if link is None or (returns and (not known or known["subject"])):
                raise ended
            if known and not returns:
                raise AccountError("This name is taken. Choose another one.")
            sessions = known["sessions"] + 1 if known else secrets.randbits(30)  # the name may be an old one
            connection.execute(delete(invitations).where(same))
            if known:
                connection.execute(delete(invitations).where(_own_links(_account(known))))
            connection.execute(delete(accounts).where(accounts.c.name == name))
            self.passkeys.forget(connection, name)
            row = {"name": name, "role": invitation.role.value, "home": invitation.home, "sessions": sessions}
            kept = {column: (known or link)[column] for column in ("invited_by", "permissions")}
            connection.execute(insert(accounts), row | kept | {"password": hashed})
            return _account(connection.execute(_ACCOUNT, {"name": name}).mappings().one())

    def sign_on(
        self, subject: str, name: str, permissions: Sequence[Permission]
    ) -> tuple[Account | None, Account | None]:
        """Give a provider's user these permissions, and return the account as it was and as it is.

        A new user gets an account under `name`, with a number if that is taken. A user without permissions
        gets no account, and is signed out of an existing one.
        """
        own = accounts.c.subject == subject
        with self._database.writing() as connection:
            before = connection.execute(select(accounts).where(own)).mappings().first()
            stored = {"permissions": as_stored(permissions)}
            if before is not None:
                sessions = before["sessions"] + (0 if permissions else 1)
                connection.execute(update(accounts).where(own).values(sessions=sessions, **stored))
            elif permissions:
                row = {"name": _free_name(connection, name), "role": Role.STAFF.value, "home": ""}
                secret = {"password": _NOBODY, "sessions": secrets.randbits(30), "subject": subject}
                connection.execute(insert(accounts), row | secret | stored)
            after = connection.execute(select(accounts).where(own)).mappings().first()
        return _account(before) if before else None, _account(after) if after else None

    def set_permissions(self, name: str, permissions: Iterable[Permission]) -> Account:
        """Replace the permissions of a staff account, and return the account as it was before.

        Raises
        ------
        AccountError : there is no such local staff account, or no administrator would stay
        """
        permissions = tuple(permissions)
        with self._database.writing() as connection:
            asked = {"name": name if name.isprintable() else ""}
            row = connection.execute(_ACCOUNT, asked).mappings().first()
            if row is None or (account := _account(row)).role is not Role.STAFF:
                raise AccountError("There is no such account. It may have been removed already.")
            if not account.is_local:
                raise AccountError("This account gets its permissions from its groups at each sign-in.")
            if Permission.ADMINISTRATION not in permissions:
                _keep_an_administrator(connection, account)
            own = update(accounts).where(accounts.c.name == name)
            connection.execute(own.values(permissions=as_stored(permissions)))
        return account

    def confirm(self, account: Account) -> bool:
        """Let a colleague's account approve; return False if it has changed since it was read."""
        same = (
            accounts.c.name == account.name,
            accounts.c.sessions == account.sessions,  # the name may belong to a new account by now
            accounts.c.invited_by != "",
        )
        with self._database.writing() as connection:
            return bool(connection.execute(update(accounts).where(*same).values(invited_by="")).rowcount)

    def account(self, name: str) -> Account | None:
        """Return an account by its name."""
        row = self._row(name)
        return None if row is None else _account(row)

    def of_session(self, name: str, number: int, session_id: str) -> Account | None:
        """Return the account of a session; None if the session has ended, alone or with all others."""
        row = self._row(name)
        if row is None or row["sessions"] != number or session_id in row["signed_out"].split():
            return None
        return _account(row)

    def sign_out(self, name: str, session_id: str) -> None:
        """End one session, so that no copy of its cookie works either."""
        with self._database.writing() as connection:
            own = accounts.c.name == name
            ended = (connection.scalar(select(accounts.c.signed_out).where(own)) or "").split()
            if len(ended) < MAX_SIGN_OUTS:
                listed = " ".join([*ended, session_id])
                connection.execute(update(accounts).where(own).values(signed_out=listed))
            else:
                connection.execute(_signing_out_everywhere(name))

    def stored_name(self, typed: str) -> str:
        """Return the stored account name that matches a typed name. The account need not exist.

        When release 0.2.0 truncated a long name, it kept any trailing spaces. Such an account is distinct
        from the account without the spaces. If only one of the two exists, either spelling finds it.
        """
        plain = plain_name(typed)
        padded = plain.ljust(LONGEST_NAME)
        spellings = (padded, plain) if len(typed) >= LONGEST_NAME else (plain, padded)
        return next((each for each in spellings if self._row(each) is not None), plain)

    def listed_name(self, typed: str) -> str:
        """Like `stored_name`, but also accept the escaped spelling that lists show to an operator."""
        listed = (each.name for each in self.everybody() if each.name != typed == spelled_out(each.name))
        return next(listed, None) or self.stored_name(typed)

    def sign_in(self, name: str, password: str) -> Account | None:
        """Return the account if the password is right; an unknown name takes as long as a wrong password."""
        row = self._row(self.stored_name(name))
        hashed = row["password"] if row is not None else ""
        right = check_password_hash(hashed or _NOBODY, password[:LONGEST_PASSWORD])
        return _account(row) if row is not None and right else None

    def change_password(self, name: str, old: str, new: str) -> Account:
        """Change a password, which ends all sessions and open links; return the account as it is then.

        Raises
        ------
        AccountError : the old password is wrong, or the new one cannot be used
        """
        known = self.sign_in(name, old)
        if known is None:
            raise AccountError("Your old password is wrong.")
        _check(name, new)
        self._end_sessions(name, password=generate_password_hash(new))
        return self.account(name) or known

    def of_home(self, home: str) -> list[Account]:
        """Return the accounts of a home."""
        with self._database.reading() as connection:
            rows = connection.execute(
                select(accounts).where(accounts.c.home == home).order_by(accounts.c.name)
            )
            return [_account(row) for row in rows.mappings()]

    def everybody(self) -> list[Account]:
        """Return all accounts: the utility's people first, then by home."""
        rows = self._database.rows(select(accounts).order_by(accounts.c.home, accounts.c.name))
        return [_account(row._mapping) for row in rows]  # noqa: SLF001 - public in SQLAlchemy

    def remove_guest(self, home: str, name: str) -> None:
        """Remove a guest of this home; do nothing if there is none."""
        found = self.account(name)
        if found is not None and (found.role, found.home) == (Role.GUEST, home):
            self.remove(name, now_s=0)

    def remove(self, name: str, *, now_s: int, fewest_staff: int = 0, save: bool = True) -> Removal:
        """Remove an account with its sessions, passkeys and notices, and all links that it has seen.

        Removing a resident also removes the guests whom that resident invited. Removing the last resident
        removes all guests, because nobody else could remove them. Removing a guest ends all of the home's
        invitations for guests, because the guest may have any of them. Without `save`, this is only a
        preview.

        Raises
        ------
        AccountError : there is no such account, or too few staff or no administrator would stay
        """
        with self._database.writing() as connection:
            # In a name of full length, trailing spaces count; see `stored_name`.
            if len(name) != LONGEST_NAME:
                name = plain_name(name)
            name = name if name.isprintable() else ""
            row = connection.execute(_ACCOUNT, {"name": name}).mappings().first()
            if row is None:
                raise AccountError("There is no such account. It may have been removed already.")
            account = _account(row)
            same = accounts.c.role == row["role"], accounts.c.home == account.home, accounts.c.name != name
            peers = connection.execute(select(func.count()).where(*same)).scalar_one()
            # Otherwise a clerk could replace the second person by an account of their own.
            confirmed = connection.scalar(select(func.count()).where(*same, accounts.c.invited_by == "")) or 0
            needed = min(fewest_staff, 1) if account.unconfirmed_inviter else fewest_staff
            if account.role is Role.STAFF and confirmed < needed:
                raise AccountError("Too few staff would stay. Ask the operator to remove this account.")
            if peers:  # the only staff account may go, because the operator can invite a new one
                _keep_an_administrator(connection, account)
            is_last = account.role is Role.HOME and not peers
            asked = select(accounts.c.name).where(_guests(accounts, account.home)).order_by(accounts.c.name)
            guests = list(
                connection.scalars(asked if is_last else asked.where(accounts.c.invited_by == name))
            )
            ending = _own_links(account) | (invitations.c.invited_by == name)
            ending |= _guests(invitations, account.home) if is_last else invitations.c.account.in_(guests)
            if account.role is Role.GUEST:
                ending |= _for_guests(account.home)
            links = list(map(_link, connection.execute(_LINKS.where(ending, _is_open(now_s)))))
            seen = select(accounts).where(accounts.c.invited_by == name, accounts.c.name.not_in(guests))
            invited = list(map(_account, connection.execute(seen.order_by(accounts.c.home)).mappings()))
            if save:
                connection.execute(delete(invitations).where(ending))
                for account_name in (name, *guests):
                    connection.execute(delete(accounts).where(accounts.c.name == account_name))
                    self.passkeys.forget(connection, account_name)
        return Removal(account=account, guests=guests, links=links, invited=invited)

    def export(self, home: str) -> dict[str, list[dict[str, object]]]:
        """Return the rows about a home's people, by table, without their secrets."""
        found = {}
        with self._database.reading() as connection:
            for table, own in _rows_of_home(home):
                shown = select(*(each for each in table.c if each.name not in SECRETS)).where(own)
                rows = connection.execute(shown).mappings()
                found[str(table.name)] = [{str(name): row[name] for name in row} for row in rows]
        return found

    def erase(self, home: str) -> None:
        """Erase all accounts of a home, and all that is kept about them."""
        with self._database.erasing() as connection:
            for table, own in _rows_of_home(home):
                connection.execute(delete(table).where(own))

    def check_code(self, name: str, code: str, *, now_s: int) -> bool:
        """Tell whether a one-time code is correct; each is accepted only once."""
        with self._database.writing() as connection:
            row = connection.execute(select(accounts).where(accounts.c.name == name)).mappings().first()
            step = None if row is None else totp.step_of(row["code_key"] or b"", code, now_s=now_s)
            if row is None or step is None or step <= row["code_step"]:
                return False
            connection.execute(update(accounts).where(accounts.c.name == name).values(code_step=step))
        return True

    def ask_for_codes(self, name: str, key: bytes | None, *, used_step: int = 0) -> None:
        """Require a one-time code from `key` at each password sign-in; None turns codes off.

        Setting a key ends all of the account's sessions and open links. The codes up to the time step
        `used_step` count as already used.
        """
        if key is None:
            self._change(name, code_key=None)
        else:
            self._end_sessions(name, code_key=key, code_step=used_step)

    def credentials_digest(self, name: str) -> bytes:
        """Return a hash of an account's password and one-time code key; empty for an unknown name."""
        row = self._row(name)
        if row is None:
            return b""
        return hashlib.sha256(row["password"].encode() + (row["code_key"] or b"")).digest()

    def end_sessions(self, name: str) -> None:
        """Sign an account out on all devices, and end its recovery link and its open links for guests."""
        self._end_sessions(name)

    def _end_sessions(self, name: str, **values: object) -> None:
        with self._database.writing() as connection:
            connection.execute(_signing_out_everywhere(name).values(values))
            if row := connection.execute(_ACCOUNT, {"name": name}).mappings().first():
                connection.execute(delete(invitations).where(_own_links(_account(row))))

    def _change(self, name: str, **values: object) -> None:
        with self._database.writing() as connection:
            connection.execute(update(accounts).where(accounts.c.name == name).values(**values))

    def _row(self, name: str) -> RowMapping | None:
        rows = (
            self._database.rows(_ACCOUNT, name=name) if name.isprintable() else ()
        )  # PostgreSQL refuses NUL
        return rows[0]._mapping if rows else None  # noqa: SLF001 - public in SQLAlchemy


_ACCOUNT: Final = select(accounts).where(accounts.c.name == bindparam("name"))
_NOBODY: Final = generate_password_hash(secrets.token_hex())
_HOMES_WITH_ACCOUNTS: Final = select(accounts.c.home).where(accounts.c.role == Role.HOME.value)
_FOR_A_HOME: Final = (invitations.c.role == Role.HOME.value) & (invitations.c.account == "")
_LINKS: Final = select(invitations).order_by(invitations.c.home, invitations.c.until_s, invitations.c.digest)


def _keep_an_administrator(connection: Connection, leaving: Account) -> None:
    """Raise `AccountError` if `leaving` is the last administrator who can sign in without a provider."""
    if not _is_local_administrator(leaving):
        return
    others = select(accounts).where(accounts.c.role == Role.STAFF.value, accounts.c.name != leaving.name)
    if not any(_is_local_administrator(_account(each)) for each in connection.execute(others).mappings()):
        raise AccountError("This is the last administrator with a password. Appoint another one first.")


def _is_local_administrator(account: Account) -> bool:
    return account.is_local and Permission.ADMINISTRATION in account.permissions


def _free_name(connection: Connection, wanted: str) -> str:
    """Return a name for a new account, which is as near to `wanted` as the existing accounts allow."""
    name = plain_name("".join(filter(str.isprintable, wanted)))[: LONGEST_NAME - 10].rstrip() or "staff"
    names = chain([name], (f"{name} ({number})" for number in count(2)))
    return next(each for each in names if not connection.execute(_ACCOUNT, {"name": each}).first())


def _guests(table: Table, home: str) -> ColumnElement[bool]:
    return (table.c.role == Role.GUEST.value) & (table.c.home == home)


def _for_guests(home: str) -> ColumnElement[bool]:
    """Return the SQL condition for the invitations that make a new guest of a home."""
    return _guests(invitations, home) & (invitations.c.account == "")


def _is_open(now_s: int) -> ColumnElement[bool]:
    return invitations.c.until_s > now_s


def _signing_out_everywhere(name: str) -> Update:
    own = update(accounts).where(accounts.c.name == name)
    return own.values(sessions=accounts.c.sessions + 1, signed_out="")


def _own_links(account: Account) -> ColumnElement[bool]:
    """Return the SQL condition for an account's recovery links, and the guest links it may have made."""
    recovery = invitations.c.account == account.name
    if account.role is not Role.HOME:
        return recovery
    is_own = invitations.c.invited_by.in_((account.name, ""))
    return recovery | (_for_guests(account.home) & is_own)


def _link(row: Row[Any]) -> OpenLink:
    return OpenLink(
        link_id=row.digest[:LINK_ID_DIGITS],
        role=Role(row.role),
        home=row.home,
        account=row.account,
        invited_by=row.invited_by,
        until_s=row.until_s,
    )


def _invite(
    connection: Connection, invitation: AccountInvitation, now_s: int, by: str, permissions: str | None = None
) -> str:
    code = secrets.token_urlsafe(16)
    row = msgspec.to_builtins(invitation) | {"digest": _digest(code), "until_s": now_s + INVITED_S}
    connection.execute(insert(invitations), row | {"invited_by": by, "permissions": permissions})
    return code


def _rows_of_home(home: str) -> list[tuple[Table, ColumnElement[bool]]]:
    """Return each table with the condition that selects a home's rows; `accounts` comes last."""
    names = select(accounts.c.name).where(accounts.c.home == home)
    return [
        (table, table.c.home == home if "home" in table.c else table.c.account.in_(names))
        for table in sorted(metadata.tables.values(), key=lambda each: each is accounts)
        if table is not api_tokens  # only staff have them
    ]


def _account(row: RowMapping) -> Account:
    return Account(
        name=row["name"],
        role=Role(row["role"]),
        home=row["home"],
        sessions=row["sessions"],
        needs_code=row["code_key"] is not None,
        permissions=from_stored(row["permissions"]) if row["role"] == Role.STAFF else (),
        is_local=row["subject"] is None,
        is_locked=not row["password"],
        unconfirmed_inviter=row["invited_by"] if row["role"] == Role.STAFF else "",
    )


def _digest(code: str) -> str:
    return hashlib.sha256(code.encode()).hexdigest()


def plain_name(name: str) -> str:
    """Normalise a typed name to the form in which new accounts are stored. This is idempotent."""
    return name.strip().casefold()[:LONGEST_NAME].rstrip()


def _check(name: str, password: str) -> None:
    """Raise `AccountError` unless an account can have this stored name and this password."""
    if not name or not name.isprintable():
        raise AccountError("Choose a name, such as your e-mail address.")
    if not SHORTEST_PASSWORD <= len(password) <= LONGEST_PASSWORD:
        raise AccountError("Choose a password with at least 10 characters, such as three words.")
    if name in password.casefold():
        raise AccountError("Your password holds your name. Choose one that is harder to guess.")
    if _is_common(password):
        raise AccountError("This password is too common. Choose another one, such as three unrelated words.")


def _is_common(password: str) -> bool:
    from zxcvbn import zxcvbn  # its word lists take memory, and few requests need them

    guesses = zxcvbn(password[:RATED_CHARACTERS], ["wattloom"])["guesses"]
    return bool(guesses < FEWEST_GUESSES)
