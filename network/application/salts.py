"""Salts that keep a home from testing guesses against the hashes in headers and proofs (rules 9).

Both come from signed transactions. Every validator has these, while a home gets only its own, and cannot
guess another's signature.
"""

import hmac

from chaincode.api.records import Record, encode
from chaincode.api.state import LEDGER, Overlay
from chaincode.api.versions import HASHES_SALTED
from chaincode.registry.records import Client
from network.state.buckets import SECRET_KEY

HOME_ROLES = frozenset({"home", "meter"})
"""The roles of a customer's certificates. They are part of rules 9, so they must not change."""


class StateSecret(Record, frozen=True, kw_only=True):
    """The ledger's own record from which the salts of the state's tree are derived."""

    secret: str


def is_home(client: Client) -> bool:
    """Tell whether a client is a home, an agent or a meter, and not one of an organisation's own."""
    return client.role in HOME_ROLES or client.mandate is not None


def lacks_secret(overlay: Overlay, rules_version: int) -> bool:
    """Tell whether the next transaction of an organisation must give the state its secret."""
    return rules_version >= HASHES_SALTED and overlay.get(LEDGER, SECRET_KEY) is None


def write_secret(overlay: Overlay, raw: bytes) -> None:
    """Derive the state's secret from an organisation's signed transaction, and store it."""
    secret = hmac.digest(raw, b"wattloom state secret", "sha256")
    overlay.put(LEDGER, SECRET_KEY, encode(StateSecret(secret=secret.hex())))


def result_salt(raw: bytes, rules_version: int) -> tuple[int, int]:
    """Return `gas_wanted` and `gas_used` of a signed transaction's result, 63 bits each.

    The ledger counts no gas. These are the only fields beside code and data that CometBFT hashes.
    """
    if rules_version < HASHES_SALTED:
        return 0, 0
    salt = hmac.digest(raw, b"wattloom result salt", "sha256")
    return int.from_bytes(salt[:8], "big") >> 1, int.from_bytes(salt[8:16], "big") >> 1
