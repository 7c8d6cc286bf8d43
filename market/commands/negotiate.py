"""`wattloom negotiate`: run servers of the backbone, and agree on a trade over them."""

import asyncio
import json
import time
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Annotated, Final, TypeVar

import msgspec
import typer

from chaincode.api.records import encode
from identity import files
from identity.certificate_profile import name_problem
from identity.tls import LOOPBACK, TlsAuthority, TlsFolder
from market.negotiation.negotiation import Negotiation
from market.negotiation.negotiator import Negotiations, Negotiator
from market.negotiation.routing import Backbone
from market.negotiation.sealing import NegotiationKey
from market.negotiation.terms import Side, Terms
from wattloom import logs
from wattloom.terminal import AsJson, Commands, fail, is_address, require_folder, tell

app = Commands(
    "negotiate",
    help="Negotiate a trade with a neighbour in encrypted messages.\n\nA backbone of servers forwards "
    "the messages by public key. To pay for an agreed trade, use `wattloom purse`.",
    panels={
        "At home": ("join", "offer", "wait", "counter", "accept", "decline", "list"),
        "Run the backbone": ("init", "serve"),
    },
)

BACKBONE_FILE: Final = "backbone.yaml"
CLOCKS_DIFFER_S: Final = 600
T = TypeVar("T")

BackboneFolder = Annotated[
    Path, typer.Argument(help="Folder created by `wattloom negotiate init`, such as backbone.")
]
Home = Annotated[Path, typer.Argument(help="Folder created by `wattloom negotiate join`, such as talks/ann.")]
Peer = Annotated[
    str,
    typer.Argument(
        help="Address of the other home in 64 hexadecimal digits, as printed by `wattloom negotiate join` "
        "or `wait`."
    ),
]
Via = Annotated[
    str | None, typer.Option(help="Name of the backbone server to try first, such as north. Default: any.")
]
EnergyWh = Annotated[int, typer.Option(min=1, help="Energy to trade, in Wh, such as 1000.")]
Price = Annotated[
    int,
    typer.Option(
        "--price-nano-per-wh",
        min=0,
        help="Price in nano (1e-9 of the currency) per Wh, such as 200000 for 0.20 per kWh.",
    ),
]
StartsIn = Annotated[
    int, typer.Option("--starts-in-s", min=1, help="Time until delivery starts, in seconds.")
]
Lasts = Annotated[
    int,
    typer.Option(
        "--lasts-s", min=1, help="Time from the start of delivery until the trade expires, in seconds."
    ),
]


@app.command()
def init(
    folder: Annotated[Path, typer.Argument(help="New or empty folder for the backbone, such as backbone.")],
    server: Annotated[
        list[str],
        typer.Option(
            metavar="NAME=HOST:PORT", help="Name and address of a server, such as north=127.0.0.1:7480."
        ),
    ],
) -> None:
    """Create a backbone: its list of servers, and a TLS certificate for each."""
    servers = {}
    for text in server:
        name, _, address = text.partition("=")
        if not is_address(address) or name in servers:
            fail(f"--server {text}: write NAME=HOST:PORT, each name once")
        if problem := name_problem("--server", name):
            fail(problem)
        servers[name] = address
    require_folder("FOLDER", folder, new=True)
    now_s = int(time.time())
    authority = TlsAuthority.create("backbone TLS", not_before_s=now_s - CLOCKS_DIFFER_S)
    for name, address in servers.items():
        hosts = dict.fromkeys((address.rpartition(":")[0].strip("[]"), *LOOPBACK))
        tls = authority.issue_server(tuple(hosts), not_before_s=now_s - CLOCKS_DIFFER_S)
        tls.save(folder / "servers" / name)
    _write_backbone(folder, Backbone(servers, ca_certificate=authority.ca_pem))
    typer.echo(f"backbone of {len(servers)} servers: give {folder / BACKBONE_FILE} and tls-ca.pem to homes")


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


@app.command()
def join(
    home: Annotated[Path, typer.Argument(help="New or empty folder for the home's key, such as talks/ann.")],
    backbone: Annotated[
        Path, typer.Option(help="Folder with backbone.yaml and tls-ca.pem, such as backbone.")
    ],
) -> None:
    """Create and register a key for a home, and print the address at which others reach it."""
    servers = Backbone.load(backbone / BACKBONE_FILE)
    require_folder("HOME", home, new=True)
    key = NegotiationKey.generate()

    async def register() -> None:
        async with Negotiator(servers, key):
            pass

    asyncio.run(register())
    key.save(home)
    _write_backbone(home, servers)
    typer.echo(key.place.hex())


