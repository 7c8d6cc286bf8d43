"""Time-based one-time codes (TOTP): six digits that change every 30 seconds. Source: RFC 6238."""

import secrets
from base64 import b32encode
from typing import Final
from urllib.parse import quote

from cryptography.hazmat.primitives.hashes import SHA1
from cryptography.hazmat.primitives.twofactor import InvalidToken
from cryptography.hazmat.primitives.twofactor.totp import TOTP

STEP_S: Final = 30
DIGITS: Final = 6
KEY_BYTES: Final = 20
OFF: Final = 1
"""The number of 30-second steps by which a phone's clock may be fast or slow."""


def new_key() -> bytes:
    """Return a new random TOTP secret for an authenticator app."""
    return secrets.token_bytes(KEY_BYTES)


def link(key: bytes, account: str) -> str:
    """Return the URI that an authenticator app reads from the QR code."""
    secret = b32encode(key).decode()
    return f"otpauth://totp/Wattloom:{quote(account)}?secret={secret}&issuer=Wattloom"


def step_of(key: bytes, code: str, *, now_s: int) -> int | None:
    """Return the 30-second step to which a code belongs; None if it matches no step near `now_s`."""
    if len(key) != KEY_BYTES:
        return None
    totp = TOTP(key, DIGITS, SHA1(), STEP_S)  # noqa: S303 - what all apps take
    digits = code.replace(" ", "").encode()
    for step in range(now_s // STEP_S - OFF, now_s // STEP_S + OFF + 1):
        try:
            totp.verify(digits, step * STEP_S)
        except InvalidToken:
            continue
        return step
    return None
