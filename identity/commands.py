"""`wattloom identity`: make, renew and show keys and certificates; the service's commands join them."""

import json
import time
from base64 import b64encode
from datetime import UTC, datetime
from pathlib import Path
from typing import Annotated, Final

import msgspec
import typer

from identity.certificates import AUTHORITY_DAYS, BACKDATE_S, CLIENT_DAYS, METER_DAYS, Authority
from identity.credentials import SigningKey, load_pem
from identity.digests import succession_statement
from identity.parsing import Description, describe, to_seconds
from identity.passphrases import KeyPassphraseFile, PassphraseFile, read_passphrase
from identity.service import commands as service_commands
from identity.tls import TLS_DAYS, TlsAuthority, renew_tls
from wattloom import DAY_S
from wattloom.terminal import AsJson, Commands

INTERMEDIATE: Final = "intermediate"
"""The subfolder of a manufacturer's folder that holds the intermediate CA, which certifies meters."""

OVERLAP_DAYS: Final = 90

app = Commands(
    "identity",
    help="Manage keys and certificates, and run the service that enrols meters.",
    panels={
        "Certificate authorities (CAs) and keys": (
            "create-organisation",
            "issue-client",
            "issue-market-ca",
            "create-manufacturer",
            "issue-meter",
            "show",
            "renew-tls",
            "sign-successor",
        ),
        "Run the identity service": ("init", "serve", "trust", "rotate"),
        "Call the identity service": ("enrol", "renew", "revoke", "bar", "list", "crl", "monitor"),
    },
)

NewFolder = Annotated[
    Path, typer.Argument(help="Folder to create, such as ca/north. Existing keys are never overwritten.")
]
OutFolder = Annotated[
    Path, typer.Option("--out", help="Folder for the new key and its certificates, such as keys/ann.")
]
Days = Annotated[int, typer.Option(min=1, help="Validity of the certificate, in days.")]
KeyUri = Annotated[
    str | None,
    typer.Option(
        "--key-uri",
        help="PKCS #11 URI that creates the key in a hardware token (HSM), such as "
        "pkcs11:token=T;object=O?module-path=M&pin-source=file:P. Default: a key file in the folder.",
    ),
]
OrganisationName = Annotated[
    str,
    typer.Option(
        "--name", help="ID of the organisation or manufacturer, such as north: up to 64 of a-z, 0-9 and '-'."
    ),
]


@app.command("create-organisation")
def create_organisation(
    folder: NewFolder,
    name: OrganisationName,
    days: Days = AUTHORITY_DAYS,
    passphrase_file: PassphraseFile = None,
    key_uri: KeyUri = None,
) -> None:
    """Create an organisation's root CA, which may have issuing CAs below it."""
    authority = Authority.create(
        f"{name} CA",
        organisation=name,
        not_before_s=_start_s(),
        days=days,
        path_length=1,
        key=None if key_uri is None else SigningKey.in_hardware(key_uri),
    )
    authority.save(folder, password=read_passphrase(passphrase_file))
    typer.echo(f"organisation {name}: {folder / 'ca.pem'}; keep {folder / 'ca.key'} to yourself")


@app.command("issue-client")
def issue_client(
    organisation: Annotated[Path, typer.Argument(help="Folder of the organisation's CA, such as ca/north.")],
    name: Annotated[
        str, typer.Option(help="Pseudonym of the member, such as ann: up to 64 of a-z, 0-9 and '-'.")
    ],
    role: Annotated[
        str, typer.Option(help="Role of the member, such as home, settlement-agent or consortium-admin.")
    ],
    out: OutFolder,
    attribute: Annotated[
        list[str] | None,
        typer.Option(help="Attribute of the certificate as NAME=VALUE, such as feeder=f1. Default: none."),
    ] = None,
    days: Days = CLIENT_DAYS,
    passphrase_file: PassphraseFile = None,
    key_passphrase_file: KeyPassphraseFile = None,
) -> None:
    """Create a member's key and certificate."""
    attributes = _attributes(attribute or [])
    authority = Authority.load(organisation, password=read_passphrase(passphrase_file))
    client = authority.issue_client(
        name, role=role, attributes=attributes, not_before_s=_start_s(), days=days
    )
    client.save(out, password=read_passphrase(key_passphrase_file))
    typer.echo(f"client {client.client_id}: {out / 'client.pem'}; keep {out / 'client.key'} to yourself")