@app.command()
def offer(
    home: Home,
    peer: Peer,
    energy_wh: EnergyWh,
    price: Price,
    side: Annotated[Side, typer.Option("--as", help="Side of this home in the trade.")] = Side.BUYER,
    starts_in_s: StartsIn = 600,
    lasts_s: Lasts = 3_600,
    via: Via = None,
) -> None:
    """Offer a trade to another home."""
    terms = _terms(energy_wh, price, starts_in_s, lasts_s)
    _run(home, via, lambda negotiator: negotiator.offer(peer, side, terms))
    typer.echo("offered")


@app.command()
def counter(
    home: Home,
    peer: Peer,
    energy_wh: EnergyWh,
    price: Price,
    starts_in_s: StartsIn = 600,
    lasts_s: Lasts = 3_600,
    via: Via = None,
) -> None:
    """Answer an offer with other terms."""
    terms = _terms(energy_wh, price, starts_in_s, lasts_s)
    _run(home, via, lambda negotiator: negotiator.counter(peer, terms))
    typer.echo("countered")


@app.command()
def accept(home: Home, peer: Peer, via: Via = None, as_json: AsJson = False) -> None:
    """Accept the terms that the other side has sent last."""
    agreement = _run(home, via, lambda negotiator: negotiator.accept(peer))
    if as_json:
        typer.echo(encode(agreement))
    else:
        typer.echo(f"agreed: {_in_words(agreement.terms)}")


@app.command()
def decline(home: Home, peer: Peer, via: Via = None) -> None:
    """End a negotiation without an agreement."""
    _run(home, via, lambda negotiator: negotiator.decline(peer))
    typer.echo("declined")


@app.command()
def wait(
    home: Home,
    seconds: Annotated[int, typer.Option(min=1, help="Timeout, in seconds.")] = 60,
    via: Via = None,
    as_json: AsJson = False,
) -> None:
    """Wait for the next message, and print it with its sender's address."""

    async def heard(negotiator: Negotiator) -> tuple[str, Negotiation]:
        async with asyncio.timeout(seconds):
            peer = await negotiator.next_message()
        return peer, negotiator.negotiations[peer]

    try:
        peer, negotiation = _run(home, via, heard)
    except TimeoutError:
        fail(f"no message within {seconds} seconds", exit_code=1)
    last = negotiation.last
    if as_json:
        typer.echo(json.dumps({"peer": peer, **msgspec.to_builtins(last)}))
    else:
        typer.echo(f"{peer} {last.kind}: {_in_words(last.terms)}")


@app.command("list")
def list_negotiations(
    homes: Annotated[
        list[Path], typer.Argument(help="Folders created by `wattloom negotiate join`, such as talks/ann.")
    ],
    as_json: AsJson = False,
) -> None:
    """Show the state of each negotiation, as of the last `wait`.

    The portal can show the output of --json.
    """
    kept = [Negotiations(NegotiationKey.load(home), home / "negotiations") for home in homes]
    found = [both for each in kept for both in each.by_peer.items()]
    now_s = int(time.time())
    if as_json:  # without addresses, which would link a home to its keys
        listed = [{"side": each.side, "state": each.state(now_s), "terms": each.terms} for _, each in found]
        typer.echo(msgspec.json.encode(listed))
        return
    for peer, each in found:
        typer.echo(f"{peer} {each.state(now_s)}, as {each.side}: {_in_words(each.terms)}")


def _run(home: Path, via: str | None, act: Callable[[Negotiator], Awaitable[T]]) -> T:
    """Connect a home to the backbone, run `act` with its negotiator, and return the result."""
    backbone = Backbone.load(home / BACKBONE_FILE)
    key = NegotiationKey.load(home)

    async def run() -> T:
        async with Negotiator(backbone, key, folder=home / "negotiations", via=via) as negotiator:
            return await act(negotiator)

    return asyncio.run(run())


def _terms(energy_wh: int, price_nano_per_wh: int, starts_in_s: int, lasts_s: int) -> Terms:
    starts_at_s = int(time.time()) + starts_in_s
    return Terms(
        energy_wh=energy_wh,
        price_nano_per_wh=price_nano_per_wh,
        starts_at_s=starts_at_s,
        expires_at_s=starts_at_s + lasts_s,
    )


def _in_words(terms: Terms) -> str:
    starts = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(terms.starts_at_s))
    return f"{terms.energy_wh} Wh at {terms.price_nano_per_wh} nano per Wh from {starts}"


def _write_backbone(folder: Path, backbone: Backbone) -> None:
    lines = ["servers:", *(f"  {name}: {address}" for name, address in backbone.addresses.items())]
    files.write_new(folder / "tls-ca.pem", backbone.ca_certificate, mode=files.PUBLIC)
    files.write_new(folder / BACKBONE_FILE, "\n".join([*lines, ""]).encode(), mode=files.PUBLIC)
