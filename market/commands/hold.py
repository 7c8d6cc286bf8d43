"""`wattloom hold`: make, register and run an organisation's hold node."""

import asyncio
import json
from contextlib import closing
from pathlib import Path
from typing import Annotated

import msgspec
import typer

from chaincode.escrow.records import Term
from identity.credentials import ClientIdentity, load_roots
from identity.passphrases import PassphraseFile, read_passphrase
from market.holds.folder import SETTINGS_FILE, HoldFolder, HoldSettings
from network.client import Client, NotAnswered
from wattloom import logs
from wattloom.formats import relative_to
from wattloom.terminal import Commands, fail, host_and_port, tell

Gateways = Annotated[
    list[str],
    typer.Option(
        "--gateway",
        parser=host_and_port,
        metavar="HOST:PORT",
        help="Address of a ledger gateway, such as 127.0.0.1:7460.",
    ),
]
GatewayCa = Annotated[
    Path, typer.Option(help="TLS root certificate (PEM) of the gateways, such as ledger/tls/tls-ca.pem.")
]
ChainId = Annotated[
    str, typer.Option(help="Chain ID of the ledger, which all signatures cover, such as valley.")
]

app = Commands(
    "hold",
    help="Run a hold node, which reserves private payments off the ledger.\n\nEach organisation runs "
    "one, by default inside `wattloom market serve`. It also signs the purses of the organisation's homes; "
    "see `wattloom purse`.",
)

ANSWER_S = 5.0
USUAL_ADDRESS = "127.0.0.1:7490"
Folder = Annotated[Path, typer.Argument(help="Folder of the hold node, such as nodes/north.")]
As = Annotated[Path, typer.Option("--as", help="Key folder of the member who signs, such as keys/admin.")]


@app.command()
def init(
    folder: Annotated[
        Path, typer.Argument(help="New or empty folder for the hold node, such as nodes/north.")
    ],
    chain_id: ChainId,
    gateway: Gateways,
    gateway_ca: GatewayCa,
    member: Annotated[
        Path,
        typer.Option(
            "--as",
            help="Key folder of a settlement agent, such as keys/bank. With a relayer's key the node "
            "neither signs purses nor confirms sales.",
        ),
    ],
    address: Annotated[
        str,
        typer.Option(
            parser=host_and_port, metavar="HOST:PORT", help="Address at which homes reach the node."
        ),
    ] = USUAL_ADDRESS,
    amount_nano: Annotated[
        list[int] | None,
        typer.Option(
            min=1,
            help="Amount of the purses that the node signs, in nano (1e-9 of the currency), such as "
            "1000000000 for 1.00. Default: the node signs no purses.",
        ),
    ] = None,
    database: Annotated[
        str,
        typer.Option(
            help="Database URL: SQLite in the folder, or PostgreSQL such as postgresql://USER@HOST/NAME."
        ),
    ] = "sqlite:///hold.db",
    passphrase_file: PassphraseFile = None,
) -> None:
    """Create the folder of a hold node, with a new key."""
    passphrase = read_passphrase(passphrase_file)
    load_roots(gateway_ca)
    ClientIdentity.load(member, password=passphrase)
    settings = HoldSettings(
        chain_id=chain_id,
        gateways=gateway,
        gateway_ca=relative_to(folder, gateway_ca),
        member=relative_to(folder, member),
        address=address,
        database=database,
        amounts_nano=tuple(amount_nano or ()),
    )
    made = HoldFolder.create(folder, settings, password=passphrase)
    typer.echo(f"hold node of {made.registration().organisation}: {folder}; register it next")


@app.command()
def register(
    folder: Folder,
    admin: Annotated[
        Path,
        typer.Option("--as", help="Key folder of the organisation's consortium-admin, such as keys/admin."),
    ],
    passphrase_file: PassphraseFile = None,
) -> None:
    """Register the node's key and address on the ledger, from the next term on."""
    passphrase = read_passphrase(passphrase_file)
    node = HoldFolder(folder, password=passphrase)
    registration = node.registration()
    with _client(node, admin, passphrase) as client:
        client.submit("escrow:register_hold_node", registration)
    typer.echo(f"{registration.organisation}: {registration.address} holds money from the next term on")


@app.command()
def open_term(folder: Folder, member: As, passphrase_file: PassphraseFile = None) -> None:
    """Open the first term, once all organisations have registered their nodes.

    A term is a period with a fixed set of hold nodes. The nodes open later terms by themselves.
    """
    with _client(HoldFolder(folder), member, read_passphrase(passphrase_file)) as client:
        term = client.submit("escrow:open_term", None, Term).result
    names = ", ".join(node.organisation for node in term.nodes)
    typer.echo(f"term {term.number}: {names}; {term.quorum} of them must hold a commitment")


@app.command()
def trades(folder: Folder) -> None:
    """Print the private trades that both homes have declared, as JSON.

    A trade with a home of another organisation is listed once that organisation has confirmed it.
    """
    from market.holds.database import DeclaredTrades

    with closing(HoldFolder(folder).database()) as database:
        declared = DeclaredTrades(database).list_complete()
    typer.echo(json.dumps([msgspec.to_builtins(trade) for trade in declared], indent=2))


@app.command()
def serve(
    folder: Folder,
    address: Annotated[
        str | None,
        typer.Option(
            help="Address to listen on, such as 0.0.0.0:7490. Default: the address given to `wattloom hold "
            "init`."
        ),
    ] = None,
    metrics_port: Annotated[
        int | None,
        typer.Option(
            min=1, max=65_535, help="Loopback port for Prometheus metrics, such as 9490. Default: no metrics."
        ),
    ] = None,
    passphrase_file: PassphraseFile = None,
) -> None:
    """Run a hold node until interrupted."""
    from market.holds.server import serve_holds  # loads the database, which only servers need

    logs.configure("info")
    node = HoldFolder(folder, password=read_passphrase(passphrase_file))
    asyncio.run(
        serve_holds(
            node,
            address=address or node.settings.address,
            metrics_port=metrics_port,
            on_ready=lambda at: tell(f"holding money at {at}"),
        )
    )


def _client(node: HoldFolder, member: Path, passphrase: str | None = None) -> Client:
    """Return a member's client of the node's ledger, or fail if that does not answer."""
    settings = node.settings
    roots = load_roots(node.path / settings.gateway_ca)
    try:
        with Client(settings.gateways, ca_certificate=roots, patience_s=ANSWER_S) as client:
            client.describe()
    except NotAnswered:
        fail(
            f"no ledger answers at {', '.join(settings.gateways)}; start it first, which "
            f"`wattloom market serve` does for a market's own, or correct {node.path / SETTINGS_FILE}",
            exit_code=1,
        )
    return Client(
        settings.gateways,
        ca_certificate=roots,
        identity=ClientIdentity.load(member, password=passphrase),
        chain_id=settings.chain_id,
    )
