"""`wattloom negotiate`: run servers of the backbone, and list stored negotiations."""

import asyncio
import time
from pathlib import Path
from typing import Annotated, Final

import msgspec
import typer
from cryptography import x509
from cryptography.hazmat.primitives.serialization import Encoding

from identity.certificate_profile import name_problem
from identity.tls import LOOPBACK, TlsAuthority, TlsFolder
from market.negotiation.negotiator import Negotiations
from market.negotiation.routing import BACKBONE_FILE, Backbone
from market.negotiation.sealing import NegotiationKey
from market.negotiation.terms import Terms
from wattloom import logs
from wattloom.terminal import AsJson, Commands, fail, is_address, require_folder, tell

app = Commands(
    "negotiate",
    help="Run the servers that carry homes' encrypted negotiations.\n\nThis backbone forwards messages by "
    "public key. Families negotiate on their pages.",
)

CLOCKS_DIFFER_S: Final = 600

BackboneFolder = Annotated[
    Path, typer.Argument(help="Folder created by `wattloom negotiate init`, such as backbone.")
]


@app.command()
def init(
    folder: Annotated[Path, typer.Argument(help="New or empty folder for the backbone, such as backbone.")],
    server: Annotated[
        list[str],
        typer.Option(
            metavar="NAME=HOST:PORT", help="Name and address of your server, such as north=127.0.0.1:7480."
        ),
    ],
) -> None:
    """Create a backbone with your own server and its TLS key, to run it apart from a market."""
    if len(server) > 1:
        fail(
            "--server: give only one, because each server's key is made where it runs; "
            "then list the others with `wattloom negotiate add`"
        )
    name, _, address = server[0].partition("=")
    if not is_address(address):
        fail(f"--server {server[0]}: write NAME=HOST:PORT")
    if problem := name_problem("--server", name):
        fail(problem)
    require_folder("FOLDER", folder, new=True)
    since_s = int(time.time()) - CLOCKS_DIFFER_S
    authority = TlsAuthority.create(f"{name[:50]} backbone TLS", not_before_s=since_s)
    hosts = dict.fromkeys((address.rpartition(":")[0].strip("[]"), *LOOPBACK))
    authority.issue_server(tuple(hosts), not_before_s=since_s).save(folder / "servers" / name)
    Backbone({name: address}, ca_certificate=authority.ca_pem).save(folder)
    typer.echo(f"give {folder / BACKBONE_FILE} and tls-ca.pem to the other members, and add theirs")


@app.command()
def add(
    folder: BackboneFolder,
    others: Annotated[
        list[Path],
        typer.Argument(
            help="Another member's list, such as south/backbone.yaml, with its tls-ca.pem beside it."
        ),
    ],
) -> None:
    """Add other members' servers to a backbone. Then restart your server and your market."""
    backbones = [Backbone.load(file) for file in (folder / BACKBONE_FILE, *others)]
    addresses: dict[str, str] = {}
    for name, address in (server for each in backbones for server in each.addresses.items()):
        if addresses.setdefault(name, address) != address:
            fail(f"{name}: is at both {addresses[name]} and {address}; remove the outdated line")
    roots = dict.fromkeys(
        root for each in backbones for root in x509.load_pem_x509_certificates(each.ca_certificate)
    )
    Backbone(addresses, ca_certificate=b"".join(root.public_bytes(Encoding.PEM) for root in roots)).save(
        folder
    )
    typer.echo(f"the backbone has these servers: {', '.join(sorted(addresses))}")


@app.command()
def serve(
    folder: BackboneFolder,
    name: Annotated[str, typer.Argument(help="Name of the server to run, such as north.")],
    address: Annotated[
        str | None,
        typer.Option(
            help="Address to listen on, such as 0.0.0.0:7480. Default: the server's address in backbone.yaml."
        ),
    ] = None,
) -> None:
    """Run one server of a backbone until interrupted."""
    from market.negotiation.server import BackboneServer, serve_backbone

    logs.configure("info")
    backbone = Backbone.load(folder / BACKBONE_FILE)
    if name not in backbone.addresses:
        fail(f"{name}: is not a server of this backbone; choose from {', '.join(backbone.addresses)}")
    tls = TlsFolder(folder / "servers" / name)

    async def run() -> None:
        server = BackboneServer(backbone, name, tls=tls, address=address)
        await serve_backbone(server, lambda at: tell(f"{name} serves at {at}"))

    asyncio.run(run())


@app.command("list")
def list_negotiations(
    homes: Annotated[
        list[Path],
        typer.Argument(help="Folders with a home's key and its `negotiations`, such as talks/ann."),
    ],
    as_json: AsJson = False,
) -> None:
    """Show the state of each stored negotiation."""
    kept = [Negotiations(NegotiationKey.load(home), home / "negotiations") for home in homes]
    found = [both for each in kept for both in each.by_peer.items()]
    now_s = int(time.time())
    if as_json:  # without addresses, which would link a home to its keys
        listed = [{"side": each.side, "state": each.state(now_s), "terms": each.terms} for _, each in found]
        typer.echo(msgspec.json.encode(listed))
        return
    for peer, each in found:
        typer.echo(f"{peer} {each.state(now_s)}, as {each.side}: {_in_words(each.terms)}")


def _in_words(terms: Terms) -> str:
    starts = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(terms.starts_at_s))
    return f"{terms.energy_wh} Wh at {terms.price_nano_per_wh} nano per Wh from {starts}"