@app.command("issue-market-ca")
def issue_market_ca(
    organisation: Annotated[Path, typer.Argument(help="Folder of the organisation's CA, such as ca/north.")],
    out: Annotated[Path, typer.Option(help="Folder for the issuing CA, such as market-ca.")],
    passphrase_file: PassphraseFile = None,
) -> None:
    """Create an issuing CA for a new market, so that the root key never has to be on the market's machine.

    Give the folder to `wattloom market init --authority`. The network must run rules 4 or later.
    """
    Authority.load(organisation, password=read_passphrase(passphrase_file)).issue_market_authority().save(out)
    typer.echo(f"issuing CA: {out / 'ca.pem'}; take this folder to the market's machine")


@app.command("create-manufacturer")
def create_manufacturer(
    folder: NewFolder,
    name: OrganisationName,
    days: Days = AUTHORITY_DAYS,
    passphrase_file: PassphraseFile = None,
) -> None:
    """Create a meter manufacturer's root CA, and the intermediate CA that certifies its meters."""
    start_s = _start_s()
    root = Authority.create(f"{name} root", organisation=name, not_before_s=start_s, days=days, path_length=1)
    intermediate = root.issue_intermediate(f"{name} meters", not_before_s=start_s, days=days)
    passphrase = read_passphrase(passphrase_file)
    root.save(folder, password=passphrase)
    intermediate.save(folder / INTERMEDIATE, password=passphrase)
    typer.echo(f"manufacturer {name}: {folder / 'ca.pem'}; keep {folder / 'ca.key'} offline")


@app.command("issue-meter")
def issue_meter(
    manufacturer: Annotated[Path, typer.Argument(help="Folder of the manufacturer's CA, such as ca/acme.")],
    serials: Annotated[
        list[str],
        typer.Option(
            "--serial",
            help="Serial number of the meter, such as m-1: up to 64 of a-z, 0-9 and '-'. Repeat it for "
            "several meters, which each get a folder of that name in --out.",
        ),
    ],
    out: OutFolder,
    manufactured_at: Annotated[
        datetime | None,
        typer.Option(
            formats=["%Y-%m-%d", "%Y-%m-%dT%H:%M:%SZ"],
            help="Date or time of manufacture in UTC, such as 2026-03-01 or 2026-03-01T08:00:00Z. Default: "
            "now.",
        ),
    ] = None,
    days: Days = METER_DAYS,
    passphrase_file: PassphraseFile = None,
    key_passphrase_file: KeyPassphraseFile = None,
) -> None:
    """Create a meter's key and its manufacturer's certificate."""
    made_at_s = _now_s() if manufactured_at is None else to_seconds(manufactured_at.replace(tzinfo=UTC))
    authority = Authority.load(manufacturer / INTERMEDIATE, password=read_passphrase(passphrase_file))
    meters = {each: authority.issue_meter(each, manufactured_at_s=made_at_s, days=days) for each in serials}
    key_passphrase = read_passphrase(key_passphrase_file)
    for serial, meter in meters.items():
        folder = out if len(serials) == 1 else out / serial
        meter.save(folder, password=key_passphrase)
        typer.echo(f"meter {meter.lfdi}: {folder / 'meter.pem'}; keep {folder / 'meter.key'} to yourself")


@app.command("show")
def show(
    file: Annotated[
        Path, typer.Argument(help="PEM file with one or more certificates, such as keys/ann/client.pem.")
    ],
    as_json: AsJson = False,
) -> None:
    """Show the certificates in a file, without verifying them."""
    described = [describe(certificate) for certificate in load_pem(file)]
    if as_json:
        typer.echo(json.dumps(msgspec.to_builtins(described), indent=2))
    else:
        typer.echo("\n\n".join(map(_lines, described)))


