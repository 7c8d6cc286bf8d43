"""A hold node's folder: `hold.yaml`, the key that signs votes, and the keys that sign purses blindly."""

from pathlib import Path
from typing import TYPE_CHECKING, Annotated, ClassVar, Final

from msgspec import Meta

from chaincode.api.records import PositiveAmountNano
from chaincode.escrow.records import HoldNode
from identity import files
from identity.credentials import ClientIdentity, SigningKey
from identity.existence.signers import OpenSslSigner
from identity.existence.witness_keys import WitnessKey
from identity.parsing import parse
from market.holds.connection_settings import LedgerAccess, read_access, write_access
from market.holds.errors import HoldNodeUnusable
from network.client import AsyncClient
from wattloom.formats import FolderFormat

if TYPE_CHECKING:
    from market.holds.database import HoldDatabase

SETTINGS_FILE: Final = "hold.yaml"
KEY_FILE: Final = "hold.key"
SERIES: Final = "series"
HAS_DATABASE: Final = "has-database"
"""An empty file that is created after the database. If this file exists and the database is empty, the
database has been lost, and the node is not a new one.
"""


class HoldSettings(LedgerAccess, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """A hold node's settings.

    The node needs the role of settlement agent. As a relayer, it signs no purses and confirms no sales.

    Attributes
    ----------
    address : host:port by which payers reach the node
    amounts_nano : of the purses that it signs for its organisation
    record_s : seconds between two roots on the ledger, and between two questions to other organisations
    calls_per_second, burst : of one address, in the long run and at once
    """

    FILE: ClassVar[str] = SETTINGS_FILE
    FOLDER: ClassVar[FolderFormat] = FolderFormat("hold node")

    address: str
    database: str = "sqlite:///hold.db"
    amounts_nano: tuple[PositiveAmountNano, ...] = ()
    record_s: Annotated[int, Meta(ge=1)] = 600
    calls_per_second: Annotated[float, Meta(gt=0)] = 50.0
    burst: Annotated[int, Meta(ge=1)] = 500


class HoldFolder:
    """A hold node's folder, with its settings, keys and database; `password` decrypts the keys."""

    def __init__(self, path: Path, *, password: str | None = None) -> None:
        if not (path / SETTINGS_FILE).exists():
            raise HoldNodeUnusable(
                f"{path}: is not the folder of a hold node; make one with `wattloom hold init`"
            )
        self.path: Final = path
        self.settings: Final = read_access(path / SETTINGS_FILE, HoldSettings)
        self._password = password

    @classmethod
    def create(cls, path: Path, settings: HoldSettings, *, password: str | None = None) -> "HoldFolder":
        """Make the folder of a new node with a new key."""
        if path.exists() and any(path.iterdir()):
            raise HoldNodeUnusable(f"{path}: is not empty; nothing is overwritten")
        from market.holds.database import HoldDatabase  # as in `database`

        HoldDatabase(settings.database).close()  # names what is wrong with its URL
        write_access(path / SETTINGS_FILE, settings)
        SigningKey.generate().save(path / KEY_FILE, password=password)
        return cls(path, password=password)

    def key(self) -> OpenSslSigner:
        """Return the key that signs votes: the same commitment always gets the same signature."""
        pem = files.read_private(self.path / KEY_FILE)
        return OpenSslSigner(OpenSslSigner.read_scalar(pem, self._password))

    def tls_key(self) -> SigningKey:
        """Return the node's vote key as a `SigningKey`, to certify its TLS key."""
        return SigningKey.load(self.path / KEY_FILE, password=self._password)

    def member(self) -> ClientIdentity:
        """Return the member as which the node acts on the ledger."""
        return self.settings.identity(self.path, self._password)

    def registration(self, *, address: str | None = None) -> HoldNode:
        """Return this node's registration for the ledger."""
        member = parse(self.member().certificate)
        return HoldNode(
            organisation=member.organisation,
            public_key=self.key().spki,
            address=address or self.settings.address,
        )

    def connect(self) -> AsyncClient:
        """Return a client of the ledger, on the running event loop."""
        return self.settings.connect(self.path, self._password)

    def database(self, *, migrate: bool = True) -> "HoldDatabase":
        """Open the database, and apply pending migrations unless `migrate` is false.

        Raises
        ------
        DatabaseUnusable
        HoldNodeUnusable : the database is lost; with an empty database the node would sign commitment numbers
            again
        """
        from market.holds.database import HoldDatabase  # loads SQLAlchemy, which only servers need

        url = self.settings.database
        if url.startswith("sqlite:///") and not url.startswith("sqlite:////"):
            url = f"sqlite:///{self.path.resolve() / url.removeprefix('sqlite:///')}"
        database = HoldDatabase(url)
        mark = self.path / HAS_DATABASE
        if mark.exists() and database.is_empty():
            database.close()
            remedy = (
                "see that `database` in hold.yaml names it, or make a new node for the next term, "
                "and copy this one's series/ into it. A market's service does that if you delete hold.key"
            )
            raise HoldNodeUnusable(f"{self.path}: its database is lost; {remedy}")
        if migrate:
            database.migrate()
            mark.touch(mode=files.PRIVATE)
        else:
            database.require_known()
        return database

    def series_key(self, term: int, amount_nano: int) -> WitnessKey:
        """Return the key that signs purses of an amount in a term; raise `KeyFileError` if there is none."""
        return WitnessKey.load(self._series_path(term, amount_nano), password=self._password)

    def make_series_key(self, term: int, amount_nano: int) -> WitnessKey:
        """Return the key that signs purses of an amount in a term; create and store it if it is missing."""
        path = self._series_path(term, amount_nano)
        if not path.exists():
            WitnessKey.generate().save(path, password=self._password)
            files.sync_folder(path.parent)
        return self.series_key(term, amount_nano)

    def _series_path(self, term: int, amount_nano: int) -> Path:
        return self.path / SERIES / str(term) / f"{amount_nano}.key"
