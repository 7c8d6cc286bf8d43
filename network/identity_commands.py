"""`wattloom identity`: adds `serve` and `monitor`, which need the ledger, to the identity commands."""

import asyncio
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Annotated, Final

import typer

from identity.client import IdentityClient, ServiceLog, load_log_key
from identity.commands import app
from identity.credentials import ClientIdentity, load_roots
from identity.errors import IdentityError
from identity.parsing import describe
from identity.passphrases import PassphraseFile, read_passphrase
from identity.service.announcements import Publisher
from identity.service.commands import USUAL_ADDRESS, Address, TlsCa
from identity.service.folder import ServiceFolder
from identity.transparency_log import (
    AnnouncedInFile,
    Announcements,
    LogForked,
    Monitor,
    MonitorState,
    Pending,
)
from network.client import AsyncClient, Client, ClientError
from network.identity_publishing import AnnouncedOnLedger, LedgerPublisher
from wattloom import logs
from wattloom.terminal import fail, host_and_port, tell

__all__ = ["app"]

GRACE_S: Final = 600
FOUND: Final = 1
"""The exit code when the certificate log was rewritten or has an unannounced certificate."""


@app.command()
def serve(
    folder: Annotated[Path, typer.Argument(help="Folder of the identity service, such as service.")],
    address: Annotated[str, typer.Option(help="Address to listen on, as HOST:PORT.")] = USUAL_ADDRESS,
    metrics_port: Annotated[
        int | None,
        typer.Option(
            min=1, max=65_535, help="Loopback port for Prometheus metrics, such as 9470. Default: no metrics."
        ),
    ] = None,
    passphrase_file: PassphraseFile = None,
) -> None:
    """Run the identity service until interrupted.

    SIGHUP reloads the issuing CAs and the trusted manufacturers.
    """
    from identity.service.server import serve_identity  # loads the database, which only services need

    logs.configure("info")
    service = ServiceFolder(folder, password=read_passphrase(passphrase_file))
    trust = service.tls_path / "tls-ca.pem"
    asyncio.run(
        serve_identity(
            service,
            _publisher(service),
            address=address,
            metrics_port=metrics_port,
            on_ready=lambda at: tell(f"serving at {at}; clients trust {trust}"),
        )
    )


@app.command()
def monitor(
    state: Annotated[
        Path, typer.Argument(help="State file of the monitor, such as seen.json. The first run creates it.")
    ],
    tls_ca: TlsCa,
    log_key: Annotated[
        Path,
        typer.Option(
            help="Public key (PEM) of the certificate log, such as log.pem. Get it through another channel "
            "than the service."
        ),
    ],
    service: Address = USUAL_ADDRESS,
    announced: Annotated[
        Path | None,
        typer.Option(
            help="File with the SHA-256 of each announced certificate, one per line, such as "
            "announced.txt. Default: ask the ledger at --gateway."
        ),
    ] = None,
    gateway: Annotated[
        list[str] | None,
        typer.Option(
            parser=host_and_port,
            metavar="HOST:PORT",
            help="Address of a ledger gateway, such as 127.0.0.1:7460; needs --gateway-ca and --as. "
            "Default: read --announced.",
        ),
    ] = None,
    gateway_ca: Annotated[
        Path | None,
        typer.Option(
            help="TLS root certificate (PEM) of the gateways, such as ledger/tls/tls-ca.pem. Default: none."
        ),
    ] = None,
    member: Annotated[
        Path | None,
        typer.Option(
            "--as",
            help="Key folder of the member that queries the ledger, such as keys/office. Default: none.",
        ),
    ] = None,
    grace: Annotated[
        int, typer.Option(min=0, help="Grace period in seconds between a log entry and its announcement.")
    ] = GRACE_S,
    every: Annotated[
        int | None,
        typer.Option(
            min=1,
            help="Interval in seconds at which to check again until interrupted, such as 60. Default: "
            "check once.",
        ),
    ] = None,
    passphrase_file: PassphraseFile = None,
) -> None:
    """Check that the certificate log is append-only, and report unannounced certificates.

    The exit code is 1 if the log was rewritten or a certificate was not announced in time.
    """
    with (
        _announcements(
            announced, gateway or [], gateway_ca, member, read_passphrase(passphrase_file)
        ) as known,
    ):
        root = load_roots(tls_ca)
        key = load_log_key(log_key)
        with IdentityClient(service, ca_certificate=root) as client:
            looking = Monitor(ServiceLog(client), key, known, grace_s=grace)
            while True:
                late = _look(looking, state)
                if every is None:
                    raise typer.Exit(FOUND if late else 0)
                time.sleep(every)


def _publisher(service: ServiceFolder) -> Callable[[], Publisher] | None:
    """Return a factory for the ledger publisher, or None if the service has no ledger configured."""
    ledger = service.settings.ledger
    if ledger is None:
        return None
    registrar = service.registrar(ledger)
    root = service.ledger_roots(ledger)
    return lambda: LedgerPublisher(
        AsyncClient(
            ledger.gateways, ca_certificate=root, identity=registrar, chain_id=service.settings.chain_id
        )
    )


@contextmanager
def _announcements(
    announced: Path | None,
    gateways: list[str],
    gateway_ca: Path | None,
    member: Path | None,
    passphrase: str | None,
) -> Iterator[Announcements]:
    if announced is not None:
        yield AnnouncedInFile(announced)
        return
    if not gateways or gateway_ca is None or member is None:
        fail("say where certificates are announced: --announced, or --gateway with --gateway-ca and --as")
    identity = ClientIdentity.load(member, password=passphrase)
    root = load_roots(gateway_ca)
    with Client(gateways, ca_certificate=root, identity=identity) as client:
        yield AnnouncedOnLedger(client)


def _look(looking: Monitor, state: Path) -> list[Pending]:
    """Check the certificate log once, print the findings and save the state; exit if it is forked."""
    try:
        seen, late = looking.check(MonitorState.load(state), now_s=int(time.time()))
    except LogForked as fork:
        typer.echo(f"alarm: {fork}; keep {state} as evidence", err=True)
        raise typer.Exit(FOUND) from None
    except ClientError as error:
        raise IdentityError(f"ledger: {error}") from error
    seen.save(state)
    for entry in late:
        says = describe(entry.der)
        typer.echo(f"unannounced: entry {entry.leaf_index}, {entry.certificate_id}, {says.subject}")
    typer.echo(f"log of {seen.tree_size} entries, root {seen.root.hex()}, {len(seen.pending)} not announced")
    return late
