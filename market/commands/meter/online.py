"""Commands of `wattloom meter` that reach a ledger or an identity service."""

import time
from datetime import UTC, datetime
from pathlib import Path
from typing import Annotated

import typer

from identity.client import IdentityClient
from identity.credentials import ClientIdentity, MeterIdentity, SigningKey, load_roots
from identity.device_chains import valid_from_s
from market.commands.meter.offline import (
    DEFAULT_PROFILE,
    CounterFile,
    Folder,
    Keys,
    LedgerAddress,
    LedgerCa,
    Outbox,
    Password,
    ServiceAddress,
    ServiceCa,
    app,
    opened,
)
from market.smart_meter import vouching
from market.smart_meter.errors import MeterError
from market.smart_meter.outbox import queue_tree
from market.smart_meter.relay import Relay
from market.smart_meter.vouching import WitnessMeter
from network.client import Client
from wattloom import logs
from wattloom.processes import run_until_stopped
from wattloom.terminal import tell


@app.command()
def run(folder: Folder, password: Password = None) -> None:
    """Run a meter until interrupted: read its registers from MQTT, sign each day, and deliver it.

    It also enrols, asks for its certificate of existence, witnesses for other meters, and signs the receipts
    of its home's private purchases. Its settings are in FOLDER/meter.toml, which
    `wattloom market meter-settings` writes.
    """
    from market.home_app.meter_process import run_meter

    logs.configure("info")
    try:
        run_until_stopped(run_meter(folder, password=password))
    except KeyboardInterrupt:
        tell("stopped; the next start goes on from here")


@app.command()
def enrol(
    folder: Folder,
    service: ServiceAddress,
    service_ca: ServiceCa,
    password: Password = None,
) -> None:
    """Get the meter's operational certificate from the identity service."""
    meter = MeterIdentity.load(folder, password=password)
    made_at_s = valid_from_s(meter.chain)
    ClientIdentity.require_room(folder)
    with _service(service, service_ca) as client:
        identity = client.enrol(meter, manufactured_at_s=made_at_s, key=SigningKey.generate())
    identity.save(folder, password=password)
    typer.echo(f"meter {meter.lfdi} is enrolled: {folder / 'client.pem'}")


@app.command()
def ask(
    folder: Folder,
    ledger_address: LedgerAddress,
    ledger_ca: LedgerCa,
    trees: Annotated[
        int,
        typer.Option(
            min=1, help="Number of trees. Asking for as many as other meters do hides this meter best."
        ),
    ] = 1,
    counter: CounterFile = None,
    keys: Keys = DEFAULT_PROFILE,
    password: Password = None,
) -> None:
    """Request trees of one-time keys for the next epoch, under the meter's own ID."""
    with (
        opened(folder, counter, keys, password) as meter,
        _client(folder, ledger_address, ledger_ca, password) as client,
    ):
        epoch = vouching.newest_epoch(client)
        client.submit("existence:request_trees", meter.ask(epoch.number, trees))
    typer.echo(
        f"asked for {trees} trees of epoch {epoch.number}; witnesses are drawn {_at(epoch.requests_until_s)}"
    )


@app.command()
def collect(
    folder: Folder,
    ledger_address: LedgerAddress,
    ledger_ca: LedgerCa,
    service: ServiceAddress,
    service_ca: ServiceCa,
    outbox: Outbox,
    counter: CounterFile = None,
    keys: Keys = DEFAULT_PROFILE,
    password: Password = None,
) -> None:
    """Collect the witnesses' signatures for the newest epoch, and write signed trees to the outbox.

    Run it again later: it also notes which trees the relay has published.
    """
    with (
        opened(folder, counter, keys, password) as meter,
        _client(folder, ledger_address, ledger_ca, password) as client,
        _service(service, service_ca) as identity_service,
    ):
        epoch = vouching.newest_epoch(client)
        asked = vouching.read_requested_trees(client, epoch.number, meter.lfdi)
        for root in vouching.published_roots(client, epoch):
            meter.mark_published(root)
        questions = meter.questions(epoch, asked.trees)
        awaited, refused = vouching.ask_witnesses(meter, questions, identity_service)
        vouching.report_silence(meter, epoch, asked, client)
        signed = meter.signed_trees(epoch)
        for tree in signed:
            queue_tree(outbox, epoch.number, tree)
        left = meter.left(epoch.number)
    typer.echo(
        f"epoch {epoch.number}: {awaited} answers awaited, {len(signed)} trees in the outbox,"
        f" {left} keys ready"
    )
    for reason in refused:
        typer.echo(f"not asked: {reason}", err=True)


