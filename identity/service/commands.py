"""The `wattloom identity` commands that manage a service's folder or call a running service.

`init`, `trust` and `rotate` manage the folder; the other commands call the service.
"""

import json
import os
import re
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import UTC, datetime
from enum import StrEnum
from pathlib import Path
from typing import Annotated, Any

import typer
from cryptography import x509
from cryptography.hazmat.primitives.serialization import Encoding

from identity import digests, files
from identity.certificates import Authority
from identity.client import IdentityClient, load_log_key
from identity.credentials import ClientIdentity, MeterIdentity, SigningKey, load_pem, load_roots
from identity.device_certificates import parse_device
from identity.device_chains import valid_from_s
from identity.digests import check_chain_id
from identity.parsing import to_seconds
from identity.passphrases import PassphraseFile, read_passphrase
from identity.service.folder import LedgerSettings, ServiceFolder, Settings
from identity.tls import LOOPBACK
from identity.wire import identity_pb2 as wire
from wattloom.formats import relative_to
from wattloom.terminal import AsJson, fail, host_and_port, require_replaceable, tell, warn

Service = Annotated[Path, typer.Argument(help="Folder of the identity service, such as service.")]
Root = Annotated[
    Path, typer.Option("--organisation", help="Folder of the organisation's root CA, such as ca/north.")
]
RootPassphraseFile = Annotated[
    Path | None,
    typer.Option(
        "--organisation-passphrase-file",
        help="File (mode 0600) with the passphrase of the root CA's key, such as root-passphrase.txt. "
        "Default: the key is not encrypted.",
    ),
]


def init(
    folder: Annotated[Path, typer.Argument(help="New or empty folder for the service, such as service.")],
    organisation: Root,
    manufacturer: Annotated[
        list[Path] | None,
        typer.Option(
            help="Root certificate (PEM) of a manufacturer whose meters may enrol, such as ca/acme/ca.pem. "
            "Default: none; add them with `wattloom identity trust`."
        ),
    ] = None,
    database: Annotated[
        str,
        typer.Option(
            help="Database URL: SQLite in the folder, or PostgreSQL such as postgresql://USER@HOST/NAME."
        ),
    ] = Settings().database,
    host: Annotated[
        list[str] | None,
        typer.Option(
            help="DNS name or IP address for the service's TLS certificate, such as identity.example.org. "
            "Default: this machine's loopback names."
        ),
    ] = None,
    gateway: Annotated[
        list[str] | None,
        typer.Option(
            parser=host_and_port,
            metavar="HOST:PORT",
            help="Address of a ledger gateway, such as 127.0.0.1:7460; needs --gateway-ca and --registrar. "
            "Default: certificates are not announced on a ledger.",
        ),
    ] = None,
    gateway_ca: Annotated[
        Path | None,
        typer.Option(
            help="TLS root certificate (PEM) of the gateways, such as ledger/tls/tls-ca.pem. Default: none."
        ),
    ] = None,
    registrar: Annotated[
        Path | None,
        typer.Option(
            help="Key folder of the registrar that announces certificates on the ledger, such as "
            "keys/office. Default: none."
        ),
    ] = None,
    chain_id: Annotated[
        str, typer.Option(help="Chain ID of the ledger, which meters sign, such as valley.")
    ] = Settings().chain_id,
    passphrase_file: PassphraseFile = None,
    organisation_passphrase_file: RootPassphraseFile = None,
) -> None:
    """Create the folder of an identity service, with an issuing CA below the organisation's root CA."""
    check_chain_id(chain_id)
    passphrase = read_passphrase(passphrase_file)
    ledger = _ledger(folder, gateway or [], gateway_ca, registrar, passphrase)
    root = Authority.load(organisation, password=read_passphrase(organisation_passphrase_file))
    made = ServiceFolder.create(
        folder,
        root,
        [load_pem(path)[0] for path in manufacturer or []],
        settings=Settings(database=database, chain_id=chain_id, ledger=ledger),
        hosts=tuple(host or LOOPBACK),
        password=passphrase,
    )
    typer.echo(
        f"identity service of {root.organisation}: {made.path}; clients trust {made.tls_path}/tls-ca.pem"
    )
    for name in made.manufacturers():
        tell(f"manufacturer {name} is trusted")
    typer.echo(f"give {made.path / 'log.pem'} to those who monitor the log; take the root's key offline")


