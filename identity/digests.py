"""Hash-based IDs, and the messages that CAs, meters and validators sign for the ledger to verify.

Nothing here needs OpenSSL.
"""

import re
from hashlib import sha256
from typing import Final

from identity import der
from identity.errors import InvalidRequest

P256_ORDER: Final = 0xFFFFFFFF00000000FFFFFFFFFFFFFFFFBCE6FAADA7179E84F3B9CAC2FC632551
"""Order n of the P-256 group. Source: SEC 2, 2.4.2."""

CHAIN_ID: Final = re.compile(r"[A-Za-z0-9][A-Za-z0-9._-]{0,49}")
CHAIN_ID_RULE: Final = "write 1 to 50 letters, digits, '.', '_' or '-', first a letter or digit"
LOAD_TEST_MARK: Final = "loadtest"

LFDI_BYTES = 20
SFDI_HEX_DIGITS = 9


def check_chain_id(chain_id: str) -> None:
    """Raise `InvalidRequest` unless this is a valid chain ID (the name of a ledger)."""
    if not CHAIN_ID.fullmatch(chain_id):
        raise InvalidRequest(f"chain id {chain_id[:80]!r}: {CHAIN_ID_RULE}")


def is_for_load_tests(chain_id: str) -> bool:
    """Return whether a ledger was made for load tests.

    The mark is part of the chain ID, which every signature covers, so it cannot be added later.
    """
    return chain_id == LOAD_TEST_MARK or chain_id.startswith(f"{LOAD_TEST_MARK}-")


def client_id(certificate: bytes) -> str:
    """Return a client's ID: the SHA-256 of its DER certificate, as 64 lower-case hexadecimal digits."""
    return sha256(certificate).hexdigest()


def signature_numbers(signature: der.Value) -> tuple[int, int]:
    """Return r and s of a certificate's signature field; raise `ValueError` unless it is ECDSA on P-256."""
    numbers = der.read(signature.expect(der.BIT_STRING)[1:]).parts()
    r, s = (number.integer() for number in numbers)
    if not (0 < r < P256_ORDER and 0 < s < P256_ORDER):
        raise ValueError("r and s must be in 1 .. n-1")
    return r, s


def canonical_certificate(certificate: bytes) -> bytes:
    """Return a certificate with the low-s form of its signature; anything else is returned unchanged.

    Anybody can replace s by n - s without the issuer's key, so both forms must count as one certificate.
    """
    return _with_s(certificate, high=False)


def _with_s(certificate: bytes, *, high: bool) -> bytes:
    try:
        tbs, algorithm, signature = der.read(certificate).parts()
        r, s = signature_numbers(signature)
    except ValueError:
        return certificate
    s = max(s, P256_ORDER - s) if high else min(s, P256_ORDER - s)
    numbers = der.tlv(der.SEQUENCE, der.encode_integer(r) + der.encode_integer(s))
    return der.tlv(der.SEQUENCE, tbs.encoded + algorithm.encoded + der.tlv(der.BIT_STRING, b"\x00" + numbers))


def lfdi(certificate: bytes) -> str:
    """Return a device's long-form identifier: the leftmost 160 bits of the SHA-256, 40 lower-case digits.

    Source: IEEE 2030.5-2018, 6.3.4. Unlike the standard, we hash the `canonical_certificate`.
    """
    return standard_lfdi(canonical_certificate(certificate))


def standard_lfdi(certificate: bytes) -> str:
    """Return the LFDI of a certificate exactly as it is encoded, which is how IEEE 2030.5 defines it."""
    return sha256(certificate).digest()[:LFDI_BYTES].hex()


def high_s_lfdi(certificate: bytes) -> str:
    """Return the LFDI on the label of a device whose manufacturer signed this certificate with a high s."""
    return standard_lfdi(_with_s(certificate, high=True))


def sfdi(lfdi: str) -> str:
    """Return the short-form identifier, for people to type: the LFDI's leftmost 36 bits and a check digit.

    Eleven decimal digits or fewer, padded with zeros, then one that makes the sum of all digits end in 0.
    Source: IEEE 2030.5-2018, 6.3.3.
    """
    digits = f"{int(lfdi[:SFDI_HEX_DIGITS], 16):011d}"
    return f"{digits}{-sum(map(int, digits)) % 10}"


HASH_BYTES: Final = 32


def leaf_hash(entry: bytes) -> bytes:
    """Return the Merkle tree hash of a leaf."""
    return sha256(b"\x00" + entry).digest()


def node_hash(left: bytes, right: bytes) -> bytes:
    """Return the Merkle tree hash of an inner node, from the hashes of its two children."""
    return sha256(b"\x01" + left + right).digest()


_LABEL: Final = b"wattloom/identity/succession/v1\0"


def succession_statement(ca_certificate: bytes) -> bytes:
    """Return the message that a CA signs to name its successor, given the successor's DER certificate."""
    return _LABEL + sha256(ca_certificate).digest()


def with_lengths(*fields: bytes) -> bytes:
    """Concatenate fields, each prefixed with its length in two bytes."""
    return b"".join(len(field).to_bytes(2, "big") + field for field in fields)


def agent_id(party_id: str, public_key: bytes) -> str:
    """Return the ID of an agent's key (DER SubjectPublicKeyInfo) for one home.

    It differs by home, so that one agent can serve many with one key.
    """
    return sha256(with_lengths(b"wattloom/identity/agent/v1", party_id.encode(), public_key)).hexdigest()


def enrolment_statement(
    chain_id: str, *, organisation: str, lfdi: str, replaces: str | None, request: str
) -> bytes:
    """Return what a meter signs to join an organisation, for the identity service and for the ledger.

    Parameters
    ----------
    replaces : the meter's present registration on the ledger, if it has one
    request : SHA-256 of what concerns the identity service alone
    """
    label = b"wattloom/identity/enrol/v1"
    names = (chain_id.encode(), organisation.encode())
    return with_lengths(label, *names, *map(bytes.fromhex, (lfdi, replaces or "", request)))


def seat_statement(chain_id: str, *, organisation: str, node: str, block_hash: str) -> bytes:
    """Return what a validator key signs to take the seat that a block has offered its node.

    A vote for a block never begins like this, so the signature can never serve as one.
    """
    names = (chain_id.encode(), organisation.encode(), node.encode())
    return with_lengths(b"wattloom/governance/seat/v1", *names, bytes.fromhex(block_hash))


def replacement_statement(chain_id: str, *, organisation: str, ca_certificate: bytes, until_s: int) -> bytes:
    """Return what a validator key signs to ask for a new CA; like `seat_statement`, it is never a vote."""
    texts = (chain_id.encode(), organisation.encode(), str(until_s).encode())
    return with_lengths(b"wattloom/governance/authority/v1", *texts, sha256(ca_certificate).digest())
