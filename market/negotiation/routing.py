"""The backbone's servers, and which of them are responsible for a key.

A key's **place** is the SHA-256 of its DER SubjectPublicKeyInfo. The n servers, in the order of their
names, have places too, evenly spaced: the first 16 bits of server i (from 0) are i * 2^16 / n, rounded
down. The server whose first bits are nearest to a key's by XOR is responsible for it, and the next nearest
takes over if it fails. So the most significant bits decide, and no server is responsible for more than
twice as many keys as another. Sources: Dorri et al. (2019), SPB (Secure Private Blockchain), for routing on a
key's most significant bits; P. Maymounkov, D. Mazieres, "Kademlia", 2002.
"""

from hashlib import sha256
from pathlib import Path
from typing import Annotated, Final

import msgspec
import yaml
from msgspec import Meta

from chaincode.api.records import Name
from identity import files
from identity.credentials import load_roots
from identity.digests import HASH_BYTES
from market.negotiation.errors import BadAddress
from wattloom.terminal import is_address
from wattloom.yaml_form import FieldError, as_record, read_yaml

BACKBONE_FILE: Final = "backbone.yaml"
MAX_SERVERS: Final = 256
COPIES: Final = 2
"""How many servers hold a key's registration: the responsible one, and the next nearest."""


class BackboneFile(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """The backbone's configuration file, which lists its servers. Servers and homes use the same file.

    Attributes
    ----------
    tls_ca : PEM of the roots that vouch for the servers' TLS certificates, beside this file
    servers : host:port by name
    """

    tls_ca: str = "tls-ca.pem"
    servers: Annotated[dict[Name, str], Meta(min_length=1, max_length=MAX_SERVERS)]


class Backbone:
    """The backbone: the addresses of all its servers by name, and their TLS roots.

    Parameters
    ----------
    addresses : host:port by name
    ca_certificate : PEM of the roots that vouch for their TLS certificates
    """

    def __init__(self, addresses: dict[str, str], *, ca_certificate: bytes) -> None:
        self.addresses: Final = dict(sorted(addresses.items()))
        self.ca_certificate: Final = ca_certificate
        count = len(addresses)
        self._prefixes = {name: (number << 16) // count for number, name in enumerate(self.addresses)}

    @classmethod
    def load(cls, path: Path) -> "Backbone":
        """Read a backbone's file; raise `FieldError` or `KeyFileError` if it cannot be used."""
        file = as_record(read_yaml(path), BackboneFile)
        for name, address in file.servers.items():
            if not is_address(address):
                raise FieldError(f"servers.{name}", f"{address!r} is not an address; write host:port")
        return cls(file.servers, ca_certificate=load_roots(path.parent / file.tls_ca))

    def save(self, folder: Path) -> None:
        """Write the backbone's file and its roots into a folder. The roots come first, for readers."""
        files.make_folder(folder)
        files.replace(folder / "tls-ca.pem", self.ca_certificate, mode=files.PUBLIC)
        listed = yaml.safe_dump({"servers": self.addresses}).encode()
        files.replace(folder / BACKBONE_FILE, listed, mode=files.PUBLIC)

    def nearest(self, place: bytes) -> list[str]:
        """Return the names of the servers that hold a place's registration, the responsible one first."""
        prefix = int.from_bytes(place[:2], "big")
        return sorted(self._prefixes, key=lambda name: self._prefixes[name] ^ prefix)[:COPIES]


def place_of(public_key: bytes) -> bytes:
    """Return a key's address on the backbone: the SHA-256 of its DER public key."""
    return sha256(public_key).digest()


def read_place(text: str) -> bytes:
    """Parse a backbone address of 64 hexadecimal digits. May raise `BadAddress`."""
    try:
        place = bytes.fromhex(text)
    except ValueError:
        place = b""
    if len(place) != HASH_BYTES:
        raise BadAddress(f"{text[:80]!a} is not an address on the backbone: write its 64 hexadecimal digits")
    return place
