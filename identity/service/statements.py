"""Build the byte strings that callers sign: a label for the call, followed by its fields.

Every field except the last has a fixed length.
"""

from hashlib import sha256
from typing import Final

from identity.wire import identity_pb2 as wire

_LABEL: Final = "wattloom/identity/{}/v1\0"

QUESTIONS_IN_A_CALL: Final = 20
"""The most questions of one `AskWitnesses` call; the service verifies a signature for each."""


def enrolment_request(nonce: bytes, manufactured_at_s: int, public_key: bytes) -> str:
    """Hash the enrolment fields that only this service checks; see `digests.enrolment_statement`."""
    made = manufactured_at_s.to_bytes(8, "big", signed=True)
    return sha256(_statement("request", nonce, made, public_key)).hexdigest()


def renewal(nonce: bytes, certificate_id: bytes, public_key: bytes) -> bytes:
    """Return a renewal's statement; the present key and the next one sign it."""
    return _statement("renew", nonce, certificate_id, public_key)


def revocation(nonce: bytes, certificate_id: bytes, reason: int) -> bytes:
    """Return the statement with which a registrar revokes a certificate."""
    return _statement("revoke", nonce, certificate_id, reason.to_bytes(1, "big"))


def barring(nonce: bytes, lfdi: bytes, *, lift: bool) -> bytes:
    """Return the statement with which a registrar bars a meter, or lifts the bar."""
    return _statement("bar", nonce, lfdi, bytes([lift]))


def listing(nonce: bytes, after_index: int, limit: int, *, only_valid: bool) -> bytes:
    """Return the statement with which a registrar lists certificates."""
    return _statement(
        "list", nonce, after_index.to_bytes(8, "big"), limit.to_bytes(4, "big"), bytes([only_valid])
    )


def answering(nonce: bytes, request: wire.SignExistenceRequest) -> bytes:
    """Return the bytes that a witness signs to submit its answers and fetch open requests."""
    answers = (
        each.epoch.to_bytes(8, "big") + each.lfdi + each.tree.to_bytes(4, "big") + each.blind_signature
        for each in request.signed
    )
    return _statement("answer", nonce, request.lfdi, sha256(b"".join(answers)).digest())


def reporting(nonce: bytes, lfdi: bytes, report: bytes) -> bytes:
    """Return the bytes that a meter signs to submit its receipts and fetch the requests for more."""
    return _statement("receipts", nonce, lfdi, sha256(report).digest())


def _statement(kind: str, nonce: bytes, *fields: bytes) -> bytes:
    return _LABEL.format(kind).encode() + sha256(nonce).digest() + b"".join(fields)