def trust(
    folder: Service,
    manufacturer: Annotated[
        Path,
        typer.Argument(help="Root or intermediate CA (PEM) of the manufacturer, such as ca/acme/ca.pem."),
    ],
) -> None:
    """Trust a manufacturer, so that its meters may enrol.

    Send SIGHUP to a running service to reload the list.
    """
    name = ServiceFolder(folder).trust(load_pem(manufacturer)[0])
    typer.echo(f"manufacturer {name} is trusted; send SIGHUP to a running service")


def rotate(
    folder: Service,
    organisation: Root,
    passphrase_file: PassphraseFile = None,
    organisation_passphrase_file: RootPassphraseFile = None,
) -> None:
    """Rotate the issuing CA.

    Send SIGHUP to a running service: it switches to the new CA without downtime.
    """
    root = Authority.load(organisation, password=read_passphrase(organisation_passphrase_file))
    service = ServiceFolder(folder, password=read_passphrase(passphrase_file))
    if root.organisation != (expected := service.issuers().organisation):
        fail(f"--organisation {organisation}: is the CA of {root.organisation}, not of {expected}")
    made = service.rotate(root)
    typer.echo(f"issuing CA {made}; send SIGHUP to a running service")


def _ledger(
    folder: Path, gateways: list[str], gateway_ca: Path | None, registrar: Path | None, passphrase: str | None
) -> LedgerSettings | None:
    """Return the ledger settings from the three options, or None if none is given; fail if only some are."""
    if not gateways and gateway_ca is None and registrar is None:
        return None
    if not gateways or gateway_ca is None or registrar is None:
        fail("--gateway, --gateway-ca and --registrar: give all three, or none")
    load_roots(gateway_ca)
    ClientIdentity.load(registrar, password=passphrase)
    return LedgerSettings(
        gateways=gateways,
        tls_ca=relative_to(folder, gateway_ca),
        registrar=relative_to(folder, registrar),
    )


Address = Annotated[
    str,
    typer.Option(
        "--service", parser=host_and_port, metavar="HOST:PORT", help="Address of the identity service."
    ),
]
TlsCa = Annotated[
    Path,
    typer.Option(
        "--tls-ca", help="TLS root certificate (PEM) of the service, such as service/tls/tls-ca.pem."
    ),
]
LogKey = Annotated[
    Path | None,
    typer.Option(
        "--log-key",
        help="Public key (PEM) of the certificate log, such as service/log.pem: verify that the log holds "
        "the new certificate. Default: not verified.",
    ),
]
As = Annotated[Path, typer.Option("--as", help="Key folder of the registrar, such as keys/office.")]
USUAL_ADDRESS = "127.0.0.1:7470"
SHA256_BYTES = 32


class ReasonName(StrEnum):
    """Why a certificate is revoked."""

    UNSPECIFIED = "unspecified"
    KEY_COMPROMISE = "key-compromise"
    AFFILIATION_CHANGED = "affiliation-changed"
    SUPERSEDED = "superseded"
    CESSATION_OF_OPERATION = "cessation-of-operation"

    @property
    def value_on_wire(self) -> wire.Reason.ValueType:
        """The reason's number."""
        return wire.Reason.Value(f"REASON_{self.name}")


