"""Private P-256 keys, the certificates that vouch for them, and their folder on disk."""

import base64
import os
import re
from dataclasses import dataclass, field
from pathlib import Path
from typing import ClassVar, Self

from cryptography import x509
from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.asymmetric.utils import decode_dss_signature
from cryptography.hazmat.primitives.serialization import (
    BestAvailableEncryption,
    Encoding,
    NoEncryption,
    PrivateFormat,
    PublicFormat,
    load_pem_private_key,
)

from identity import certificate_profile, digests, files
from identity.errors import IdentityRejected, KeyFileError
from identity.parsing import load_certificate, malformed_is_ours, with_positive_serial
from identity.signatures import VerifyingKey, low_s, to_wire
from wattloom.loaded_certificates import note_loaded
from wattloom.messages import Message, Remedy, prefixed

_ECDSA_SHA256 = ec.ECDSA(hashes.SHA256())
_URI = b"pkcs11:"
_PEM_CERTIFICATE = re.compile(rb"-----BEGIN (?:X509 )?CERTIFICATE-----([^-]*)-----END ")
_DER_START = b"\x30\x82"


class SigningKey:
    """A P-256 private key that signs with ECDSA and SHA-256 in the 64-byte, low-s form."""

    __slots__ = ("_key", "public_key")

    def __init__(self, key: ec.EllipticCurvePrivateKey) -> None:
        self._key = key
        self.public_key = VerifyingKey(
            key.public_key().public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo)
        )

    @classmethod
    def generate(cls) -> "SigningKey":
        """Make a new key from the operating system's randomness."""
        return cls(ec.generate_private_key(ec.SECP256R1()))

    def sign(self, message: bytes) -> bytes:
        """Return the signature over `message`: r then s, 32 bytes each, low s."""
        return to_wire(self._key.sign(message, _ECDSA_SHA256))

    def sign_certificate(self, builder: x509.CertificateBuilder) -> bytes:
        """Return the DER certificate that `builder` describes, signed with low s."""
        drafted = builder.sign(self._key, hashes.SHA256())
        r, s = low_s(*decode_dss_signature(drafted.signature))
        return certificate_profile.encode_signed(drafted.tbs_certificate_bytes, r, s)

    def sign_crl(self, builder: x509.CertificateRevocationListBuilder) -> bytes:
        """Return the DER list of revoked certificates that `builder` describes, signed with low s."""
        drafted = builder.sign(self._key, hashes.SHA256())
        r, s = low_s(*decode_dss_signature(drafted.signature))
        return certificate_profile.encode_signed(drafted.tbs_certlist_bytes, r, s)

    def to_pem(self, password: str | None = None) -> bytes:
        """Return PKCS #8 PEM, encrypted if `password` gives a passphrase."""
        protection = BestAvailableEncryption(password.encode()) if password else NoEncryption()
        return self._key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, protection)

    @classmethod
    def from_pem(cls, pem: bytes, password: str | None = None) -> "SigningKey":
        """Read PEM, decrypted by `password`; raise `KeyFileError` unless it is a P-256 private key."""
        try:
            key = load_pem_private_key(pem, password.encode() if password and b"ENCRYPTED" in pem else None)
        except (ValueError, TypeError, UnsupportedAlgorithm) as error:
            raise KeyFileError(
                Message("private key: cannot be read, or its passphrase is wrong or missing")
            ) from error
        if not isinstance(key, ec.EllipticCurvePrivateKey) or not isinstance(key.curve, ec.SECP256R1):
            raise KeyFileError(Message("private key: must be on P-256; make one with `wattloom identity`"))
        return cls(key)

    @classmethod
    def in_hardware(cls, uri: str) -> "SigningKey":
        """Make a new key inside a token; `hardware` describes the URI and the errors."""
        from identity.hardware import HardwareKey  # loads PKCS #11, which few need

        return cls(HardwareKey.generate(uri))

    def save(self, path: Path, *, password: str | None = None) -> None:
        """Write the key, or a hardware key's URI, to a new 0600 file; raise `KeyFileError` if it exists."""
        uri = getattr(self._key, "uri", None)
        content = self.to_pem(password) if uri is None else f"{uri}\n".encode()
        files.write_new(path, content, mode=files.PRIVATE)

    @classmethod
    def load(cls, path: Path, *, password: str | None = None) -> "SigningKey":
        """Read a file; raise `KeyFileError` if others may read it or it holds no P-256 key."""
        content = files.read_private(path)
        try:
            if content.startswith(_URI):
                return cls._of_hardware(content)
            return cls.from_pem(content, password)
        except KeyFileError as error:
            raise KeyFileError(prefixed(path, error)) from error

    @classmethod
    def _of_hardware(cls, uri: bytes) -> "SigningKey":
        from identity.hardware import HardwareKey  # as in `in_hardware`

        return cls(HardwareKey(uri.decode("utf-8", "replace")))


