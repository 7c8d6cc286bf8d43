"""The YAML settings with which a hold node or a home's wallet connects to its ledger."""

from pathlib import Path
from typing import Annotated, ClassVar, TypeVar

import msgspec
import yaml
from msgspec import Meta

from identity import files
from identity.credentials import ClientIdentity, load_roots
from identity.digests import check_chain_id
from network.client import AsyncClient
from wattloom.formats import FolderFormat, find_named
from wattloom.yaml_form import as_record, read_yaml


class LedgerAccess(msgspec.Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """Settings for connecting to a ledger as a member; paths are relative to the settings file.

    Attributes
    ----------
    chain_id : the ledger's name, which every signature covers
    gateways : host:port of each, the preferred one first
    gateway_ca : PEM of the root that vouches for them
    member : folder of the member's key and certificate
    """

    FILE: ClassVar[str] = "wallet.yaml"
    FOLDER: ClassVar[FolderFormat] = FolderFormat("wallet")

    chain_id: str
    gateways: Annotated[list[str], Meta(min_length=1)]
    gateway_ca: str
    member: str

    def identity(self, folder: Path, password: str | None = None) -> ClientIdentity:
        """Return the member's key and certificate. May raise `KeyFileError`."""
        return ClientIdentity.load(find_named(folder / self.FILE, "member", self.member), password=password)

    def connect(self, folder: Path, password: str | None = None) -> AsyncClient:
        """Return a client of the ledger, on the running event loop."""
        return AsyncClient(
            self.gateways,
            ca_certificate=load_roots(find_named(folder / self.FILE, "gateway_ca", self.gateway_ca)),
            identity=self.identity(folder, password),
            chain_id=self.chain_id,
        )


Access = TypeVar("Access", bound=LedgerAccess)


def read_access(path: Path, kind: type[Access]) -> Access:
    """Read a file of settings; raise `FieldError` naming the field that is wrong."""
    kind.FOLDER.require(path.parent)
    return as_record(read_yaml(path), kind)


def write_access(path: Path, access: LedgerAccess) -> None:
    """Write a new settings file; raise `InvalidRequest` if its `chain_id` is not valid."""
    check_chain_id(access.chain_id)
    text = yaml.safe_dump(msgspec.to_builtins(access), sort_keys=False)
    files.write_new(path, text.encode(), mode=files.PRIVATE)
    access.FOLDER.write(path.parent, made_in=str(path.parent.resolve()))