@app.command()
def follow(
    folder: Folder,
    ledger_address: LedgerAddress,
    ledger_ca: LedgerCa,
    from_height: Annotated[int, typer.Option(min=1, help="Block height to start from.")] = 1,
    counter: CounterFile = None,
    keys: Keys = DEFAULT_PROFILE,
    password: Password = None,
) -> None:
    """Watch the receipts on the ledger, and discard trees whose keys somebody else has used."""
    with (
        opened(folder, counter, keys, password) as meter,
        _client(folder, ledger_address, ledger_ca, password) as client,
    ):
        vouching.follow_ledger(meter, client.events(from_height, contract=vouching.CONTRACT))


@app.command()
def witness(
    folder: Folder,
    ledger_address: LedgerAddress,
    ledger_ca: LedgerCa,
    service: ServiceAddress,
    service_ca: ServiceCa,
    counter: CounterFile = None,
    keys: Keys = DEFAULT_PROFILE,
    password: Password = None,
) -> None:
    """Volunteer as a witness, and sign other meters' trees.

    A witness key is valid for one epoch.
    """
    with opened(folder, counter, keys, password) as meter:
        duty = WitnessMeter(folder, meter.lfdi, password=password)
        with (
            _client(folder, ledger_address, ledger_ca, password) as client,
            _service(service, service_ca) as identity_service,
        ):
            enlisted = duty.enlist(meter, client)
            answered, refused = vouching.answer_questions(
                MeterIdentity.load(folder, password=password), duty.answering(client), identity_service
            )
        duty.close()
    typer.echo(f"{'enlisted with a new key, ' if enlisted else ''}{answered} trees signed")
    for reason in refused:
        typer.echo(f"not signed: {reason}", err=True)


@app.command()
def relay(
    outbox: Annotated[
        Path, typer.Argument(help="Folder into which meters write trees and receipts, such as outbox.")
    ],
    identity: Annotated[
        Path, typer.Option(help="Key folder of a member with the role relayer, such as keys/relay.")
    ],
    ledger_address: LedgerAddress,
    ledger_ca: LedgerCa,
    password: Annotated[
        str | None,
        typer.Option(
            envvar="WATTLOOM_RELAY_PASSWORD",
            help="Passphrase of the relay's private key. Prefer the environment variable: other users can "
            "see a command line. Default: the key is not encrypted.",
        ),
    ] = None,
) -> None:
    """Submit the outbox once, in random order and under the relay's name."""
    if not outbox.is_dir():
        raise MeterError(f"outbox {outbox}: is not a folder; name the one into which meters write")
    member = ClientIdentity.load(identity, password=password)
    with Client([ledger_address], ca_certificate=load_roots(ledger_ca), identity=member) as client:
        done = Relay(outbox, client).run()
    early = f", {done.early} wait for their epoch" if done.early else ""
    typer.echo(f"{done.trees} trees published, {done.receipts} receipts taken{early}")
    for name, code in done.refused.items():
        typer.echo(f"refused: {name}: {code}", err=True)


def _client(folder: Path, address: str, ca: Path, password: str | None) -> Client:
    identity = ClientIdentity.load(folder, password=password)
    return Client([address], ca_certificate=load_roots(ca), identity=identity)


def _service(address: str, ca: Path) -> IdentityClient:
    return IdentityClient(address, ca_certificate=load_roots(ca))


def _at(time_s: int) -> str:
    when = datetime.fromtimestamp(time_s, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
    return f"after {when}" if time_s > time.time() else f"since {when}"