@dataclass(frozen=True)
class Credential:
    """A key and its chain of DER certificates, from its own up to the root."""

    STEM: ClassVar[str]
    """The base name of the credential's two files: STEM.key (mode 0600) and STEM.pem."""

    key: SigningKey = field(repr=False)
    chain: tuple[bytes, ...]

    @property
    def certificate(self) -> bytes:
        """Its own DER certificate."""
        return self.chain[0]

    @property
    def public_key(self) -> VerifyingKey:
        """The key that verifies its signatures."""
        return self.key.public_key

    def sign(self, message: bytes) -> bytes:
        """Return the 64-byte signature over `message`."""
        return self.key.sign(message)

    @classmethod
    def require_room(cls, folder: Path) -> None:
        """Raise `KeyFileError` if `save` could not write into `folder`; write nothing."""
        place = next(place for place in (folder, *folder.absolute().parents) if place.exists())
        if not (place.is_dir() and os.access(place, os.W_OK)):
            raise KeyFileError(f"{folder}: cannot be written, because {place} is not a writable folder")
        for name in (f"{cls.STEM}.key", f"{cls.STEM}.pem"):
            if (folder / name).exists():
                raise KeyFileError(
                    f"{folder / name}: exists already; choose another folder, nothing is overwritten"
                )

    def save(self, folder: Path, *, password: str | None = None) -> None:
        """Write key and chain into `folder`, made if need be; raise `KeyFileError` rather than overwrite."""
        self.require_room(folder)
        self.key.save(folder / f"{self.STEM}.key", password=password)
        files.write_new(folder / f"{self.STEM}.pem", to_pem(self.chain), mode=files.PUBLIC)

    @classmethod
    def load(cls, folder: Path, *, password: str | None = None) -> Self:
        """Read what `save` wrote; raise `KeyFileError` if key and certificate do not belong together."""
        key = SigningKey.load(folder / f"{cls.STEM}.key", password=password)
        chain = load_pem(folder / f"{cls.STEM}.pem")
        if VerifyingKey.from_certificate(chain[0]).spki != key.public_key.spki:
            raise KeyFileError(
                Message(
                    "%(folder)s: %(name)s.pem is not the certificate of %(name)s.key",
                    folder=folder,
                    name=cls.STEM,
                )
            )
        return cls(key=key, chain=chain)


@dataclass(frozen=True)
class ClientIdentity(Credential):
    """A member's key and certificates."""

    STEM: ClassVar[str] = "client"

    @property
    def client_id(self) -> str:
        """The client's ID on the ledger: the SHA-256 of its certificate."""
        return digests.client_id(self.certificate)


@dataclass(frozen=True)
class AgentIdentity:
    """An agent's key, which a home has authorised to trade for it. It needs no certificate."""

    key: SigningKey = field(repr=False)
    party_id: str
    chain: ClassVar[tuple[bytes, ...]] = ()

    @property
    def client_id(self) -> str:
        """The ID under which the ledger knows this key as the home's agent."""
        return digests.agent_id(self.party_id, self.key.public_key.spki)

    def sign(self, message: bytes) -> bytes:
        """Return the 64-byte signature over `message`."""
        return self.key.sign(message)


@dataclass(frozen=True)
class MeterIdentity(Credential):
    """A meter's key and its certificates, up to the manufacturer's root."""

    STEM: ClassVar[str] = "meter"

    @property
    def lfdi(self) -> str:
        """The meter's ID on the ledger: its long-form device identifier (LFDI)."""
        return digests.lfdi(self.certificate)


def to_pem(chain: tuple[bytes, ...]) -> bytes:
    """Return the chain as PEM, in its order."""
    lines = []
    for certificate in chain:
        load_certificate(with_positive_serial(certificate))  # refuses what is no certificate
        text = base64.b64encode(certificate)
        body = [text[start : start + 64] for start in range(0, len(text), 64)]
        lines += [b"-----BEGIN CERTIFICATE-----", *body, b"-----END CERTIFICATE-----"]
    return b"".join(line + b"\n" for line in lines)


def load_roots(path: Path) -> bytes:
    """Read the CA certificates (PEM) used to verify a server; raise `KeyFileError` if there are none."""
    roots = to_pem(load_pem(path))
    note_loaded(path)
    return roots


def is_in_token(key_file: Path) -> bool:
    """Tell whether a key file holds the URI of a key in a hardware token, without opening the token."""
    try:
        return key_file.read_bytes().startswith(_URI)
    except OSError:
        return False


def load_pem(path: Path) -> tuple[bytes, ...]:
    """Read all certificates of a PEM file as DER; raise `KeyFileError` if there are none."""
    content = files.read_public(path)
    try:
        return parse_pem(content)
    except IdentityRejected as error:
        problem = Message("%(path)s: holds no readable PEM certificates", path=path)
        if content.startswith(_DER_START):
            problem.remedy = Remedy(
                "convert a binary certificate with `openssl x509 -inform DER -in FILE -out NEW.pem`"
            )
        raise KeyFileError(problem) from error


def parse_pem(content: bytes) -> tuple[bytes, ...]:
    """Return all certificates of a PEM text as DER; raise `IdentityRejected` if there are none."""
    with malformed_is_ours():
        # PowerShell writes UTF-16. Dropping its zero bytes also reads a chain joined from mixed files.
        chain = tuple(map(base64.b64decode, _PEM_CERTIFICATE.findall(content.replace(b"\0", b""))))
        for certificate in chain or (b"",):  # a file without any is refused too
            x509.load_der_x509_certificate(with_positive_serial(certificate))
    return chain
