"""A service's folder: `identity.yaml`, issuing authorities, log key, trusted manufacturers and TLS."""

import time
from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Final

import msgspec
import yaml
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat
from msgspec import Meta

from identity import files
from identity.certificates import BACKDATE_S, CLIENT_DAYS, Authority
from identity.credentials import ClientIdentity, SigningKey, load_pem, load_roots, to_pem
from identity.device_chains import verify_root
from identity.errors import KeyFileError
from identity.parsing import parse
from identity.service.errors import ServiceNotStarted
from identity.tls import LOOPBACK, TlsAuthority, TlsFolder
from wattloom.formats import FolderFormat, find_named

if TYPE_CHECKING:
    from identity.service.database import Database
    from identity.service.issuance import Issuers

SETTINGS_FILE: Final = "identity.yaml"

SERVICE_FOLDER: Final = FolderFormat("identity service")

PER_DAY: Final = 24
"""Maximum number of certificates issued to one meter in 24 hours."""

Positive = Annotated[int, Meta(ge=1)]


class LedgerSettings(msgspec.Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """Settings for the ledger that receives announcements. Paths are relative to the service's folder.

    Attributes
    ----------
    gateways : host:port of each, the preferred one first
    tls_ca : PEM of the root that vouches for them
    registrar : folder of the registrar's key and certificate, which sign the announcements
    """

    gateways: Annotated[list[str], Meta(min_length=1)]
    tls_ca: str
    registrar: str


class Settings(msgspec.Struct, frozen=True, forbid_unknown_fields=True, kw_only=True, omit_defaults=True):
    """The settings in `identity.yaml`. The path of a SQLite database is relative to the service's folder.

    Attributes
    ----------
    chain_id : the ledger that meters join; they sign its name
    certificate_days : how long a meter's certificate is valid
    certificates_per_day : that one meter may have issued in 24 hours
    calls_per_second, burst : that one address may make, in the long run and at once
    """

    database: str = "sqlite:///identity.db"
    chain_id: str = "wattloom"
    certificate_days: Positive = CLIENT_DAYS
    certificates_per_day: Positive = PER_DAY
    calls_per_second: Annotated[float, Meta(gt=0)] = 20.0
    burst: Positive = 100
    ledger: LedgerSettings | None = None

    @classmethod
    def read(cls, folder: Path) -> "Settings":
        """Read the settings in a folder; raise `ServiceNotStarted`, which names the invalid field."""
        path = folder / SETTINGS_FILE
        if not path.exists():
            raise ServiceNotStarted(
                f"{folder}: is not the folder of an identity service; make one with `wattloom identity init`"
            )
        SERVICE_FOLDER.require(folder)
        try:
            return msgspec.convert(_from_format_0(yaml.safe_load(files.read_public(path)) or {}), cls)
        except (msgspec.ValidationError, yaml.YAMLError) as error:
            raise ServiceNotStarted(f"{path}: {error}") from error

    def write(self, folder: Path) -> None:
        """Write a new file; raise `KeyFileError` if it exists."""
        text = yaml.safe_dump(msgspec.to_builtins(self), sort_keys=False) or "{}\n"
        files.write_new(folder / SETTINGS_FILE, text.encode(), mode=files.PRIVATE)
        SERVICE_FOLDER.write(folder, made_in=str(folder.resolve()))


def _from_format_0(stated: object) -> object:
    """Return settings with `chain_id` at the top: release a6a5cb2 wrote it below `ledger`."""
    match stated:
        case {"ledger": {"chain_id": chain_id, **ledger}, **rest} if "chain_id" not in rest:
            return {**rest, "chain_id": chain_id, "ledger": ledger}
    return stated


ISSUING: Final = "issuing"
LOG_KEY: Final = "log.key"
LOG_PUBLIC: Final = "log.pem"
MANUFACTURERS: Final = "manufacturers"
TLS: Final = "tls"


class ServiceFolder:
    """An identity service's folder; `password` decrypts the keys of its issuing CAs and of its log."""

    def __init__(self, path: Path, *, password: str | None = None) -> None:
        self.path: Final = path
        self.settings: Final = Settings.read(path)
        self._password = password

    @classmethod
    def create(
        cls,
        path: Path,
        organisation: Authority,
        manufacturers: Sequence[bytes],
        *,
        settings: Settings,
        hosts: Sequence[str] = LOOPBACK,
        password: str | None = None,
    ) -> "ServiceFolder":
        """Make the folder of a new service, with an issuing authority below the organisation's root."""
        if path.exists() and any(path.iterdir()):
            raise ServiceNotStarted(f"{path}: is not empty; nothing is overwritten")
        from identity.service.database import Database  # as in `issuers`

        Database(settings.database).close()  # raises a clear error if the URL is invalid
        trusted = {verify_root(root): root for root in manufacturers}
        start_s = int(time.time()) - BACKDATE_S
        issuing = _issuing(organisation, number=1, start_s=start_s)
        tls = TlsAuthority.create(f"{organisation.organisation} identity TLS", not_before_s=start_s)
        server = tls.issue_server(hosts, not_before_s=start_s)
        settings.write(path)
        issuing.save(path / ISSUING / "1", password=password)
        save_log_key(path, SigningKey.generate(), password)
        tls.save(path / TLS)
        server.save(path / TLS)
        folder = cls(path, password=password)
        for root in trusted.values():
            folder.trust(root)
        return folder

    @property
    def tls_path(self) -> Path:
        """Where the TLS key and certificates are."""
        return self.path / TLS

    def trust(self, root: bytes) -> str:
        """Trust a manufacturer's root or intermediate CA (DER), which may have expired; return its name."""
        name = verify_root(root)
        if (file := self.path / MANUFACTURERS / f"{name}.pem").exists():
            raise KeyFileError(f"{file}: exists already; nothing is overwritten")
        # Write atomically: a truncated file would make the certificates of all manufacturers unreadable.
        files.replace(file, to_pem((root,)), mode=files.PUBLIC)
        return name

    def manufacturers(self) -> dict[str, bytes]:
        """Return the DER roots that are trusted, by name."""
        return {path.stem: load_pem(path)[0] for path in sorted((self.path / MANUFACTURERS).glob("*.pem"))}

    def issuers(self) -> "Issuers":
        """Return the issuing authorities; raise `ServiceNotStarted` if there is none."""
        from identity.service.issuance import Issuers  # loads the database, which only services need

        numbers = self._numbers()
        if not numbers:
            raise ServiceNotStarted(f"{self.path / ISSUING}: holds no issuing authority")
        loaded = [
            Authority.load(self.path / ISSUING / str(number), password=self._password) for number in numbers
        ]
        return Issuers(loaded, days=self.settings.certificate_days)

    def rotate(self, organisation: Authority) -> Path:
        """Create the next issuing CA and return its folder. A running service uses it after a reload."""
        number = max(self._numbers(), default=0) + 1
        issuing = _issuing(organisation, number=number, start_s=int(time.time()) - BACKDATE_S)
        path = self.path / ISSUING / str(number)
        issuing.save(path, password=self._password)
        return path

    def log_key(self) -> SigningKey:
        """Return the key that signs the log's heads."""
        return SigningKey.load(self.path / LOG_KEY, password=self._password)

    def registrar(self, ledger: LedgerSettings) -> ClientIdentity:
        """Return the registrar that signs announcements; the service's passphrase opens an encrypted key."""
        path = find_named(self.path / SETTINGS_FILE, "ledger.registrar", ledger.registrar)
        return ClientIdentity.load(path, password=self._password)

    def ledger_roots(self, ledger: LedgerSettings) -> bytes:
        """Return the root CA certificate (PEM) that the ledger's gateways are verified against."""
        return load_roots(find_named(self.path / SETTINGS_FILE, "ledger.tls_ca", ledger.tls_ca))

    def tls(self) -> TlsFolder:
        """Return the server's TLS identity, which may be renewed while it runs."""
        return TlsFolder(self.tls_path)

    def database(self) -> "Database":
        """Open the database and bring it up to date. May raise `DatabaseUnusable`."""
        from identity.service.database import Database  # as in `issuers`

        url = self.settings.database
        if url.startswith("sqlite:///") and not url.startswith("sqlite:////"):
            url = f"sqlite:///{self.path.resolve() / url.removeprefix('sqlite:///')}"
        database = Database(url)
        database.migrate()
        return database

    def _numbers(self) -> list[int]:
        folders = (path.name for path in (self.path / ISSUING).glob("*") if path.name.isdecimal())
        return sorted(map(int, folders))


def _issuing(organisation: Authority, *, number: int, start_s: int) -> Authority:
    begins_s = max(start_s, parse(organisation.certificate).not_before_s)
    name = f"{organisation.organisation} issuing {number}"[:64]
    return organisation.issue_intermediate(name, not_before_s=begins_s)


def save_log_key(path: Path, key: SigningKey, password: str | None) -> None:
    """Write the log's key, and its public half for monitors."""
    key.save(path / LOG_KEY, password=password)
    public = key.public_key.native.public_bytes(Encoding.PEM, PublicFormat.SubjectPublicKeyInfo)
    files.write_new(path / LOG_PUBLIC, public, mode=files.PUBLIC)
