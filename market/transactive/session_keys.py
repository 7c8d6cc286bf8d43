"""A participant's key for one masked session, and the masks that two participants derive from their keys.

Every pair shares a secret; of the two, one adds and the other subtracts a key stream made from it. Source:
Bonawitz et al. 2017, "Practical Secure Aggregation for Privacy-Preserving Machine Learning", section 4.0.1.
"""

from typing import Final

import numpy as np
from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey, X25519PublicKey
from cryptography.hazmat.primitives.ciphers import Cipher
from cryptography.hazmat.primitives.ciphers.algorithms import ChaCha20
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.kdf.hkdf import HKDF, HKDFExpand
from numpy.typing import NDArray

from network.chain.encoding import length_prefixed, sha256

KEY_BYTES: Final = 32


class RosterRefused(Exception):
    """A home refuses the roster (the list of homes among which it would mask its answers)."""


def digest(domain: bytes, *fields: bytes) -> bytes:
    """Return SHA-256 over length-prefixed fields, separated by use (`domain`)."""
    return sha256(b"".join(length_prefixed(field) for field in (domain, *fields)))


class SessionKey:
    """A participant's X25519 key for one session."""

    def __init__(self, session_id: str, private_key: bytes) -> None:
        self._key = X25519PrivateKey.from_private_bytes(private_key)
        # The empty field is a nonce, which is not needed because the key is new in each session.
        self._salt = digest(b"wattloom masking session v1", session_id.encode(), b"")
        self.public_key = self._key.public_key().public_bytes_raw()

    def agree(self, public_key: bytes) -> bytes:
        """Return the 32-byte secret that this home and the other one share, and nobody else knows.

        X25519 (RFC 7748), then HKDF-SHA256 (RFC 5869) bound to the session and to both public keys.
        """
        try:
            shared = self._key.exchange(X25519PublicKey.from_public_bytes(public_key))
        except ValueError as error:
            raise RosterRefused("a home's key is not a usable X25519 public key") from error
        info = digest(b"wattloom masking pair v1", *sorted((self.public_key, public_key)))
        return HKDF(algorithm=SHA256(), length=KEY_BYTES, salt=self._salt, info=info).derive(shared)


def pair_masks(secret: bytes, question: bytes, count: int) -> NDArray[np.uint64]:
    """Return a pair's masks for one question, (count,).

    They are ChaCha20 (RFC 8439) under a key for this question alone, so the nonce is zero.
    """
    key = HKDFExpand(algorithm=SHA256(), length=KEY_BYTES, info=question).derive(secret)
    stream = Cipher(ChaCha20(key, bytes(16)), mode=None).encryptor().update(bytes(8 * count))
    return np.frombuffer(stream, dtype="<u8").astype(np.uint64)