@app.command("renew-tls")
def renew_tls_certificate(
    folder: Annotated[
        Path,
        typer.Argument(
            help="Folder with tls.key and tls.pem of a ledger, node or service, such as ledger/tls."
        ),
    ],
    authority: Annotated[
        Path | None, typer.Option(help="Folder with tls-ca.key, such as valley/tls. Default: FOLDER.")
    ] = None,
    host: Annotated[
        list[str] | None,
        typer.Option(
            help="DNS name or IP address to add to the certificate, such as ledger.example.org. Default: "
            "only the names that it has."
        ),
    ] = None,
    days: Days = TLS_DAYS,
    passphrase_file: PassphraseFile = None,
) -> None:
    """Renew a server's TLS key and certificate.

    A running server uses them from the next connection on.
    """
    issuer = TlsAuthority.load(authority or folder, password=read_passphrase(passphrase_file))
    hosts = renew_tls(folder, issuer, hosts=host or [], not_before_s=_start_s(), days=days)
    typer.echo(f"{folder / 'tls.pem'}: {days} days, for {', '.join(hosts)}")


@app.command("sign-successor")
def sign_successor(
    present: Annotated[
        Path, typer.Argument(help="Folder of the organisation's current CA, such as ca/north.")
    ],
    successor: Annotated[
        Path, typer.Argument(help="Certificate (PEM) of the new CA, such as ca/north-2/ca.pem.")
    ],
    overlap_days: Annotated[
        int,
        typer.Option(
            min=1,
            help="Overlap in days, during which the ledger still accepts certificates of the current CA "
            "that it has not seen.",
        ),
    ] = OVERLAP_DAYS,
    passphrase_file: PassphraseFile = None,
) -> None:
    """Sign the handover to a new root CA.

    Prints the argument of `registry:rotate_authority`, which the organisation's consortium-admin submits to
    the ledger.
    """
    certificate = load_pem(successor)[0]
    authority = Authority.load(present, password=read_passphrase(passphrase_file))
    signature = authority.sign(succession_statement(certificate))
    request = {
        "accept_until_s": _now_s() + overlap_days * DAY_S,
        "ca_certificate": b64encode(certificate).decode(),
        "signature": b64encode(signature).decode(),
    }
    typer.echo(json.dumps(request))


app.command("init")(service_commands.init)
app.command("trust")(service_commands.trust)
app.command("rotate")(service_commands.rotate)
app.command("enrol")(service_commands.enrol)
app.command("renew")(service_commands.renew)
app.command("revoke")(service_commands.revoke)
app.command("bar")(service_commands.bar)
app.command("list")(service_commands.list_certificates)
app.command("crl")(service_commands.crl)


def _attributes(pairs: list[str]) -> dict[str, str]:
    attributes: dict[str, str] = {}
    for pair in pairs:
        name, equals, value = pair.partition("=")
        if not equals:
            raise typer.BadParameter(f"{pair!r} must be name=value", param_hint="--attribute")
        if name in attributes:
            raise typer.BadParameter(f"{name!r} is given twice", param_hint="--attribute")
        attributes[name] = value
    return attributes


def _lines(description: Description) -> str:
    fields = msgspec.to_builtins(description)
    membership = fields.pop("membership", None)
    if membership is not None:
        fields |= {
            "role": membership["role"],
            **{f"attribute {k}": v for k, v in membership["attributes"].items()},
        }
    return "\n".join(f"{name.replace('_', ' '):<16} {_text(value)}" for name, value in fields.items())


def _text(value: object) -> str:
    return ", ".join(map(str, value)) if isinstance(value, list | tuple) else str(value)


def _start_s() -> int:
    return _now_s() - BACKDATE_S


def _now_s() -> int:
    return int(time.time())
