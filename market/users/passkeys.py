"""Passkeys: a device signs people in by finger, face or PIN. Source: Web Authentication, level 3."""

import secrets
import threading
import time
from typing import Final, NamedTuple

from sqlalchemy import Connection, delete, insert, select, update
from webauthn import (
    generate_authentication_options,
    generate_registration_options,
    options_to_json,
    verify_authentication_response,
    verify_registration_response,
)
from webauthn.helpers import base64url_to_bytes, bytes_to_base64url
from webauthn.helpers.exceptions import WebAuthnException
from webauthn.helpers.structs import (
    AuthenticatorSelectionCriteria,
    PublicKeyCredentialCreationOptions,
    PublicKeyCredentialDescriptor,
    PublicKeyCredentialRequestOptions,
    ResidentKeyRequirement,
    UserVerificationRequirement,
)

from market.users.database import passkeys
from wattloom.databases import Database

CHALLENGE_BYTES: Final = 32
VALID_S: Final = 300
"""How long a challenge may be answered."""

_INVALID: Final = (WebAuthnException, ValueError, RecursionError)
"""The exceptions that the WebAuthn library raises for a wrong or malformed response."""


class Site(NamedTuple):
    """The site to which passkeys are bound; `name` is the host without its port."""

    name: str
    origin: str


class Passkey(NamedTuple):
    """A passkey of an account."""

    credential_id: str
    device: str
    made_s: int


def new_challenge() -> str:
    """Return a new challenge for one attempt."""
    return secrets.token_urlsafe(CHALLENGE_BYTES)


def ask(site: Site, challenge: str) -> str:
    """Return the WebAuthn options for signing in, as JSON."""
    return _text(
        generate_authentication_options(
            rp_id=site.name,
            challenge=base64url_to_bytes(challenge),
            user_verification=UserVerificationRequirement.REQUIRED,
        )
    )


def _text(options: PublicKeyCredentialCreationOptions | PublicKeyCredentialRequestOptions) -> str:
    return str(options_to_json(options))


class Passkeys:
    """The passkeys of all accounts."""

    def __init__(self, database: Database) -> None:
        self._database = database
        self._answered_s: dict[str, float] = {}
        self._lock = threading.Lock()

    def of(self, account: str) -> list[Passkey]:
        """Return an account's passkeys, the oldest first."""
        columns = passkeys.c.credential_id, passkeys.c.device, passkeys.c.made_s
        asked = select(*columns).where(passkeys.c.account == account).order_by(passkeys.c.made_s)
        with self._database.reading() as connection:
            return [Passkey(*row) for row in connection.execute(asked)]

    def offer(self, site: Site, account: str, challenge: str) -> str:
        """Return the WebAuthn options for creating a passkey, as JSON."""
        known = [
            PublicKeyCredentialDescriptor(id=base64url_to_bytes(each.credential_id))
            for each in self.of(account)
        ]
        return _text(
            generate_registration_options(
                rp_id=site.name,
                rp_name="Wattloom",
                user_name=account,
                challenge=base64url_to_bytes(challenge),
                exclude_credentials=known,
                authenticator_selection=AuthenticatorSelectionCriteria(
                    resident_key=ResidentKeyRequirement.REQUIRED,
                    user_verification=UserVerificationRequirement.REQUIRED,
                ),
            )
        )

    def add(self, site: Site, account: str, challenge: str, answer: str, *, device: str, now_s: int) -> bool:
        """Store the passkey that a browser has created; return False if its response is invalid."""
        try:
            made = verify_registration_response(
                credential=answer,
                expected_challenge=base64url_to_bytes(challenge),
                expected_rp_id=site.name,
                expected_origin=site.origin,
                require_user_verification=True,
            )
        except _INVALID:
            return False
        row = {
            "credential_id": bytes_to_base64url(made.credential_id),
            "account": account,
            "public_key": made.credential_public_key,
            "uses": made.sign_count,
            "device": device[:100],
            "made_s": now_s,
        }
        with self._database.writing() as connection:
            if connection.execute(
                select(passkeys).where(passkeys.c.credential_id == row["credential_id"])
            ).first():
                return False
            connection.execute(insert(passkeys), row)
        return True

    def sign_in(self, site: Site, challenge: str, credential_id: str, answer: str) -> str | None:
        """Return the account whose passkey has signed the challenge; None if none has."""
        same = passkeys.c.credential_id == credential_id
        with self._database.writing() as connection:
            row = connection.execute(select(passkeys).where(same)).mappings().first()
            if row is None:
                return None
            try:
                used = verify_authentication_response(
                    credential=answer,
                    expected_challenge=base64url_to_bytes(challenge),
                    expected_rp_id=site.name,
                    expected_origin=site.origin,
                    credential_public_key=row["public_key"],
                    credential_current_sign_count=row["uses"],
                    require_user_verification=True,
                )
            except _INVALID:
                return None
            if not self._use_up(challenge):
                return None
            connection.execute(update(passkeys).where(same).values(uses=used.new_sign_count))
        return str(row["account"])

    def _use_up(self, challenge: str) -> bool:
        """Mark a challenge as used, and return whether this is its first use.

        The session cookie alone cannot show this, because a copy of the cookie would contain the challenge
        again.
        """
        now_s = time.monotonic()
        with self._lock:
            self._answered_s = {
                each: at_s for each, at_s in self._answered_s.items() if at_s > now_s - VALID_S
            }
            is_first = challenge not in self._answered_s
            self._answered_s[challenge] = now_s
        return is_first

    def remove(self, account: str, credential_id: str) -> bool:
        """Remove one of an account's passkeys, and return whether it existed."""
        own = passkeys.c.account == account, passkeys.c.credential_id == credential_id
        with self._database.writing() as connection:
            return bool(connection.execute(delete(passkeys).where(*own)).rowcount)

    def forget(self, connection: Connection, account: str) -> None:
        """Forget all of an account's passkeys."""
        connection.execute(delete(passkeys).where(passkeys.c.account == account))