def enrol(
    meter: Annotated[
        Path, typer.Argument(help="Folder with the meter's key and certificates, such as meters/1.")
    ],
    out: Annotated[
        Path, typer.Option("--out", help="Folder for the new key and certificate, such as operational/1.")
    ],
    tls_ca: TlsCa,
    service: Address = USUAL_ADDRESS,
    log_key: LogKey = None,
    manufactured_at: Annotated[
        datetime | None,
        typer.Option(
            formats=["%Y-%m-%dT%H:%M:%SZ"],
            help="Time of manufacture in UTC, such as 2026-03-01T08:00:00Z. Default: when the meter's "
            "certificates had all become valid.",
        ),
    ] = None,
    passphrase_file: PassphraseFile = None,
) -> None:
    """Enrol a meter: present its manufacturer's certificate, and get one from the organisation."""
    with _client(service, tls_ca, log_key) as client:
        passphrase = read_passphrase(passphrase_file)
        identity = MeterIdentity.load(meter, password=passphrase)
        made_at_s = (
            valid_from_s(identity.chain)
            if manufactured_at is None
            else to_seconds(manufactured_at.replace(tzinfo=UTC))
        )
        ClientIdentity.require_room(out)
        enrolled = client.enrol(identity, manufactured_at_s=made_at_s, key=SigningKey.generate())
        enrolled.save(out, password=passphrase)
    typer.echo(f"client {enrolled.client_id}: {out / 'client.pem'}; keep {out / 'client.key'} to yourself")


def renew(
    present: Annotated[
        Path, typer.Argument(help="Folder with the current key and certificate, such as operational/1.")
    ],
    out: Annotated[
        Path, typer.Option("--out", help="Folder for the new key and certificate, such as operational/2.")
    ],
    tls_ca: TlsCa,
    service: Address = USUAL_ADDRESS,
    log_key: LogKey = None,
    passphrase_file: PassphraseFile = None,
) -> None:
    """Renew a meter's certificate, with a new key."""
    with _client(service, tls_ca, log_key) as client:
        passphrase = read_passphrase(passphrase_file)
        identity = ClientIdentity.load(present, password=passphrase)
        ClientIdentity.require_room(out)
        renewed = client.renew(identity, key=SigningKey.generate())
        renewed.save(out, password=passphrase)
    typer.echo(f"client {renewed.client_id}: {out / 'client.pem'}; {present} is not taken any more")


def revoke(
    certificate_id: Annotated[
        str,
        typer.Argument(
            help="SHA-256 of the certificate in 64 hexadecimal digits, as printed by `wattloom identity "
            "list`."
        ),
    ],
    registrar: As,
    tls_ca: TlsCa,
    service: Address = USUAL_ADDRESS,
    reason: Annotated[
        ReasonName, typer.Option(help="Revocation reason, as in RFC 5280.")
    ] = ReasonName.UNSPECIFIED,
    passphrase_file: PassphraseFile = None,
) -> None:
    """Revoke a certificate permanently, in the service and on the ledger.

    The meter can enrol again. To prevent that, use `wattloom identity bar`.
    """
    wanted = _digest("CERTIFICATE_ID", certificate_id)
    with _client(service, tls_ca) as client:
        operator = ClientIdentity.load(registrar, password=read_passphrase(passphrase_file))
        client.revoke(operator, wanted, reason=reason.value_on_wire)
    typer.echo(f"revoked {certificate_id}")
    if reason is ReasonName.KEY_COMPROMISE:
        tell(
            "note: the meter can enrol again with its manufacturer's key. If the meter or that key was "
            "stolen, run `wattloom identity bar LFDI`; `wattloom identity list` shows the LFDI."
        )


def bar(
    meter: Annotated[
        str,
        typer.Argument(
            help="The meter's LFDI in 40 hexadecimal digits, as printed by `wattloom identity list`, or its "
            "certificate from the manufacturer, such as meters/1/meter.pem."
        ),
    ],
    registrar: As,
    tls_ca: TlsCa,
    service: Address = USUAL_ADDRESS,
    lift: Annotated[
        bool, typer.Option("--lift", help="Lift the bar, so that the meter can enrol again.")
    ] = False,
    passphrase_file: PassphraseFile = None,
) -> None:
    """Bar a stolen meter from enrolling again, and revoke its certificate."""
    lfdi = _lfdi(meter)
    with _client(service, tls_ca) as client:
        operator = ClientIdentity.load(registrar, password=read_passphrase(passphrase_file))
        answer = client.bar(operator, bytes.fromhex(lfdi), lift=lift)
    if answer.revoked_certificate_id:
        typer.echo(f"revoked {answer.revoked_certificate_id.hex()}")
    typer.echo(f"meter {lfdi} is no longer barred" if lift else f"meter {lfdi} is barred")
    if not (lift or answer.has_enrolled):
        warn("this meter has never enrolled here; check its LFDI with `wattloom identity show`")


