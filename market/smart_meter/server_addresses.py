"""Settings that give the addresses of the servers that a meter connects to."""

from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import msgspec
from msgspec import Meta

if TYPE_CHECKING:
    from identity.client import IdentityClient

Address = Annotated[
    str,
    Meta(pattern=r"(?a)\A[\w.:\[\]-]{1,260}:[0-9]{1,5}\Z", description="host:port, such as 127.0.0.1:7470"),
]


class ServiceAddress(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """An identity service; `ca` is the PEM file of its TLS root, relative to the settings."""

    address: Address
    ca: str

    def connect(self, folder: Path) -> "IdentityClient":
        """Return a client of the service. May raise `KeyFileError`."""
        from identity.client import IdentityClient  # loads gRPC, which settings do not need
        from identity.credentials import load_roots

        return IdentityClient(self.address, ca_certificate=load_roots(folder / self.ca))