def _lfdi(meter: str) -> str:
    """Return the LFDI that was typed or that of a certificate file, or end the command with an error."""
    if re.fullmatch(r"[0-9a-fA-F]{40}", meter):
        return meter.lower()
    if not os.path.isfile(meter):  # noqa: PTH113 - `Path.is_file` raises an error for a very long name
        fail("METER: expected an LFDI of 40 hexadecimal digits, or a file such as meters/1/meter.pem")
    certificate = load_pem(Path(meter))[0]
    if parse_device(certificate).is_authority:
        fail(f"{meter}: begins with the certificate of a CA; give the meter's own")
    return digests.lfdi(certificate)


def list_certificates(
    registrar: As,
    tls_ca: TlsCa,
    service: Address = USUAL_ADDRESS,
    only_valid: Annotated[
        bool, typer.Option(help="Leave out revoked, replaced and expired certificates.")
    ] = False,
    as_json: AsJson = False,
    passphrase_file: PassphraseFile = None,
) -> None:
    """List the issued certificates, in the order of the log."""
    with _client(service, tls_ca) as client:
        operator = ClientIdentity.load(registrar, password=read_passphrase(passphrase_file))
        rows = [_row(each) for each in client.list(operator, only_valid=only_valid)]
    if as_json:
        typer.echo(json.dumps(rows, indent=2))
        return
    for row in rows:
        barred = ", meter barred" if row["barred"] else ""
        typer.echo(f"{row['index']:>6}  {row['certificate_id']}  {row['lfdi']}  {row['state']}{barred}")


def crl(
    out: Annotated[
        Path, typer.Option("--out", help="PEM file, such as revoked.pem; an earlier list is replaced.")
    ],
    tls_ca: TlsCa,
    service: Address = USUAL_ADDRESS,
    issuer: Annotated[
        str,
        typer.Option(
            help="SHA-256 of the issuing CA's certificate in 64 hexadecimal digits, as printed by "
            "`wattloom identity show`. Default: the current issuing CA."
        ),
    ] = "",
) -> None:
    """Download the newest certificate revocation list (CRL)."""
    wanted = _digest("--issuer", issuer) if issuer else b""
    require_replaceable("--out", out, mark="-----BEGIN X509 CRL-----")
    with _client(service, tls_ca) as client:
        loaded = x509.load_der_x509_crl(client.crl(wanted))
        files.replace(out, loaded.public_bytes(Encoding.PEM), mode=files.PUBLIC)
    typer.echo(f"{out}: {len(loaded)} revoked, next update {loaded.next_update_utc:%Y-%m-%dT%H:%M:%SZ}")


def _digest(what: str, text: str) -> bytes:
    """Read a SHA-256, or end the command with an error."""
    try:
        found = bytes.fromhex(text)
    except ValueError:
        found = b""
    if len(found) != SHA256_BYTES:
        fail(f"{what}: expected 64 hexadecimal digits")
    return found


@contextmanager
def _client(address: str, tls_ca: Path, log_key: Path | None = None) -> Iterator[IdentityClient]:
    key = None if log_key is None else load_log_key(log_key)
    with IdentityClient(address, ca_certificate=load_roots(tls_ca), log_key=key) as client:
        yield client


def _row(record: wire.Record) -> dict[str, Any]:
    return {
        "index": record.leaf_index,
        "certificate_id": record.certificate_id.hex(),
        "lfdi": record.lfdi,
        "name": record.name,
        "state": _state(record),
        "issued_at": _iso(record.issued_at_s),
        "not_after": _iso(record.not_after_s),
        "barred": record.barred,
        "on_ledger": record.on_ledger,
    }


def _state(record: wire.Record) -> str:
    if record.replaced_by:
        return f"replaced by {record.replaced_by.hex()}"
    return f"revoked {_iso(record.revoked_at_s)}" if record.revoked_at_s else "valid"


def _iso(seconds: int) -> str:
    return datetime.fromtimestamp(seconds, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
